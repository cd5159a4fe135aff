#include "region.h"

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "fast_tier.h"
#include "world.h"

/* Clock errors within the bound. */
#define RHO_BEYOND_PPM 80000u

static uint64_t between(struct timeline *t, uint64_t low, uint64_t high)
{
    return timeline_between(t, low, high);
}

static void draw_replicas(struct region_options *o, struct timeline *t)
{
    o->replica.voters = timeline_one_in(t, 3) ? 5 : 3;
    o->nodes = o->replica.voters;
    o->replica.election_ms = (unsigned)between(t, 300, 1200);
    o->replica.tick_ms = (unsigned)between(t, 50, 100);
    o->replica.trailing = timeline_one_in(t, 4) ? 1 : between(t, 1, 120);
    o->replica.snapshot_every = timeline_one_in(t, 3) ? between(t, 10, 60) : between(t, 60, 1000);
    o->replica.snapshot_ms = timeline_one_in(t, 4) ? 3000 : 300;
    o->replica.transfer_ms = timeline_one_in(t, 6) ? 1000 : (unsigned)between(t, 1, 200);
    o->replica.segment_bytes = 4096u << between(t, 0, 4);
    o->replica.reserve_bytes = 4096;
    o->replica.pending_max = timeline_one_in(t, 6) ? (uint32_t)between(t, 3, 16) : 0;
    if (timeline_one_in(t, 3)) { /* with low limits, a few requests are a long queue */
        o->replica.work = (uint32_t)between(t, 1, 12);
        o->replica.holder_scan_max = (uint32_t)between(t, 1, 12);
    }
}

static void draw_apps(struct region_options *o, struct timeline *t)
{
    o->gateways = (unsigned)between(t, 1, 3);
    o->apps = (unsigned)between(t, 2, REGION_APPS_MAX);
    o->app.ttl_ms = (uint32_t)between(t, 2000, timeline_one_in(t, 4) ? 30000 : 12000);
    o->app.renews_often = o->app.ttl_ms % 4 == 0;
    o->app.wait_ms_max = (uint32_t)between(t, 500, 15000);
    o->app.hold_ms_max = 1u << between(t, 1, 11);
    o->app.think_ms_max = 1u << between(t, 1, 11);
    o->app.timeout_ms = (uint32_t)between(t, 2000, 10000);
    o->app.workers = (unsigned)between(t, 1, APP_WORKERS_MAX);
    o->app.cancel_one_in = (unsigned)between(t, 2, 16);
    o->app.look_one_in = (unsigned)between(t, 2, 12);
    o->app.lock_delay_ms = timeline_one_in(t, 2) ? (uint32_t)between(t, 1, 3000) : 0;
    o->app.names = timeline_one_in(t, 3) ? 1 : (unsigned)between(t, 2, APP_NAMES);
    o->app.shared = timeline_one_in(t, 2) ? 0 : (unsigned)between(t, 1, 3);
    o->app.uses_counted = timeline_one_in(t, 2);
    o->router =
        (struct fl_router_config){.requests_max = timeline_one_in(t, 8) ? between(t, 4, 40) : 0};
}

void region_draw(struct region_options *o, struct timeline *t)
{
    *o = (struct region_options){0};
    draw_replicas(o, t);
    draw_apps(o, t);
    /* A snapshot needs a second to arrive: the log must keep the entries written meanwhile, or the
     * node never catches up. */
    if (o->app.hold_ms_max + o->app.think_ms_max < 128)
        o->replica.trailing += 1000;
    o->has_rogue = timeline_one_in(t, 2);
    o->delay_us = timeline_one_in(t, 3) ? between(t, 1000, 15000) : between(t, 50, 1000);
    o->faults_us = between(t, 40, 160) * S;
    o->fault_every_us =
        timeline_one_in(t, 3) ? between(t, 100 * MS, 600 * MS) : between(t, 300 * MS, 6 * S);
    o->change_every_us = timeline_one_in(t, 2) ? between(t, 50 * MS, S) : between(t, S, 20 * S);
    o->clocks_are_off = timeline_one_in(t, 12);
    o->has_restore = timeline_one_in(t, 2);
    o->has_cuts = !timeline_one_in(t, 4);
    o->has_crashes = !timeline_one_in(t, 4);
    o->has_pauses = !timeline_one_in(t, 4);
    o->has_power_cuts = !timeline_one_in(t, 3);
    o->has_loss = !timeline_one_in(t, 4);
    o->has_changes = timeline_one_in(t, 2);
    o->has_slow_disks = timeline_one_in(t, 2);
    o->has_rot = !o->has_changes && timeline_one_in(t, 3);
    o->has_disk_errors = timeline_one_in(t, 4);
    o->has_full_disks = timeline_one_in(t, 5);
    o->has_limits = timeline_one_in(t, 4);
    o->has_force = timeline_one_in(t, 3);
    if (!timeline_one_in(t, 4)) {
        o->app.term_one_in = (unsigned)between(t, 2, 6);
        o->lessees = (unsigned)between(t, 1, REGION_LESSEES_MAX);
    }
    o->has_rules = timeline_one_in(t, 3);
}

