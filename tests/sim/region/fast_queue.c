/* The queue of a fast lock (C42), in a region without faults whose clients all want one name. */
#include <inttypes.h>

#include "fast/keys.h"
#include "fast_tier.h"
#include "world.h"

#define PHASE_US (40 * S)
#define STEP_US  (10 * MS)
/* For a request to reach the queue: it may have to open and mark a session first. */
#define ARRIVAL_US (1500 * MS)
/* For a call and the attempt after it. A waiter that only polls takes longer. */
#define HAND_OVER_US (300 * MS)

#define EACH_WORKER(w, g)                                                                          \
    for (const struct app *app = (g)->apps; app < (g)->apps + (g)->options.apps; app++)            \
        for (const struct app_worker *w = app->workers; w < app->workers + APP_WORKERS_MAX; w++)

/* Of those that have asked since `from_us`, have arrived, and still have time. NULL: none. */
static const struct app_worker *oldest_waiter(const struct region *g, uint64_t from_us)
{
    const struct app_worker *oldest = NULL;
    uint64_t now_us = g->time->now_us;

    EACH_WORKER(w, g)
    {
        if (app->process.is_up && w->state == WORKER_ASKS && w->asked_us > from_us &&
            w->asked_us + ARRIVAL_US < now_us &&
            now_us + HAND_OVER_US < w->asked_us + w->wanted.wait_ms * MS &&
            (oldest == NULL || w->asked_us < oldest->asked_us))
            oldest = w;
    }
    return oldest;
}

static void check_order(struct region *g, const struct app_worker *waiter)
{
    EACH_WORKER(w, g)
    {
        if (w->state == WORKER_HOLDS && w->asked_us > waiter->asked_us + ARRIVAL_US)
            timeline_fail(g->time, "C42: %s has overtaken %s, which asked %" PRIu64 " ms earlier",
                          app->process.name, waiter->app->process.name,
                          (w->asked_us - waiter->asked_us) / MS);
    }
}

static bool is_held(struct fast_tier *tier)
{
    char key[FL_FAST_KEY_SIZE];

    fl_fast_key((struct fl_fast_keys){0}, 0, FL_FAST_KEY_LOCK, wish_name(0), key);
    for (unsigned i = 0; i < tier->n_servers; i++)
        if (redis_key(&tier->servers[i], key) != NULL)
            return true;
    return false;
}

void fast_tier_check_queue(struct fast_tier *tier)
{
    struct region *g = tier->region;
    const struct app_config before = g->options.app;
    uint64_t from_us, free_us = 0;

    region_enter(g, "a queue");
    g->options.app.names = 1;
    g->options.app.think_ms_max = 100;
    g->options.app.wait_ms_max = 20000;
    g->options.app.cancel_one_in = UINT32_MAX;
    from_us = g->time->now_us;
    while (g->time->now_us < from_us + PHASE_US + before.hold_ms_max * MS &&
           !timeline_has_failed(g->time)) {
        const struct app_worker *waiter = oldest_waiter(g, from_us);

        /* During long holds, waiters must keep their places. After short ones, they need a call. */
        g->options.app.hold_ms_max = (g->time->now_us - from_us) / (10 * S) % 2 == 0 ? 2000 : 300;
        free_us = waiter != NULL && !is_held(tier) ? free_us + STEP_US : 0;
        if (free_us > HAND_OVER_US)
            timeline_fail(g->time, "C42: the lock stays free while %s waits",
                          waiter->app->process.name);
        else if (waiter != NULL)
            check_order(g, waiter);
        region_run(g, STEP_US);
    }
    g->options.app = before;
}
