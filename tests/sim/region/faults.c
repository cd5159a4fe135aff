/* The faults of a region: all kinds that its seed allows, several at a time. */
#include "base/error.h"
#include "world.h"

static uint64_t between(struct region *g, uint64_t low, uint64_t high)
{
    return timeline_between(g->time, low, high);
}

static bool one_in(struct region *g, uint64_t n)
{
    return timeline_one_in(g->time, n);
}

static void count(struct region *g, enum world_fault fault)
{
    g->world->happened[fault]++;
}

static struct replica *some_replica(struct region *g)
{
    return &g->replicas[between(g, 1, g->options.nodes)];
}

/* --- Death and rebirth --- */

static void on_restart(void *ctx, uint64_t i, const void *data, size_t len)
{
    struct region *g = ctx;
    struct replica *r = &g->replicas[i];

    (void)data;
    (void)len;
    if (!r->process.is_up && !r->is_gone)
        timeline_tell(g->time, "%s starts", r->process.name);
    replica_start(r);
    if ((!r->process.is_up || r->is_stopping) && !r->is_gone)
        timeline_in(g->time, S, on_restart, g, i);
}

static void crash(struct region *g, struct replica *r, bool loses_power, uint64_t for_us)
{
    if (!r->process.is_up)
        return;
    count(g, loses_power ? FAULT_NODE_WITHOUT_POWER : FAULT_NODE_KILLED);
    replica_crash(r, loses_power);
    timeline_in(g->time, for_us, on_restart, g, r->id);
}

static void stop(struct region *g, struct replica *r, uint64_t for_us)
{
    if (!replica_stop(r))
        return;
    count(g, FAULT_NODE_STOPPED);
    timeline_in(g->time, for_us, on_restart, g, r->id);
}

static void on_bad_moment(void *ctx, uint64_t id, const void *data, size_t len)
{
    struct region *g = ctx;

    (void)data;
    (void)len;
    if (!g->has_faults || !g->replicas[id].process.is_up)
        return;
    count(g, FAULT_POWER_AT_MILESTONE);
    crash(g, &g->replicas[id], true, between(g, 10 * MS, S));
}

void region_node_reached(void *ctx, struct replica *r)
{
    struct region *g = ctx;

    if (g->has_faults && g->options.has_power_cuts && one_in(g, 20))
        timeline_in(g->time, between(g, 0, 20 * MS), on_bad_moment, g, r->id);
}

static void crash_some(struct region *g)
{
    bool loses_power = g->options.has_power_cuts && one_in(g, 2);
    uint64_t for_us = one_in(g, 4) ? between(g, S, 15 * S) : between(g, 10 * MS, S);

    if (one_in(g, 4)) {
        stop(g, some_replica(g), for_us);
        return;
    }
    if (!one_in(g, 8)) {
        crash(g, some_replica(g), loses_power, for_us);
        return;
    }
    for (unsigned i = 1; i <= g->options.nodes; i++)
        if (!one_in(g, 4))
            crash(g, &g->replicas[i], loses_power, for_us / 4 + between(g, 0, S));
}

static void on_gateway_restart(void *ctx, uint64_t i, const void *data, size_t len)
{
    struct region *g = ctx;

    (void)data;
    (void)len;
    if (!g->options.has_gateways_in_nodes)
        region_start_gateway(g, &g->gateways[i]);
}

static void on_app_restart(void *ctx, uint64_t i, const void *data, size_t len)
{
    struct region *g = ctx;

    (void)data;
    (void)len;
    if (g->has_clients)
        app_start(&g->apps[i]);
}

