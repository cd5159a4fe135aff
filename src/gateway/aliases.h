/* Fields of the API that release a5448a7 had, and that later releases renamed or dropped
 * (CHANGELOG.md). The gateway translates them, so nodes know only today's fields. */
#ifndef FL_GATEWAY_ALIASES_H
#define FL_GATEWAY_ALIASES_H

#include <protobuf-c/protobuf-c.h>

#include "base/arena.h"
#include "gateway/caller.h"

struct fl_gateway;

/* What the response to a request needs. */
struct fl_aliases {
    bool wants_fast_token; /* it asked for FAST, and the cluster has no Redis */
    bool has_waiters_max;
    uint32_t waiters_max;
};

/* Also warns once about release_on_disconnect. */
struct fl_aliases fl_aliases_read(struct fl_gateway *gateway, const struct fl_caller *caller,
                                  const ProtobufCMessage *request);
/* The request without aliases: itself, or a copy in the arena. */
const ProtobufCMessage *fl_aliases_remove(struct fl_arena *arena, const ProtobufCMessage *request);
/* Not for the answer to an acquire, which gateway/answers.c writes with its alias. */
void fl_aliases_add(struct fl_aliases aliases, ProtobufCMessage *response);

/* Whether this client adds `token` and `fast_token`, and so must get only one of them. */
bool fl_aliases_sums_tokens(const char *user_agent);

#endif
