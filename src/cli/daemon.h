/* Runs fencelockd as a child process, for CLI commands that have more to do afterwards. */
#ifndef FL_CLI_DAEMON_H
#define FL_CLI_DAEMON_H

#include <sys/types.h>

#include "base/buf.h"

/* Starts fencelockd with the arguments in `first`, followed by those in `rest`. Both lists end with
 * NULL, and `rest` itself may be NULL. The descriptor `output` becomes the child's standard output.
 * The child is terminated when this process ends. Returns the child's PID, or a negative number
 * after printing an error. */
pid_t cli_daemon_start(const char *const *first, const char *const *rest, int output);

/* Like cli_daemon_start(), but starts another process of the CLI itself. */
pid_t cli_self_start(const char *const *first, const char *const *rest, int output);

/* Runs fencelockd with the arguments in `first` and `rest`, and waits for it to exit. Its standard
 * output is appended to `output` with a terminating zero byte, or printed if `output` is NULL.
 * Returns the exit code as a shell would, so CLI_EXIT_NOT_EXECUTABLE or higher means that
 * fencelockd did not start or was killed. The reason for a failure goes to standard error. */
int cli_daemon_run(const char *const *first, const char *const *rest, struct fl_buf *output);
/* Like cli_daemon_run(), but hides the FENCELOCK_ environment variables from fencelockd, which
 * would read them as its own options. */
int cli_daemon_run_without_settings(const char *const *arguments, struct fl_buf *output);
/* The same for cli_daemon_start(). */
pid_t cli_daemon_start_without_settings(const char *const *arguments, int output);

#endif
