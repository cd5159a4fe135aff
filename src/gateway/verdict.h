/* The one judgement of a cluster's health, which the tool, the dashboard and the metrics show.
 * Pure. It uses only what the nodes have just answered. */
#ifndef FL_GATEWAY_VERDICT_H
#define FL_GATEWAY_VERDICT_H

#include "admin.pb-c.h"
#include "base/arena.h"

/* An expiry is announced this early. */
#define FL_EXPIRY_NOTICE_S (UINT64_C(14) * 24 * 3600)

/* What the gateway adds to the answers of the nodes. */
struct fl_verdict_facts {
    uint64_t now_s; /* Unix time */
    bool has_rules, is_moving;
    bool is_unplaced; /* there is a placement table, and it lacks this cluster */
    struct fl_redis_fault {
        const char *server, *why;
        bool is_unreachable; /* otherwise the server answers, but refuses */
    } *redis_faults;
    size_t n_redis_faults;
    Fencelock__V1__StatusResponse__Expiry **expiries; /* of a gateway without a node */
    size_t n_expiries;
    char **unapplied; /* the same */
    size_t n_unapplied;
    const char *name; /* the same; as the nodes report it; NULL: it has a node */
};

/* Allocates in the arena. */
Fencelock__V1__Verdict *fl_verdict_of(struct fl_arena *arena,
                                      const Fencelock__V1__StatusResponse *status,
                                      const struct fl_verdict_facts *facts);

/* Whether a certificate or revocation list with this lifetime needs an operator. Unix times. */
bool fl_expires_soon(uint64_t from_s, uint64_t until_s, uint64_t now_s);

struct fl_quorum {
    unsigned voters, majority;
    unsigned reachable;
    unsigned lagging;    /* reachable, and can vote, but far behind */
    unsigned committing; /* reachable, and neither lag nor hang: they store releases */
    unsigned up;         /* committing, with disk space and memory, and not stopping */
    int spare;           /* voters that may still fail; negative: no majority is up */
};
/* As this node sees it. `answers` may be NULL. It adds what each node says of its own disk and lag,
 * which a `node` of an earlier release does not know, and of its memory. */
struct fl_quorum fl_quorum_of(const Fencelock__V1__StatusResponse__Node *node,
                              const Fencelock__V1__StatusResponse *answers);

/* Why the node cannot write a snapshot of its own. Borrowed; NULL: it reports no such error. */
const char *fl_snapshot_error_of(const Fencelock__V1__StatusResponse__Node *node);

#endif
