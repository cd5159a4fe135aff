#include "seeds.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "fake_system.h"

static const char *const fault_names[] = {
#define X(name, what) what,
    WORLD_FAULT_TABLE(X)
#undef X
};

bool seed_draws_kinds(uint64_t seed)
{
    struct region_options options;
    struct timeline time;

    timeline_init(&time, seed);
    fake_system_begin(&time); /* draws a number first, as in world_new() */
    region_draw(&options, &time);
    timeline_deinit(&time);
    return options.app.term_one_in != 0;
}

void seed_run(uint64_t seed, bool is_telling, struct seed_totals *totals,
              struct seed_result *ret_result)
{
    struct world *world = world_new(seed, is_telling);
    struct region_options options;
    struct region *region;

    region_draw(&options, &world->time);
    region = world_add_region(world, &options);
    region_play(region);
    ret_result->hash = world->time.hash;
    ret_result->virtual_us = world->time.now_us;
    ret_result->holds = !timeline_has_failed(&world->time);
    memcpy(ret_result->failure, world->time.failure, sizeof ret_result->failure);
    totals->seeds++;
    totals->failed += !ret_result->holds;
    totals->operations += region_operations(region);
    totals->granted += region_granted(region);
    totals->events += world->time.n_events;
    totals->expiries += world->checker.expiries;
    totals->refused_writes += world->fence.refused;
    totals->virtual_us += world->time.now_us;
    for (unsigned i = 0; i < WORLD_FAULTS; i++)
        totals->happened[i] += world->happened[i];
    for (unsigned i = 0; i < CHECKER_KINDS; i++)
        totals->kinds[i] += world->checker.kinds[i];
    if (region->options.app.term_one_in != 0)
        totals->kinds_us += world->time.now_us;
    world_free(world);
}

uint64_t seed_totals_faults(const struct seed_totals *totals)
{
    uint64_t n = 0;

    for (unsigned i = 0; i < WORLD_FAULTS; i++)
        n += totals->happened[i];
    return n;
}

double seed_totals_hours(const struct seed_totals *totals)
{
    return (double)totals->virtual_us / 3.6e9;
}

void seed_totals_print(const struct seed_totals *totals, double cpu_s)
{
    double hours = seed_totals_hours(totals);

    printf("%" PRIu64 " seeds, %" PRIu64 " failed; %.2f virtual hours in %.1f s (%.1f a minute), "
           "%" PRIu64 " operations, %" PRIu64 " grants, %" PRIu64 " faults, %" PRIu64
           " expiries, %" PRIu64 " stale writes refused, %" PRIu64 " events\n",
           totals->seeds, totals->failed, hours, cpu_s, cpu_s > 0 ? hours / cpu_s * 60 : 0,
           totals->operations, totals->granted, seed_totals_faults(totals), totals->expiries,
           totals->refused_writes, totals->events);
    printf("%.2f of these hours with all kinds: %" PRIu64 " sets, %" PRIu64 " leases, %" PRIu64
           " values, %" PRIu64 " slots, %" PRIu64 " superseded waits\n",
           (double)totals->kinds_us / 3.6e9, totals->kinds[KIND_SET], totals->kinds[KIND_LEASE],
           totals->kinds[KIND_VALUE], totals->kinds[KIND_SLOT], totals->kinds[KIND_SUPERSEDED]);
    for (unsigned i = 0; i < WORLD_FAULTS; i++)
        if (totals->happened[i] == 0)
            printf("never happened: %s\n", fault_names[i]);
}
