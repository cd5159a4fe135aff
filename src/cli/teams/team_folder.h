/* The folder of `fencelock team add --folder`, with all that an application needs to connect: the
 * CA, the secret, and its settings as variables and as a client.conf. */
#ifndef FL_CLI_TEAMS_TEAM_FOLDER_H
#define FL_CLI_TEAMS_TEAM_FOLDER_H

#include "cli/teams/secret.h"

struct cli_team_folder {
    const char *path;        /* NULL: no folder */
    const char *deployed_at; /* its path on the application's machine; NULL: the same as here */
};

/* Returns what is wrong with the two options, or NULL. */
const char *cli_team_folder_fault(const struct cli_team_folder *folder);
/* Creates the folder, with the endpoints and the CA that this command uses. False: an error was
 * printed, and no new folder is left. */
bool cli_team_folder_create(const struct cli_team_folder *folder, const struct cli_common *common,
                            const struct cli_secret *secret);
void cli_team_folder_remove(const struct cli_team_folder *folder);

#endif
