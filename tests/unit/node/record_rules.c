/* What the record keeps, what it admits to be missing, and what survives a restart. */
#include "../seeded.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/random.h"
#include "node/record_book.h"
#include "node/record_search.h"

#define INSTANCE 7
#define HOUR_MS  FL_RECORD_HOUR_MS
#define DAY_MS   FL_RECORD_DAY_MS
#define FLOOD    FL_RECORD_FLOOD_PER_HOUR

/* A book with its two files, as the daemon keeps them. `next` is the model of the next event. */
struct story {
    struct fl_record_book book;
    struct fl_buf file, new_file;
    size_t bytes_max;
    struct fl_loss_line next;
    uint64_t missing_ms[FL_RECORD_GAPS]; /* of the last search */
    struct fl_record_counts source;      /* the last that a search found */
};

static void save(struct story *s)
{
    for (struct fl_str rest = fl_buf_str(&s->book.unsaved); rest.len != 0;) {
        size_t len = (size_t)((const char *)memchr(rest.data, '\n', rest.len) + 1 - rest.data);
        bool is_only_new = rest.data[0] == FL_RECORD_ONLY_NEW;

        if (fl_str_has_prefix(rest, FL_STR(FL_RECORD_REWRITE)))
            fl_buf_clear(&s->new_file);
        if (fl_str_has_prefix(rest, FL_STR(FL_RECORD_REPLACE))) {
            fl_buf_clear(&s->file);
            fl_buf_put(&s->file, s->new_file.data, s->new_file.len);
        } else {
            fl_buf_put(&s->new_file, rest.data + is_only_new, len - is_only_new);
            fl_buf_put(&s->file, rest.data, is_only_new ? 0 : len);
        }
        rest = (struct fl_str){rest.data + len, rest.len - len};
    }
    fl_buf_clear(&s->book.unsaved);
}

static void mark(struct story *s, enum fl_loss_line_kind kind)
{
    fl_record_book_write(
        &s->book, INSTANCE,
        &(struct fl_loss_line){kind, .place = s->next.place, .at_unix_ms = s->next.at_unix_ms});
}

static void restart(struct story *s)
{
    save(s);
    fl_record_book_deinit(&s->book);
    fl_record_book_init(&s->book, s->bytes_max, s->next.place.index);
    fl_record_book_load(&s->book, INSTANCE, fl_buf_str(&s->file), s->next.at_unix_ms);
    mark(s, FL_LOSS_LINE_BEGIN);
}

static struct story *setup(void)
{
    struct story *s = fl_xcalloc(1, sizeof *s);

    s->bytes_max = FL_RECORD_BYTES_MAX;
    s->next = (struct fl_loss_line){FL_LOSS_LINE_ROW, .at_unix_ms = 100 * DAY_MS,
                                    .outcome = FL_RECORD_RELEASED, .identity = FL_STR("pay")};
    fl_record_book_init(&s->book, s->bytes_max, 1);
    mark(s, FL_LOSS_LINE_BEGIN);
    return s;
}

static void teardown(struct story *s)
{
    fl_record_book_deinit(&s->book);
    fl_buf_deinit(&s->file);
    fl_buf_deinit(&s->new_file);
    free(s);
}

FIXTURE(setup, teardown)

static void shrink(struct story *s, size_t bytes_max)
{
    s->book.tree.bytes_max = s->bytes_max = bytes_max;
}

/* Adds `n` events, a millisecond apart. Each "#" of the name becomes the event's number, and each
 * "@" becomes a word that is made from it. */
static void add(struct story *s, const char *pattern, unsigned n)
{
    while (n-- != 0) {
        struct fl_buf name = FL_BUF_INIT;
        struct fl_loss_line event;
        unsigned number = (unsigned)++s->next.place.index;

        for (const char *at = pattern; *at != '\0'; at++)
            if (*at == '#')
                fl_buf_printf(&name, "%u", number);
            else if (*at == '@')
                fl_buf_printf(&name, "w%c%c%c", 'g' + number % 20, 'g' + number / 20 % 20,
                              'g' + number / 400 % 20);
            else
                fl_buf_put(&name, at, 1);
        s->next.at_unix_ms++;
        event = s->next;
        event.name = fl_buf_str(&name);
        fl_record_book_write(&s->book, INSTANCE, &event);
        fl_buf_deinit(&name);
    }
}

