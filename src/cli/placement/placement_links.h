/* Sends the placement driver's requests to the clusters, using libfencelock. A request names the
 * cluster that it is meant for. It goes only to endpoints that have already answered with the
 * cluster's ID. */
#ifndef FL_CLI_PLACEMENT_PLACEMENT_LINKS_H
#define FL_CLI_PLACEMENT_PLACEMENT_LINKS_H

#include "base/error.h"
#include "cli/cli.h"
#include "placement/moves/driver.h"

/* The connections to the clusters, and the context for cli_placement_ops. A cluster whose list of
 * endpoints is empty is reached at the endpoints from the command line. */
struct cli_links {
    const struct cli_common *common;
    /* A linked list with one site for each list of endpoints. This struct owns it. */
    struct cli_site *sites;
};

extern const struct fl_placement_ops cli_placement_ops;

/* Returns a client for `cluster`, which `links` owns. Returns NULL and sets `error` on failure. */
struct fl_client *cli_links_client(struct cli_links *links, const struct fl_placed_cluster *cluster,
                                   struct fl_error_info *error);
/* Decides whether to repeat a failed query that was first sent at `began_ms`, a time from
 * fl_boot_ms(). If a rate limit refused the query, waits until the limit has room again and returns
 * true. Returns false for any other error, and once the command's timeout has passed. */
bool cli_links_await_rate(const struct cli_links *links, uint64_t began_ms,
                          const struct fl_error_info *error);
void cli_links_deinit(struct cli_links *links);

#endif
