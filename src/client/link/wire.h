/* Converts the session's effects to messages of the OpenSession stream, its messages to events, and
 * gRPC statuses to FL_E_* codes. */
#ifndef FL_CLIENT_LINK_WIRE_H
#define FL_CLIENT_LINK_WIRE_H

#include <protobuf-c/protobuf-c.h>

#include "client/rules/session.h"
#include "lock.pb-c.h"
#include "rpc/status.h"

/* A message block for fl_rpc_client_call_send(). NULL: out of memory. */
uint8_t *fl_pack(const ProtobufCMessage *message, size_t *ret_len);
/* NULL: *ret_error is FL_E_NOMEM or FL_E_PROTOCOL. */
void *fl_unpack(const ProtobufCMessageDescriptor *type, const uint8_t *data, size_t len,
                const struct fl_error_info **ret_error);
void fl_unpacked_free(void *message); /* NULL is fine */

/* The pointers in `to` are borrowed from the message. */
void fl_wire_holder(struct fl_holder *to, const Fencelock__V1__Holder *from);
void fl_wire_block(struct fl_holder *to, const Fencelock__V1__Block *from);
/* The optional field `slot` of any message. */
#define FL_WIRE_SLOT(message)                                                                      \
    ((message)->has_slot_case != 0 ? (int32_t)(message)->slot : FL_NO_SLOT)

/* Sets `slot` and `slots` of a member from fl_hold_set_members(). */
void fl_wire_held_slots(struct fl_set_member *to, const Fencelock__V1__HeldLock *from);
/* For a counted lock, a `take` of 0 means one permit. */
static inline uint32_t fl_wire_take(Fencelock__V1__Mode mode, uint32_t take)
{
    return take != 0 ? take : mode == FENCELOCK__V1__MODE__COUNTED;
}

/* An AcquireRequest with room for its names. It borrows from the client's request. */
struct fl_wire_acquire {
    Fencelock__V1__AcquireRequest message;
    Fencelock__V1__AcquireRequest__Part parts[FL_TERMS_PARTS_MAX], *list[FL_TERMS_PARTS_MAX];
};
void fl_wire_acquire(struct fl_wire_acquire *to, const struct fl_client_request *request,
                     uint32_t wait_ms);

/* An AcquireResponse as an event, which borrows from it. `response` may be NULL. FL_E_PROTOCOL. */
int fl_wire_answer(struct fl_session_event *event, const Fencelock__V1__AcquireResponse *response);

struct fl_wire_options {
    const char *name; /* of the client */
    uint32_t ttl_ms, lock_delay_ms;
};

/* As fl_pack(). `effect` is one of FL_SESSION_FX_SEND_*. */
uint8_t *fl_wire_pack(const struct fl_session_effect *effect, const struct fl_wire_options *options,
                      size_t *ret_len);
/* Passes the message to the session as an event. FL_E_PROTOCOL: invalid message; FL_E_NOMEM.
 * Ignores unknown messages of later releases. FL_E_CREDENTIAL: the message refuses a request for
 * the stream's credential, and was not passed on. */
int fl_wire_deliver(struct fl_session *session, uint64_t now_ms, const uint8_t *data, size_t len);
/* Passes on such a message, too. */
int fl_wire_deliver_refusal(struct fl_session *session, uint64_t now_ms, const uint8_t *data,
                            size_t len);

/* Empty if there is no cause. */
const char *fl_wire_cause_text(Fencelock__V1__Cause cause);

/* Fills `error` from the status of a call. */
void fl_wire_error(const struct fl_rpc_status *status, struct fl_error_info *error);

#endif