static bool accept_all(void *, const struct fl_loss_line *)
{
    return true;
}

static size_t search(struct story *s, struct fl_record_filter filter)
{
    struct fl_record_search search = {filter, {FL_LOSS_PRESENT, 0}, 0, 10000, accept_all};
    size_t n;

    fl_record_search_init(&search, &s->book.tree);
    while (search.walk.at != NULL)
        (void)fl_record_search_run(&search, 100);
    memcpy(s->missing_ms, search.walk.missing_ms, sizeof s->missing_ms);
    n = search.n_found;
    if (n != 0)
        s->source = fl_record_search_row(&search, 0).counts;
    fl_record_search_deinit(&search);
    return n;
}

static size_t rows_of(struct story *s, const char *name)
{
    return search(s, (struct fl_record_filter){fl_str_from(name)});
}

static size_t rows_below(struct story *s, const char *prefix)
{
    return search(s, (struct fl_record_filter){fl_str_from(prefix), .is_prefix = true});
}

/* The time of the newest release of this name that may be missing. */
static uint64_t missing_ms(struct story *s, const char *name)
{
    (void)rows_of(s, name);
    return s->missing_ms[FL_RECORD_GAP_RELEASES];
}

static void rewrite(struct story *s)
{
    s->book.rewritten_unix_ms = 1;
    do
        fl_record_book_rewrite(&s->book, INSTANCE, s->next.at_unix_ms);
    while (s->book.is_rewriting);
    save(s);
}

/* --- The three rules --- */

TEST(a_word_with_a_digit_or_many_or_only_hexadecimal_letters_is_an_id)
{
    struct fl_buf pattern = FL_BUF_INIT;

    fl_record_put_pattern(&pattern, FL_STR("INV-55102/größe/dead.bad:twentylettersinarowx"));
    assert_true(fl_str_equal(fl_buf_str(&pattern), FL_STR("INV-*/größe/*.bad:*")));
    fl_buf_deinit(&pattern);
}

TEST_WITH(a_flood_is_only_counted_and_leaves_other_patterns_complete, struct story *s)
{
    add(s, "pay/nightly", 1);
    add(s, "pay/invoice/INV-#", 2 * FLOOD);
    assert_int_equal(rows_below(s, "pay/inv"), FLOOD);
    assert_int_equal(missing_ms(s, "pay/invoice/INV-7"), s->next.at_unix_ms);
    assert_int_equal(s->missing_ms[FL_RECORD_GAP_FLOOD], s->next.at_unix_ms);
    assert_int_equal(s->missing_ms[FL_RECORD_GAP_REQUESTS], 0);
    assert_int_equal(rows_of(s, "pay/nightly"), 1);
    assert_int_equal(missing_ms(s, "pay/nightly"), 0);
    assert_int_equal(missing_ms(s, "pay/never"), 0);
}

TEST_WITH(a_flood_ends_after_a_whole_quiet_hour, struct story *s)
{
    add(s, "job/#", FLOOD + 1);
    s->next.at_unix_ms += HOUR_MS;
    add(s, "job/#", 1);
    assert_int_equal(rows_below(s, "job/"), FLOOD);
    s->next.at_unix_ms += HOUR_MS;
    add(s, "job/#", 1);
    assert_int_equal(rows_below(s, "job/"), FLOOD + 1);
}

TEST_WITH(losses_are_never_a_flood, struct story *s)
{
    s->next.outcome = FL_RECORD_LOST;
    add(s, "job/#", 4 * FLOOD);
    assert_int_equal(search(s, (struct fl_record_filter){.is_prefix = true, .only_lost = true}),
                     4 * FLOOD);
}

TEST_WITH(names_without_ids_become_a_flood_too, struct story *s)
{
    add(s, "user/@", 3 * FLOOD);
    assert_in_range(rows_below(s, "user/"), FLOOD, FLOOD + FL_RECORD_WORDS_MAX);
}

