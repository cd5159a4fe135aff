#include "liveness.h"

typedef unsigned long long ull;

#define SYNC_US_MAX S
#define WATCH_US    (50 * MS)
/* Members write each other's status once a minute. A run is longer, and so is a pause of disks. */
#define STATUS_WRITE_US (60 * S)
/* A leader notices that it is unfit, and may have to try a second transfer. */
#define HAND_OVER_US (8 * S)
/* Disks that pause together do so within this time: before the first one counts as hanging. */
#define STAGGER_US (1900 * MS)
/* Two such syncs and a round trip fit into the time that raft/fitness.c allows a successor. */
#define STEADY_SYNC_US (200 * MS)
/* An operator repeats a command this often. */
#define REPEAT_US (500 * MS)

enum fate {
    FATE_WORKS,
    FATE_SLOW,
    FATE_HANGS,
    FATE_FULL,
    FATE_LACKS_MEMORY,
    FATE_CUT_OFF,
    FATE_FLAPS,
    FATE_KILLED,
    FATE_RESTARTS, /* again and again, with a slow disk */
    FATES,
};

struct liveness {
    struct region *region;
    enum fate fates[REPLICAS_MAX + 1];
    uint64_t sync_us;      /* the longest of the majority */
    uint64_t led_us;       /* when the cluster last had a leader that has committed an entry */
    uint64_t lasting_term; /* of a leader that must stay; 0: none yet */
    uint64_t lost;         /* sessions, before the faults */
};

static uint64_t between(const struct liveness *l, uint64_t low, uint64_t high)
{
    return timeline_between(l->region->time, low, high);
}

/* The longest time without a working leader. A round of an election takes up to two election
 * timeouts and seven syncs: two for entries in the queue, two for the vote, two for the members'
 * status, and one for the new leader's first entry. Votes may be split, or go to a node that fails
 * next, so this allows three rounds. */
static uint64_t outage_us(const struct region_options *o, uint64_t sync_us)
{
    return 3 * (2 * (uint64_t)o->replica.election_ms * MS + 7 * sync_us) + S;
}

/* --- Faults that last --- */

static void cut_from_nodes(struct region *g, const struct replica *r, bool is_cut)
{
    for (unsigned i = 1; i <= g->options.nodes; i++) {
        unsigned other = g->replicas[i].process.number;

        if (i != r->id)
            g->net->cut[r->process.number][other] = g->net->cut[other][r->process.number] = is_cut;
    }
}

static void on_flap(void *ctx, uint64_t id, const void *data, size_t len)
{
    struct liveness *l = ctx;
    struct region *g = l->region;
    struct replica *r = &g->replicas[id];
    bool is_cut = timeline_one_in(g->time, 2);

    (void)data;
    (void)len;
    if (l->fates[id] == FATE_FLAPS) {
        timeline_tell(g->time, "%s is %s", r->process.name, is_cut ? "cut off" : "connected");
        cut_from_nodes(g, r, is_cut);
    } else if (r->process.is_up) {
        replica_stop(r);
    } else {
        replica_start(r);
    }
    timeline_in(g->time, between(l, 100 * MS, 4 * S), on_flap, l, id);
}

static void meet_fate(struct liveness *l, struct replica *r)
{
    static const char *const words[FATES] = {"works",
                                             "has a slow disk",
                                             "has a disk that hangs",
                                             "has a full disk",
                                             "is short of memory",
                                             "is cut off",
                                             "has a link that flaps",
                                             "is down",
                                             "keeps restarting"};
    struct region *g = l->region;
    enum fate fate = l->fates[r->id];

    if (fate == FATE_WORKS)
        r->sync_us = timeline_one_in(g->time, 3) ? 0 : l->sync_us;
    if (fate == FATE_SLOW || fate == FATE_RESTARTS)
        r->sync_us = between(l, 100 * MS, 3 * S);
    timeline_tell(g->time, "%s %s for good; a sync takes %llu ms", r->process.name, words[fate],
                  (ull)(r->sync_us / MS));
    if (fate == FATE_HANGS)
        r->disk_hangs_until_us = g->time->now_us + 3600 * (uint64_t)S;
    if (fate == FATE_FULL)
        r->disk->capacity = 1;
    if (fate == FATE_LACKS_MEMORY)
        r->lacks_memory = true;
    if (fate == FATE_CUT_OFF)
        cut_from_nodes(g, r, true);
    if (fate == FATE_KILLED)
        replica_crash(r, timeline_one_in(g->time, 2));
    if (fate == FATE_FLAPS || fate == FATE_RESTARTS)
        timeline_in(g->time, 0, on_flap, l, r->id);
}

