/* Converts protobuf messages to JSON and back, by their descriptors. Fields have the names of the
 * .proto file (lowerCamelCase is accepted too), and enums the names of their values. Numbers that
 * JavaScript would round are written as strings; numbers and strings are both accepted. */
#ifndef FL_HTTP_JSON_H
#define FL_HTTP_JSON_H

#include <jansson.h>
#include <protobuf-c/protobuf-c.h>

#include "base/arena.h"
#include "gateway/outcome.h"

/* Both return an object, owned by the caller, or NULL and set the outcome. */
json_t *fl_json_parse(struct fl_str text, struct fl_outcome *outcome);
/* "a=1&b=x%2Fy": all values are strings, or lists of them if a key is repeated. */
json_t *fl_json_from_query(struct fl_str query, struct fl_outcome *outcome);

/* Allocated in the arena. NULL: the outcome names the invalid field. */
ProtobufCMessage *fl_json_to_message(const json_t *object, const ProtobufCMessageDescriptor *type,
                                     struct fl_arena *arena, struct fl_outcome *outcome);
/* Owned by the caller. Unset messages and enums are omitted. */
json_t *fl_json_from_message(const ProtobufCMessage *message);

/* Never NULL: escapes invalid UTF-8. */
json_t *fl_json_text(const char *text);
json_t *fl_json_number(uint64_t value);

#endif
