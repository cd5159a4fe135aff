/* An HTTP/1.1 server for one event loop. One handler gets complete requests of limited size, and
 * responds at once or later, with a body or a stream. Independent of Fencelock.
 *
 * The requests of a connection are processed in order, one at a time. Pipelined requests wait
 * unparsed. The parser is llhttp in strict mode, initialized for each request. The limits are in
 * limits.h. */
#ifndef FL_HTTP_SERVER_H
#define FL_HTTP_SERVER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/str.h"
#include "net/loop.h"
#include "net/tls/tls.h"

struct fl_http_server;

/* One request and its response. */
struct fl_http_exchange;

enum fl_http_method { FL_HTTP_GET, FL_HTTP_HEAD, FL_HTTP_POST, FL_HTTP_OTHER };

/* Borrowed until the response is sent. Absent headers are empty. */
struct fl_http_request {
    enum fl_http_method method;
    struct fl_str path;  /* not decoded */
    struct fl_str query; /* after the ?, not decoded */
    struct fl_str body;
    struct fl_str host, origin, content_type, if_none_match, authorization, cluster;
};

struct fl_http_config {
    const char *address;            /* HOST:PORT, numeric; port 0 takes a free one */
    const struct fl_tls_terms *tls; /* NULL: no TLS */
    /* The request is complete. */
    void (*handle)(void *ctx, struct fl_http_exchange *x);
    void *ctx;
};

/* On failure `why` (256 bytes) has the reason. */
int fl_http_server_new(struct fl_loop *loop, const struct fl_http_config *config,
                       struct fl_http_server **ret_server, char *why);
unsigned fl_http_server_port(const struct fl_http_server *server);
/* Accepts no new connections and requests. Calls `done` once, when all requests are answered or
 * after `grace_ms`. */
void fl_http_server_drain(struct fl_http_server *server, unsigned grace_ms, void (*done)(void *ctx),
                          void *ctx);
/* Ends all exchanges before it returns. The memory is freed in the next turns of the loop. */
void fl_http_server_free(struct fl_http_server *server);

struct fl_http_server_stats {
    uint64_t requests, bad; /* complete requests, and invalid ones */
    size_t connections;
    uint64_t evicted; /* unauthenticated connections closed to free resources (net/budget.h) */
};
void fl_http_server_stats(const struct fl_http_server *server,
                          struct fl_http_server_stats *ret_stats);

/* --- One exchange --- */

const struct fl_http_request *fl_http_request(const struct fl_http_exchange *x);
const char *fl_http_peer(const struct fl_http_exchange *x);
/* The identity in the client's certificate (fl_conn_identity); NULL: no certificate. */
const char *fl_http_identity(const struct fl_http_exchange *x);
/* The client sent a valid credential (fl_conn_trust). */
void fl_http_trust(struct fl_http_exchange *x, struct fl_str identity);
/* See fl_conn_keep_session(). */
void fl_http_keep_session(struct fl_http_exchange *x, uint64_t key, uint32_t ttl_ms);
/* Sets a callback for a client that disconnects before the response. It is never called after
 * fl_http_reply() or fl_http_stream_end(). NULL removes it. */
void fl_http_on_gone(struct fl_http_exchange *x, void (*gone)(void *data), void *data);
/* True: the client has disconnected, and no byte of the response will be sent. The exchange must
 * still be answered. */
bool fl_http_close_if_disconnected(struct fl_http_exchange *x);

struct fl_http_answer {
    unsigned status;
    const char *type;    /* Content-Type; NULL: none */
    const char *headers; /* additional ones, each with \r\n; or NULL */
    struct fl_str body;
};
/* Ends the exchange. Call it exactly once, unless the client disconnected or gets a stream. */
void fl_http_reply(struct fl_http_exchange *x, const struct fl_http_answer *answer);

/* Instead of fl_http_reply(): a body of unknown length. */
void fl_http_stream_begin(struct fl_http_exchange *x, const char *type);
void fl_http_stream(struct fl_http_exchange *x, struct fl_str data);
/* Whether much output is still unread by the client. */
bool fl_http_stream_is_full(const struct fl_http_exchange *x);
/* Called with the data of fl_http_on_gone() whenever all output of a stream was sent. */
void fl_http_on_drained(struct fl_http_exchange *x, void (*drained)(void *data));
/* Calls `leaving` with the same data if the connection will be closed soon: end the response. */
void fl_http_on_leaving(struct fl_http_exchange *x, void (*leaving)(void *data));
/* Call it before the reply. A balancer can then give the client another server. */
void fl_http_close_after_reply(struct fl_http_exchange *x);
void fl_http_stream_end(struct fl_http_exchange *x);

#endif
