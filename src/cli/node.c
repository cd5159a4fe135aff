/* `fencelock node`: membership. Sends a request that starts the change, then polls the leader's
 * status and shows the progress until the change is complete. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/endpoint.h"
#include "base/str.h"
#include "base/value.h"
#include "cli/cli.h"

#define WAIT_MS_DEFAULT 300000
#define POLL_MS         200
/* A standby that lacks at most this many entries is promoted. */
#define CATCH_UP_ENTRIES 1000

struct node_command {
    struct cli_common *common;
    uint64_t node_id, other_id;
    char address[FL_ENDPOINT_BYTES];
    uint64_t deadline_ms;
    uint32_t wait_ms;
    bool stays_standby;
    bool has_line; /* the terminal shows a progress line */
    struct fl_error_info error;
};

/* The state of one member, as the leader reports it. */
struct member_view {
    bool has_leader, is_member, is_voter;
    bool is_reachable; /* with all its directories, if it has two */
    uint64_t leader_id, match_index, last_index;
    char address[FL_ENDPOINT_BYTES];
};

static void pause_ms(long ms)
{
    struct timespec wait = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};

    nanosleep(&wait, NULL);
}

/* --- Status --- */

static int read_member(struct node_command *o, uint64_t node_id, struct member_view *view)
{
    struct fl_cluster_status *cluster;
    const struct fl_node_status *leader;
    int r = fl_cluster_status(o->common->client, true, &cluster, &o->error);

    *view = (struct member_view){0};
    if (r < 0)
        return r;
    leader = cli_leader(cluster);
    if (leader != NULL) {
        view->has_leader = true;
        view->leader_id = leader->node_id;
        view->last_index = leader->last_index;
        for (size_t i = 0; i < leader->n_members; i++) {
            const struct fl_member_status *member = &leader->members[i];

            bool is_voter = strcmp(member->role, "voter") == 0;

            if (member->node_id != node_id)
                continue;
            view->is_voter = is_voter && (view->is_voter || !view->is_member);
            view->is_reachable = member->is_reachable && (view->is_reachable || !view->is_member);
            view->is_member = true;
            view->match_index = is_voter ? view->match_index : member->match_index;
            snprintf(view->address, sizeof view->address, "%s", member->address);
        }
    }
    fl_cluster_status_free(cluster);
    return 0;
}

static void show_progress(struct node_command *o, const struct member_view *view, const char *doing)
{
    if (!isatty(STDERR_FILENO) || o->common->json)
        return;
    o->has_line = true;
    if (view->is_member && !view->is_reachable)
        fprintf(stderr, "\r\033[Knode %" PRIu64 ": unreachable, waiting", o->node_id);
    else
        fprintf(stderr, "\r\033[Knode %" PRIu64 ": %s (entry %" PRIu64 " of %" PRIu64 ")",
                o->node_id, doing, view->match_index, view->last_index);
}

static void end_progress(struct node_command *o)
{
    if (o->has_line)
        fputs("\r\033[K", stderr);
    o->has_line = false;
}

/* False: timeout; o->error is set. */
static bool has_time_left(struct node_command *o, const char *timeout_message)
{
    if (fl_boot_ms() < o->deadline_ms)
        return true;
    o->error.code = FL_E_TIMEOUT;
    snprintf(o->error.message, sizeof o->error.message, "node %" PRIu64 " %s", o->node_id,
             timeout_message);
    return false;
}

static bool is_missing(struct node_command *o, uint64_t node_id, const struct member_view *view)
{
    if (!view->has_leader || view->is_member)
        return false;
    o->error.code = FL_E_NOT_FOUND;
    snprintf(o->error.message, sizeof o->error.message,
             "node %" PRIu64 " is not a member: see fencelock node ls", node_id);
    return true;
}

/* --- The steps --- */

/* Another change is running, or a leader is being elected. */
static bool is_temporary(const struct fl_error_info *error)
{
    return error->code == FL_E_UNREACHABLE || error->code == FL_E_NO_LEADER;
}

struct change {
    int (*request)(struct node_command *o, uint64_t node_id);
    bool (*is_done)(const struct member_view *view);
    const char *doing, *timeout_message;
};

/* Repeats the request until the change is done. If an answer was lost, the repeated request fails
 * since the change is already done. So an error counts only if the status does not show the change.
 */
