/* A cluster that was replaced while it was down still finds itself in its placement table. So each
 * node asks the other clusters of that table: before its first grant, and then regularly.
 *
 * Only proof stops a cluster: a known cluster has a newer table without it. Silence does not,
 * because a region that is cut off must keep granting its names. */
#ifndef FL_DAEMON_STANDING_H
#define FL_DAEMON_STANDING_H

#include "gateway/gateway.h"
#include "net/tls.h"
#include "raft/driver.h"

struct fl_standing_check;

/* What the operator demands before the first grant, also at the cost of an outage. */
struct fl_standing_terms {
    bool needs_table;
    /* An answer of the coordinator (in the coordinator: of any other cluster) that is confirmed
     * itself, or answers of all clusters. */
    bool needs_witness;
    bool shows_certificate;           /* client ports refuse it if they trust another CA */
    _Atomic enum fl_witness *witness; /* borrowed; set for the gateway's thread */
};

/* On the driver's loop. All arguments are borrowed. `tls` NULL: without TLS. */
struct fl_standing_check *fl_standing_check_new(struct fl_loop *loop, struct fl_driver *driver,
                                                struct fl_tls *tls, struct fl_standing_terms terms);
void fl_standing_check_free(struct fl_standing_check *check); /* NULL is fine */

#endif
