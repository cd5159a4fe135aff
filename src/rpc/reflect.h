/* Server reflection v1 and v1alpha, which have the same encoding: lists the services and their
 * protobuf descriptors, for tools like grpcurl.
 * https://github.com/grpc/grpc/blob/master/doc/server-reflection.md */
#ifndef FL_RPC_REFLECT_H
#define FL_RPC_REFLECT_H

#include "rpc/server.h"

struct fl_rpc_reflection {
    struct fl_str descriptors;            /* a FileDescriptorSet */
    const struct fl_rpc_method **methods; /* sorted by path */
    size_t n_methods;
};

/* The ctx of these methods is a struct fl_rpc_reflection. */
extern const struct fl_rpc_handler fl_rpc_reflect;

#endif
