/* Computes the verdict on a cluster's health, which the CLI, the dashboard and the metrics all
 * show. This code does no I/O, and uses only what the nodes have just answered. */
#ifndef FL_GATEWAY_VERDICT_H
#define FL_GATEWAY_VERDICT_H

#include "admin.pb-c.h"
#include "base/arena.h"

/* The verdict mentions a certificate or a revocation list once it has at most this many seconds
 * left before it expires. */
#define FL_EXPIRY_NOTICE_S (UINT64_C(14) * 24 * 3600)

/* What the gateway itself knows, and contributes to the verdict in addition to the nodes'
 * answers. */
struct fl_verdict_facts {
    uint64_t now_s;        /* The current Unix time. */
    bool has_rules;        /* that keep anything from a client without an identity */
    bool has_rule_for_all; /* The rule `* all *` exists. */
    bool has_document;     /* A process that still waits for it is about to get it. */
    bool is_moving;
    bool is_redis_unshared; /* The leader has told the gateways to refuse fast locks. */
    bool is_unplaced;       /* There is a placement table, but it does not list this cluster. */
    struct fl_redis_fault {
        const char *server, *why;
        bool is_unreachable; /* If this is false, the server answers, but refuses fast locks. */
    } *redis_faults;
    size_t n_redis_faults;
    /* When the gateway's own certificates and revocation lists expire. This field, `unapplied` and
     * `name` are set only for a gateway that runs without a node. */
    Fencelock__V1__StatusResponse__Expiry **expiries;
    size_t n_expiries;
    /* The gateway's files that it could not apply, such as "settings" or "tls". */
    char **unapplied;
    size_t n_unapplied;
    const char *name; /* The gateway's name as the nodes report it, or NULL if it has a node. */
};

/* Judges the cluster's health from the nodes' answers in `status` and the gateway's `facts`. The
 * result is allocated in the arena. */
Fencelock__V1__Verdict *fl_verdict_of(struct fl_arena *arena,
                                      const Fencelock__V1__StatusResponse *status,
                                      const struct fl_verdict_facts *facts);

/* Returns whether a certificate or revocation list that is valid from `from_s` until `until_s`
 * expires so soon that an operator should act. All arguments are Unix times. */
bool fl_expires_soon(uint64_t from_s, uint64_t until_s, uint64_t now_s);

struct fl_quorum {
    unsigned voters, majority;
    unsigned reachable;
    /* The voters that are reachable and can vote, but whose logs are far behind. */
    unsigned lagging;
    /* The reachable voters that neither lag nor hang, and so can store releases. */
    unsigned committing;
    /* The committing voters that have enough disk space and memory, and are not stopping. */
    unsigned up;
    unsigned short_of_memory; /* The voters that are not up only for this reason. */
    int spare; /* How many more voters may fail. It is negative if no majority is up. */
};
/* Counts the cluster's voters as `node` sees them. `answers`, which may be NULL, adds what each
 * node reports about its own disk, lag and memory. */
struct fl_quorum fl_quorum_of(const Fencelock__V1__StatusResponse__Node *node,
                              const Fencelock__V1__StatusResponse *answers);

/* Returns the reason why the node cannot write its own snapshot, or NULL if it reports no such
 * error. The caller must not free the text. */
const char *fl_snapshot_error_of(const Fencelock__V1__StatusResponse__Node *node);

#endif