TEST_WITH(a_noisy_identity_has_a_lower_limit_for_floods, struct story *s)
{
    add(s, "a/#", FLOOD);
    add(s, "b/#", FLOOD);
    add(s, "c/#", FLOOD);
    add(s, "d/#", 1);
    add(s, "d/#", FLOOD);
    assert_int_equal(rows_below(s, "d/"), FL_RECORD_NOISY_FLOOD_PER_HOUR);
    s->next.identity = FL_STR("shop");
    add(s, "e/#", FLOOD);
    assert_int_equal(rows_below(s, "e/"), FLOOD);
}

TEST_WITH(a_source_keeps_its_first_events_and_one_a_day_even_in_a_flood, struct story *s)
{
    add(s, "job/#", FLOOD + 1);
    s->next.address = FL_STR("2001:db8::9");
    add(s, "job/1234567", 10);
    assert_int_equal(rows_of(s, "job/1234567"), FL_RECORD_SOURCE_ROWS);
    s->next.secret = FL_STR("9f86d081");
    add(s, "job/1234567", 1);
    assert_int_equal(rows_of(s, "job/1234567"), FL_RECORD_SOURCE_ROWS + 1);

    s->next.secret = s->next.address = FL_STR("");
    s->next.at_unix_ms += DAY_MS;
    add(s, "job/#", FLOOD + 1);
    s->next.address = FL_STR("2001:db8::9");
    add(s, "job/1234567", 10);
    assert_int_equal(rows_of(s, "job/1234567"), FL_RECORD_SOURCE_ROWS + 2);
    assert_int_equal(search(s, (struct fl_record_filter){.is_prefix = true, .only_sources = true}),
                     2);
}

TEST_WITH(a_source_whose_locks_were_only_lost_is_listed, struct story *s)
{
    s->next.address = FL_STR("10.0.0.1");
    s->next.outcome = FL_RECORD_LOST;
    add(s, "job", 1);
    assert_int_equal(search(s, (struct fl_record_filter){.is_prefix = true, .only_sources = true}),
                     1);
    assert_int_equal(rows_of(s, "job"), 1);
}

TEST_WITH(the_heaviest_branch_loses_its_oldest_rows, struct story *s)
{
    shrink(s, 50000);
    add(s, "pay/nightly", 2);
    s->next.identity = FL_STR("shop");
    add(s, "shop/cart/#", 50);
    s->next.identity = FL_STR("pay");
    add(s, "pay/poll", 900);
    assert_in_range(s->book.tree.root.bytes, 40000, 51000);
    assert_int_equal(rows_of(s, "pay/nightly"), 2);
    assert_int_equal(rows_below(s, "shop/"), 50);
    assert_int_equal(missing_ms(s, "pay/poll"), s->next.at_unix_ms - rows_of(s, "pay/poll"));
    assert_int_equal(missing_ms(s, "pay/nightly"), 0);
}

/* --- Restarts --- */

TEST_WITH(a_flood_is_still_missing_after_a_crash, struct story *s)
{
    add(s, "job/#", 2 * FLOOD);
    restart(s);
    assert_int_equal(missing_ms(s, "job/1"), s->next.at_unix_ms);
    add(s, "job/#", 1);
    assert_int_equal(rows_below(s, "job/"), FLOOD);
}

TEST_WITH(a_source_keeps_its_times_and_a_row_its_value, struct story *s)
{
    uint64_t first_ms = s->next.at_unix_ms + 1;

    s->next.address = FL_STR("10.0.0.1");
    s->next.value = FL_STR("a\tb\nc");
    add(s, "job", 5);
    s->next.at_unix_ms += HOUR_MS;
    add(s, "job", 1);
    for (int i = 0; i < 2; i++) {
        restart(s);
        assert_int_equal(rows_of(s, "job"), 6);
        (void)search(s, (struct fl_record_filter){.is_prefix = true, .only_sources = true});
        assert_int_equal(s->source.first_ms, first_ms);
        assert_int_equal(s->source.last_ms, s->next.at_unix_ms);
        rewrite(s);
    }
}

