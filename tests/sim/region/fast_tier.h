/* A region with Redis. Its clients take fast locks: on streams, directly, and with unary calls.
 * Checks the promise of docs/guide/fast-tier.md: while a client relies on a lock, Redis has its
 * key, and keeps it for the rest of the lease and the lock delay. So nobody else can have the lock.
 */
#ifndef FL_TESTS_SIM_FAST_TIER_H
#define FL_TESTS_SIM_FAST_TIER_H

#include "fast/config.h"
#include "fast_caller.h"
#include "redis.h"
#include "region.h"

#define FAST_CALLERS 2

struct fast_tier {
    struct region *region;
    struct redis servers[REDIS_SERVERS_MAX];
    unsigned n_servers;
    char addresses[32];
    struct fl_fast_config config;
    struct fast_caller callers[FAST_CALLERS];
    bool has_failovers;
    uint64_t lost_us; /* when Redis last lost data; 0: never */
};

/* Runs the whole seed: faults; a rolling restart, which must cost no lock; a failover, after which
 * released locks must become free; an empty Redis, of which all holders must learn; a gateway with
 * a wrong setting; a crash of all clients, whose locks must end with their sessions. */
void fast_tier_play(struct world *world);
/* A phase of it: waiters are served in order, and at once. */
void fast_tier_check_queue(struct fast_tier *tier);
void fast_tier_free(struct fast_tier *tier);
/* After anything that changes Redis, or what a client relies on. NULL is fine. */
void fast_tier_check(struct fast_tier *tier);

#endif
