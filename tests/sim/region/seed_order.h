/* The order in which the first seeds of a plot look for a seeded bug. It only saves time: the
 * seeds stay the same, so it never decides whether a bug is found.
 *
 * First comes the seed that found this bug in the last run, which the build directory keeps. Then
 * come those that found the bugs before it, since related bugs need the same faults. */
#ifndef FL_TESTS_SIM_SEED_ORDER_H
#define FL_TESTS_SIM_SEED_ORDER_H

#include <stdint.h>

#include "seeds.h"

struct seed_order {
    uint64_t *seeds;
    uint64_t n;
};

void seed_order_init(struct seed_order *order, enum plot plot, uint64_t n);
void seed_order_free(struct seed_order *order);
/* Before the search for a bug. */
void seed_order_recall(struct seed_order *order, const char *bug);
/* After the seed has found it. */
void seed_order_remember(struct seed_order *order, const char *bug, uint64_t seed);

#endif
