/* Foresees whether a command frees a name that others wait for. A hint: no outcome depends on it.
 */
#ifndef FL_CORE_HANDOVER_H
#define FL_CORE_HANDOVER_H

#include "core/machine.h"

bool fl_machine_hands_over(const struct fl_machine *m, const struct fl_command *command);
/* An acquire that will only join a queue that exists: it grants and ends nothing. */
bool fl_machine_only_queues(const struct fl_machine *m, const struct fl_command *command);

#endif
