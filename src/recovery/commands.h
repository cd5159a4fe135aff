/* The commands that work on files instead of serving. Each prints its result, and returns the exit
 * code. */
#ifndef FL_RECOVERY_COMMANDS_H
#define FL_RECOVERY_COMMANDS_H

#include "recovery/probe.h"
#include "recovery/restore_state.h"

int fl_recovery_check_backup(struct fl_restore restore);
/* `argv` is that of main(), for advice. */
int fl_recovery_restore(struct fl_restore restore, struct fl_prober *prober, char *const *argv);
/* Finds each refusal of that restore, except that old nodes still run. Changes nothing. */
int fl_recovery_check_restore(struct fl_restore restore, char *const *argv);
/* `sources` ends with NULL. */
int fl_recovery_convert(struct fl_restore node, const char *const *sources);

/* What the user typed, to begin a message: "fencelock restore", or "fencelockd". */
const char *fl_recovery_command_name(void);

#endif
