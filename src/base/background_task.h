/* Work that a file system may block forever. It runs on its own thread, and neither its owner,
 * exit() nor a forked child waits for it. So the thread must not share data with others. */
#ifndef FL_BASE_BACKGROUND_TASK_H
#define FL_BASE_BACKGROUND_TASK_H

#include <pthread.h>
#include <stdbool.h>

struct fl_background_task {
    void (*work)(struct fl_background_task *task); /* on its thread */
    /* Called by the last user: the thread, or the owner in fl_background_task_abandon(). */
    void (*free)(struct fl_background_task *task);
    pthread_t thread;
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    bool is_finished, is_left, was_awaited;
};

/* Set both functions first. FL_E_NOMEM: no thread; FL_E_LIMITED: too many threads are blocked. Call
 * fl_background_task_abandon() after an error, too. */
int fl_background_task_start(struct fl_background_task *task);
/* For work that is usually fast. The first call waits for it until it has been blocked for 50 ms.
 * Later calls do not wait. True: the work is finished. */
bool fl_background_task_wait(struct fl_background_task *task);
/* Like fl_background_task_wait(), but never waits. */
bool fl_background_task_is_finished(struct fl_background_task *task);
/* The owner must not use `task` any more. */
void fl_background_task_abandon(struct fl_background_task *task);

#endif
