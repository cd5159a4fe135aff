/* How long a client may rely on its lease. Both tiers use this rule: clocks are never compared,
 * only their rates matter. */
#ifndef FL_BASE_LEASE_H
#define FL_BASE_LEASE_H

#include <stdint.h>

/* Counts from the sending of the request that was acknowledged; for clocks within 1 % of true time
 * (T1 in docs/internals/testing.md). */
uint64_t fl_lease_validity_ms(uint32_t ttl_ms);

#endif
