/* Limits how many acquires of one client go to an overloaded leader. Pure.
 *
 * Even refusing requests costs the leader time, so the gateway refuses most of them itself. A
 * client's limit falls by a quarter when the leader refuses one of its acquires, and rises by an
 * eighth in each interval without a refusal. So the leader always gets slightly more than it can
 * handle, but never much more. */
#ifndef FL_GATEWAY_THROTTLE_H
#define FL_GATEWAY_THROTTLE_H

#include <stdint.h>

#define FL_THROTTLE_INTERVAL_MS 100u

/* All 0: no limit. */
struct fl_throttle {
    uint64_t until_ms;   /* the end of this interval */
    uint64_t refused_ms; /* when the leader last refused an acquire */
    uint64_t cut_ms;
    uint32_t max;       /* per interval; 0: no limit */
    uint32_t n, n_last; /* in this interval, in the last one */
};

/* Returns 0: send the acquire, which is now counted. Otherwise refuse it, and report this time in
 * ms as the retry delay. */
uint32_t fl_throttle_take(struct fl_throttle *throttle, uint64_t now_ms);
/* The leader refused an acquire as BUSY. */
void fl_throttle_refused(struct fl_throttle *throttle, uint64_t now_ms);
/* Acquires queue before the leader, whose refusals would come too late: the limit falls at once. */
void fl_throttle_congested(struct fl_throttle *throttle, uint64_t now_ms);

#endif
