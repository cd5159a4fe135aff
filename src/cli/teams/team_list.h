/* `fencelock team ls`: what each team uses, beside its limits and secrets. */
#ifndef FL_CLI_TEAMS_TEAM_LIST_H
#define FL_CLI_TEAMS_TEAM_LIST_H

#include "cli/cli.h"

/* `name` NULL: all teams. Returns the exit code. */
int cli_list_teams(const struct cli_common *common, const char *name);

#endif
