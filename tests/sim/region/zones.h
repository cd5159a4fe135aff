/* The plot `zones`: a minority of the machines goes silent, again and again, and sometimes
 * everything stalls for a moment. Nearby clients with the default settings must not notice.
 * Outages of the whole cluster follow (blame.h). */
#ifndef FL_TESTS_SIM_ZONES_H
#define FL_TESTS_SIM_ZONES_H

#include "world.h"

void zones_play(struct world *world);

#endif
