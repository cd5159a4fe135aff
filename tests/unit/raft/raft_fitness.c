/* Who succeeds whom. */
#include "../test.h"

#include "base/error.h"
#include "raft/fitness.h"

static const struct fl_hand_over automatic = {.cause = FL_HAND_OVER_UNFIT, .hang_ms = 2000},
                                 requested = {.cause = FL_HAND_OVER_REQUESTED},
                                 leaving = {.cause = FL_HAND_OVER_LEAVING};

/* Best first: fit, fit with a delay, short of memory, full, lags, hangs, silent. */
static const char states[] = "+dmflhs";

static struct fl_voter_health voter(char state)
{
    return (struct fl_voter_health){.id = (uint64_t)state,
                                    .delay_ms = state == 'd' ? 900 : 1,
                                    .lacks_memory = state == 'm',
                                    .is_disk_full = state == 'f',
                                    .lags = state == 'l',
                                    .disk_hangs = state == 'h',
                                    .is_silent = state == 's'};
}

/* The states in which the only other voter takes over. */
static const char *successors(struct fl_hand_over hand_over, char leader_state)
{
    static char found[sizeof states];
    struct fl_voter_health leader = voter(leader_state);
    size_t n = 0;

    for (const char *state = states; *state != '\0'; state++) {
        struct fl_voter_health other = voter(*state);

        if (fl_fitness_choose(hand_over, &leader, &other, 1) != 0)
            found[n++] = *state;
    }
    found[n] = '\0';
    return found;
}

TEST(the_fitter_voter_wins_in_any_order)
{
    struct fl_voter_health leader = voter('+');

    for (const char *better = states; *better != '\0'; better++) {
        for (const char *worse = better + 1; *worse != '\0'; worse++) {
            struct fl_voter_health others[] = {voter(*worse), voter(*better), voter(*worse)};

            assert_int_equal(fl_fitness_choose(leaving, &leader, others, 3), *better);
        }
    }
}

TEST(a_leader_that_refuses_locks_hands_over_only_to_a_fit_voter)
{
    assert_string_equal(successors(automatic, 'm'), "+d");
    assert_string_equal(successors(automatic, 'f'), "+d");
}

TEST(a_hand_over_that_gains_no_grants_waits_and_needs_a_fast_voter)
{
    struct fl_hand_over hopeless = {.cause = FL_HAND_OVER_UNFIT, .is_majority_unfit = true};

    assert_string_equal(successors(hopeless, 'm'), "");
    hopeless.led_ms = 5000;
    assert_string_equal(successors(hopeless, 'm'), "+");
}

TEST(only_a_hand_over_that_can_wait_has_a_time_limit)
{
    struct fl_hand_over hopeless = {.cause = FL_HAND_OVER_UNFIT, .is_majority_unfit = true};
    struct fl_voter_health short_of_memory = voter('m'), full = voter('f'), hanging = voter('h');

    assert_int_equal(fl_fitness_time_limit_ms(automatic, &short_of_memory), 500);
    assert_int_equal(fl_fitness_time_limit_ms(hopeless, &full), 500);
    assert_int_equal(fl_fitness_time_limit_ms(automatic, &full), UINT64_MAX);
    assert_int_equal(fl_fitness_time_limit_ms(hopeless, &hanging), UINT64_MAX);
    assert_int_equal(fl_fitness_time_limit_ms(leaving, &short_of_memory), UINT64_MAX);
}

TEST(a_lack_of_memory_does_not_send_a_hanging_leader_to_a_slow_voter)
{
    struct fl_voter_health leader = {.disk_hangs = true, .lacks_memory = true}, slow = voter('d');

    assert_int_equal(fl_fitness_choose(automatic, &leader, &slow, 1), 0);
}

TEST(lag_alone_starts_no_hand_over)
{
    assert_string_equal(successors(automatic, 'l'), "");
    assert_string_equal(successors(automatic, 'd'), "");
}

TEST(a_leader_whose_disk_hangs_hands_over_to_any_voter_that_writes_much_faster)
{
    assert_string_equal(successors(automatic, 'h'), "+mf");
}

TEST(a_leader_that_leaves_tries_any_voter_that_answers)
{
    assert_string_equal(successors(leaving, '+'), "+dmflh");
}

TEST(an_operator_gets_no_leader_that_is_less_fit)
{
    assert_string_equal(successors(requested, '+'), "+d");
    assert_string_equal(successors(requested, 'm'), "+dm");
    assert_string_equal(successors(requested, 'h'), "+dmf");
}

static int check(char leader_state, char named_state)
{
    struct fl_voter_health leader = voter(leader_state), named = voter(named_state);

    return fl_fitness_check(&leader, &named);
}

TEST(a_named_voter_may_lag_but_must_not_stop_the_grants)
{
    assert_int_equal(check('+', 'l'), FL_OK);
    assert_int_equal(check('m', 'm'), FL_OK);
    assert_int_equal(check('+', 'm'), FL_E_NOMEM);
    assert_int_equal(check('+', 'f'), FL_E_NOSPACE);
    assert_int_equal(check('+', 'h'), FL_E_IO);
    assert_int_equal(check('+', 's'), FL_E_TIMEOUT);
}
