#include "cli/teams/team_end.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <fencelock/inspect.h>
#include <fencelock/teams.h>

#include "base/buf.h"

/* Each call waits for a commit. This many calls at once share their commits, and still leave the
 * leader's queue to the other teams. */
#define CALLS_AT_ONCE 32
#define ID_SIZE       40

struct ending {
    struct fl_client *client;
    const char *by, *reason;
    struct fl_buf ids; /* ID_SIZE bytes each */
    size_t n_sessions, n_leases, n_holds, n_waits;
    bool sees_only_own; /* The caller lacks the right `admin`. */
    atomic_size_t next, n_ended;
    atomic_bool has_failed;
    struct fl_error_info error; /* of the first call that failed */
};

static void add_session(struct ending *ending, const struct fl_session_item *session)
{
    char id[ID_SIZE] = "";

    snprintf(id, sizeof id, "%s", session->session_id);
    fl_buf_put(&ending->ids, id, sizeof id);
    *(session->is_lease ? &ending->n_leases : &ending->n_sessions) += 1;
    ending->n_holds += session->holds;
    ending->n_waits += session->waits;
}

/* The search also finds other teams, whose identity or client name contains the text. */
static int find_sessions(struct ending *ending, const char *team)
{
    struct fl_session_listing *page = NULL;

    do {
        struct fl_session_listing *previous = page;
        int r = fl_search_sessions(ending->client, team, page != NULL ? page->next_page : "", 1000,
                                   &page, &ending->error);

        fl_session_listing_free(previous);
        if (r < 0)
            return r;
        ending->sees_only_own |= fl_session_listing_is_only_own(page);
        for (size_t i = 0; i < page->n_items; i++)
            if (strcmp(page->items[i].identity, team) == 0)
                add_session(ending, &page->items[i]);
    } while (page->next_page[0] != '\0');
    fl_session_listing_free(page);
    return 0;
}

/* Returns the exit code: 0 if the access document has the team. */
static int check_team_exists(const struct cli_common *common, const char *team)
{
    struct fl_team_listing *page = NULL;
    struct fl_error_info error;
    bool is_found = false;

    do {
        struct fl_team_listing *previous = page;
        int r = fl_list_teams(common->client, page != NULL ? page->next_page : NULL, &page, &error);

        fl_team_listing_free(previous);
        if (r < 0)
            return cli_request_error(common, &error);
        for (size_t i = 0; i < page->n_items; i++)
            is_found |= strcmp(page->items[i].identity, team) == 0;
    } while (!is_found && page->next_page[0] != '\0');
    fl_team_listing_free(page);
    return is_found ? 0
                    : cli_error("the access document has no team \"%s\", and no session or lease "
                                "has that identity: see \"fencelock team ls\"",
                                team);
}

/* Returns the exit code. An empty list must not look like success if the caller cannot see the
 * team's sessions, or has mistyped its name. */
static int find_team(const struct cli_common *common, struct ending *ending, const char *team)
{
    if (find_sessions(ending, team) < 0)
        return cli_request_error(common, &ending->error);
    if (ending->sees_only_own) {
        cli_error("cannot list the sessions of \"%s\": this command needs the right \"admin\"",
                  team);
        return CLI_EXIT_DENIED;
    }
    return ending->ids.len == 0 ? check_team_exists(common, team) : 0;
}

static void *end_sessions(void *ctx)
{
    struct ending *ending = ctx;
    struct fl_error_info error;

    for (size_t i; !ending->has_failed && (i = ending->next++) < ending->ids.len / ID_SIZE;) {
        int r = fl_end_session(ending->client, (const char *)ending->ids.data + i * ID_SIZE,
                               ending->by, ending->reason, &error);

        if (r == 0 || r == FL_E_SESSION_GONE) /* it may have ended by itself meanwhile */
            ending->n_ended++;
        else if (!atomic_exchange(&ending->has_failed, true))
            ending->error = error;
    }
    return NULL;
}

static void end_in_threads(struct ending *ending)
{
    pthread_t threads[CALLS_AT_ONCE - 1];
    size_t n = 0;

    while (n < FL_ARRAY_LEN(threads) && n + 1 < ending->ids.len / ID_SIZE &&
           pthread_create(&threads[n], NULL, end_sessions, ending) == 0)
        n++;
    end_sessions(ending);
    while (n != 0)
        pthread_join(threads[--n], NULL);
}

static const char *plural(size_t n)
{
    return n == 1 ? "" : "s";
}

static void print_counts(const struct ending *e, const char *team)
{
    printf("\"%s\" has %zu session%s and %zu lease%s, with %zu held lock%s and %zu wait%s.\n", team,
           e->n_sessions, plural(e->n_sessions), e->n_leases, plural(e->n_leases), e->n_holds,
           plural(e->n_holds), e->n_waits, plural(e->n_waits));
    fl_output_flush();
}

static json_t *counts_json(const struct ending *e)
{
    return json_pack("{s:I, s:I, s:I, s:I, s:I}", "sessions", (json_int_t)e->n_sessions, "leases",
                     (json_int_t)e->n_leases, "holds", (json_int_t)e->n_holds, "waits",
                     (json_int_t)e->n_waits, "ended", (json_int_t)e->n_ended);
}

static int end_and_report(const struct cli_common *common, struct ending *ending)
{
    end_in_threads(ending);
    if (ending->has_failed) {
        if (ending->n_ended != 0)
            cli_error("ended only %zu of them: repeat the command", (size_t)ending->n_ended);
        return cli_request_error_with_fields(common, &ending->error, counts_json(ending));
    }
    if (ending->n_leases != 0)
        cli_error("warning: the holders of leases are not told, and may keep working until their "
                  "leases would have expired. Stop the holders yourself");
    if (!common->json)
        puts("Ended all of them. The team's running programs can open new sessions.");
    return 0;
}

int cli_end_team(const struct cli_common *common, const char *name,
                 const struct cli_team_end *options)
{
    char operator_name[160];
    struct ending ending = {.client = common->client, .by = options->by, .reason = options->reason};
    int code;

    if (ending.by == NULL)
        ending.by = cli_operator_name(operator_name, sizeof operator_name);
    code = find_team(common, &ending, name);
    if (code == 0 && !common->json)
        print_counts(&ending, name);
    if (code == 0 && ending.ids.len != 0 && options->is_confirmed)
        code = end_and_report(common, &ending);
    if (code == 0 && common->json)
        cli_print_json(counts_json(&ending));
    if (code == 0 && ending.ids.len != 0 && !options->is_confirmed) {
        cli_error("nothing was ended: to end them and release their locks, add --yes");
        code = CLI_EXIT_USAGE;
    }
    fl_buf_deinit(&ending.ids);
    return code;
}
