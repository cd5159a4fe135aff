#include "blame.h"

#include "node/record_book.h"

enum outage { FREEZE, CRASH, PARTITION, HUNG_DISKS, HUNG_ELECTION, OUTAGES };

/* The second workers of the first applications wait, longer than all outages together. */
#define WAITER  1
#define WAIT_MS 600000

static unsigned n_silent; /* records of all nodes */

void __real_fl_record_book_write(struct fl_record_book *, uint64_t, struct fl_loss_line *);
void __wrap_fl_record_book_write(struct fl_record_book *, uint64_t, struct fl_loss_line *);

void __wrap_fl_record_book_write(struct fl_record_book *book, uint64_t instance,
                                 struct fl_loss_line *line)
{
    n_silent += line->cause == FL_LOSS_SILENT;
    __real_fl_record_book_write(book, instance, line);
}

static void strike_node(struct region *g, unsigned id, enum outage outage, uint64_t until_us)
{
    struct replica *r = &g->replicas[id];

    if (!replica_is_up(r))
        return;
    if (outage == FREEZE) {
        replica_pause(r, until_us);
    } else if (outage == CRASH) {
        replica_crash(r, false);
    } else if (outage == PARTITION) {
        for (unsigned other = 1; other <= g->options.nodes; other++)
            if (other != id)
                region_cut(g, &r->process, &g->replicas[other].process, true);
    } else {
        r->disk_hangs_until_us = until_us;
        if (outage == HUNG_ELECTION && r->leads)
            replica_pause(r, g->time->now_us + 2 * S);
    }
}

static void strike_majority(struct region *g, uint64_t us)
{
    static const char *const words[OUTAGES] = {"most nodes freeze", "most nodes crash",
                                               "most nodes are cut off", "most disks hang",
                                               "most disks hang, and the leader pauses"};
    enum outage outage = (enum outage)timeline_between(g->time, 0, OUTAGES - 1);
    unsigned nodes = g->options.nodes;
    unsigned first = (unsigned)timeline_between(g->time, 1, nodes);
    unsigned n = (unsigned)timeline_between(g->time, nodes / 2 + 1, nodes);

    region_enter(g, words[outage]);
    for (unsigned i = 0; i < n; i++)
        strike_node(g, (first + i) % nodes + 1, outage, g->time->now_us + us);
    region_run(g, us);
    region_enter(g, "the outage ends");
    region_heal(g);
}

/* A lease outlasts an outage, so its lock goes to a session that was given up meanwhile. */
static void queue_behind_leases(struct region *g)
{
    unsigned first_name = APP_NAMES - g->options.lessees;

    for (unsigned i = 0; i < g->options.lessees; i++) {
        struct app *lessee = &g->lessees[i];

        if (lessee->workers[0].state == WORKER_IDLE)
            app_ask_for_lease(lessee, first_name + i, 0, false);
        else if (app_holds(lessee, 0))
            app_extend_lease(lessee);
    }
    region_run(g, S);
    for (unsigned i = 0; i < g->options.lessees; i++)
        app_ask(&g->apps[i], WAITER, first_name + i, FL_EXCLUSIVE, WAIT_MS);
    region_run(g, S);
}

static void release_leases(struct region *g, uint64_t within_us)
{
    for (unsigned i = 0; i < g->options.lessees; i++) {
        region_run(g, timeline_between(g->time, 0, within_us / g->options.lessees));
        if (app_holds(&g->lessees[i], 0))
            app_give_back(&g->lessees[i], 0);
    }
}

static void check_dead_client(struct region *g, uint64_t ttl_us)
{
    struct app *app = &g->apps[0];

    region_enter(g, "a client dies");
    app_crash(app, true);
    app_start(app);
    app_ask(app, 0, 0, FL_SHARED, 0);
    region_run(g, 2 * S);
    app_crash(app, true);
    region_run(g, ttl_us + 2 * S);
    if (n_silent == 0)
        timeline_fail(g->time, "V13: a dead client of a healthy cluster is not called silent");
}

void blame_play(struct region *g)
{
    uint64_t ttl_us = (uint64_t)g->options.app.ttl_ms * MS;
    uint64_t n = timeline_between(g->time, 1, 4);

    region_run(g, ttl_us); /* the sessions of earlier processes expire */
    n_silent = 0;
    queue_behind_leases(g);
    for (uint64_t i = 0; i < n; i++) {
        uint64_t us_max = timeline_one_in(g->time, 3) ? ttl_us / 2 : 3 * ttl_us;

        strike_majority(g, timeline_between(g->time, S, us_max));
        region_run(g, timeline_between(g->time, 0, 2 * S));
    }
    release_leases(g, ttl_us);
    region_run(g, 2 * ttl_us);
    if (n_silent != 0)
        timeline_fail(g->time, "V13: a healthy, connected client is called silent");
    else
        check_dead_client(g, ttl_us);
}
