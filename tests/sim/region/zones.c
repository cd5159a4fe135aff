#include "zones.h"

#include "blame.h"

/* The defaults of libfencelock and fencelockd. */
#define TTL_MS      10000
#define TIMEOUT_MS  5000
#define ELECTION_MS 500
#define TICK_MS     50
/* `fencelock run` stops its command when only this much of the lease is left. */
#define RUN_MARGIN_MS (TTL_MS * 3 / 10)

#define ROUNDS   4
#define WATCH_US (10 * MS)
#define STALL_US (2 * S)
/* Longer than a lease, so a client that does not find its way loses its lock. */
#define FAULT_US (12 * S)

/* The first applications only hold a lock, the next ones also take and release a second lock, and
 * the last one is a new process for each lock. */
#define IDLE_APPS 5
#define NEWCOMER  (REGION_APPS_MAX - 1)
enum { HOLDER, REQUESTER }; /* the workers of an application */
enum { HELD_NAME, REQUESTED_NAME, FIRST_LEASED_NAME };

enum fault {
    ZONE_IS_DARK,
    ZONE_IS_FROZEN,
    ZONE_IS_CUT_OFF,
    ZONE_IS_SCATTERED,
    LEADER_CRASHES,
    NETWORK_STALLS,
    ALL_NODES_STALL,
    FAULTS,
};

/* --- The clients --- */

static void check_app(const struct app *app)
{
    const struct process *process = &app->process;

    if (app->counts.lost != 0)
        timeline_fail(process->time, "V12: a majority is healthy, but %s loses a lock",
                      process->name);
    if (app->counts.refused != 0 || app->counts.failed != 0)
        timeline_fail(process->time, "V12: a majority is healthy, but a call of %s fails",
                      process->name);
    if (app_holds(app, HOLDER) && fl_hold_trusted_until_ms(&app->workers[HOLDER].hold) <
                                      process_now_ms(process) + RUN_MARGIN_MS)
        timeline_fail(process->time, "V12: a majority is healthy, but %s must stop its job",
                      process->name);
}

/* About once a second. */
static bool acts_now(struct region *g)
{
    return timeline_one_in(g->time, S / WATCH_US);
}

static void use_session(struct app *app, unsigned number)
{
    if (number != NEWCOMER && app->workers[HOLDER].state == WORKER_IDLE)
        app_ask(app, HOLDER, HELD_NAME, FL_SHARED, 0);
    if (number < IDLE_APPS)
        return;
    if (app_holds(app, REQUESTER)) {
        app_give_back(app, REQUESTER);
    } else if (app->workers[REQUESTER].state == WORKER_IDLE) {
        if (number == NEWCOMER) {
            app_crash(app, false);
            app_start(app);
        }
        app_ask(app, REQUESTER, REQUESTED_NAME, FL_SHARED, 0);
    }
}

/* The model has room for few leases, so most calls only extend one. */
static void use_lease(struct app *app, unsigned name)
{
    if (app->workers[HOLDER].state == WORKER_IDLE)
        app_ask_for_lease(app, name, 0, false);
    if (!app_holds(app, HOLDER) || app->workers[HOLDER].is_extending)
        return;
    if (timeline_one_in(app->process.time, 3))
        app_give_back(app, HOLDER);
    else
        app_extend_lease(app);
}

static void watch(struct region *g, uint64_t us)
{
    uint64_t until_us = g->time->now_us + us;

    while (g->time->now_us < until_us && !timeline_has_failed(g->time)) {
        region_run(g, WATCH_US);
        for (unsigned i = 0; i < g->options.apps; i++) {
            check_app(&g->apps[i]);
            if (acts_now(g))
                use_session(&g->apps[i], i);
        }
        for (unsigned i = 0; i < g->options.lessees; i++) {
            check_app(&g->lessees[i]);
            if (acts_now(g))
                use_lease(&g->lessees[i], FIRST_LEASED_NAME + i);
        }
    }
}

/* --- The faults. Machine `id` runs the node and the gateway with that number. --- */

static void cut_machine_from(struct region *g, unsigned id, const struct process *other)
{
    region_cut(g, &g->replicas[id].process, other, true);
    region_cut(g, &g->gateways[id - 1].process, other, true);
}

/* `zone`: the machines that it still reaches, as a bit for each ID. */
static void cut_from_peers(struct region *g, unsigned id, unsigned zone)
{
    for (unsigned other = 1; other <= g->options.nodes; other++) {
        if (other == id || (zone >> other & 1) != 0)
            continue;
        cut_machine_from(g, id, &g->replicas[other].process);
        cut_machine_from(g, id, &g->gateways[other - 1].process);
    }
}

