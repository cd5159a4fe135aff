/* Durations in messages and tables. */
#ifndef FL_BASE_DURATION_H
#define FL_BASE_DURATION_H

#include <stdint.h>

#define FL_DURATION_TEXT_SIZE 32

/* "2 d 3 h", "12 s" or "340 ms", rounded down. `out` has FL_DURATION_TEXT_SIZE bytes; returns it.
 */
const char *fl_duration_format(uint64_t ms, char *out);

#endif
