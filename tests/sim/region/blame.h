/* V13: a healthy, connected client is never called silent. The whole cluster fails in many ways,
 * while its clients and their network work. Some of them wait for a lock that is released only
 * afterwards. Then one client dies, and must be called silent. */
#ifndef FL_TESTS_SIM_BLAME_H
#define FL_TESTS_SIM_BLAME_H

#include "region.h"

/* For a healthy region whose scripted applications have two workers. Their first workers share the
 * first name, and the lessees use the last names. */
void blame_play(struct region *g);

#endif
