/* A byte stream over TCP or TLS, with one write per turn of the event loop, TCP_NODELAY,
 * backpressure, and timeouts for dead or stuck peers. Framed connections, HTTP and gRPC use it.
 * Handles out of memory without leaks. */
#ifndef FL_NET_CONN_H
#define FL_NET_CONN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/str.h"
#include "net/loop.h"
#include "net/tls/tls.h"

struct fl_conn;
struct fl_conn_listener;

struct fl_conn_handler {
    void (*on_open)(struct fl_conn *c, void *ctx); /* connected, or accepted */
    /* Borrowed. A negative return closes the connection with that code. */
    int (*on_read)(struct fl_conn *c, void *ctx, const uint8_t *data, size_t len);
    /* The end of a turn, after fl_conn_mark(). Output written here is sent in the same turn. May be
     * NULL. */
    void (*on_turn_end)(struct fl_conn *c, void *ctx);
    /* All output was passed to the kernel. May be NULL. */
    void (*on_drained)(struct fl_conn *c, void *ctx);
    /* Returns the memory that the handler uses for the connection, and whether a request is in
     * progress. For accepted connections (net/budget.h). May be NULL. */
    size_t (*get_usage)(const struct fl_conn *c, void *ctx, bool *ret_is_busy);
    /* The connection will be closed soon (net/roster.h): tell the client to open another. Only the
     * handlers of clients' connections have this. */
    void (*on_notice)(struct fl_conn *c, void *ctx);
    /* The connection's team must make room (net/shares.h). If the connection has no request, closes
     * it so that the client reconnects for its next one, and returns true. Required with
     * on_notice. */
    bool (*close_if_idle)(struct fl_conn *c, void *ctx);
    /* The last callback, called exactly once, also if connecting failed, and never from inside
     * another function of the connection. `error` is FL_E_*. May be NULL in a listener's handler.
     */
    void (*on_close)(struct fl_conn *c, void *ctx, int error, const char *why);
};

/* `address` is HOST:PORT or [V6]:PORT. Resolves host names without blocking, and tries their
 * addresses in turn, each for `timeout_ms`. NULL: out of memory. */
struct fl_conn *fl_conn_connect(struct fl_loop *loop, const char *address, unsigned timeout_ms,
                                const struct fl_conn_handler *handler, void *ctx);
/* In on_notice: the connection stays open until its handler closes it. */
void fl_conn_outlast_notice(struct fl_conn *c);
/* Starts with the nth address of the host name. Call it right after fl_conn_connect(). */
void fl_conn_start_at_address(struct fl_conn *c, unsigned nth);
/* Enables TLS. `name` is expected in the server's certificate; NULL: the host of the address. Call
 * it right after fl_conn_connect(). `terms` are borrowed. */
void fl_conn_use_tls(struct fl_conn *c, const struct fl_tls_terms *terms, const char *name);
/* Gives a slow server this long for the TLS handshake. A server whose machine is dead still has
 * only the timeout of fl_conn_connect(). Call it right after that function. */
void fl_conn_extend_handshake(struct fl_conn *c, unsigned timeout_ms);
/* For on_close: a TLS server accepted the connection, but did not answer in time. It may be working
 * off a queue of handshakes. If so, attempts with the same timeout only keep that queue full. */
bool fl_conn_was_too_slow(const struct fl_conn *c);
/* `address` must be numeric. *:PORT is all addresses, IPv4 and IPv6. Port 0 selects a free port. On
 * failure `why` (256 bytes) has the reason. */
int fl_conn_listen(struct fl_loop *loop, const char *address, const struct fl_conn_handler *handler,
                   void *ctx, struct fl_conn_listener **ret_listener, char *why);
unsigned fl_conn_listener_port(const struct fl_conn_listener *listener);
/* Requires TLS for new connections. on_open is called after the handshake. `terms` are borrowed. */
void fl_conn_listener_use_tls(struct fl_conn_listener *listener, const struct fl_tls_terms *terms);
/* The port answers health checks, so it accepts a few connections even when clients have used up
 * the descriptors. End a connection soon if fl_conn_is_in_reserve(). */
void fl_conn_listener_serve_probes(struct fl_conn_listener *listener);
bool fl_conn_is_in_reserve(const struct fl_conn *c);
void fl_conn_listener_close(struct fl_conn_listener *listener); /* NULL is fine */

