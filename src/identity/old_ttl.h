/* Computes how long to wait for the holders of a lost cluster, who trust their locks until their
 * TTL ends. `restore` and `placement replace` wait this long after they have found that the cluster
 * has stopped, and before they change anything. */
#ifndef FL_IDENTITY_OLD_TTL_H
#define FL_IDENTITY_OLD_TTL_H

#include <stddef.h>
#include <stdint.h>

/* What the operator has stated about the old locks. `ms` is --old-ttl, the longest TTL that the
 * operator knows of. A longer TTL on record still applies, unless `ms` is 0, which states that no
 * old holder trusts a lock any more. */
struct fl_old_ttl {
    bool is_given;
    bool have_leases_ended; /* --leases-ended: no holder trusts a lease any more */
    uint32_t ms;
};

/* What the records say about the old cluster's locks. */
struct fl_old_locks {
    uint32_t longest_ms; /* the longest TTL or lease on record, or 0 */
    /* The longest session TTL on record. Release 0.2.0 records only the sessions that are open. */
    uint32_t session_ms;
    /* The longest lease that the old cluster allowed. It counts even if no lease is on record,
     * because the first one may have begun after the backup. */
    uint32_t lease_max_ms;
};

/* Returns the number of milliseconds to wait, or FL_E_INVALID if that is too long for a command. In
 * both cases it writes a message for the operator to `text`. */
int fl_old_ttl_wait_ms(struct fl_old_ttl vouched, struct fl_old_locks known, char *text,
                       size_t text_size);

#endif
