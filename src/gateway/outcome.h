/* One table of all error reasons: each has a gRPC code and a message that says what to do. The
 * names are stable and part of the API; docs/reference/api.md lists them. */
#ifndef FL_GATEWAY_OUTCOME_H
#define FL_GATEWAY_OUTCOME_H

#include <stdbool.h>

#include "gateway/router.h"
#include "protocol/calls.h"
#include "protocol/client_counts.h"
#include "rpc/status.h"

/* name, code, message */
#define FL_REASON_TABLE(X)                                                                         \
    X(BAD_ARGUMENT, INVALID_ARGUMENT, "an argument is invalid")                                    \
    X(BAD_MESSAGE, INVALID_ARGUMENT,                                                               \
      "the request has the wrong message type for this call: generate the client's stubs from "    \
      "this release's .proto files")                                                               \
    X(SESSION_NOT_FOUND, NOT_FOUND,                                                                \
      "the session does not exist or has ended, so its locks are lost: open a new session")        \
    X(STALE_TOKEN, FAILED_PRECONDITION,                                                            \
      "the token is no longer current: the lock was released or lost, and another client may "     \
      "hold it now")                                                                               \
    X(LEASE_NOT_FOUND, NOT_FOUND,                                                                  \
      "the lease has ended or was never granted by this cluster: another client may hold its "     \
      "lock")                                                                                      \
    X(SET_SPLIT, FAILED_PRECONDITION, "all locks of a set must belong to the same cluster")        \
    X(MODE_CONFLICT, FAILED_PRECONDITION, "the name is in use in another mode")                    \
    X(REQUEST_REUSED, FAILED_PRECONDITION,                                                         \
      "this request_id or lease_id was already used with other arguments: use a new one")          \
    X(REQUEST_ENDED, FAILED_PRECONDITION,                                                          \
      "the lock that this request acquired was already released or lost: retry with a new "        \
      "request_id or lease_id")                                                                    \
    X(PERMISSION_DENIED, PERMISSION_DENIED,                                                        \
      "no access rule allows this: ask an administrator for one")                                  \
    X(CREDENTIAL_MISSING, UNAUTHENTICATED,                                                         \
      "authentication required: send a credential or a client certificate")                        \
    X(CREDENTIAL_UNKNOWN, UNAUTHENTICATED,                                                         \
      "unknown credential: it was revoked, or belongs to another cluster")                         \
    X(CREDENTIAL_EXPIRED, UNAUTHENTICATED,                                                         \
      "the credential has expired: get a new one; you can still release your locks")               \
    X(NO_LEADER, UNAVAILABLE,                                                                      \
      "this gateway cannot reach a leader: retry the same request, preferably at another "         \
      "endpoint")                                                                                  \
    X(NODE_UNREACHABLE, UNAVAILABLE,                                                               \
      "this gateway cannot reach any node: retry at another endpoint")                             \
    X(NODE_STARTING, UNAVAILABLE, "the node is starting: retry shortly, or try another endpoint")  \
    X(CHANGE_RUNNING, UNAVAILABLE,                                                                 \
      "an earlier change of members or of the leader is still in progress, or has not reached "    \
      "every node: retry shortly")                                                                 \
    X(SHUTTING_DOWN, UNAVAILABLE,                                                                  \
      "this gateway is stopping: retry the same request at another endpoint")                      \
    X(BUSY, RESOURCE_EXHAUSTED, "too many pending requests: retry the same request later")         \
    X(RATE_LIMITED, RESOURCE_EXHAUSTED,                                                            \
      "too many requests per second for this client or lock name: slow down")                      \
    X(OVER_QUOTA, RESOURCE_EXHAUSTED,                                                              \
      "a quota is used up: release unused locks, or ask for a higher quota")                       \
    X(DISK_FULL, RESOURCE_EXHAUSTED,                                                               \
      "the cluster's disks are full: new locks are refused, releases still work. Free space on "   \
      "the nodes, then retry")                                                                     \
    X(MEMORY_FULL, RESOURCE_EXHAUSTED,                                                             \
      "the leader, or too many voters, are short of memory: new locks are refused, the largest "   \
      "team's first. Releases still work. `fencelock status` shows the cause and what to do")      \
    X(STATES_DIFFER, RESOURCE_EXHAUSTED,                                                           \
      "the nodes have different lock states: new locks are refused, releases still work. Check "   \
      "the nodes' logs")                                                                           \
    X(TOKENS_EXHAUSTED, RESOURCE_EXHAUSTED,                                                        \
      "this cluster has used its last token: create a new cluster")                                \
    X(SLOW_READER, RESOURCE_EXHAUSTED,                                                             \
      "the client reads this stream too slowly: open the stream again and read it promptly")       \
    X(STREAM_REPLACED, ABORTED, "another stream has taken over this session")                      \
    X(STREAM_SILENT, ABORTED,                                                                      \
      "no message arrived for the session's ttl_ms: resume the session or open a new one, and "    \
      "send a heartbeat every third of ttl_ms")                                                    \
    X(BAD_SEQUENCE, FAILED_PRECONDITION,                                                           \
      "a stream must begin with an open or resume message, and must not send either again")        \
    X(WATCH_INTERRUPTED, ABORTED, "the watch missed changes: start it again without from_index")   \
    X(STRICT_ONLY, FAILED_PRECONDITION,                                                            \
      "this cluster allows only strict locks for this name: omit tier")                            \
    X(FAST_TIER_FAILED, UNAVAILABLE, "the fast tier failed: retry the same request")               \
    X(FAST_LOCK_LOST, FAILED_PRECONDITION,                                                         \
      "a fast lock of this session is lost: stop the work that it protects, then release the "     \
      "lock")                                                                                      \
    X(WRONG_HOME, FAILED_PRECONDITION, "another cluster grants this name")                         \
    X(WRONG_CLUSTER, FAILED_PRECONDITION,                                                          \
      "the request expects another cluster: check the endpoints")                                  \
    X(NAME_MOVING, UNAVAILABLE,                                                                    \
      "the name is moving to another cluster: retry the same request shortly")                     \
    X(OLD_PLACEMENT, FAILED_PRECONDITION,                                                          \
      "the placement table has changed since you read it: read it again, and repeat your edit")    \
    X(OLD_ACCESS, FAILED_PRECONDITION,                                                             \
      "the access document has changed since you read it: read it again, and repeat your edit")    \
    X(OTHER_PLACEMENT, FAILED_PRECONDITION,                                                        \
      "this cluster is not listed in the placement table, or belongs to another Fencelock "        \
      "service. If you have just restored this cluster, run `fencelock placement replace`")        \
    X(UNSAFE_PLACEMENT, FAILED_PRECONDITION,                                                       \
      "this cluster holds locks that the new table assigns to another cluster: stop the clients "  \
      "that hold them, then run `fencelock placement sync`")                                       \
    X(OUT_OF_MEMORY, RESOURCE_EXHAUSTED, "the gateway is out of memory: retry later")              \
    X(INTERNAL, INTERNAL, "the cluster sent an invalid reply: please report this bug")

