/* V13: a healthy, connected client is never called silent. The whole cluster fails in many ways,
 * while its clients and their network work. Then one client dies, and must be called silent. */
#ifndef FL_TESTS_SIM_BLAME_H
#define FL_TESTS_SIM_BLAME_H

#include "region.h"

/* For a healthy region whose scripted applications share the first name. */
void blame_play(struct region *g);

#endif
