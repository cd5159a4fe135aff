/* Converts a node's reply or push to the client's message, for calls that have a binary encoding.
 * Messages are allocated in the arena. */
#ifndef FL_GATEWAY_ANSWERS_H
#define FL_GATEWAY_ANSWERS_H

#include "base/arena.h"
#include "lock.pb-c.h"
#include "protocol/message.h"

ProtobufCMessage *fl_answer_create_session(struct fl_arena *arena, const struct fl_reply *reply);
ProtobufCMessage *fl_answer_keep_alive(struct fl_arena *arena, const struct fl_reply *reply);

/* What the gateway adds to the answer to an acquire. */
struct fl_acquire_call {
    uint64_t request_id;
    uint64_t wall_ms;      /* the present wall-clock time */
    uint32_t waited_ms;    /* of a lease: before it was sent to this leader */
    bool wants_fast_token; /* gateway/fast_tokens.h */
};

/* The most frequent answers are appended to `out` as bytes: protobuf-c needs several times as long,
 * because it visits each field of a message twice, also the empty ones. */
void fl_answer_acquire(struct fl_buf *out, const struct fl_reply *reply,
                       const struct fl_acquire_call *call);
void fl_answer_release(struct fl_buf *out, const struct fl_reply *reply);

/* For the session stream, after `open` (`reply` has no list) or `resume`. `page`: the requested
 * page. */
Fencelock__V1__OpenSessionResponse__Opened *fl_answer_opened(struct fl_arena *arena,
                                                             struct fl_request_place page,
                                                             const struct fl_reply *reply);
/* Notifications on the session stream. `lost` without a name: the session ended. */
Fencelock__V1__OpenSessionResponse__Lost *fl_answer_lost(struct fl_arena *arena,
                                                         const struct fl_push *push);
Fencelock__V1__OpenSessionResponse__Contended *fl_answer_contended(struct fl_arena *arena,
                                                                   const struct fl_push *push);

#endif
