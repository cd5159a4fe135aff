/* Inside libfencelock: a client, its threads and its locks.
 *
 * Threads: callers create operations and wait for them. The loop thread owns the clusters
 * (cluster.h). The callback thread runs the application's callbacks; it starts when one is needed.
 *
 * client->mutex protects what they share. fl_lock_valid() reads the lease from atomics instead. */
#ifndef FL_CLIENT_CLIENT_H
#define FL_CLIENT_CLIENT_H

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "base/list.h"
#include "base/process.h"
#include "base/random.h"
#include "client/credential.h"
#include "client/direct.h"
#include "client/home.h"
#include "client/session.h"
#include "client/wait.h"
#include "client/wire.h"
#include "net/loop.h"
#include "rpc/channel.h"

struct fl_cluster;
struct fl_lease;

/* An operation for the loop thread. It is on the stack of a caller that waits for it, or frees
 * itself in `finished`. */
struct fl_op {
    struct fl_list link; /* in fl_client.inbox, fl_client.running or fl_lock.release_ops */
    void (*start)(struct fl_op *op, struct fl_client *client); /* on the loop thread */
    /* On the loop thread, last: may free the operation. */
    void (*finished)(struct fl_op *op, struct fl_client *client);
    /* On the loop thread: finishes the operation now, with this error. NULL: it ends by itself. */
    void (*cancel)(struct fl_op *op, struct fl_client *client, const struct fl_error_info *error);
    const void *key; /* for fl_cancel() */
    bool has_key;
    struct fl_lock *lock;
    struct fl_error_info *error; /* or NULL */
    int code;
    sem_t *done; /* wakes the waiting caller, which then needs no mutex */
};

/* A function for the callback thread. */
struct fl_callback {
    struct fl_list link;
    void (*run)(struct fl_callback *callback);
};

struct fl_client {
    atomic_uint refs;    /* of the owner, the callback thread, each lock and each election */
    unsigned generation; /* of the process that owns it */

    /* Fixed by fl_client_new(). */
    char *name;
    struct fl_wire_options wire;
    uint32_t timeout_ms;
    fl_lost_callback on_lost;
    void (*on_state)(void *ctx, enum fl_client_state state, const struct fl_error_info *error);
    void *on_lost_ctx;  /* also for on_state */
    struct fl_tls *tls; /* NULL: no TLS */
    char *server_name;  /* NULL: the endpoint's host */
    struct fl_direct_options redis;
    struct fl_cluster *configured; /* the endpoints of fl_client_new() */

    pthread_mutex_t mutex;
    pthread_rwlock_t waking; /* shared by callers while they wake the loop: it must not be freed */
    struct fl_list inbox;
    bool is_stopped;           /* the inbox accepts no more operations */
    struct fl_cluster *latest; /* granted the latest lock */
    struct fl_list callbacks;
    pthread_cond_t callbacks_changed;
    pthread_t callback_thread;
    bool has_callback_thread, is_callback_stop;
    bool is_abandoned; /* the application's callbacks can no longer run */
    /* For fl_client_dispatch(); -1: the callback thread runs callbacks. A pipe, because Node.js
     * cannot watch an eventfd. */
    int dispatch_pipe[2];

    /* close.c, under the mutex. */
    struct fl_op close_op;
    struct fl_callback close_callback;
    pthread_t closing_thread;
    bool is_closed_by_free;
    bool is_closed;             /* the loop has ended */
    struct fl_list after_close; /* of fl_callback.link */

    _Atomic uint64_t on_elected_since_ms; /* 0: no on_elected runs */

    /* state.c */
    struct fl_callback state_callback;
    atomic_bool is_state_queued;
    enum fl_client_state reported_state;

    /* Only for the loop thread. */
    pthread_t thread;
    struct fl_loop *loop;
    struct fl_wake wake;
    struct fl_turn_hook callback_hook;
    struct fl_credential_source credential;
    struct fl_list clusters; /* of fl_cluster.link; the loop thread adds them under the mutex */
    struct fl_routing routing;
    struct fl_timer routing_timer;
    struct fl_list running; /* of fl_op.link: those that have `cancel` */
    struct fl_list granted; /* of fl_lock.link */
    struct fl_random random;
    bool is_stopping;
    struct fl_timer work_timer; /* while closing waits for work */
    uint64_t work_deadline_ms;
    atomic_uint delaying_elections; /* fl_election_delay_close() */
};

struct fl_lock {
    atomic_uint refs; /* of the handle, the session, a queued callback */
    struct fl_client *client;
    struct fl_cluster *cluster; /* which grants the lock */
    struct fl_client_request request;
    struct fl_set_member only_member; /* of `request`, unless it is a set */
    struct fl_lease *lease;           /* owned; NULL: the lock is not a lease */
    struct fl_fast_hold fast;         /* used instead of `request` if is_direct */
    bool wants_fast;                  /* also if a cluster without Redis granted a strict lock */
    bool is_direct;                   /* the client connects to Redis for this lock */
    unsigned lease_session;           /* cluster->lease_session at the grant */
    atomic_bool is_over;              /* lost, or released */
    uint32_t max_hold_ms;
    _Atomic uint64_t progress_ms;
    atomic_bool has_owner; /* the application received the grant, and has not released or freed the
                            * lock since: only then is a loss reported */
    fl_lost_callback on_lost;
    void *on_lost_ctx;
    void (*on_waiter)(void *ctx, struct fl_lock *lock);
    void *ctx; /* of the options */
    atomic_uint waiter_conditions;
    pthread_t requester;
    atomic_bool delays_close;

