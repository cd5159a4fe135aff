/* The two tiers of the load generator (load.c). */
#ifndef BENCH_LOAD_H
#define BENCH_LOAD_H

#include "net/loop.h"
#include "net/tls.h"

#define LOAD_NAME_BYTES 60
#define LOAD_SET_NAMES  8
#define LOAD_TTL_MS     10000u
#define LOAD_TIMEOUT_MS 30000u

/* The beginning of a tier's own structure. */
struct load_lock {
    void *instance;
    uint64_t due_us;
    bool is_set;
    char name[LOAD_NAME_BYTES + 1];
};

struct load_tier {
    size_t lock_bytes;
    /* One instance of a service, with its own connection. `tls` may be NULL. */
    void *(*open)(struct fl_loop *loop, const char *servers, struct fl_tls *tls, unsigned number);
    void (*acquire)(struct load_lock *lock);
};
extern const struct load_tier load_strict, load_fast;

/* True: the tier must release the lock. */
bool load_granted(struct load_lock *lock);
/* Frees the lock. */
void load_released(struct load_lock *lock);
/* Ends the process: figures of a run with errors would mislead. */
__attribute__((noreturn)) void load_fail(const char *what, const char *why);

#endif
