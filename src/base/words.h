/* Parses text that is stored in the log: lines of words, separated by spaces or tabs. A word that
 * contains these is quoted with "...", in which \ escapes the next character. # starts a comment.
 *
 * All releases must read such text alike, so these rules never change. Files that people write are
 * read by base/text.h. */
#ifndef FL_BASE_WORDS_H
#define FL_BASE_WORDS_H

#include <stddef.h>

#include "base/str.h"

#define FL_WORDS_MAX 70

struct fl_word {
    struct fl_str text;
    bool is_quoted; /* then "*" is not a wildcard */
};

/* Calls `take` with the words of each line that is not empty; they point into `text`, which this
 * changes. `take` returns NULL, or the error ("has no ..."). FL_E_INVALID: `why` (256 bytes) has
 * "line N ...". */
int fl_words_each_line(char *text, size_t len,
                       const char *(*take)(void *ctx, const struct fl_word *words, size_t n),
                       void *ctx, char *why);

#endif
