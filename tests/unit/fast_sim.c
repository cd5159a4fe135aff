/* Simulates clients of the fast tier that want the same lock, and a server that stores a key with a
 * ttl. Each has a clock with an error of up to 1 %. The network is slow, breaks, loses messages,
 * and delivers old commands late. Clients are paused for up to two ttls. While the server keeps its
 * data, at most one client has a valid lease (X2), and each waiting client gets the lock. */
#include "test.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/random.h"
#include "fast/tier.h"
#include "seeded.h"

#define TTL         3000u
#define CLIENTS     3
#define FLIGHTS_MAX 256
#define SECONDS     300
#define STEP_US     5000
#define NEVER       UINT64_MAX

struct client {
    struct world *world;
    struct fl_tier tier;
    double rate;
    uint64_t stopped_until_us, release_at_us, last_to_us, last_from_us;
    uint32_t line[FL_FAST_CONNS]; /* events of older connections are lost */
    bool listens, is_ours;        /* the application uses the hold */
    struct fl_fast_hold hold;
};

struct flight {
    uint64_t at_us; /* true time of arrival; NEVER: free */
    unsigned client;
    uint32_t line;
    enum { QUESTION, ANSWER, FREED, UP } what;
    enum fl_fast_conn which;
    enum fl_fast_command ask;
    uint64_t request;
    enum fl_fast_reply_type answer;
};

struct world {
    struct fl_random random;
    uint64_t true_us;
    bool is_ending;
    struct fl_fast_shards shards;
    struct client clients[CLIENTS];
    struct flight flights[FLIGHTS_MAX];

    /* The server. */
    double rate;
    unsigned owner; /* of the key; CLIENTS: no key */
    uint64_t request, expires_ms;

    uint64_t n_granted, n_lost, n_refused, n_violations;
};

static uint64_t clock_ms(const struct world *w, double rate)
{
    return 1000000 + (uint64_t)((double)w->true_us * rate / 1000);
}

static void fly(struct world *w, struct flight flight, uint64_t *after_us)
{
    uint64_t delay_us = fl_random_chance(&w->random, 1, 30) ? fl_random_below(&w->random, TTL * 700)
                                                            : fl_random_below(&w->random, 10000);

    flight.at_us = w->true_us + delay_us;
    if (after_us != NULL && flight.at_us < *after_us)
        flight.at_us = *after_us; /* one connection keeps the order */
    if (after_us != NULL)
        *after_us = flight.at_us;
    for (size_t i = 0; i < FLIGHTS_MAX; i++) {
        if (w->flights[i].at_us == NEVER) {
            w->flights[i] = flight;
            return;
        }
    }
    fail_msg("too much is on its way");
}

/* ---- Connections ---- */

static void do_connect(void *ctx, unsigned shard, enum fl_fast_conn line)
{
    struct client *c = ctx;

    (void)shard;
    c->line[line]++;
    fly(c->world,
        (struct flight){.client = (unsigned)(c - c->world->clients),
                        .line = c->line[line],
                        .what = UP,
                        .which = line},
        NULL);
}

static void do_drop(void *ctx, unsigned shard, enum fl_fast_conn line, const char *why)
{
    struct client *c = ctx;

    (void)shard, (void)why;
    c->line[line]++;
    if (line == FL_FAST_CONN_EVENTS)
        c->listens = false;
}

static void do_send(void *ctx, unsigned shard, struct fl_fast_hold *hold, enum fl_fast_command ask,
                    bool is_text)
{
    struct client *c = ctx;

    (void)shard, (void)is_text;
    fly(c->world,
        (struct flight){.client = (unsigned)(c - c->world->clients),
                        .line = c->line[FL_FAST_CONN_COMMANDS],
                        .what = QUESTION,
                        .ask = ask,
                        .request = hold->request},
        &c->last_to_us);
}

static void do_listen(void *ctx, unsigned shard, const char *name, enum fl_fast_channel channel,
                      bool is_on)
{
    struct client *c = ctx;

    (void)shard, (void)name, (void)channel;
    c->listens = is_on;
    if (is_on)
        fly(c->world,
            (struct flight){.client = (unsigned)(c - c->world->clients),
                            .line = c->line[FL_FAST_CONN_EVENTS],
                            .what = FREED},
            NULL);
}

static const struct fl_tier_io io = {do_connect, do_drop, do_send, do_listen, NULL};

/* ---- The server: one key ---- */

