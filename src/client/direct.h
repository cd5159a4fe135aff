/* Locks of the fast tier over a direct connection to Redis (fast/fast.h). A client without
 * configured servers requests them from the gateway, with the placement table: Redis grants every
 * name, also one that has moved to another cluster. If the cluster has no Redis, the session
 * acquires a strict lock instead. Only for the loop thread, except init and deinit. */
#ifndef FL_CLIENT_DIRECT_H
#define FL_CLIENT_DIRECT_H

#include "client/direct_check.h"
#include "client/direct_options.h"
#include "fast/fast.h"

#include <fencelock/fencelock.h>

struct fl_cluster;
struct fl_lock;

struct fl_direct {
    bool uses_redis;              /* else the session acquires fast locks */
    struct fl_direct_check check; /* of configured servers */
    bool has_warned_of_servers, has_warned_of_renewal;
    bool is_asking;            /* fl_cluster.fast_tier_call runs */
    uint64_t renew_at_ms;      /* request the servers and the table again; UINT64_MAX: never */
    struct fl_timer ask_timer; /* requests them in the background, while Redis is in use */
    uint64_t next_ask_ms;      /* on the clock of the loop */
    struct fl_tls *system_tls; /* owned; NULL: not needed yet */
    struct fl_fast *fast;      /* NULL: not needed yet, or freed */
    char owner[FL_FAST_OWNER_MAX + 1];
    uint64_t last_request;
    struct fl_list waits;     /* of fl_lock.wait: wait for a grant */
    struct fl_list undecided; /* of fl_lock.wait: wait for the gateway's answer */
    void (*stopped)(struct fl_cluster *cluster);
};

void fl_direct__init(struct fl_direct *direct, const struct fl_direct_options *options,
                     uint64_t seed);
void fl_direct__deinit(struct fl_direct *direct);

/* Calls fl_lock__granted(), fl_lock__refused() or fl_lock__acquire_in_session(), now or later. */
void fl_direct__acquire(struct fl_lock *lock);
void fl_direct__release(struct fl_lock *lock);
/* The lock no longer waits for a grant. */
void fl_direct__forget(struct fl_lock *lock);
/* Why the Redis server of this lock cannot answer; code 0: it can. */
void fl_direct__connection_error(const struct fl_lock *lock, struct fl_error_info *error);
/* Releases all locks, then calls `stopped`. If direct.fast is NULL, there is nothing to stop, and
 * it does not call `stopped`. */
void fl_direct__stop(struct fl_cluster *cluster, void (*stopped)(struct fl_cluster *cluster));

#endif
