/* Runs fencelockd for a command that continues afterwards. */
#ifndef FL_CLI_CLUSTER_DAEMON_H
#define FL_CLI_CLUSTER_DAEMON_H

#include <sys/types.h>

#include "base/buf.h"

/* Starts fencelockd with the arguments of `first`, then those of `rest`. Both lists end with NULL;
 * `rest` may be NULL. `output` becomes its standard output. It ends with this process. Negative:
 * the error was reported. */
pid_t cli_daemon_start(const char *const *first, const char *const *rest, int output);

/* The same, and waits for its end. Adds its standard output and a zero byte to `output`; NULL:
 * prints it. Returns its exit code as a shell does: from CLI_EXIT_NOT_EXECUTABLE on, it did not run
 * to its end. After a failure, the standard error says why. */
int cli_daemon_run(const char *const *first, const char *const *rest, struct fl_buf *output);
/* The same without the FENCELOCK_ variables, which fencelockd would read as its own options. */
int cli_daemon_run_without_settings(const char *const *arguments, struct fl_buf *output);

#endif
