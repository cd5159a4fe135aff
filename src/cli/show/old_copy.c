#include "cli/show/old_copy.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/endpoint.h"
#include "base/process.h"
#include "base/str.h"
#include "cli/show/report.h"

/* Endpoints that are down delay the command by this much, all together. */
#define CONNECT_MS 1000

/* What one endpoint says about its cluster. */
struct view {
    const char *endpoint;
    bool needs_tls;
    uint32_t timeout_ms;
    struct fl_cluster_status *status; /* NULL: no answer */
    pthread_t thread;
    bool has_thread;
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
static void *read_view(void *arg)
{
    struct view *view = arg;
    char address[FL_ENDPOINT_BYTES + sizeof "https://"];
    struct fl_cluster_status *own;

    snprintf(address, sizeof address, "%s%s", view->needs_tls ? "https://" : "", view->endpoint);
    own = request_status(address, false, CONNECT_MS);
    view->status = own != NULL ? request_status(address, true, view->timeout_ms) : NULL;
    fl_cluster_status_free(own);
    return NULL;
}

static void read_views(struct view *views, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        views[i].has_thread = fl_thread_start(&views[i].thread, read_view, &views[i]) == FL_OK;
        if (!views[i].has_thread)
            read_view(&views[i]);
    }
    for (size_t i = 0; i < n; i++)
        if (views[i].has_thread)
            pthread_join(views[i].thread, NULL);
}

static void free_statuses(struct view *views, size_t n)
{
    for (size_t i = 0; i < n; i++)
        fl_cluster_status_free(views[i].status);
}

static bool is_voter(const struct fl_member_status *member)
{
    return strcmp(member->role, "voter") == 0;
}

/* A copy that has grown is likely to use the same node IDs, but at other addresses. */
static bool has_voter(const struct fl_node_status *node, const struct fl_member_status *voter)
{
    for (size_t i = 0; i < node->n_members; i++) {
        const struct fl_member_status *member = &node->members[i];

        if (member->node_id == voter->node_id)
            return is_voter(member) && strcmp(member->address, voter->address) == 0;
    }
    return false;
}

static bool has_voters_of(const struct fl_node_status *node, const struct fl_node_status *other)
{
    for (size_t i = 0; i < other->n_members; i++)
        if (is_voter(&other->members[i]) && !has_voter(node, &other->members[i]))
            return false;
    return true;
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

    return has_voters_of(of_a, of_b) && has_voters_of(of_b, of_a);
}

static bool agree(const struct view *a, const struct view *b)
{
    return is_same_cluster(a, b) && have_same_voters(a, b);
}

/* The voters may simply have changed between the two answers. Then the endpoint that answered
 * first reports the change too, when both are asked again. */
static bool have_diverged(const struct view *a, const struct view *b)
{
    struct view again[] = {*a, *b};
    bool is_unchanged;

    if (!is_same_cluster(a, b) || have_same_voters(a, b))
        return false;
    read_views(again, 2);
    is_unchanged = agree(a, &again[0]) && agree(b, &again[1]);
    free_statuses(again, 2);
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
                  "next_step",
                  "Stop the node that runs from the copy, and move its directory away."));
}

/* Compares each endpoint with the first one that has a leader. */
static void compare_views(const struct view *views, size_t n, json_t *verdict)
{
    size_t first = 0;

    while (first < n && !has_leader(&views[first]))
        first++;
    for (size_t i = first + 1; i < n; i++) {
        if (have_diverged(&views[first], &views[i])) {
            add_problem(verdict, describe_copy(&views[first], &views[i]));
            return;
        }
    }
}

static void compare_endpoints(const struct cli_common *common, char *endpoints, bool needs_tls,
                              json_t *verdict)
{
    struct view *views = NULL;
    const char *endpoint;
    size_t n = 0;

    while ((endpoint = strsep(&endpoints, ",")) != NULL) {
        views = fl_xrealloc(views, (n + 1) * sizeof *views);
        views[n++] = (struct view){endpoint, needs_tls, .timeout_ms = common->timeout_ms};
    }
    read_views(views, n);
    compare_views(views, n, verdict);
    free_statuses(views, n);
    free(views);
}

/* Each client reads the files that its settings name, and a named pipe would wait forever for a
 * second writer. */
static bool is_any_file_piped(void)
{
    for (char **entry = environ; *entry != NULL; entry++) {
        const char *sign = strchr(*entry, '=');
        struct stat file;

        if (fl_str_has_prefix(fl_str_from(*entry), FL_STR("FENCELOCK_")) && sign != NULL &&
            stat(sign + 1, &file) == 0 && S_ISFIFO(file.st_mode))
            return true;
    }
    return false;
}

void cli_report_old_copy(const struct cli_common *common, json_t *verdict)
{
    const char *text =
        common->endpoints != NULL ? common->endpoints : getenv("FENCELOCK_ENDPOINTS");
    char why[FL_ENDPOINT_WHY_BYTES], *endpoints = NULL;
    bool needs_tls = false;

    if (text != NULL && !is_any_file_piped() &&
        fl_endpoints_read(text, FL_PORT_CLIENT, &endpoints, &needs_tls, why) == FL_OK &&
        strchr(endpoints, ',') != NULL)
        compare_endpoints(common, endpoints, needs_tls, verdict);
    free(endpoints);
}
