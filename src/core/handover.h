/* Predicts whether a command will free a name that others are waiting for. This is only a hint, and
 * no outcome depends on it. */
#ifndef FL_CORE_HANDOVER_H
#define FL_CORE_HANDOVER_H

#include "core/machine.h"

bool fl_machine_hands_over(const struct fl_machine *m, const struct fl_command *command);
/* Whether the command is an acquire that will only join an existing queue, and so grants nothing
 * and ends nothing. */
bool fl_machine_only_queues(const struct fl_machine *m, const struct fl_command *command);
/* Whether this RELEASE would succeed now. Unlike the two functions above, it is exact. */
bool fl_machine_will_release(const struct fl_machine *m, const struct fl_command *command);

#endif
