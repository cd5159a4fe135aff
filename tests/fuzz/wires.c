#include "wires.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"

#define LISTENERS_MAX 4
#define CONNS_MAX     64

struct fl_conn_listener {
    const struct fl_conn_handler *handler;
    void *ctx;
    unsigned port;
};

struct fl_conn {
    struct fl_loop *loop;
    const struct fl_conn_handler *handler;
    void *ctx;
    enum { DIALLED, OPEN, CLOSING, CLOSED } state;
    bool is_marked;
    int error;
    char why[256];
    struct fl_conn *other; /* NULL: nobody reads what it writes */
    struct fl_buf out;
};

static struct fl_conn_listener listeners[LISTENERS_MAX];
static unsigned n_listeners;
static struct fl_loop *listeners_loop;
static struct fl_conn *conns[CONNS_MAX]; /* owned */
static unsigned n_conns;

/* --- The test's side --- */

static struct fl_conn *conn_new(struct fl_loop *loop, const struct fl_conn_handler *handler,
                                void *ctx)
{
    struct fl_conn *c;

    if (n_conns == CONNS_MAX)
        return NULL;
    c = conns[n_conns++] = fl_xcalloc(1, sizeof *c);
    c->loop = loop;
    c->handler = handler;
    c->ctx = ctx;
    return c;
}

struct fl_conn *wires_accept(unsigned port)
{
    const struct fl_conn_listener *door = &listeners[port - 1];
    struct fl_conn *c = conn_new(listeners_loop, door->handler, door->ctx);

    if (c == NULL)
        return NULL;
    c->state = OPEN;
    c->handler->on_open(c, c->ctx);
    return c;
}

struct fl_conn *wires_answer(void)
{
    for (unsigned i = 0; i < n_conns; i++) {
        if (conns[i]->state != DIALLED)
            continue;
        conns[i]->state = OPEN;
        conns[i]->handler->on_open(conns[i], conns[i]->ctx);
        return conns[i];
    }
    return NULL;
}

void wires_join(struct fl_conn *a, struct fl_conn *b)
{
    if (a == NULL || b == NULL)
        return;
    a->other = b;
    b->other = a;
}

static void arrive(struct fl_conn *c, const void *data, size_t len)
{
    int r = FL_OK;

    if (c->state == OPEN && len != 0)
        r = c->handler->on_read(c, c->ctx, data, len);
    if (r < 0)
        fl_conn_close(c, r, fl_error_text(r));
}

void wires_feed(struct fl_conn *c, const void *data, size_t len)
{
    if (c != NULL)
        arrive(c, data, len);
    wires_settle();
}

/* What it has written is taken. */
static void drain(struct fl_conn *c)
{
    struct fl_buf out = c->out;

    c->out = FL_BUF_INIT;
    if (c->other != NULL)
        arrive(c->other, out.data, out.len);
    fl_buf_deinit(&out);
    if (c->state == OPEN && c->handler->on_drained != NULL)
        c->handler->on_drained(c, c->ctx);
}

static bool step(struct fl_conn *c)
{
    if (c->state == OPEN && c->is_marked) {
        c->is_marked = false;
        if (c->handler->on_turn_end != NULL)
            c->handler->on_turn_end(c, c->ctx);
        return true;
    }
    if (c->out.len != 0) {
        drain(c);
        return true;
    }
    if (c->state != CLOSING)
        return false;
    c->state = CLOSED;
    if (c->handler->on_close != NULL)
        c->handler->on_close(c, c->ctx, c->error, c->why);
    if (c->other != NULL)
        fl_conn_close(c->other, FL_E_CLOSED, "the peer closed the connection");
    return true;
}

void wires_settle(void)
{
    bool moves;

    do {
        moves = false;
        for (unsigned i = 0; i < n_conns; i++)
            moves = step(conns[i]) || moves;
    } while (moves);
}

void wires_cut(void)
{
    for (unsigned i = 0; i < n_conns; i++)
        fl_conn_close(conns[i], FL_E_CLOSED, "the test is over");
    wires_settle();
    while (n_conns > 0) {
        fl_buf_deinit(&conns[--n_conns]->out);
        free(conns[n_conns]);
    }
}

/* --- net/conn.h --- */

struct fl_conn *fl_conn_connect(struct fl_loop *loop, const char *address, unsigned timeout_ms,
                                const struct fl_conn_handler *handler, void *ctx)
{
    (void)address, (void)timeout_ms;
    return conn_new(loop, handler, ctx);
}

void fl_conn_start_at_address(struct fl_conn *c, unsigned nth)
{
    (void)c, (void)nth;
}

