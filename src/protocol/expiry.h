/* When the certificates and revocation lists of a process expire: for its status and metrics. */
#ifndef FL_PROTOCOL_EXPIRY_H
#define FL_PROTOCOL_EXPIRY_H

#include "admin.pb-c.h"
#include "base/arena.h"

#define FL_EXPIRIES_MAX 8

struct fl_expiry {
    const char *of;          /* static; as in StatusResponse.Expiry */
    bool is_list;            /* a revocation list in that file */
    int64_t from_s, until_s; /* Unix time; from_s 0: unknown */
};

struct fl_expiry_source {
    /* Returns their number. Any thread may call it. NULL: there are none. */
    size_t (*read)(const void *ctx, struct fl_expiry ret_expiries[FL_EXPIRIES_MAX]);
    const void *ctx;
};

Fencelock__V1__StatusResponse__Expiry **fl_expiries_read(struct fl_expiry_source source,
                                                         struct fl_arena *arena, size_t *ret_n);

#endif
