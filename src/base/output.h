/* Tracks write errors on a command's standard output. stdio remembers that a write failed, but not
 * why. */
#ifndef FL_BASE_OUTPUT_H
#define FL_BASE_OUTPUT_H

/* Use this instead of fflush(stdout). Returns the errno of the first write that failed, or 0. */
int fl_output_flush(void);

/* Flushes stdout, and returns whether a write has failed. A broken pipe does not count, because a
 * reader that closes its pipe, as `head` does, does not want the rest. */
bool fl_output_is_lost(void);

#endif
