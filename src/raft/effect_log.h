/* The debug log of what happens to sessions and strict locks. */
#ifndef FL_RAFT_EFFECT_LOG_H
#define FL_RAFT_EFFECT_LOG_H

#include "core/machine.h"

void fl_effect_log(const struct fl_effect *effect);

#endif
