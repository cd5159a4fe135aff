#include "copies.h"

#include <stdlib.h>

#include "base/alloc.h"

#define FIRST      1 /* the node that is imaged */
#define STANDBY    2 /* may be a member at that time */
#define CHANGE_US  (5 * S)
#define ORDERS_MAX 8
/* Longer than a node doubts its removal. */
#define MEETING_US (30 * S)

struct story {
    struct region *region;
    struct mem_disk *image; /* owned until it is restored */
    bool has_standby;       /* in the image */
    unsigned real, removed; /* as a bit for each ID */
    unsigned copies;        /* the first node, and those that were added to the copy */
};

static bool is_in(unsigned nodes, unsigned id)
{
    return (nodes >> id & 1) != 0;
}

static void restart(struct region *g, struct replica *r)
{
    replica_crash(r, false);
    replica_start(r);
    region_run(g, S);
}

static struct replica *new_node(struct region *g)
{
    region_grow(g);
    return &g->replicas[g->options.nodes];
}

/* --- The real cluster --- */

static struct replica *await_leader(struct region *g)
{
    region_run(g, CHANGE_US);
    if (region_leader(g) != NULL)
        return region_leader(g);
    timeline_fail(g->time, "V1: a majority works, but there is no leader");
    return &g->replicas[FIRST];
}

static void add_voter(struct story *s)
{
    unsigned id = new_node(s->region)->id;

    (void)replica_add_voter(await_leader(s->region), id);
    s->real |= 1u << id;
}

static void take_image(struct story *s)
{
    struct region *g = s->region;
    struct replica *first = await_leader(g);
    bool is_live = timeline_one_in(g->time, 2);

    s->has_standby = timeline_one_in(g->time, 3);
    if (s->has_standby) {
        (void)replica_add(first, new_node(g)->id);
        s->real |= 1u << STANDBY;
        region_run(g, CHANGE_US);
    }
    region_enter(g, is_live ? "the running node is imaged" : "the stopped node is imaged");
    s->image = mem_disk_kill(first->disk);
    if (!is_live)
        restart(g, first);
}

static void grow(struct story *s, uint64_t snapshot_every)
{
    struct region *g = s->region;
    unsigned voters = timeline_one_in(g->time, 4) ? 5 : 3;

    region_enter(g, "the cluster grows");
    g->options.replica.snapshot_every = snapshot_every;
    if (s->has_standby)
        (void)replica_promote(await_leader(g), STANDBY);
    while (g->options.nodes < voters)
        add_voter(s);
    region_run(g, CHANGE_US + timeline_between(g->time, 0, 10 * S));
}

static void replace_absent_voter(struct story *s)
{
    struct region *g = s->region;
    unsigned id = (unsigned)timeline_between(g->time, STANDBY + 1, g->options.nodes);

    region_enter(g, "a voter is replaced while it is down");
    replica_crash(&g->replicas[id], false);
    add_voter(s);
    (void)replica_remove(await_leader(g), id);
    s->real &= ~(1u << id);
    s->removed |= 1u << id;
    region_run(g, CHANGE_US);
}

/* The members then expect another directory at the first node's address. */
static void renew_first_node(struct region *g)
{
    struct replica *first = &g->replicas[FIRST];

    region_enter(g, "the first node is replaced");
    replica_crash(first, true);
    replica_renew(first);
    first->is_joiner = true;
    replica_start(first);
    region_run(g, 2 * CHANGE_US);
}

/* The new voter never meets the real first node. */
static void grow_without_first_node(struct story *s)
{
    region_enter(s->region, "the first node is lost, and the cluster grows");
    replica_crash(&s->region->replicas[FIRST], true);
    add_voter(s);
    region_run(s->region, CHANGE_US);
}

/* --- The copy. Its history has a checker of its own, and no client reaches it. --- */

static struct truth *history_of_copy(void *ctx, uint64_t instance)
{
    const struct region *g = ctx;

    (void)instance;
    return g->copied;
}

static void isolate(struct story *s, struct replica *r)
{
    struct region *g = s->region;

    s->copies |= 1u << r->id;
    r->find_cluster = history_of_copy;
    for (unsigned id = 1; id <= g->options.nodes; id++)
        if (!is_in(s->copies, id))
            region_cut(g, &r->process, &g->replicas[id].process, true);
    for (unsigned i = 0; i < g->options.gateways; i++)
        region_cut(g, &r->process, &g->gateways[i].process, true);
}

/* So that its log is longer than the real one, and stays so. */
static void outgrow(struct region *g, struct replica *copy)
{
    uint64_t n = 2 * g->truth->committed + 500;

    timeline_tell(g->time, "the copy appends %llu entries", (unsigned long long)n);
    for (uint64_t i = 0; i < n; i++) {
        replica_append(copy);
        if (i % 64 == 63)
            region_run(g, 5 * MS);
    }
}

static void move_to(struct region *g, struct replica *copy, unsigned port)
{
    timeline_tell(g->time, "the copy starts at port %u", port);
    copy->port = port;
    restart(g, copy);
}

/* A real member cannot tell a voter that was added to the copy from one that joined while it was
 * away. So a copy that knows a real member does not grow (docs/operations/cluster.md). */
static bool may_grow(const struct story *s, const struct replica *copy)
{
    return !s->has_standby && copy->port == 1 && __builtin_popcount(s->copies) < FL_VOTERS_MIN;
}

