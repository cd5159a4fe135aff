#include "identity/old_ttl.h"

#include <stdio.h>

#include "base/error.h"
#include "base/same_command.h"

/* The shortest wait if the operator gives no TTL. It is the default TTL of clients, because some
 * may have opened sessions after the backup was taken. */
#define WAIT_MS_MIN 10000u
/* The longest wait that a command accepts, which is the longest TTL that a session can have. */
#define WAIT_MS_MAX 3600000u

static uint32_t max_of(uint32_t a, uint32_t b)
{
    return a > b ? a : b;
}

static uint32_t longest_trust_ms(struct fl_old_ttl vouched, struct fl_old_locks known)
{
    uint32_t ms = max_of(vouched.is_given ? vouched.ms : WAIT_MS_MIN, known.session_ms);

    if (vouched.is_given && vouched.ms == 0)
        return 0;
    if (!vouched.have_leases_ended)
        ms = max_of(ms, known.lease_max_ms);
    /* With --leases-ended, a very long lease on record is ignored. The operator must then give a
     * TTL too, because the record of sessions may be incomplete. */
    if (known.longest_ms > WAIT_MS_MAX && vouched.have_leases_ended && vouched.is_given)
        return ms;
    return max_of(ms, known.longest_ms);
}

int fl_old_ttl_wait_ms(struct fl_old_ttl vouched, struct fl_old_locks known, char *text,
                       size_t text_size)
{
    uint32_t ms = longest_trust_ms(vouched, known);

    if (ms > WAIT_MS_MAX) {
        uint32_t ttl_ms = max_of(WAIT_MS_MIN, known.session_ms);

        if (vouched.ms <= WAIT_MS_MAX)
            ttl_ms = max_of(ttl_ms, vouched.ms);
        if (vouched.have_leases_ended && !vouched.is_given) {
            snprintf(text, text_size,
                     "--leases-ended also needs --old-ttl, set to the longest session TTL in use "
                     "(at most 1h); nothing was changed. Run: " FL_SAME_COMMAND " --old-ttl %us",
                     (ttl_ms + 999) / 1000);
            return FL_E_INVALID;
        }
        snprintf(text, text_size,
                 "clients may still rely on their leases for %.1f hours (lease_max) after the old "
                 "cluster stopped; nothing was changed. Stop these clients, or wait that long. "
                 "Then run the following, with --old-ttl set to the longest session TTL in use (at "
                 "most 1h): " FL_SAME_COMMAND " --leases-ended --old-ttl %us",
                 ms / 3600e3, (ttl_ms + 999) / 1000);
        return FL_E_INVALID;
    }
    snprintf(text, text_size, "Waiting %g s, until the locks of the old cluster have expired.%s",
             ms / 1e3,
             vouched.is_given && ms == vouched.ms && !vouched.have_leases_ended
                 ? ""
                 : " This is the longest TTL on record, but the record may be incomplete. "
                   "Interrupt if clients had a longer TTL, and repeat with --old-ttl TIME.");
    return (int)ms;
}
