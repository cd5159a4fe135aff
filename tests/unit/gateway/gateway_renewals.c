/* How a gateway sends the renewals of a session with many fast locks. The test plays Redis. */
#include "../test.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "gateway/fast/fast_sessions.h"

#define TTL_MS    10000
#define BURST     64
#define LOCKS_MAX 50000

static struct fl_fast_sessions *gateway;
static uint64_t now_ms;
static struct fl_fast_beat beat;
static struct fl_str entries[LOCKS_MAX];
static struct fl_fast_effect *renewals[2 * LOCKS_MAX];
static size_t n_locks, n_sent, n_answered;

static void *begin(void)
{
    now_ms = 100000;
    n_sent = n_answered = 0;
    return gateway = fl_fast_sessions_new((struct fl_hash_key){0}, 1);
}

FIXTURE(begin, fl_fast_sessions_free)

/* Answers each reading of the list at once, and collects the renewals. */
static void step(struct fl_fast_event event)
{
    struct fl_fast_effect *effect;

    event.now_ms = event.sent_ms = now_ms;
    event.session.low = 1;
    fl_fast_sessions_step(gateway, &event);
    while ((effect = fl_fast_sessions_take_effect(gateway)) != NULL) {
        const struct fl_fast_event page = {.type = FL_FAST_EV_RESULT,
                                           .now_ms = now_ms,
                                           .order = effect,
                                           .entries = entries,
                                           .n_entries = n_locks};

        assert_int_not_equal(effect->type, FL_FAST_FX_LOST);
        if (effect->type == FL_FAST_FX_RENEW && effect->ttl_ms == TTL_MS)
            renewals[n_sent++] = effect;
        else if (effect->type == FL_FAST_FX_READ)
            fl_fast_sessions_step(gateway, &page);
    }
}

static void beat_after(uint64_t ms, enum fl_fast_beat_kind kind)
{
    const struct fl_reply reply = {.session = {.ttl_ms = TTL_MS, .mark = 1}};

    now_ms += ms;
    beat = (struct fl_fast_beat){.kind = kind};
    fl_list_init(&beat.link);
    step((struct fl_fast_event){.type = FL_FAST_EV_BEAT, .beat = &beat, .reply = &reply});
}

/* Returns the most renewals that were under way. */
static size_t answer_all(void)
{
    size_t most = 0;

    while (n_answered < n_sent) {
        most = n_sent - n_answered > most ? n_sent - n_answered : most;
        step((struct fl_fast_event){.type = FL_FAST_EV_RESULT, .order = renewals[n_answered++]});
    }
    return most;
}

/* Returns the most renewals that one tick has sent. */
static size_t stay_silent(uint64_t ms)
{
    uint64_t until_ms = now_ms + ms;
    size_t most = 0;

    while (fl_fast_sessions_next_ms(gateway) <= until_ms) {
        size_t before = n_sent;

        now_ms = fl_fast_sessions_next_ms(gateway);
        step((struct fl_fast_event){.type = FL_FAST_EV_TICK});
        most = n_sent - before > most ? n_sent - before : most;
    }
    now_ms = until_ms;
    return most;
}

static void expect_acknowledgement(void)
{
    assert_ptr_equal(fl_fast_sessions_take_beat(gateway), &beat);
    assert_int_equal(beat.verdict, FL_FAST_RENEWED);
    fl_fast_beat_deinit(&beat);
}

/* The session comes from another gateway. Its resume needs each renewal, so none may wait. */
static void hold(size_t n)
{
    static char texts[LOCKS_MAX][32];

    for (n_locks = 0; n_locks < n; n_locks++) {
        unsigned number = (unsigned)n_locks + 1;

        snprintf(texts[n_locks], sizeof texts[0], "%u 1 0 n%u", number, number);
        entries[n_locks] = fl_str_from(texts[n_locks]);
    }
    beat_after(0, FL_FAST_BEAT_RESUME);
    assert_int_equal(answer_all(), n);
    expect_acknowledgement();
    n_sent = n_answered = 0;
}

TEST(a_stream_has_few_renewals_under_way_and_each_answer_sends_the_next)
{
    hold(1000);
    beat_after(TTL_MS / 3, FL_FAST_BEAT_STREAM);
    expect_acknowledgement();
    assert_int_equal(answer_all(), BURST);
    assert_int_equal(n_sent, 1000);
}

TEST(a_unary_heartbeat_waits_for_its_queued_renewals)
{
    hold(1000);
    beat_after(TTL_MS / 3, FL_FAST_BEAT_CALL);
    assert_null(fl_fast_sessions_take_beat(gateway));
    assert_int_equal(answer_all(), BURST);
    assert_int_equal(n_sent, 1000);
    stay_silent(TTL_MS / 8);
    expect_acknowledgement();
}

TEST(a_distant_or_silent_server_does_not_hold_up_the_queue)
{
    hold(1000);
    beat_after(TTL_MS / 3, FL_FAST_BEAT_STREAM);
    expect_acknowledgement();
    assert_int_equal(stay_silent(1000 / BURST), BURST);
    assert_int_equal(n_sent, 1000);
}

TEST(any_number_of_renewals_is_sent_within_a_sixteenth_of_the_ttl)
{
    hold(LOCKS_MAX);
    beat_after(TTL_MS / 3, FL_FAST_BEAT_STREAM);
    expect_acknowledgement();
    assert_in_range(stay_silent(TTL_MS / 16), BURST + 1, 2 * BURST);
    assert_int_equal(n_sent, LOCKS_MAX);
}

TEST(keys_that_have_missed_a_renewal_do_not_wait)
{
    hold(1000);
    beat_after(2 * TTL_MS / 3, FL_FAST_BEAT_STREAM);
    expect_acknowledgement();
    assert_int_equal(n_sent, 1000);
}

TEST(a_second_heartbeat_repeats_only_the_renewals_that_were_sent)
{
    hold(1000);
    for (unsigned i = 0; i < 2; i++) {
        beat_after(i == 0 ? TTL_MS / 3 : 0, FL_FAST_BEAT_STREAM);
        expect_acknowledgement();
    }
    assert_int_equal(answer_all(), BURST);
    assert_int_equal(n_sent, 1000 + BURST);
}

TEST(no_queued_renewal_follows_the_end_of_the_session)
{
    hold(1000);
    beat_after(TTL_MS / 3, FL_FAST_BEAT_STREAM);
    expect_acknowledgement();
    step((struct fl_fast_event){.type = FL_FAST_EV_SESSION_ENDED, .delay_ms = 500});
    answer_all();
    stay_silent(TTL_MS);
    assert_int_equal(n_sent, BURST);
}
