#include "raft/fitness.h"

#include <stddef.h>

#include "base/error.h"

/* Voters' delays are compared in steps of this size. The leader measures them only at its ticks, so
 * a smaller difference means nothing. */
#define DELAY_STEP_MS 50
/* A leader whose disk hangs hands over only if the successor's disk is at least this many times
 * faster. A transfer interrupts service for three syncs, which a smaller gain would not justify. */
#define SUCCESSOR_SPEEDUP 4
/* The longest delay that a voter may have for a hand-over that is not urgent. With slower voters,
 * the election can outlast the sessions of lock holders. Such a voter may also soon find that its
 * own disk hangs, and hand over again. */
#define STEADY_DELAY_MS 500
/* While a majority is unfit, a new leader waits this long before it hands over. The previous leader
 * may be the only fit voter, and needs this time to stop or to be removed. */
#define DEPARTURE_MS 5000

enum fl_fitness fl_fitness_of(const struct fl_voter_health *voter)
{
    if (voter->is_silent)
        return FL_UNFIT_SILENT;
    if (voter->disk_hangs)
        return FL_UNFIT_DISK_HANGS;
    if (voter->lags)
        return FL_UNFIT_LAGS;
    if (voter->is_disk_full)
        return FL_UNFIT_DISK_FULL;
    if (voter->lacks_memory)
        return FL_UNFIT_MEMORY;
    return voter->is_unconfirmed ? FL_UNFIT_UNCONFIRMED : FL_FIT;
}

static bool refuses_locks(const struct fl_voter_health *voter)
{
    return voter->lacks_memory || voter->is_disk_full;
}

/* Returns whether `a` would be a better leader than `b`. The length of the log is compared last,
 * because in an idle cluster even a slow voter has the whole log. */
static bool is_better(const struct fl_voter_health *a, const struct fl_voter_health *b)
{
    if (fl_fitness_of(a) != fl_fitness_of(b))
        return fl_fitness_of(a) < fl_fitness_of(b);
    if (a->delay_ms / DELAY_STEP_MS != b->delay_ms / DELAY_STEP_MS)
        return a->delay_ms < b->delay_ms;
    return a->match_index > b->match_index;
}

/* Returns whether an automatic hand-over from an unfit leader to `best` would help. The successor
 * must always be fitter than the leader, so leadership cannot go round in circles. */
static bool relieves(struct fl_hand_over hand_over, const struct fl_voter_health *leader,
                     const struct fl_voter_health *best)
{
    if (leader->disk_hangs && best->delay_ms < hand_over.hang_ms / SUCCESSOR_SPEEDUP)
        return fl_fitness_of(best) < FL_UNFIT_LAGS;
    if (leader->disk_hangs && !leader->is_disk_full)
        return false;
    if (hand_over.is_majority_unfit && /* no leader could grant locks, so there is no hurry */
        (best->delay_ms >= STEADY_DELAY_MS || hand_over.led_ms < DEPARTURE_MS))
        return false;
    return refuses_locks(leader) && fl_fitness_of(best) == FL_FIT;
}

static bool is_good_enough(struct fl_hand_over hand_over, const struct fl_voter_health *leader,
                           const struct fl_voter_health *best)
{
    switch (hand_over.cause) {
    case FL_HAND_OVER_UNFIT:
        return relieves(hand_over, leader, best);
    case FL_HAND_OVER_REQUESTED:
        return fl_fitness_of(best) < FL_UNFIT_LAGS && fl_fitness_of(best) <= fl_fitness_of(leader);
    case FL_HAND_OVER_LEAVING:
        return fl_fitness_of(best) != FL_UNFIT_SILENT;
    }
    return false;
}

uint64_t fl_fitness_choose(struct fl_hand_over hand_over, const struct fl_voter_health *leader,
                           const struct fl_voter_health *others, unsigned n)
{
    const struct fl_voter_health *best = NULL;

    for (unsigned i = 0; i < n; i++)
        if (best == NULL || is_better(&others[i], best))
            best = &others[i];
    return best != NULL && is_good_enough(hand_over, leader, best) ? best->id : 0;
}

/* A leader that only lacks memory can serve its existing holders indefinitely, so it must not risk
 * a slow election, and its hand-over gets a time limit. The successor's `delay_ms` cannot rule out
 * a slow election: it is outdated in an idle cluster, and describes only one voter. */
uint64_t fl_fitness_time_limit_ms(struct fl_hand_over hand_over,
                                  const struct fl_voter_health *leader)
{
    if (hand_over.cause != FL_HAND_OVER_UNFIT || leader->disk_hangs)
        return UINT64_MAX;
    return leader->is_disk_full && !hand_over.is_majority_unfit ? UINT64_MAX : STEADY_DELAY_MS;
}

int fl_fitness_check(const struct fl_voter_health *leader, const struct fl_voter_health *named)
{
    if (named->is_silent)
        return FL_E_TIMEOUT;
    if (named->is_disk_full)
        return FL_E_NOSPACE;
    if (named->disk_hangs)
        return FL_E_IO;
    return named->lacks_memory && fl_fitness_of(leader) == FL_FIT ? FL_E_NOMEM : FL_OK;
}
