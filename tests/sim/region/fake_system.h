/* Replaces system functions with results from the seed: getrandom(2), getpid(2), and the wall
 * clock, which jumps (T8). The linker replaces the real functions. */
#ifndef FL_TESTS_SIM_FAKE_SYSTEM_H
#define FL_TESTS_SIM_FAKE_SYSTEM_H

#include "process.h"

/* Uses this timeline until the next call. Session IDs have numbers from 1 up in `low`, and 1 in
 * `high`. */
void fake_system_begin(struct timeline *time);

/* From now on, the client library reads the clock of this process. */
void fake_system_enter(const struct process *process);

/* Until fake_system_join(), getpid(2) returns another process ID. */
void fake_system_fork(void);
void fake_system_join(void);

#endif
