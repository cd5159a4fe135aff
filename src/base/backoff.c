#include "base/backoff.h"

uint64_t fl_backoff_ms(struct fl_backoff backoff, unsigned earlier_failures,
                       struct fl_random *random)
{
    uint64_t limit_ms = backoff.first_ms;

    for (; earlier_failures > 0 && limit_ms < backoff.max_ms; earlier_failures--)
        limit_ms *= 2;
    if (limit_ms > backoff.max_ms)
        limit_ms = backoff.max_ms;
    return fl_random_between(random, backoff.has_full_jitter ? 1 : limit_ms / 2, limit_ms);
}
