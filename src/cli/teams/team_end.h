/* `fencelock team end`: ends all sessions and leases of a team. */
#ifndef FL_CLI_TEAMS_TEAM_END_H
#define FL_CLI_TEAMS_TEAM_END_H

#include "cli/cli.h"

struct cli_team_end {
    const char *reason, *by; /* `by` NULL: USER@HOST */
    bool is_confirmed;       /* false: only show how many */
};

/* Returns the exit code. */
int cli_end_team(const struct cli_common *common, const char *name,
                 const struct cli_team_end *options);

#endif
