/* Values as people type them: in files, variables and on the command line. Allocates nothing.
 *
 * A "fault" or "doubt" is the rest of a sentence ("has a no-break space: ..."), or NULL for none.
 * It never contains the value, which may be a secret. */
#ifndef FL_BASE_VALUE_H
#define FL_BASE_VALUE_H

#include "base/str.h"

#define FL_BLANKS " \t\r\n\v\f"
/* The system allows 4,095 bytes, which must include the names of our files in a directory. */
#define FL_PATH_BYTES_MAX 4000

bool fl_is_blank(char c);
/* Without a byte order mark, and without blanks and line ends on both sides. */
struct fl_str fl_value_trim(struct fl_str text);
/* Without the line ends that `echo` and editors add. For values in which blanks count. */
struct fl_str fl_value_chomp(struct fl_str text);
/* Whether `text` is one of `words` ("yes true"), in any letter case; - and _ are the same. */
bool fl_value_is(struct fl_str text, const char *words);

/* For the content of a file: UTF-16 or binary data. */
const char *fl_value_encoding_fault(struct fl_str text);
/* Characters that only look like a blank, a quote, or nothing. */
const char *fl_value_lookalike_fault(struct fl_str text);

/* yes, true, on, 1; no, false, off, 0. */
bool fl_value_bool(struct fl_str text, bool *ret_value);
/* "500ms", "1.5m", "1h30m", "2 days". A bare number counts in `bare_ms`. */
bool fl_value_time(struct fl_str text, uint64_t bare_ms, uint64_t *ret_ms);
/* "2GiB", "64M" (both binary), "1.5 GB" (decimal), or bytes. */
bool fl_value_size(struct fl_str text, uint64_t *ret_bytes);
/* Without final slashes. */
struct fl_str fl_value_path(struct fl_str path);

/* Removes the optional last star of a prefix. Returns the fault. */
const char *fl_value_prefix(struct fl_str *prefix);
/* Signs of a pattern, list or comment in a prefix, where they are plain characters. */
const char *fl_value_prefix_doubt(struct fl_str prefix);

/* The length of the quoted part at the start of `text`, with its quotes; 0: none, or not closed.
 * In "...", \ escapes the next character; in '...', nothing does. */
size_t fl_value_quoted_len(const char *text);
/* Writes the content of that part, unterminated, and returns its length. `out` may be `text`. */
size_t fl_value_unquote(const char *text, char *out);
/* Removes quotes that enclose all of `text`. False: there are none. */
bool fl_value_unquote_whole(char *text);

/* Cuts the next item from a list with commas or blanks, and removes its quotes. `has_pairs`: "a =
 * b" is the item "a=b". NULL: no more. */
char *fl_value_next_item(char **list, bool has_pairs);

/* Whether "NAME=VALUE" is what Kubernetes sets for a service, such as fencelock-redis. */
bool fl_value_is_service_link(const char *variable);
/* Whether `typed` is probably a mistake for the name of a setting. */
bool fl_value_resembles(struct fl_str typed, const char *name);

#endif