static void crash_outside(struct region *g)
{
    if (!g->options.has_gateways_in_nodes && one_in(g, 3)) {
        uint64_t i = between(g, 0, g->options.gateways - 1);
        bool is_stopped = one_in(g, 3);

        count(g, is_stopped ? FAULT_GATEWAY_STOPPED : FAULT_GATEWAY_KILLED);
        timeline_tell(g->time, "%s is %s", g->gateways[i].process.name,
                      is_stopped ? "stopped" : "killed");
        if (is_stopped)
            gateway_host_stop(&g->gateways[i]);
        else
            gateway_host_end(&g->gateways[i], one_in(g, 2));
        timeline_in(g->time, between(g, 10 * MS, 3 * S), on_gateway_restart, g, i);
    } else {
        uint64_t i = between(g, 0, g->options.apps - 1);

        count(g, FAULT_CLIENT_KILLED);
        app_crash(&g->apps[i], one_in(g, 2));
        timeline_in(g->time, between(g, 100 * MS, 5 * S), on_app_restart, g, i);
    }
}

/* --- The network --- */

void region_cut(struct region *g, const struct process *a, const struct process *b, bool both_ways)
{
    g->net->cut[a->number][b->number] = true;
    if (both_ways)
        g->net->cut[b->number][a->number] = true;
}

void region_isolate(struct region *g)
{
    count(g, FAULT_CUT_REGION);
    timeline_tell(g->time, "region %s is disconnected", g->letter);
    for (unsigned a = g->first_process; a < g->first_process + g->n_processes; a++)
        for (unsigned b = 0; b < g->net->n_processes; b++)
            if (b < g->first_process || b >= g->first_process + g->n_processes)
                g->net->cut[a][b] = g->net->cut[b][a] = true;
}

void region_cut_gateways(struct region *g)
{
    timeline_tell(g->time, "the gateways of region %s reach no node", g->letter);
    for (unsigned i = 0; i < g->options.gateways; i++)
        for (unsigned id = 1; id <= g->options.nodes; id++)
            region_cut(g, &g->gateways[i].process, &g->replicas[id].process, true);
}

static void on_heal(void *ctx, uint64_t a, const void *data, size_t len)
{
    struct region *g = ctx;

    (void)a;
    (void)data;
    (void)len;
    if (!g->has_faults)
        return;
    timeline_tell(g->time, "the network works again");
    net_heal(g->net);
}

/* Between nodes: one alone, two halves, one way out, one way in, a bridge, a ring, one pair. */
static void cut_nodes(struct region *g)
{
    static const char *const styles[] = {"one node isolated",
                                         "two halves",
                                         "one node cannot send",
                                         "one node cannot receive",
                                         "a bridge",
                                         "a ring",
                                         "one pair"};
    unsigned style = (unsigned)between(g, 0, 6), k = (unsigned)between(g, 1, g->options.nodes);
    unsigned n = g->options.nodes;
    uint64_t mask = fl_random_u64(&g->time->random);

    count(g, FAULT_CUT_ALONE + style);
    timeline_tell(g->time, "the network is cut: %s (node %u)", styles[style], k);
    for (unsigned a = 1; a <= n; a++) {
        for (unsigned b = a + 1; b <= n; b++) {
            const struct process *pa = &g->replicas[a].process, *pb = &g->replicas[b].process;
            bool is_other_half = ((mask >> a) & 1) != ((mask >> b) & 1);

            if (style == 0 && (a == k || b == k))
                region_cut(g, pa, pb, true);
            if ((style == 1 || (style == 4 && a != k && b != k)) && is_other_half)
                region_cut(g, pa, pb, true);
            if (style == 2 && (a == k || b == k))
                region_cut(g, a == k ? pa : pb, a == k ? pb : pa, false);
            if (style == 3 && (a == k || b == k))
                region_cut(g, a == k ? pb : pa, a == k ? pa : pb, false);
            if (style == 5 && b - a != 1 && b - a != n - 1)
                region_cut(g, pa, pb, true);
            if (style == 6 && a == k && b == k % n + 1)
                region_cut(g, pa, pb, true);
        }
    }
}

