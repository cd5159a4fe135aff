/* How many renewals a client sends in one millisecond of a fake clock, and how early or late. The
 * server grants everything, after a round trip. */
#include "../test.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "fast/tier.h"

#define TTL_MS      10000
#define INTERVAL_MS (TTL_MS / 3)
#define BURST       64
#define LOCKS_MAX   200000

struct lock {
    struct fl_fast_hold hold;
    uint64_t sent_ms;
    char name[16];
};

static struct client {
    struct fl_fast_shards shards;
    struct fl_tier tier;
    struct lock *locks;
    unsigned n_locks;
    uint64_t now_ms, round_trip_ms;
    unsigned timer_ms;       /* timers fire only at multiples of this */
    uint64_t longest_gap_ms; /* between two commands for one lock */
    unsigned n_now, last_bucket;
    struct tally {
        unsigned renewals, largest_burst;
        unsigned runs; /* of one bucket at one time, which can share scripts */
    } tally;
} client;

static void ignore_connect(void *ctx, unsigned shard, enum fl_fast_conn conn)
{
    (void)ctx, (void)shard, (void)conn;
}

static void ignore_drop(void *ctx, unsigned shard, enum fl_fast_conn conn, const char *why)
{
    (void)ctx, (void)shard, (void)conn, (void)why;
}

static void count_command(void *ctx, unsigned shard, struct fl_fast_hold *hold,
                          enum fl_fast_command command, bool is_text)
{
    struct lock *lock = FL_CONTAINER_OF(hold, struct lock, hold);
    uint64_t gap_ms = client.now_ms - lock->sent_ms;

    (void)ctx, (void)shard, (void)is_text;
    lock->sent_ms = client.now_ms;
    if (command != FL_FAST_RENEW)
        return;
    client.tally.renewals++;
    client.tally.runs += client.n_now == 0 || hold->bucket != client.last_bucket;
    client.last_bucket = hold->bucket;
    if (++client.n_now > client.tally.largest_burst)
        client.tally.largest_burst = client.n_now;
    if (gap_ms > client.longest_gap_ms)
        client.longest_gap_ms = gap_ms;
}

static void ignore_slots(void *ctx)
{
    (void)ctx;
}

static void expect_success(struct fl_fast_hold *hold, const struct fl_fast_why *why)
{
    (void)hold;
    assert_int_equal(why->code, 0);
}

static void on_lost(struct fl_fast_hold *hold, enum fl_fast_loss loss)
{
    fail_msg("%s was lost: %d", hold->name, loss);
}

static void on_done(struct fl_fast_hold *hold)
{
    (void)hold;
}

static void connect_now(void)
{
    fl_tier_up(&client.tier, 0, FL_FAST_CONN_COMMANDS, client.now_ms);
}

static void *begin(void)
{
    static const struct fl_tier_io io = {ignore_connect, ignore_drop, count_command, NULL,
                                         ignore_slots};
    char why[256];

    client = (struct client){.now_ms = 1000, .round_trip_ms = 1, .timer_ms = 1};
    client.locks = fl_xcalloc(LOCKS_MAX, sizeof *client.locks);
    assert_int_equal(fl_fast_shards_parse("r=127.0.0.1:6379", false, &client.shards, why), 0);
    assert_int_equal(fl_tier_init(&client.tier, &client.shards, 7, &io, NULL), 0);
    connect_now();
    return client.locks;
}

static void end(void *locks)
{
    fl_tier_close(&client.tier, client.now_ms);
    fl_tier_abort(&client.tier, client.now_ms);
    fl_tier_deinit(&client.tier);
    fl_fast_shards_deinit(&client.shards);
    free(locks);
}
FIXTURE(begin, end)

static void use_redis_cluster(void)
{
    struct fl_fast_shards shards;

    assert_int_equal(fl_fast_shards_init_cluster(&shards, "127.0.0.1:6379"), 0);
    assert_int_equal(fl_tier_swap_shards(&client.tier, &shards, client.now_ms), 0);
    fl_fast_shards_deinit(&shards);
    connect_now();
}

static bool has_response(void)
{
    struct fl_list *first = fl_list_first(&client.tier.states[0].sent);

    return first != NULL && FL_CONTAINER_OF(first, struct fl_fast_hold, place_link)->sent_ms <=
                                client.now_ms - client.round_trip_ms;
}

/* Also checks that no renewal is later than the timers make it. */
static struct tally pass(unsigned ms)
{
    const struct fl_fast_reply success = {.type = FL_FAST_REPLY_OURS, .token = 1};

    client.tally = (struct tally){0};
    for (unsigned i = 0; i < ms; i++) {
        client.n_now = 0;
        if (++client.now_ms % client.timer_ms != 0)
            continue;
        while (has_response())
            fl_tier_reply(&client.tier, 0, &success, client.now_ms);
        if (fl_tier_next_ms(&client.tier) <= client.now_ms)
            fl_tier_tick(&client.tier, client.now_ms);
        assert_true(fl_tier_next_ms(&client.tier) > client.now_ms);
    }
    assert_in_range(client.longest_gap_ms, 0, INTERVAL_MS + client.timer_ms - 1);
    return client.tally;
}