static int apply_change(struct node_command *o, uint64_t node_id, const struct change *change)
{
    struct fl_error_info refusal = {0};
    struct member_view view;

    do {
        if (read_member(o, node_id, &view) == 0 && view.has_leader) {
            if (change->is_done(&view))
                return 0;
            if (refusal.code != 0) {
                o->error = refusal;
                return refusal.code;
            }
        }
        show_progress(o, &view, change->doing);
        if (change->request(o, node_id) < 0 && !is_temporary(&o->error))
            refusal = o->error;
        else
            pause_ms(POLL_MS);
    } while (has_time_left(o, change->timeout_message));
    return FL_E_TIMEOUT;
}

/* Checks that the node is a member. */
static int find_member(struct node_command *o, uint64_t node_id)
{
    struct member_view view;

    do {
        int r = read_member(o, node_id, &view);

        if (r < 0 && !is_temporary(&o->error))
            return r;
        if (r == 0 && view.has_leader)
            return is_missing(o, node_id, &view) ? FL_E_NOT_FOUND : 0;
        pause_ms(POLL_MS);
    } while (has_time_left(o, "was not found: the cluster has no leader"));
    return FL_E_TIMEOUT;
}

static int request_add(struct node_command *o, uint64_t node_id)
{
    return fl_add_node(o->common->client, node_id, o->address, &o->error);
}

static bool is_member(const struct member_view *view)
{
    return view->is_member;
}

static const struct change addition = {
    request_add, is_member, "adding",
    "was not added: no node with an empty directory answers at its address with this ID, or "
    "another membership change is still running"};

static int await_catch_up(struct node_command *o)
{
    struct member_view view;

    do {
        int r = read_member(o, o->node_id, &view);

        if (r == 0 && is_missing(o, o->node_id, &view))
            return FL_E_NOT_FOUND;
        if (r == 0 && view.is_reachable && view.match_index != 0 &&
            view.match_index + CATCH_UP_ENTRIES >= view.last_index)
            return 0;
        if (r == 0 && view.has_leader)
            show_progress(o, &view, "catching up");
        pause_ms(POLL_MS);
    } while (has_time_left(o, "is a standby and has not caught up. Check that the nodes can reach "
                              "each other, then run fencelock node promote"));
    return FL_E_TIMEOUT;
}

static int request_promote(struct node_command *o, uint64_t node_id)
{
    return fl_promote_node(o->common->client, node_id, &o->error);
}

static bool is_voter(const struct member_view *view)
{
    return view->is_voter;
}

static const struct change promotion = {request_promote, is_voter, "promoting",
                                        "was not promoted in time: it is still a standby"};

static int request_remove(struct node_command *o, uint64_t node_id)
{
    return fl_remove_node(o->common->client, node_id, &o->error);
}

static bool is_gone(const struct member_view *view)
{
    return !view->is_member;
}

static const struct change removal = {request_remove, is_gone, "removing",
                                      "was not removed in time"};

/* --- The commands --- */

static int print_result(struct node_command *o, int r, const char *done)
{
    end_progress(o);
    if (r < 0)
        return cli_request_error(o->common, &o->error);
    if (o->common->json)
        cli_print_json(json_pack("{s:b, s:I}", "ok", 1, "node_id", (json_int_t)o->node_id));
    else
        printf("node %" PRIu64 " %s\n", o->node_id, done);
    return 0;
}

static int run_add(struct node_command *o)
{
    int r = apply_change(o, o->node_id, &addition);

    if (r == 0 && !o->stays_standby)
        r = await_catch_up(o);
    if (r == 0 && !o->stays_standby)
        r = apply_change(o, o->node_id, &promotion);
    return print_result(o, r,
                        o->stays_standby ? "was added as a standby, which does not vote"
                                         : "has caught up and is a voter");
}

static int run_promote(struct node_command *o)
{
    int r = await_catch_up(o);

    return print_result(o, r == 0 ? apply_change(o, o->node_id, &promotion) : r, "is a voter");
}

static int run_remove(struct node_command *o)
{
    int r = find_member(o, o->node_id);

    return print_result(o, r == 0 ? apply_change(o, o->node_id, &removal) : r,
                        "was removed: you can stop it");
}

