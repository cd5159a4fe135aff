/* A client with unary calls, controlled by the phases: they check what happens to a call when its
 * leader, link or client is lost. It keeps its own session alive, and requests a name that no other
 * client uses. */
#ifndef FL_TESTS_SIM_CALLER_H
#define FL_TESTS_SIM_CALLER_H

#include "gateway_host.h"

enum caller_call_kind {
    CALLER_OPEN,
    CALLER_BEAT,
    CALLER_HOLD,
    CALLER_WAIT,
    CALLER_LOOK,
    CALLER_LATE_WAIT,
    CALLER_STREAM,
    CALLER_RELEASE,
    CALLER_CALLS
};

struct caller {
    struct process process;
    struct gateway_host *host;
    char session[48]; /* empty: unknown */
    uint32_t ttl_ms;
    struct alarm alarm;
    struct caller_call {
        struct caller *caller;
        struct conn *conn; /* NULL: ended, or not started */
        uint64_t asked_us, ended_us;
        bool has_answer;
    } calls[CALLER_CALLS];
};

void caller_init(struct caller *caller, struct gateway_host *host);
/* Opens its session. */
void caller_start(struct caller *caller, uint32_t ttl_ms);
void caller_end(struct caller *caller, struct net *net);
/* CALLER_HOLD, CALLER_WAIT or CALLER_LATE_WAIT. `request_id` 0: the gateway chooses it, so the
 * request cannot be repeated. */
void caller_acquire(struct caller *caller, enum caller_call_kind kind, uint64_t request_id,
                    uint32_t wait_ms);
/* A CALLER_HOLD without a session. */
void caller_take_lease(struct caller *caller, uint32_t lease_ms);
void caller_look(struct caller *caller);
/* Opens a stream with its own session, and then stays silent. */
void caller_stream(struct caller *caller);
/* Repeats an earlier request of a client, in its session. */
void caller_release_again(struct caller *caller, const char *session, const char *name,
                          fl_token token);
void caller_give_up(struct caller *caller, enum caller_call_kind kind);

static inline bool caller_waits(const struct caller *caller, enum caller_call_kind kind)
{
    return caller->calls[kind].conn != NULL;
}

#endif
