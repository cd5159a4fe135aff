/* The requests of the placement driver, over libfencelock. A request that expects a cluster names
 * it. Release 0.1.0 ignores that, so it also uses only endpoints that have answered with its ID. */
#ifndef FL_CLI_PLACEMENT_PLACEMENT_LINKS_H
#define FL_CLI_PLACEMENT_PLACEMENT_LINKS_H

#include "base/error.h"
#include "cli/cli.h"
#include "placement/moves/driver.h"

/* The context of cli_placement_ops. Empty endpoints are those of the command line. */
struct cli_links {
    const struct cli_common *common;
    struct cli_site *sites; /* owned; one for each list of endpoints */
};

extern const struct fl_placement_ops cli_placement_ops;

/* Borrowed from the links. NULL: see the error. */
struct fl_client *cli_links_client(struct cli_links *links, const struct fl_placed_cluster *cluster,
                                   struct fl_error_info *error);
/* Call after a query failed that was first sent at `began_ms`, by fl_boot_ms(). True: a rate limit
 * refused it, and has room now, so send it again. False: another error, or the timeout is over. */
bool cli_links_await_rate(const struct cli_links *links, uint64_t began_ms,
                          const struct fl_error_info *error);
void cli_links_deinit(struct cli_links *links);

#endif