static void cut_from_clients(struct region *g, unsigned id)
{
    for (unsigned i = 0; i < g->options.apps; i++)
        cut_machine_from(g, id, &g->apps[i].process);
    for (unsigned i = 0; i < g->options.lessees; i++)
        cut_machine_from(g, id, &g->lessees[i].process);
}

static void freeze(struct region *g, unsigned id, uint64_t us)
{
    replica_pause(&g->replicas[id], g->time->now_us + us);
    g->gateways[id - 1].process.paused_until_us = g->time->now_us + us;
}

/* The largest minority, as a bit for each ID. More often than not, the leader is in it. */
static unsigned draw_zone(struct region *g)
{
    unsigned zone = timeline_one_in(g->time, 3) ? 1u << region_leader(g)->id : 0;

    while ((unsigned)__builtin_popcount(zone) < g->options.nodes / 2)
        zone |= 1u << timeline_between(g->time, 1, g->options.nodes);
    return zone;
}

static void lose_zone(struct region *g, enum fault fault)
{
    unsigned zone = draw_zone(g);

    for (unsigned id = 1; id <= g->options.nodes; id++) {
        if ((zone >> id & 1) == 0)
            continue;
        timeline_tell(g->time, "%s is in that zone", g->replicas[id].process.name);
        if (fault == ZONE_IS_FROZEN)
            freeze(g, id, FAULT_US);
        else
            cut_from_peers(g, id, fault == ZONE_IS_SCATTERED ? 0 : zone);
        if (fault == ZONE_IS_DARK)
            cut_from_clients(g, id);
    }
    /* The worst moment for a request: no gateway has noticed the fault yet. */
    for (unsigned i = IDLE_APPS; i < g->options.apps; i++)
        use_session(&g->apps[i], i);
    watch(g, FAULT_US);
}

static void stall_network(struct region *g)
{
    bool includes_peers = timeline_one_in(g->time, 2);

    for (unsigned id = 1; id <= g->options.nodes; id++) {
        cut_from_clients(g, id);
        if (includes_peers)
            cut_from_peers(g, id, 0);
    }
    watch(g, STALL_US);
}

static void stall_nodes(struct region *g)
{
    for (unsigned id = 1; id <= g->options.nodes; id++)
        freeze(g, id, STALL_US);
    watch(g, STALL_US);
}

static void play_fault(struct region *g, enum fault fault)
{
    static const char *const words[FAULTS] = {"a zone goes dark",
                                              "a zone freezes",
                                              "a zone is cut off from its peers",
                                              "each node of a zone is cut off from all others",
                                              "the leader crashes",
                                              "the network stalls",
                                              "all nodes stall"};

    region_enter(g, words[fault]);
    if (fault == LEADER_CRASHES) {
        replica_crash(region_leader(g), false);
        watch(g, FAULT_US);
    } else if (fault == NETWORK_STALLS) {
        stall_network(g);
    } else if (fault == ALL_NODES_STALL) {
        stall_nodes(g);
    } else {
        lose_zone(g, fault);
    }
    region_enter(g, "the fault ends");
    region_heal(g);
}

/* --- The plot --- */

static void draw(struct region_options *o, struct timeline *t)
{
    struct region_options any;

    region_draw(&any, t);
    *o = (struct region_options){.nodes = timeline_one_in(t, 4) ? 3 : 5,
                                 .apps = REGION_APPS_MAX,
                                 .lessees = APP_NAMES - FIRST_LEASED_NAME,
                                 .replica = any.replica,
                                 .app = {.ttl_ms = TTL_MS,
                                         .timeout_ms = TIMEOUT_MS,
                                         .workers = REQUESTER + 1,
                                         .names = APP_NAMES,
                                         .is_scripted = true},
                                 .delay_us = timeline_between(t, 50, 1000),
                                 .has_gateways_in_nodes = !timeline_one_in(t, 4)};
    o->gateways = o->replica.voters = o->nodes;
    o->replica.election_ms = ELECTION_MS;
    o->replica.tick_ms = TICK_MS;
    o->replica.trailing += 1000;
    o->replica.pending_max = 0;
}

void zones_play(struct world *world)
{
    struct timeline *t = &world->time;
    struct region_options options;
    struct region *g;

    draw(&options, t);
    g = world_add_region(world, &options);
    region_start(g);
    region_run(g, REGION_SETTLE_US);
    watch(g, REGION_SETTLE_US);
    for (unsigned round = 0; round < ROUNDS && !timeline_has_failed(t); round++) {
        if (region_leader(g) == NULL) {
            timeline_fail(t, "V1: all nodes work, but there is no leader");
            return;
        }
        play_fault(g, (enum fault)timeline_between(t, 0, FAULTS - 1));
        watch(g, REGION_SETTLE_US + timeline_between(t, 0, TTL_MS / 3 * MS));
    }
    if (!timeline_has_failed(t))
        blame_play(g);
}