void fl_conn_set_handler(struct fl_conn *c, const struct fl_conn_handler *handler, void *ctx);
const char *fl_conn_peer(const struct fl_conn *c); /* address, for logs */
/* The identity in the peer's certificate: its first URI, DNS or email name, in this order, else its
 * common name. Does not change when the certificate is renewed. Borrowed for the connection's life.
 * NULL: no trusted certificate. */
const char *fl_conn_identity(const struct fl_conn *c);
/* Whether the peer's certificate is valid for the name: a DNS name, IP address or URI. */
bool fl_conn_matches_name(const struct fl_conn *c, const char *name);
/* Whether the subject of the peer's certificate has exactly this common name. */
bool fl_conn_has_common_name(const struct fl_conn *c, const char *name);
bool fl_conn_is_open(const struct fl_conn *c);
/* Whether TCP has ever connected, also if the TLS handshake failed. */
bool fl_conn_has_connected(const struct fl_conn *c);
/* The peer is authenticated: removes the connection from the limit of net/budget.h. Not needed
 * after a trusted certificate. */
void fl_conn_trust(struct fl_conn *c);
/* The client has sent this team's secret: trusts the connection, and counts it for the team instead
 * of for its certificate. A connection with the secrets of several teams comes from a proxy, and
 * counts for none of them. */
void fl_conn_trust_team(struct fl_conn *c, struct fl_str identity);
/* Says whether the connection only carries a session that has no lock or wait. Such a connection is
 * among the first that its team gives up (net/shares.h). */
void fl_conn_set_unused(struct fl_conn *c, bool is_unused);
/* A unary call has opened or renewed the session that `key` stands for, or closed it if `ttl_ms` is
 * 0. Until the session ends, the connection is not idle (net/shares.h). A connection with several
 * sessions is not idle until all their TTLs have passed. */
void fl_conn_keep_session(struct fl_conn *c, uint64_t key, uint32_t ttl_ms);

/* Copies the data, and sends it at the end of the turn. FL_E_NOMEM, FL_E_CLOSED: nothing was
 * written. */
int fl_conn_write(struct fl_conn *c, const void *data, size_t len);
/* Sends the queued output before the output that other connections have queued in this turn. A
 * large backlog is sent after theirs instead. Call it after each write. */
void fl_conn_prioritize(struct fl_conn *c);
size_t fl_conn_queued(const struct fl_conn *c); /* not passed to the kernel yet */
/* Whether the next read will find the peer's FIN or reset. */
bool fl_conn_has_disconnected(const struct fl_conn *c);
/* Requests a call of on_turn_end. */
void fl_conn_mark(struct fl_conn *c);
/* Closes the connection when nothing was received for this time; 0: never. */
void fl_conn_set_idle_timeout(struct fl_conn *c, unsigned timeout_ms);
/* Closes the connection after this time, unless an idle timeout is set before. */
void fl_conn_set_deadline(struct fl_conn *c, unsigned after_ms);
/* Enables TCP keepalive, for peers that may be silent for long. The connection then ends 5 s after
 * the first unanswered probe, or when data has been unacknowledged for `after_s` + 5 s. */
void fl_conn_set_keepalive(struct fl_conn *c, unsigned after_s);
/* The time since the last packet from the peer's machine, including answers to those probes. */
unsigned fl_conn_silence_ms(const struct fl_conn *c);
/* Reads at most this much in one turn of the loop. 0: as much as other connections. */
void fl_conn_set_read_max(struct fl_conn *c, size_t bytes);
/* Stops reading from an open connection, or continues. Data that was read already still arrives. */
void fl_conn_pause_reading(struct fl_conn *c, bool is_paused);
/* Drops unsent output. Calls on_close later. */
void fl_conn_close(struct fl_conn *c, int error, const char *why);
/* For a peer that does not respond: also drops the kernel's output, with a TCP reset. Otherwise the
 * kernel would keep retransmitting, and an old request could arrive minutes later, when the network
 * works again. */
void fl_conn_abort(struct fl_conn *c, int error, const char *why);
/* Sends queued output first, for at most one second. */
void fl_conn_close_gently(struct fl_conn *c, const char *why);

#endif
