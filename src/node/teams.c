/* Shows what each team of the access document uses. The state has the sessions, holds and waits.
 * Gateways report the rates and the uses of secrets, which never enter the log. */
#include <stdlib.h>

#include "base/alloc.h"
#include "node/internal.h"
#include "protocol/page.h"
#include "protocol/wire.h"

/* The metrics are this old at most, and have this many teams, which takes a few milliseconds. */
#define FIGURES_EVERY_MS  2000
#define FIGURES_TEAMS_MAX 5000

typedef Fencelock__V1__ListTeamsResponse Teams;
typedef Fencelock__V1__ListTeamsResponse__Team Team;

/* --- The last use of each secret. Every node keeps it, so that it outlasts a leader --- */

struct secret_use {
    uint64_t key; /* the beginning of the secret's hash */
    uint64_t at_ms;
    char address[FL_CALLER_ADDRESS_MAX + 1];
};

static bool has_key(const void *value, const void *key)
{
    return ((const struct secret_use *)value)->key == *(const uint64_t *)key;
}

static struct secret_use *find_use(const struct fl_map *uses, uint64_t key)
{
    return fl_map_find(uses, key, has_key, &key);
}

static uint64_t key_of(const struct fl_access_item *secret)
{
    struct fl_reader r = fl_reader_from(secret->digest.data, secret->digest.len);

    return fl_reader_u64(&r);
}

FL_SERVE(report_uses)
{
    struct fl_reader r = fl_reader_from(request->report.counts.data, request->report.counts.len);

    (void)link;
    while (fl_reader_left(&r) != 0) {
        uint64_t key = fl_reader_u64(&r);
        struct fl_str address = fl_reader_str(&r, FL_CALLER_ADDRESS_MAX);
        struct secret_use *use = find_use(&node->teams.uses, key);

        if (fl_reader_failed(&r))
            return;
        if (use == NULL) {
            use = fl_xcalloc(1, sizeof *use);
            use->key = key;
            fl_map_insert(&node->teams.uses, key, use);
        }
        use->at_ms = node->now_ms;
        fl_str_escape(address, use->address, sizeof use->address);
    }
}

static void free_uses(struct fl_map *uses)
{
    size_t cursor = 0;

    for (struct secret_use *use; (use = fl_map_next(uses, &cursor)) != NULL;)
        free(use);
    fl_map_deinit(uses);
}

void fl_node__teams_changed(struct fl_node *node)
{
    const struct fl_access *access = fl_machine_access(node->machine);
    struct fl_map kept = FL_MAP_INIT;

    for (size_t i = 0; i < fl_access_count(access); i++) {
        const struct fl_access_item *item = fl_access_at(access, i);
        struct secret_use *use =
            item->digest.len != 0 ? find_use(&node->teams.uses, key_of(item)) : NULL;

        if (use != NULL && fl_map_remove(&node->teams.uses, use->key, use))
            fl_map_insert(&kept, use->key, use);
    }
    free_uses(&node->teams.uses);
    node->teams.uses = kept;
    node->teams.figures_until_ms = 0;
}

void fl_node__teams_deinit(struct fl_node *node)
{
    free_uses(&node->teams.uses);
    fl_buf_deinit(&node->teams.figures);
}

/* --- Rates. Their limits apply at each gateway, so the busiest gateway counts --- */

FL_SERVE(report_rates)
{
    (void)node;
    fl_buf_clear(&link->rates);
    fl_buf_put(&link->rates, request->report.counts.data, request->report.counts.len);
}

static void raise_use(Team *row, enum fl_team_limit limit, uint64_t per_s)
{
    if (row->uses[limit]->used < per_s)
        row->uses[limit]->used = per_s;
}

static int compare_to_row(const void *identity, const void *row)
{
    return fl_str_compare(*(const struct fl_str *)identity,
                          fl_str_from((*(Team *const *)row)->identity));
}

static void add_rates(const struct link *link, const Teams *response)
{
    struct fl_reader r = fl_reader_from(link->rates.data, link->rates.len);

    while (fl_reader_left(&r) != 0 && !fl_reader_failed(&r) && response->n_teams != 0) {
        struct fl_str identity = fl_reader_str(&r, FL_IDENTITY_MAX);
        uint64_t acquires = fl_reader_varint(&r), queries = fl_reader_varint(&r);
        Team **row = bsearch(&identity, response->teams, response->n_teams, sizeof *response->teams,
                             compare_to_row);

        if (row == NULL)
            continue;
        raise_use(*row, FL_TEAM_ACQUIRES, acquires);
        raise_use(*row, FL_TEAM_QUERIES, queries);
    }
}

/* --- The list --- */

static void add_uses(const struct fl_node *node, struct fl_arena *arena, const struct fl_team *team,
                     Team *row)
{
    uint64_t used[FL_TEAM_LIMITS] = {[FL_TEAM_WATCHES] = fl_node__watches_of(node, team->who)};
    struct fl_usage usage;

    fl_machine_client_usage(node->machine, fl_user_of(team->who, FL_STR("")), &usage);
    used[FL_TEAM_SESSIONS] = usage.sessions;
    used[FL_TEAM_HOLDS] = usage.holds + usage.waits; /* as the limit counts them */
    used[FL_TEAM_WAITS] = usage.waits;
    row->uses = fl_arena_alloc(arena, FL_TEAM_LIMITS * sizeof *row->uses);
    for (enum fl_team_limit limit = 0; limit < FL_TEAM_LIMITS; limit++) {
        FL_WIRE_NEW(arena, use, ListTeamsResponse__Use, LIST_TEAMS_RESPONSE__USE);

        use->name = (char *)(uintptr_t)fl_team_limit_names[limit];
        use->used = used[limit];
        use->limit = team->limits[limit];
        row->uses[row->n_uses++] = use;
    }
}

