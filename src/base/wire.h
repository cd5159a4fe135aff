/* The wire format of Protobuf, for messages that are not unpacked or have no generated code:
 * https://protobuf.dev/programming-guides/encoding/ */
#ifndef FL_BASE_WIRE_H
#define FL_BASE_WIRE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"

struct fl_wire_field {
    unsigned number;
    uint64_t value;      /* varint and fixed fields */
    struct fl_str bytes; /* length-delimited fields; borrowed */
};

/* Reads the next field; false at the end, or at malformed bytes (then r->failed is set). */
bool fl_wire_next(struct fl_reader *r, struct fl_wire_field *ret_field);
/* The last length-delimited field with that number, or an empty string with NULL data. */
struct fl_str fl_wire_find(struct fl_str message, unsigned number);
/* The value of a numeric field; 0 when it is missing. */
uint64_t fl_wire_number(struct fl_str message, unsigned number);
/* Whether the message contains only this length-delimited field; `ret_inner` is its content. */
bool fl_wire_is_only(struct fl_str message, unsigned number, struct fl_str *ret_inner);

void fl_wire_put_varint(struct fl_buf *buf, unsigned number, uint64_t value);
/* Leaves out a 0, as proto3 does for a field that is not optional. */
void fl_wire_put_nonzero(struct fl_buf *buf, unsigned number, uint64_t value);
/* Starts a field that is a message. After its fields, pass the result to fl_wire_end(). */
size_t fl_wire_begin(struct fl_buf *buf, unsigned number);
void fl_wire_end(struct fl_buf *buf, size_t begin);
void fl_wire_put_bytes(struct fl_buf *buf, unsigned number, struct fl_str bytes);

#endif
