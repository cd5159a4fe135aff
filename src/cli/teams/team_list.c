#include "cli/teams/team_list.h"
#include "cli/teams/change.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <fencelock/inspect.h>
#include <fencelock/teams.h>

#include "core/access.h"

/* The table shows a team's memory from this size on. */
#define SHOWN_BYTES_MIN (1024 * 1024)

/* ---- As JSON ---- */

static json_t *team_json(const struct fl_team_item *team)
{
    json_t *uses = json_object(), *secrets = json_array(), *shortages = json_array();

    for (const struct fl_team_use *use = team->uses; use != team->uses + team->n_uses; use++)
        json_object_set_new(uses, use->name,
                            json_pack("{s:I, s:I}", "used", (json_int_t)use->used, "limit",
                                      (json_int_t)use->limit));
    for (const struct fl_team_secret *s = team->secrets; s != team->secrets + team->n_secrets; s++)
        json_array_append_new(secrets,
                              json_pack("{s:s, s:I, s:b, s:I, s:s}", "id", s->id, "expires_unix_s",
                                        (json_int_t)s->expires_unix_s, "was_used", s->was_used,
                                        "unused_for_ms", (json_int_t)s->unused_for_ms, "address",
                                        s->address));
    for (size_t i = 0; i < team->n_shortages; i++)
        json_array_append_new(shortages, json_string(team->shortages[i]));
    return json_pack("{s:s, s:o, s:o, s:I, s:I, s:o}", "identity", team->identity, "uses", uses,
                     "secrets", secrets, "connections", (json_int_t)team->connections,
                     "memory_bytes", (json_int_t)team->memory_bytes, "shortages", shortages);
}

/* ---- As rows of the table: one for each secret, of which the first has the figures ---- */

static void add_uses(json_t *row, const struct fl_team_item *team)
{
    for (size_t i = 0; i < team->n_uses; i++) {
        const struct fl_team_use *use = &team->uses[i];
        char key[32];

        snprintf(key, sizeof key, "used_%s", use->name);
        if (use->limit != 0)
            json_object_set_new(row, key,
                                json_sprintf("%" PRIu64 "/%" PRIu64, use->used, use->limit));
        else if (i < FL_TEAM_ACQUIRES) /* a rate is measured only if it has a limit */
            json_object_set_new(row, key, json_integer((json_int_t)use->used));
    }
}

static void add_shares(json_t *row, const struct fl_team_item *team)
{
    char text[128] = "";

    if (team->connections != 0) /* 0 can also mean that the processes are too old to report them */
        json_object_set_new(row, "connections", json_integer((json_int_t)team->connections));
    if (team->memory_bytes >= SHOWN_BYTES_MIN)
        json_object_set_new(row, "memory_bytes", json_integer((json_int_t)team->memory_bytes));
    for (size_t i = 0; i < team->n_shortages; i++)
        snprintf(text + strlen(text), sizeof text - strlen(text), "%s%s", i != 0 ? "," : "",
                 team->shortages[i]);
    if (team->n_shortages != 0)
        json_object_set_new(row, "shortages", json_string(text));
}

static json_t *expiry_json(uint64_t expires_s)
{
    uint64_t now_s = (uint64_t)time(NULL);
    char left[32];

    if (expires_s <= now_s)
        return json_string(expires_s == 0 ? "never" : "expired");
    return json_sprintf("in %s", cli_format_duration((expires_s - now_s) * 1000, left));
}

static void add_secret(json_t *row, const struct fl_team_secret *secret)
{
    char unused[32];

    cli_format_duration(secret->unused_for_ms, unused);
    json_object_update_new(row,
                           json_pack("{s:s, s:o, s:o, s:s*}", "secret", secret->id, "expires",
                                     expiry_json(secret->expires_unix_s), "last_use",
                                     secret->was_used ? json_sprintf("%s ago", unused)
                                                      : json_sprintf("not in the last %s", unused),
                                     "address", secret->was_used ? secret->address : NULL));
}

static void add_rows(json_t *rows, const struct fl_team_item *team)
{
    for (size_t i = 0; i == 0 || i < team->n_secrets; i++) {
        json_t *row = json_pack("{s:s}", "identity", team->identity);

        if (i == 0) {
            add_uses(row, team);
            add_shares(row, team);
        }
        if (i < team->n_secrets)
            add_secret(row, &team->secrets[i]);
        json_array_append_new(rows, row);
    }
}

static void print_table(const struct cli_common *common, const json_t *rows, bool only_own)
{
    static const struct cli_column columns[] = {{"TEAM", "identity"},
                                                {"SESSIONS", "used_sessions"},
                                                {"HOLDS", "used_holds"},
                                                {"WAITS", "used_waits"},
                                                {"WATCHES", "used_watches"},
                                                {"CONNECTIONS", "connections"},
                                                {"MEMORY", "memory_bytes"},
                                                {"SHORT OF", "shortages"},
                                                {"ACQUIRES/S", "used_acquires"},
                                                {"QUERIES/S", "used_queries"},
                                                {"SECRET", "secret"},
                                                {"EXPIRES", "expires"},
                                                {"LAST USE", "last_use"},
                                                {"FROM", "address"}};
    bool has_redis;

    cli_print_sparse_table(rows, columns, FL_ARRAY_LEN(columns), 6);
    fl_output_flush();
    if (only_own)
        cli_error("only your own identity is shown, because you do not have the \"admin\" right");
    if (fl_cluster_has_redis(common->client, &has_redis, NULL) == 0 && has_redis)
        cli_error(
            "fast locks are not counted here. Each gateway applies the limits to its own, and "
            "clients that use Redis directly bypass them");
}

/* ---- The command ---- */

/* `ret_last` is the last page, which the caller frees. */
static int collect(const struct cli_common *common, const char *name, json_t *rows,
                   struct fl_team_listing **ret_last, struct fl_error_info *error)
{
    int r = fl_list_teams(common->client, NULL, ret_last, error);

    while (r == 0) {
        struct fl_team_listing *page = *ret_last;

        for (const struct fl_team_item *team = page->items; team != page->items + page->n_items;
             team++) {
            if (name != NULL && strcmp(name, team->identity) != 0)
                continue;
            if (common->json)
                json_array_append_new(rows, team_json(team));
            else
                add_rows(rows, team);
        }
        if (page->next_page[0] == '\0')
            break;
        r = fl_list_teams(common->client, page->next_page, ret_last, error);
        fl_team_listing_free(page);
    }
    return r;
}

int cli_list_teams(const struct cli_common *common, const char *name)
{
    json_t *rows = json_array();
    struct fl_team_listing *last;
    struct fl_error_info error;
    int code = 0;

    if (collect(common, name, rows, &last, &error) < 0)
        code = cli_request_error(common, &error);
    else if (last->serial == 0)
        code = cli_error_without_document();
    else if (name != NULL && json_array_size(rows) == 0 && !last->only_own)
        code = cli_error("the access document has no team \"%s\"", name);
    else if (common->json)
        cli_print_json(json_pack("{s:O, s:b, s:I}", "teams", rows, "only_own", last->only_own,
                                 "serial", (json_int_t)last->serial));
    else
        print_table(common, rows, last->only_own);
    fl_team_listing_free(last);
    json_decref(rows);
    return code;
}
