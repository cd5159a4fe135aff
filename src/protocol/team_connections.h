/* FL_REQ_REPORT_CONNECTIONS: the connections of each team at one gateway. The report begins with a
 * byte that says whether the gateway runs in a node's process. The teams follow, in any order. */
#ifndef FL_PROTOCOL_TEAM_CONNECTIONS_H
#define FL_PROTOCOL_TEAM_CONNECTIONS_H

#include "base/buf.h"
#include "core/types.h"

struct fl_team_connections {
    struct fl_str identity;
    uint64_t n, bytes;
    bool lacks_descriptors, lacks_memory; /* it has used up its share of them */
};

static inline void fl_team_connections_put(struct fl_buf *out,
                                           const struct fl_team_connections *team)
{
    fl_buf_put_str(out, team->identity);
    fl_buf_put_varint(out, team->n);
    fl_buf_put_varint(out, team->bytes);
    fl_buf_put_u8(out, team->lacks_descriptors);
    fl_buf_put_u8(out, team->lacks_memory);
}

/* The identity points into the reader's data. False: the report has ended, or is invalid. */
static inline bool fl_team_connections_read(struct fl_reader *r,
                                            struct fl_team_connections *ret_team)
{
    ret_team->identity = fl_reader_str(r, FL_IDENTITY_MAX);
    ret_team->n = fl_reader_varint(r);
    ret_team->bytes = fl_reader_varint(r);
    ret_team->lacks_descriptors = fl_reader_u8(r) != 0;
    ret_team->lacks_memory = fl_reader_u8(r) != 0;
    return !fl_reader_failed(r);
}

#endif
