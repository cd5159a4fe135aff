/* The plot `copies`: a single node is imaged, and grows to a cluster. Later its machine is rebuilt
 * from the image. The copy believes that it is the only voter, and commits a history of its own,
 * with changes of the members, before it meets the real ones.
 *
 * R10: no real member then believes in its removal or stops, and the copy stops. A node that was
 * really removed meanwhile learns it. */
#ifndef FL_TESTS_SIM_COPIES_H
#define FL_TESTS_SIM_COPIES_H

#include "world.h"

void copies_play(struct world *world);

#endif
