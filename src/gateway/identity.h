/* Which cluster a gateway serves. A request can name the cluster that it expects, because an
 * address may meanwhile belong to another one (docs/reference/api.md). */
#ifndef FL_GATEWAY_IDENTITY_H
#define FL_GATEWAY_IDENTITY_H

#include "gateway/outcome.h"
#include "identity/lineage.h"

struct fl_gateway;

/* `expected` is the header fencelock-cluster; empty: any cluster. Call it before the check of the
 * credential, which another cluster may not know. False: `outcome` has the error. */
bool fl_gateway_is_expected(const struct fl_gateway *gateway, struct fl_str expected,
                            struct fl_outcome *outcome);
const struct fl_lineage *fl_gateway_lineage(const struct fl_gateway *gateway);

/* Serves CheckCluster, also to callers without a credential. */
extern const struct fl_rpc_handler fl_gateway__check_cluster_handler;
/* A node has reported the ID, the predecessors or a table: updates the headers of responses. */
void fl_gateway__announce(struct fl_gateway *gateway);

#endif
