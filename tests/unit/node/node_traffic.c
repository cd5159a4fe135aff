/* The leader's pause under streams of requests, on a simulated clock of microseconds. */
#include "../test.h"

#include "../seeded.h"
#include "base/random.h"
#include "node/pace.h"

#define MS       1000u
#define STEP_US  50u
#define STEPS    (30000u * MS / STEP_US)
#define FUTURE   1024u /* steps; no request is planned further ahead */
#define ZONES_US 3500u /* a commit */
/* From an answer to the next request of its client: at least this, and up to half of it more. */
#define RETURN_US 1000u
#define QUEUE_MAX 4096u

struct traffic {
    unsigned commit_us;
    unsigned returning; /* clients that send a request after each answer */
    unsigned per_s;     /* independent acquires, at random times */
    bool releases;      /* each of them is released at once */
    unsigned split_s;   /* this often, half of the returning clients are a commit late; 0: never */
};

struct outcome {
    unsigned entries_per_s, commands_per_s;
    unsigned delayed_per_mille; /* of the independent acquires waited for longer than a commit */
};

struct commands {
    unsigned of_returning, acquires, releases;
};

struct world {
    struct traffic traffic;
    struct fl_pace pace;
    struct fl_random random;
    unsigned step, commit_step; /* `commit_step` 0: no entry is in flight */
    struct commands arriving[FUTURE], queued, in_flight;
    unsigned acquired_step[QUEUE_MAX]; /* of the queued acquires */
    unsigned n_entries, n_commands, n_acquires, n_delayed, next_split_step;
};

static unsigned count(struct commands c)
{
    return c.of_returning + c.acquires + c.releases;
}

static uint64_t now_ms(const struct world *w)
{
    return w->step * STEP_US / MS;
}

static struct commands *after_return(struct world *w, unsigned late_us)
{
    uint64_t us = late_us + RETURN_US + fl_random_below(&w->random, RETURN_US / 2);

    return &w->arriving[(w->step + us / STEP_US) % FUTURE];
}

static void arrive(struct world *w)
{
    struct commands *now = &w->arriving[w->step % FUTURE];

    w->queued.of_returning += now->of_returning;
    w->queued.releases += now->releases;
    *now = (struct commands){0};
    for (unsigned us = 0; us < STEP_US; us += 10)
        if (fl_random_below(&w->random, 100000) < w->traffic.per_s)
            w->acquired_step[w->queued.acquires++] = w->step;
}

static void commit(struct world *w)
{
    unsigned n_late = 0;

    if (w->traffic.split_s != 0 && w->step >= w->next_split_step) {
        w->next_split_step += w->traffic.split_s * 1000 * MS / STEP_US;
        n_late = w->in_flight.of_returning / 2;
    }
    for (unsigned i = 0; i < w->in_flight.of_returning; i++)
        after_return(w, i < n_late ? FL_PACE_PAUSE_MS_MAX * MS : 0)->of_returning++;
    for (unsigned i = 0; w->traffic.releases && i < w->in_flight.acquires; i++)
        after_return(w, 0)->releases++;
    w->commit_step = 0;
    fl_pace_applied(&w->pace, now_ms(w), count(w->in_flight), count(w->queued));
}

static void propose(struct world *w)
{
    for (unsigned i = 0; i < w->queued.acquires; i++)
        w->n_delayed += (w->step - w->acquired_step[i]) * STEP_US > w->traffic.commit_us;
    w->n_acquires += w->queued.acquires;
    w->n_commands += count(w->queued);
    w->n_entries++;
    w->in_flight = w->queued;
    w->queued = (struct commands){0};
    w->commit_step = w->step + w->traffic.commit_us / STEP_US;
    fl_pace_proposed(&w->pace, now_ms(w), count(w->in_flight));
}

static struct outcome play(struct traffic traffic)
{
    static struct world w;
    const unsigned seconds = STEPS * STEP_US / MS / 1000;

    w = (struct world){.traffic = traffic};
    fl_random_init(&w.random, 1);
    /* The worst start: two equal groups. */
    w.queued.of_returning = traffic.returning / 2;
    w.arriving[1].of_returning = traffic.returning - traffic.returning / 2;
    for (; w.step < STEPS; w.step++) {
        arrive(&w);
        if (w.commit_step != 0 && w.step == w.commit_step)
            commit(&w);
        if (w.commit_step == 0 && count(w.queued) != 0 &&
            now_ms(&w) >= fl_pace_next_ms(&w.pace, count(w.queued), false))
            propose(&w);
    }
    return (struct outcome){w.n_entries / seconds, w.n_commands / seconds,
                            w.n_acquires != 0 ? 1000 * w.n_delayed / w.n_acquires : 0};
}

TEST(independent_requests_wait_only_for_the_commit_in_flight)
{
    static const unsigned rates[] = {100, 300, 500, 1000, 2700, 9000};

    for (unsigned i = 0; i < sizeof rates / sizeof *rates; i++) {
        struct traffic traffic = {.commit_us = ZONES_US, .per_s = rates[i]};

        assert_in_range(play(traffic).delayed_per_mille, 0, 9);
        traffic.releases = true;
        assert_in_range(play(traffic).delayed_per_mille, 0, 9);
    }
}

/* In two groups, each client would send a request every 7 ms. */
TEST(returning_clients_share_one_entry)
{
    for (unsigned clients = 8; clients <= 128; clients *= 2) {
        struct traffic traffic = {.commit_us = ZONES_US, .returning = clients};

        assert_in_range(play(traffic).commands_per_s, clients * 180, clients * 220);
    }
}

TEST(returning_clients_find_together_again_after_a_stall)
{
    struct traffic traffic = {.commit_us = ZONES_US, .returning = 64, .split_s = 1};

    assert_in_range(play(traffic).commands_per_s, 64 * 180, 64 * 220);
}

TEST(a_few_independent_requests_do_not_end_the_pause_for_returning_clients)
{
    struct traffic traffic = {.commit_us = ZONES_US, .returning = 64, .per_s = 200};

    assert_in_range(play(traffic).commands_per_s, 64 * 180, 64 * 220);
}

/* Without the pause, each request would wait for two commits. */
TEST(after_a_slow_commit_an_answered_client_joins_the_next_entry)
{
    for (unsigned clients = 2; clients <= 64; clients *= 2) {
        struct traffic traffic = {.commit_us = 195 * MS, .returning = clients};

        assert_in_range(play(traffic).commands_per_s, clients * 4, clients * 6);
    }
}

TEST(a_slow_commit_is_followed_by_a_pause_also_among_independent_requests)
{
    struct traffic traffic = {.commit_us = 195 * MS, .returning = 64, .per_s = 100};

    assert_in_range(play(traffic).commands_per_s, 100 + 64 * 4, 100 + 64 * 6);
}

TEST(quick_commits_share_fewer_entries)
{
    struct traffic traffic = {.commit_us = 300, .per_s = 2700, .releases = true};

    assert_in_range(play(traffic).entries_per_s, 250, 600);
}

SEEDED_BUGS(FL_BUG_NODE_ALWAYS_PAUSES, FL_BUG_NODE_NEVER_TRIES_PAUSE, FL_BUG_NODE_WITHOUT_CYCLE)
