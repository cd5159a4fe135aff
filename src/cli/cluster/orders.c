/* Operator commands that are one request with an empty response: force-release, end-session,
 * transfer-leader. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <fencelock/inspect.h>

#include "cli/causes.h"
#include "cli/cli.h"

#define OPERATOR_SIZE 160

static int print_result(const struct cli_common *common, int r, const struct fl_error_info *error,
                        const char *done)
{
    if (r < 0)
        return cli_request_error(common, error);
    if (common->json)
        cli_print_json(json_pack("{s:b}", "ok", 1));
    else
        puts(done);
    return 0;
}

static void warn_of_lease(const char *start)
{
    cli_error("warning: %s holder is not told, and may keep working until the lease would have "
              "expired. Stop the holder yourself",
              start);
}

static int force_release(struct cli_common *common, int argc, char **argv)
{
    char operator_name[OPERATOR_SIZE];
    const char *by = cli_operator_name(operator_name, sizeof operator_name), *reason = "";
    uint64_t token = 0;
    bool was_lease;
    const struct cli_option options[] = {{"token", cli_u64, &token, 1, CLI_TOKEN_MAX},
                                         {"reason", cli_text, &reason},
                                         {"by", cli_text, &by},
                                         {0}};
    struct fl_error_info error;
    int r;

    if (!cli_parse(common, argc, argv, options) ||
        !cli_check_arguments(common, argc, argv, 1, "NAME"))
        return common->exit_code;
    cli_warn_about_list(argv[optind]);
    if (token == 0)
        return cli_usage_error(
            common, "missing --token: to find the holder's token, run fencelock describe %s",
            argv[optind]);
    if (reason[0] == '\0')
        return cli_usage_error(
            common, "missing --reason: give a reason, which will be shown to the holder");
    if (!cli_connect(common, NULL))
        return common->exit_code;
    r = fl_force_release_hold(common->client, argv[optind], token, by, reason, &was_lease, &error);
    if (r == FL_E_STALE) {
        cli_explain_unknown_token(common->client, argv[optind], token, &error);
        return cli_request_error_with_advice(common, &error, "");
    }
    if (was_lease)
        warn_of_lease("this was a lease. Its");
    return print_result(common, r, &error,
                        "Released. The former holder may still be writing: only a database that "
                        "checks fencing tokens rejects its writes.");
}

const struct cli_command cli_force_release = {
    .name = "force-release",
    .summary = "release a lock that another client holds",
    .help = "Usage: fencelock force-release NAME --token TOKEN --reason TEXT [OPTIONS]\n"
            "\n"
            "Takes the lock NAME away from the client that holds it, and grants it to the\n"
            "next waiter. This works only for strict locks, not for fast locks in Redis.\n"
            "\n"
            "The former holder may still be writing. Only a database that checks fencing\n"
            "tokens rejects those writes. The holder is notified, unless it held the lock as\n"
            "a lease. If it acquired several locks together, it keeps the others.\n"
            "\n"
            "A lock can stay blocked after its holder has gone, because of a minimum hold\n"
            "(--at-least) or a lock delay. To free such a lock, pass the token of its last\n"
            "holder.\n"
            "\n"
            "Options:\n"
            "  --token TOKEN              the holder's fencing token, as shown by \"fencelock\n"
            "                             describe\" (required)\n"
            "  --reason TEXT              reason, shown to the holder (required)\n"
            "  --by TEXT                  your name, shown to the holder (default "
            "USER@HOST)\n" CLI_COMMON_HELP "\n"
            "Example:\n"
            "  fencelock force-release payout/INV-55102 --token 90412 --reason 'host is gone'\n",
    .run = force_release,
};

/* 1: the session is a lease that holds a lock. Negative: the list of sessions does not say. */
static int is_held_lease(struct fl_client *client, const char *session_id,
                         struct fl_error_info *error)
{
    struct fl_session_listing *page = NULL;
    int result = FL_E_NOT_FOUND;

    do {
        struct fl_session_listing *previous = page;
        int r = fl_search_sessions(client, session_id, previous != NULL ? previous->next_page : "",
                                   0, &page, error);

        fl_session_listing_free(previous);
        if (r < 0)
            return r;
        for (size_t i = 0; i < page->n_items; i++)
            if (strcmp(page->items[i].session_id, session_id) == 0)
                result = page->items[i].is_lease && page->items[i].holds != 0;
    } while (result < 0 && page->next_page[0] != '\0');
    fl_session_listing_free(page);
    return result;
}

