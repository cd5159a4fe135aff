/* Warns of a `peer` list that changes of the members have outdated. A running process follows those
 * changes, so the list fails only later: at a gateway's next start, or when a node loses its disk.
 */
#ifndef FL_DAEMON_PEER_LIST_H
#define FL_DAEMON_PEER_LIST_H

#include "daemon/options.h"

/* The peers of `members` are the cluster's present members. */
void fl_peer_list_review(const struct fl_options *options, const struct fl_options *members);
/* For a separate gateway that has not found its cluster some time after its start. */
void fl_peer_list_explain_search(const struct fl_options *options);

#endif
