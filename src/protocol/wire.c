#include "protocol/wire.h"

#include <string.h>

/* Our messages have at most three levels. */
#define DEPTH_MAX 8

/* Returns the field of the first invalid string; NULL: none. Ignores malformed data, which
 * unpacking detects. */
static const char *find_fault(const ProtobufCMessageDescriptor *type, const void *data, size_t len,
                              unsigned depth);

static const char *field_fault(const ProtobufCFieldDescriptor *field, struct fl_str value,
                               unsigned depth)
{
    if (field == NULL)
        return NULL;
    if (field->type == PROTOBUF_C_TYPE_STRING) {
        bool has_zero = value.len > 0 && memchr(value.data, 0, value.len) != NULL;

        return has_zero || !fl_str_is_utf8(value) ? field->name : NULL;
    }
    if (field->type == PROTOBUF_C_TYPE_MESSAGE && depth < DEPTH_MAX)
        return find_fault(field->descriptor, value.data, value.len, depth + 1);
    return NULL;
}

static const char *find_fault(const ProtobufCMessageDescriptor *type, const void *data, size_t len,
                              unsigned depth)
{
    struct fl_reader r = fl_reader_from(data, len);
    const char *fault = NULL;
    struct fl_wire_field f;

    while (fault == NULL && fl_wire_next(&r, &f)) {
        if (f.bytes.data != NULL)
            fault = field_fault(protobuf_c_message_descriptor_get_field(type, f.number), f.bytes,
                                depth);
    }
    return fault;
}

static void *alloc_in_arena(void *arena, size_t size)
{
    return fl_arena_alloc(arena, size);
}

static void free_with_arena(void *arena, void *memory)
{
    (void)arena;
    (void)memory;
}

ProtobufCMessage *fl_wire_unpack(struct fl_arena *arena, const ProtobufCMessageDescriptor *type,
                                 const void *data, size_t len, const char **ret_field)
{
    ProtobufCAllocator allocator = {alloc_in_arena, free_with_arena, arena};

    *ret_field = find_fault(type, data, len, 0);
    if (*ret_field != NULL)
        return NULL;
    return protobuf_c_message_unpack(type, &allocator, len, data);
}

struct fl_str fl_wire_packed(struct fl_arena *arena, const ProtobufCMessage *message)
{
    size_t len = protobuf_c_message_get_packed_size(message);
    uint8_t *bytes = fl_arena_alloc(arena, len);

    protobuf_c_message_pack(message, bytes);
    return (struct fl_str){(const char *)bytes, len};
}

void fl_wire_put_fields(struct fl_buf *buf, const ProtobufCMessage *message)
{
    uint8_t *room = fl_buf_reserve(buf, protobuf_c_message_get_packed_size(message));

    fl_buf_commit(buf, protobuf_c_message_pack(message, room));
}

char *fl_wire_session(struct fl_arena *arena, struct fl_session_id id)
{
    char *text = fl_arena_alloc(arena, FL_SESSION_ID_TEXT_SIZE);

    fl_session_id_format(id, text);
    return text;
}

Fencelock__V1__Cause fl_wire_cause(enum fl_cause cause)
{
    switch (cause) {
    case FL_CAUSE_RELEASED:
        return FENCELOCK__V1__CAUSE__RELEASED;
    case FL_CAUSE_ABANDONED:
    case FL_CAUSE_CANCELLED:
        return FENCELOCK__V1__CAUSE__CANCELLED;
    case FL_CAUSE_TIMED_OUT:
        return FENCELOCK__V1__CAUSE__TIMED_OUT;
    case FL_CAUSE_CLOSED:
        return FENCELOCK__V1__CAUSE__SESSION_CLOSED;
    case FL_CAUSE_EXPIRED:
        return FENCELOCK__V1__CAUSE__SESSION_EXPIRED;
    case FL_CAUSE_ENDED:
        return FENCELOCK__V1__CAUSE__SESSION_ENDED;
    case FL_CAUSE_FORCED:
        return FENCELOCK__V1__CAUSE__FORCE_RELEASED;
    case FL_CAUSE_SUPERSEDED:
        return FENCELOCK__V1__CAUSE__SUPERSEDED;
    case FL_CAUSE_FORGOTTEN:
        return FENCELOCK__V1__CAUSE__FORGOTTEN;
    case FL_CAUSE_DENIED: /* only for waits, which have their own answer */
    case FL_CAUSE_NONE:
        break;
    }
    return FENCELOCK__V1__CAUSE__CAUSE_UNSPECIFIED;
}
