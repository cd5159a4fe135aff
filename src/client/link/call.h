/* Makes a call that has a single request, and retries it. Only the loop thread may use this. */
#ifndef FL_CLIENT_LINK_CALL_H
#define FL_CLIENT_LINK_CALL_H

#include "client/link/cluster.h"

/* How long a call waits for its response before it probes the gateway. A gateway may go silent just
 * after it has answered something else, and a call that is safe to repeat must notice that well
 * within its timeout. */
#define FL_CALL_PROBE_MS 1000

struct fl_client_call {
    /* The caller fills in this group of fields before it starts the call, and zeroes all other
     * fields. */
    /* The cluster to call. If it is NULL, the call goes to the cluster that grants the request's
     * lock name, or to the configured cluster if the request has no name. */
    struct fl_cluster *cluster;
    const ProtobufCMessage *request; /* borrowed until `done`; its type selects the method */
    bool is_sent_once;               /* repeat the call only if no server can have received it */
    bool has_one_attempt;
    /* The call may start even while the client is closing, and the close waits for it. */
    bool delays_close;
    /* The call reads the placement table. Any cluster may answer, and the routing learns that
     * table. */
    bool reads_table;
    /* 0 selects the client's timeout. Only in that case does a read of the table also try other
     * clusters. */
    uint32_t timeout_ms;
    /* Runs before each attempt, and may change the request, `route` and `handler`. May be NULL. */
    void (*prepare)(struct fl_client_call *call);
    /* Called once when the call ends, and may free or reuse the call. It takes ownership of
     * `response`. `error` is NULL on success. */
    void (*done)(struct fl_client_call *call, void *response, const struct fl_error_info *error);
    /* Set both of these for a call with a stream of responses. Such a call has no deadline, and
     * ends only with an error. Its timeout restarts after each response. `on_response` takes
     * ownership of the response. */
    void (*on_response)(struct fl_client_call *call, void *response);
    void (*on_break)(struct fl_client_call *call, const struct fl_error_info *error);

    struct fl_service *service;
    struct fl_list link; /* in fl_service.calls, from the start until `done` */
    char path[64];
    const ProtobufCMessageDescriptor *type; /* the type of the response */
    struct fl_rpc_call_handler handler;
    struct fl_rpc_client_call *rpc; /* the running attempt, or NULL between attempts */
    struct fl_client_route route;
    void *response;
    struct fl_error_info last_error; /* the error of the previous attempt */
    /* The number of times that the credential had changed when the last attempt began. */
    unsigned credential_changes;
    /* An earlier attempt broke or was cancelled, and may have reached a server. */
    bool may_have_arrived;
    bool has_streamed; /* `on_response` has run */
};

/* Starts the call. While no server can answer, the call is retried for at most `timeout_ms`. */
void fl_call__start(struct fl_service *service, struct fl_client_call *call);
/* Like fl_call__start(), but never calls `done` before it returns. If it fails, with FL_E_NOMEM or
 * FL_E_CLOSED, `done` is not called at all. */
int fl_call__try_start(struct fl_service *service, struct fl_client_call *call);
/* Replaces the running attempt, if there is one, with a new one. */
void fl_call__repeat(struct fl_client_call *call);
/* Repeats the cluster's calls with a stream of responses that began with an earlier secret. */
void fl_call__update_watches(struct fl_cluster *cluster);
/* Cancels the call, and calls `done` with `error`. If `error` is NULL, `done` is not called. */
void fl_call__cancel(struct fl_client_call *call, const struct fl_error_info *error);
/* Cancels the calls of the service, and refuses later ones, except those with `delays_close`. */
void fl_call__stop_all(struct fl_service *service);

/* Constant requests that can be used as the `request` of a call. */
extern const Fencelock__V1__GetPlacementRequest fl_call_get_placement;
extern const Fencelock__V1__GetFastTierRequest fl_call_get_fast_tier;

#endif