/* Usually the leader is in the minority. */
static void begin_faults(struct liveness *l)
{
    struct region *g = l->region;
    const struct replica *leader = region_leader(g);
    unsigned id = leader != NULL && !timeline_one_in(g->time, 4) ? leader->id : 1;

    region_enter(g, "a minority has faults for good");
    for (unsigned n = 0; n < g->options.nodes / 2; n++) {
        while (l->fates[id] != FATE_WORKS)
            id = (unsigned)between(l, 1, g->options.nodes);
        l->fates[id] = (enum fate)between(l, FATE_SLOW, FATES - 1);
    }
    for (unsigned i = 1; i <= g->options.nodes; i++)
        meet_fate(l, &g->replicas[i]);
}

/* --- What must hold meanwhile --- */

static void check_progress(struct liveness *l)
{
    struct region *g = l->region;
    const struct replica *leader = region_leader(g);
    uint64_t now_us = g->time->now_us;

    if (leader != NULL && fl_engine_term_is_applied(leader->engine))
        l->led_us = now_us;
    if (now_us > l->led_us + outage_us(&g->options, l->sync_us))
        timeline_fail(g->time, "V1: a majority works, but has had no leader for %llu ms",
                      (ull)((now_us - l->led_us) / MS));
    if (l->lasting_term != 0 && (leader == NULL || leader->term != l->lasting_term))
        timeline_fail(g->time, "V1: the leader of term %llu works, but is replaced",
                      (ull)l->lasting_term);
    if (region_lost(g) != l->lost)
        timeline_fail(g->time, "V4: a client reaches a majority that works, but loses its locks");
}

static void watch(struct liveness *l, uint64_t us)
{
    struct region *g = l->region;
    uint64_t until_us = g->time->now_us + us;

    while (g->time->now_us < until_us && !timeline_has_failed(g->time)) {
        region_run(g, WATCH_US);
        check_progress(l);
    }
}

/* A leader whose vote file and log take two seconds together may hand over to a faster disk. */
static bool may_hand_over(const struct region *g, const struct replica *leader)
{
    for (unsigned i = 1; i <= g->options.nodes; i++)
        if (3 * leader->sync_us > 1900 * MS && g->replicas[i].sync_us < leader->sync_us)
            return true;
    return false;
}

/* From now on, the first leader that belongs to the majority must stay. A node of the minority may
 * lead for as long as it can. */
static void demand_one_leader(struct liveness *l, uint64_t us)
{
    struct region *g = l->region;
    uint64_t until_us = g->time->now_us + us;

    while (g->time->now_us < until_us && !timeline_has_failed(g->time)) {
        const struct replica *leader = region_leader(g);

        if (leader != NULL && l->fates[leader->id] == FATE_WORKS && !may_hand_over(g, leader) &&
            fl_engine_term_is_applied(leader->engine))
            l->lasting_term = leader->term;
        watch(l, WATCH_US);
    }
}

/* A leader that lacks memory refuses new locks rather than risk the held ones in a slow election.
 */
static bool may_refuse(const struct liveness *l)
{
    const struct replica *leader = region_leader(l->region);

    return leader != NULL && leader->lacks_memory && l->sync_us > STEADY_SYNC_US;
}

static void demand_grants(struct liveness *l)
{
    struct region *g = l->region;
    const struct app_config *app = &g->options.app;
    uint64_t granted = region_granted(g);
    bool is_excused = may_refuse(l);

    demand_one_leader(l, outage_us(&g->options, l->sync_us) +
                             (app->wait_ms_max + 2 * (app->hold_ms_max + app->think_ms_max)) * MS);
    if (region_granted(g) == granted && !is_excused && !may_refuse(l))
        timeline_fail(g->time, "V3: a majority works, but no locks are granted");
}

/* However slow its disk is. */
static void demand_no_false_lag(struct liveness *l)
{
    struct region *g = l->region;
    const struct replica *leader = region_leader(g);

    for (unsigned i = 1; i <= g->options.nodes && leader != NULL; i++)
        if (l->fates[i] == FATE_WORKS &&
            (replica_reports_lag(leader, i) || replica_reports_lag(&g->replicas[i], i)))
            timeline_fail(g->time, "node %u works, but is reported as lagging", i);
}

