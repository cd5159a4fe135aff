/* Fencelock through libfencelock, with one client for all threads. */
#include <fencelock/fencelock.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "recipe.h"

static struct fl_client *client;

struct handle {
    struct fl_acquire_options options;
    struct fl_lock *lock; /* the last one; owned */
};

static void setup(const char *servers, uint32_t ttl_ms)
{
    const struct fl_client_options options = {.ttl_ms = ttl_ms};

    FL_REQUIRE(fl_client_new(servers, &options, &client, NULL) == 0);
}

static void setup_fast(const char *servers, uint32_t ttl_ms)
{
    const struct fl_redis_options redis = {.servers = servers};
    const struct fl_client_options options = {.ttl_ms = ttl_ms, .redis = &redis};

    FL_REQUIRE(fl_client_new("127.0.0.1:1", &options, &client, NULL) == 0);
}

/* The tests compare what the stores accept, so nobody reacts to a lost lock here. */
static void ignore_loss(void *ctx, struct fl_lock *lock, enum fl_lost_cause cause, const char *by,
                        const char *reason)
{
    (void)ctx, (void)lock, (void)cause, (void)by, (void)reason;
}

static struct handle *new_handle(enum fl_lock_tier tier)
{
    struct handle *h = fl_xcalloc(1, sizeof *h);

    h->options = (struct fl_acquire_options){.tier = tier, .on_lost = ignore_loss};
    return h;
}

static void *open_strict(void)
{
    return new_handle(FL_STRICT);
}

static void *open_fast(void)
{
    return new_handle(FL_FAST);
}

static enum answer acquire(void *handle, const char *name, uint32_t wait_ms)
{
    struct handle *h = handle;
    int code;

    fl_lock_free(h->lock);
    h->options.wait_ms = wait_ms;
    code = fl_acquire(client, name, &h->options, &h->lock, NULL);
    return code == 0                                   ? GRANTED
           : code == FL_E_HELD || code == FL_E_TIMEOUT ? HELD_BY_ANOTHER
                                                       : NO_ANSWER;
}

static void release(void *handle, const char *name)
{
    struct handle *h = handle;

    (void)name;
    fl_release(h->lock, NULL);
}

static bool pay_fenced(void *handle, const char *name, const char *payer)
{
    struct handle *h = handle;

    return store_pay_fenced(name, payer, fl_lock_token(h->lock));
}

const struct recipe fast_recipe = {"fast", setup_fast, open_fast, acquire, release, store_pay};
const struct recipe strict_recipe = {"strict", setup, open_strict, acquire, release, store_pay};
const struct recipe fenced_recipe = {"fenced", setup, open_strict, acquire, release, pay_fenced};
