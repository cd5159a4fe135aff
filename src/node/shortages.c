/* Decides whose requests are refused while the cluster is short of memory, and names the teams that
 * have used up their share of a resource (base/share.h). The state has what each team's locks use.
 * The gateways report its connections. */
#include <stdlib.h>

#include "base/alloc.h"
#include "node/internal.h"
#include "protocol/wire.h"

#define SHOWN_MAX 16
/* When no memory is left, every team is refused. One with less than this is not the cause. */
#define BLAMED_BYTES_MIN (1024 * 1024)
/* A team is named for this long after a refusal. While it leaks, the node goes in and out of the
 * shortage, because each snapshot frees the memory of the log. */
#define BLAMED_MS 60000

typedef Fencelock__V1__StatusResponse__Node Status;

/* --- The gateways' reports --- */

static int compare_teams(const void *a, const void *b)
{
    return fl_str_compare(((const struct fl_team_connections *)a)->identity,
                          ((const struct fl_team_connections *)b)->identity);
}

void fl_node__connections_deinit(struct connections *connections)
{
    fl_buf_deinit(&connections->report);
    free(connections->teams);
    *connections = (struct connections){0};
}

FL_SERVE(report_connections)
{
    struct connections *c = &link->connections;
    struct fl_team_connections team;
    size_t capacity = 0;
    struct fl_reader r;

    (void)node;
    fl_node__connections_deinit(c);
    fl_buf_put(&c->report, request->report.counts.data, request->report.counts.len);
    r = fl_reader_from(c->report.data, c->report.len);
    c->are_at_node = fl_reader_u8(&r) != 0;
    while (fl_team_connections_read(&r, &team)) {
        if (c->n_teams == capacity) {
            capacity = fl_grow_capacity(capacity, c->n_teams + 1, sizeof team);
            c->teams = fl_xrealloc(c->teams, capacity * sizeof team);
        }
        c->teams[c->n_teams++] = team;
    }
    if (c->n_teams != 0)
        qsort(c->teams, c->n_teams, sizeof team, compare_teams);
}

/* Sums up the reports of all gateways, except for `bytes`. That is the most that the team's
 * connections use in the process of any one node. */
static struct fl_team_connections connections_of(const struct fl_node *node, struct fl_str identity)
{
    struct fl_team_connections all = {.identity = identity};

    FL_LIST_EACH(at, &node->fast.links)
    {
        const struct connections *c = &FL_CONTAINER_OF(at, struct link, in_node)->connections;
        const struct fl_team_connections *team =
            c->n_teams != 0 ? bsearch(&all, c->teams, c->n_teams, sizeof all, compare_teams) : NULL;

        if (team == NULL)
            continue;
        all.n += team->n;
        all.lacks_descriptors |= team->lacks_descriptors;
        all.lacks_memory |= team->lacks_memory;
        if (c->are_at_node && team->bytes > all.bytes)
            all.bytes = team->bytes;
    }
    return all;
}

/* --- Memory --- */

void fl_node_set_memory_room(struct fl_node *node, struct fl_room room)
{
    node->teams.memory = room;
}

static uint64_t state_bytes_of(const struct fl_node *node, struct fl_str identity)
{
    return fl_machine_client_memory(node->machine, fl_user_of(identity, FL_STR("")));
}

static uint64_t memory_of(const struct fl_node *node, struct fl_str identity)
{
    return state_bytes_of(node, identity) + connections_of(node, identity).bytes;
}

/* Clients without an identity have no share, because they can take any number of names. */
enum fl_reply_status fl_node__refusal_for(struct fl_node *node, const struct fl_request *request)
{
    struct fl_str team = request->identity;

    if (node->refusal != FL_REPLY_MEMORY_FULL)
        return node->refusal;
    if (request->type == FL_REQ_ACQUIRE && request->acquire.terms.lease_ms == 0)
        team = fl_machine_session_owner(node->machine, request->session);
    if (team.len != 0 && !fl_share_is_used_up(memory_of(node, team), node->teams.memory))
        return FL_REPLY_ANSWER;
    node->teams.memory_at_refusal = node->teams.memory;
    node->teams.blame_until_ms = node->now_ms + BLAMED_MS;
    return FL_REPLY_MEMORY_FULL;
}

static bool is_short_of_memory(const struct fl_node *node)
{
    return node->is_leader && node->refusal == FL_REPLY_MEMORY_FULL;
}

