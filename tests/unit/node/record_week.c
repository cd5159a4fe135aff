/* Feeds the record's tree with the traffic of 150 teams, and asks about one night, a week later.
 *
 * Each team has a flood, in one of eight styles of names, and the floods add up to 2,700 holds a
 * second. To save time, each is thinned to two events a minute, which carry the weight of the
 * others. Jobs and strangers are never thinned. */
#include "../test.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/random.h"
#include "node/record_tree.h"

#define TEAMS      150
#define DAY        1440 /* minutes */
#define DAYS       9
#define NIGHT      1 /* the day that is asked about */
#define START_MS   (20000 * FL_RECORD_DAY_MS)
#define PROBES_MAX 40000
/* The smallest flood has 95 events for each one here. A larger weight would make a flood of a
 * single event. */
#define WEIGHT 95

#define DIGITS "0123456789"
#define LOWER  "abcdefghijklmnopqrstuvwxyz"

enum probe_kind { NONE, NIGHTLY, NIGHTLY_REFUSAL, DATED, STRANGER, LOSS, OTHER, PROBE_KINDS };

static struct fl_record_tree tree;
static struct fl_random dice;
static struct fl_buf details;
static uint64_t n_events;
static unsigned team, minute;
static char identity[8];
static struct probe {
    char name[96];
    enum probe_kind kind;
    enum fl_record_outcome outcome;
    uint64_t at_ms;
    bool is_kept;
} probes[PROBES_MAX];
static size_t n_probes;

static unsigned draw(unsigned n)
{
    return (unsigned)fl_random_below(&dice, n);
}

static char *put_random(char *to, const char *letters, unsigned n)
{
    while (n-- != 0)
        *to++ = letters[draw((unsigned)strlen(letters))];
    *to = '\0';
    return to;
}

/* A word of a vocabulary, in which a few are common. */
static char *put_word(char *to, unsigned vocabulary)
{
    for (unsigned n = draw(draw(vocabulary) + 1) + 20000; n != 0; n /= 26)
        *to++ = (char)('a' + n % 26);
    *to = '\0';
    return to;
}

static const char *flood_name(void)
{
    static char name[64];

    switch (team % 8) {
    case 0:
        put_random(stpcpy(name, "invoice/INV-"), DIGITS, 8);
        break;
    case 1:
        put_random(stpcpy(put_random(name, DIGITS "abcdef", 8), "-"), DIGITS "abcdef", 4);
        break;
    case 2:
        put_random(stpcpy(name, "account/"), DIGITS, 4);
        break;
    case 3:
        put_word(stpcpy(name, "user/"), 1000000);
        break;
    case 4:
        put_word(stpcpy(put_word(stpcpy(put_word(stpcpy(name, "mail/"), 3000), "."), 50000), "@"),
                 500);
        break;
    case 5:
        put_random(stpcpy(put_random(stpcpy(name, "tenant/"), DIGITS, 3), "/order/"), DIGITS, 8);
        break;
    case 6:
        put_random(name, DIGITS LOWER, 22);
        break;
    default:
        put_word(name, 1000000);
        break;
    }
    return name;
}

/* Each team has eight pods. Two teams in three replace them daily, and one in ten replaces one each
 * minute. */
static const char *pod(unsigned i)
{
    static char address[16];
    uint64_t generation = team % 10 == 9 ? (minute + i) / 8 : team % 3 != 0 ? minute / DAY : 0;
    uint64_t host = (((uint64_t)team << 32) + generation * 8 + i) * 0x9e3779b97f4a7c15u >> 48;

    snprintf(address, sizeof address, "10.4.%u.%u", (unsigned)host >> 8, (unsigned)host & 255);
    return address;
}

/* A row's `sub` is the number of its probe. */
static struct fl_record_decision add(const char *suffix, enum fl_record_outcome outcome,
                                     const char *address, enum probe_kind kind)
{
    char name[96];
    struct fl_loss_line event = {.place.index = ++n_events,
                                 .at_unix_ms = START_MS + minute * UINT64_C(60000),
                                 .outcome = outcome,
                                 .token = 1800000000000000 + n_events,
                                 .for_ms = 200,
                                 .client = FL_STR("worker-7d9c5b6f4-x2k8p/1"),
                                 .identity = fl_str_from(identity),
                                 .address = fl_str_from(address),
                                 .secret = FL_STR("9f86d081")};
    struct fl_record_decision decision;

    stpcpy(stpcpy(stpcpy(name, identity), "/"), suffix);
    event.name = fl_str_from(name);
    event.holder = event.client;
    if (kind != NONE && minute / DAY == NIGHT) {
        assert_true(n_probes < PROBES_MAX);
        probes[n_probes] = (struct probe){.kind = kind, outcome, event.at_unix_ms};
        strcpy(probes[n_probes++].name, name);
        event.place.sub = n_probes;
    }
    decision = fl_record_tree_count(&tree, &event);
    for (size_t i = 0; i < FL_ARRAY_LEN(decision.keep); i++) {
        if (decision.keep[i] != NULL) {
            fl_buf_clear(&details);
            fl_loss_line_put_details(&details, &event);
            fl_record_tree_keep(decision.keep[i], &event, fl_buf_str(&details));
        }
    }
    return decision;
}

