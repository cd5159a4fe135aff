/* `fencelock history --lost`. */
#ifndef FL_CLI_SHOW_LOSSES_H
#define FL_CLI_SHOW_LOSSES_H

#include "cli/cli.h"

/* Counts the losses of the last `within_ms`, and shows the newest `max`. Returns the exit code. */
int cli_show_losses(const struct cli_common *common, const char *prefix, uint64_t within_ms,
                    uint32_t max);

#endif
