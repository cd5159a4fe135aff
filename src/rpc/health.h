/* grpc.health.v1.Health: Check and Watch.
 * https://github.com/grpc/grpc/blob/master/doc/health-checking.md */
#ifndef FL_RPC_HEALTH_H
#define FL_RPC_HEALTH_H

#include "base/list.h"
#include "rpc/server.h"

struct fl_rpc_health {
    bool is_serving;                     /* for all services */
    bool is_closed;                      /* to new clients */
    const bool *is_stopping;             /* from the server's configuration */
    const struct fl_rpc_method *methods; /* borrowed; their paths contain the service names */
    size_t n_methods;
    struct fl_list watches;
};

void fl_rpc_health_init(struct fl_rpc_health *health, const struct fl_rpc_method *methods,
                        size_t n);
void fl_rpc_health_set(struct fl_rpc_health *health, bool is_serving);

/* The ctx of these methods is a struct fl_rpc_health. */
extern const struct fl_rpc_handler fl_rpc_health_check, fl_rpc_health_watch;

#endif