TEST_WITH(a_rewrite_drops_the_rows_of_35_days_ago_and_keeps_the_spans, struct story *s)
{
    add(s, "old", 100);
    s->next.at_unix_ms += 2 * DAY_MS;
    add(s, "young", 1);
    s->next.at_unix_ms += 34 * DAY_MS;
    rewrite(s);
    assert_int_equal(rows_below(s, ""), 1);
    assert_true(s->file.len < 2000);
    mark(s, FL_LOSS_LINE_END);
    restart(s);
    assert_int_equal(rows_below(s, ""), 1);
    assert_int_equal(missing_ms(s, "young"), 0);
    assert_int_equal(s->book.n_spans, 2);
    assert_int_equal(s->book.spans[0].after, 0);
    assert_int_equal(s->book.spans[0].until, 101);
}

TEST_WITH(a_damaged_line_of_a_rewritten_file_voids_its_spans, struct story *s)
{
    add(s, "job", 3);
    rewrite(s);
    *(char *)memmem(s->file.data, s->file.len, "job", 3) = 'J';
    restart(s);
    assert_int_equal(rows_of(s, "job"), 2);
    assert_int_equal(s->book.n_spans, 1);
    assert_int_equal(s->book.spans[0].after, 3);
}

TEST_WITH(a_file_that_has_doubled_is_rewritten, struct story *s)
{
    shrink(s, 50000);
    s->next.outcome = FL_RECORD_LOST;
    for (int i = 0; i < 120; i++) {
        add(s, "job/#", 1000);
        fl_record_book_rewrite(&s->book, INSTANCE, s->next.at_unix_ms);
        save(s);
        assert_true(s->file.len < 9 << 20);
    }
}

TEST_WITH(old_losses_are_imported_once_and_vouch_for_nothing_else, struct story *s)
{
    struct fl_loss_line loss = {FL_LOSS_LINE_LOST, .place = {5, 0},
                                .at_unix_ms = s->next.at_unix_ms - 1, .name = FL_STR("job")};
    struct fl_buf old = FL_BUF_INIT;

    fl_loss_line_put(&old, INSTANCE, &loss);
    for (size_t n_spans = 2; n_spans < 4; n_spans++) {
        fl_record_book_import(&s->book, INSTANCE, fl_buf_str(&old));
        assert_int_equal(s->book.n_spans, n_spans);
        assert_int_equal(rows_of(s, "job"), 1);
        assert_int_equal(s->missing_ms[FL_RECORD_GAP_LOSSES], 0);
        assert_int_equal(s->missing_ms[FL_RECORD_GAP_REQUESTS], loss.at_unix_ms);
        fl_record_book_rewrite(&s->book, INSTANCE, s->next.at_unix_ms);
        restart(s);
    }
    fl_buf_deinit(&old);
}

TEST_WITH(old_losses_are_imported_again_if_the_file_has_lost_them, struct story *s)
{
    struct fl_loss_line loss = {FL_LOSS_LINE_LOST, .place = {5, 0},
                                .at_unix_ms = s->next.at_unix_ms - 1, .name = FL_STR("job")};
    struct fl_buf old = FL_BUF_INIT;

    fl_loss_line_put(&old, INSTANCE, &loss);
    fl_record_book_import(&s->book, INSTANCE, fl_buf_str(&old));
    rewrite(s);
    s->file.len = (size_t)((uint8_t *)memchr(s->file.data, '\n', s->file.len) + 1 - s->file.data);
    restart(s);
    fl_record_book_import(&s->book, INSTANCE, fl_buf_str(&old));
    fl_buf_deinit(&old);
    assert_int_equal(rows_of(s, "job"), 1);
}

/* --- Nothing is missing while it is called complete --- */

#define EVENTS 4000

static bool is_this_event(void *ctx, const struct fl_loss_line *row)
{
    return row->place.index == *(const uint64_t *)ctx;
}

