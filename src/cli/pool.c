#include "cli/pool.h"

#include <inttypes.h>
#include <stdio.h>

/* Returns the pool's holders and then its blockers, by index, and NULL after the last one. */
static const struct fl_holder *user_at(const struct fl_description *pool, size_t index)
{
    return index < pool->n_holders ? &pool->holders[index]
                                   : fl_description_blocker(pool, index - pool->n_holders);
}

uint32_t cli_pool_permits_taken(const struct fl_description *pool)
{
    const struct fl_holder *user;
    uint32_t taken = 0;

    for (size_t i = 0; (user = user_at(pool, i)) != NULL; i++)
        taken += user->take;
    return taken;
}

struct limit_range {
    uint32_t smallest, largest;
};

/* Extends the range to include `limit`. A limit of 0 means none, and is ignored. */
static void add_limit(struct limit_range *range, uint32_t limit)
{
    if (limit != 0 && limit < range->smallest)
        range->smallest = limit;
    if (limit > range->largest)
        range->largest = limit;
}

static struct limit_range range_of_limits(const struct fl_description *pool, uint32_t own_limit)
{
    struct limit_range range = {.smallest = UINT32_MAX};
    const struct fl_holder *user;

    add_limit(&range, own_limit);
    add_limit(&range, pool->limit);
    for (size_t i = 0; (user = user_at(pool, i)) != NULL; i++)
        add_limit(&range, user->limit);
    for (size_t i = 0; i < pool->n_waiters; i++)
        add_limit(&range, pool->waiters[i].limit);
    return range;
}

static const char *client_with_smallest_limit(const struct fl_description *pool)
{
    const struct fl_holder *user;

    for (size_t i = 0; (user = user_at(pool, i)) != NULL; i++)
        if (user->limit == pool->limit && user->client[0] != '\0')
            return user->client;
    return "a holder";
}

bool cli_pool_limits_differ(const struct fl_description *pool, uint32_t own_limit,
                            char ret_text[CLI_POOL_TEXT_SIZE])
{
    struct limit_range range = range_of_limits(pool, own_limit);
    const struct fl_waiter *first = pool->n_waiters != 0 ? &pool->waiters[0] : NULL;
    bool waits_for_own_limit = first != NULL && first->limit != 0 && first->limit < pool->limit;

    if (pool->limit == 0 || range.smallest == range.largest)
        return false;
    snprintf(ret_text, CLI_POOL_TEXT_SIZE,
             "the clients' limits differ, from %" PRIu32 " to %" PRIu32 ": the limit %" PRIu32
             " of %s%s %s",
             range.smallest, range.largest, waits_for_own_limit ? first->limit : pool->limit,
             waits_for_own_limit ? "the waiter " : "",
             waits_for_own_limit ? first->client : client_with_smallest_limit(pool),
             pool->waiter_count != 0 ? "holds the queue back" : "applies to all");
    return true;
}
