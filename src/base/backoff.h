/* How long to wait before the next attempt. The limit doubles with each failure, and the time is
 * random, so that clients that failed together do not return together. */
#ifndef FL_BASE_BACKOFF_H
#define FL_BASE_BACKOFF_H

#include "base/random.h"

struct fl_backoff {
    uint32_t first_ms, max_ms; /* the limit after the first failure, and the highest limit */
    bool has_full_jitter;      /* wait at least 1 ms, instead of half of the limit */
};

/* For a request that failed temporarily. It ends by its own timeout, so the limit does not grow. */
#define FL_BACKOFF_REQUEST ((struct fl_backoff){.first_ms = 160, .max_ms = 160})

/* `earlier_failures`: in a row, before the one that has just happened. */
uint64_t fl_backoff_ms(struct fl_backoff backoff, unsigned earlier_failures,
                       struct fl_random *random);

#endif