static void tell_listeners(struct world *w)
{
    for (unsigned i = 0; i < CLIENTS; i++)
        if (w->clients[i].listens && !fl_random_chance(&w->random, 1, 10))
            fly(w,
                (struct flight){
                    .client = i, .line = w->clients[i].line[FL_FAST_CONN_EVENTS], .what = FREED},
                NULL);
}

/* Does the same as the scripts (src/fast/lua). */
static enum fl_fast_reply_type judge(struct world *w, const struct flight *question)
{
    uint64_t now_ms = clock_ms(w, w->rate);
    bool is_ours = w->owner == question->client && w->request == question->request;

    if (w->owner != CLIENTS && now_ms >= w->expires_ms)
        w->owner = CLIENTS;
    if (w->owner == CLIENTS && question->ask != FL_FAST_ACQUIRE)
        return FL_FAST_REPLY_GONE;
    if (w->owner != CLIENTS && !is_ours)
        return FL_FAST_REPLY_OTHERS;
    w->owner = question->client;
    w->request = question->request;
    w->expires_ms = now_ms + TTL;
    if (question->ask == FL_FAST_RELEASE) {
        w->owner = CLIENTS;
        tell_listeners(w);
    }
    return FL_FAST_REPLY_OURS;
}

static void serve(struct world *w, const struct flight *question)
{
    struct flight answer = *question;

    /* Also processes commands on connections that the client has already closed. */
    answer.what = ANSWER;
    answer.answer = judge(w, question);
    fly(w, answer, &w->clients[question->client].last_from_us);
}

/* ---- The application ---- */

static struct client *client_of(struct fl_fast_hold *hold)
{
    return FL_CONTAINER_OF(hold, struct client, hold);
}

static void on_acquired(struct fl_fast_hold *hold, const struct fl_fast_why *why)
{
    struct client *c = client_of(hold);

    c->world->n_granted += why->code == 0;
    c->world->n_refused += why->code != 0;
    c->release_at_us = c->world->true_us + fl_random_below(&c->world->random, 2 * TTL * 1000);
}

static void on_released(struct fl_fast_hold *hold, const struct fl_fast_why *why)
{
    (void)hold, (void)why;
}

static void on_lost(struct fl_fast_hold *hold, enum fl_fast_loss loss)
{
    (void)loss;
    client_of(hold)->world->n_lost++;
}

static void on_done(struct fl_fast_hold *hold)
{
    client_of(hold)->is_ours = false;
}

static const struct fl_fast_handler handler = {
    .on_acquired = on_acquired, .on_released = on_released, .on_lost = on_lost, .on_done = on_done};

static void run_client(struct world *w, struct client *c)
{
    uint64_t now_ms = clock_ms(w, c->rate);

    if (!c->is_ours && !w->is_ending) {
        c->hold = (struct fl_fast_hold){.name = "L",
                                        .owner = "c",
                                        .client = "",
                                        .request = c->hold.request + 1,
                                        .ttl_ms = TTL,
                                        .wait_ms = 60000,
                                        .timeout_ms = 5000,
                                        .handler = &handler};
        c->is_ours = true;
        assert_int_equal(fl_tier_acquire(&c->tier, &c->hold, now_ms), 0);
    }
    if (c->hold.state == FL_FAST_HELD && w->true_us >= c->release_at_us)
        fl_tier_release(&c->tier, &c->hold, now_ms);
    if (c->tier.states[0].conns[FL_FAST_CONN_COMMANDS].state == FL_TIER_CONN_UP &&
        fl_random_chance(&w->random, 1, 2000)) {
        c->line[FL_FAST_CONN_COMMANDS]++;
        fl_tier_down(&c->tier, 0, FL_FAST_CONN_COMMANDS, FL_FAST_CAUSE_UNREACHABLE, "broken",
                     now_ms);
    }
    if (fl_tier_next_ms(&c->tier) <= now_ms)
        fl_tier_tick(&c->tier, now_ms);
    if (!w->is_ending && fl_random_chance(&w->random, 1, 3000))
        c->stopped_until_us = w->true_us + fl_random_below(&w->random, 2 * TTL * 1000);
    assert_null(fl_tier__check(&c->tier));
}

/* ---- The simulation ---- */

