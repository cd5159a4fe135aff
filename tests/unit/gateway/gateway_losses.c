/* The list of lost locks, from the nodes' evidence to the gateway's response. */
#include "../test.h"

#include "base/alloc.h"
#include "gateway/record_list.h"
#include "node/outages.h"
#include "protocol/loss_verdict.h"

#define INSTANCE 7
#define TTL_MS   10000

/* --- Causes --- */

static void lead(struct fl_outages *outages, uint64_t from_ms, uint64_t until_ms, uint64_t log_ms)
{
    for (uint64_t ms = from_ms; ms <= until_ms; ms += 100)
        fl_outages_note_leader(outages, ms, log_ms, true);
}

static struct fl_loss_line expiry(const struct fl_outages *outages, uint64_t now_ms,
                                  uint64_t opened_ms, uint64_t ttl_ms)
{
    struct fl_loss_line loss = {.ttl_ms = ttl_ms};

    fl_outages_judge(outages, now_ms, opened_ms, &loss);
    return loss;
}

TEST(an_outage_excuses_earlier_sessions_for_two_ttls)
{
    struct fl_outages outages = {.election_timeout_ms = 500};

    lead(&outages, 1000, 2000, 1);
    assert_true(expiry(&outages, 2000, 1, TTL_MS).is_after_restart);
    assert_int_equal(expiry(&outages, 2000, 2, TTL_MS).cause, FL_LOSS_SILENT);
    assert_int_equal(expiry(&outages, 2000, 2, 2000).cause, FL_LOSS_UNKNOWN);
    assert_int_equal(expiry(&outages, 9000, 2, TTL_MS).outage_ms, 7000);
    lead(&outages, 9000, 29000, 2);
    assert_int_equal(expiry(&outages, 29000, 2, TTL_MS).cause, FL_LOSS_UNKNOWN);
    assert_int_equal(expiry(&outages, 29000, 3, TTL_MS).cause, FL_LOSS_SILENT);
    assert_int_equal(expiry(&outages, 29001, 2, TTL_MS).cause, FL_LOSS_SILENT);
}

TEST(a_node_that_has_forgotten_outages_blames_no_client)
{
    struct fl_outages outages = {.election_timeout_ms = 500};
    uint64_t now_ms = 3600000;

    lead(&outages, 1000, 2000, 1);
    for (unsigned i = 0; i <= FL_OUTAGES_MAX; i++)
        fl_outages_note_leader(&outages, now_ms += 600, 2, true);
    assert_int_equal(expiry(&outages, now_ms, 2, 3600000).cause, FL_LOSS_UNKNOWN);
}

TEST(only_a_session_that_an_outage_may_have_cost_is_expected_to_expire)
{
    struct fl_outages outages = {.election_timeout_ms = 500};

    lead(&outages, 1000, 2000, 1);
    lead(&outages, 9000, 9500, 2);
    assert_true(fl_outages_may_have_cost(&outages, 9500, 2, TTL_MS));
    assert_false(fl_outages_may_have_cost(&outages, 9500, 2, 6 * TTL_MS));
    assert_false(fl_outages_may_have_cost(&outages, 9500, 3, 1000));
    assert_int_equal(fl_outages_last_expiry_ms(&outages, 9500, TTL_MS), 20000);
    assert_int_equal(fl_outages_last_expiry_ms(&outages, 15000, TTL_MS), 26000);
}

#define SAW(...) (&(struct fl_loss_line){.ttl_ms = TTL_MS, __VA_ARGS__})

TEST(an_outage_needs_most_voters_as_witnesses_and_no_node_against_it)
{
    const struct fl_loss_line *cut_off = SAW(.voters = 3, .outage_ms = 60000);
    const struct {
        const struct fl_loss_line *other;
        enum fl_loss_cause cause;
    } cases[] = {
        {SAW(.voters = 3, .outage_ms = TTL_MS), FL_LOSS_OUTAGE},
        {SAW(.voters = 3, .is_after_restart = true), FL_LOSS_OUTAGE},
        {SAW(.voters = 3, .outage_ms = TTL_MS - 1), FL_LOSS_UNKNOWN},
        {SAW(.voters = 0, .outage_ms = 60000), FL_LOSS_UNKNOWN},
        {SAW(.voters = 4, .outage_ms = 60000), FL_LOSS_UNKNOWN},
        {SAW(.voters = 3, .cause = FL_LOSS_SILENT), FL_LOSS_SILENT},
        {SAW(.voters = 3, .outage_ms = 70000, .cause = FL_LOSS_GAVE_UP), FL_LOSS_GAVE_UP},
    };

    assert_int_equal(fl_loss_verdict_of(&cut_off, 1).loss.cause, FL_LOSS_UNKNOWN);
    for (size_t i = 0; i < FL_ARRAY_LEN(cases); i++) {
        const struct fl_loss_line *records[] = {cut_off, cases[i].other, cut_off};

        assert_int_equal(fl_loss_verdict_of(records, 2).loss.cause, cases[i].cause);
        assert_int_equal(fl_loss_verdict_of(records + 1, 2).loss.cause, cases[i].cause);
    }
}

/* --- Completeness --- */

/* A story has a word for each line: b(egin), l(ost) or e(nd), and the digit of its entry, which is
 * also its time in seconds. A line with "x" after it is damaged. "+" ends the story of a node that
 * is up to date. */
