#include "seeds.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "copies.h"
#include "documents.h"
#include "fake_system.h"
#include "fast_tier.h"
#include "liveness.h"
#include "successions.h"
#include "zones.h"

#define SUCCESSION_EVERY 12

static const char *const fault_names[] = {
#define X(name, what) what,
    WORLD_FAULT_TABLE(X)
#undef X
};

_Static_assert(CHECKER_HOLD_STATES == FL_HOLD_ENDED + 1, "the checker counts each state");

const char *const plot_names[PLOTS] = {"faults",   "operator", "placement", "succession", "fast",
                                       "liveness", "zones",    "copies",    "teams"};

enum plot seed_plot(uint64_t seed)
{
    if (seed % SUCCESSION_EVERY == SUCCESSION_EVERY - 1)
        return PLOT_SUCCESSION;
    if (seed % 12 == 4)
        return PLOT_FAST;
    if (seed % 12 == 10)
        return PLOT_LIVENESS;
    if (seed % 12 == 8)
        return PLOT_ZONES;
    if (seed % 24 == 2)
        return seed % 48 == 2 ? PLOT_COPIES : PLOT_TEAMS;
    return seed % 6 == 0 ? PLOT_OPERATOR : seed % 6 == 3 ? PLOT_PLACEMENT : PLOT_FAULTS;
}

bool seed_draws_kinds(uint64_t seed)
{
    struct region_options options;
    struct timeline time;

    timeline_init(&time, seed);
    fake_system_begin(&time); /* draws a number first, as in world_new() */
    region_draw(&options, &time);
    timeline_deinit(&time);
    return options.app.term_one_in != 0 && seed_plot(seed) != PLOT_FAST &&
           seed_plot(seed) != PLOT_LIVENESS && seed_plot(seed) != PLOT_ZONES &&
           seed_plot(seed) != PLOT_COPIES;
}

static void play(struct world *world, uint64_t seed, struct operator_desk *desk)
{
    enum plot plot = seed_plot(seed);
    struct operator_options options;

    if (plot == PLOT_SUCCESSION) {
        successions_play(desk, world, seed / SUCCESSION_EVERY);
        return;
    }
    if (plot == PLOT_FAST) {
        fast_tier_play(world);
        return;
    }
    if (plot == PLOT_LIVENESS) {
        liveness_play(world);
        return;
    }
    if (plot == PLOT_ZONES) {
        zones_play(world);
        return;
    }
    if (plot == PLOT_COPIES) {
        copies_play(world);
        return;
    }
    if (plot == PLOT_TEAMS) {
        documents_play(world);
        return;
    }
    if (plot == PLOT_FAULTS) {
        region_draw(&options.region, &world->time);
        region_play(world_add_region(world, &options.region));
        return;
    }
    operator_draw(&options, plot == PLOT_PLACEMENT, &world->time);
    operator_init(desk, world, &options);
    operator_play(desk);
}

static void add_promises(struct promise_counts *sum, const struct promise_counts *counts)
{
    sum->returned += counts->returned;
    sum->inherited += counts->inherited;
    sum->lapsed += counts->lapsed;
    sum->contradicted += counts->contradicted;
    sum->expired += counts->expired;
}

void seed_run(uint64_t seed, bool is_telling, struct seed_totals *totals,
              struct seed_result *ret_result)
{
    struct world *world = world_new(seed, is_telling);
    struct operator_desk desk = {0};

    play(world, seed, &desk);
    ret_result->hash = world->time.hash;
    ret_result->virtual_us = world->time.now_us;
    ret_result->holds = !timeline_has_failed(&world->time);
    memcpy(ret_result->failure, world->time.failure, sizeof ret_result->failure);
    totals->seeds++;
    totals->failed += !ret_result->holds;
    for (unsigned i = 0; i < world->n_regions; i++) {
        totals->operations += region_operations(&world->regions[i]);
        totals->granted += region_granted(&world->regions[i]);
    }
    totals->events += world->time.n_events;
    totals->expiries += world->checker.expiries;
    add_promises(&totals->promises, &world->checker.promises);
    totals->refused_writes += world->fence.refused;
    totals->virtual_us += world->time.now_us;
    for (unsigned i = 0; i < WORLD_FAULTS; i++)
        totals->happened[i] += world->happened[i];
    for (unsigned i = 0; i < CHECKER_KINDS; i++)
        totals->kinds[i] += world->checker.kinds[i];
    for (unsigned is_lease = 0; is_lease < 2; is_lease++)
        for (unsigned from = 0; from <= FL_HOLD_ENDED; from++)
            for (unsigned to = 0; to <= FL_HOLD_ENDED; to++)
                totals->hold_changes.n[is_lease][from][to] +=
                    world->checker.hold_changes.n[is_lease][from][to];
    if (world->regions[0].options.app.term_one_in != 0)
        totals->kinds_us += world->time.now_us;
    world_free(world);
    operator_deinit(&desk);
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

unsigned seed_totals_unreached(const struct seed_totals *totals, bool prints)
{
    static const char *const states[FL_HOLD_ENDED + 1] = {
        "new",  "routing",   "requested", "paused",   "cancelling",
        "held", "releasing", "lost",      "detached", "ended"};
    unsigned n = 0, n_unreached = 0;

    for (unsigned is_lease = 0; is_lease < 2; is_lease++) {
        for (enum fl_hold_state from = 0; from <= FL_HOLD_ENDED; from++) {
            for (enum fl_hold_state to = 0; to <= FL_HOLD_ENDED; to++) {
                if (!fl_hold_may_change(from, to) || (to == FL_HOLD_DETACHED && !is_lease))
                    continue;
                n++;
                if (totals->hold_changes.n[is_lease][from][to] != 0)
                    continue;
                n_unreached++;
                if (prints)
                    printf("never happened: a hold with a %s goes from %s to %s\n",
                           is_lease ? "lease" : "session", states[from], states[to]);
            }
        }
    }
    if (prints)
        printf("%u of %u transitions of a hold\n", n - n_unreached, n);
    return n_unreached;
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
           " values, %" PRIu64 " slots, %" PRIu64 " with several permits, %" PRIu64
           " superseded waits\n",
           (double)totals->kinds_us / 3.6e9, totals->kinds[KIND_SET], totals->kinds[KIND_LEASE],
           totals->kinds[KIND_VALUE], totals->kinds[KIND_SLOT], totals->kinds[KIND_TAKE],
           totals->kinds[KIND_SUPERSEDED]);
    printf("%" PRIu64 " promised releases: %" PRIu64 " met a new leader, %" PRIu64
           " lapsed, %" PRIu64 " of these were contradicted; %" PRIu64 " ended by an expiry\n",
           totals->promises.returned, totals->promises.inherited, totals->promises.lapsed,
           totals->promises.contradicted, totals->promises.expired);
    for (unsigned i = 0; i < WORLD_FAULTS; i++)
        if (totals->happened[i] == 0)
            printf("never happened: %s\n", fault_names[i]);
    (void)seed_totals_unreached(totals, true);
}
