/* Decides which cluster gets a request, when to leave an endpoint, and what is sent again.
 * routing.c tells the story. This code does no I/O: its functions get the time, and its decisions
 * go out through `fl_routing_effects`. The owner, link/home.c, carries them out on the event loop.
 *
 * The cluster that grants a name is the name's home. Without a placement table, the configured
 * cluster is the home of every name. */
#ifndef FL_CLIENT_RULES_ROUTING_H
#define FL_CLIENT_RULES_ROUTING_H

#include "base/list.h"
#include "base/random.h"
#include "client/rules/error_info.h"
#include "identity/lineage.h"
#include "placement/placement.h"

struct fl_pause {
    uint64_t until_ms;
    unsigned n_in_row;
};

/* A target is one cluster. The owner embeds it in its own object for that cluster, and sets it to
 * zero at first. */
struct fl_target {
    struct fl_list link; /* in fl_routing.targets */
    /* The cluster ID that requests expect, or 0 if it is not known yet. Any thread may read it. */
    _Atomic uint64_t instance;
    struct fl_lineage past;  /* the clusters that it has replaced */
    bool is_reading;         /* a read of its table is running */
    struct fl_pause refusal; /* between attempts while it refuses its own names */
    struct fl_pause renewal; /* between reads of the table while it fails */
    uint64_t announced;      /* the version of the newest table at its endpoints */
};

enum fl_route_kind {
    FL_ROUTE_ACQUIRE,   /* resent only to follow its name; the session does other retries */
    FL_ROUTE_CALL,      /* safe to repeat */
    FL_ROUTE_CALL_ONCE, /* repeated only if no server can have received it */
    FL_ROUTE_WATCH,     /* also resumed if it ends without an error */
    FL_ROUTE_TABLE,     /* a call that any cluster can answer */
};

/* The owner embeds this in its own object for a request. */
struct fl_client_route {
    /* The owner sets these. */
    enum fl_route_kind kind;
    const char *name;    /* NULL if the request stays at its cluster */
    const char *prefix;  /* the prefix of a list request, or NULL */
    uint64_t give_up_ms; /* 0: the timeout begins with the next failure */
    /* Sends the request again. Called only by fl_routing_tick(), and may use the routing. */
    void (*send)(struct fl_client_route *route, struct fl_target *target);

    struct fl_list link;      /* in fl_routing.waiting; to cancel, remove it */
    struct fl_target *target; /* where it failed; NULL: not sent yet */
    uint64_t send_at_ms;      /* UINT64_MAX while it waits for the table of `target` */
};

/* A follower is a wait or a watch that is notified of each new table, because its cluster may never
 * say that the name has moved. */
struct fl_follower {
    struct fl_list link; /* in fl_routing.followers; to cancel, remove it */
    /* Homes may have changed. Called only by fl_routing_tick(), before any route's `send`. */
    void (*reroute)(struct fl_follower *follower);
};

struct fl_route_failure {
    uint64_t now_ms;
    struct fl_target *target;
    const struct fl_error_info *error;
    bool was_sent;           /* a server may have received the request */
    bool has_new_credential; /* the client has replaced the credential that was refused */
};

/* None of these functions may call back into the routing. They can fail with FL_E_NOMEM, or with
 * FL_E_INVALID if `endpoints` is invalid. */
struct fl_routing_effects {
    int (*add_target)(void *ctx, const char *endpoints, struct fl_target **ret_target);
    /* Replaces the target's endpoints. The configured cluster also keeps the endpoints that the
     * application has set. */
    int (*set_endpoints)(void *ctx, struct fl_target *target, const char *endpoints);
    /* Starts a read. When it ends, call fl_routing_learn() if there is an answer, and then
     * fl_routing_read_ended() in any case. */
    int (*read_table)(void *ctx, struct fl_target *target);
    /* Call fl_routing_tick() at this time, instead of the time that was set before. */
    void (*set_timer)(void *ctx, uint64_t at_ms);
    /* The target is another cluster from now on: close its connections. */
    void (*reconnect)(void *ctx, struct fl_target *target);
    /* Explains why no endpoint of the target can be reached. Leaves `error` unchanged if one
     * can. */
    void (*connection_error)(struct fl_target *target, struct fl_error_info *error);
};

