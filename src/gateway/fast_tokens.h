/* Without Redis, a request for the fast tier gets a strict lock. Its response then repeats each
 * token in the field `fast_token`, where the client expects it. */
#ifndef FL_GATEWAY_FAST_TOKENS_H
#define FL_GATEWAY_FAST_TOKENS_H

#include <protobuf-c/protobuf-c.h>

struct fl_gateway;

/* Returns whether the request asks for the fast tier, although the gateway has no Redis. */
bool fl_fast_tokens_are_wanted(const struct fl_gateway *gateway, const ProtobufCMessage *request);
/* Copies each token of the response to its `fast_token`. Do not use this for the answer to an
 * acquire: gateway/answers.c writes that field itself. */
void fl_fast_tokens_add(ProtobufCMessage *response);

#endif
