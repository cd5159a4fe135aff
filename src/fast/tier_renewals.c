/* When held locks are renewed (X3). */
#include "base/assert.h"
#include "fast/tier_internal.h"

/* With fewer, Redis wakes up more often, each time with cold caches. More would delay the acquires
 * that follow them: these take about 3 ms. */
#define RENEWALS_AT_ONCE 1024

static uint32_t renewal_interval_ms(const struct fl_fast_hold *hold)
{
    return hold->renewal_ms != 0 ? hold->renewal_ms : hold->ttl_ms / 3;
}

void fl_tier__schedule_renewal(struct fl_tier *tier, struct fl_fast_hold *hold)
{
    FL_ASSERT(hold->state == FL_FAST_HELD && hold->place == FL_FAST_IDLE && !is_errand(hold));
    fl_list_append(&tier->renewals[hold->bucket], &hold->renewal_link);
    fl_tier__schedule_command(tier, hold, hold->sent_ms + renewal_interval_ms(hold));
}

void fl_tier__renew(struct fl_tier *tier, struct fl_fast_hold *hold, uint64_t now_ms)
{
    struct fl_list *others = &tier->renewals[hold->bucket];

    FL_ASSERT(hold->state == FL_FAST_HELD && now_ms < hold->until_ms);
    fl_tier__send_command(tier, hold, now_ms);
    for (unsigned n = 1; n < RENEWALS_AT_ONCE && !fl_list_is_empty(others); n++) {
        struct fl_fast_hold *other =
            FL_CONTAINER_OF(others->next, struct fl_fast_hold, renewal_link);

        if (other->state != FL_FAST_HELD || now_ms >= other->until_ms ||
            now_ms < other->sent_ms + renewal_interval_ms(other) / 2)
            return;
        fl_tier__send_command(tier, other, now_ms);
    }
}
