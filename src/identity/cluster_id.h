/* Which cluster a gateway serves. Terms and leaders are only comparable within one cluster, and the
 * address of a node may meanwhile belong to another one.
 *
 * ID9  A gateway uses the nodes of one cluster only: that of its configuration or its own node, or
 *      else the first that more than half of its configured nodes belong to. */
#ifndef FL_IDENTITY_CLUSTER_ID_H
#define FL_IDENTITY_CLUSTER_ID_H

#include <stddef.h>
#include <stdint.h>

/* The cluster that more than half of `n_nodes` have reported; 0: none. `reported` has `n` IDs, and
 * 0 for a node that has reported none. */
uint64_t fl_cluster_id_of_majority(const uint64_t *reported, size_t n, size_t n_nodes);

/* Whether a gateway of the cluster `ours` may use a node of the cluster `theirs`; 0: not known yet.
 *   FL_E_BUSY        not before it knows its own cluster
 *   FL_E_WRONG_PEER  never */
int fl_cluster_id_admit(uint64_t ours, uint64_t theirs);

#endif
