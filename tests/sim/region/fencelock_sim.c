/* A whole region in one process on one seed: docs/internals/simulator.md tells what is simulated
 * and what is asked of it.
 *
 *     fencelock-sim SEED [--seeds N | --seconds N | --hours N]   SEED: a number, or "fresh"
 *     fencelock-sim SEED --kinds       only seeds that draw more than plain locks
 *     fencelock-sim SEED --plot NAME   only seeds with this plot (seeds.h)
 *     fencelock-sim SEED --transitions fails unless holds make each transition; then it stops
 *     fencelock-sim SEED --twice       each twice: the same hash
 *     fencelock-sim SEED --bug NAME    one bug
 *     fencelock-sim --bugs [PREFIX]    the table of seeded bugs (kill_table.h)
 *
 * One line for each run; its hash is the history's. Fails when a property did not hold. */
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/log.h"
#include "kill_table.h"
#include "seeds.h"

#define BUG_SEEDS_MAX 100

struct wishes {
    uint64_t first, count;
    time_t seconds; /* of real time; or 0 */
    double hours;   /* of virtual time; or 0. Without either, `count` says how many */
    enum plot plot; /* PLOTS: any */
    bool is_telling, is_quiet, twice, kinds_only, needs_transitions;
    const char *ledger, *commit; /* appends a line there; or NULL */
};

static double seconds_of_cpu(void)
{
    return (double)clock() / CLOCKS_PER_SEC;
}

static bool run_seed(const struct wishes *wishes, uint64_t seed, struct seed_totals *totals)
{
    struct seed_result result, again;

    seed_run(seed, wishes->is_telling, totals, &result);
    if (!wishes->is_quiet || !result.holds)
        printf("seed %" PRIu64 ": hash %016" PRIx64 ", %.0f s%s%s\n", seed, result.hash,
               (double)result.virtual_us / 1e6, result.holds ? "" : ", BROKEN ", result.failure);
    fflush(stdout);
    if (!wishes->twice)
        return result.holds;
    seed_run(seed, false, totals, &again);
    if (again.hash != result.hash)
        printf("seed %" PRIu64 ": another hash when repeated, %016" PRIx64 "\n", seed, again.hash);
    return result.holds && again.hash == result.hash;
}

/* Date, commit, program, first seed, seeds, virtual hours, operations, faults, verdict. */
static void add_to_ledger(const struct wishes *wishes, const struct seed_totals *totals,
                          bool is_good)
{
    FILE *file = fopen(wishes->ledger, "a");
    time_t now = time(NULL);
    char date[32];

    if (file == NULL) {
        perror(wishes->ledger);
        exit(2);
    }
    strftime(date, sizeof date, "%FT%TZ", gmtime(&now));
    fprintf(file,
            "%s\t%s\tfencelock-sim\t%" PRIu64 "\t%" PRIu64 "\t%.1f\t%" PRIu64 "\t%" PRIu64 "\t%s\n",
            date, wishes->commit, wishes->first, totals->seeds, seed_totals_hours(totals),
            totals->operations, seed_totals_faults(totals), is_good ? "good" : "FAILED");
    fclose(file);
}

static bool wants_more(const struct wishes *wishes, uint64_t done, const struct seed_totals *totals,
                       time_t end)
{
    if (wishes->seconds > 0 && time(NULL) >= end)
        return false;
    if (wishes->needs_transitions && seed_totals_unreached(totals, false) == 0)
        return false;
    if (wishes->hours > 0)
        return seed_totals_hours(totals) < wishes->hours;
    return wishes->seconds > 0 || done < wishes->count;
}

static int run_seeds(const struct wishes *wishes)
{
    struct seed_totals totals = {0};
    double begun_s = seconds_of_cpu();
    time_t end = time(NULL) + wishes->seconds;
    bool is_good = true;

    for (uint64_t seed = wishes->first, done = 0; wants_more(wishes, done, &totals, end); seed++) {
        if ((wishes->plot != PLOTS && seed_plot(seed) != wishes->plot) ||
            (wishes->kinds_only && !seed_draws_kinds(seed)))
            continue;
        is_good = run_seed(wishes, seed, &totals) && is_good;
        done++;
    }
    printf("seeds from %" PRIu64 ": ", wishes->first);
    seed_totals_print(&totals, seconds_of_cpu() - begun_s);
    if (wishes->needs_transitions && seed_totals_unreached(&totals, false) != 0)
        is_good = false;
    if (wishes->ledger != NULL)
        add_to_ledger(wishes, &totals, is_good);
    return is_good ? EXIT_SUCCESS : EXIT_FAILURE;
}

