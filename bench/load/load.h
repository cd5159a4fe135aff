/* What the load generator (load.c) and its tiers tell each other. */
#ifndef BENCH_LOAD_H
#define BENCH_LOAD_H

#include "base/str.h"
#include "net/loop.h"
#include "net/tls/tls.h"

#define LOAD_NAME_BYTES    60
#define LOAD_NUMBER_DIGITS 11 /* at the end of a name */
#define LOAD_SET_NAMES     8
#define LOAD_TIMEOUT_MS    30000u

/* One instance of a service: the beginning of a tier's own structure. */
struct load_instance {
    void *connection;
    unsigned number;
    uint32_t ttl_ms;
    uint64_t retry_at_us;                                  /* as its last refusal said */
    char prefix[LOAD_NAME_BYTES - LOAD_NUMBER_DIGITS + 1]; /* of its names */
};

/* The beginning of a tier's own structure. */
struct load_lock {
    struct load_instance *instance;
    struct load_lock *next_spare; /* after load_done() */
    struct fl_timer retry;
    uint64_t due_us;
    uint32_t wait_ms;
    bool is_set;
    char name[LOAD_NAME_BYTES + 1];
};

struct load_tier {
    size_t instance_bytes, lock_bytes;
    /* It connects at its first acquire. `tls` may be NULL. */
    void *(*new_connection)(const char *servers, struct fl_tls *tls, unsigned number);
    /* After load_refused(), it repeats the request that was refused. */
    void (*acquire)(struct load_lock *lock);
};
extern const struct load_tier load_strict, load_fast, load_bare;

extern struct fl_loop *load_loop;

/* True: the tier must release the lock. */
bool load_granted(struct load_lock *lock);
/* The lock is released, or it stays held and the tier needs it no more. Frees it. */
void load_done(struct load_lock *lock);
/* Frees the lock, or repeats its request later. `retry_after_ms` 0: a retry cannot succeed. */
void load_refused(struct load_lock *lock, uint32_t retry_after_ms, struct fl_str why);

bool load_is_silent(void);
void load_heartbeat_acknowledged(uint64_t sent_us);
/* The tier resumes the session. */
void load_stream_broke(const char *why);
/* Ends the process, unless the sessions are silent. */
void load_session_ended(const char *why);

/* Ends the process: figures of a run with errors would mislead. */
__attribute__((noreturn)) void load_fail(const char *what, const char *why);
__attribute__((noreturn)) void load_fail_with(const char *what, struct fl_str why);

#endif
