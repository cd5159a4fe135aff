/* Who leads when nodes are short of memory. */
#include "base/error.h"
#include "museum.h"

/* `fit` may be NULL. Followers come first, so that the leader knows of them when it runs short. */
static void all_lack_memory_except(const struct replica *fit)
{
    struct replica *first = leader();

    for (unsigned i = 1; i <= region->options.nodes; i++)
        region->replicas[i].lacks_memory = i != first->id && &region->replicas[i] != fit;
    after(1000);
    first->lacks_memory = first != fit;
}

static void a_leader_that_is_short_of_memory_hands_over(void)
{
    ann_holds(3);
    leader()->lacks_memory = true;
    after(1000);
    asks_as(BOB, 0, M, FL_EXCLUSIVE, 0);
    after(500);
    assert_true(holds(ANN) && holds(BOB));
    the_end();
}

/* The cluster is idle, so no client's entry shows that the disks slow down, or that they recover.
 */
static void a_leader_that_is_short_of_memory_waits_for_fast_disks(void)
{
    struct replica *first;
    uint64_t term;

    ann_holds(3);
    first = leader();
    term = first->term;
    for (unsigned i = 1; i <= 3; i++)
        region->replicas[i].sync_us = i != first->id ? 1200 * MS : 0;
    first->lacks_memory = true;
    after(20000);
    assert_int_equal(first->term, term);
    for (unsigned i = 1; i <= 3; i++)
        region->replicas[i].sync_us = 0;
    after(12000);
    assert_ptr_not_equal(leader(), first);
    assert_true(holds(ANN));
    the_end();
}

static void the_only_fit_voter_takes_over(void)
{
    struct replica *fit;

    ann_holds(5);
    fit = follower();
    all_lack_memory_except(fit);
    after(6000);
    assert_ptr_equal(leader(), fit);
    the_end();
}

static void leadership_does_not_circle_among_unfit_voters(void)
{
    uint64_t term;

    ann_holds(3);
    term = leader()->term;
    all_lack_memory_except(NULL);
    after(20000);
    assert_int_equal(leader()->term, term);
    assert_true(holds(ANN));
    the_end();
}

static void an_operators_transfer_avoids_a_voter_that_is_short_of_memory(void)
{
    struct replica *unfit;

    ann_holds(3);
    unfit = follower();
    unfit->lacks_memory = true;
    after(1000);
    assert_int_not_equal(replica_transfer(leader(), unfit->id), FL_OK);
    for (unsigned i = 0; i < 4; i++) {
        uint64_t term = leader()->term;

        assert_int_equal(replica_transfer(leader(), 0), FL_OK);
        after(1000);
        assert_int_equal(leader()->term, term + 1);
        assert_ptr_not_equal(leader(), unfit);
    }
    the_end();
}

/* Returns the leader. */
static struct replica *only_the_leader_has_memory(unsigned nodes)
{
    ann_holds(nodes);
    all_lack_memory_except(leader());
    return leader();
}

static void expect_successor_of(const struct replica *first)
{
    uint64_t term = leader()->term;

    assert_ptr_not_equal(leader(), first);
    after(15000);
    assert_int_equal(leader()->term, term);
    assert_true(holds(ANN));
    the_end();
}

static void a_leader_that_stops_hands_over_to_a_voter_without_memory(void)
{
    struct replica *first = only_the_leader_has_memory(3);

    replica_stop(first);
    assert_int_not_equal(fl_engine_successor(first->engine), 0);
    after(1000);
    expect_successor_of(first);
}

/* The successor must not hand the leadership back before it has removed the only fit voter. */
static void a_leader_that_is_removed_hands_over_to_a_voter_without_memory(void)
{
    struct replica *first = only_the_leader_has_memory(5);

    (void)replica_remove(first, first->id);
    after(1000);
    assert_int_equal(replica_remove(leader(), first->id), FL_OK);
    after(1000);
    first->is_gone = true;
    replica_crash(first, false);
    expect_successor_of(first);
}

static void a_leader_whose_disk_hangs_hands_over_to_a_voter_without_memory(void)
{
    struct replica *first = only_the_leader_has_memory(3);

    first->disk_hangs_until_us = region->time->now_us + 25 * S;
    after(8000);
    expect_successor_of(first);
}

const struct exhibit museum_leaders[] = {
    EXHIBIT(a_leader_that_is_short_of_memory_hands_over, FITNESS_SHORT_LEADER_STAYS),
    EXHIBIT(a_leader_that_is_short_of_memory_waits_for_fast_disks, FITNESS_RISKS_SLOW_ELECTION),
    EXHIBIT(the_only_fit_voter_takes_over, FITNESS_SHORT_LEADER_STAYS),
    EXHIBIT(leadership_does_not_circle_among_unfit_voters, FITNESS_CIRCLES),
    EXHIBIT(an_operators_transfer_avoids_a_voter_that_is_short_of_memory, FITNESS_ONLY_BY_SPEED),
    EXHIBIT(a_leader_that_stops_hands_over_to_a_voter_without_memory, FITNESS_NO_LAST_RESORT),
    EXHIBIT(a_leader_that_is_removed_hands_over_to_a_voter_without_memory, FITNESS_NO_LAST_RESORT),
    EXHIBIT(a_leader_whose_disk_hangs_hands_over_to_a_voter_without_memory, FITNESS_NO_LAST_RESORT),
    {0},
};
