/* A release has returned, and then its leader fails (N14, N15). promises.c judges the answers. */
#include "base/error.h"
#include "museum.h"

static const struct promise_counts *promises(void)
{
    return &region->checker->promises;
}

static void ann_has_just_acquired(void)
{
    a_region_of(3);
    after(3000);
    asks(ANN, 0);
    while (!holds(ANN))
        after(1);
}

/* Afterwards the release still waits for an entry. */
static void anns_release_returns(void)
{
    uint64_t n_returned = promises()->returned;

    gives_back(ANN);
    for (unsigned i = 0; i < 100 && promises()->returned == n_returned; i++)
        timeline_run(region->time, region->time->now_us + 50);
    assert_int_equal(promises()->returned, n_returned + 1);
}

static void the_leader_dies_after_its_promise(void)
{
    anns_release_returns();
    replica_crash(leader(), false);
}

static void a_try_at_the_next_leader_waits_for_the_holders_release(void)
{
    ann_has_just_acquired();
    the_leader_dies_after_its_promise();
    gateway_host_end(app_gateway(&region->apps[ANN]), false);
    stands_still(ANN, 600);
    asks(BOB, 0);
    after(2000);
    assert_true(holds(BOB));
    assert_int_equal(promises()->inherited, 1);
    the_end();
}

static void the_gateway_repeats_the_release_of_a_client_that_has_exited(void)
{
    ann_has_just_acquired();
    the_leader_dies_after_its_promise();
    app_crash(&region->apps[ANN], false);
    asks(BOB, 0);
    after(2000);
    assert_true(holds(BOB));
    the_end();
}

/* G15. A firewall closes the connections, so the others elect a leader at once. */
static void a_holder_leaves_a_gateway_that_is_cut_off_with_the_leader(void)
{
    struct replica *first;

    ann_has_just_acquired();
    anns_release_returns();
    first = leader();
    cut_off(first);
    for (struct replica *r = &region->replicas[1]; r <= &region->replicas[3]; r++) {
        if (r == first)
            continue;
        region_cut(region, &r->process, &app_gateway(&region->apps[ANN])->process, true);
        replica_close(r, first->id);
        replica_close(first, r->id);
    }
    after(3000);
    assert_int_equal(promises()->inherited, 1);
    assert_int_equal(promises()->lapsed, 0);
    the_end();
}

/* The one case that the manual allows. */
static void a_promise_lapses_if_leader_gateway_and_holder_all_die(void)
{
    ann_has_just_acquired();
    the_leader_dies_after_its_promise();
    gateway_host_end(app_gateway(&region->apps[ANN]), false);
    app_crash(&region->apps[ANN], false);
    asks(BOB, 0);
    after(3000);
    assert_int_equal(counts_of(BOB)->refused, 1);
    assert_int_equal(promises()->contradicted, 1);
    asks(BOB, 2 * TTL_MS);
    after(2 * TTL_MS);
    assert_true(holds(BOB));
    the_end();
}

/* The voter may come back with a release that does not wait for holders. */
static void nothing_is_promised_while_a_voter_is_down(void)
{
    ann_has_just_acquired();
    replica_crash(follower(), false);
    after(20);
    gives_back(ANN);
    after(100);
    assert_int_equal(region->apps[ANN].workers[0].state, WORKER_IDLE);
    assert_int_equal(promises()->returned, 0);
    the_end();
}

const struct exhibit museum_promises[] = {
    EXHIBIT(a_try_at_the_next_leader_waits_for_the_holders_release, PROMISE_WITHOUT_GRACE),
    EXHIBIT(the_gateway_repeats_the_release_of_a_client_that_has_exited, PROMISE_ENDS_WITH_STREAM),
    EXHIBIT(a_holder_leaves_a_gateway_that_is_cut_off_with_the_leader, PROMISE_NEVER_OVERDUE),
    EXHIBIT(a_promise_lapses_if_leader_gateway_and_holder_all_die, NONE),
    EXHIBIT(nothing_is_promised_while_a_voter_is_down, PROMISE_DESPITE_OLD_VOTER),
    {0},
};
