/* A borrowed string: pointer and length, not terminated. */
#ifndef FL_BASE_STR_H
#define FL_BASE_STR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

struct fl_str {
    const char *data; /* borrowed; may be NULL when len is 0 */
    size_t len;
};

#define FL_STR(literal) ((struct fl_str){(literal), sizeof(literal) - 1})

/* For printf: printf("%.*s", FL_STR_ARGS(s)). */
#define FL_STR_ARGS(s) (int)(s).len, ((s).data != NULL ? (s).data : "")

static inline struct fl_str fl_str_from(const char *text)
{
    return (struct fl_str){text, text != NULL ? strlen(text) : 0};
}

static inline bool fl_str_equal(struct fl_str a, struct fl_str b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.data, b.data, a.len) == 0);
}

/* Byte order; a prefix comes before longer strings. List uses this order. */
int fl_str_compare(struct fl_str a, struct fl_str b);

bool fl_str_has_prefix(struct fl_str s, struct fl_str prefix);
bool fl_str_contains(struct fl_str s, struct fl_str part);

/* Whether `s` is well-formed UTF-8 (Unicode 15, table 3-7): no overlong form, no surrogate, nothing
 * above U+10FFFF. */
bool fl_str_is_utf8(struct fl_str s);

/* Whether `s` contains a control character: U+0000 to U+001F, U+007F to U+009F. `s` must be
 * UTF-8. */
bool fl_str_has_control(struct fl_str s);

/* Writes `s` for a log or a terminal. Replaces bytes that could forge a line or control the
 * terminal with \xNN: control characters, marks that change the direction of text, and invalid
 * UTF-8. Escaping twice changes nothing. Always terminates. Truncates at a whole character and
 * appends "..." when `size` (at least 8) is too small. Returns `out`. */
const char *fl_str_escape(struct fl_str s, char *out, size_t size);

/* For protobuf and JSON, which refuse anything else: `text` if it is UTF-8, otherwise `out` with
 * its escaped form. A message may have been cut within a character, or quote a path or another
 * program. */
const char *fl_str_as_utf8(const char *text, char *out, size_t size);

/* Parses a number up to `max` that consists of decimal digits only. */
bool fl_str_to_number(struct fl_str digits, uint64_t max, uint64_t *ret_number);

/* The value of two hexadecimal digits, or -1. Reads the second character only if the first is a
 * digit. */
int fl_hex_byte(const char *digits);

#endif
