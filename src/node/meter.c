#include "node/meter.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/map.h"
#include "base/prefix_search.h"
#include "base/top.h"
#include "node/internal.h"

/* Entries of the cluster's sketches: each contains every name with more than 0.4 % of its events.
 */
#define SKETCH_PLACES 256
/* A small team's busiest name has a far smaller share, so each team also has sketches of its own.
 * These contain every name with more than 3 % of the team's events. A full one takes 20 KiB. */
#define TEAM_PLACES 32
/* Further teams are counted only in the cluster's sketches, until a team becomes idle. */
#define TEAMS_MAX 512
/* The names that each team adds to a list. The lists are copied at every tick. */
#define TEAM_NAMES 5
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
/* The same limit for a team's grants, but between two fades. It is so high that a name which was
 * sampled only once has too little weight to be listed. */
#define SAMPLE_ALL_TEAM_GRANTS 128u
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

enum list { BUSIEST, CONTENDED, LISTS };

/* The most frequent names of the cluster, or of one team. */
struct sketches {
    struct fl_top *of[LISTS];    /* owned */
    uint32_t n_grants, n_others; /* of acquires since the present sample began */
};

struct team {
    struct sketches sketches;
    uint64_t hash;  /* of its identity. A collision would only merge the sketches of two teams */
    unsigned fades; /* since its last acquire */
};

struct fl_meter {
    struct sketches cluster;
    struct team *teams[TEAMS_MAX]; /* owned */
    unsigned n_teams;
    struct fl_map teams_by_hash;
    struct fl_hash_key key;
    const struct fl_node *node; /* borrowed; NULL before the first fl_meter_look() */
    struct fl_queues queues;
    uint64_t looked_ms, inherited_ms; /* log time; see struct history for the second */
    uint64_t faded_ms, rates_from_ms;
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

static void sketches_init(struct sketches *sketches, size_t places, struct fl_hash_key key)
{
    for (enum list list = 0; list < LISTS; list++)
        sketches->of[list] = fl_top_new(places, FL_NAME_MAX, key);
}

static void sketches_deinit(struct sketches *sketches)
{
    for (enum list list = 0; list < LISTS; list++)
        fl_top_free(sketches->of[list]);
}

static void remove_team(struct fl_meter *meter, unsigned i)
{
    struct team *team = meter->teams[i];

    meter->teams[i] = meter->teams[--meter->n_teams];
    fl_map_remove(&meter->teams_by_hash, team->hash, team);
    sketches_deinit(&team->sketches);
    free(team);
}

struct fl_meter *fl_meter_new(const char *const *prefixes, unsigned n, struct fl_hash_key key)
{
    struct fl_meter *meter = fl_xcalloc(1, sizeof *meter);

