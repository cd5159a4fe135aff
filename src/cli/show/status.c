#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "cli/show/old_copy.h"
#include "cli/show/report.h"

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

/* How many more endpoints may know better: a minority of the nodes can be cut off. */
static size_t endpoints_to_try(const struct fl_cluster_status *cluster)
{
    if (has_only_empty_nodes(cluster))
        return EMPTY_NODES_MAX;
    return cli_leader(cluster) == NULL ? cluster->n_nodes / 2 : 0;
}

int cli_cluster_status(const struct cli_common *common, struct fl_cluster_status **ret,
                       struct fl_error_info *error)
{
    uint64_t deadline_ms = fl_boot_ms() + common->timeout_ms;
    int r = fl_cluster_status(common->client, true, ret, error);

    /* After an answer without a leader, the library uses the next endpoint. */
    for (size_t i = 0; r == 0 && i < endpoints_to_try(*ret); i++) {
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
    return json_pack("{s:I, s:s, s:s, s:b, s:I, s:s, s:b, s:b, s:b, s:b}", "node_id",
                     (json_int_t)member->node_id, "address", member->address, "role", member->role,
                     "reachable", (int)member->is_reachable, "match_index",
                     (json_int_t)member->match_index, "zone", member->zone, "disk_full",
                     (int)member->disk_full, "disk_hangs", (int)member->disk_hangs, "lagging",
                     (int)member->lagging, "memory_full", (int)member->memory_full);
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
    {"NODE", "node_id"},
    {"ROLE", "role"},
    {"LEADER", "leader_id"},
    {"TERM", "term"},
    {"APPLIED", "applied_index"},
    {"SESSIONS", "sessions"},
    {"HOLDS", "holds"},
    {"WAITS", "waits"},
    {"BLOCKS", "blocks"},
    {"LEASE IDS", "lease_ids"},
    {"STATE SIZE", "memory_bytes"},
    {"STATE HASH", "state_hash"},
    {"VERSION", "version"},
};

/* The verdict is about one cluster, so that the outage of another stops no upgrade of this one. */
static void advise_on_others(const json_t *clusters)
{
    fl_output_flush();
    for (size_t i = 0; i < json_array_size(clusters); i++) {
        const json_t *cluster = json_array_get(clusters, i);

        if (json_string_length(json_object_get(cluster, "error")) != 0)
            cli_error("cluster %s needs attention: run `fencelock status` with its --endpoints. If "
                      "the cluster is lost, set `require_placement` on its nodes, restore it, and "
                      "then run `fencelock placement replace`",
                      json_string_value(json_object_get(cluster, "name")));
    }
}

/* `verdict` NULL: the status is that of one node. */
static void print(struct cli_common *common, const struct fl_cluster_status *status,
                  json_t *verdict)
{
    json_t *nodes = json_array(), *clusters = NULL;
    const char *id = fl_cluster_status_id(status);

    for (size_t i = 0; i < status->n_nodes; i++)
        json_array_append_new(nodes, node_json(&status->nodes[i]));
    if (!common->json && verdict != NULL)
        cli_print_verdict(verdict);
    if (!common->json)
        CLI_PRINT_TABLE(nodes, columns);
    fl_output_flush(); /* another cluster may not answer until the timeout */
    if (verdict != NULL && cli_working_leader(status) != NULL)
        clusters = cli_placement_clusters(common);
    if (common->json)
        cli_print_json(json_pack("{s:s*, s:O, s:O*, s:O*}", "cluster_id", id[0] != '\0' ? id : NULL,
                                 "nodes", nodes, "clusters", clusters, "verdict", verdict));
    else if (clusters != NULL)
        cli_print_clusters(clusters);
    if (!common->json)
        advise_on_others(clusters);
    json_decref(clusters);
    json_decref(nodes);
}

static int report_failure(struct cli_common *common, const struct fl_error_info *error,
                          bool is_check)
{
    json_t *verdict = cli_is_unreachable(error) ? cli_verdict_json(NULL) : NULL;
    int code;

    if (verdict != NULL && strcmp(error->reason, "NODE_STARTING") == 0)
        json_object_set_new(verdict, "summary", json_string("a node answers, but is not ready"));
    code = cli_request_error_with_fields(common, error, json_pack("{s:O*}", "verdict", verdict));
    if (is_check && verdict != NULL) {
        if (!common->json)
            cli_print_verdict(verdict);
        code = cli_verdict_exit_code(verdict);
    }
    json_decref(verdict);
    return code;
}

/* In a pod of the Helm chart. Kubernetes itself restarts none of them after a change. */
static void warn_of_outdated_pod(void)
{
    const char *own = getenv("POD_REVISION");
    FILE *file = own != NULL ? fopen("/etc/fencelock-chart/revision", "re") : NULL;
    char wanted[64];

    if (file == NULL)
        return;
    if (fgets(wanted, sizeof wanted, file) != NULL && strcmp(wanted, own) != 0)
        cli_error(
            "warning: this pod runs an old revision of the chart's settings. Unless a change is in "
            "progress, repeat the helm command, or sync the whole application in your GitOps tool");
    (void)fclose(file);
}

static int status(struct cli_common *common, int argc, char **argv)
{
    bool is_local = false, is_check = false;
    const struct cli_option options[] = {
        {"local", cli_flag, &is_local}, {"check", cli_flag, &is_check}, {0}};
    struct fl_cluster_status *cluster;
    struct fl_error_info error;
    json_t *verdict;
    int code;

    if (!cli_parse_and_connect(common, argc, argv, options, 0, NULL))
        return common->exit_code;
    if (is_local && is_check)
        return cli_usage_error(common, "--check needs all nodes: omit --local");
    if ((is_local ? fl_cluster_status(common->client, false, &cluster, &error)
                  : cli_cluster_status(common, &cluster, &error)) < 0)
        return report_failure(common, &error, is_check);
    verdict = is_local ? NULL : cli_verdict_json(cluster);
    /* During an outage, a person should not wait for the endpoints that are down. */
    if (verdict != NULL && cli_working_leader(cluster) != NULL)
        cli_report_old_copy(common, verdict);
    print(common, cluster, verdict);
    warn_of_outdated_pod();
    code = is_check ? cli_verdict_exit_code(verdict) : 0;
    json_decref(verdict);
    fl_cluster_status_free(cluster);
    return code;
}

const struct cli_command cli_status = {
    .name = "status",
    .summary = "show the health of the cluster and of each node",
    .help = "Usage: fencelock status [OPTIONS]\n"
            "\n"
            "Shows whether the cluster is granting locks, any problems that need attention,\n"
            "and the state of each node. Nodes that show the same APPLIED index must also\n"
            "show the same STATE HASH. If several clusters form one service, the last line\n"
            "lists them.\n"
            "\n"
            "Options:\n"
            "  --check                    report the health in the exit code:\n"
            "                             0: healthy;\n"
            "                             1: there is a warning;\n"
            "                             2: critical (this endpoint grants no locks, no\n"
            "                             node answers, or two clusters may grant the same\n"
            "                             locks);\n"
            "                             3: unknown, because the node runs an old release\n"
            "  --local                    show only the node that you are connected "
            "to\n" CLI_COMMON_HELP "\n"
            "Examples:\n"
            "  fencelock status\n"
            "  fencelock status --json | jq '.nodes[] | select(.role == \"leader\") | .node_id'\n",
    .run = status,
};
