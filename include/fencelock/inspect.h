/* Calls that find the cause of an outage or a stuck job. They concern the strict tier of the
 * cluster whose endpoints the client has. Errors and `ret` arguments as in fencelock.h. */
#ifndef FENCELOCK_INSPECT_H
#define FENCELOCK_INSPECT_H

#include <fencelock/admin.h>

#ifdef __cplusplus
extern "C" {
#endif

struct fl_problem {
    const char *level; /* "notice", "warning", "critical" */
    const char *kind;  /* for programs: "NODE_DOWN", "DISK_FULL", ... */
    const char *text, *next_step;
    uint64_t reserved[4];
};
struct fl_verdict {
    const char *level;   /* "ok", "warning"; "critical": no locks are granted */
    const char *summary; /* "2 of 3 voters: the next failure stops locks" */
    const char *cluster; /* its name */
    uint64_t leader_id;  /* 0: no leader has a majority */
    uint32_t voters, voters_up;
    struct fl_problem *problems; /* the worst first */
    size_t n_problems;
    uint64_t reserved[4];
};
/* Borrowed from a status of all nodes. NULL: the endpoint runs release 0.1.0. */
FL_API const struct fl_verdict *fl_cluster_verdict(const struct fl_cluster_status *status);

/* True: fast locks are in Redis, so lists of the strict tier lack them. Does not ask Redis. */
FL_API int fl_cluster_has_redis(struct fl_client *client, bool *ret, struct fl_error_info *error);

/* True: the leader may have changed during `holds[index]`, whose `held_for_ms` can then lack the
 * time of an outage. A leader of release 0.1.0 does not say. */
FL_API bool fl_history_may_be_longer(const struct fl_history *history, size_t index);

/* Clusters of the service that a list does not cover. */
struct fl_other_homes {
    char *const *names;
    size_t n;
};

/* As fl_list_sessions(). `search`: a part of the client name or identity, or the start of the ID.
 */
FL_API int fl_search_sessions(struct fl_client *client, const char *search, const char *page,
                              uint32_t page_size, struct fl_session_listing **ret,
                              struct fl_error_info *error);
/* Borrowed from the listing. */
FL_API const struct fl_other_homes *
fl_session_listing_other_homes(const struct fl_session_listing *listing);
/* True: the caller lacks the right `admin`, and sessions of other identities are missing. */
FL_API bool fl_session_listing_is_only_own(const struct fl_session_listing *listing);

/* A hold or a wait. */
struct fl_claim_item {
    const char *name, *client;
    const char *session_id; /* empty: only a caller with the right `admin` may see it */
    const char *state;      /* "holds", "waits"; "reserves": its set waits for a later name */
    const char *mode;       /* "exclusive", "shared", "counted" */
    uint64_t token, for_ms;
    uint32_t waiters; /* for this name */
    uint64_t reserved[4];
};
/* Each session waits for a lock that the next one of the same deadlock holds. */
struct fl_deadlock_step {
    size_t deadlock; /* counted from 0 */
    const char *session_id, *client, *waits_for;
};
struct fl_claim_listing {
    struct fl_claim_item *items;
    size_t n_items;
    struct fl_deadlock_step *steps; /* of fl_list_waits() */
    size_t n_steps;
    bool more;             /* the listing is not complete */
    const char *next_page; /* of fl_list_holds(); empty: this was the last page */
    struct fl_other_homes other_homes;
    uint64_t reserved[4];
};
/* The holds of a session, the oldest first, then its waits. Pages as in fl_list_sessions(). With
 * `session_id` NULL, each page has the oldest holds of some sessions: the `page_size` lowest tokens
 * of all pages are the oldest holds of the cluster. */
FL_API int fl_list_holds(struct fl_client *client, const char *session_id, const char *page,
                         uint32_t page_size, struct fl_claim_listing **ret,
                         struct fl_error_info *error);
/* Examines `max` waits, at most 1,000. Lists the holders, then the queue of each of their names. */
FL_API int fl_list_waits(struct fl_client *client, uint32_t max, struct fl_claim_listing **ret,
                         struct fl_error_info *error);
FL_API void fl_claim_listing_free(struct fl_claim_listing *listing);

#ifdef __cplusplus
}
#endif

#endif