/* The cluster has started the replacement, and completes it without more requests. */
static bool is_replacement_started(const struct member_view *view)
{
    return view->is_member && (!view->is_voter || view->is_reachable);
}

static int await_voter(struct node_command *o)
{
    struct member_view view;

    do {
        if (read_member(o, o->node_id, &view) == 0 && view.is_voter && view.is_reachable)
            return 0;
        show_progress(o, &view, "catching up");
        pause_ms(POLL_MS);
    } while (has_time_left(o, "is still catching up. It becomes a voter without another command"));
    return FL_E_TIMEOUT;
}

/* For a node that lost its data and runs with an empty directory. */
static int run_replace_same_id(struct node_command *o)
{
    static const struct change renewal = {
        request_add, is_replacement_started, "waiting for it to start with an empty directory",
        "was not replaced: no node with this ID and an empty directory answers at its address"};
    struct member_view view;
    int r = find_member(o, o->node_id);

    if (r == 0)
        r = read_member(o, o->node_id, &view);
    if (r == 0 && view.is_voter && view.is_reachable) {
        r = o->error.code = FL_E_INVALID;
        snprintf(o->error.message, sizeof o->error.message,
                 "node %" PRIu64 " has its data and is a voter: nothing to replace", o->node_id);
    }
    if (r == 0) {
        strcpy(o->address, view.address);
        r = apply_change(o, o->node_id, &renewal);
    }
    return print_result(o, r == 0 ? await_voter(o) : r, "has caught up and is a voter again");
}

/* The new node becomes a voter before the old one is removed, so that the number of voters never
 * drops. */
static int run_replace(struct node_command *o)
{
    int r = find_member(o, o->other_id);

    if (r == 0)
        r = apply_change(o, o->node_id, &addition);
    if (r == 0)
        r = await_catch_up(o);
    if (r == 0)
        r = apply_change(o, o->node_id, &promotion);
    if (r == 0)
        r = apply_change(o, o->other_id, &removal);
    return print_result(o, r, "has replaced the old node");
}

static void print_members(const struct node_command *o, const struct fl_node_status *leader)
{
    static const struct cli_column columns[] = {{"NODE", "node_id"},  {"ADDRESS", "address"},
                                                {"ROLE", "role"},     {"REACHABLE", "reachable"},
                                                {"BEHIND", "behind"}, {"ZONE", "zone"}};
    json_t *array = json_array();

    for (size_t i = 0; i < leader->n_members; i++) {
        const struct fl_member_status *member = &leader->members[i];
        bool leads = member->node_id == leader->node_id;
        uint64_t behind = leads || member->match_index > leader->last_index
                              ? 0
                              : leader->last_index - member->match_index;
        json_t *row = cli_member_json(member);

        if (!o->common->json) {
            json_object_set_new(row, "behind", json_integer((json_int_t)behind));
            if (leads)
                json_object_set_new(row, "role", json_string("leader"));
        }
        json_array_append_new(array, row);
    }
    if (o->common->json)
        cli_print_json(
            json_pack("{s:I, s:O}", "leader_id", (json_int_t)leader->node_id, "members", array));
    else
        CLI_PRINT_TABLE(array, columns);
    json_decref(array);
}

static int run_ls(struct node_command *o)
{
    const struct fl_node_status *leader = NULL;
    struct fl_cluster_status *cluster = NULL;
    int r = fl_cluster_status(o->common->client, true, &cluster, &o->error), code = 0;

    if (r == 0)
        leader = cli_leader(cluster);
    if (r == 0 && leader == NULL) {
        o->error.code = FL_E_NO_LEADER;
        snprintf(o->error.message, sizeof o->error.message, "the cluster has no leader");
    }
    if (leader != NULL)
        print_members(o, leader);
    else
        code = cli_request_error(o->common, &o->error);
    fl_cluster_status_free(cluster);
    return code;
}

/* --- Arguments --- */

static bool parse_id(struct fl_str text, uint64_t *ret_id)
{
    return fl_str_to_number(fl_value_trim(text), UINT64_MAX, ret_id) && *ret_id != 0;
}

