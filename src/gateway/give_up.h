/* Tells the nodes that a client gives a lock up, so that they list its release as a loss. This is
 * a request of its own, because nodes up to 0.9.0 would refuse a release with a further field. They
 * refuse this report instead, and nothing waits for its answer. */
#ifndef FL_GATEWAY_GIVE_UP_H
#define FL_GATEWAY_GIVE_UP_H

#include "gateway/router.h"

/* Call before `release` is sent. `why` is an OpenSessionRequest.GiveUp. */
void fl_give_up_report(struct fl_router *router, uint64_t now_ms, const struct fl_request *release,
                       uint32_t why);

#endif