/* Disconnects a gateway from all or some nodes, or clients from a gateway. */
static void cut_outside(struct region *g)
{
    const struct gateway_host *host = &g->gateways[between(g, 0, g->options.gateways - 1)];
    bool both_ways = !one_in(g, 3), all = one_in(g, 2);

    timeline_tell(g->time, "%s is disconnected", host->process.name);
    if (one_in(g, 2)) {
        count(g, FAULT_CUT_GATEWAY);
        for (unsigned i = 1; i <= g->options.nodes; i++)
            if (all || one_in(g, 2))
                region_cut(g, &g->replicas[i].process, &host->process, both_ways);
    } else {
        count(g, FAULT_CUT_CLIENTS);
        for (unsigned i = 0; i < g->options.apps; i++)
            if (all || one_in(g, 2))
                region_cut(g, &g->apps[i].process, &host->process, both_ways);
        for (unsigned i = 0; i < g->options.lessees; i++)
            if (one_in(g, 2))
                region_cut(g, &g->lessees[i].process, &host->process, both_ways);
    }
}

static void hang_disk(struct region *g, struct replica *r)
{
    uint64_t for_us = between(g, 0, 8 * S);

    count(g, FAULT_DISK_HANGS);
    timeline_tell(g->time, "the disk of %s hangs for %.3f s", r->process.name,
                  (double)for_us / 1e6);
    r->disk_hangs_until_us = g->time->now_us + for_us;
}

/* The leader only reaches a gateway and the clients, but no other node. It may also be stopped
 * first, and find waiting requests when it continues. */
static void cut_leader(struct region *g)
{
    struct replica *leader = region_leader(g);
    uint64_t kept = between(g, 0, g->options.gateways - 1);

    if (leader == NULL)
        return;
    count(g, FAULT_CUT_LEADER);
    timeline_tell(g->time, "%s is disconnected, together with %s", leader->process.name,
                  g->gateways[kept].process.name);
    for (unsigned i = 1; i <= g->options.nodes; i++) {
        if (i == leader->id)
            continue;
        region_cut(g, &g->replicas[i].process, &leader->process, true);
        region_cut(g, &g->replicas[i].process, &g->gateways[kept].process, true);
    }
    if (g->options.has_slow_disks) /* its present snapshot is replaced first */
        hang_disk(g, leader);
    if (one_in(g, 2))
        replica_pause(leader,
                      g->time->now_us + between(g, 1, 4) * g->options.replica.election_ms * MS);
}

/* Disconnected nodes notice at once that they cannot reach each other. */
static void refuse_connections(struct region *g)
{
    count(g, FAULT_CUT_REFUSED);
    timeline_tell(g->time, "a firewall closes the connections between disconnected nodes");
    for (unsigned a = 1; a <= g->options.nodes; a++)
        for (unsigned b = 1; b <= g->options.nodes; b++)
            if (g->net->cut[g->replicas[a].process.number][g->replicas[b].process.number])
                replica_close(&g->replicas[a], b);
}

static void cut_some(struct region *g)
{
    if (g->world->n_regions > 1 && one_in(g, 3))
        region_isolate(g);
    else if (one_in(g, 3))
        cut_leader(g);
    else if (one_in(g, 3))
        cut_outside(g);
    else
        cut_nodes(g);
    if (one_in(g, 3))
        refuse_connections(g);
    timeline_in(g->time, one_in(g, 4) ? between(g, S, 12 * S) : between(g, 50 * MS, 2 * S), on_heal,
                g, 0);
}

/* Few other faults hit the milliseconds in which a promise is open. */
static void on_open_promise(void *ctx, uint64_t id, const void *, size_t)
{
    struct region *g = ctx;
    struct replica *leader = &g->replicas[id];
    uint64_t choice = between(g, 0, 3);

    if (!g->has_faults || region_leader(g) != leader)
        return;
    if (choice <= 1 && g->options.has_crashes) {
        crash(g, leader, g->options.has_power_cuts && one_in(g, 2), between(g, 10 * MS, 2 * S));
    } else if (choice == 2 && g->options.has_cuts) {
        cut_leader(g);
        timeline_in(g->time, between(g, S, 4 * S), on_heal, g, 0);
    } else if (choice == 3 && g->options.has_changes && replica_transfer(leader, 0) == FL_OK) {
        timeline_tell(g->time, "%s transfers leadership", leader->process.name);
    } else {
        return;
    }
    count(g, FAULT_AFTER_PROMISE);
    g->has_risky_promise = true;
}