static void add_secret(const struct fl_node *node, struct fl_arena *arena,
                       const struct fl_access_item *item, Team *row)
{
    const struct secret_use *use = find_use(&node->teams.uses, key_of(item));
    FL_WIRE_NEW(arena, secret, ListTeamsResponse__Secret, LIST_TEAMS_RESPONSE__SECRET);

    secret->id = fl_arena_alloc(arena, FL_SECRET_ID_SIZE);
    fl_secret_id(item, secret->id);
    secret->expires_unix_s = item->value;
    secret->was_used = use != NULL;
    secret->unused_for_ms = node->now_ms - (use != NULL ? use->at_ms : node->started_ms);
    if (use != NULL)
        secret->address = fl_arena_text(arena, fl_str_from(use->address));
    row->secrets = fl_arena_grow(arena, row->secrets, row->n_secrets);
    row->secrets[row->n_secrets++] = secret;
}

static void add_teams(const struct fl_node *node, struct fl_arena *arena,
                      const struct fl_team *teams, size_t n, Teams *response)
{
    response->teams = fl_arena_alloc(arena, (n + 1) * sizeof *response->teams);
    for (const struct fl_team *team = teams; team != teams + n; team++) {
        FL_WIRE_NEW(arena, row, ListTeamsResponse__Team, LIST_TEAMS_RESPONSE__TEAM);

        row->identity = fl_arena_text(arena, team->who);
        add_uses(node, arena, team, row);
        fl_node__describe_shares(node, arena, row);
        for (size_t i = 0; i < team->n_secrets; i++)
            add_secret(node, arena, &team->secrets[i], row);
        response->teams[response->n_teams++] = row;
    }
    FL_LIST_EACH(at, &node->fast.links)
    {
        add_rates(FL_CONTAINER_OF(at, struct link, in_node), response);
    }
}

/* A caller that only a pattern matches has a row too. */
static void add_own_team(const struct fl_node *node, struct fl_arena *arena, struct fl_str identity,
                         Teams *response)
{
    const struct fl_access *access = fl_machine_access(node->machine);
    const struct fl_team *listed = fl_access_team(access, identity);
    struct fl_team team = listed != NULL ? *listed : (struct fl_team){.who = identity};

    memcpy(team.limits, fl_access_limits(access, identity), sizeof team.limits);
    add_teams(node, arena, &team, identity.len != 0, response);
    response->only_own = true;
}

static void add_page(const struct fl_node *node, struct fl_arena *arena,
                     const Fencelock__V1__ListTeamsRequest *q, Teams *response)
{
    size_t n, first = 0, max = q->page_size != 0 ? q->page_size : FL_PAGE_DEFAULT;
    const struct fl_team *teams = fl_access_teams(fl_machine_access(node->machine), &n);
    char text[FL_NAME_MAX];
    struct fl_str after;

    (void)fl_page_parse(q->page_token, text, &after); /* already checked */
    while (first < n && fl_str_compare(teams[first].who, after) <= 0)
        first++;
    add_teams(node, arena, teams + first, n - first < max ? n - first : max, response);
    if (n - first > max)
        response->next_page_token = fl_page_token(arena, teams[first + max - 1].who);
}

FL_SERVE(list_teams)
{
    Teams response = FENCELOCK__V1__LIST_TEAMS_RESPONSE__INIT;
    const struct fl_rules *rules = fl_machine_rules(node->machine);
    struct fl_arena arena;

    fl_arena_init(&arena);
    if (fl_machine_access(node->machine) != NULL) {
        response.serial = fl_rules_serial(rules);
        if (fl_is_operator(request->identity) ||
            fl_rules_know(rules, request->identity, FL_RIGHT_ADMIN))
            add_page(node, &arena, FL_MESSAGE(request, ListTeamsRequest), &response);
        else
            add_own_team(node, &arena, request->identity, &response);
    }
    fl_node__respond(node, link, request, fl_wire_packed(&arena, &response.base));
    fl_arena_deinit(&arena);
}

struct fl_str fl_node_teams(struct fl_node *node)
{
    const struct fl_access *access = fl_machine_access(node->machine);
    Teams response = FENCELOCK__V1__LIST_TEAMS_RESPONSE__INIT;
    const struct fl_team *teams;
    struct fl_arena arena;
    size_t n;

    if (access == NULL || !node->is_ready)
        return FL_STR("");
    if (node->now_ms >= node->teams.figures_until_ms) {
        teams = fl_access_teams(access, &n);
        fl_arena_init(&arena);
        add_teams(node, &arena, teams, n < FIGURES_TEAMS_MAX ? n : FIGURES_TEAMS_MAX, &response);
        fl_buf_clear(&node->teams.figures);
        fl_wire_put_fields(&node->teams.figures, &response.base);
        fl_arena_deinit(&arena);
        node->teams.figures_until_ms = node->now_ms + FIGURES_EVERY_MS;
    }
    return fl_buf_str(&node->teams.figures);
}
