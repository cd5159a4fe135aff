/* Notices that the server of an established connection has gone silent. This code does no I/O and
 * reads no clock.
 *
 * A missing answer proves nothing, because a call may wait in a queue. So a quiet connection gets a
 * probe, and only an unanswered probe counts. failover.h decides what follows. */
#ifndef FL_RPC_KEEPALIVE_H
#define FL_RPC_KEEPALIVE_H

#include <stdint.h>

/* A summary of the calls that are open on a connection. Initialise it to zero. */
struct fl_open_calls {
    unsigned n, n_repeatable;
    /* The shortest idle time after which any of the calls wants a probe, or 0 if none asks for
     * one. */
    unsigned probe_ms;
};

void fl_open_calls_add(struct fl_open_calls *calls, unsigned probe_ms, bool is_repeatable);

enum fl_keepalive_state {
    FL_KEEPALIVE_QUIET,
    FL_KEEPALIVE_PROBED,
    /* The probe is overdue. Its answer may still come, or may be waiting in the socket because our
     * own process was stopped. */
    FL_KEEPALIVE_OVERDUE,
    FL_KEEPALIVE_DEAD,
};

struct fl_keepalive {
    enum fl_keepalive_state state;
    uint64_t due_ms; /* when the next change of state is due */
    /* A call has started and nothing has arrived since, so the server is probed early. */
    bool is_early;
    uint64_t asked_ms;    /* when that call started, or when the last probe was sent */
    unsigned patience_ms; /* how long to wait after a new call before probing */
    unsigned idle_ms;     /* how long to wait in silence before probing otherwise */
    unsigned connect_timeout_ms;
};

void fl_keepalive_init(struct fl_keepalive *k, uint64_t now_ms, unsigned connect_timeout_ms);
/* Records that a call has started. `probe_ms` is the idle time after which the call wants a probe,
 * or 0 for the default. */
void fl_keepalive_call_started(struct fl_keepalive *k, uint64_t now_ms, unsigned probe_ms);
/* Records that the server itself, and not only a proxy, has sent something. */
void fl_keepalive_heard(struct fl_keepalive *k, uint64_t now_ms, bool is_only_endpoint);
/* Call this at `due_ms`. Returns true if the state has changed. If the new state is
 * FL_KEEPALIVE_PROBED, the caller must send a probe. */
bool fl_keepalive_tick(struct fl_keepalive *k, uint64_t now_ms, const struct fl_open_calls *calls);

#endif