static bool has_removed(const struct replica *leader, unsigned id)
{
    struct fl_member_list members = fl_member_list_of(leader->engine);

    return fl_member_list_find(&members, id) == NULL &&
           fl_engine_members_index(leader->engine) != 0;
}

/* While its fault lasts. Each of the three changes may meet an outage, and so may the catch-up. */
static void demand_replacement(struct liveness *l, unsigned id)
{
    struct region *g = l->region;
    uint64_t until_us = g->time->now_us + 4 * outage_us(&g->options, l->sync_us) + HAND_OVER_US;

    region_enter(g, "a node with a bad disk is replaced");
    l->lasting_term = 0; /* the new node may have the faster disk */
    region_grow(g);
    while (!timeline_has_failed(g->time)) {
        struct replica *leader = region_leader(g);

        if (leader != NULL && has_removed(leader, id))
            return;
        if (g->time->now_us > until_us)
            timeline_fail(g->time, "a majority works, but node %u cannot be replaced", id);
        if (leader != NULL)
            (void)replica_replace(leader, id, g->options.nodes);
        watch(l, REPEAT_US);
    }
}

/* The leader's disk pauses first, and others follow until no majority can write a vote. In a third
 * of the pauses, a voter is down before. Heartbeats need no disk, so this may be longer than any
 * TTL. */
static void pause_disks(struct liveness *l)
{
    struct region *g = l->region;
    struct replica *leader = region_leader(g);
    unsigned nodes = g->options.nodes, n_down = nodes >= 3 && timeline_one_in(g->time, 3);
    unsigned n_paused = (unsigned)between(l, nodes - nodes / 2 - n_down, nodes - n_down);
    struct replica *last = &g->replicas[(leader->id + nodes - 2) % nodes + 1];
    uint64_t until_us = g->time->now_us + STATUS_WRITE_US + between(l, 0, 10 * S);

    region_enter(g, "too many disks pause");
    l->lasting_term = leader->term;
    if (n_down != 0)
        replica_crash(last, false);
    for (unsigned i = 0; i < n_paused; i++) {
        struct replica *r = &g->replicas[(leader->id - 1 + i) % nodes + 1];

        if (i != 0)
            region_run(g, between(l, 0, STAGGER_US / (n_paused - 1)));
        timeline_tell(g->time, "the disk of %s pauses", r->process.name);
        r->disk_hangs_until_us = until_us;
    }
    watch(l, until_us - g->time->now_us);
    l->lasting_term = 0;
    if (n_down != 0)
        replica_start(last);
    watch(l, HAND_OVER_US);
}

/* --- The plot --- */

/* A client sends a heartbeat after a third of its TTL, so more than half is left for an outage. */
static void draw(struct region_options *o, struct timeline *t, uint64_t sync_us)
{
    region_draw(o, t);
    o->app.ttl_ms = (uint32_t)(2 * outage_us(o, sync_us) / MS);
    o->app.timeout_ms = o->app.ttl_ms;
    o->app.think_ms_max += 100;
    o->replica.pending_max = 0;
    o->router.requests_max = 0;
    o->lessees = 0;
    o->clocks_are_off = o->has_rogue = o->has_rules = false;
}

void liveness_play(struct world *world)
{
    struct timeline *t = &world->time;
    struct liveness l = {.sync_us =
                             timeline_between(t, 0, SYNC_US_MAX) >> timeline_between(t, 0, 3)};
    struct region_options options;
    struct region *g;

    draw(&options, t, l.sync_us);
    g = l.region = world_add_region(world, &options);
    timeline_tell(t, "%u nodes, election timeout %u ms, ttl %u ms", options.nodes,
                  options.replica.election_ms, options.app.ttl_ms);
    region_start(g);
    region_run(g, REGION_SETTLE_US);
    l.lost = region_lost(g);
    l.led_us = t->now_us;
    if (region_leader(g) != NULL && timeline_one_in(t, 3))
        pause_disks(&l);
    begin_faults(&l);
    watch(&l, outage_us(&options, l.sync_us) + HAND_OVER_US);
    for (unsigned i = 0; i < 3; i++) {
        demand_grants(&l);
        demand_no_false_lag(&l);
    }
    for (unsigned id = 1; id <= options.nodes; id++) {
        if (l.fates[id] != FATE_HANGS && l.fates[id] != FATE_FULL && l.fates[id] != FATE_SLOW)
            continue;
        demand_replacement(&l, id);
        demand_grants(&l);
    }
}
