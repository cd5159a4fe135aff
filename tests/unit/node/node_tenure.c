/* A name keeps its past while others move, and never gets a past that another cluster has. */
#include "../test.h"

#include <stdio.h>

#include "base/alloc.h"
#include "base/error.h"
#include "base/random.h"
#include "node/tenure.h"

struct story {
    struct fl_tenure tenure;
    uint64_t index;      /* of the last table */
    unsigned us_id;      /* changes when that cluster is replaced */
    struct fl_buf lines; /* of the next table */
    struct fl_buf text;  /* of the last one */
};

static struct story *story_new(void)
{
    return fl_xcalloc(1, sizeof(struct story));
}

static void story_free(struct story *s)
{
    fl_tenure_deinit(&s->tenure);
    fl_buf_deinit(&s->lines);
    fl_buf_deinit(&s->text);
    free(s);
}

FIXTURE(story_new, story_free)

/* A table with these lines and `s->lines`. Returns whether a home has changed. */
static bool place(struct story *s, const char *lines)
{
    fl_buf_clear(&s->text);
    fl_buf_printf(&s->text,
                  "coordinator eu\ncluster eu eu:1 id=00000000000000e1\n"
                  "cluster us us:1 id=%016x\n%s%.*s",
                  0x1000 + s->us_id, lines, FL_STR_ARGS(fl_buf_str(&s->lines)));
    fl_buf_clear(&s->lines);
    return fl_tenure_update(&s->tenure, fl_buf_str(&s->text),
                            (struct fl_tenure_start){.index = ++s->index});
}

static uint64_t name_since(const struct story *s, const char *name)
{
    return fl_tenure_start(&s->tenure, fl_str_from(name), false).index;
}

static uint64_t prefix_since(const struct story *s, const char *prefix)
{
    return fl_tenure_start(&s->tenure, fl_str_from(prefix), true).index;
}

/* One line for each number from `from` to `to` - 1. */
static void add_lines(struct story *s, const char *start, unsigned from, unsigned to,
                      const char *end)
{
    for (unsigned i = from; i < to; i++)
        fl_buf_printf(&s->lines, "%s%u%s\n", start, i, end);
}

TEST_WITH(a_busy_move_changes_only_the_names_that_move, struct story *s)
{
    assert_int_equal(name_since(s, "backup"), 0);
    assert_true(place(s, "prefix * eu\n"));
    for (unsigned released = 0; released <= 40; released++) {
        add_lines(s, "name job/", released, 40, " eu");
        assert_true(place(s, "prefix * eu\nprefix job/ us\nprefix job/kept/ eu\n"
                             "name job/leader eu\n"));
    }
    assert_int_equal(name_since(s, "backup"), 1);
    assert_int_equal(name_since(s, "job/leader"), 1);
    assert_int_equal(prefix_since(s, "jobs/"), 1);
    assert_int_equal(prefix_since(s, "job/kept/"), 1);
    assert_int_equal(name_since(s, "job/idle"), 2);
    assert_int_equal(name_since(s, "job/0"), 3);
    assert_int_equal(name_since(s, "job/39"), 42);
    assert_int_equal(prefix_since(s, "job/1"), 22);
    assert_int_equal(prefix_since(s, ""), 42);
}

TEST_WITH(a_table_with_other_lines_but_the_same_homes_changes_nothing, struct story *s)
{
    assert_true(place(s, "prefix * eu\nprefix a/ eu\n"));
    assert_false(place(s, "prefix * eu eu\nprefix b/ eu\nname c eu\n"));
    assert_int_equal(prefix_since(s, ""), 1);
}

TEST_WITH(a_name_that_a_new_split_leaves_at_home_keeps_its_past, struct story *s)
{
    unsigned n_kept = 0;
    char name[16];

    place(s, "prefix * eu\n");
    place(s, "prefix * eu us\n");
    for (unsigned i = 0; i < 100; i++) {
        snprintf(name, sizeof name, "%u", i);
        n_kept += name_since(s, name) == 1;
    }
    assert_in_range(n_kept, 30, 70);
}