static void add_to_copy(struct story *s, struct replica *copy)
{
    struct replica *added = new_node(s->region);

    timeline_tell(s->region->time, "%s is added to the copy", added->process.name);
    isolate(s, added);
    (void)replica_add_voter(copy, added->id);
    region_run(s->region, CHANGE_US);
}

static void give_order(struct story *s, struct replica *copy)
{
    struct region *g = s->region;
    uint64_t kind = timeline_between(g->time, 0, 9);

    if (kind < 3) {
        outgrow(g, copy);
    } else if (kind < 5) {
        restart(g, copy);
    } else if (kind < 8 && s->copies == 1u << FIRST) {
        move_to(g, copy, (unsigned)timeline_between(g->time, 2, 3));
    } else if (kind == 8 && s->has_standby) {
        timeline_tell(g->time, "the copy removes its standby");
        (void)replica_remove(copy, STANDBY);
    } else if (kind >= 8 && may_grow(s, copy)) {
        add_to_copy(s, copy);
    }
    region_run(g, S);
}

static void restore_image(struct story *s)
{
    struct region *g = s->region;
    struct replica *copy = &g->replicas[FIRST];

    region_enter(g, "the first node is rebuilt from the image");
    replica_crash(copy, true);
    replica_roll_back(copy, s->image);
    copy->truth = g->copied;
    isolate(s, copy);
    replica_start(copy);
    region_run(g, S);
    for (uint64_t n = timeline_between(g->time, 0, ORDERS_MAX); n > 0; n--)
        give_order(s, copy);
    if (copy->port != 1)
        move_to(g, copy, 1);
}

/* --- The meeting --- */

static void connect_nodes(struct story *s)
{
    struct region *g = s->region;

    for (unsigned a = 1; a <= g->options.nodes; a++)
        for (unsigned b = 1; b <= g->options.nodes; b++)
            g->net->cut[g->replicas[a].process.number][g->replicas[b].process.number] = false;
    net_wake(g->net);
}

static bool serves(const struct replica *r)
{
    return replica_is_up(r) && !fl_member_is_removed(r->member);
}

static void meet(struct story *s)
{
    struct region *g = s->region;

    region_enter(g, "the copy meets the cluster");
    connect_nodes(s);
    for (unsigned id = 1; id <= g->options.nodes; id++) {
        if (is_in(s->removed, id))
            replica_start(&g->replicas[id]);
        else if (is_in(s->real, id) && timeline_one_in(g->time, 4))
            restart(g, &g->replicas[id]);
    }
    region_run(g, MEETING_US);
    for (unsigned id = 1; id <= g->options.nodes; id++) {
        if (is_in(s->real, id) && !serves(&g->replicas[id]))
            timeline_fail(g->time, "R10: an old copy has stopped the member %u", id);
        if (is_in(s->removed, id) && serves(&g->replicas[id]))
            timeline_fail(g->time, "R10: node %u does not learn that it was removed", id);
    }
    /* Three voters would go on without it, so only the operator can end them. */
    if (serves(&g->replicas[FIRST]) && __builtin_popcount(s->copies) < FL_VOTERS_MIN)
        timeline_fail(g->time, "R10: an old copy runs on beside the cluster");
}

static void stop_strangers(struct story *s)
{
    struct region *g = s->region;

    for (unsigned id = 1; id <= g->options.nodes; id++) {
        if (is_in(s->real, id))
            continue;
        replica_crash(&g->replicas[id], false);
        g->replicas[id].is_gone = true;
    }
}

/* --- The plot --- */

static struct region_options draw(struct timeline *t)
{
    struct region_options any, o;

    region_draw(&any, t);
    o = (struct region_options){.nodes = 1,
                                .gateways = 1,
                                .apps = 2,
                                .replica = any.replica,
                                .app = any.app,
                                .delay_us = any.delay_us};
    o.replica.voters = 1;
    o.replica.pending_max = 0;
    o.replica.auto_replace_ms = 2000;
    o.replica.trailing += 1000;
    o.app.term_one_in = 0;
    o.app.think_ms_max = 4000; /* a short log, which the copy can outgrow */
    return o;
}

void copies_play(struct world *world)
{
    struct region_options options = draw(&world->time);
    uint64_t snapshot_every = options.replica.snapshot_every;
    struct checker *checker = fl_xalloc(sizeof *checker);
    struct story story = {0};
    struct region *g;

    /* The copy's checker must see its whole log, so the image has no snapshot. */
    options.replica.snapshot_every = UINT32_MAX;
    g = story.region = world_add_region(world, &options);
    checker_init(checker, g->time);
    checker->clocks_are_off = true;
    checker->disturbed_until_us = UINT64_MAX;
    g->copied = truth_new(checker, options.replica.work, options.replica.holder_scan_max);
    region_start(g);
    take_image(&story);
    grow(&story, snapshot_every);
    if (timeline_one_in(g->time, 3))
        replace_absent_voter(&story);
    if (timeline_one_in(g->time, 4))
        renew_first_node(g);
    else if (timeline_one_in(g->time, 3))
        grow_without_first_node(&story);
    restore_image(&story);
    meet(&story);
    stop_strangers(&story);
    region_check_end(g);
    truth_free(g->copied);
    checker_deinit(checker);
    free(checker);
}
