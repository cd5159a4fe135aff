/* Stories of a cluster and its successor, which an operator who acts at random would seldom play.
 * Each needs one guard of src/identity. The seed chooses the story, and all delays and clients. */
#ifndef FL_TESTS_SIM_SUCCESSIONS_H
#define FL_TESTS_SIM_SUCCESSIONS_H

#include "operator.h"

/* Any `number` names a story. Initializes the desk. */
void successions_play(struct operator_desk *desk, struct world *world, uint64_t number);

#endif
