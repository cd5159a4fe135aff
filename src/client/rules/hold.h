/* A hold is one lock of a client, from its request to its end. It decides how long to wait, where
 * to send each request, and why the lock is lost. hold.c explains this with an example, and
 * ../README.md lists the states and the rules that the tests check.
 *
 * This code has no I/O, clock or threads: the events carry the time. A back end talks to the
 * servers. The owner, which is the code that implements the API, receives the effects. Only one
 * thread may use a hold, except for the parts that are marked "any thread". */
#ifndef FL_CLIENT_RULES_HOLD_H
#define FL_CLIENT_RULES_HOLD_H

#include "client/rules/routing.h"
#include "client/rules/session.h"

enum fl_hold_state {
    FL_HOLD_NEW,
    FL_HOLD_ROUTING,   /* waiting to learn which cluster grants the name */
    FL_HOLD_REQUESTED, /* a back end has the request: unsent, sent or queued */
    FL_HOLD_PAUSED,    /* between two requests */
    /* The application was told no. The back end is ending the request, and releases a late
     * grant. */
    FL_HOLD_CANCELLING,
    FL_HOLD_HELD,
    FL_HOLD_RELEASING, /* a release is running, or has had no answer */
    FL_HOLD_LOST,      /* the lock is lost, though the servers may still have part of it */
    FL_HOLD_DETACHED,  /* a lease that was freed, but stays valid until its deadline */
    FL_HOLD_ENDED,
};

enum fl_hold_event_type {
    /* The owner sends the following events. */
    FL_HOLD_EV_START,
    FL_HOLD_EV_TICK,
    FL_HOLD_EV_CANCEL, /* carries `error`; allowed only before the effect `answered` */
    FL_HOLD_EV_RELEASE,
    FL_HOLD_EV_FORGET, /* the application has freed the lock */
    /* The client is closing, and closes the back ends afterwards. The lock is lost with `cause`, or
     * counts as released if that is 0. */
    FL_HOLD_EV_CLOSE,
    /* The back end sends the following events. */
    FL_HOLD_EV_GRANTED,
    /* The request was refused with `error`. The session back end also sets `client`, and sets
     * `cause` if the session has ended. */
    FL_HOLD_EV_REFUSED,
    FL_HOLD_EV_DECLINED,   /* this back end passes the request on to the event's `backend` */
    FL_HOLD_EV_CONTENDED,  /* another request is waiting for the lock */
    FL_HOLD_EV_LOST,       /* carries `cause`, `by` and `reason` */
    FL_HOLD_EV_RELEASED,   /* `error` has code 0 on success, or says why the lock was not held */
    FL_HOLD_EV_UNRELEASED, /* the release got no answer, and `error` says why */
    /* The back end no longer uses the request. This is the last event of each `acquire`. */
    FL_HOLD_EV_DONE,
};

struct fl_hold_event {
    enum fl_hold_event_type type;
    uint64_t now_ms;
    const struct fl_error_info *error;
    enum fl_lost_cause cause;
    const char *by, *reason;
    const char *client; /* the name under which the cluster shows this client */
    const struct fl_hold_backend *backend;
};

struct fl_hold;

/* A back end gets the lock through a session, as a lease, or from Redis. It answers with events,
 * and may send them before its function returns. */
struct fl_hold_backend {
    /* Sets the hold's `trusted_until_ms`, and sends its `request` to its `target`. */
    void (*acquire)(struct fl_hold *hold);
    /* Ends a request whose answer nobody waits for, and releases a late grant. A lease that is
     * already held stays held. */
    void (*cancel)(struct fl_hold *hold);
    /* Ends the request without an answer, if that is safe, because another cluster now grants the
     * name. */
    void (*withdraw)(struct fl_hold *hold);
    /* Releases the lock. This may be called several times, and after a loss. */
    void (*release)(struct fl_hold *hold);
    /* Explains why the request does not reach its server. Leaves `error` unchanged if it does. */
    void (*connection_error)(const struct fl_hold *hold, struct fl_error_info *error);
    /* True for a lease: no heartbeats extend the lock, and it outlasts its owner. */
    bool has_deadline;
};