static void flood(void)
{
    enum fl_record_outcome outcome = draw(20) == 0 ? FL_RECORD_REFUSED : FL_RECORD_RELEASED;
    struct fl_record_decision decision =
        add(flood_name(), outcome, pod(draw(8)), minute % DAY == 225 ? OTHER : NONE);

    if (decision.keep[0] != NULL)
        decision.keep[0]->counts.in_hour += WEIGHT - 1;
    if (decision.save[0] != NULL)
        decision.save[0]->counts.in_hour += FL_RECORD_FLOOD_PER_HOUR;
}

/* Three replicas try, and one wins. */
static void job(const char *name, enum probe_kind kind, enum probe_kind refusal_kind)
{
    unsigned winner = draw(3);

    for (unsigned i = 0; i < 3; i++)
        add(name, i == winner ? FL_RECORD_RELEASED : FL_RECORD_REFUSED, pod(i),
            i == winner ? kind : refusal_kind);
}

static void nightly_jobs(void)
{
    char name[64];

    job("nightly-report", NIGHTLY, NIGHTLY_REFUSAL);
    job("settle", OTHER, NONE);
    snprintf(name, sizeof name, "report/2027-01-%02u", minute / DAY + 1);
    job(name, DATED, NONE);
    for (unsigned i = 0; team % 5 == 0 && i < 300; i++) {
        snprintf(name, sizeof name, "statement/tenant-%u", i);
        add(name, FL_RECORD_RELEASED, pod(i % 8), OTHER);
    }
    if (minute / DAY != NIGHT)
        return;
    add(flood_name(), FL_RECORD_RELEASED, "203.0.113.9", STRANGER);
    add(flood_name(), FL_RECORD_LEASED, "203.0.113.9", STRANGER);
    add(flood_name(), FL_RECORD_LOST, pod(2), LOSS);
}

static void one_minute(void)
{
    static const char *const hourly[] = {"sync-prices", "cleanup", "export/feed", "refresh-cache",
                                         "reconcile"};
    unsigned at = minute % DAY;

    snprintf(identity, sizeof identity, "team%c%c", 'a' + team / 26 % 26, 'a' + team % 26);
    if (team % 3 == 0)
        job("poll-outbox", at == 180 ? OTHER : NONE, NONE);
    if (at % 60 < FL_ARRAY_LEN(hourly))
        job(hourly[at % 60], at / 60 == 3 ? OTHER : NONE, NONE);
    if (at >= 180 && at < 300 && at % 10 == 0)
        job("close-books", OTHER, OTHER);
    if (at == 210)
        nightly_jobs();
    flood();
    flood();
}

static void mark_kept_probes(void)
{
    struct fl_record_walk walk;

    fl_record_walk_init(&walk, &tree, &(struct fl_record_filter){.is_prefix = true});
    while (walk.at != NULL) {
        const struct fl_record_row *row = fl_record_walk_step(&walk).row;

        if (row != NULL && row->sub != 0)
            probes[row->sub - 1].is_kept = true;
    }
    fl_record_walk_deinit(&walk);
}

static bool is_called_complete(const struct probe *probe)
{
    struct fl_record_walk walk;

    fl_record_walk_init(&walk, &tree, &(struct fl_record_filter){fl_str_from(probe->name)});
    while (walk.at != NULL)
        if (fl_record_walk_step(&walk).row != NULL)
            fl_record_walk_skip_rows(&walk);
    fl_record_walk_deinit(&walk);
    return walk.missing_ms[fl_record_gap_of(probe->outcome)] < probe->at_ms;
}

TEST(a_night_can_be_explained_a_week_later)
{
    static const char *const labels[PROBE_KINDS] = {
        "", "nightly holds", "their refusals", "dated jobs", "strangers", "losses", "others"};
    unsigned asked[PROBE_KINDS] = {}, kept[PROBE_KINDS] = {}, n_vouched = 0;

    fl_random_init(&dice, 1);
    fl_record_tree_init(&tree, FL_RECORD_BYTES_MAX, 1);
    for (minute = 0; minute < DAYS * DAY; minute++)
        for (team = 0; team < TEAMS; team++)
            one_minute();
    assert_in_range(tree.root.bytes, FL_RECORD_BYTES_MAX - 100000, FL_RECORD_BYTES_MAX + 10000);
    mark_kept_probes();
    for (const struct probe *probe = probes; probe != probes + n_probes; probe++) {
        asked[probe->kind]++;
        kept[probe->kind] += probe->is_kept;
        assert_true(probe->is_kept || !is_called_complete(probe));
        n_vouched += probe->kind == NIGHTLY && is_called_complete(probe);
    }
    for (enum probe_kind kind = NIGHTLY; kind < PROBE_KINDS; kind++)
        printf("%s: %u of %u kept\n", labels[kind], kept[kind], asked[kind]);
    printf("nightly holds that are called complete: %u\n", n_vouched);
    for (enum probe_kind kind = NIGHTLY; kind < OTHER; kind++)
        assert_true(asked[kind] >= TEAMS && 100 * kept[kind] >= 95 * asked[kind]);
    assert_true(100 * n_vouched >= 95 * TEAMS);
    fl_record_tree_deinit(&tree);
    fl_buf_deinit(&details);
}
