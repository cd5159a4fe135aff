/* Helpers for a library inside another program's process: threads, cancellation, forks,
 * descriptors. */
#ifndef FL_BASE_PROCESS_H
#define FL_BASE_PROCESS_H

#include <pthread.h>
#include <stdbool.h>

/* Starts a thread that handles only signals from its own faults. All others go to the application's
 * threads. FL_E_NOMEM. */
int fl_thread_start(pthread_t *ret_thread, void *(*run)(void *), void *arg);
/* The same with a small stack, for a thread that only writes output. A whole stack counts against
 * `ulimit -d`, even after its thread has ended, and the default is usually 8 MiB. */
int fl_thread_start_small(pthread_t *ret_thread, void *(*run)(void *), void *arg);

/* Inside a block that starts with FL_NOT_CANCELLED, pthread_cancel() does not end the calling
 * thread, which could leave a mutex locked. The cancellation takes effect later. */
#define FL_NOT_CANCELLED                                                                           \
    __attribute__((cleanup(fl_cancel_restore), unused)) int fl_cancel_state = fl_cancel_disable()
int fl_cancel_disable(void);
void fl_cancel_restore(const int *state);

/* A different number in each forked child. Only reads memory. */
unsigned fl_process_generation(void);
/* For a handler of exit(): invalidates all existing objects, as a fork does in the child. */
void fl_process_begin_exit(void);
/* Whether exit() has invalidated the objects, and not a fork. Only reads memory. */
bool fl_process_is_exiting(void);

/* Opens /dev/null for each closed descriptor from 0 to 2. Otherwise the next socket could get such
 * a number, and receive what the process prints. */
void fl_open_standard_descriptors(void);
/* For a forked child: closes all descriptors above 2 that are not among the `n` of `kept`. */
void fl_close_other_descriptors(const int *kept, size_t n);

#endif
