/* Quotas: the maximum number of sessions, holds and waits of a client, a name or a prefix. The
 * leader checks them before a request enters the log. Requests that release something are never
 * refused (S18).
 *
 * A wait also counts as a hold, because it will become one, so a quota of holds is never
 * exceeded. So does each name of a set, and each block. A lease is not counted as a session. */
#ifndef FL_NODE_QUOTAS_H
#define FL_NODE_QUOTAS_H

#include <stdint.h>

#include "base/prefix_search.h"
#include "core/machine.h"
#include "protocol/client_counts.h"

/* 0: no limit. */
struct fl_quotas {
    uint32_t name_waits;   /* maximum length of a queue */
    uint32_t lease_max_ms; /* the leader writes it into the state, which checks it; 0: not set */
    struct fl_quota_prefix {
        char prefix[FL_USAGE_PREFIX_BYTES_MAX + 1];
        uint32_t holds, waits;
    } prefixes[FL_USAGE_PREFIXES_MAX]; /* in byte order */
    unsigned n_prefixes;
};

enum fl_quota_kind {
    FL_QUOTA_NAME_WAITS,
    FL_QUOTA_PREFIX_HOLDS,
    FL_QUOTA_PREFIX_WAITS,
};

struct fl_quota_refusal {
    enum fl_limit limit;
    char why[256 + FL_NAME_MAX];
    uint32_t retry_ms; /* 0: retrying does not help: the client must release something first */
};

/* Whether `used` has reached `max`; then fills in the refusal. `prefix` is for quotas of a
 * prefix. */
bool fl_quota_is_full(enum fl_quota_kind kind, uint64_t used, uint32_t max, const char *prefix,
                      struct fl_quota_refusal *ret_refusal);
/* The same for the sessions, holds, waits or watches of a client. The access document has these
 * quotas, and may be NULL. */
bool fl_quota_of_client_is_full(const struct fl_access *access, struct fl_user client,
                                enum fl_team_limit limit, uint64_t used,
                                struct fl_quota_refusal *ret_refusal);
/* Whether any quota on sessions or locks is set. */
bool fl_quotas_are_on(const struct fl_quotas *quotas, const struct fl_access *access);
/* Begins a search for the rows of `prefixes` that apply to a name. */
struct fl_prefix_search fl_quotas_search(const struct fl_quotas *quotas, struct fl_str name);

#endif