bool fl_conn_has_connected(const struct fl_conn *c)
{
    (void)c;
    return true;
}

void fl_conn_set_read_max(struct fl_conn *c, size_t bytes)
{
    (void)c, (void)bytes;
}

void fl_conn_prioritize(struct fl_conn *c)
{
    (void)c;
}

void fl_conn_pause_reading(struct fl_conn *c, bool is_paused)
{
    (void)c, (void)is_paused;
}

void fl_conn_use_tls(struct fl_conn *c, const struct fl_tls_terms *terms, const char *name)
{
    (void)c, (void)terms, (void)name;
}

void fl_conn_extend_handshake(struct fl_conn *c, unsigned timeout_ms)
{
    (void)c, (void)timeout_ms;
}

bool fl_conn_was_too_slow(const struct fl_conn *c)
{
    (void)c;
    return false;
}

int fl_conn_listen(struct fl_loop *loop, const char *address, const struct fl_conn_handler *handler,
                   void *ctx, struct fl_conn_listener **ret_listener, char *why)
{
    (void)address, (void)why;
    FL_REQUIRE(n_listeners < LISTENERS_MAX);
    listeners_loop = loop;
    *ret_listener = &listeners[n_listeners++];
    **ret_listener = (struct fl_conn_listener){handler, ctx, n_listeners};
    return FL_OK;
}

unsigned fl_conn_listener_port(const struct fl_conn_listener *listener)
{
    return listener->port;
}

void fl_conn_listener_use_tls(struct fl_conn_listener *listener, const struct fl_tls_terms *terms)
{
    (void)listener, (void)terms;
}

void fl_conn_listener_serve_probes(struct fl_conn_listener *listener)
{
    (void)listener;
}

bool fl_conn_is_in_reserve(const struct fl_conn *c)
{
    (void)c;
    return false;
}

void fl_conn_listener_close(struct fl_conn_listener *listener)
{
    if (listener != NULL)
        n_listeners--;
}

void fl_conn_set_handler(struct fl_conn *c, const struct fl_conn_handler *handler, void *ctx)
{
    c->handler = handler;
    c->ctx = ctx;
}

const char *fl_conn_peer(const struct fl_conn *c)
{
    (void)c;
    return "192.0.2.1:99";
}

const char *fl_conn_identity(const struct fl_conn *c)
{
    (void)c;
    return NULL;
}

bool fl_conn_matches_name(const struct fl_conn *c, const char *name)
{
    (void)c, (void)name;
    return false;
}

bool fl_conn_has_common_name(const struct fl_conn *c, const char *name)
{
    (void)c, (void)name;
    return false;
}

bool fl_conn_is_open(const struct fl_conn *c)
{
    return c->state == OPEN;
}

int fl_conn_write(struct fl_conn *c, const void *data, size_t len)
{
    if (c->state != OPEN)
        return FL_E_CLOSED;
    fl_buf_put(&c->out, data, len);
    return FL_OK;
}

size_t fl_conn_queued(const struct fl_conn *c)
{
    return c->out.len;
}

bool fl_conn_has_disconnected(const struct fl_conn *c)
{
    (void)c;
    return false;
}

void fl_conn_mark(struct fl_conn *c)
{
    c->is_marked = true;
}

void fl_conn_set_idle_timeout(struct fl_conn *c, unsigned timeout_ms)
{
    (void)c, (void)timeout_ms;
}

void fl_conn_outlast_notice(struct fl_conn *c)
{
    (void)c;
}

void fl_conn_trust(struct fl_conn *c)
{
    (void)c;
}

void fl_conn_trust_team(struct fl_conn *, struct fl_str)
{
}

void fl_conn_keep_session(struct fl_conn *, uint64_t, uint32_t)
{
}

void fl_conn_set_unused(struct fl_conn *, bool)
{
}

void fl_conn_set_deadline(struct fl_conn *c, unsigned after_ms)
{
    (void)c, (void)after_ms;
}

void fl_conn_set_keepalive(struct fl_conn *c, unsigned after_s)
{
    (void)c, (void)after_s;
}

void fl_conn_close(struct fl_conn *c, int error, const char *why)
{
    if (c->state >= CLOSING)
        return;
    c->state = CLOSING;
    c->error = error;
    strncpy(c->why, why, sizeof c->why - 1);
}

void fl_conn_abort(struct fl_conn *c, int error, const char *why)
{
    fl_buf_clear(&c->out);
    fl_conn_close(c, error, why);
}

void fl_conn_close_gently(struct fl_conn *c, const char *why)
{
    fl_conn_close(c, FL_E_CLOSED, why);
}