    meter->key = key;
    sketches_init(&meter->cluster, SKETCH_PLACES, key);
    set_prefixes(&meter->sums, prefixes, n < FL_METER_PREFIXES_MAX ? n : FL_METER_PREFIXES_MAX);
    meter->walks = fl_xcalloc(meter->sums.n_prefixes, sizeof *meter->walks);
    return meter;
}

void fl_meter_free(struct fl_meter *meter)
{
    if (meter == NULL)
        return;
    while (meter->n_teams != 0)
        remove_team(meter, 0);
    fl_map_deinit(&meter->teams_by_hash);
    sketches_deinit(&meter->cluster);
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

/* The weight of the `nth` event of a sample; 0: ignored. A fixed step would always meet the same
 * name of a client that cycles through a few. */
static uint64_t weight_of(uint32_t nth, uint32_t all_until)
{
    if (nth <= all_until)
        return UNIT;
    return nth % SAMPLE_EACH == nth / SAMPLE_EACH % SAMPLE_EACH ? UNIT * SAMPLE_EACH : 0;
}

static void sketches_add(struct sketches *sketches, const struct fl_effect *effect,
                         uint32_t all_grants_until)
{
    bool is_grant = effect->answer == FL_ANS_GRANTED;
    uint64_t weight = is_grant ? weight_of(++sketches->n_grants, all_grants_until)
                               : weight_of(++sketches->n_others, SAMPLE_ALL_OTHERS);

    if (weight == 0)
        return;
    fl_top_add(sketches->of[BUSIEST], effect->name, weight);
    if (!is_grant)
        fl_top_add(sketches->of[CONTENDED], effect->name, weight);
}

/* The effect of a refusal lacks the owner of its session. */
static struct fl_str identity_of(const struct fl_meter *meter, const struct fl_effect *effect)
{
    return effect->answer == FL_ANS_HELD && meter->node != NULL
               ? fl_machine_session_owner(fl_node_machine(meter->node), effect->session)
               : effect->owner;
}

static bool team_has_hash(const void *team, const void *hash)
{
    return ((const struct team *)team)->hash == *(const uint64_t *)hash;
}

/* Adds the team if it is new. Returns NULL if there is no room for it. */
static struct team *team_of(struct fl_meter *meter, struct fl_str identity)
{
    uint64_t hash = fl_hash_siphash(meter->key, identity.data, identity.len);
    struct team *team = fl_map_find(&meter->teams_by_hash, hash, team_has_hash, &hash);

    if (team != NULL || meter->n_teams == TEAMS_MAX)
        return team;
    team = meter->teams[meter->n_teams++] = fl_xcalloc(1, sizeof *team);
    team->hash = hash;
    sketches_init(&team->sketches, TEAM_PLACES, meter->key);
    fl_map_insert(&meter->teams_by_hash, hash, team);
    return team;
}

static void count_acquire(struct fl_meter *meter, const struct fl_effect *effect)
{
    bool is_acquire = effect->answer == FL_ANS_GRANTED || effect->answer == FL_ANS_QUEUED ||
                      effect->answer == FL_ANS_HELD;
    struct fl_str identity;
    struct team *team;

    if (!is_acquire || effect->name.len == 0)
        return;
    sketches_add(&meter->cluster, effect, SAMPLE_ALL_GRANTS);
    identity = identity_of(meter, effect);
    if (identity.len == 0 || (team = team_of(meter, identity)) == NULL)
        return;
    team->fades = 0;
    sketches_add(&team->sketches, effect, SAMPLE_ALL_TEAM_GRANTS);
}

/* Also begins a new sample. */
static void sketches_fade(struct sketches *sketches, double factor, unsigned fades_max)
{
    sketches->n_grants = sketches->n_others = 0;
    for (enum list list = 0; list < LISTS; list++)
        fl_top_fade(sketches->of[list], factor, fades_max);
}

/* The arguments are those of fl_top_fade(). */
static void fade_names(struct fl_meter *meter, double factor, unsigned fades_max)
{
    sketches_fade(&meter->cluster, factor, fades_max);
    for (unsigned i = meter->n_teams; i-- != 0;) {
        if (++meter->teams[i]->fades >= fades_max)
            remove_team(meter, i);
        else
            sketches_fade(&meter->teams[i]->sketches, factor, fades_max);
    }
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

    meter->node = node;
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

    meter->cluster.n_grants = meter->cluster.n_others = 0;
    if (was_frozen) /* the entries that it has missed arrive now */
        fl_meter_restart_rates(meter, now_ms + FADE_EVERY_MS);
    meter->sums.rates_for_ms = now_ms > meter->rates_from_ms ? now_ms - meter->rates_from_ms : 0;
    if (meter->sums.rates_for_ms == 0)
        fade_names(meter, 0, 0);
    if (now_ms - meter->faded_ms < FADE_EVERY_MS)
        return;
    meter->faded_ms = now_ms;
    fade_names(meter, FADE_FACTOR, FADES_MAX);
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
    struct fl_top_entry *entries; /* owned; the highest count first */
    size_t n;
};

static int compare_names(const void *a, const void *b)
{
    const struct fl_top_entry *first = a, *second = b;

    return fl_str_compare(first->name, second->name);
}

static int compare_counts(const void *a, const void *b)
{
    const struct fl_top_entry *first = a, *second = b;

    return first->count == second->count  ? compare_names(a, b)
           : first->count > second->count ? -1
                                          : 1;
}

/* Leaves one entry for each name, with the sum or else the maximum of its counts. */
static void merge_equal_names(struct rates *rates, bool sums)
{
    size_t n = 0;

    qsort(rates->entries, rates->n, sizeof *rates->entries, compare_names);
    for (size_t i = 0; i < rates->n; i++) {
        struct fl_top_entry entry = rates->entries[i];

        if (n == 0 || !fl_str_equal(rates->entries[n - 1].name, entry.name))
            rates->entries[n++] = entry;
        else if (sums)
            rates->entries[n - 1].count += entry.count;
        else if (rates->entries[n - 1].count < entry.count)
            rates->entries[n - 1].count = entry.count;
    }
    rates->n = n;
}

/* Teams may share a name, so their counts add up. The cluster's sketch has counted the same events.
 * Each sketch can miss some of them, so the higher count is the better one. */
static struct rates list_rates(const struct fl_meter *meter, enum list list)
{
    struct rates rates = {.entries = fl_xalloc((SKETCH_PLACES + meter->n_teams * TEAM_NAMES) *
                                               sizeof *rates.entries)};

    for (unsigned i = 0; i < meter->n_teams; i++)
        rates.n +=
            fl_top_list(meter->teams[i]->sketches.of[list], rates.entries + rates.n, TEAM_NAMES);
    merge_equal_names(&rates, true);
    rates.n += fl_top_list(meter->cluster.of[list], rates.entries + rates.n, SKETCH_PLACES);
    merge_equal_names(&rates, false);
    qsort(rates.entries, rates.n, sizeof *rates.entries, compare_counts);
    return rates;
}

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
    struct rates busiest = list_rates(meter, BUSIEST), contended = list_rates(meter, CONTENDED);
    struct fl_figures *figures;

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
    free(busiest.entries);
    free(contended.entries);
    return figures;
}
