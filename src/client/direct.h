/* Locks of the fast tier over a direct connection to Redis (fast/fast.h). A client without
 * configured servers requests them from the gateway, with the placement table: Redis grants every
 * name, also one that has moved to another cluster. If the cluster has no Redis, the session
 * acquires a strict lock instead. Only for the loop thread, except init and deinit. */
#ifndef FL_CLIENT_DIRECT_H
#define FL_CLIENT_DIRECT_H

#include "fast/fast.h"

#include <fencelock/fencelock.h>

struct fl_cluster;
struct fl_lock;

/* Set by the application, for all clusters. */
struct fl_direct_options {
    char *servers, *sentinels, *user, *password; /* owned; NULL: not set */
    struct fl_tls *tls;                          /* owned; NULL: see fl_direct.is_secure */
    char *tls_name;                              /* owned; NULL: the host of each address */
};

struct fl_direct {
    bool uses_redis;           /* else the session acquires fast locks */
    bool is_asking;            /* fl_cluster.fast_tier_call runs */
    uint64_t renew_at_ms;      /* request the servers and the table again; UINT64_MAX: never */
    char *servers, *sentinels; /* from the gateway; owned; NULL: those of the options */
    bool is_secure;            /* from the gateway: these servers use TLS */
    struct fl_fast *fast;      /* NULL: not needed yet, or freed */
    char owner[FL_FAST_OWNER_MAX + 1];
    uint64_t last_request;
    struct fl_list waits;     /* of fl_lock.wait: wait for a grant */
    struct fl_list undecided; /* of fl_lock.wait: wait for the gateway's answer */
    void (*stopped)(struct fl_cluster *cluster);
};

/* From `given`, else from FENCELOCK_REDIS and so on. FL_E_NOMEM, FL_E_INVALID. */
int fl_direct_options__init(struct fl_direct_options *options, const struct fl_redis_options *given,
                            struct fl_error_info *error);
void fl_direct_options__deinit(struct fl_direct_options *options);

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
