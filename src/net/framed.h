/* Connections between nodes and gateways, with frames of {u32 length, u32 CRC-32C of the data,
 * data} and limited output queues. The first frame is a greeting (net/handshake.h). For the daemon
 * only: ends the process when memory runs out (base/alloc.h). */
#ifndef FL_NET_FRAMED_H
#define FL_NET_FRAMED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "net/conn.h"

struct fl_framed;

/* The longest frame is the state of a resumed session with half a million holds. */
#define FL_FRAME_BYTES_MAX (64u * 1024 * 1024)

struct fl_framed_handler {
    void (*on_open)(struct fl_framed *c, void *ctx); /* connected: send the greeting */
    /* Borrowed. A negative return closes the connection. */
    int (*on_frame)(struct fl_framed *c, void *ctx, const uint8_t *data, size_t len);
    void (*on_drained)(struct fl_framed *c, void *ctx); /* all output was sent; may be NULL */
    /* The last callback, called exactly once, also if connecting failed. `error` is FL_E_*. Then
     * the object is freed. May be NULL. */
    void (*on_close)(struct fl_framed *c, void *ctx, int error, const char *why);
};

/* `address` is HOST:PORT or [V6]:PORT, resolved without blocking. NULL: out of memory. */
struct fl_framed *fl_framed_connect(struct fl_loop *loop, const char *address, unsigned timeout_ms,
                                    const struct fl_framed_handler *handler, void *ctx);
/* For accepted connections. Call it in on_open of the listener's handler. */
struct fl_framed *fl_framed_accept(struct fl_conn *conn, const struct fl_framed_handler *handler,
                                   void *ctx);

/* The underlying connection. Do not write to it. */
struct fl_conn *fl_framed_conn(const struct fl_framed *c);
void fl_framed_set_handler(struct fl_framed *c, const struct fl_framed_handler *handler, void *ctx);
const char *fl_framed_peer(const struct fl_framed *c); /* address, for logs */
/* Names the node at the other end, for logs. */
void fl_framed_set_node(struct fl_framed *c, uint64_t node_id);

/* Copies the data, and sends it at the end of the turn. FL_E_BUSY: more than `limit_bytes` would be
 * queued. FL_E_TOO_BIG: too long for a frame. */
int fl_framed_send(struct fl_framed *c, const void *data, size_t len);
void fl_framed_set_limit(struct fl_framed *c, size_t limit_bytes); /* default 8 MiB */
/* Closes the connection when nothing was received for this time; 0: never. */
void fl_framed_set_idle_timeout(struct fl_framed *c, unsigned timeout_ms);
/* Until fl_framed_accept_greeting(), the peer may send only short frames, and the connection is
 * closed after `timeout_ms`. */
void fl_framed_await_greeting(struct fl_framed *c, unsigned timeout_ms);
void fl_framed_accept_greeting(struct fl_framed *c);
void fl_framed_close(struct fl_framed *c, const char *why); /* on_close follows, later */
void fl_framed_abort(struct fl_framed *c, const char *why); /* see fl_conn_abort() */

#endif
