/* Keeps the consumers of pipelines from seeing the end of their input while they are signalled.
 *
 * Processes get a signal one after another. In `pg_dump | gzip`, pg_dump may die before gzip has
 * its signal. gzip then sees a normal end of input, and writes a valid archive of half the data.
 * No order of signals prevents that in all cases: a parent must come before its children, but
 * `tar -z` is the parent of its gzip. A pipe does not end while anyone has it open for writing, so
 * this process becomes a writer, which never writes, until the last signal is sent. */
#ifndef FL_CLI_RUN_PIPES_H
#define FL_CLI_RUN_PIPES_H

#include <sys/types.h>

/* Holds the standard input of the process open, if it is an unnamed pipe and we may open it. */
void pipes_hold_input(pid_t pid);
/* Closes all pipes that are held. */
void pipes_release(void);

#endif
