/* The floor of the fast tier: the simplest correct lock on one Redis. SET NX PX acquires it, and a
 * script deletes the key if it still has the owner's value. It has no tokens, queue or renewals. */
#include <inttypes.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "fast/redis.h"
#include "load.h"

#define RELEASE_SCRIPT                                                                             \
    "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"
#define SHA1_DIGITS 40

struct bare_lock {
    struct load_lock common;
    struct fl_list link;
    bool is_held;
};

struct connection {
    const char *server;
    struct fl_redis_tls tls;
    struct fl_redis *redis;
    struct fl_list unsent, sent;       /* locks, in the order of their commands */
    char release_sha[SHA1_DIGITS + 1]; /* empty until the script is loaded */
    char owner[40];
};

static struct bare_lock *first_lock(struct fl_list *locks)
{
    FL_REQUIRE(!fl_list_is_empty(locks));
    return FL_CONTAINER_OF(locks->next, struct bare_lock, link);
}

static void send_acquires(struct connection *connection)
{
    while (connection->release_sha[0] != '\0' && !fl_list_is_empty(&connection->unsent)) {
        struct bare_lock *lock = first_lock(&connection->unsent);
        char ttl_ms[16];

        snprintf(ttl_ms, sizeof ttl_ms, "%" PRIu32, lock->common.instance->ttl_ms);
        fl_list_move(&connection->sent, &lock->link);
        fl_redis_send_words(connection->redis, "SET", lock->common.name, connection->owner, "NX",
                            "PX", ttl_ms, NULL);
    }
}

static void advance_lock(struct connection *connection, const redisReply *reply)
{
    struct bare_lock *lock = first_lock(&connection->sent);

    if (!lock->is_held && reply->type != REDIS_REPLY_STATUS)
        load_fail(lock->common.name, "another client holds the lock");
    if (lock->is_held && reply->integer != 1)
        load_fail(lock->common.name, "the lock was lost");
    if (!lock->is_held && load_granted(&lock->common)) {
        lock->is_held = true;
        fl_list_move(&connection->sent, &lock->link);
        fl_redis_send_words(connection->redis, "EVALSHA", connection->release_sha, "1",
                            lock->common.name, connection->owner, NULL);
        return;
    }
    fl_list_remove(&lock->link);
    load_done(&lock->common);
}

static void on_open(void *ctx)
{
    const struct connection *connection = ctx;

    fl_redis_send_words(connection->redis, "SCRIPT", "LOAD", RELEASE_SCRIPT, NULL);
}

static void on_reply(void *ctx, const redisReply *reply)
{
    struct connection *connection = ctx;

    if (reply->type == REDIS_REPLY_ERROR)
        load_fail(connection->server, reply->str);
    if (connection->release_sha[0] != '\0') {
        advance_lock(connection, reply);
        return;
    }
    snprintf(connection->release_sha, sizeof connection->release_sha, "%s", reply->str);
    send_acquires(connection);
}

static void on_close(void *ctx, int error, const char *why)
{
    const struct connection *connection = ctx;

    (void)error;
    load_fail(connection->server, why);
}

static void *new_connection(const char *server, struct fl_tls *tls, unsigned number)
{
    struct connection *connection = fl_xcalloc(1, sizeof *connection);

    *connection = (struct connection){.server = server, .tls.tls = tls};
    fl_list_init(&connection->unsent);
    fl_list_init(&connection->sent);
    snprintf(connection->owner, sizeof connection->owner, "c_%032x", number);
    return connection;
}

static void acquire(struct load_lock *common)
{
    static const struct fl_redis_handler handler = {
        .on_open = on_open, .on_reply = on_reply, .on_close = on_close};
    struct connection *connection = common->instance->connection;

    if (connection->redis == NULL)
        connection->redis = fl_redis_connect(load_loop, connection->server, LOAD_TIMEOUT_MS,
                                             &connection->tls, &handler, connection);
    FL_REQUIRE(connection->redis != NULL);
    fl_list_append(&connection->unsent, &FL_CONTAINER_OF(common, struct bare_lock, common)->link);
    send_acquires(connection);
}

const struct load_tier load_bare = {sizeof(struct load_instance), sizeof(struct bare_lock),
                                    new_connection, acquire};
