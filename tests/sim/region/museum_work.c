/* What a lock costs: syncs, packets and wake-ups, counted in a world without faults. The limits are
 * a little above the counts, which vary with the drawn delays. TELL=1 prints the counts. */
#include <stdio.h>
#include <stdlib.h>

#include "museum.h"

#define ROUNDS 100

/* Of all nodes; packets also of gateways and clients. */
struct work {
    uint64_t syncs, packets, wake_ups;
};

static struct work work_so_far(void)
{
    struct work work = {.packets = region->net->delivered};

    for (unsigned i = 1; i <= region->options.nodes; i++) {
        work.syncs += region->replicas[i].counts.writes;
        work.wake_ups += region->replicas[i].counts.turns;
    }
    return work;
}

/* Includes the ticks and heartbeats of that time. */
static void expect_work(void (*round)(unsigned number), struct work most)
{
    struct work before = work_so_far(), work;

    for (unsigned i = 0; i < ROUNDS; i++)
        round(i);
    work = work_so_far();
    work.syncs -= before.syncs;
    work.packets -= before.packets;
    work.wake_ups -= before.wake_ups;
    if (getenv("TELL") != NULL)
        printf("%d rounds: %u syncs, %u packets, %u wake-ups\n", ROUNDS, (unsigned)work.syncs,
               (unsigned)work.packets, (unsigned)work.wake_ups);
    assert_in_range(work.syncs, 1, most.syncs);
    assert_in_range(work.packets, 1, most.packets);
    assert_in_range(work.wake_ups, 1, most.wake_ups);
}

static uint64_t now_us(void)
{
    return region->time->now_us;
}

static void moment(void)
{
    timeline_run(region->time, now_us() + 100);
    if (timeline_has_failed(region->time))
        fail_msg("%s", region->time->failure);
}

static void until_held_by(unsigned who)
{
    while (!holds(who))
        moment();
}

static void until_idle(unsigned who)
{
    while (region->apps[who].workers[0].state != WORKER_IDLE)
        moment();
}

static void lone_lock(unsigned number)
{
    (void)number;
    asks(ANN, 0);
    until_held_by(ANN);
    gives_back(ANN);
    until_idle(ANN);
}

/* On one fast network, and without snapshots. Ann has a session. */
static void a_warm_region_of(unsigned nodes)
{
    struct region_options options = story_options(nodes);

    options.delay_us = 50;
    options.replica.snapshot_every = 100000;
    options.replica.segment_bytes = 1 << 20;
    region = world_add_region(world_new(nodes, false), &options);
    region_start(region);
    after(3000);
    for (unsigned i = 0; i < 10; i++)
        lone_lock(i);
}

/* --- Replication --- */

/* Two commits on five disks are ten syncs. The promise adds two packets and a wake-up. */
static void a_lone_lock_on_five_nodes_gets_no_echo(void)
{
    a_warm_region_of(5);
    expect_work(lone_lock, (struct work){.syncs = 1010, .packets = 2820, .wake_ups = 3200});
    the_end();
}

/* --- Commands that start no entry --- */

static void lock_with_promised_release(unsigned number)
{
    asks_as(ANN, number % 2, L, FL_EXCLUSIVE, 0);
    while (!app_holds(&region->apps[ANN], number % 2))
        moment();
    app_give_back(&region->apps[ANN], number % 2);
}

static void a_promised_release_shares_the_next_entry(void)
{
    a_warm_region_of(3);
    expect_work(lock_with_promised_release,
                (struct work){.syncs = 310, .packets = 1460, .wake_ups = 960});
    the_end();
}

static void hand_over(unsigned number)
{
    gives_back(number % CLIENTS);
    until_idle(number % CLIENTS);
    asks(number % CLIENTS, 60000);
    until_held_by((number + 1) % CLIENTS);
    after(1);
}

static void a_queue_behind_ann(void)
{
    a_warm_region_of(3);
    for (unsigned who = 0; who < CLIENTS; who++) {
        asks(who, 60000);
        after(20);
    }
}

static void a_hand_over_takes_one_commit(void)
{
    a_queue_behind_ann();
    expect_work(hand_over, (struct work){.syncs = 310, .packets = 1670, .wake_ups = 980});
    the_end();
}

/* Until the leader starts its next entry. */
static uint64_t wait_for_entry_us(void)
{
    uint64_t index = fl_engine_last_index(leader()->engine), start_us = now_us();

    while (fl_engine_last_index(leader()->engine) == index)
        moment();
    return now_us() - start_us;
}

static void a_promised_release_delays_no_waiter(void)
{
    a_warm_region_of(3);
    asks(BOB, 0);
    until_held_by(BOB);
    for (unsigned i = 1; i <= 3; i++)
        region->replicas[i].disk_hangs_until_us = now_us() + 2 * MS;
    asks(ANN, 60000);
    wait_for_entry_us(); /* so the release arrives before its name has a waiter */
    app_free_lock(&region->apps[BOB], 0);
    assert_in_range(wait_for_entry_us(), 0, 3 * MS);
    until_held_by(ANN);
    the_end();
}

static void a_read_ends_the_wait_of_a_promised_release(void)
{
    struct app *ann;

    a_warm_region_of(3);
    ann = &region->apps[ANN];
    lock_with_promised_release(0);
    assert_in_range(wait_for_entry_us(), 4 * MS, 6 * MS);
    until_idle(ANN);
    lock_with_promised_release(0);
    after(1);
    look_start(&ann->look, app_gateway(ann)->address, L);
    assert_in_range(wait_for_entry_us(), 0, 2 * MS);
    the_end();
}

/* H7. The leader checks quotas on arrival, when the release is not applied yet. */
static void a_try_is_not_refused_for_a_lock_released_before(void)
{
    struct app *ann;

    a_warm_region_of(3);
    ann = &region->apps[ANN];
    fl_node_set_quotas(leader()->node,
                       &(struct fl_quotas){.prefixes = {{"n", .holds = 1}}, .n_prefixes = 1});
    lock_with_promised_release(0);
    asks_as(ANN, 1, M, FL_EXCLUSIVE, 0);
    after(500);
    assert_true(app_holds(ann, 1));
    the_end();
}

const struct exhibit museum_work[] = {
    EXHIBIT(a_lone_lock_on_five_nodes_gets_no_echo, ENGINE_ECHOES),
    EXHIBIT(a_promised_release_shares_the_next_entry, NODE_HURRIES_PROMISED_RELEASE),
    EXHIBIT(a_hand_over_takes_one_commit, NODE_WAITER_STARTS_ENTRY),
    EXHIBIT(a_promised_release_delays_no_waiter, NODE_PATIENT_DESPITE_WAITER),
    EXHIBIT(a_read_ends_the_wait_of_a_promised_release, NODE_PATIENT_DESPITE_READ),
    EXHIBIT(a_try_is_not_refused_for_a_lock_released_before, NONE),
    {0},
};
