/* A call with one answer. The gRPC server and the JSON API both use this. */
#ifndef FL_GATEWAY_UNARY_H
#define FL_GATEWAY_UNARY_H

#include <stdbool.h>

#include <protobuf-c/protobuf-c.h>

#include "gateway/caller.h"
#include "protocol/calls.h"
#include "rpc/status.h"

struct fl_gateway;
struct fl_unary;

enum fl_unary_end {
    FL_UNARY_DELIVERED,    /* the connection has the answer, so the client may believe it */
    FL_UNARY_CANCELLED,    /* the client cancelled the call, or its deadline expired */
    FL_UNARY_RESET,        /* as CANCELLED, but DISCONNECTED for a lease that may wait */
    FL_UNARY_DISCONNECTED, /* the connection broke: the client may repeat the request */
};

/* Receives the answer. Calls exactly one of `reply` and `fail`, once, unless the call ends first;
 * maybe before fl_unary_start() returns. The packed response and the status are borrowed, and the
 * call is freed afterwards.
 *
 * `is_grant`: the response has a lock or a new session. If `reply` hands no byte of it to the
 * connection, it returns why, and the request is undone. Nothing undoes it later (G7). */
struct fl_unary_sink {
    enum fl_unary_end (*reply)(void *ctx, struct fl_str response, bool is_grant);
    void (*fail)(void *ctx, const struct fl_rpc_status *status);
    /* Precedes the answer if the call has opened, renewed or closed a session. See
     * fl_conn_keep_session(). */
    void (*keep_session)(void *ctx, uint64_t key, uint32_t ttl_ms);
};

/* `message` has the call's request type, and may be freed afterwards; the caller's `peer` must stay
 * valid. NULL: already answered. */
struct fl_unary *fl_unary_start(struct fl_gateway *gateway, enum fl_request_type type,
                                const ProtobufCMessage *message, const struct fl_caller *caller,
                                const struct fl_unary_sink *sink, void *ctx);

/* The call ended before its answer. Undoes the request (C04, C05): cancels a wait, releases a
 * grant, closes a new session. Some seconds later if the connection broke and the client can repeat
 * the request with the same request_id or lease_id (C02), otherwise at once. */
void fl_unary_end(struct fl_unary *unary, enum fl_unary_end why);

#endif