void region_node_promised(void *ctx, unsigned node)
{
    struct region *g = ctx;

    if (!g->has_faults || g->time->now_us < g->promise_fault_us || !one_in(g, 4))
        return;
    g->promise_fault_us = g->time->now_us + between(g, 2 * S, 20 * S);
    timeline_in(g->time, 1, on_open_promise, g, node);
}

static void change_weather(struct region *g)
{
    g->net->drop = one_in(g, 2) ? 0 : (unsigned)between(g, 0, 200);
    g->net->repeat = one_in(g, 2) ? 0 : (unsigned)between(g, 0, 200);
    g->net->late = one_in(g, 2) ? 0 : (unsigned)between(g, 0, 80);
    g->net->late_us = one_in(g, 5) ? 60 * S : 3 * S; /* a replay */
    g->world->happened[FAULT_LOSS] += g->net->drop > 0;
    g->world->happened[FAULT_REPEAT] += g->net->repeat > 0;
    g->world->happened[g->net->late_us > 3 * S ? FAULT_REPLAY : FAULT_LATE] += g->net->late > 0;
    timeline_tell(g->time, "per thousand messages: %u lost, %u repeated, %u delayed", g->net->drop,
                  g->net->repeat, g->net->late);
}

/* --- Pauses --- */

static void pause_some(struct region *g)
{
    uint64_t now_us = g->time->now_us;
    uint64_t for_us = one_in(g, 4) ? between(g, 0, 9 * S) : between(g, 5 * MS, 900 * MS);

    if (one_in(g, 8)) { /* like a freezer for all processes */
        for_us = between(g, 0, 2 * (uint64_t)g->options.app.ttl_ms * MS);
        count(g, FAULT_ALL_STILL);
        timeline_tell(g->time, "all nodes are stopped for %.3f s", (double)for_us / 1e6);
        for (unsigned i = 1; i <= g->options.nodes; i++)
            replica_pause(&g->replicas[i], now_us + for_us);
    } else if (one_in(g, 4)) {
        struct replica *r = some_replica(g);

        count(g, FAULT_SLOW_TURNS);
        r->turn_us = between(g, MS, 250 * MS);
        r->slow_until_us = now_us + for_us;
        timeline_tell(g->time, "each turn of %s takes %llu ms for %.3f s", r->process.name,
                      (unsigned long long)r->turn_us / MS, (double)for_us / 1e6);
    } else if (one_in(g, 2)) {
        struct replica *r = some_replica(g);

        count(g, FAULT_NODE_STILL);
        timeline_tell(g->time, "%s is stopped for %.3f s", r->process.name, (double)for_us / 1e6);
        replica_pause(r, now_us + for_us);
    } else if (one_in(g, 4)) {
        count(g, FAULT_GATEWAY_STILL);
        g->gateways[between(g, 0, g->options.gateways - 1)].process.paused_until_us =
            now_us + for_us;
    } else {
        struct app *app = &g->apps[between(g, 0, g->options.apps - 1)];

        count(g, FAULT_CLIENT_STILL);
        for_us = between(g, 0, 3 * (uint64_t)g->options.app.ttl_ms * MS);
        timeline_tell(g->time, "%s is stopped for %.3f s", app->process.name, (double)for_us / 1e6);
        app_pause(app, now_us + for_us);
    }
}

/* --- Limits --- */

