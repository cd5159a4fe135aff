/* Notices that the server of an established connection has gone silent. No I/O or clock.
 *
 * A missing answer proves nothing, because a call may wait in a queue. So a quiet connection gets a
 * probe, and only an unanswered probe counts. failover.h decides what follows. */
#ifndef FL_RPC_KEEPALIVE_H
#define FL_RPC_KEEPALIVE_H

#include <stdbool.h>
#include <stdint.h>

/* What the open calls of a connection need. Starts with all zeros. */
struct fl_open_calls {
    unsigned n, n_repeatable;
    unsigned probe_ms; /* the shortest idle time that a call asks for; 0: none does */
};

void fl_open_calls_add(struct fl_open_calls *calls, unsigned probe_ms, bool is_repeatable);

enum fl_keepalive_state {
    FL_KEEPALIVE_QUIET,
    FL_KEEPALIVE_PROBED,
    FL_KEEPALIVE_OVERDUE, /* the answer may still come, or be in the socket of a stopped process */
    FL_KEEPALIVE_DEAD,
};

struct fl_keepalive {
    enum fl_keepalive_state state;
    uint64_t due_ms;      /* of the next state */
    bool is_early;        /* nothing has arrived since a call began */
    uint64_t asked_ms;    /* of that call, or of its probe */
    unsigned patience_ms; /* before an early probe */
    unsigned idle_ms;     /* before any other probe */
    unsigned connect_timeout_ms;
};

void fl_keepalive_init(struct fl_keepalive *k, uint64_t now_ms, unsigned connect_timeout_ms);
/* `probe_ms`: as in struct fl_open_calls. */
void fl_keepalive_call_started(struct fl_keepalive *k, uint64_t now_ms, unsigned probe_ms);
/* The server itself has sent something, not only a proxy. */
void fl_keepalive_heard(struct fl_keepalive *k, uint64_t now_ms, bool is_only_endpoint);
/* Call it at `due_ms`. True: the state has changed, and FL_KEEPALIVE_PROBED asks for a probe. */
bool fl_keepalive_tick(struct fl_keepalive *k, uint64_t now_ms, const struct fl_open_calls *calls);

#endif
