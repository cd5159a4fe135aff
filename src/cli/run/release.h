#ifndef FL_CLI_RUN_RELEASE_H
#define FL_CLI_RUN_RELEASE_H

#include "cli/cli.h"

/* `fencelock release FILE`. Creates common->client if it needs one. Returns the exit code. */
int cli_release_file(struct cli_common *common, const char *path);

#endif
