/* Parses values as people type them in files, in environment variables and on the command line.
 * None of these functions allocates memory.
 *
 * A "fault" is an error and a "doubt" is a warning. Each is returned as the rest of a sentence,
 * such as "has a no-break space: ...", or as NULL if there is none. It never contains the value,
 * which may be a secret. */
#ifndef FL_BASE_VALUE_H
#define FL_BASE_VALUE_H

#include "base/str.h"

#define FL_BLANKS " \t\r\n\v\f"
/* The longest path that a user may configure. The system allows 4,095 bytes, and we need room to
 * append the names of our files to a directory. */
#define FL_PATH_BYTES_MAX 4000

#define FL_VALUE_NOT_TEXT "is not UTF-8 text: save the file as UTF-8"

bool fl_is_blank(char c);
bool fl_value_is_ascii(struct fl_str text);
/* Whether `text` is valid UTF-8 without a zero byte. */
bool fl_value_is_text(struct fl_str text);
/* Returns `text` without a leading byte order mark, and without blanks or line ends on either
 * side. */
struct fl_str fl_value_trim(struct fl_str text);
/* Returns `text` without the trailing line ends that `echo` and editors add. Use it for values in
 * which blanks are significant. */
struct fl_str fl_value_chomp(struct fl_str text);
/* Whether `text` is one of the space-separated `words`, such as "yes true". Letter case is ignored,
 * and - and _ are treated as equal. */
bool fl_value_is(struct fl_str text, const char *words);

/* Returns an error text if `text` has a Unicode character that is invisible, or that looks like a
 * blank or a quote. Otherwise it returns NULL. It is for prefixes and identities, where such a
 * character would silently keep a rule from matching. */
const char *fl_value_lookalike_fault(struct fl_str text);

/* Parses yes, true, on or 1 as true, and no, false, off or 0 as false. Returns false for any other
 * text. */
bool fl_value_bool(struct fl_str text, bool *ret_value);
/* Parses a duration such as "500ms", "1.5m", "1h30m" or "2 days". A number without a unit is
 * multiplied by `bare_ms`. Returns false if the text is invalid. */
bool fl_value_time(struct fl_str text, uint64_t bare_ms, uint64_t *ret_ms);
/* Whether `text` is a number without a unit, other than 0. */
bool fl_value_lacks_unit(struct fl_str text);
/* Parses a size such as "2GiB" or "64M" (both binary), "1.5 GB" (decimal), or a plain number of
 * bytes. Returns false if the text is invalid. */
bool fl_value_size(struct fl_str text, uint64_t *ret_bytes);
/* Returns the path without trailing slashes. */
struct fl_str fl_value_path(struct fl_str path);

/* Removes the optional * from the end of a prefix of lock names. Returns an error text if the
 * prefix is invalid, or else NULL. */
const char *fl_value_prefix(struct fl_str *prefix);
/* Returns a warning if the prefix seems to contain a pattern, a list or a comment, because its
 * characters are all matched literally. Otherwise it returns NULL. */
const char *fl_value_prefix_doubt(struct fl_str prefix);

/* Returns the length of the quoted string at the start of `text`, including its quotes. Returns 0
 * if there is none, or if it is not closed. A backslash escapes the next character in double
 * quotes, but not in single quotes. */
size_t fl_value_quoted_len(const char *text);
/* Writes the content of the quoted string at the start of `text` to `out`, without a zero byte, and
 * returns its length. `out` may be the same as `text`. */
size_t fl_value_unquote(const char *text, char *out);
/* Removes quotes that enclose all of `text`, and returns false if there are none. */
bool fl_value_unquote_whole(char *text);

/* Returns the next item of a list that is separated by commas or blanks, or NULL at the end. It
 * removes the item's quotes, and edits the list in place. With `has_pairs`, "a = b" is read as the
 * single item "a=b". */
char *fl_value_next_item(char **list, bool has_pairs);

/* Whether the environment entry "NAME=VALUE" is one that Kubernetes sets automatically for a
 * Service, as it would for a Service named fencelock-redis. */
bool fl_value_is_service_link(const char *variable);
/* Whether `typed` is probably a misspelling of the setting `name`. */
bool fl_value_resembles(struct fl_str typed, const char *name);

#endif