/* The limits of clients need an access document. */
static void set_limits(struct region *g, uint32_t name_waits, const uint32_t limits[FL_TEAM_LIMITS])
{
    struct rights *rights = &g->world->rights;
    const struct fl_document *document;

    for (unsigned i = 1; i <= g->options.nodes; i++)
        if (replica_is_up(&g->replicas[i]))
            fl_node_set_quotas(fl_member_node(g->replicas[i].member),
                               &(struct fl_quotas){.name_waits = name_waits});
    if (!g->options.has_rules || rights->has_administrator)
        return;
    memcpy(rights->limits, limits, sizeof rights->limits);
    document = rights_add(rights, 0);
    for (unsigned i = 0; i < g->options.gateways; i++)
        gateway_host_apply(&g->gateways[i], document);
}

static void on_limits_off(void *ctx, uint64_t a, const void *data, size_t len)
{
    (void)a;
    (void)data;
    (void)len;
    set_limits(ctx, 0, (uint32_t[FL_TEAM_LIMITS]){0});
}

static void limit_clients(struct region *g)
{
    uint32_t limits[FL_TEAM_LIMITS] = {[FL_TEAM_SESSIONS] = one_in(g, 2) ? 1 : 0};
    uint32_t name_waits = (uint32_t)between(g, 0, 3);

    limits[FL_TEAM_HOLDS] = (uint32_t)between(g, 0, 3);
    limits[FL_TEAM_WAITS] = (uint32_t)between(g, 0, 3);
    count(g, FAULT_LIMITS);
    timeline_tell(g->time, "clients may hold %u locks and wait for %u, at each name %u (0: all)",
                  limits[FL_TEAM_HOLDS], limits[FL_TEAM_WAITS], name_waits);
    set_limits(g, name_waits, limits);
    timeline_in(g->time, between(g, S, 5 * S), on_limits_off, g, 0);
}

/* --- Memory --- */

static void on_memory_freed(void *ctx, uint64_t i, const void *data, size_t len)
{
    struct region *g = ctx;

    (void)data;
    (void)len;
    g->replicas[i].lacks_memory = false;
}

static void limit_memory(struct region *g)
{
    struct replica *r = some_replica(g);

    count(g, FAULT_MEMORY_SHORT);
    r->lacks_memory = true;
    timeline_tell(g->time, "%s is short of memory", r->process.name);
    timeline_in(g->time, between(g, 100 * MS, 10 * S), on_memory_freed, g, r->id);
}

/* --- Disks --- */

static void on_disk_room(void *ctx, uint64_t i, const void *data, size_t len)
{
    struct region *g = ctx;

    (void)data;
    (void)len;
    g->replicas[i].disk->capacity = 0;
}

static void trouble_disk(struct region *g)
{
    struct replica *r = some_replica(g);

    if (g->options.has_slow_disks && one_in(g, 4)) {
        hang_disk(g, r);
    } else if (g->options.has_slow_disks && one_in(g, 2)) {
        r->disk_factor = one_in(g, 2) ? 1 : between(g, 1, 60);
        g->world->happened[FAULT_DISK_SLOW] += r->disk_factor > 1;
        timeline_tell(g->time, "the disk of %s is %llu times slower", r->process.name,
                      (unsigned long long)r->disk_factor);
    } else if (g->options.has_disk_errors && one_in(g, 2)) {
        r->disk_fault_in = (unsigned)between(g, 1, 4);
        r->disk_fault = one_in(g, 2) ? MEM_FAULT_IO : MEM_FAULT_SHORT;
        count(g, r->disk_fault == MEM_FAULT_IO ? FAULT_DISK_ERROR : FAULT_DISK_SHORT);
        timeline_tell(g->time, "the disk of %s will fail", r->process.name);
    } else if (g->options.has_full_disks) {
        count(g, FAULT_DISK_FULL);
        r->disk->capacity = 1; /* nothing may grow */
        timeline_tell(g->time, "the disk of %s is full", r->process.name);
        timeline_in(g->time, between(g, S, 10 * S), on_disk_room, g, r->id);
    }
}

