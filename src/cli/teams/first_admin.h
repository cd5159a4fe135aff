/* `fencelock init --admin NAME`: creates the cluster, and its first access document. */
#ifndef FL_CLI_TEAMS_FIRST_ADMIN_H
#define FL_CLI_TEAMS_FIRST_ADMIN_H

#include "cli/cli.h"

/* Whether the arguments of `init` have an option of this part. */
bool cli_wants_first_admin(int argc, char **argv);
/* Returns the exit code. */
int cli_init_with_admin(struct cli_common *common, int argc, char **argv);

#endif
