/* Fast locks: a direct connection to Redis, as libfencelock has one. */
#include <stdio.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "fast/fast.h"
#include "load.h"

struct fast_lock {
    struct load_lock common;
    struct fl_fast_hold hold;
};

struct instance {
    struct load_instance common;
    uint64_t last_request;
    char owner[40];
};

static struct load_lock *lock_of(struct fl_fast_hold *hold)
{
    return &FL_CONTAINER_OF(hold, struct fast_lock, hold)->common;
}

static void require_success(struct fl_fast_hold *hold, const struct fl_fast_why *why)
{
    if (why->code != 0)
        load_fail(hold->name, why->holder != NULL ? "another client holds the lock" : why->text);
}

static void on_acquired(struct fl_fast_hold *hold, const struct fl_fast_why *why)
{
    require_success(hold, why);
    if (load_granted(lock_of(hold)))
        fl_fast_release(lock_of(hold)->instance->connection, hold);
}

static void on_lost(struct fl_fast_hold *hold, enum fl_fast_loss loss)
{
    (void)loss;
    load_fail(hold->name, "the lock was lost");
}

static void on_done(struct fl_fast_hold *hold)
{
    load_done(lock_of(hold));
}

static void *new_connection(const char *servers, struct fl_tls *tls, unsigned number)
{
    const struct fl_fast_config config = {.servers = servers, .tls = tls};
    struct fl_fast *fast;
    char why[256] = "";

    (void)number;
    if (fl_fast_new(load_loop, &config, &fast, why) < 0)
        load_fail(servers, why);
    return fast;
}

static void acquire(struct load_lock *common)
{
    static const struct fl_fast_handler handler = {.on_acquired = on_acquired,
                                                   .on_released = require_success,
                                                   .on_lost = on_lost,
                                                   .on_done = on_done};
    struct fl_fast_hold *hold = &FL_CONTAINER_OF(common, struct fast_lock, common)->hold;
    struct instance *instance = FL_CONTAINER_OF(common->instance, struct instance, common);

    if (instance->last_request == 0)
        snprintf(instance->owner, sizeof instance->owner, "c_%016x%016x", (unsigned)getpid(),
                 instance->common.number);
    *hold = (struct fl_fast_hold){.name = common->name,
                                  .owner = instance->owner,
                                  .client = "load",
                                  .request = ++instance->last_request,
                                  .ttl_ms = instance->common.ttl_ms,
                                  .wait_ms = common->wait_ms,
                                  .timeout_ms = LOAD_TIMEOUT_MS,
                                  .handler = &handler};
    FL_REQUIRE(fl_fast_acquire(instance->common.connection, hold) == 0);
}

const struct load_tier load_fast = {sizeof(struct instance), sizeof(struct fast_lock),
                                    new_connection, acquire};