static int end_session(struct cli_common *common, int argc, char **argv)
{
    char operator_name[OPERATOR_SIZE];
    const char *by = cli_operator_name(operator_name, sizeof operator_name);
    const char *reason = "ended with the command-line tool";
    const struct cli_option options[] = {{"reason", cli_text, &reason}, {"by", cli_text, &by}, {0}};
    struct fl_error_info error;
    int lease, r;

    if (!cli_parse_and_connect(common, argc, argv, options, 1, "SESSION"))
        return common->exit_code;
    lease = is_held_lease(common->client, argv[optind], &error);
    if (lease == FL_E_UNREACHABLE || lease == FL_E_NO_LEADER)
        return cli_request_error(common, &error);
    r = fl_end_session(common->client, argv[optind], by, reason, &error);
    if (r == FL_E_SESSION_GONE)
        cli_explain_unknown_session(argv[optind], &error);
    if (r == 0 && lease != 0)
        warn_of_lease(lease > 0 ? "this was a lease. Its" : "if this was a lease, its");
    return print_result(common, r, &error, "Session ended; its locks were released.");
}

const struct cli_command cli_end_session = {
    .name = "end-session",
    .summary = "end the session of a client and release its locks",
    .help = "Usage: fencelock end-session SESSION [OPTIONS]\n"
            "\n"
            "Ends a client's session immediately, releases its locks, cancels its waiting\n"
            "requests, and notifies the client. Even a lock that was taken with --at-least\n"
            "becomes free, so another host may run the same job again. This includes the\n"
            "minimum holds of the session's finished jobs. For one hung job that you cannot\n"
            "stop, \"fencelock force-release\" is the better choice.\n"
            "\n"
            "\"fencelock sessions\" lists leases as sessions too. If you end a lease, its\n"
            "holder is not notified and may keep working, so stop the holder yourself.\n"
            "\n"
            "Options:\n"
            "  --reason TEXT              reason, shown to the client\n"
            "  --by TEXT                  your name, shown to the client (default "
            "USER@HOST)\n" CLI_COMMON_HELP "\n"
            "Example:\n"
            "  fencelock end-session s_7f2c91d0c1a24b6f9e5d3b7a11223344 --reason 'stuck job'\n",
    .run = end_session,
};

/* The leader accepts such a voter, because it may still catch up. */
static void warn_if_lagging(const struct cli_common *common, uint64_t node_id)
{
    struct fl_cluster_status *cluster;
    const struct fl_node_status *leader;

    if (fl_cluster_status(common->client, true, &cluster, NULL) < 0)
        return;
    leader = cli_leader(cluster);
    for (size_t i = 0; leader != NULL && i < leader->n_members; i++)
        if (leader->members[i].node_id == node_id && leader->members[i].lagging)
            cli_error("warning: node %" PRIu64 " lags. Acquires and releases wait until it has "
                      "caught up, or the leader cancels the transfer after four election timeouts",
                      node_id);
    fl_cluster_status_free(cluster);
}

static int transfer_leader(struct cli_common *common, int argc, char **argv)
{
    uint64_t node_id = 0;
    const struct cli_option options[] = {{"to", cli_u64, &node_id, 1, UINT64_MAX}, {0}};
    struct fl_error_info error;
    int r;

    if (!cli_parse_and_connect(common, argc, argv, options, 0, NULL))
        return common->exit_code;
    r = fl_transfer_leader(common->client, node_id, &error);
    if (r < 0 && node_id == 0)
        cli_name_field(&error, "node_id", "a new leader");
    if (r == 0 && node_id != 0)
        warn_if_lagging(common, node_id);
    return print_result(common, r, &error, "Transfer started: see fencelock status");
}

const struct cli_command cli_transfer_leader = {
    .name = "transfer-leader",
    .summary = "transfer leadership to another node",
    .help = "Usage: fencelock transfer-leader [--to ID] [OPTIONS]\n"
            "\n"
            "Transfers leadership to another node, for example before maintenance of the\n"
            "leader. Sessions and locks are kept.\n"
            "\n"
            "Options:\n"
            "  --to ID                    node ID of the new leader (default: a healthy voter\n"
            "                             that is up to date)\n" CLI_COMMON_HELP "\n"
            "Example:\n"
            "  fencelock transfer-leader --to 3\n",
    .run = transfer_leader,
};
