#include "node/meter.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/prefix_search.h"
#include "base/top.h"
#include "node/internal.h"

/* Entries of each sketch: it contains every name with more than 0.4 % of all events. */
#define SKETCH_PLACES 256
/* Counts lose a fifth every five seconds, so events of half a minute ago have little weight. */
#define FADE_EVERY_MS 5000
#define FADE_FACTOR   0.8
/* A name without waiters leaves the lists half a minute after its last acquire. */
#define FADES_MAX (30000 / FADE_EVERY_MS)
/* Counts are in thousandths, so that a single event fades slowly. */
#define UNIT 1000u
/* Above these numbers of events between two ticks, count only every sixteenth, with weight sixteen:
 * a sample gives the same result with less work. A grant matters only if its name has many; a
 * single waiter should be seen. */
#define SAMPLE_ALL_GRANTS 64u
#define SAMPLE_ALL_OTHERS 1000u
#define SAMPLE_EACH       16u
/* Names visited for the oldest holds between two ticks: less than a millisecond's work. */
#define NAMES_PER_LOOK 1000u
/* The least share of a prefix. Prefixes for which nothing is left come first at the next tick. */
#define NAMES_PER_WALK_MIN 250u

/* Finds the oldest hold of one prefix. Each call continues after the last visited name. */
struct walk {
    uint64_t since_ms, oldest_ms; /* log time, 0: none; of the present pass, and of the last
                                   * complete one */
    size_t last_len;
    char last[FL_NAME_MAX]; /* last visited name */
};

struct fl_meter {
    struct fl_top *busiest, *contended;
    struct fl_queues queues;
    uint64_t looked_ms, inherited_ms; /* log time; see struct history for the second */
    uint64_t faded_ms, rates_from_ms;
    uint32_t n_grants, n_others; /* of acquires since the last tick */
    bool is_leader;
    struct walk *walks; /* owned; one per prefix */
    unsigned next_walk;
    struct fl_figures sums; /* only the counters and the prefixes (owned) are used */
};

static int compare_prefixes(const void *a, const void *b)
{
    const struct fl_figures_prefix *first = a, *second = b;

    return strcmp(first->prefix, second->prefix);
}

/* Without duplicates, which would repeat time series. */
static void set_prefixes(struct fl_figures *sums, const char *const *prefixes, unsigned n)
{
    struct fl_figures_prefix *rows = fl_xcalloc(n + 1, sizeof *rows);

    for (unsigned i = 0; i < n; i++)
        snprintf(rows[i].prefix, sizeof rows[i].prefix, "%s", prefixes[i]);
    qsort(rows, n, sizeof *rows, compare_prefixes);
    for (unsigned i = 0; i <= n; i++) {
        if (i == n || compare_prefixes(&rows[i], &rows[i + 1]) != 0)
            rows[sums->n_prefixes++] = rows[i];
    }
    sums->prefixes = rows;
}

struct fl_meter *fl_meter_new(const char *const *prefixes, unsigned n, struct fl_hash_key key)
{
    struct fl_meter *meter = fl_xcalloc(1, sizeof *meter);

    meter->busiest = fl_top_new(SKETCH_PLACES, FL_NAME_MAX, key);
    meter->contended = fl_top_new(SKETCH_PLACES, FL_NAME_MAX, key);
    set_prefixes(&meter->sums, prefixes, n < FL_METER_PREFIXES_MAX ? n : FL_METER_PREFIXES_MAX);
    meter->walks = fl_xcalloc(meter->sums.n_prefixes, sizeof *meter->walks);
    return meter;
}

void fl_meter_free(struct fl_meter *meter)
{
    if (meter == NULL)
        return;
    fl_top_free(meter->busiest);
    fl_top_free(meter->contended);
    free(meter->walks);
    free(meter->sums.prefixes);
    free(meter);
}

void fl_meter_role(struct fl_meter *meter, bool is_leader)
{
    meter->sums.leaderships += is_leader && !meter->is_leader;
    meter->is_leader = is_leader;
}

/* --- Names --- */

/* The weight of this event; 0: ignored. */
static uint64_t weight_of(struct fl_meter *meter, bool is_grant)
{
    uint32_t nth = is_grant ? ++meter->n_grants : ++meter->n_others;

    if (nth <= (is_grant ? SAMPLE_ALL_GRANTS : SAMPLE_ALL_OTHERS))
        return UNIT;
    return nth % SAMPLE_EACH == 0 ? UNIT * SAMPLE_EACH : 0;
}