enum fl_reason {
#define X(name, code, sentence) FL_REASON_##name,
    FL_REASON_TABLE(X)
#undef X
        FL_REASON_COUNT,
};

extern const struct fl_reason_row {
    const char *name; /* "NO_LEADER" */
    enum fl_rpc_code code;
    const char *sentence;
} fl_reasons[FL_REASON_COUNT];

/* A status and its texts. `status` points into them: do not copy the struct. */
struct fl_outcome {
    struct fl_rpc_status status;
    char text[FL_MISSING_RULE_BYTES], field[64];
    char home[FL_PLACEMENT_CLUSTER_NAME_MAX + 1];
    char home_endpoints[FL_PLACEMENT_ENDPOINTS_MAX + 1], home_url[FL_PLACEMENT_ENDPOINTS_MAX + 1];
    enum fl_reason reason;
    enum fl_limit limit; /* that refused the request */
};

void fl_outcome_set(struct fl_outcome *outcome, enum fl_reason reason);
/* With another message than in the table. */
void fl_outcome_set_text(struct fl_outcome *outcome, enum fl_reason reason, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Access denied: the message names the missing rule. */
void fl_outcome_set_denied(struct fl_outcome *outcome, struct fl_str identity, enum fl_right right,
                           struct fl_str name);
/* BAD_ARGUMENT: "FIELD WHY", e.g. "name is empty". */
void fl_outcome_set_fault(struct fl_outcome *outcome, const char *field, const char *why);

/* WRONG_HOME: another cluster grants the name. */
void fl_outcome_set_home(struct fl_outcome *outcome, const struct fl_reply_home *home);

/* The error in a client's message. */
void fl_outcome_of_arguments(struct fl_outcome *outcome, const struct fl_arguments *args);

/* The result of a routed request. True: success (OK, GRANTED, HELD, TIMED_OUT, CANCELLED); see
 * `reply`. False: `outcome` has the error. `reply` may be NULL if `how` is not REPLIED. */
bool fl_outcome_of(struct fl_outcome *outcome, enum fl_routed_result how,
                   const struct fl_reply *reply);
/* An error of fl_router_send(). */
void fl_outcome_of_error(struct fl_outcome *outcome, int error);

#endif