static void usage(void)
{
    fprintf(stderr,
            "usage: fencelock-sim SEED [--seeds N | --seconds REAL | --hours VIRTUAL]\n"
            "                          [--plot "
            "faults|operator|placement|succession|fast|liveness|zones|copies|teams]\n"
            "                          [--kinds] [--trace] [--quiet] [--twice] [--transitions]\n"
            "                          [--ledger FILE --commit ID] [--bug NAME]\n"
            "       fencelock-sim --bugs [PREFIX] [--seeds N]\n");
    exit(2);
}

static enum plot plot_of(const char *text)
{
    enum plot plot = 0;

    while (strcmp(text, plot_names[plot]) != 0)
        if (++plot == PLOTS)
            usage();
    return plot;
}

static uint64_t number_of(const char *text)
{
    if (text[0] == '\0' || text[strspn(text, "0123456789")] != '\0')
        usage();
    return strtoull(text, NULL, 10);
}

/* "fresh": a different seed each time. */
static uint64_t seed_of(const char *text)
{
    if (strcmp(text, "fresh") == 0)
        return (uint64_t)time(NULL) * 1000;
    return number_of(text);
}

int main(int argc, char **argv)
{
    static const struct option options[] = {
        {"seeds", required_argument, NULL, 'n'},  {"seconds", required_argument, NULL, 's'},
        {"trace", no_argument, NULL, 't'},        {"quiet", no_argument, NULL, 'q'},
        {"twice", no_argument, NULL, '2'},        {"bugs", no_argument, NULL, 'b'},
        {"bug", required_argument, NULL, 'B'},    {"ledger", required_argument, NULL, 'l'},
        {"commit", required_argument, NULL, 'c'}, {"hours", required_argument, NULL, 'h'},
        {"kinds", no_argument, NULL, 'k'},        {"transitions", no_argument, NULL, 'T'},
        {"plot", required_argument, NULL, 'p'},   {NULL, 0, NULL, 0}};
    struct wishes wishes = {.plot = PLOTS, .commit = "-"};
    bool bugs = false;
    char *end;
    int option;

    while ((option = getopt_long(argc, argv, "", options, NULL)) != -1) {
        switch (option) {
        case 'n':
            wishes.count = number_of(optarg);
            break;
        case 's':
            wishes.seconds = (long)number_of(optarg);
            break;
        case 'h':
            wishes.hours = strtod(optarg, &end);
            if (end == optarg || *end != '\0')
                usage();
            break;
        case 'k':
            wishes.kinds_only = true;
            break;
        case 'T':
            wishes.needs_transitions = true;
            break;
        case 'p':
            wishes.plot = plot_of(optarg);
            break;
        case 't':
            wishes.is_telling = true;
            break;
        case 'q':
            wishes.is_quiet = true;
            break;
        case '2':
            wishes.twice = true;
            break;
        case 'l':
            wishes.ledger = optarg;
            break;
        case 'c':
            wishes.commit = optarg;
            break;
        case 'b':
            bugs = true;
            break;
        case 'B':
            fl_bug_on = fl_bug_find(optarg);
            if (fl_bug_on == FL_BUG_NONE)
                usage();
            break;
        default:
            usage();
        }
    }
    fl_log_set_level(FL_LOG_NONE);
    if (optind + 1 < argc)
        usage();
    if (bugs)
        return kill_table_run(optind < argc ? argv[optind] : "",
                              wishes.count > 0 ? wishes.count : BUG_SEEDS_MAX)
                   ? EXIT_SUCCESS
                   : EXIT_FAILURE;
    if (optind + 1 != argc)
        usage();
    wishes.first = seed_of(argv[optind]);
    wishes.count = wishes.count > 0 ? wishes.count : 1;
    return run_seeds(&wishes);
}
