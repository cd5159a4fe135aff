/* The holders of a lost cluster trust their locks until their TTL ends. So `restore` and `placement
 * replace` wait, between their proof that the cluster has stopped and their first change. */
#ifndef FL_IDENTITY_OLD_TTL_H
#define FL_IDENTITY_OLD_TTL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* --old-ttl: the longest TTL that the operator knows of. It does not hide a longer one on record.
 * 0 is their word that no old holder trusts a lock any more. */
struct fl_old_ttl {
    bool is_given;
    bool have_leases_ended; /* --leases-ended: no holder trusts a lease any more */
    uint32_t ms;
};

/* What is known of the old cluster's locks; 0: nothing. */
struct fl_old_locks {
    uint32_t longest_ms; /* of all TTLs and leases on record */
    uint32_t session_ms; /* the same without leases; release 0.2.0 records only open sessions */
    /* An operator who limits leases uses them, perhaps only since the backup. */
    uint32_t lease_max_ms;
};

/* Returns the milliseconds to wait. `text` is for the operator, in both cases.
 *   FL_E_INVALID  too long for a command to wait */
int fl_old_ttl_wait_ms(struct fl_old_ttl vouched, struct fl_old_locks known, char *text,
                       size_t text_size);

#endif