static void acquire(unsigned n, unsigned per_ms)
{
    static const struct fl_fast_handler handler = {.on_acquired = expect_success,
                                                   .on_released = expect_success,
                                                   .on_lost = on_lost,
                                                   .on_done = on_done};

    for (unsigned i = 1; i <= n; i++) {
        struct lock *lock = &client.locks[client.n_locks++];

        snprintf(lock->name, sizeof lock->name, "%u", client.n_locks);
        lock->hold = (struct fl_fast_hold){
            .name = lock->name, .ttl_ms = TTL_MS, .timeout_ms = 5000, .handler = &handler};
        assert_int_equal(fl_tier_acquire(&client.tier, &lock->hold, client.now_ms), 0);
        if (i % per_ms == 0)
            pass(1);
    }
}

/* From now on. Afterwards, early renewals add less than a tenth, and scripts are well filled. */
static void expect_bursts_up_to(unsigned most)
{
    struct tally later;

    assert_in_range(pass(2 * INTERVAL_MS).largest_burst, 1, most);
    later = pass(3 * INTERVAL_MS);
    assert_in_range(later.largest_burst, 1, most);
    assert_in_range(later.renewals, client.n_locks * 29 / 10, client.n_locks * 33 / 10);
    assert_in_range(later.runs, 1, later.renewals / (BURST / 2));
}

TEST(locks_of_all_ages_are_renewed_in_small_bursts)
{
    acquire(30000, 10);
    expect_bursts_up_to(BURST);
}

TEST(locks_that_were_taken_at_once_are_spread_before_their_first_renewal)
{
    acquire(30000, 30000);
    expect_bursts_up_to(BURST);
}

TEST(a_small_bunch_is_spread_too)
{
    acquire(100, 100);
    expect_bursts_up_to(BURST);
}

TEST(each_of_several_bunches_is_spread_among_older_locks)
{
    acquire(6000, 2);
    for (unsigned n = 8000; n >= 1000; n /= 2) {
        acquire(n, n);
        assert_in_range(pass(900).largest_burst, 0, BURST);
    }
    assert_in_range(pass(3 * INTERVAL_MS).largest_burst, 1, BURST);
}

TEST(the_distance_to_redis_does_not_change_the_bursts)
{
    client.round_trip_ms = 50;
    acquire(30000, 100);
    expect_bursts_up_to(BURST);
}

TEST(bursts_grow_when_small_ones_would_be_late)
{
    client.round_trip_ms = 50;
    acquire(LOCKS_MAX, LOCKS_MAX);
    assert_in_range(pass(INTERVAL_MS).largest_burst, BURST + 1, 2 * BURST);
    assert_true(client.tally.renewals >= LOCKS_MAX);
}

TEST(late_timers_do_not_add_up_to_a_large_burst)
{
    client.timer_ms = 5;
    acquire(30000, 30000);
    expect_bursts_up_to(3 * BURST);
}

TEST(a_reconnect_renews_all_locks_at_once_but_only_once)
{
    acquire(30000, 10);
    pass(100);
    connect_now();
    assert_int_equal(client.n_now, 30000);
    expect_bursts_up_to(BURST);
}

TEST(the_buckets_of_a_redis_cluster_share_the_pace)
{
    use_redis_cluster();
    acquire(30000, 10);
    expect_bursts_up_to(2 * BURST);
}

TEST(a_bunch_is_spread_in_a_redis_cluster)
{
    use_redis_cluster();
    acquire(30000, 100);
    expect_bursts_up_to(2 * BURST);
}

TEST(a_reconnect_to_a_redis_cluster_still_fills_its_scripts)
{
    use_redis_cluster();
    acquire(30000, 100);
    pass(2000);
    client.tally = (struct tally){0};
    connect_now();
    assert_in_range(client.tally.runs, 1, client.tally.renewals / (BURST / 2));
}

TEST(without_a_bunch_nothing_is_renewed_before_the_first_timer)
{
    acquire(1000, 1);
    assert_int_equal(pass(INTERVAL_MS - 1001).renewals, 0);
    assert_int_equal(pass(1).renewals, BURST);
}

TEST(the_few_locks_that_are_left_of_a_bunch_keep_their_timers)
{
    acquire(10000, 10000);
    for (unsigned i = 10; i < client.n_locks; i++)
        fl_tier_release(&client.tier, &client.locks[i].hold, client.now_ms);
    assert_int_equal(pass(INTERVAL_MS - 2).renewals, 0);
    assert_int_equal(pass(1).renewals, 10);
}

TEST(short_lived_locks_do_not_make_the_held_ones_renew_more_often)
{
    unsigned held = 13000, per_ms = 4, renewals = 0;

    acquire(held, held);
    for (unsigned ms = 0; ms < 9 * INTERVAL_MS; ms++) {
        acquire(per_ms, per_ms);
        renewals += client.tally.renewals;
        for (unsigned i = client.n_locks - per_ms; i < client.n_locks; i++)
            fl_tier_release(&client.tier, &client.locks[i].hold, client.now_ms);
    }
    assert_in_range(renewals, 9 * held, 10 * held);
}
