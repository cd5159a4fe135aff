/* Packs and unpacks protobuf messages, with checks that protobuf-c does not do.
 *
 * protobuf-c returns strings as C strings, and does not check their encoding: a name with a zero
 * byte would become another, shorter name. So every string field must be UTF-8 without zero bytes,
 * as the protobuf specification requires. */
#ifndef FL_PROTOCOL_WIRE_H
#define FL_PROTOCOL_WIRE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "base/arena.h"
#include "base/wire.h"
#include "core/machine.h"
#include "lock.pb-c.h"

/* Unpacks into the arena. NULL: malformed, or a string is not UTF-8 (then *ret_field is its field,
 * else NULL). */
ProtobufCMessage *fl_wire_unpack(struct fl_arena *arena, const ProtobufCMessageDescriptor *type,
                                 const void *data, size_t len, const char **ret_field);
struct fl_str fl_wire_packed(struct fl_arena *arena, const ProtobufCMessage *message);
/* Appends the packed message. */
void fl_wire_put_fields(struct fl_buf *buf, const ProtobufCMessage *message);

/* Allocates a message of TYPE in the arena, and initializes it. */
#define FL_WIRE_NEW(arena, var, TYPE, INIT)                                                        \
    Fencelock__V1__##TYPE *var = fl_arena_alloc((arena), sizeof *var);                             \
    *var = (Fencelock__V1__##TYPE)FENCELOCK__V1__##INIT##__INIT

/* Copies `has_slot` and `slot` into a message. `CASE` is the message's name in its constants. */
#define FL_WIRE_SLOT(message, CASE, from)                                                          \
    do {                                                                                           \
        if ((from)->has_slot) {                                                                    \
            (message)->has_slot_case = FENCELOCK__V1__##CASE##__HAS_SLOT_SLOT;                     \
            (message)->slot = (from)->slot;                                                        \
        }                                                                                          \
    } while (0)

/* Convert types of core/types.h. */
char *fl_wire_session(struct fl_arena *arena, struct fl_session_id id);
_Static_assert((int)FL_MODE_NONE == FENCELOCK__V1__MODE__MODE_UNSPECIFIED &&
                   (int)FL_MODE_EXCLUSIVE == FENCELOCK__V1__MODE__EXCLUSIVE &&
                   (int)FL_MODE_SHARED == FENCELOCK__V1__MODE__SHARED &&
                   (int)FL_MODE_COUNTED == FENCELOCK__V1__MODE__COUNTED,
               "modes have the same numbers in both");
static inline Fencelock__V1__Mode fl_wire_mode(enum fl_mode mode)
{
    return (Fencelock__V1__Mode)mode;
}
Fencelock__V1__Cause fl_wire_cause(enum fl_cause cause);

#endif