    /* Only for the loop thread. */
    struct fl_list link; /* in fl_client.granted */
    struct fl_op *acquire_op;
    struct fl_long_wait long_wait;
    struct fl_client_route route; /* outside the session; `link` may be in a list of fl_direct */
    struct fl_follower follower;  /* until the acquire is answered */
    struct fl_timer hold_timer;
    struct fl_list release_ops; /* of fl_op.link */
    int end_code;               /* after the end: 0 released, else the error */

    struct fl_op free_op;
    struct fl_callback lost_callback, waiter_callback;
    _Atomic enum fl_lost_cause lost_cause;
    char *lost_by, *lost_reason; /* NULL: none, or out of memory */
    char *holder_value;          /* of the refusal; NULL: none */
    char name[];                 /* followed by the strings of request.terms */
};

bool fl_client__is_usable(const struct fl_client *client);
/* Clears `error`. Fails for NULL, and in a child of the process that opened the client. */
int fl_client__check(const struct fl_client *client, struct fl_error_info *error);
void fl_client__ref(struct fl_client *client);
void fl_client__unref(struct fl_client *client);

/* The option, else the environment variable; NULL: neither is set, or empty. */
const char *fl_client__setting(const char *option, const char *variable);
/* Reads the certificates of `given`. The defaults are the variables PREFIX_CA and so on.
 * The caller owns both results, which are NULL without TLS. */
int fl_client__load_tls(const char *prefix, const struct fl_client_tls *given,
                        struct fl_tls **ret_tls, char **ret_server_name,
                        struct fl_error_info *error);

/* Sends an operation to the loop thread. FL_E_CLOSED once the client is closing. */
int fl_client__post(struct fl_client *client, struct fl_op *op);
/* The same for a caller that has locked the mutex, also while the client is closing. */
void fl_client__post_and_unlock(struct fl_client *client, struct fl_op *op);
/* Posts the operation, waits for its end and returns its code. */
int fl_client__run(struct fl_client *client, struct fl_op *op);
/* Ends an operation. `error` NULL: success. */
void fl_client__finish(struct fl_client *client, struct fl_op *op,
                       const struct fl_error_info *error);
/* On the loop thread: all running operations fail, because the client is closed. */
void fl_client__cancel_all(struct fl_client *client);

/* Starts the callback thread if there is none. FL_E_NOMEM. */
int fl_client__need_callbacks(struct fl_client *client);
void fl_client__call_back(struct fl_client *client, struct fl_callback *callback);
/* One signal is enough for all queued callbacks. */
void fl_client__signal_callbacks(struct fl_client *client);
/* Waits for a flag that the mutex protects. Runs callbacks meanwhile, if no other thread does. */
void fl_client__await(struct fl_client *client, const bool *flag);
void fl_client__set_flag(struct fl_client *client, bool *flag);
/* Runs the queued callbacks, then ends the thread or closes the descriptor. */
void fl_client__stop_callbacks(struct fl_client *client);

/* fl_client_state() may have a new result. */
void fl_client__state_changed(struct fl_client *client);

/* The last step of the loop thread. */
void fl_client__loop_ended(struct fl_client *client);
/* Ends the loop if all clusters are closed. */
bool fl_client__end_if_closed(struct fl_client *client);

/* Effects of the session on a lock (lock.c). */
void fl_lock__effect(const struct fl_session_effect *effect);
/* Effects of both tiers. fl_lock__ended() is called last, once for each request. */
void fl_lock__granted(struct fl_lock *lock);
void fl_lock__refused(struct fl_lock *lock, const struct fl_error_info *error);
/* error->code: 0; FL_E_UNREACHABLE, and the release is retried; or why the lock was lost. */
void fl_lock__released(struct fl_lock *lock, const struct fl_error_info *error);
void fl_lock__lost(struct fl_lock *lock, enum fl_lost_cause cause, const char *by,
                   const char *reason);
void fl_lock__ended(struct fl_lock *lock);
/* Fills `error` with the result of a release after the lock has ended. */
void fl_lock__end_error(const struct fl_lock *lock, struct fl_error_info *error);
/* Acquires the lock on the session stream. */
void fl_lock__acquire_in_session(struct fl_lock *lock);
/* Sends a new request for the lock to its home. */
void fl_lock__request(struct fl_lock *lock);
/* The client is closing: its held locks are lost. Those that the thread `releaser` requested, if
 * not NULL, count as released. True: a lost callback may be queued. */
bool fl_lock__end_holds(struct fl_client *client, const pthread_t *releaser);

void fl_lock__unref(struct fl_lock *lock);

/* Starts a call outside the session stream and sends its only request. NULL: out of memory. */
struct fl_rpc_client_call *fl_call__begin(struct fl_cluster *cluster, const char *path,
                                          unsigned deadline_ms, const ProtobufCMessage *request,
                                          const struct fl_rpc_call_handler *handler, void *ctx);
/* Makes a unary call. A request with a name goes to the home of the name, others go to the
 * configured cluster. Retries for at most timeout_ms while no server can answer; a call that is not
 * repeatable only if it was never sent. Returns the response, for fl_unpacked_free(). NULL: it
 * failed (*ret_code, `error`), or `type` is NULL, for an empty response. */
void *fl_call__unary(struct fl_client *client, const char *path, bool is_repeatable,
                     const ProtobufCMessage *request, const ProtobufCMessageDescriptor *type,
                     int *ret_code, struct fl_error_info *error);
/* The same at a given cluster. */
void *fl_call__unary_at(struct fl_client *client, struct fl_cluster *cluster, const char *path,
                        bool is_repeatable, const ProtobufCMessage *request,
                        const ProtobufCMessageDescriptor *type, int *ret_code,
                        struct fl_error_info *error);

#endif