static bool is_blamed_for_memory(const struct fl_node *node, struct fl_str identity)
{
    const struct teams *teams = &node->teams;
    bool is_short = is_short_of_memory(node);
    bool has_refused = node->is_leader && node->now_ms < teams->blame_until_ms;
    uint64_t bytes = is_short || has_refused ? memory_of(node, identity) : 0;

    return bytes >= BLAMED_BYTES_MIN &&
           fl_share_is_used_up(bytes, is_short ? teams->memory : teams->memory_at_refusal);
}

/* --- For operators --- */

void fl_node__describe_shares(const struct fl_node *node, struct fl_arena *arena,
                              Fencelock__V1__ListTeamsResponse__Team *row)
{
    struct fl_str identity = fl_str_from(row->identity);
    struct fl_team_connections connections = connections_of(node, identity);
    const char *shortages[] = {connections.lacks_descriptors ? "descriptors" : NULL,
                               connections.lacks_memory ? "connection_memory" : NULL,
                               is_blamed_for_memory(node, identity) ? "memory" : NULL,
                               fl_node__watches_are_refused(node, identity) ? "watches" : NULL};

    row->connections = connections.n;
    row->memory_bytes = state_bytes_of(node, identity);
    for (size_t i = 0; i < FL_ARRAY_LEN(shortages); i++) {
        if (shortages[i] == NULL)
            continue;
        row->shortages = fl_arena_grow(arena, row->shortages, row->n_shortages);
        row->shortages[row->n_shortages++] = (char *)(uintptr_t)shortages[i];
    }
}

static void add_shortage(struct fl_arena *arena, Status *status, struct fl_str identity,
                         const char *resource, const char *process, uint64_t used)
{
    char shown[4 * FL_IDENTITY_MAX + 1];

    if (status->n_shortages == SHOWN_MAX)
        return;
    FL_WIRE_NEW(arena, shortage, StatusResponse__Shortage, STATUS_RESPONSE__SHORTAGE);
    shortage->identity =
        fl_arena_text(arena, fl_str_from(fl_str_escape(identity, shown, sizeof shown)));
    shortage->resource = (char *)(uintptr_t)resource;
    shortage->process = fl_arena_text(arena, fl_str_from(process));
    shortage->used = used;
    status->shortages = fl_arena_grow(arena, status->shortages, status->n_shortages);
    status->shortages[status->n_shortages++] = shortage;
}

static void add_shortages_of_gateway(struct fl_arena *arena, Status *status,
                                     const struct link *link)
{
    for (size_t i = 0; i < link->connections.n_teams; i++) {
        const struct fl_team_connections *team = &link->connections.teams[i];

        if (team->lacks_descriptors)
            add_shortage(arena, status, team->identity, "descriptors", link->process, team->n);
        if (team->lacks_memory)
            add_shortage(arena, status, team->identity, "connection_memory", link->process,
                         team->bytes);
    }
}

static void add_shortages_of_leader(const struct fl_node *node, struct fl_arena *arena,
                                    Status *status)
{
    size_t n;
    const struct fl_team *teams = fl_access_teams(fl_machine_access(node->machine), &n);

    for (size_t i = 0; i < n; i++) {
        struct fl_str who = teams[i].who;

        if (is_blamed_for_memory(node, who))
            add_shortage(arena, status, who, "memory", "the leader", memory_of(node, who));
        if (fl_node__watches_are_refused(node, who))
            add_shortage(arena, status, who, "watches", "the leader",
                         fl_node__watches_of(node, who));
    }
}

void fl_node__shortages_status(const struct fl_node *node, struct fl_arena *arena, Status *status)
{
    const struct fl_access *access = fl_machine_access(node->machine);

    if (node->is_leader && access != NULL)
        add_shortages_of_leader(node, arena, status);
    FL_LIST_EACH(at, &node->fast.links)
    {
        add_shortages_of_gateway(arena, status, FL_CONTAINER_OF(at, struct link, in_node));
    }
    /* The leader still grants locks to the smaller teams. */
    if (is_short_of_memory(node) && !fl_share_is_used_up(0, node->teams.memory) && access != NULL &&
        !fl_rules_know(fl_machine_rules(node->machine), FL_STR(""), FL_RIGHT_ACQUIRE))
        status->refusal = (char *)"";
}
