/* Calls for operators' tools: cluster status, membership, placement, sessions, force release,
 * backup and watches. Errors and `ret` arguments as in fencelock.h. */
#ifndef FENCELOCK_ADMIN_H
#define FENCELOCK_ADMIN_H

#include <fencelock/fencelock.h>

/* With several clusters, calls about a name or a session go to its cluster. All others go to the
 * cluster whose endpoints the client has. */

#ifdef __cplusplus
extern "C" {
#endif

struct fl_member_status {
    uint64_t node_id;
    const char *address, *role; /* "voter", "standby", "spare" */
    bool is_reachable;
    uint64_t match_index;
    const char *zone;   /* empty: none */
    uint64_t will_vote; /* 1: a standby that the leader promotes when it has caught up */
    uint32_t disk_full, disk_hangs; /* 1: it cannot write, so it is no spare voter */
    uint32_t lagging;               /* 1: it is far behind the leader, so it is no spare voter */
    uint32_t memory_full;           /* 1: it is short of memory, so it is no spare voter */
};
/* One field of the node's status, by its name in admin.proto, e.g. "applied_index". */
struct fl_status_field {
    const char *name;
    const char *text; /* NULL: the field is a number */
    uint64_t number;
};
struct fl_node_status {
    uint64_t node_id, leader_id, term;
    uint64_t commit_index, applied_index, last_index, snapshot_index, state_hash;
    uint64_t sessions, names, holds, waits, grants, memory_bytes, token;
    const char *role; /* "leader", "follower", "candidate" */
    const char *version;
    const char *error; /* why the node did not answer; empty: it answered */
    struct fl_member_status *members;
    size_t n_members;
    struct fl_status_field *fields; /* all fields except the members */
    size_t n_fields;
    uint64_t reserved[8];
};
struct fl_cluster_status {
    struct fl_node_status *nodes;
    size_t n_nodes;
};
/* Returns the status of the node at the endpoint, or with `all_nodes` of every node that it is
 * connected to. Free with fl_cluster_status_free(). */
FL_API int fl_cluster_status(struct fl_client *client, bool all_nodes,
                             struct fl_cluster_status **ret, struct fl_error_info *error);
FL_API void fl_cluster_status_free(struct fl_cluster_status *status);
/* The cluster's ID, 16 hexadecimal digits. Empty without `all_nodes`, or if the endpoint has joined
 * no cluster yet. Borrowed from `status`. */
FL_API const char *fl_cluster_status_id(const struct fl_cluster_status *status);
/* Whether the cluster supports a feature of docs/reference/api.md through this endpoint. */
FL_API int fl_cluster_supports(struct fl_client *client, const char *feature, bool *ret,
                               struct fl_error_info *error);

struct fl_session_item {
    const char *session_id, *client;
    uint32_t ttl_ms, holds, waits;
    uint64_t silent_ms;     /* since its last heartbeat */
    uint64_t age_ms;        /* since it was opened */
    const char *identity;   /* the authenticated owner, who alone can use it; empty: none */
    uint64_t is_lease;      /* 1: it sends no heartbeats */
    uint64_t lease_left_ms; /* of a lease that is granted */
    uint64_t reserved[2];
};
struct fl_session_listing {
    struct fl_session_item *items;
    size_t n_items;
    const char *next_page; /* empty: this was the last page */
};
/* Lists sessions in no order. `page` is NULL for the first page, then next_page of the previous
 * listing. `page_size` is at most 1,000; 0: 100. A page can be empty without being the last. Free
 * with fl_session_listing_free(). */
FL_API int fl_list_sessions(struct fl_client *client, const char *page, uint32_t page_size,
                            struct fl_session_listing **ret, struct fl_error_info *error);
FL_API void fl_session_listing_free(struct fl_session_listing *listing);

struct fl_past_hold {
    const char *client, *identity; /* `identity` is empty without authentication */
    uint64_t token;
    int mode; /* enum fl_lock_mode */
    uint64_t held_for_ms, ended_ago_ms;
    const char *cause;       /* why the hold ended; empty: the lock is still held */
    const char *by, *reason; /* if an operator ended it */
    const char *value;       /* empty: none */
    uint64_t reserved[3];
};
struct fl_history {
    struct fl_past_hold *holds; /* current holds, then past ones, latest end first */
    size_t n_holds;
    bool more; /* there are more than `max` */
    /* The history is complete for this time: of all holds, and of lost ones (the session expired,
     * or an operator ended the hold). */
    uint64_t complete_for_ms, losses_complete_for_ms;
};
/* Returns who held a name and why each hold ended, from the leader's record. `ago_ms`: start with
 * the holder at that time. `max` is at most 1,000; 0: 100. Free with fl_history_free(). */
FL_API int fl_history(struct fl_client *client, const char *name, uint64_t ago_ms, uint32_t max,
                      struct fl_history **ret, struct fl_error_info *error);
/* `result` is a struct fl_history. */
FL_API int fl_history_async(struct fl_client *client, const char *name, uint64_t ago_ms,
                            uint32_t max, fl_done_callback done, void *ctx,
                            struct fl_error_info *error);
FL_API void fl_history_free(struct fl_history *history);

/* Ends a session and releases its locks. Its client is notified with `by` and `reason`. */
FL_API int fl_end_session(struct fl_client *client, const char *session_id, const char *by,
                          const char *reason, struct fl_error_info *error);
/* Releases another client's lock. `token` comes from fl_describe(), so that the call never affects
 * a later holder: FL_E_STALE. `reason` is required, and the holder is notified. */
FL_API int fl_force_release(struct fl_client *client, const char *name, uint64_t token,
                            const char *by, const char *reason, struct fl_error_info *error);
/* The same, and says whether the hold was a lease, whose holder is not notified. */
FL_API int fl_force_release_hold(struct fl_client *client, const char *name, uint64_t token,
                                 const char *by, const char *reason, bool *ret_was_lease,
                                 struct fl_error_info *error);
/* As fl_force_release(), but if `by` is NULL, the holder is shown this client's name. `result` is
 * NULL. The request is sent once, so the lock may be released even if no answer arrives. */
FL_API int fl_force_release_async(struct fl_client *client, const char *name, uint64_t token,
                                  const char *by, const char *reason, fl_done_callback done,
                                  void *ctx, struct fl_error_info *error);
/* Releases a lock of another session of the same owner, for scripts that stored the session's ID
 * and the lock's token. `session_id` may be NULL if the cluster supports "release_by_token". */
FL_API int fl_release_by_token(struct fl_client *client, const char *session_id, const char *name,
                               uint64_t token, struct fl_error_info *error);
/* Closes a session of the same owner: releases its locks and cancels its waits. */
FL_API int fl_close_session(struct fl_client *client, const char *session_id,
                            struct fl_error_info *error);
/* Transfers the leadership to a voter. `node_id` 0: to the fittest voter. Succeeds if the
 * node is the leader already. */
FL_API int fl_transfer_leader(struct fl_client *client, uint64_t node_id,
                              struct fl_error_info *error);

/* Membership changes, one at a time. Each call starts a change and returns; fl_cluster_status() of
 * the leader shows when it is complete. FL_E_INVALID if the change is not possible: `error->field`
 * is "node_id" or "address". Repeating a call that succeeded fails with FL_E_INVALID, so check the
 * status first. */

/* Adds a standby, which receives the log and does not vote. `address` is HOST:PORT of the node's
 * peer port; the node must run with an empty data directory. A member that lost its data directory
 * is replaced, and keeps its role. */
FL_API int fl_add_node(struct fl_client *client, uint64_t node_id, const char *address,
                       struct fl_error_info *error);
/* States what a node is to become; safe to repeat. Once the status lists the node, the cluster does
 * the rest. `role` is "voter", "standby", or "same": its present role, or that of `replaces`. The
 * node `replaces` (0: none) is removed at the end. Needs the feature "wanted_members". */
FL_API int fl_want_node(struct fl_client *client, uint64_t node_id, const char *address,
                        const char *role, uint64_t replaces, struct fl_error_info *error);
/* Makes a standby a voter once it has caught up with the leader. */
FL_API int fl_promote_node(struct fl_client *client, uint64_t node_id, struct fl_error_info *error);
/* Removes a node for good: its ID cannot be reused. A leader transfers its leadership first. */
FL_API int fl_remove_node(struct fl_client *client, uint64_t node_id, struct fl_error_info *error);

/* The placement table says which cluster of a service grants which names
 * (docs/operations/placement.md). Each cluster has a copy. These calls concern only the cluster of
 * `client`. */
struct fl_placement_info {
    const char *table;      /* as text; empty: no table, and this cluster grants every name */
    const char *cluster_id; /* the instance ID of this cluster, 16 hexadecimal digits */
    uint64_t token;         /* the highest that this cluster has granted */
    uint64_t version_min;   /* it refuses tables of lower versions; 0: no limit */
    uint64_t reserved[3];
};
/* Returns the cluster's copy of the table. Free with fl_placement_info_free(). */
FL_API int fl_placement_get(struct fl_client *client, struct fl_placement_info **ret,
                            struct fl_error_info *error);
/* The longest TTL of the cluster's sessions so far, also before a restore; 0: not known. */
FL_API uint32_t fl_placement_longest_ttl_ms(const struct fl_placement_info *info);
/* How many locks the cluster has granted. */
FL_API uint64_t fl_placement_grants(const struct fl_placement_info *info);
/* As fl_placement_longest_ttl_ms(), but leases do not count. */
FL_API uint32_t fl_placement_longest_session_ms(const struct fl_placement_info *info);
/* The longest lease that the cluster allows; 0: not known. A restored cluster reports at least the
 * limit of its backup until the placement table lists it. */
FL_API uint32_t fl_placement_lease_max_ms(const struct fl_placement_info *info);
/* The ID of the cluster whose backup this one began with; empty: none known. Borrowed from `info`.
 */
FL_API const char *fl_placement_restored_from(const struct fl_placement_info *info);
FL_API void fl_placement_info_free(struct fl_placement_info *info);

/* The following calls are single steps of `fencelock placement`, which knows their safe order. */

/* Stores a table with a higher version. FL_E_CONFLICT if the cluster refuses it: `error->message`
 * says why. Use `fencelock placement apply`, which changes all clusters in a safe order. */
FL_API int fl_placement_set(struct fl_client *client, const char *table,
                            struct fl_error_info *error);
/* From now on, the cluster refuses tables of lower versions. For `fencelock placement replace`. */
FL_API int fl_placement_seal(struct fl_client *client, uint64_t version_min,
                             struct fl_error_info *error);

/* Names that a move to another cluster concerns. */
struct fl_placed_names {
    char *const *used; /* in use: they stay */
    char *const *idle; /* they stayed after an earlier move, and can move now */
    size_t n_used, n_idle;
    uint64_t version, token; /* the cluster's placement table, and its highest token */
    const char *next_page;   /* empty: this was the last page */
    uint64_t reserved[4];
};
/* `prefixes` are sorted and none begins with another. `page` as in fl_list_sessions(). Free with
 * fl_placed_names_free(). */
FL_API int fl_list_placed_names(struct fl_client *client, const char *const *prefixes,
                                size_t n_prefixes, const char *page, struct fl_placed_names **ret,
                                struct fl_error_info *error);
FL_API void fl_placed_names_free(struct fl_placed_names *names);
/* Of the first page for one prefix: equal in clusters with the same access rules for its names.
 * "none": no rules. Empty: the cluster does not say. Borrowed from `names`. */
FL_API const char *fl_placed_names_rules(const struct fl_placed_names *names);
/* Asks one endpoint, which needs no leader, for the ID of its cluster (0: not known yet). Calls
 * `visit` with each of its strict prefixes. */
FL_API int fl_placement_greet(struct fl_client *client, uint64_t *ret_cluster_id,
                              void (*visit)(void *ctx, const char *prefix), void *ctx,
                              struct fl_error_info *error);
/* Call it before the client's first request. All requests then name this cluster, and any other
 * refuses them with WRONG_CLUSTER: the client follows no restore and no placement table.
 * `cluster_id` 0: any cluster may answer, whatever FENCELOCK_CLUSTER_ID says. */
FL_API int fl_placement_pin(struct fl_client *client, uint64_t cluster_id,
                            struct fl_error_info *error);

struct fl_backup_info {
    uint64_t size;  /* of the backup, in bytes */
    uint64_t index; /* the last log entry that it contains */
    uint64_t token; /* the highest token when the backup began, approximately */
    uint64_t reserved[5];
};
/* Takes a backup of the running cluster. Calls `write` with one piece after the other, on the
 * calling thread; a result other than 0 stops the backup. `info` is filled before the first piece.
 * The backup is complete only if this function returns 0. */
FL_API FL_MUST_CHECK int fl_backup(struct fl_client *client,
                                   int (*write)(void *ctx, const void *data, size_t len), void *ctx,
                                   struct fl_backup_info *info, struct fl_error_info *error);

enum fl_watch_kind {
    FL_WATCH_PRESENT = 1,   /* the lock was held when the watch began */
    FL_WATCH_GRANTED = 2,   /* the lock was granted */
    FL_WATCH_ENDED = 3,     /* the hold ended: see `cause` */
    FL_WATCH_CAUGHT_UP = 4, /* all present holds were reported */
    FL_WATCH_RESTARTED = 5, /* fl_watch_async() missed events: the present holds follow again */
};
struct fl_watch_event {
    int kind; /* enum fl_watch_kind */
    const char *name, *client, *cause;
    uint64_t token, index;
    int mode; /* enum fl_lock_mode */
};
/* The value of a present or granted hold; empty: none. Pass the callback's pointer, not that of a
 * copy. */
FL_API const char *fl_watch_event_value(const struct fl_watch_event *event);
/* Watches a name, or all names with a prefix. Calls `on_event` on the calling thread. Returns 0
 * when `on_event` returns false, or an error when there is no connection for timeout_ms. After a
 * reconnect the watch resumes without a gap. If `on_event` falls so far behind that the server no
 * longer has the next event, the watch starts again with the present holds. With several clusters,
 * a watch on a prefix has the events of all clusters that grant such names. Each cluster counts its
 * own `index`. */
FL_API int fl_watch(struct fl_client *client, const char *name, bool is_prefix,
                    bool (*on_event)(void *ctx, const struct fl_watch_event *event), void *ctx,
                    struct fl_error_info *error);
/* The same on the callback thread, until fl_cancel() or an error. `done` runs last. */
FL_API int fl_watch_async(struct fl_client *client, const char *name, bool is_prefix,
                          void (*on_event)(void *ctx, const struct fl_watch_event *event),
                          fl_done_callback done, void *ctx, struct fl_error_info *error);
/* Backpressure for callbacks that queue events: the watches and observers that were started with
 * `ctx` stop or resume reading from the server. Events that were already read still arrive. */
FL_API void fl_watch_pause(struct fl_client *client, const void *ctx, bool is_paused);

#ifdef __cplusplus
}
#endif

#endif
