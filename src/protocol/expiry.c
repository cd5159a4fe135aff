#include "protocol/expiry.h"

#include "protocol/wire.h"

Fencelock__V1__StatusResponse__Expiry **fl_expiries_read(struct fl_expiry_source source,
                                                         struct fl_arena *arena, size_t *ret_n)
{
    Fencelock__V1__StatusResponse__Expiry **messages = NULL;
    struct fl_expiry expiries[FL_EXPIRIES_MAX];
    size_t n = source.read != NULL ? source.read(source.ctx, expiries) : 0;

    for (size_t i = 0; i < n; i++) {
        FL_WIRE_NEW(arena, message, StatusResponse__Expiry, STATUS_RESPONSE__EXPIRY);

        message->of = (char *)expiries[i].of;
        message->revocation_list = expiries[i].is_list;
        message->from_s = (uint64_t)expiries[i].from_s;
        message->until_s = (uint64_t)expiries[i].until_s;
        messages = fl_arena_grow(arena, messages, i);
        messages[i] = message;
    }
    *ret_n = n;
    return messages;
}
