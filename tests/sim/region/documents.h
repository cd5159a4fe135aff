/* The plot `teams`: the plot `faults` with an access document. An administrator imports the rules
 * of rights.h, and then keeps changing the document, sometimes twice at once, and sometimes so that
 * it would lock itself out. Each change gives the guest other names and limits, and replaces a
 * secret of a reader, who goes on trying its old ones. */
#ifndef FL_TESTS_SIM_DOCUMENTS_H
#define FL_TESTS_SIM_DOCUMENTS_H

#include "world.h"

void documents_play(struct world *world);

#endif
