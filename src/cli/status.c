#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/str.h"
#include "cli/cli.h"

#define EMPTY_NODES_MAX 8

const struct fl_node_status *cli_leader(const struct fl_cluster_status *cluster)
{
    const struct fl_node_status *leader = NULL;

    for (size_t i = 0; i < cluster->n_nodes; i++) {
        const struct fl_node_status *node = &cluster->nodes[i];

        if (strcmp(node->role, "leader") == 0 && (leader == NULL || node->term > leader->term))
            leader = node;
    }
    return leader;
}

static bool has_only_empty_nodes(const struct fl_cluster_status *cluster)
{
    for (size_t i = 0; i < cluster->n_nodes; i++)
        if (cluster->nodes[i].term != 0)
            return false;
    return true;
}

int cli_cluster_status(const struct cli_common *common, struct fl_cluster_status **ret,
                       struct fl_error_info *error)
{
    uint64_t deadline_ms = fl_boot_ms() + common->timeout_ms;
    int r = fl_cluster_status(common->client, true, ret, error);

    /* After an answer without a leader, the library uses the next endpoint. */
    for (int i = 0; r == 0 && i < EMPTY_NODES_MAX && has_only_empty_nodes(*ret); i++) {
        struct fl_cluster_status *next;

        if (fl_boot_ms() >= deadline_ms || fl_cluster_status(common->client, true, &next, NULL) < 0)
            break;
        fl_cluster_status_free(*ret);
        *ret = next;
    }
    return r;
}

json_t *cli_member_json(const struct fl_member_status *member)
{
    return json_pack("{s:I, s:s, s:s, s:b, s:I, s:s}", "node_id", (json_int_t)member->node_id,
                     "address", member->address, "role", member->role, "reachable",
                     (int)member->is_reachable, "match_index", (json_int_t)member->match_index,
                     "zone", member->zone);
}

static json_t *node_json(const struct fl_node_status *node)
{
    json_t *json = json_object(), *members = json_array();

    for (size_t i = 0; i < node->n_fields; i++) {
        const struct fl_status_field *field = &node->fields[i];

        json_object_set_new(json, field->name,
                            field->text != NULL ? json_string(field->text)
                                                : json_integer((json_int_t)field->number));
    }
    json_object_set_new(json, "state_hash", json_sprintf("%016" PRIx64, node->state_hash));
    for (size_t i = 0; i < node->n_members; i++)
        json_array_append_new(members, cli_member_json(&node->members[i]));
    json_object_set_new(json, "members", members);
    return json;
}

/* The keys are field names of admin.proto. */
static const struct cli_column columns[] = {
    {"NODE", "node_id"},          {"ROLE", "role"},
    {"LEADER", "leader_id"},      {"TERM", "term"},
    {"APPLIED", "applied_index"}, {"SESSIONS", "sessions"},
    {"HOLDS", "holds"},           {"WAITS", "waits"},
    {"MEMORY", "memory_bytes"},   {"STATE HASH", "state_hash"},
    {"VERSION", "version"},
};

/* Only the leader reports it. */
static void print_zone_warning(const struct fl_cluster_status *status)
{
    const struct fl_node_status *leader = cli_leader(status);
    char shown[512];

    for (size_t i = 0; leader != NULL && i < leader->n_fields; i++) {
        const struct fl_status_field *field = &leader->fields[i];

        if (strcmp(field->name, "zone_warning") == 0 && field->text[0] != '\0')
            printf("\nWarning: %s\n", fl_str_escape(fl_str_from(field->text), shown, sizeof shown));
    }
}

static void print(struct cli_common *common, const struct fl_cluster_status *status, bool is_local)
{
    json_t *nodes = json_array(), *clusters = NULL;

    for (size_t i = 0; i < status->n_nodes; i++)
        json_array_append_new(nodes, node_json(&status->nodes[i]));
    if (!common->json) {
        CLI_PRINT_TABLE(nodes, columns);
        print_zone_warning(status);
    }
    fflush(stdout); /* another cluster may not answer until the timeout */
    if (!is_local && cli_leader(status) != NULL)
        clusters = cli_placement_clusters(common);
    if (common->json)
        cli_print_json(json_pack("{s:O, s:O*}", "nodes", nodes, "clusters", clusters));
    else if (clusters != NULL)
        cli_print_clusters(clusters);
    json_decref(clusters);
    json_decref(nodes);
}

static int status(struct cli_common *common, int argc, char **argv)
{
    bool is_local = false;
    const struct cli_option options[] = {{"local", cli_flag, &is_local}, {0}};
    struct fl_cluster_status *cluster;
    struct fl_error_info error;

    if (!cli_parse_and_connect(common, argc, argv, options, 0, NULL))
        return common->exit_code;
    if ((is_local ? fl_cluster_status(common->client, false, &cluster, &error)
                  : cli_cluster_status(common, &cluster, &error)) < 0)
        return cli_request_error(common, &error);
    print(common, cluster, is_local);
    fl_cluster_status_free(cluster);
    return 0;
}

const struct cli_command cli_status = {
    .name = "status",
    .summary = "show the leader and the state of each node",
    .help = "Usage: fencelock status [OPTIONS]\n"
            "\n"
            "Shows the state of each node. Nodes with the same APPLIED index must have the\n"
            "same STATE HASH. Warns if the loss of one zone would stop the cluster. If several\n"
            "clusters form one service, the last line names them.\n"
            "\n"
            "Options:\n"
            "  --local                    show only the node that answers\n" CLI_COMMON_HELP "\n"
            "Examples:\n"
            "  fencelock status\n"
            "  fencelock status --json | jq '.nodes[] | select(.role == \"leader\") | .node_id'\n",
    .run = status,
};