TEST_WITH(more_names_than_marks_cost_only_their_prefix_its_past, struct story *s)
{
    enum { N = FL_TENURE_MARKS_MAX / 2 };

    place(s, "prefix * eu\nprefix job/ us\n");
    for (unsigned round = 0; round < 4; round++) { /* the table has no line for job/ any more */
        add_lines(s, "name job/", round * N, (round + 1) * N, " us");
        place(s, "prefix * eu\n");
    }
    assert_int_equal(s->tenure.names.n, FL_TENURE_MARKS_MAX);
    assert_int_equal(prefix_since(s, "backup/"), 1);
    assert_in_range(name_since(s, "job/0"), 3, s->index);
    assert_in_range(prefix_since(s, "job/0"), 3, s->index);
}

TEST_WITH(more_prefixes_than_marks_cost_only_a_shorter_prefix_its_past, struct story *s)
{
    enum { N = 3000 };

    place(s, "prefix * eu\nprefix team/ eu\n");
    for (unsigned round = 0; round < 4; round++) {
        add_lines(s, "prefix team/", round * N, (round + 1) * N, "/ us");
        place(s, "prefix * eu\nprefix team/ eu\n");
    }
    assert_int_equal(s->tenure.prefixes.n, FL_TENURE_MARKS_MAX);
    assert_int_equal(prefix_since(s, "backup/"), 1);
    assert_in_range(prefix_since(s, "team/999/"), 3, s->index);
}

/* --- Random tables, against a record of each name's home --- */

/* All texts of up to four letters a and b. Lines have up to three, so each line has longer names.
 */
enum { N_TEXTS = 31, N_LINES = 15 };

static const char *text_of(unsigned number, char text[5])
{
    size_t len = 0;

    for (number++; number > 1; number >>= 1)
        text[len++] = (char)('a' + (number & 1));
    text[len] = '\0';
    return text;
}

struct random_table {
    unsigned prefixes[N_LINES], names[N_LINES]; /* indexes into the homes; 0: no line */
    uint64_t instances[N_TEXTS], since[N_TEXTS];
};

static void place_random(struct story *s, struct random_table *t, struct fl_random *random,
                         bool may_split)
{
    static const char *const homes[] = {NULL, "eu", "us", "eu us", "eu*2 us"};
    unsigned line = (unsigned)(fl_random_u64(random) % N_LINES);
    unsigned home = (unsigned)(fl_random_u64(random) % (may_split ? 5 : 3));
    char text[5];

    if (fl_random_u64(random) % 50 == 0)
        s->us_id++;
    if (line != 0 && fl_random_u64(random) % 2 == 0)
        t->names[line] = home % 3;
    else
        t->prefixes[line] = home;
    t->prefixes[0] += t->prefixes[0] == 0;
    for (unsigned i = 0; i < N_LINES; i++) {
        if (t->prefixes[i] != 0)
            fl_buf_printf(&s->lines, "prefix %s* %s\n", text_of(i, text), homes[t->prefixes[i]]);
        if (t->names[i] != 0)
            fl_buf_printf(&s->lines, "name %s %s\n", text_of(i, text), homes[t->names[i]]);
    }
    place(s, "");
}

static void record_homes(const struct story *s, struct random_table *t)
{
    struct fl_placement *table;
    char why[256], text[5];

    assert_int_equal(fl_placement_parse(fl_buf_str(&s->text), &table, why), FL_OK);
    for (unsigned i = 0; i < N_TEXTS; i++) {
        unsigned home = fl_placement_home(&table->now, fl_str_from(text_of(i, text)));

        if (t->instances[i] != table->clusters[home].instance)
            t->since[i] = s->index;
        t->instances[i] = table->clusters[home].instance;
    }
    free(table);
}

static uint64_t last_change_below(const struct random_table *t, const char *prefix)
{
    uint64_t last = 0;
    char text[5];

    for (unsigned i = 0; i < N_TEXTS; i++)
        if (fl_str_has_prefix(fl_str_from(text_of(i, text)), fl_str_from(prefix)) &&
            t->since[i] > last)
            last = t->since[i];
    return last;
}

TEST_WITH(a_start_is_never_too_early_and_exact_for_names_without_splits, struct story *s)
{
    struct random_table t = {0};
    struct fl_random random;
    char text[5];

    fl_random_init(&random, 1);
    for (unsigned step = 0; step < 4000; step++) {
        bool may_split = step >= 2000;

        place_random(s, &t, &random, may_split);
        record_homes(s, &t);
        for (unsigned i = 0; i < N_TEXTS; i++) {
            text_of(i, text);
            assert_in_range(name_since(s, text), t.since[i], may_split ? s->index : t.since[i]);
            assert_in_range(prefix_since(s, text), last_change_below(&t, text), s->index);
        }
    }
}
