/* The changes that `fencelock team` makes in the access document. Each is a cli_edit, whose context
 * is a struct cli_team_edit. */
#ifndef FL_CLI_TEAMS_TEAM_EDITS_H
#define FL_CLI_TEAMS_TEAM_EDITS_H

#include "cli/teams/change.h"

#define CLI_TEAM_PREFIXES_MAX 64

struct cli_team_edit {
    struct fl_str who; /* empty: the default limits */
    uint8_t rights;
    struct fl_str prefixes[CLI_TEAM_PREFIXES_MAX];
    size_t n_prefixes;
    bool has_default_prefix;
    struct cli_new_limit {
        enum { LIMIT_KEPT, LIMIT_SET, LIMIT_REMOVED } change;
        uint64_t value;
    } limits[FL_TEAM_LIMITS];
    const struct cli_secret *secret; /* to add, or NULL */
    const char *secret_id;           /* to remove; NULL: the whole team */
    /* The result: a pattern gives all rights to the team that was added, or some to the team that
     * was removed. */
    bool has_more_rights;
};

cli_edit cli_add_team;
cli_edit cli_change_team; /* sets its limits, or adds a secret */
cli_edit cli_remove_team;

#endif
