/* Tells the nodes that a client is giving up a lock, so that they record its release as a loss. The
 * report is a separate request to each node, and nothing waits for its answer. */
#ifndef FL_GATEWAY_GIVE_UP_H
#define FL_GATEWAY_GIVE_UP_H

#include "gateway/router.h"

/* Reports to all nodes that the client gives up the lock in `release`. Call this before the release
 * itself is sent. `why` is a value of OpenSessionRequest.GiveUp. */
void fl_give_up_report(struct fl_router *router, uint64_t now_ms, const struct fl_request *release,
                       uint32_t why);

#endif
