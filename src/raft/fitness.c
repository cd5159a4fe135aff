#include "raft/fitness.h"

#include <stddef.h>

#include "base/error.h"

/* Delays are measured with the leader's ticks, so a smaller difference means nothing. */
#define DELAY_STEP_MS 50
/* A transfer is an outage of three syncs. It is not worth that unless the successor's disk is this
 * many times faster than one that hangs. */
#define SUCCESSOR_SPEEDUP 4
/* With slower voters, an election can outlast the sessions of holders. Such a voter may also soon
 * find that its own disk hangs, and hand over again. */
#define STEADY_DELAY_MS 500
/* The last leader may be the only fit voter. It gets this long to stop, or to be removed. */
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
    return voter->lacks_memory ? FL_UNFIT_MEMORY : FL_FIT;
}

static bool refuses_locks(const struct fl_voter_health *voter)
{
    return voter->lacks_memory || voter->is_disk_full;
}

/* In an idle cluster the log of a slow voter is as complete as any, so the log decides last. */
static bool is_better(const struct fl_voter_health *a, const struct fl_voter_health *b)
{
    if (fl_fitness_of(a) != fl_fitness_of(b))
        return fl_fitness_of(a) < fl_fitness_of(b);
    if (a->delay_ms / DELAY_STEP_MS != b->delay_ms / DELAY_STEP_MS)
        return a->delay_ms < b->delay_ms;
    return a->match_index > b->match_index;
}

/* Each automatic hand-over goes to a fitter voter, so leadership cannot circle. */
static bool relieves(struct fl_hand_over hand_over, const struct fl_voter_health *leader,
                     const struct fl_voter_health *best)
{
    if (leader->disk_hangs && best->delay_ms < hand_over.hang_ms / SUCCESSOR_SPEEDUP)
        return fl_fitness_of(best) < FL_UNFIT_LAGS;
    if (leader->disk_hangs && !leader->is_disk_full)
        return false;
    if (hand_over.is_majority_unfit && /* the hand-over gains no grants, so it can wait */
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

/* A leader that only lacks memory can serve its holders indefinitely, so it risks no slow election.
 * `delay_ms` cannot rule one out: it is old in an idle cluster, and describes only one voter. */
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
