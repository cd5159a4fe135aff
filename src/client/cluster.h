/* A cluster that a client uses: the connections, the session and the fast locks. A client has one
 * session per cluster, and losing a session affects only the locks of its cluster.
 *
 * Only for the loop thread, except fl_cluster__free() and the fields that say so. */
#ifndef FL_CLIENT_CLUSTER_H
#define FL_CLIENT_CLUSTER_H

#include <stdatomic.h>

#include "client/call.h"
#include "client/direct.h"
#include "client/routing.h"
#include "client/session.h"
#include "net/loop.h"
#include "rpc/channel.h"

struct fl_cluster {
    struct fl_list link; /* in fl_client.clusters */
    struct fl_client *client;

    /* The lease, for fl_lock_valid() on any thread. `lease_until_ms` is valid only for locks of
     * `lease_session`. When a session ends, `lease_until_ms` becomes 0 before `lease_session`
     * changes, so that no reader applies the lease of the next session to an old lock. */
    _Atomic uint64_t lease_until_ms;
    atomic_uint lease_session;

    struct fl_target target;

    /* Under the client's mutex. */
    char session_id[FL_CLIENT_SESSION_ID_SIZE];
    struct fl_error_info connection_error; /* of the session stream; code 0: none */

    struct fl_rpc_channel *channel; /* only the session stream, so that nothing delays heartbeats */
    struct fl_rpc_channel *calls;   /* other calls; connects with the first call */
    struct fl_session session;
    struct fl_direct direct;
    struct fl_call table_call, fast_tier_call; /* each serves all requests that wait for it */
    struct fl_timer tick, deferred_timer, stop_timer;
    struct fl_rpc_client_call *stream;  /* of the session; NULL: none */
    struct fl_rpc_client_call *kept;    /* a silent one, until another answers; NULL: none */
    struct fl_rpc_client_call *dropped; /* cancelled later, when none of its callbacks runs */
    unsigned closing;                   /* connections that are closed then: CLOSE_* */
    int broken_code;                    /* why the stream cannot be used; 0: it can */
    int connect_error;                  /* FL_OK: connected, or not tried yet */
    char connect_message[384];          /* of the last failed connection */
    char endpoints[];                   /* of fl_cluster__new() */
};

/* Adds a cluster to the client. It connects when it is used. FL_E_INVALID, FL_E_NOMEM. */
int fl_cluster__new(struct fl_client *client, const char *endpoints,
                    struct fl_cluster **ret_cluster, struct fl_error_info *error);
/* After fl_cluster__disconnect(), when no lock uses the cluster. */
void fl_cluster__free(struct fl_cluster *cluster);

struct fl_cluster *fl_cluster__of(struct fl_target *target);
/* For the next connections. The configured cluster also keeps its first ones. FL_E_INVALID,
 * FL_E_NOMEM. */
int fl_cluster__set_endpoints(struct fl_cluster *cluster, const char *endpoints);
/* Closes the connections, when none of their callbacks runs. */
void fl_cluster__reconnect(struct fl_cluster *cluster);
/* For the on_done of every call and stream: fills `error`, and leaves an endpoint that is to blame.
 */
void fl_cluster__call_ended(struct fl_cluster *cluster, struct fl_rpc_client_call *call,
                            const struct fl_rpc_status *status, struct fl_error_info *error);

/* Passes the event to the session and carries out the effects. */
void fl_cluster__step(struct fl_cluster *cluster, struct fl_session_event *event);
/* Adds the reason to an error that no endpoint was reached. */
void fl_cluster__add_connect_error(const struct fl_cluster *cluster, struct fl_error_info *error);

/* Closes the session and releases the fast locks, within the client's timeout. Then calls
 * fl_client__end_if_closed(). */
void fl_cluster__close(struct fl_cluster *cluster);
bool fl_cluster__is_closed(const struct fl_cluster *cluster);
/* Ends all calls and closes the connections. */
void fl_cluster__disconnect(struct fl_cluster *cluster);

#endif
