#include "fast/redis.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "net/conn.h"

/* TCP keepalive: detects a dead server, also on connections that only receive. */
#define KEEPALIVE_S 5
#define WORDS_MAX   16

struct fl_redis {
    struct fl_conn *conn;
    redisReader *reader;
    struct fl_tls_terms terms;
    size_t n_pending;
    bool has_opened;
    bool has_no_reply;                      /* connected, but nothing received so far */
    const struct fl_redis_handler *handler; /* NULL: closed by the user */
    void *ctx;
};

static void on_open(struct fl_conn *conn, void *ctx)
{
    struct fl_redis *redis = ctx;

    fl_conn_set_keepalive(conn, KEEPALIVE_S);
    redis->has_opened = redis->has_no_reply = true;
    if (redis->handler != NULL)
        redis->handler->on_open(redis->ctx);
}

static int on_read(struct fl_conn *conn, void *ctx, const uint8_t *data, size_t len)
{
    struct fl_redis *redis = ctx;
    void *reply;

    (void)conn;
    redis->has_no_reply = false;
    if (redisReaderFeed(redis->reader, (const char *)data, len) != REDIS_OK)
        return redis->reader->err == REDIS_ERR_OOM ? FL_E_NOMEM : FL_E_PROTOCOL;
    /* A callback may close the connection. */
    while (redis->handler != NULL) {
        if (redisReaderGetReply(redis->reader, &reply) != REDIS_OK)
            return redis->reader->err == REDIS_ERR_OOM ? FL_E_NOMEM : FL_E_PROTOCOL;
        if (reply == NULL)
            break;
        redis->n_pending -= redis->n_pending != 0;
        redis->handler->on_reply(redis->ctx, reply);
        freeReplyObject(reply);
    }
    return FL_OK;
}

static void on_close(struct fl_conn *conn, void *ctx, int error, const char *why)
{
    struct fl_redis *redis = ctx;

    /* This is how Redis treats clients without TLS. */
    if (redis->has_no_reply && redis->terms.tls == NULL && error == FL_E_CLOSED)
        why = "the server closed the connection without an answer: does it require TLS? Is it a "
              "proxy with no server behind it?";
    /* Without TLS, Redis waits for the end of a line. */
    if (!redis->has_opened && fl_conn_was_too_slow(conn))
        why = "TLS handshake timeout: try again, and check that this is a TLS port";
    if (redis->handler != NULL)
        redis->handler->on_close(redis->ctx, error, why);
    redisReaderFree(redis->reader);
    free(redis);
}

static void use_tls(struct fl_redis *redis, const struct fl_redis_tls *tls)
{
    if (tls->reloads_files)
        fl_tls_refresh_in_background(tls->tls);
    redis->terms.tls = tls->tls;
    fl_conn_use_tls(redis->conn, &redis->terms, tls->name);
}

struct fl_redis *fl_redis_connect(struct fl_loop *loop, const char *address, unsigned timeout_ms,
                                  const struct fl_redis_tls *tls,
                                  const struct fl_redis_handler *handler, void *ctx)
{
    static const struct fl_conn_handler conn_handler = {
        .on_open = on_open, .on_read = on_read, .on_close = on_close};
    struct fl_redis *redis = calloc(1, sizeof *redis);

    if (redis == NULL)
        return NULL;
    redis->handler = handler;
    redis->ctx = ctx;
    redis->reader = redisReaderCreate();
    if (redis->reader != NULL)
        redis->conn = fl_conn_connect(loop, address, timeout_ms, &conn_handler, redis);
    if (redis->conn != NULL) {
        if (tls->tls != NULL)
            use_tls(redis, tls);
        return redis;
    }
    if (redis->reader != NULL)
        redisReaderFree(redis->reader);
    free(redis);
    return NULL;
}

void fl_redis_start_at_address(struct fl_redis *redis, unsigned nth)
{
    fl_conn_start_at_address(redis->conn, nth);
}

void fl_redis_extend_handshake(struct fl_redis *redis, unsigned timeout_ms)
{
    fl_conn_extend_handshake(redis->conn, timeout_ms);
}

bool fl_redis_was_too_slow(const struct fl_redis *redis)
{
    return fl_conn_was_too_slow(redis->conn);
}

/* "*3\r\n" or "$12\r\n". False: out of memory. */
static bool write_length(struct fl_conn *conn, char type, size_t len)
{
    char line[sizeof "$18446744073709551615\r\n"], *end = line + sizeof line, *at = end;

    *--at = '\n';
    *--at = '\r';
    do
        *--at = (char)('0' + len % 10);
    while ((len /= 10) != 0);
    *--at = type;
    return fl_conn_write(conn, at, (size_t)(end - at)) != FL_E_NOMEM;
}

/* Not redisFormatCommandArgv(), which calls sprintf() for each argument. */
void fl_redis_send(struct fl_redis *redis, int argc, const char **argv, const size_t *lens)
{
    bool has_memory = write_length(redis->conn, '*', (size_t)argc);

    redis->n_pending++;
    for (int i = 0; i < argc && has_memory; i++)
        has_memory = write_length(redis->conn, '$', lens[i]) &&
                     fl_conn_write(redis->conn, argv[i], lens[i]) != FL_E_NOMEM &&
                     fl_conn_write(redis->conn, "\r\n", 2) != FL_E_NOMEM;
    if (!has_memory)
        fl_conn_close(redis->conn, FL_E_NOMEM, fl_error_text(FL_E_NOMEM));
}

void fl_redis_send_words(struct fl_redis *redis, ...)
{
    const char *argv[WORDS_MAX];
    size_t lens[WORDS_MAX];
    const char *word;
    int argc = 0;
    va_list words;

    va_start(words, redis);
    while (argc < WORDS_MAX && (word = va_arg(words, const char *)) != NULL) {
        argv[argc] = word;
        lens[argc++] = strlen(word);
    }
    va_end(words);
    fl_redis_send(redis, argc, argv, lens);
}

size_t fl_redis_pending(const struct fl_redis *redis)
{
    return redis->n_pending;
}

void fl_redis_set_timeout(struct fl_redis *redis, unsigned timeout_ms)
{
    fl_conn_set_idle_timeout(redis->conn, timeout_ms);
}

void fl_redis_close(struct fl_redis *redis, const char *why)
{
    if (redis == NULL)
        return;
    redis->handler = NULL;
    fl_conn_close(redis->conn, FL_E_CLOSED, why);
}