static void assert_kept_or_admitted(struct story *s, const char *name, uint64_t index,
                                    uint64_t at_ms, bool is_prefix)
{
    struct fl_record_search search = {.filter = {fl_str_from(name), .is_prefix = is_prefix},
                                      .before = {index + 1, 0},
                                      .max = 1,
                                      .accepts = is_this_event,
                                      .ctx = &index};
    bool is_honest;

    fl_record_search_init(&search, &s->book.tree);
    (void)fl_record_search_run(&search, SIZE_MAX);
    is_honest = search.n_found == 1 || search.walk.missing_ms[FL_RECORD_GAP_RELEASES] >= at_ms;
    fl_record_search_deinit(&search);
    assert_true(is_honest);
}

/* A small tree removes and recreates branches all the time, even under a rewrite. */
TEST_WITH(random_traffic_with_crashes_is_kept_or_admitted_to_be_missing, struct story *s)
{
    static char names[EVENTS][32];
    static uint64_t times_ms[EVENTS];
    struct fl_random dice;

    fl_random_init(&dice, 1);
    shrink(s, 200000);
    for (size_t i = 0; i < EVENTS; i++) {
        unsigned word = (unsigned)fl_random_below(&dice, fl_random_below(&dice, 200) + 1);

        snprintf(names[i], sizeof names[i], "%c/w%c%c/%c", 'p' + (int)(i / 700 % 3),
                 'g' + word % 20, 'g' + word / 20, 'x' + (int)fl_random_below(&dice, 2));
        add(s, names[i], 1);
        times_ms[i] = s->next.at_unix_ms;
        if (i % 300 == 0)
            s->book.rewritten_unix_ms = 1;
        if (i % 40 == 0)
            fl_record_book_rewrite(&s->book, INSTANCE, s->next.at_unix_ms);
        if (i % 997 == 0)
            restart(s);
        for (size_t k = i % 7; i % 100 == 99 && k <= i; k += 7)
            assert_kept_or_admitted(s, names[k], k + 1, times_ms[k], k % 2);
    }
}

TEST_WITH(a_mass_of_losses_takes_little_memory_and_spares_the_rare_ones, struct story *s)
{
    static char value[1000];

    s->next.outcome = FL_RECORD_LOST;
    s->next.value = (struct fl_str){memset(value, 'v', sizeof value), sizeof value};
    add(s, "nightly", 1);
    add(s, "leaked/#", 6000);
    for (int i = 0; i < 2; i++) {
        assert_in_range(s->book.tree.root.bytes, (4 << 20) - 50000, (4 << 20) + 10000);
        assert_int_equal(rows_of(s, "nightly"), 1);
        assert_int_equal(rows_of(s, "leaked/6001"), 1);
        assert_int_equal(rows_of(s, "leaked/2"), 0);
        assert_true(s->missing_ms[fl_record_gap_of(FL_RECORD_LOST)] != 0);
        restart(s);
    }
}

TEST_WITH(a_name_that_was_once_among_the_other_words_is_not_called_complete, struct story *s)
{
    uint64_t at_ms;

    add(s, "a/@", FL_RECORD_WORDS_MAX);
    s->next.at_unix_ms += DAY_MS;
    add(s, "a/late", 1);
    at_ms = s->next.at_unix_ms;
    s->next.at_unix_ms += FL_RECORD_KEPT_MS - HOUR_MS;
    rewrite(s);
    add(s, "a/late", 1);
    assert_int_equal(rows_of(s, "a/late"), 2);
    s->next.at_unix_ms += DAY_MS;
    rewrite(s);
    assert_int_equal(rows_of(s, "a/late"), 1);
    assert_int_equal(missing_ms(s, "a/late"), at_ms);
}

SEEDED_BUGS(FL_BUG_RECORD_KEEPS_FLOODS, FL_BUG_RECORD_FLOOD_HIDES_SOURCE,
            FL_BUG_RECORD_DROPS_OLDEST_BRANCH, FL_BUG_RECORD_FORGETS_GAP,
            FL_BUG_RECORD_FORGETS_OTHER_WORDS, FL_BUG_RECORD_FLOOD_ENDS_AT_CRASH,
            FL_BUG_RECORD_TRUSTS_DAMAGED_FILE)
