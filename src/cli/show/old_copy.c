#include "cli/show/old_copy.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/endpoint.h"
#include "cli/show/report.h"

/* An endpoint that is down delays the command by this much. */
#define CONNECT_MS 1000

/* What one endpoint says about its cluster. */
struct view {
    const char *endpoint;
    struct fl_cluster_status *status; /* NULL: no answer */
};

static struct fl_cluster_status *request_status(const char *address, bool all_nodes,
                                                uint32_t timeout_ms)
{
    const struct fl_client_options options = {.timeout_ms = timeout_ms};
    struct fl_cluster_status *status = NULL;
    struct fl_client *client = NULL;

    if (fl_client_new(address, &options, &client, NULL) == FL_OK)
        (void)fl_cluster_status(client, all_nodes, &status, NULL);
    fl_client_free(client);
    return status;
}

/* The status of all nodes can take seconds if one of them hangs. So a quick request comes first,
 * which shows whether the endpoint is worth that wait. */
static struct view read_view(const struct cli_common *common, const char *endpoint, bool needs_tls)
{
    char address[FL_ENDPOINT_BYTES + sizeof "https://"];
    struct view view = {.endpoint = endpoint};
    struct fl_cluster_status *own;

    snprintf(address, sizeof address, "%s%s", needs_tls ? "https://" : "", endpoint);
    own = request_status(address, false, CONNECT_MS);
    if (own != NULL)
        view.status = request_status(address, true, common->timeout_ms);
    fl_cluster_status_free(own);
    return view;
}

static bool has_voter(const struct fl_node_status *node, uint64_t node_id)
{
    for (size_t i = 0; i < node->n_members; i++)
        if (node->members[i].node_id == node_id && strcmp(node->members[i].role, "voter") == 0)
            return true;
    return false;
}

/* Counts the voters of `node` that `other` does not have as voters. */
static unsigned count_own_voters(const struct fl_node_status *node,
                                 const struct fl_node_status *other)
{
    unsigned n = 0;

    for (size_t i = 0; i < node->n_members; i++)
        n += has_voter(node, node->members[i].node_id) &&
             !has_voter(other, node->members[i].node_id);
    return n;
}

/* Only leaders that have a majority are compared. Any other node may be new, or may not have
 * received the latest change of the members. */
static bool has_leader(const struct view *view)
{
    return view->status != NULL && fl_cluster_verdict(view->status) != NULL &&
           cli_working_leader(view->status) != NULL;
}

static bool is_same_cluster(const struct view *a, const struct view *b)
{
    return has_leader(a) && has_leader(b) &&
           strcmp(fl_cluster_status_id(a->status), fl_cluster_status_id(b->status)) == 0;
}

static bool have_same_voters(const struct view *a, const struct view *b)
{
    const struct fl_node_status *of_a = cli_leader(a->status), *of_b = cli_leader(b->status);

    return count_own_voters(of_a, of_b) == 0 && count_own_voters(of_b, of_a) == 0;
}

/* The voters may simply have changed between the two answers. Then the endpoint that answered
 * first reports the change too, when it is asked again. */
static bool have_diverged(const struct cli_common *common, const struct view *first,
                          const struct view *second, bool needs_tls)
{
    struct view again;
    bool is_unchanged;

    if (!is_same_cluster(first, second) || have_same_voters(first, second))
        return false;
    again = read_view(common, first->endpoint, needs_tls);
    is_unchanged = is_same_cluster(first, &again) && have_same_voters(first, &again);
    fl_cluster_status_free(again.status);
    return is_unchanged;
}

static bool is_alone(const struct view *view)
{
    return fl_cluster_verdict(view->status)->voters == 1;
}

/* A cluster never returns to a single voter, so a side that has only one is the copy. */
static json_t *describe_copy(const struct view *a, const struct view *b)
{
    if (is_alone(a) == is_alone(b))
        return json_sprintf("endpoints %s and %s have different leaders and voters, and may grant "
                            "the same locks: one of them runs from an old copy of a directory",
                            a->endpoint, b->endpoint);
    return json_sprintf("endpoint %s runs from an old copy of a directory, and may grant the same "
                        "locks as the cluster at %s",
                        (is_alone(a) ? a : b)->endpoint, (is_alone(a) ? b : a)->endpoint);
}

static void add_problem(json_t *verdict, json_t *text)
{
    json_object_set_new(verdict, "level", json_string("critical"));
    json_object_set_new(verdict, "summary", json_string("two clusters may grant the same locks"));
    json_array_insert_new(
        json_object_get(verdict, "problems"), 0,
        json_pack("{s:s, s:s, s:o, s:s}", "level", "critical", "kind", "TWO_CLUSTERS", "text", text,
                  "next_step", "Stop the node that runs from the copy, and empty its directory."));
}

/* Compares each endpoint with the first one that has a leader. */
static void compare_endpoints(const struct cli_common *common, char *endpoints, bool needs_tls,
                              json_t *verdict)
{
    struct view first = {0};
    json_t *text = NULL;
    const char *endpoint;

    while (text == NULL && (endpoint = strsep(&endpoints, ",")) != NULL) {
        struct view view = read_view(common, endpoint, needs_tls);

        if (first.status == NULL && has_leader(&view)) {
            first = view;
            continue;
        }
        if (have_diverged(common, &first, &view, needs_tls))
            text = describe_copy(&first, &view);
        fl_cluster_status_free(view.status);
    }
    fl_cluster_status_free(first.status);
    if (text != NULL)
        add_problem(verdict, text);
}

void cli_report_old_copy(const struct cli_common *common, json_t *verdict)
{
    const char *text =
        common->endpoints != NULL ? common->endpoints : getenv("FENCELOCK_ENDPOINTS");
    char why[FL_ENDPOINT_WHY_BYTES], *endpoints = NULL;
    bool needs_tls = false;

    if (text != NULL &&
        fl_endpoints_read(text, FL_PORT_CLIENT, &endpoints, &needs_tls, why) == FL_OK &&
        strchr(endpoints, ',') != NULL)
        compare_endpoints(common, endpoints, needs_tls, verdict);
    free(endpoints);
}
