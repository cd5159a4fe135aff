/* The headers and trailers of a response, and the status of a call that follows from them. A proxy
 * may answer in the server's place, with an error page or a reset. Their codes are gRPC's:
 * https://github.com/grpc/grpc/blob/master/doc/http-grpc-status-mapping.md, and "Errors" in
 * https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md. No I/O. */
#ifndef FL_RPC_RESPONSE_H
#define FL_RPC_RESPONSE_H

#include "base/str.h"
#include "identity/lineage.h"
#include "rpc/status.h"

/* Starts with all zeros. */
struct fl_rpc_response {
    int http_status; /* 0: no headers yet */
    bool has_grpc_type, has_status;
    struct fl_lineage cluster;   /* header fencelock-cluster */
    uint64_t placement_version;  /* header fencelock-placement */
    struct fl_rpc_status status; /* its texts are owned */
};

void fl_rpc_response_add(struct fl_rpc_response *response, struct fl_str name, struct fl_str value);
void fl_rpc_response_deinit(struct fl_rpc_response *response);

/* After a block of headers: the body has no gRPC messages. */
bool fl_rpc_response_is_foreign(const struct fl_rpc_response *response);
/* The status of a stream that ended with the HTTP/2 error `reset_code`. Its message borrows from
 * `response` or `text`. */
struct fl_rpc_status fl_rpc_response_status(const struct fl_rpc_response *response,
                                            uint32_t reset_code, const char *endpoint, char *text,
                                            size_t text_size);

#endif
