/* Finds an old copy of a node among the endpoints. Such a copy has the cluster's ID, leads its own
 * voters, and calls itself healthy. Only a client that reaches both sides can see the difference.
 */
#ifndef FL_CLI_SHOW_OLD_COPY_H
#define FL_CLI_SHOW_OLD_COPY_H

#include "cli/cli.h"

/* Asks each endpoint for its status. If two of them belong to different histories of one cluster,
 * makes `verdict` (see cli_verdict_json()) critical, and adds a problem that names them. */
void cli_report_old_copy(const struct cli_common *common, json_t *verdict);

#endif
