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

/* Receives the answer. Calls exactly one of the two functions, once, unless the call ends first;
 * maybe before fl_unary_start() returns. The packed response and the status are borrowed. With
 * `wants_receipt`, the call stays: fl_unary_end() then tells whether the client received the
 * answer. */
struct fl_unary_sink {
    void (*reply)(void *ctx, struct fl_str response, bool wants_receipt);
    void (*fail)(void *ctx, const struct fl_rpc_status *status);
};

/* `message` has the call's request type, and may be freed afterwards; the caller's `peer` must stay
 * valid. NULL: already answered. */
struct fl_unary *fl_unary_start(struct fl_gateway *gateway, enum fl_request_type type,
                                const ProtobufCMessage *message, const struct fl_caller *caller,
                                const struct fl_unary_sink *sink, void *ctx);

enum fl_unary_end {
    FL_UNARY_DELIVERED,    /* the client may have received the answer */
    FL_UNARY_CANCELLED,    /* the client cancelled the call, or its deadline expired */
    FL_UNARY_RESET,        /* as CANCELLED, but DISCONNECTED for a lease that may wait */
    FL_UNARY_DISCONNECTED, /* the connection broke: the client may repeat the request */
};
/* The call ended. If the client did not see the answer, undoes the request (C04, C05): cancels a
 * wait, releases a grant, closes a new session. Some seconds later if the connection broke and the
 * client can repeat the request with the same request_id or lease_id (C02), otherwise at once. */
void fl_unary_end(struct fl_unary *unary, enum fl_unary_end why);

#endif