static void receive(struct world *w, const struct flight *flight)
{
    struct client *c = &w->clients[flight->client];
    const struct fl_fast_reply reply = {
        .type = flight->answer, .token = 1, .holder.lease_left_ms = TTL};
    uint64_t now_ms = clock_ms(w, c->rate);

    if (flight->what == UP && flight->line == c->line[flight->which])
        fl_tier_up(&c->tier, 0, flight->which, now_ms);
    else if (flight->what == ANSWER && flight->line == c->line[FL_FAST_CONN_COMMANDS])
        fl_tier_reply(&c->tier, 0, &reply, now_ms);
    else if (flight->what == FREED && flight->line == c->line[FL_FAST_CONN_EVENTS])
        fl_tier_wake(&c->tier, FL_STR("L"), FL_STR(""), now_ms);
}

/* Delivers the earliest message, in the order of each connection. Messages for a paused client wait
 * in its socket. */
static void deliver(struct world *w)
{
    for (;;) {
        struct flight *next = NULL, flight;

        for (struct flight *f = w->flights; f < w->flights + FLIGHTS_MAX; f++)
            if (f->at_us <= w->true_us && (next == NULL || f->at_us < next->at_us) &&
                (f->what == QUESTION || w->true_us >= w->clients[f->client].stopped_until_us))
                next = f;
        if (next == NULL)
            return;
        flight = *next;
        next->at_us = NEVER;
        if (flight.what == QUESTION)
            serve(w, &flight);
        else
            receive(w, &flight);
    }
}

static void judge_beliefs(struct world *w)
{
    unsigned believers = 0;

    for (struct client *c = w->clients; c < w->clients + CLIENTS; c++)
        believers += c->hold.state == FL_FAST_HELD && clock_ms(w, c->rate) < c->hold.until_ms;
    w->n_violations += believers > 1;
}

static double any_rate(struct world *w)
{
    return 0.99 + (double)fl_random_below(&w->random, 20001) / 1000000;
}

static void begin(struct world *w, uint64_t seed)
{
    char why[256];

    memset(w, 0, sizeof *w);
    fl_random_init(&w->random, seed);
    assert_int_equal(fl_fast_shards_parse("r=h:1", false, &w->shards, why), 0);
    w->rate = any_rate(w);
    w->owner = CLIENTS;
    for (size_t i = 0; i < FLIGHTS_MAX; i++)
        w->flights[i].at_us = NEVER;
    for (unsigned i = 0; i < CLIENTS; i++) {
        w->clients[i].world = w;
        w->clients[i].rate = any_rate(w);
        fl_tier_init(&w->clients[i].tier, &w->shards, seed + i, &io, &w->clients[i]);
    }
}

static void end(struct world *w)
{
    for (struct client *c = w->clients; c < w->clients + CLIENTS; c++) {
        assert_true(fl_tier_is_idle(&c->tier)); /* all requests have ended */
        fl_tier_deinit(&c->tier);
    }
    fl_fast_shards_deinit(&w->shards);
}

static void run(struct world *w, uint64_t until_us)
{
    for (; w->true_us < until_us; w->true_us += STEP_US) {
        deliver(w);
        for (struct client *c = w->clients; c < w->clients + CLIENTS; c++)
            if (w->true_us >= c->stopped_until_us)
                run_client(w, c);
        judge_beliefs(w);
    }
}

TEST(at_most_one_client_has_a_valid_lease)
{
    uint64_t n_granted = 0, n_lost = 0, n_refused = 0, n_violations = 0;
    const char *wanted = getenv("SEEDS");
    const uint64_t seeds = wanted != NULL ? strtoull(wanted, NULL, 10) : 20;
    struct world *w = malloc(sizeof *w);

    for (uint64_t seed = 0; seed < seeds && n_violations == 0; seed++) {
        begin(w, seed);
        run(w, SECONDS * UINT64_C(1000000));
        w->is_ending = true;
        run(w, (SECONDS + 90) * UINT64_C(1000000));
        n_granted += w->n_granted;
        n_lost += w->n_lost;
        n_refused += w->n_refused;
        n_violations += w->n_violations;
        if (w->n_violations > 0)
            fprintf(stderr, "seed %llu\n", (unsigned long long)seed);
        else
            end(w);
    }
    free(w);
    assert_int_equal(n_violations, 0);
    assert_true(n_granted > 60 * seeds && n_lost > seeds); /* locks were granted */
    assert_true(n_refused < n_granted / 20);
}

SEEDED_BUGS(FL_BUG_FAST_BELIEF_FROM_RECEIPT)
