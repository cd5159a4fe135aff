/* A wait that lasts longer than one request: a server limits a request to a day, and forgets it
 * with its session. Only for the loop thread. */
#ifndef FL_CLIENT_WAIT_H
#define FL_CLIENT_WAIT_H

#include <stdatomic.h>

#include "client/error_info.h"
#include "net/loop.h"

struct fl_lock;

struct fl_long_wait {
    void (*on_error)(void *ctx, const struct fl_error_info *error);
    uint64_t until_ms; /* UINT64_MAX: no limit */
    struct fl_timer timer;
    bool is_paused;             /* between two requests */
    bool has_reported_stranger; /* WRONG_CLUSTER, which has the code of a cluster that is down */
    int reported_code;
    atomic_bool is_over;
};

/* Before the first request, whose wait_ms it limits. FL_E_NOMEM. */
int fl_wait__begin(struct fl_lock *lock);
/* A wait with newest_only: in a second queue, it would supersede requests that are newer. */
bool fl_wait__queues_once(const struct fl_lock *lock);
/* Calls fl_lock__request() for the first time, now or later. */
void fl_wait__start(struct fl_lock *lock);
/* The request was refused. True: another request follows, after fl_wait__pause(). */
bool fl_wait__continues(struct fl_lock *lock, const struct fl_error_info *error);
/* The refused request has ended. Calls fl_lock__request() later. */
void fl_wait__pause(struct fl_lock *lock);
/* The caller has an answer. */
void fl_wait__end(struct fl_lock *lock);

#endif
