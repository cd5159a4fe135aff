/* Decides which voter is fit to lead. Every transfer of leadership uses this one rule. The code is
 * pure: it reads no clock, and does no I/O. */
#ifndef FL_RAFT_FITNESS_H
#define FL_RAFT_FITNESS_H

#include <stdint.h>

/* How fit a voter is to lead, from best to worst. A voter with several faults is rated by the worst
 * one. */
enum fl_fitness {
    FL_FIT,
    /* A voter with one of these faults can take over and keep sessions alive, but would refuse new
     * locks. */
    FL_UNFIT_UNCONFIRMED,
    FL_UNFIT_MEMORY,
    FL_UNFIT_DISK_FULL,
    /* A voter with one of these faults can take over only if it recovers during the transfer. */
    FL_UNFIT_LAGS,
    FL_UNFIT_DISK_HANGS,
    FL_UNFIT_SILENT,
};

/* What the leader knows about the health of a voter. */
struct fl_voter_health {
    uint64_t id;
    bool is_unconfirmed, lacks_memory, is_disk_full, lags, disk_hangs, is_silent;
    uint64_t delay_ms;    /* How long the voter takes to acknowledge an entry or a heartbeat. */
    uint64_t match_index; /* The index of the last entry that the voter has acknowledged. */
};

enum fl_hand_over_cause {
    FL_HAND_OVER_UNFIT,     /* The leader must refuse new locks, or its disk hangs. */
    FL_HAND_OVER_REQUESTED, /* An operator requested the transfer. */
    FL_HAND_OVER_LEAVING,   /* The leader is stopping, or is being removed. */
};

struct fl_hand_over {
    enum fl_hand_over_cause cause;
    /* The remaining fields are used only with FL_HAND_OVER_UNFIT. */
    uint64_t hang_ms;       /* How long the leader's disk has been hanging, if it hangs. */
    uint64_t led_ms;        /* How long this node has been the leader. */
    bool is_majority_unfit; /* So many voters are unfit that no leader could grant locks. */
};

enum fl_fitness fl_fitness_of(const struct fl_voter_health *voter);

/* Chooses the leader's successor among the `n` other voters. Returns the ID of the fittest one, or
 * 0 if even that voter is not good enough for this kind of hand-over. */
uint64_t fl_fitness_choose(struct fl_hand_over hand_over, const struct fl_voter_health *leader,
                           const struct fl_voter_health *others, unsigned n);

/* Returns the time within which the successor and a majority must store a new entry, or else the
 * hand-over is cancelled. UINT64_MAX means that only the engine's own limit applies. */
uint64_t fl_fitness_time_limit_ms(struct fl_hand_over hand_over,
                                  const struct fl_voter_health *leader);

/* Checks whether an operator may transfer leadership to the voter `named`. A voter that only lags
 * is accepted, because it may still catch up. Returns FL_OK, or one of the errors of `transfer` in
 * node/node.h. */
int fl_fitness_check(const struct fl_voter_health *leader, const struct fl_voter_health *named);

#endif