struct fl_routing {
    const struct fl_routing_effects *effects;
    void *ctx;
    uint32_t timeout_ms;
    struct fl_random random;

    struct fl_target *configured;
    struct fl_list targets;
    struct fl_placement *table; /* the newest that a cluster sent; owned; NULL: none */
    struct fl_target *placed[FL_PLACEMENT_CLUSTERS_MAX]; /* in the order of the table */
    struct fl_target *source;                            /* where to read the table */
    /* The client has read a table, or has learned that there is none. Any thread may read this. */
    _Atomic bool has_read;

    /* The client follows neither a table nor a successor. Any thread may use this. */
    _Atomic bool is_pinned;

    struct fl_list followers;
    bool has_new_homes;       /* the followers have not been notified of a change yet */
    bool has_met_short_waits; /* a cluster has refused a wait of more than a day */
    struct fl_list waiting;   /* of fl_client_route.link, oldest first */
    uint64_t tick_at_ms;      /* at most the earliest send_at_ms */
    uint64_t now_ms;          /* of the last tick, for `send` */
};

void fl_routing_init(struct fl_routing *routing, struct fl_target *configured, uint32_t timeout_ms,
                     uint64_t seed, const struct fl_routing_effects *effects, void *ctx);
void fl_routing_deinit(struct fl_routing *routing);

/* Returns the home of the name, or the configured cluster if `name` is NULL. */
struct fl_target *fl_routing_home(const struct fl_routing *routing, const char *name);
/* Finds all clusters that may grant names with this prefix, sorts them by ID, and returns their
 * number. */
size_t fl_routing_homes(const struct fl_routing *routing, const char *prefix,
                        struct fl_target *ret_homes[FL_PLACEMENT_CLUSTERS_MAX]);

bool fl_routing_is_home(const struct fl_routing *routing, const struct fl_target *target,
                        const char *prefix);
void fl_routing_follow(struct fl_routing *routing, struct fl_follower *follower);

/* Call this with the cluster and the table version that a response names. Returns false if the
 * response is from another cluster than `target`, and must not be used. */
bool fl_routing_meet(struct fl_routing *routing, struct fl_target *target,
                     const struct fl_lineage *cluster, uint64_t version, uint64_t now_ms);
/* Whether the cluster has announced a newer table than ours. A prefix may then have homes that we
 * do not know. */
bool fl_routing_has_news(const struct fl_routing *routing, const struct fl_target *target);
/* An endpoint of `target` has sent its cluster ID (0 for none) and its table ("" for none). Fails
 * with FL_E_NOMEM, or with FL_E_PROTOCOL if the table is invalid. The routing then keeps the table
 * that it has. */
int fl_routing_learn(struct fl_routing *routing, struct fl_target *target, uint64_t instance,
                     const char *table);
void fl_routing_read_ended(struct fl_routing *routing, struct fl_target *target, uint64_t now_ms);
/* Reports that the cluster does not serve. The routing looks for a newer table, because the cluster
 * may have new endpoints or a successor, or its names may have moved. */
void fl_routing_unreachable(struct fl_routing *routing, struct fl_target *target, uint64_t now_ms);

/* Whether a cluster has answered that it does not grant the name. */
bool fl_routing_is_wrong_home(const struct fl_error_info *error);
/* Whether the request was refused because it reached another cluster than it expected. */
bool fl_routing_is_wrong_cluster(const struct fl_error_info *error);
/* Whether calls go to the next endpoint after a call or stream has ended with this error. */
bool fl_routing_leaves_endpoint(const struct fl_error_info *error);
/* Returns true if route->send() will be called later, and false if the error is final. */
bool fl_routing_retry(struct fl_routing *routing, struct fl_client_route *route,
                      const struct fl_route_failure *failure);
/* Reads the table, and then calls route->send(). If the read gets no answer, the request is sent
 * after the timeout or at `until_ms`, whichever is earlier, but not before a quarter of the timeout
 * has passed. */
void fl_routing_read_first(struct fl_routing *routing, struct fl_client_route *route,
                           uint64_t now_ms, uint64_t until_ms);
void fl_routing_tick(struct fl_routing *routing, uint64_t now_ms);

#endif
