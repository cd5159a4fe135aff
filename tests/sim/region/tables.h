/* The properties of placement tables across clusters: P1, P2, P4 and P10. */
#ifndef FL_TESTS_SIM_TABLES_H
#define FL_TESTS_SIM_TABLES_H

#include "truth.h"

/* The cluster has applied an entry that may have changed its table. */
void tables_check(struct truth *cluster);
/* Whether it has a table, and would grant the name to the next who asks. */
bool tables_may_grant(const struct truth *cluster, unsigned name);
/* Whether the prefixes alone give one home to these names: bit i for wish_name(i). */
bool tables_give_one_home(const struct fl_placement *table, unsigned names);

#endif