/* Only as many as the cluster can spare. */
static void rot_some(struct region *g)
{
    struct replica *r = &g->replicas[between(g, 1, g->options.replica.voters)];
    unsigned n = 0;

    for (unsigned i = 1; i <= g->options.replica.voters; i++)
        n += &g->replicas[i] != r && g->replicas[i].is_rotten;
    if (n >= (g->options.replica.voters - 1) / 2 || !r->process.is_up)
        return;
    crash(g, r, true, between(g, 10 * MS, 2 * S));
    count(g, FAULT_ROT);
    replica_rot(r);
}

/* --- Drawing one --- */

static void one_fault(struct region *g)
{
    const struct region_options *o = &g->options;

    switch (between(g, 0, 13)) {
    case 0:
    case 1:
        if (o->has_crashes)
            crash_some(g);
        break;
    case 2:
        if (o->has_crashes)
            crash_outside(g);
        break;
    case 3:
    case 4:
    case 5:
        if (o->has_cuts)
            cut_some(g);
        break;
    case 6:
    case 7:
    case 8:
        if (o->has_pauses)
            pause_some(g);
        break;
    case 9:
        if (o->has_loss)
            change_weather(g);
        break;
    case 10:
        if (o->has_rot)
            rot_some(g);
        if (o->has_full_disks) /* the same seeds, so that both faults meet */
            limit_memory(g);
        break;
    case 11:
        if (o->has_limits)
            limit_clients(g);
        break;
    default:
        trouble_disk(g);
        break;
    }
}

static void on_fault(void *ctx, uint64_t a, const void *data, size_t len)
{
    struct region *g = ctx;

    (void)data;
    (void)len;
    if (!g->has_faults || a != g->storms)
        return;
    one_fault(g);
    timeline_in(g->time, between(g, 0, g->options.fault_every_us * 2), on_fault, g, a);
}

/* --- Operators --- */

/* Chooses a useful command for a node, from this leader's point of view. */
static void change_some(struct region *g, struct replica *leader)
{
    static const char *const words[] = {"adds", "promotes", "removes", "transfers leadership to"};
    static int (*const orders[])(struct replica *, unsigned) = {replica_add, replica_promote,
                                                                replica_remove, replica_transfer};
    struct fl_member_info members[REPLICAS_MAX];
    unsigned n = fl_engine_members(leader->engine, members, REPLICAS_MAX);
    unsigned id = (unsigned)between(g, 1, g->options.nodes + 1), what = 0;

    if (id > REPLICAS_MAX)
        return;
    if (id > g->options.nodes)
        region_grow(g);
    for (unsigned i = 0; i < n; i++)
        if (fl_server_node(members[i].id) == id)
            what = members[i].role != FL_MEMBER_VOTER && !one_in(g, 5) ? 1 : 2;
    if (one_in(g, 6))
        what = 3;
    if (orders[what](leader, what == 3 && one_in(g, 2) ? 0 : id) != FL_OK)
        return;
    count(g, FAULT_ADDED + what);
    timeline_tell(g->time, "%s %s node %u", leader->process.name, words[what], id);
}

/* Like in fl_member_has_removed(). */
static bool was_removed(const struct replica *leader, const struct replica *r)
{
    struct fl_member_info members[REPLICAS_MAX];
    unsigned n = fl_engine_members(leader->engine, members, REPLICAS_MAX);
    uint64_t change = fl_engine_members_index(leader->engine);

    for (unsigned i = 0; i < n; i++)
        if (members[i].id == r->server)
            return false;
    return r->log.last != 0 && r->log.at[truth_slot(r->log.last)].change < change &&
           change <= fl_engine_commit_index(leader->engine);
}

