/* Runs one seed after the other, and sums up the results. */
#ifndef FL_TESTS_SIM_SEEDS_H
#define FL_TESTS_SIM_SEEDS_H

#include "world.h"

/* What happens in the world of a seed. */
enum plot {
    PLOT_FAULTS,     /* one cluster, through all phases of region_play() */
    PLOT_OPERATOR,   /* one cluster and its successors, and an operator who errs */
    PLOT_PLACEMENT,  /* the same with several clusters and a placement table */
    PLOT_SUCCESSION, /* one story of successions.h */
    PLOT_FAST,       /* one cluster with Redis: fast_tier.h */
    PLOT_LIVENESS,   /* a minority has faults for good: liveness.h */
    PLOT_ZONES,      /* a minority goes silent, and no client may notice: zones.h */
    PLOT_COPIES,     /* the first node returns from an old image: copies.h */
    PLOT_TEAMS,      /* the phases of PLOT_FAULTS, while the access document changes: documents.h */
    PLOTS,
};
extern const char *const plot_names[PLOTS];

struct seed_result {
    uint64_t hash, virtual_us;
    bool holds;
    char failure[256];
};

struct seed_totals {
    uint64_t seeds, failed, operations, granted, events, expiries, refused_writes, virtual_us;
    uint64_t happened[WORLD_FAULTS], kinds[CHECKER_KINDS];
    struct hold_changes hold_changes;
    struct promise_counts promises;
    uint64_t kinds_us; /* of the seeds that draw more than plain locks */
};

enum plot seed_plot(uint64_t seed);
/* Whether its clients ask for more than plain locks. */
bool seed_draws_kinds(uint64_t seed);
void seed_run(uint64_t seed, bool is_telling, struct seed_totals *totals,
              struct seed_result *ret_result);
uint64_t seed_totals_faults(const struct seed_totals *totals);
double seed_totals_hours(const struct seed_totals *totals);
/* The transitions of client/rules/hold.c, with a session and with a lease, that no seed has
 * reached. */
unsigned seed_totals_unreached(const struct seed_totals *totals, bool prints);
/* Prints the totals, and the faults and transitions that never happened. */
void seed_totals_print(const struct seed_totals *totals, double cpu_s);

#endif
