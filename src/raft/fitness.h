/* Who is fit to lead: the one rule of every transfer of leadership. Pure: no clock, no I/O. */
#ifndef FL_RAFT_FITNESS_H
#define FL_RAFT_FITNESS_H

#include <stdbool.h>
#include <stdint.h>

/* Best first. A voter with several faults has the worst of them. */
enum fl_fitness {
    FL_FIT,
    /* These can take over and keep sessions alive, but refuse new locks. */
    FL_UNFIT_MEMORY,
    FL_UNFIT_DISK_FULL,
    /* These take over only if they recover during the transfer. */
    FL_UNFIT_LAGS,
    FL_UNFIT_DISK_HANGS,
    FL_UNFIT_SILENT,
};

/* What the leader knows of a voter. */
struct fl_voter_health {
    uint64_t id;
    bool lacks_memory, is_disk_full, lags, disk_hangs, is_silent;
    uint64_t delay_ms;    /* how long it takes to acknowledge an entry or a heartbeat */
    uint64_t match_index; /* the last entry that it has acknowledged */
};

enum fl_hand_over_cause {
    FL_HAND_OVER_UNFIT,     /* automatic: the leader refuses locks, or its disk hangs */
    FL_HAND_OVER_REQUESTED, /* by an operator */
    FL_HAND_OVER_LEAVING,   /* the leader stops, or is removed */
};

struct fl_hand_over {
    enum fl_hand_over_cause cause;
    /* Only for FL_HAND_OVER_UNFIT: */
    uint64_t hang_ms;       /* how long the leader's disk has hung, if it does */
    uint64_t led_ms;        /* how long it has been the leader */
    bool is_majority_unfit; /* no leader could grant locks */
};

enum fl_fitness fl_fitness_of(const struct fl_voter_health *voter);

/* The best of the other voters, if it is good enough for this hand-over; otherwise 0. */
uint64_t fl_fitness_choose(struct fl_hand_over hand_over, const struct fl_voter_health *leader,
                           const struct fl_voter_health *others, unsigned n);

/* The hand-over is cancelled unless the successor and a majority store a new entry in this time.
 * UINT64_MAX: only the engine's limit applies. */
uint64_t fl_fitness_time_limit_ms(struct fl_hand_over hand_over,
                                  const struct fl_voter_health *leader);

/* Whether an operator may name this successor. One that only lags may still catch up. The errors
 * are the same as for `transfer` in node/node.h. */
int fl_fitness_check(const struct fl_voter_health *leader, const struct fl_voter_health *named);

#endif
