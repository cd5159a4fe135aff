/* Simulates rpc/channel.h: calls to one of several endpoints, which may expect a certain cluster.
 * Each call has its own connection. No callback runs within these functions. */
#ifndef FL_TESTS_SIM_CHANNEL_H
#define FL_TESTS_SIM_CHANNEL_H

#include <protobuf-c/protobuf-c.h>

#include "gateway_host.h"

#define CHANNEL_ENDPOINTS_MAX 16

struct channel {
    /* The owner sets these. The callbacks may be NULL. */
    struct net *net;
    struct process *process;
    uint64_t (*expected_cluster)(struct channel *channel); /* 0: any */
    bool (*accepts_cluster)(struct channel *channel, const struct fl_lineage *cluster,
                            uint64_t placement_version);

    struct gateway_host *hosts[CHANNEL_ENDPOINTS_MAX];
    unsigned n, at;
};

struct channel_call {
    struct channel *channel;
    void (*on_message)(struct channel_call *call, const uint8_t *data, size_t len);
    void (*on_done)(struct channel_call *call, const struct fl_rpc_status *status);
    bool reads_table; /* any cluster may answer */

    struct gateway_host *host; /* NULL: all endpoints have refused the connection */
    struct conn *conn;         /* NULL: none */
    struct alarm timeout;
    struct gateway_host_headers headers;
    bool has_new_headers, is_at_stranger;
};

void channel_set_endpoints(struct channel *channel, struct fl_str endpoints);
/* Later calls go to the next endpoint. */
void channel_switch_endpoint(struct channel *channel);
/* The same, unless the channel has left the endpoint of this call already. */
void channel_leave_endpoint(struct channel_call *call);

/* The callbacks may be NULL. */
void channel_call_init(struct channel_call *call, struct channel *channel,
                       void (*on_message)(struct channel_call *, const uint8_t *, size_t),
                       void (*on_done)(struct channel_call *, const struct fl_rpc_status *));
/* Starts a stream, after it has cancelled the previous call. `timeout_ms` 0: none. */
void channel_open(struct channel_call *call, const char *path, uint32_t timeout_ms);
/* RPC_MESSAGE or RPC_HALF_CLOSE. */
void channel_say(struct channel_call *call, enum rpc_word word, const void *data, size_t len);
void channel_unary(struct channel_call *call, const char *path, const ProtobufCMessage *request,
                   uint32_t timeout_ms);
/* Data on its way is lost, and no callback follows. */
void channel_cancel(struct channel_call *call);

#endif