static void count_acquire(struct fl_meter *meter, const struct fl_effect *effect)
{
    bool is_acquire = effect->answer == FL_ANS_GRANTED || effect->answer == FL_ANS_QUEUED ||
                      effect->answer == FL_ANS_HELD;
    uint64_t weight;

    if (!is_acquire || effect->name.len == 0)
        return;
    weight = weight_of(meter, effect->answer == FL_ANS_GRANTED);
    if (weight == 0)
        return;
    fl_top_add(meter->busiest, effect->name, weight);
    if (effect->answer != FL_ANS_GRANTED)
        fl_top_add(meter->contended, effect->name, weight);
}

/* --- Durations --- */

static struct fl_str prefix_at(const void *table, unsigned row)
{
    return fl_str_from(((const struct fl_figures_prefix *)table)[row].prefix);
}

/* Returns the longest matching prefix; the last entry matches all names. */
static struct fl_figures_prefix *prefix_of(struct fl_meter *meter, struct fl_str name)
{
    unsigned last = meter->sums.n_prefixes - 1, row;
    struct fl_prefix_search search = {name, meter->sums.prefixes, last, prefix_at};

    return &meter->sums.prefixes[last != 0 && fl_prefix_search_next(&search, &row) ? row : last];
}

static void count(struct fl_meter *meter, const struct fl_effect *effect)
{
    struct fl_figures *sums = &meter->sums;

    switch (effect->type) {
    case FL_EFF_GRANT:
        sums->grants++;
        fl_timing_record(&prefix_of(meter, effect->name)->wait, effect->for_ms * 1000);
        break;
    case FL_EFF_ENQUEUE:
        sums->queued++;
        break;
    case FL_EFF_HOLD_END:
        if (effect->is_lease && effect->cause == FL_CAUSE_EXPIRED)
            sums->leases_run_out++;
        else
            sums->hold_ends[effect->cause]++;
        fl_timing_record(&prefix_of(meter, effect->name)->hold, effect->for_ms * 1000);
        break;
    case FL_EFF_WAIT_END:
        sums->wait_ends[effect->cause]++;
        break;
    case FL_EFF_SESSION_OPEN:
        sums->sessions_opened++;
        break;
    case FL_EFF_SESSION_END:
        sums->session_ends[effect->cause]++;
        break;
    case FL_EFF_ANSWER:
        break;
    }
}

void fl_meter_effect(struct fl_meter *meter, const struct fl_effect *effect, bool is_leader)
{
    if (effect->type == FL_EFF_ANSWER)
        count_acquire(meter, effect);
    if (is_leader)
        count(meter, effect);
}

/* --- The oldest holds --- */

struct look {
    struct fl_meter *meter;
    const struct fl_figures_prefix *prefix;
    struct walk *walk;
    size_t n, max;
};

static bool look_at(void *ctx, const struct fl_name_info *info)
{
    struct look *look = ctx;
    struct walk *walk = look->walk;
    bool is_older = walk->since_ms == 0 || info->held_since_ms < walk->since_ms;

    if (info->holders != 0 && is_older && prefix_of(look->meter, info->name) == look->prefix)
        walk->since_ms = info->held_since_ms;
    memcpy(walk->last, info->name.data, info->name.len);
    walk->last_len = info->name.len;
    return ++look->n < look->max;
}

/* Continues the walk whose turn it is. Returns the number of visited names. */
static size_t walk_next(struct fl_meter *meter, const struct fl_machine *machine, size_t names_max)
{
    struct walk *walk = &meter->walks[meter->next_walk];
    struct look look = {meter, &meter->sums.prefixes[meter->next_walk], walk, 0, names_max};

    fl_machine_list(machine, fl_str_from(look.prefix->prefix),
                    (struct fl_str){walk->last, walk->last_len}, look_at, &look);
    if (look.n < look.max) {
        walk->oldest_ms = walk->since_ms;
        walk->since_ms = walk->last_len = 0;
    }
    meter->next_walk = (meter->next_walk + 1) % meter->sums.n_prefixes;
    return look.n;
}

void fl_meter_look(struct fl_meter *meter, const struct fl_node *node)
{
    unsigned n = meter->sums.n_prefixes;
    size_t spent = 0;

    meter->looked_ms = fl_node__log_now(node);
    meter->inherited_ms = node->history.inherited_ms;
    fl_queues_look(&meter->queues, fl_node_machine(node));
    for (unsigned i = 0; i < n && spent < NAMES_PER_LOOK; i++) {
        size_t share = (NAMES_PER_LOOK - spent) / (n - i);

        spent += 1 + walk_next(meter, fl_node_machine(node),
                               share > NAMES_PER_WALK_MIN ? share : NAMES_PER_WALK_MIN);
    }
    for (unsigned i = 0; i < n; i++) {
        uint64_t oldest_ms = meter->walks[i].oldest_ms;

        meter->sums.prefixes[i].oldest_hold_ms =
            oldest_ms != 0 ? fl_node__log_now(node) - oldest_ms : 0;
    }
}

