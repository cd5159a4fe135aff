#include "base/old_ttl.h"

#include <stdio.h>

#include "base/error.h"

/* The default TTL of clients: they may have come after the backup. */
#define WAIT_MS_MIN 10000u
/* The longest TTL of a session. */
#define WAIT_MS_MAX 3600000u

int fl_old_ttl_wait_ms(struct fl_old_ttl vouched, uint32_t known_ms, char *text, size_t text_size)
{
    uint32_t ms = known_ms > WAIT_MS_MIN ? known_ms : WAIT_MS_MIN;

    if (vouched.is_given)
        ms = vouched.ms;
    if (ms > WAIT_MS_MAX) {
        snprintf(
            text, text_size,
            "holders of leases may trust them for %.1f hours after the old cluster stopped. Stop "
            "them or wait, then vouch with --old-ttl 0; nothing was changed",
            ms / 3600e3);
        return FL_E_INVALID;
    }
    snprintf(text, text_size, "Waiting %g s, until the locks of the old cluster have expired.%s",
             ms / 1e3,
             vouched.is_given
                 ? ""
                 : " This is the longest TTL on record. If a client had a longer TTL or a lease, "
                   "or all have expired already, interrupt and give --old-ttl TIME.");
    return (int)ms;
}
