/* The clusters that a client uses, which form one service. Each has its connections and its
 * session, and losing a session affects only the locks of its cluster.
 *
 * Only for the loop thread, except the fields that say so. */
#ifndef FL_CLIENT_LINK_CLUSTER_H
#define FL_CLIENT_LINK_CLUSTER_H

#include <stdatomic.h>

#include "client/link/credential.h"
#include "client/link/direct_options.h"
#include "client/link/secrets.h"
#include "client/link/wire.h"
#include "client/rules/hold.h"
#include "net/loop.h"
#include "rpc/channel.h"

struct fl_cluster;

struct fl_service {
    /* The owner sets and frees these (home.h). Any thread may read them. */
    struct fl_loop *loop;
    struct fl_wire_options wire;
    uint32_t timeout_ms, heartbeat_ms; /* as in struct fl_client_options */
    struct fl_tls *tls;                /* NULL: no TLS */
    char *server_name;                 /* NULL: the endpoint's host */
    struct fl_credential_source credential;
    struct fl_direct_options redis;
    /* A session, its connection or `latest` may have changed, or a cluster has closed. */
    void (*on_change)(struct fl_service *service);
    bool (*try_new_secret)(struct fl_cluster *cluster); /* see fl_rotation__try_now() */

    struct fl_list clusters;       /* of fl_cluster.link */
    struct fl_cluster *configured; /* at the application's endpoints */
    struct fl_cluster *latest;     /* granted the latest lock of a session */
    struct fl_random random;
    struct fl_routing routing;
    struct fl_timer routing_timer, credential_timer;
    struct fl_list calls; /* of fl_client_call.link */
    bool is_stopping;     /* see fl_call__stop_all() */
};

struct fl_cluster {
    struct fl_list link; /* in fl_service.clusters */
    struct fl_service *service;

    _Atomic uint64_t lease_until_ms; /* of the session, for any thread; 0: no session */
    struct fl_target target;

    struct fl_rpc_channel *channel; /* only the session stream, so that nothing delays heartbeats */
    struct fl_rpc_channel *calls;   /* other calls; connects with the first call */
    struct fl_session session;
    struct fl_direct *direct; /* owned, for direct.h; NULL: no fast lock was requested */
    struct fl_timer tick, deferred_timer, stop_timer;
    struct fl_rpc_client_call *stream; /* of the session; NULL: none */
    struct fl_rpc_client_call *kept;   /* a silent one, until another answers; NULL: none */
    struct fl_list refusals;           /* delayed while a new credential is read or tried */
    struct fl_secrets secrets;
    /* The values of `secrets.session.changes` when `stream` and `kept` began. */
    unsigned stream_changes, kept_changes;
    unsigned closing;          /* connections that `deferred_timer` closes: CLOSE_* */
    int broken_code;           /* why the stream cannot be used; 0: it can */
    int connect_error;         /* FL_OK: connected, or not tried yet */
    char connect_message[384]; /* of the last failed connection */
    char endpoints[];          /* of fl_cluster__new() */
};

/* Locks of the session. They need no `backend_data`. */
extern const struct fl_hold_backend fl_session_backend;
/* For owners and back ends: passes an event with the present time to the hold. */
void fl_hold__report(struct fl_hold *hold, enum fl_hold_event_type type,
                     const struct fl_error_info *error);
void fl_hold__report_loss(struct fl_hold *hold, enum fl_hold_event_type type,
                          enum fl_lost_cause cause, const char *reason);
/* Reports the refusal, and that the request is done. */
void fl_hold__refuse(struct fl_hold *hold, const struct fl_error_info *error);

/* Adds a cluster to the service. It connects when it is used. FL_E_INVALID, FL_E_NOMEM. */
int fl_cluster__new(struct fl_service *service, const char *endpoints,
                    struct fl_cluster **ret_cluster, struct fl_error_info *error);

struct fl_cluster *fl_cluster__of(struct fl_target *target);
/* The cluster sent its ID and its table. See fl_routing_learn(). */
int fl_cluster__learn(struct fl_cluster *cluster, const char *id, const char *table);
/* For the routing: closes the connections, when none of their callbacks runs. */
void fl_cluster__reconnect(void *service, struct fl_target *target);
/* For the on_done of every call and stream: fills `error`, and leaves an endpoint that is to blame.
 */
void fl_cluster__call_ended(struct fl_cluster *cluster, struct fl_rpc_client_call *call,
                            const struct fl_rpc_status *status, struct fl_error_info *error);
/* Adds the reason to an error that no endpoint was reached. */
void fl_cluster__add_connect_error(const struct fl_cluster *cluster, struct fl_error_info *error);

/* For rotation.c: whether the session has a healthy stream, which it can afford to replace. */
bool fl_cluster__is_steady(const struct fl_cluster *cluster);
/* For rotation.c: resumes the session on a new stream, if its stream has an earlier secret. */
void fl_cluster__update_stream(struct fl_cluster *cluster);
/* For rotation.c: a trial has ended, and delayed refusals may have waited for it. `has_failed`: the
 * secret that the file has now is of no use. */
void fl_cluster__trial_ended(struct fl_cluster *cluster, bool has_failed);

/* Closes the session, within the timeout. */
void fl_cluster__close(struct fl_cluster *cluster);
/* Ends all calls and closes the connections. */
void fl_cluster__disconnect(struct fl_cluster *cluster);

#endif