/* --- Time and output --- */

void fl_meter_restart_rates(struct fl_meter *meter, uint64_t from_ms)
{
    if (from_ms > meter->rates_from_ms)
        meter->rates_from_ms = from_ms;
}

void fl_meter_tick(struct fl_meter *meter, uint64_t now_ms)
{
    bool was_frozen = meter->faded_ms != 0 && now_ms - meter->faded_ms > 2 * FADE_EVERY_MS;

    meter->n_grants = meter->n_others = 0;
    if (was_frozen) /* the entries that it has missed arrive now */
        fl_meter_restart_rates(meter, now_ms + FADE_EVERY_MS);
    meter->sums.rates_for_ms = now_ms > meter->rates_from_ms ? now_ms - meter->rates_from_ms : 0;
    if (meter->sums.rates_for_ms == 0) {
        fl_top_fade(meter->busiest, 0, 0);
        fl_top_fade(meter->contended, 0, 0);
    }
    if (now_ms - meter->faded_ms < FADE_EVERY_MS)
        return;
    meter->faded_ms = now_ms;
    fl_top_fade(meter->busiest, FADE_FACTOR, FADES_MAX);
    fl_top_fade(meter->contended, FADE_FACTOR, FADES_MAX);
}

/* With a steady rate, the count stays where fading equals the new events. */
static double rate_of(uint64_t count)
{
    return (double)count / UNIT * (1 - FADE_FACTOR) / (FADE_EVERY_MS / 1000.0);
}

static unsigned list_queues(const struct fl_meter *meter, struct fl_figures_name *names)
{
    for (unsigned i = 0; i < meter->queues.n; i++) {
        const struct fl_queue *queue = &meter->queues.at[i];

        memcpy(names[i].name, queue->name, sizeof queue->name);
        names[i].waiters = queue->waiters;
        names[i].may_be_longer = queue->since_ms <= meter->inherited_ms;
        if (meter->looked_ms > queue->since_ms)
            names[i].longest_wait_ms = meter->looked_ms - queue->since_ms;
    }
    return meter->queues.n;
}

struct rates {
    struct fl_top_entry entries[SKETCH_PLACES];
    size_t n;
};

/* Merges the rates into a list of `n_queues` names, whose rest is 0. Returns its new length. */
static unsigned add_rates(const struct rates *rates, struct fl_figures_name *names,
                          unsigned n_queues)
{
    unsigned n = n_queues;

    for (unsigned i = 0; i < rates->n; i++) {
        struct fl_str name = rates->entries[i].name;
        unsigned row = 0;

        while (row < n_queues && !fl_str_equal(fl_str_from(names[row].name), name))
            row++;
        if (row == n_queues) {
            row = n++;
            memcpy(names[row].name, name.data, name.len);
        }
        names[row].per_s = rate_of(rates->entries[i].count);
        names[row].rank = i;
    }
    return n;
}

struct fl_figures *fl_meter_figures(const struct fl_meter *meter, struct fl_str status,
                                    struct fl_str teams)
{
    const struct fl_figures *sums = &meter->sums;
    size_t prefixes_size = sums->n_prefixes * sizeof *sums->prefixes, names_size;
    struct rates busiest, contended;
    struct fl_figures *figures;

    busiest.n = fl_top_list(meter->busiest, busiest.entries, SKETCH_PLACES);
    contended.n = fl_top_list(meter->contended, contended.entries, SKETCH_PLACES);
    names_size = (busiest.n + meter->queues.n + contended.n) * sizeof *sums->busiest;
    figures = fl_xalloc(sizeof *figures + names_size + prefixes_size + status.len + teams.len);
    *figures = *sums;
    figures->busiest = memset(figures + 1, 0, names_size);
    figures->contended = figures->busiest + busiest.n;
    figures->prefixes =
        memcpy((char *)figures->busiest + names_size, sums->prefixes, prefixes_size);
    figures->status = memcpy(figures->prefixes + sums->n_prefixes, status.data, status.len);
    figures->status_len = status.len;
    figures->teams = figures->status + status.len;
    figures->teams_len = teams.len;
    if (teams.len != 0)
        memcpy(figures->teams, teams.data, teams.len);
    figures->n_busiest = add_rates(&busiest, figures->busiest, 0);
    figures->n_queues = list_queues(meter, figures->contended);
    figures->n_contended = add_rates(&contended, figures->contended, figures->n_queues);
    return figures;
}