static void add_node(struct fl_record_list *list, const char *story)
{
    struct fl_buf answer = FL_BUF_INIT;
    struct fl_record_book writer, reader;

    fl_record_book_init(&writer, FL_RECORD_BYTES_MAX, 1);
    fl_record_book_init(&reader, FL_RECORD_BYTES_MAX, 2);
    for (const char *at = story; (at = strpbrk(at, "ble")) != NULL; at++) {
        struct fl_loss_line line = {.kind = *at == 'b'   ? FL_LOSS_LINE_BEGIN
                                            : *at == 'l' ? FL_LOSS_LINE_ROW
                                                         : FL_LOSS_LINE_END,
                                    .place = {(uint64_t)(at[1] - '0'), (uint64_t)(at - story)},
                                    .at_unix_ms = 1000 * (uint64_t)(at[1] - '0'),
                                    .name = FL_STR("L")};

        fl_record_book_write(&writer, INSTANCE, &line);
        writer.unsaved.data[writer.unsaved.len - 2] ^= at[2] == 'x';
    }
    fl_record_book_load(&reader, INSTANCE, fl_buf_str(&writer.unsaved), 10000);
    fl_record_book_put_spans(&reader, INSTANCE, strchr(story, '+') ? FL_LOSS_PRESENT : 0, 0,
                             &answer);
    fl_record_list_add(list, fl_buf_str(&answer));
    fl_record_book_deinit(&writer);
    fl_record_book_deinit(&reader);
    fl_buf_deinit(&answer);
}

static uint64_t complete_since_s(const char *first_node, const char *second_node)
{
    Fencelock__V1__ListRecordRequest request = FENCELOCK__V1__LIST_RECORD_REQUEST__INIT;
    struct fl_record_list *list;
    struct fl_arena arena;
    uint64_t since_ms;

    fl_arena_init(&arena);
    list = fl_record_list_new(&arena, INSTANCE, &request, FL_STR(""));
    add_node(list, first_node);
    add_node(list, second_node);
    fl_record_list_finish(list, NULL);
    since_ms = list->losses.complete_since_unix_ms;
    fl_arena_deinit(&arena);
    return since_ms / 1000;
}

TEST(only_a_clean_stop_without_missed_entries_leaves_no_gap)
{
    assert_int_equal(complete_since_s("b1 l3 e3 b3 +", ""), 1);
    assert_int_equal(complete_since_s("b1 l3 e3 b4 +", ""), 4);
    assert_int_equal(complete_since_s("b1 l3 b3 +", ""), 3);
}

TEST(a_damaged_line_is_a_gap)
{
    assert_int_equal(complete_since_s("b1 l2 l3x l5 e6 b6 +", ""), 5);
    assert_int_equal(complete_since_s("b1 l2 l2x e2 b2 +", ""), 2);
    assert_int_equal(complete_since_s("b1x l2 e6 b6 +", ""), 2);
}

TEST(nodes_fill_each_others_gaps)
{
    assert_int_equal(complete_since_s("b1 e3 b5 +", "b2 e5 b7 +"), 1);
    assert_int_equal(complete_since_s("b1 e3 b5 +", "b2 e4 b7 +"), 5);
}

TEST(without_an_up_to_date_node_nothing_is_complete)
{
    assert_int_equal(complete_since_s("b1 l2", "b1 l2 e3"), 0);
}

TEST(one_node_that_saw_no_outage_expects_no_more_expiries)
{
    static const uint64_t cases[][3] = {{9000, 8000, 8000}, {0, 8000, 0}, {8000, 0, 0}};
    Fencelock__V1__ListRecordRequest request = FENCELOCK__V1__LIST_RECORD_REQUEST__INIT;

    for (size_t i = 0; i < FL_ARRAY_LEN(cases); i++) {
        struct fl_buf answers = FL_BUF_INIT;
        struct fl_record_list *list;
        struct fl_arena arena;

        fl_arena_init(&arena);
        list = fl_record_list_new(&arena, INSTANCE, &request, FL_STR(""));
        for (size_t node = 0; node < 2; node++)
            fl_loss_line_put(
                &answers, INSTANCE,
                &(struct fl_loss_line){FL_LOSS_LINE_EXPIRING, .at_unix_ms = cases[i][node]});
        fl_record_list_add(list, fl_buf_str(&answers));
        add_node(list, "b1 +"); /* of release 0.10.0, which does not say */
        fl_record_list_finish(list, NULL);
        assert_int_equal(list->losses.may_expire_until_unix_ms, cases[i][2]);
        fl_buf_deinit(&answers);
        fl_arena_deinit(&arena);
    }
}

/* --- Lines --- */

TEST(a_text_cannot_forge_a_line_and_another_cluster_reads_none)
{
    struct fl_loss_line line = {FL_LOSS_LINE_LOST, .name = FL_STR("a\tb\nend\t%s é")};
    struct fl_buf file = FL_BUF_INIT;
    struct fl_str rest;

    fl_loss_line_put(&file, INSTANCE, &line);
    rest = fl_buf_str(&file);
    assert_true(fl_loss_line_next(&rest, INSTANCE, &line));
    assert_true(fl_str_equal(line.name, FL_STR("a?b?end?%s é")));
    assert_int_equal(rest.len, 0);
    rest = fl_buf_str(&file);
    assert_false(fl_loss_line_next(&rest, INSTANCE + 1, &line));
    fl_buf_deinit(&file);
}