/* "ID=HOST:PORT" */
static bool parse_new_node(struct node_command *o, const char *text)
{
    const char *equals = strchr(text, '=');
    bool needs_tls = false; /* the nodes' own settings decide that */

    if (equals == NULL ||
        fl_endpoint_read(fl_str_from(equals + 1), FL_PORT_PEER, o->address, &needs_tls) != NULL ||
        o->address[0] == '*')
        return false;
    return parse_id((struct fl_str){text, (size_t)(equals - text)}, &o->node_id);
}

static const struct verb {
    const char *name;
    int arguments;
    const char *what;
    int (*run)(struct node_command *o);
} verbs[] = {
    {"ls", 0, NULL, run_ls},
    {"add", 1, "ID=HOST:PORT", run_add},
    {"promote", 1, "ID", run_promote},
    {"remove", 1, "ID", run_remove},
    {"replace", 2, "OLD-ID ID=HOST:PORT", run_replace},
};
static const struct verb replace_same_id = {"replace", 1, "ID", run_replace_same_id};

static const struct verb *find_verb(const char *name)
{
    for (size_t i = 0; i < FL_ARRAY_LEN(verbs); i++) {
        if (strcmp(verbs[i].name, name) == 0)
            return &verbs[i];
    }
    return NULL;
}

static bool parse_arguments(struct node_command *o, const struct verb *verb, char **arguments)
{
    const char *last = verb->arguments > 0 ? arguments[verb->arguments - 1] : NULL;

    if (verb->run == run_replace && !parse_id(fl_str_from(arguments[0]), &o->other_id))
        return false;
    if (verb->run == run_add || verb->run == run_replace)
        return parse_new_node(o, last);
    return last == NULL || parse_id(fl_str_from(last), &o->node_id);
}

static int node(struct cli_common *common, int argc, char **argv)
{
    struct node_command o = {.common = common, .wait_ms = WAIT_MS_DEFAULT};
    const struct cli_option options[] = {
        {"wait", cli_time, &o.wait_ms}, {"standby", cli_flag, &o.stays_standby}, {0}};
    const struct verb *verb;

    if (!cli_parse(common, argc, argv, options))
        return common->exit_code;
    verb = optind < argc ? find_verb(argv[optind]) : NULL;
    if (verb == NULL)
        return cli_usage_error(common, "missing command: use ls, add, promote, remove or replace");
    optind++;
    if (verb->run == run_replace && argc - optind == 1)
        verb = &replace_same_id;
    if (!cli_check_arguments(common, argc, argv, verb->arguments, verb->what))
        return common->exit_code;
    if (!parse_arguments(&o, verb, argv + optind))
        return cli_usage_error(common, "%s needs %s; IDs start at 1", verb->name, verb->what);
    if (!cli_connect(common, NULL))
        return common->exit_code;
    o.deadline_ms = fl_boot_ms() + o.wait_ms;
    return verb->run(&o);
}

const struct cli_command cli_node = {
    .name = "node",
    .summary = "list, add, promote, remove and replace nodes",
    .help = "Usage: fencelock node ls\n"
            "       fencelock node add ID=HOST:PORT [--standby]\n"
            "       fencelock node promote ID\n"
            "       fencelock node remove ID\n"
            "       fencelock node replace ID\n"
            "       fencelock node replace OLD-ID ID=HOST:PORT\n"
            "\n"
            "Lists or changes the members of a running cluster.\n"
            "\n"
            "Commands:\n"
            "  ls       list the members\n"
            "  add      add a node; it becomes a voter when it has caught up\n"
            "  promote  make a standby a voter\n"
            "  remove   remove a node; a leader first transfers leadership\n"
            "  replace  replace a node that lost its data, or replace OLD-ID with a new node\n"
            "\n"
            "Before add and replace, start the new node with an empty directory. HOST:PORT is\n"
            "its peer port. \"replace ID\" keeps the address of the node. A cluster needs at\n"
            "least three voters.\n"
            "\n"
            "Options:\n"
            "  --standby                  add the node as a standby, which does not vote\n"
            "  --wait TIME                how long to wait for the membership change (default "
            "5m)\n" CLI_COMMON_HELP "\n"
            "Examples:\n"
            "  fencelock node add 6=10.0.0.6:3363\n"
            "  fencelock node replace 3\n"
            "  fencelock node replace 3 7=10.0.0.7:3363\n",
    .run = node,
};
