/* SIGINT, SIGTERM and SIGHUP during a placement command.
 *
 * A move that stays open blocks its names, and can leave an election without a leader. So once the
 * driver has begun a change, the first signal only asks it to finish. Any other signal ends the
 * process at once, with a line that says what to run next. That includes each signal during the
 * wait for a lost cluster's locks, after which nothing is installed. */
#ifndef FL_CLI_PLACEMENT_INTERRUPTION_H
#define FL_CLI_PLACEMENT_INTERRUPTION_H

#include "placement/moves/driver.h"

/* Handles the signals from now on, and lets the task's driver see them. */
void cli_interruption_begin(struct fl_placement_task *task);
/* Call this after the driver, and after reporting its error. If a signal has arrived, it now ends
 * the process. */
void cli_interruption_end(bool has_succeeded);

#endif