/* --- Building --- */

void region_add_process(struct region *g, struct process *process, const char *kind, unsigned i)
{
    uint64_t rho = g->options.clocks_are_off ? RHO_BEYOND_PPM : RHO_PPM;

    net_add(g->net, process);
    snprintf(process->name, sizeof process->name, "%s %s%u", kind, g->letter, i);
    process->identity = g->options.has_rules ? RIGHTS_TEAM : NULL;
    process->rate_ppm = between(g->time, 1000000 - rho, 1000000 + rho);
    process->offset_ms = between(g->time, 1, 100000000);
}

static struct truth *find_cluster(void *ctx, uint64_t instance);

static void build_replica(struct region *g, unsigned i)
{
    struct replica *r = &g->replicas[i];

    r->reached = region_node_reached;
    r->find_cluster = find_cluster;
    r->ctx = g;
    region_add_process(g, &r->process, "node", i);
    r->process.identity = NULL;
    replica_init(r, g->net, i, &g->options.replica);
    r->peers = g->replicas;
    r->is_joiner = i > g->options.replica.voters;
}

static void show_replica(struct region *g, struct gateway_host *host, unsigned i)
{
    struct replica *r = &g->replicas[i];

    gateway_host_add_target(
        host, (struct gateway_host_target){&r->process, i, replica_hear_newcomer, r, &r->instance});
}

void region_grow(struct region *g)
{
    unsigned i = ++g->options.nodes;

    build_replica(g, i);
    replica_start(&g->replicas[i]);
    for (unsigned k = 0; k < g->options.gateways; k++)
        show_replica(g, &g->gateways[k], i);
}

static void build_gateways(struct region *g)
{
    for (unsigned i = 0; i < g->options.gateways; i++) {
        struct gateway_host *host = &g->gateways[i];
        size_t len = strlen(g->endpoints);

        region_add_process(g, &host->process, "gateway", i + 1);
        gateway_host_init(host, g->net);
        snprintf(host->address, sizeof host->address, "%s%c:1", g->letter, '1' + i);
        snprintf(g->endpoints + len, sizeof g->endpoints - len, "%s%s", i == 0 ? "" : ",",
                 host->address);
        if (g->options.has_gateways_in_nodes) {
            g->replicas[i + 1].gateway = host;
            host->instance = &g->replicas[i + 1].instance;
        }
        for (unsigned n = 1; n <= g->options.nodes; n++)
            show_replica(g, host, n);
    }
}

static struct replica *leader_of(struct region *g, const struct truth *cluster)
{
    struct replica *best = NULL;

    for (unsigned i = 1; i <= g->options.nodes; i++) {
        struct replica *r = &g->replicas[i];

        if (replica_is_up(r) && r->truth == cluster &&
            fl_engine_role(r->engine) == FL_ROLE_LEADER &&
            (best == NULL || fl_engine_term(r->engine) > fl_engine_term(best->engine)))
            best = r;
    }
    return best;
}

