#include "gateway/throttle.h"

/* After this time without a refusal, the overload has ended. */
#define FORGET_MS 2000u
/* Per interval: enough for a normal client, and almost nothing for a flood. */
#define CONGESTED_MAX 16u

/* Rises faster the longer the leader refuses nothing: after a long overload the limit may be close
 * to zero, while the leader is idle. */
static uint32_t gain(const struct fl_throttle *throttle, uint64_t now_ms)
{
    uint64_t calm = (now_ms - throttle->refused_ms) / FL_THROTTLE_INTERVAL_MS;

    return (throttle->max >> (calm < 3 ? 3 - calm : 0)) + 1;
}

static void begin_interval(struct fl_throttle *throttle, uint64_t now_ms)
{
    if (now_ms >= throttle->refused_ms + FORGET_MS)
        throttle->max = 0;
    else if (throttle->max != 0 &&
             throttle->refused_ms + FL_THROTTLE_INTERVAL_MS < throttle->until_ms)
        throttle->max += gain(throttle, now_ms);
    throttle->until_ms = now_ms + FL_THROTTLE_INTERVAL_MS;
    throttle->n_last = throttle->n;
    throttle->n = 0;
}

uint32_t fl_throttle_take(struct fl_throttle *throttle, uint64_t now_ms)
{
    if (now_ms >= throttle->until_ms)
        begin_interval(throttle, now_ms);
    if (throttle->max != 0 && throttle->n >= throttle->max)
        return (uint32_t)(throttle->until_ms - now_ms);
    throttle->n++;
    return 0;
}

/* At most one cut per interval, also for acquires sent before the last cut: when answers take long,
 * the limit must fall more, and it recovers quickly. */
void fl_throttle_refused(struct fl_throttle *throttle, uint64_t now_ms)
{
    uint32_t most = throttle->n > throttle->n_last ? throttle->n : throttle->n_last;

    throttle->refused_ms = now_ms;
    if (throttle->max != 0 && now_ms < throttle->cut_ms + FL_THROTTLE_INTERVAL_MS)
        return;
    if (throttle->max == 0)
        throttle->max = most;
    throttle->max -= (throttle->max + 3) / 4;
    if (throttle->max == 0)
        throttle->max = 1;
    throttle->cut_ms = now_ms;
}

void fl_throttle_congested(struct fl_throttle *throttle, uint64_t now_ms)
{
    throttle->refused_ms = now_ms;
    if (throttle->max == 0 || throttle->max > CONGESTED_MAX)
        throttle->max = CONGESTED_MAX;
}
