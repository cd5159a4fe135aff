/* The standard output of a command. stdio remembers that a write failed, but not why. */
#ifndef FL_BASE_OUTPUT_H
#define FL_BASE_OUTPUT_H

#include <stdbool.h>

/* Use this instead of fflush(stdout). Returns the errno of the first write that failed, or 0. */
int fl_output_flush(void);

/* Flushes, and returns whether output was lost. A reader that has closed its pipe, as `head` does,
 * did not want the rest. */
bool fl_output_is_lost(void);

#endif