/* R4: a committed entry must be on the disks of a majority of voters, as known to the leader. */
static void on_committed(struct truth *cluster, uint64_t index, uint64_t term)
{
    struct region *g = cluster->ctx;
    struct replica *leader = leader_of(g, cluster);
    struct fl_member_info members[REPLICAS_MAX];
    unsigned n, have = 0, voters = 0;

    if (index == 1 || leader == NULL || fl_engine_commit_index(leader->engine) < index ||
        fl_engine_term(leader->engine) != cluster->last_term)
        return;
    n = fl_engine_members(leader->engine, members, REPLICAS_MAX);
    for (unsigned i = 0; i < n; i++) {
        struct replica *r = &g->replicas[fl_server_node(members[i].id)];

        if (members[i].role != FL_MEMBER_VOTER)
            continue;
        voters++;
        /* A disk that was lost since cannot be checked. */
        have += r->server != members[i].id || replica__promised(r, index, term);
    }
    if (have <= voters / 2)
        timeline_fail(g->time, "R4: entry %llu is committed, and durable on %u of %u",
                      (unsigned long long)index, have, voters);
}

/* Delayed messages arrive at the worst moment (N4). */
static void on_condemned(void *ctx, struct fl_session_id session)
{
    struct region *g = ctx;

    if (!g->has_faults || !timeline_one_in(g->time, 2))
        return;
    g->world->happened[FAULT_LATE_HEARTBEAT]++;
    rogue_beat_for(&g->rogue, session);
}

struct released_lock {
    unsigned name;
    int mode;
    fl_token token;
};

static void on_rival(void *ctx, uint64_t, const void *data, size_t)
{
    struct region *g = ctx;
    const struct released_lock *lock = data;

    if (g->has_faults && g->options.has_force && timeline_one_in(g->time, 16))
        rogue_force_release(&g->rogue, wish_name(lock->name), lock->token);
    else if (g->options.lessees != 0 && timeline_one_in(g->time, 32))
        app_rival(&g->lessees[between(g->time, 0, g->options.lessees - 1)], lock->name, lock->mode);
    else
        app_rival(&g->apps[between(g->time, 0, g->options.apps - 1)], lock->name, lock->mode);
}

/* L21: as if the holder had told a rival that it is done. */
static void on_released(void *ctx, const struct fl_client_request *request)
{
    struct region *g = ctx;
    struct released_lock lock = {wish_number(request->name),
                                 request->mode == FL_COUNTED ? FL_COUNTED : FL_EXCLUSIVE,
                                 request->token};

    if (!g->options.app.is_scripted && (g->has_risky_promise || timeline_one_in(g->time, 3)))
        timeline_at(g->time, g->time->now_us + 1, on_rival, g, 0, &lock, sizeof lock);
    g->has_risky_promise = false;
}

/* A heartbeat counts when it arrived at the leader, even if the leader is stopped (T9). */
void region_note_arrival(struct region *g, const struct process *process, const void *data,
                         size_t len)
{
    unsigned leader = truth_leader(g->truth);
    const uint8_t *bytes = data;
    struct fl_request request;

    if (leader == 0 || process != &g->replicas[leader].process || len < 2 ||
        bytes[0] != FL_LINK_REQUEST)
        return;
    if (fl_request_decode(bytes + 1, len - 1, &request) == FL_OK &&
        request.type == FL_REQ_KEEP_ALIVE && !rights_is_stranger(g->truth->machine, &request))
        checker_beat(g->checker, (uint32_t)request.session.low);
}

static void add_cluster(struct region *g)
{
    g->truth = truth_new(g->checker, g->options.replica.work, g->options.replica.holder_scan_max);
    g->truth->committed_entry = on_committed;
    g->truth->condemned = on_condemned;
    g->truth->promised = region_node_promised;
    g->truth->ctx = g;
}

/* The cluster with this ID. A new one becomes that of the region. */
static struct truth *find_cluster(void *ctx, uint64_t instance)
{
    struct region *g = ctx;
    struct truth *known = checker_cluster(g->checker, instance);

    if (known != NULL)
        return known;
    if (g->truth->instance != 0)
        add_cluster(g);
    g->truth->instance = instance;
    g->truth->lost_us = 0;
    timeline_tell(g->time, "region %s has the cluster %016llx", g->letter,
                  (unsigned long long)instance);
    return g->truth;
}

