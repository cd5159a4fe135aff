/* Tells the operator which names a move has left at their old cluster, and who holds them. */
#ifndef FL_CLI_PLACEMENT_STAYED_H
#define FL_CLI_PLACEMENT_STAYED_H

#include "base/error.h"
#include "cli/cli.h"
#include "placement/placement.h"

/* An object with the `count` of these names, and the first of them in `names`. NULL: there is
 * nothing to report. */
json_t *cli_stayed_read(const struct cli_common *common, const struct fl_placement *table);
/* Prints that object, and the next step. */
void cli_stayed_print(const json_t *stayed);

#endif