/* Sometimes an operator stops a removed node. */
static void retire_some(struct region *g, const struct replica *leader)
{
    for (unsigned i = 1; i <= g->options.nodes; i++) {
        struct replica *r = &g->replicas[i];

        if (r->is_gone || !was_removed(leader, r) || one_in(g, 2))
            continue;
        r->is_gone = true;
        replica_crash(r, false);
    }
}

static void on_change(void *ctx, uint64_t a, const void *data, size_t len)
{
    struct region *g = ctx;
    struct replica *leader = region_leader(g);

    (void)data;
    (void)len;
    if (!g->has_faults)
        return;
    if (leader != NULL && !process_is_paused(&leader->process)) {
        retire_some(g, leader);
        change_some(g, leader);
    }
    timeline_in(g->time, between(g, 0, g->options.change_every_us * 2), on_change, g, a);
}

static void force_release(void *ctx, const struct fl_request_info *hold)
{
    struct region *g = ctx;

    rogue_force_release(&g->rogue, wish_name(wish_number(hold->name.data)), hold->token);
}

static void on_force(void *ctx, uint64_t a, const void *data, size_t len)
{
    struct region *g = ctx;
    const char *name = wish_name((unsigned)between(g, 0, APP_NAMES));

    (void)data;
    (void)len;
    g->world->happened[FAULT_FORCED] = g->checker->forced;
    if (!g->has_faults)
        return;
    fl_machine_page_claims(g->truth->machine, fl_str_from(name), FL_HOLDERS, 1, NULL, force_release,
                           g);
    timeline_in(g->time, between(g, 0, 2 * S), on_force, g, a);
}

void region_faults_begin(struct region *g)
{
    g->has_faults = true;
    timeline_in(g->time, between(g, 0, g->options.fault_every_us), on_fault, g, ++g->storms);
    if (g->options.has_changes)
        timeline_in(g->time, 2 * S, on_change, g, 0);
    if (g->options.has_force)
        timeline_in(g->time, 2 * S, on_force, g, 0);
}

void region_faults_end(struct region *g)
{
    g->has_faults = false;
}

static void wake_replica(struct replica *r)
{
    alarm_set(&r->alarm, process_now_ms(&r->process));
    for (unsigned id = 1; id <= REPLICAS_MAX; id++) {
        alarm_wake(&r->met[id].transfer.read);
        alarm_wake(&r->met[id].transfer.give_up);
    }
    if (r->confirmation != NULL) {
        alarm_wake(&r->loop.alarm);
        alarm_wake(&r->loop.end_of_turn);
    }
}

static void wake_gateway(struct gateway_host *host)
{
    alarm_set(&host->loop.alarm, process_now_ms(&host->process));
    alarm_wake(&host->loop.end_of_turn);
    for (unsigned i = 0; i < host->n_targets; i++)
        alarm_wake(&host->links[i].dial);
}

void region_heal(struct region *g)
{
    net_heal(g->net);
    g->net->drop = g->net->repeat = g->net->late = 0;
    set_limits(g, 0, (uint32_t[FL_TEAM_LIMITS]){0});
    for (unsigned i = 1; i <= g->options.nodes; i++) {
        struct replica *r = &g->replicas[i];

        r->slow_until_us = 0;
        r->disk_factor = 1;
        r->disk_hangs_until_us = 0;
        r->disk_fault_in = 0;
        r->disk->capacity = 0;
        r->lacks_memory = false;
        r->process.paused_until_us = 0;
        on_restart(g, i, NULL, 0);
        if (r->process.is_up)
            wake_replica(r);
    }
    for (unsigned i = 0; i < g->options.gateways; i++) {
        g->gateways[i].process.paused_until_us = 0;
        on_gateway_restart(g, i, NULL, 0);
        if (g->gateways[i].process.is_up)
            wake_gateway(&g->gateways[i]);
    }
    for (unsigned i = 0; i < g->options.apps; i++) {
        on_app_restart(g, i, NULL, 0);
        app_wake(&g->apps[i]);
    }
    net_wake(g->net);
}