void region_init(struct region *g, struct world *w, const struct region_options *options)
{
    g->world = w;
    g->time = &w->time;
    g->checker = &w->checker;
    g->net = &w->net;
    g->fence = &w->fence;
    g->options = *options;
    g->first_process = g->net->n_processes;
    add_cluster(g);
    for (unsigned i = 1; i <= g->options.nodes; i++)
        build_replica(g, i);
    build_gateways(g);
    for (unsigned i = 0; i < g->options.apps; i++) {
        region_add_process(g, &g->apps[i].process, "client", i + 1);
        app_init(&g->apps[i], g->checker, g->fence, g->endpoints, &g->options.app);
        g->apps[i].released = on_released;
        g->apps[i].ctx = g;
    }
    for (unsigned i = 0; i < g->options.lessees; i++) {
        region_add_process(g, &g->lessees[i].process, "lessee", i + 1);
        app_init(&g->lessees[i], g->checker, g->fence, g->endpoints, &g->options.app);
        g->lessees[i].takes_leases = true;
    }
    region_add_process(g, &g->rogue.process, "stranger", 1);
    rogue_init(&g->rogue, g->net, &g->truth, g->gateways, g->options.gateways);
    if (g->options.has_rules) {
        region_add_process(g, &g->guest.process, "guest", 1);
        rogue_init(&g->guest, g->net, &g->truth, g->gateways, g->options.gateways);
        g->guest.process.identity = RIGHTS_GUEST;
        g->guest.rights = &w->rights;
    }
    region_add_process(g, &g->caller.process, "caller", 1);
    caller_init(&g->caller, &g->gateways[g->options.gateways - 1]);
    g->n_processes = g->net->n_processes - g->first_process;
    region_disturb(g, 1000000 * (uint64_t)S);
}

void region_start_gateway(struct region *g, struct gateway_host *host)
{
    struct fl_gateway_config config = {.address = "0.0.0.0:1",
                                       .router = g->options.router,
                                       .redis = g->fast != NULL ? &g->fast->config : NULL};

    if (!host->process.is_up)
        gateway_host_start(host, &config);
}

void region_start(struct region *g)
{
    for (unsigned i = 1; i <= g->options.nodes; i++)
        replica_start(&g->replicas[i]);
    for (unsigned i = 0; i < g->options.gateways && !g->options.has_gateways_in_nodes; i++)
        region_start_gateway(g, &g->gateways[i]);
    region_start_clients(g);
}

void region_start_clients(struct region *g)
{
    g->has_clients = true;
    for (unsigned i = 0; i < g->options.apps; i++)
        app_start(&g->apps[i]);
    for (unsigned i = 0; i < g->options.lessees; i++)
        app_start(&g->lessees[i]);
    rogue_start(&g->rogue, g->options.has_rogue);
    if (g->options.has_rules)
        rogue_start(&g->guest, true);
}

void region_stop_rogues(struct region *g)
{
    rogue_end(&g->rogue);
    if (g->options.has_rules)
        rogue_end(&g->guest);
}

void region_stop_clients(struct region *g)
{
    g->has_clients = false;
    for (unsigned i = 0; i < g->options.apps; i++)
        app_crash(&g->apps[i], timeline_one_in(g->time, 2));
    for (unsigned i = 0; i < g->options.lessees; i++)
        app_crash(&g->lessees[i], false);
    region_stop_rogues(g);
}

void region_deinit(struct region *g)
{
    for (unsigned i = 0; i < g->options.apps; i++)
        app_deinit(&g->apps[i]);
    for (unsigned i = 0; i < g->options.lessees; i++)
        app_deinit(&g->lessees[i]);
    for (unsigned i = 0; i < g->options.gateways; i++)
        gateway_host_deinit(&g->gateways[i]);
    for (unsigned i = 1; i <= g->options.nodes; i++)
        replica_deinit(&g->replicas[i]);
}

void region_disturb(struct region *g, uint64_t for_us)
{
    g->checker->disturbed_until_us = g->time->now_us + for_us;
}

struct replica *region_leader(struct region *g)
{
    return leader_of(g, g->truth);
}

uint64_t region_granted(const struct region *g)
{
    uint64_t n = 0;

    for (unsigned i = 0; i < g->options.apps; i++)
        n += g->apps[i].counts.granted;
    return n;
}

uint64_t region_operations(const struct region *g)
{
    uint64_t n = 0;

    for (unsigned i = 0; i < g->options.apps; i++)
        n += g->apps[i].counts.asked + g->apps[i].counts.released + g->apps[i].look.n_answers;
    return n;
}