/* None of these functions may pass an event to the hold. */
struct fl_hold_effects {
    /* Asks for FL_HOLD_EV_TICK at `at_ms`, replacing any earlier timer. UINT64_MAX clears the
     * timer. */
    void (*set_timer)(struct fl_hold *hold, uint64_t at_ms);
    /* Reports an error that does not end the wait. */
    void (*wait_failed)(struct fl_hold *hold, const struct fl_error_info *error);
    /* Answers FL_HOLD_EV_START. `error` is NULL if the lock was granted. */
    void (*answered)(struct fl_hold *hold, const struct fl_error_info *error);
    void (*contended)(struct fl_hold *hold);
    /* Reports the loss, at most once. `lost_cause` is already set. */
    void (*lost)(struct fl_hold *hold, const char *by, const char *reason);
    /* Answers all releases that are waiting, if there are any. Code 0 means that the lock was
     * released. */
    void (*released)(struct fl_hold *hold, const struct fl_error_info *error);
    /* Called once, when the owner may free the hold. No effect follows, except `released`. */
    void (*done)(struct fl_hold *hold);
};

struct fl_hold {
    /* The owner sets this group of fields, and sets all others to zero. `request.wait_ms` is the
     * whole wait at first, and later the wait of the current request. */
    struct fl_client_request request;
    const struct fl_hold_backend *first_backend;
    void *backend_data; /* borrowed; the back end's header says which type it has */
    const struct fl_hold_effects *effects;
    struct fl_routing *routing;
    /* The longest wait of one request. A wait without a limit takes several requests. A wait with a
     * limit ends at its first timeout, so this must be at least that limit. */
    uint32_t request_wait_ms_max;
    /* The longest time that the application may go without reporting progress, or 0 for no
     * limit. */
    uint32_t max_hold_ms;
    enum fl_lock_tier tier; /* the tier that the application requested */

    /* Any thread may read these three fields. */
    _Atomic enum fl_hold_state state;
    _Atomic enum fl_lost_cause lost_cause;
    /* The time of the last progress. The owner sets it to the current time to report progress. */
    _Atomic uint64_t progress_ms;

    const struct fl_hold_backend *backend; /* the back end that handles the latest request */
    /* Points to the back end's time until which the lock can be trusted. After the grant, any
     * thread may read it. */
    const _Atomic uint64_t *trusted_until_ms;
    struct fl_target *target;
    /* The storage for `request.members` if the request has one name and at most one permit, which
     * saves an allocation. */
    struct fl_set_member only_member;
    uint64_t wait_until_ms; /* the end of the whole wait, or UINT64_MAX for no limit */
    uint64_t retry_at_ms;
    struct fl_client_route route;
    struct fl_follower follower;
    int reported_code; /* the last error that `wait_failed` has reported */
    /* WRONG_CLUSTER was reported. It needs its own flag, because it has the same code as a cluster
     * that is down. */
    bool has_reported_stranger;
    /* An earlier request expired without an answer. If it was granted, its minimum hold may now be
     * what keeps us out. */
    bool may_block_itself;
    int end_code; /* the result of the release */
};

/* Replaces the members of the request with a copy of `parts`, which must include the request's own
 * name. Fails only with FL_E_NOMEM. */
int fl_hold_set_members(struct fl_hold *hold, const struct fl_part *parts, unsigned n);
void fl_hold_deinit(struct fl_hold *hold);

void fl_hold_step(struct fl_hold *hold, const struct fl_hold_event *event);
bool fl_hold_may_change(enum fl_hold_state from, enum fl_hold_state to);
/* True for a wait with newest_only. It must not join a queue again, because it would then supersede
 * requests that are newer. */
bool fl_hold_queues_once(const struct fl_hold *hold);
/* Returns the time until which the lock can be trusted, or 0 if it is no longer held. Any thread
 * may call this after the grant. */
uint64_t fl_hold_trusted_until_ms(const struct fl_hold *hold);
/* Sets `error` to the result of releasing a lock that has already ended, and returns its code. Any
 * thread may call this if the lock is lost. */
int fl_hold_end_error(const struct fl_hold *hold, struct fl_error_info *error);

#endif
