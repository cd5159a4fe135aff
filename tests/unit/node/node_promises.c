/* Promised releases (N14), and what a new leader waits for (N15). Alice holds "a" on link 1, whose
 * gateway has asked for promises. Bob is her rival. */
#include "../test.h"

#include <stdio.h>

#include "../seeded.h"
#include "admin.pb-c.h"
#include "lock.pb-c.h"
#include "node_rig.h"

enum { ALICE = 1, BOB, CAROL };
constexpr uint32_t TTL_MS = 60000;

static fl_token token; /* of Alice's hold of "a" */

static struct rig *setup(void)
{
    struct rig *rig = rig_new(0);

    fl_node_allow_promises(rig->node, true);
    rig_ask(rig, 1, (struct fl_request){.type = FL_REQ_ASK_FOR_PROMISES});
    rig_lead(rig);
    for (unsigned session = ALICE; session <= CAROL; session++)
        rig_open(rig, session, TTL_MS);
    token = rig_hold(rig, 1000, "a");
    return rig;
}

FIXTURE(setup, rig_free)

/* --- Requests --- */

static struct fl_request release_of(const char *name, fl_token held)
{
    return (struct fl_request){.type = FL_REQ_RELEASE,
                               .session = rig_session(ALICE),
                               .name = fl_str_from(name),
                               .release.token = held,
                               .release.accepts_promise = true};
}

static uint64_t release(struct rig *rig)
{
    return rig_ask(rig, 1, release_of("a", token));
}

static struct fl_request try_of(const struct rig *rig, uint64_t session, const char *name,
                                enum fl_mode mode)
{
    return (struct fl_request){.type = FL_REQ_ACQUIRE,
                               .session = rig_session(session),
                               .name = fl_str_from(name),
                               .acquire.request_id = rig->next_tag,
                               .acquire.mode = mode,
                               .acquire.limit = mode == FL_MODE_COUNTED ? 1 : 0};
}

/* On link 2. The request's ID is its tag. */
static uint64_t bob_tries(struct rig *rig, const char *name, enum fl_mode mode)
{
    return rig_ask(rig, 2, try_of(rig, BOB, name, mode));
}

static fl_token alice_takes(struct rig *rig, struct fl_request request)
{
    uint64_t tag = rig_ask(rig, 1, request);

    rig_settle(rig);
    assert_true(rig_has_reply(rig, tag, FL_ANS_GRANTED));
    return rig_reply(rig, tag)->acquire.token;
}

/* A try for the set of "b" and `other`. `also` keeps the encoded names. */
static struct fl_request set_of(const struct rig *rig, uint64_t session, const char *other,
                                struct fl_buf *also)
{
    struct fl_request request = try_of(rig, session, "b", FL_MODE_EXCLUSIVE);

    fl_part_put(also, (struct fl_part){.name = fl_str_from(other), .mode = FL_MODE_EXCLUSIVE});
    request.acquire.terms.also = fl_buf_str(also);
    return request;
}

static uint64_t describe(struct rig *rig, char *name)
{
    return rig_call(rig, "", FL_REQ_DESCRIBE,
                    RIG_MESSAGE(DescribeRequest, describe_request, .name = name));
}

static uint64_t force(struct rig *rig, char *name, fl_token held)
{
    return rig_call(rig, "", FL_REQ_FORCE_RELEASE,
                    RIG_MESSAGE(ForceReleaseRequest, force_release_request, .name = name,
                                .token = held, .reason = "stuck"));
}

static uint64_t resume(struct rig *rig)
{
    return rig_ask(
        rig, 1, (struct fl_request){.type = FL_REQ_RESUME_SESSION, .session = rig_session(ALICE)});
}

/* Leaves two full batches and a third one waiting. `between` is sent into the second. */
static uint64_t flood(struct rig *rig, struct fl_request between)
{
    uint64_t tag = 0;

    for (unsigned i = 0; i < 2 * RIG_BATCH_MAX + 10; i++) {
        char name[16];

        snprintf(name, sizeof name, "flood/%u", i);
        rig_ask(rig, 2, try_of(rig, CAROL, name, FL_MODE_EXCLUSIVE));
        if (i == RIG_BATCH_MAX + 10)
            tag = rig_ask(rig, 1, between);
    }
    return tag;
}

/* --- Answers --- */

static const struct fl_reply *find_reply(const struct rig *rig, uint64_t tag, bool is_promise)
{
    for (const struct rig_frame *f = rig->frames; f != rig->frames + rig->n_frames; f++)
        if (f->type == FL_LINK_REPLY && f->reply.tag == tag &&
            (f->reply.status == FL_REPLY_ANSWER && f->reply.answer == FL_ANS_QUEUED) == is_promise)
            return &f->reply;
    return nullptr;
}

static bool is_promised(const struct rig *rig, uint64_t tag)
{
    return find_reply(rig, tag, true) != nullptr;
}

static bool is_released(const struct rig *rig, uint64_t tag)
{
    const struct fl_reply *reply = find_reply(rig, tag, false);

    return reply != nullptr && reply->status == FL_REPLY_ANSWER && reply->answer == FL_ANS_OK;
}

static size_t n_holders(struct rig *rig, uint64_t tag)
{
    assert_non_null(rig_reply(rig, tag));
    return ((const Fencelock__V1__DescribeResponse *)rig_response(rig, tag))->n_holders;
}

/* The leader may confirm itself, but nothing commits. */
static void confirm(struct rig *rig)
{
    rig_flush(rig);
    rig_confirm(rig);
    rig_flush(rig);
}

static void expect_deferred(struct rig *rig, uint64_t tag)
{
    rig_live(rig, 50);
    assert_null(rig_reply(rig, tag));
}

/* All that was not committed is lost. */
static void change_leader(struct rig *rig)
{
    rig_follow(rig);
    rig_lose_tail(rig);
    rig_lead(rig);
}

/* --- When a release is promised --- */

TEST_WITH(a_release_is_promised_at_once_and_answered_after_its_commit, struct rig *rig)
{
    uint64_t tag = release(rig);

    assert_true(is_promised(rig, tag));
    rig_pass(rig, 50);
    assert_false(is_released(rig, tag));
    rig_commit(rig);
    assert_true(is_released(rig, tag));
}

/* Such a gateway sets the same byte for the hint `background`. */
TEST_WITH(a_gateway_that_never_asked_for_promises_gets_one_answer, struct rig *rig)
{
    uint64_t tag = rig_ask(rig, 2, release_of("a", token));

    rig_live(rig, 50);
    assert_false(is_promised(rig, tag));
    assert_true(is_released(rig, tag));
}

TEST_WITH(a_client_that_accepts_no_promise_gets_none, struct rig *rig)
{
    struct fl_request request = release_of("a", token);

    request.release.accepts_promise = false;
    assert_false(is_promised(rig, rig_ask(rig, 1, request)));
}

TEST_WITH(nothing_is_promised_unless_all_voters_would_honour_it, struct rig *rig)
{
    fl_node_allow_promises(rig->node, false);
    assert_false(is_promised(rig, release(rig)));
}

TEST_WITH(a_release_with_another_token_or_session_is_not_promised, struct rig *rig)
{
    struct fl_request foreign = release_of("a", token);

    foreign.session = rig_session(BOB);
    assert_false(is_promised(rig, rig_ask(rig, 1, foreign)));
    assert_false(is_promised(rig, rig_ask(rig, 1, release_of("a", token + 1))));
}

TEST_WITH(a_release_behind_a_force_release_is_not_promised, struct rig *rig)
{
    uint64_t forced = force(rig, "a", token), tag = release(rig);

    rig_settle(rig);
    assert_true(rig_has_reply(rig, forced, FL_ANS_OK));
    assert_false(is_promised(rig, tag) || is_released(rig, tag));
}

TEST_WITH(a_release_behind_a_close_by_another_process_is_not_promised, struct rig *rig)
{
    rig_ask(rig, 2,
            (struct fl_request){.type = FL_REQ_CLOSE_SESSION, .session = rig_session(ALICE)});
    assert_false(is_promised(rig, release(rig)));
}

TEST_WITH(the_close_of_another_session_prevents_no_promise, struct rig *rig)
{
    rig_ask(rig, 2, (struct fl_request){.type = FL_REQ_CLOSE_SESSION, .session = rig_session(BOB)});
    assert_true(is_promised(rig, release(rig)));
}

/* After a fault, the wait could time out although the release had returned in time. */
TEST_WITH(the_release_of_a_name_with_waiters_is_not_promised, struct rig *rig)
{
    rig_acquire(rig, BOB, 1, "a", 400);
    rig_live(rig, 10);
    assert_false(is_promised(rig, release(rig)));
}

TEST_WITH(a_set_is_promised_as_a_whole, struct rig *rig)
{
    struct fl_buf also = FL_BUF_INIT;
    fl_token set = alice_takes(rig, set_of(rig, ALICE, "c", &also));
    uint64_t read;

    assert_true(is_promised(rig, rig_ask(rig, 1, release_of("b", set))));
    read = describe(rig, "c");
    confirm(rig);
    rig_settle(rig);
    assert_int_equal(n_holders(rig, read), 0);
    fl_buf_deinit(&also);
}

TEST_WITH(a_set_that_has_lost_a_name_is_not_promised, struct rig *rig)
{
    struct fl_buf also = FL_BUF_INIT;
    fl_token set = alice_takes(rig, set_of(rig, ALICE, "c", &also));

    force(rig, "c", set);
    rig_settle(rig);
    assert_false(is_promised(rig, rig_ask(rig, 1, release_of("b", set))));
    fl_buf_deinit(&also);
}

TEST_WITH(a_leader_without_a_recent_commit_makes_no_promise, struct rig *rig)
{
    rig_pass(rig, 100);
    assert_false(is_promised(rig, release(rig)));
}

/* Its followers may have acknowledged the entry long ago, and elected another leader since. */
TEST_WITH(a_slow_commit_does_not_make_a_leader_fresh, struct rig *rig)
{
    bob_tries(rig, "b", FL_MODE_EXCLUSIVE);
    rig_pass(rig, 200);
    rig_commit(rig);
    assert_false(is_promised(rig, release(rig)));
}

TEST_WITH(nothing_is_promised_while_several_batches_wait, struct rig *rig)
{
    assert_false(is_promised(rig, flood(rig, release_of("a", token))));
}

/* --- What follows a promise at the same leader --- */

TEST_WITH(a_try_after_a_promise_is_granted, struct rig *rig)
{
    uint64_t tag;

    release(rig);
    tag = bob_tries(rig, "a", FL_MODE_EXCLUSIVE);
    rig_settle(rig);
    assert_true(rig_has_reply(rig, tag, FL_ANS_GRANTED));
}

TEST_WITH(a_read_waits_only_for_the_releases_of_its_holders, struct rig *rig)
{
    uint64_t held, other;

    release(rig);
    held = describe(rig, "a");
    other = describe(rig, "b");
    confirm(rig);
    assert_null(rig_reply(rig, held));
    assert_int_equal(n_holders(rig, other), 0);
    rig_settle(rig);
    assert_int_equal(n_holders(rig, held), 0);
}

TEST_WITH(a_list_waits_for_all_promised_releases, struct rig *rig)
{
    uint64_t tag;

    release(rig);
    tag = rig_call(rig, "", FL_REQ_LIST, RIG_MESSAGE(ListRequest, list_request, .prefix = ""));
    confirm(rig);
    assert_null(rig_reply(rig, tag));
    rig_settle(rig);
    assert_true(rig_has_reply(rig, tag, FL_ANS_OK));
}

static uint64_t list(struct rig *rig)
{
    return rig_call(rig, "", FL_REQ_LIST, RIG_MESSAGE(ListRequest, list_request, .prefix = ""));
}

TEST_WITH(no_read_waits_for_a_release_that_was_not_promised, struct rig *rig)
{
    uint64_t read;

    rig_pass(rig, 200);
    assert_false(is_promised(rig, release(rig)));
    read = describe(rig, "a");
    confirm(rig);
    assert_int_equal(n_holders(rig, read), 1);
}

TEST_WITH(hung_disks_delay_only_the_reads_that_depend_on_a_promise, struct rig *rig)
{
    uint64_t all, read, other;

    assert_true(is_promised(rig, release(rig)));
    read = describe(rig, "a");
    rig_pass(rig, 1500);
    all = list(rig);
    other = describe(rig, "other");
    confirm(rig);
    confirm(rig);
    assert_true(rig_reply(rig, all) == nullptr && rig_reply(rig, read) == nullptr);
    assert_int_equal(n_holders(rig, other), 0);
    rig_live(rig, 50);
    assert_true(rig_has_reply(rig, all, FL_ANS_OK));
    assert_int_equal(n_holders(rig, read), 0);
}

TEST_WITH(a_new_watch_waits_for_a_promised_release_unless_it_is_cancelled, struct rig *rig)
{
    const struct fl_request watch = {.type = FL_REQ_WATCH, .name = FL_STR("a")};
    uint64_t kept, cancelled;

    assert_true(is_promised(rig, release(rig)));
    kept = rig_ask(rig, 2, watch);
    cancelled = rig_ask(rig, 2, watch);
    rig_ask(rig, 2, (struct fl_request){.type = FL_REQ_UNWATCH, .of_watch.tag = cancelled});
    confirm(rig);
    assert_null(rig_reply(rig, kept));
    rig_live(rig, 50);
    assert_true(rig_has_reply(rig, kept, FL_ANS_OK));
    assert_true(rig_has_reply(rig, cancelled, FL_ANS_CANCELLED));
}

TEST_WITH(a_quota_does_not_count_a_promised_release, struct rig *rig)
{
    uint64_t first, second;

    rig_set_limits(rig, 0, 1, 0);
    assert_true(is_promised(rig, release(rig)));
    first = bob_tries(rig, "b", FL_MODE_EXCLUSIVE);
    second = bob_tries(rig, "c", FL_MODE_EXCLUSIVE);
    rig_live(rig, 50);
    assert_true(rig_has_reply(rig, first, FL_ANS_GRANTED));
    assert_true(rig_has_status(rig, second, FL_REPLY_OVER_QUOTA));
}

TEST_WITH(a_promised_release_outlasts_its_link, struct rig *rig)
{
    uint64_t tag;

    release(rig);
    describe(rig, "a");
    fl_node_link_down(rig->node, rig->now_ms, 1);
    tag = bob_tries(rig, "a", FL_MODE_EXCLUSIVE);
    rig_settle(rig);
    assert_true(rig_has_reply(rig, tag, FL_ANS_GRANTED));
}

static void expect_resume_and_heartbeat_without_a_commit(struct rig *rig)
{
    uint64_t resumed = resume(rig), beat = rig_beat(rig, ALICE);

    confirm(rig);
    confirm(rig);
    assert_true(rig_has_reply(rig, resumed, FL_ANS_OK));
    assert_true(rig_has_reply(rig, beat, FL_ANS_OK));
}

TEST_WITH(a_resume_and_a_heartbeat_never_wait_for_a_release, struct rig *rig)
{
    release(rig);
    expect_resume_and_heartbeat_without_a_commit(rig);
    change_leader(rig);
    expect_resume_and_heartbeat_without_a_commit(rig);
}

/* The transfer then fails, so this node stays the leader. */
TEST_WITH(a_batch_that_a_transfer_refuses_makes_its_holders_unheard, struct rig *rig)
{
    uint64_t promised = release(rig), tag;

    rig->refuses = true;
    rig_pass(rig, 50);
    rig->refuses = false;
    assert_int_equal(find_reply(rig, promised, false)->status, FL_REPLY_NOT_LEADER);
    rig_hear(rig, ALICE); /* her gateway sent this before it saw the refusal */
    tag = bob_tries(rig, "a", FL_MODE_EXCLUSIVE);
    expect_deferred(rig, tag);
    release(rig);
    rig_live(rig, 50);
    assert_true(rig_has_reply(rig, tag, FL_ANS_GRANTED));
}

/* --- A new leader --- */

TEST_WITH(a_new_leader_answers_rivals_after_the_repeated_release, struct rig *rig)
{
    uint64_t read, forced, tag;

    release(rig);
    change_leader(rig);
    read = describe(rig, "a");
    forced = force(rig, "a", token);
    expect_deferred(rig, read);
    tag = release(rig);
    rig_hear(rig, ALICE);
    rig_live(rig, 50);
    assert_true(is_released(rig, tag));
    assert_int_equal(n_holders(rig, read), 0);
    assert_non_null(rig_reply(rig, forced));
    assert_false(rig_has_reply(rig, forced, FL_ANS_OK));
}

TEST_WITH(a_new_leader_grants_a_free_name_at_once, struct rig *rig)
{
    uint64_t tag;

    change_leader(rig);
    tag = bob_tries(rig, "b", FL_MODE_EXCLUSIVE);
    rig_settle(rig);
    assert_true(rig_has_reply(rig, tag, FL_ANS_GRANTED));
}

TEST_WITH(a_holder_that_is_heard_ends_the_wait_of_its_rivals, struct rig *rig)
{
    uint64_t tag;

    change_leader(rig);
    tag = bob_tries(rig, "a", FL_MODE_EXCLUSIVE);
    rig_beat(rig, ALICE); /* it may have overtaken a release on another stream */
    rig_hear(rig, CAROL);
    expect_deferred(rig, tag);
    rig_hear(rig, ALICE);
    rig_settle(rig);
    assert_true(rig_has_reply(rig, tag, FL_ANS_HELD));
}

TEST_WITH(a_silent_holder_delays_a_refusal_for_a_second, struct rig *rig)
{
    uint64_t tag;

    change_leader(rig);
    tag = bob_tries(rig, "a", FL_MODE_EXCLUSIVE);
    rig_live(rig, 999);
    assert_null(rig_reply(rig, tag));
    rig_live(rig, 1);
    assert_true(rig_has_reply(rig, tag, FL_ANS_HELD));
}

TEST_WITH(a_request_that_precedes_the_leaders_first_commit_waits_too, struct rig *rig)
{
    uint64_t tag, read;

    rig_follow(rig);
    rig_elect(rig);
    tag = bob_tries(rig, "a", FL_MODE_EXCLUSIVE);
    read = describe(rig, "a");
    rig_append_empty(rig);
    expect_deferred(rig, tag);
    expect_deferred(rig, read);
}

TEST_WITH(the_grace_period_does_not_lengthen_a_wait, struct rig *rig)
{
    uint64_t tag;

    change_leader(rig);
    tag = rig_acquire(rig, BOB, 1, "a", 3000);
    rig_live(rig, 2900);
    assert_null(rig_reply(rig, tag));
    rig_live(rig, 200);
    assert_true(rig_has_reply(rig, tag, FL_ANS_TIMED_OUT));
}

static uint64_t wait_as_newest(struct rig *rig, uint64_t session, uint32_t wait_ms)
{
    struct fl_request request = try_of(rig, session, "a", FL_MODE_EXCLUSIVE);

    request.acquire.wait_ms = wait_ms;
    request.acquire.terms.newest_only = true;
    return rig_ask(rig, 2, request);
}

/* The newer one comes during the grace period, or in the turn in which the holder is heard. */
TEST_WITH(deferred_waits_keep_their_order, struct rig *rig)
{
    for (unsigned is_heard_first = 0; is_heard_first < 2; is_heard_first++) {
        uint64_t older, newer;

        change_leader(rig);
        older = wait_as_newest(rig, BOB, 800);
        if (is_heard_first)
            rig_hear(rig, ALICE);
        newer = wait_as_newest(rig, CAROL, 5000);
        rig_hear(rig, ALICE);
        rig_live(rig, 50);
        assert_true(rig_has_reply(rig, older, FL_ANS_SUPERSEDED));
        assert_null(rig_reply(rig, newer));
    }
}

TEST_WITH(an_inherited_reader_delays_a_writer_but_no_earlier_reader, struct rig *rig)
{
    uint64_t reader;

    alice_takes(rig, try_of(rig, ALICE, "s", FL_MODE_SHARED));
    change_leader(rig);
    reader = bob_tries(rig, "s", FL_MODE_SHARED);
    expect_deferred(rig, rig_ask(rig, 2, try_of(rig, CAROL, "s", FL_MODE_EXCLUSIVE)));
    assert_true(rig_has_reply(rig, reader, FL_ANS_GRANTED));
}

/* The refusal would name Alice as the holder. The writer's wait is first deferred, and then in the
 * state that the next leader inherits. */
TEST_WITH(a_reader_behind_a_queued_writer_waits_for_an_inherited_reader, struct rig *rig)
{
    alice_takes(rig, try_of(rig, ALICE, "s", FL_MODE_SHARED));
    change_leader(rig);
    rig_acquire(rig, CAROL, 1, "s", 5000);
    expect_deferred(rig, bob_tries(rig, "s", FL_MODE_SHARED));
    rig_hear(rig, ALICE);
    rig_live(rig, 50);
    change_leader(rig);
    expect_deferred(rig, bob_tries(rig, "s", FL_MODE_SHARED));
}

static void expect_grant_after_release(struct rig *rig, uint64_t tag, const char *name,
                                       fl_token held)
{
    expect_deferred(rig, tag);
    rig_ask(rig, 1, release_of(name, held));
    rig_live(rig, 50);
    assert_true(rig_has_reply(rig, tag, FL_ANS_GRANTED));
}

TEST_WITH(a_try_waits_for_an_inherited_permit, struct rig *rig)
{
    fl_token permit = alice_takes(rig, try_of(rig, ALICE, "p", FL_MODE_COUNTED));

    change_leader(rig);
    expect_grant_after_release(rig, bob_tries(rig, "p", FL_MODE_COUNTED), "p", permit);
}

TEST_WITH(a_set_waits_for_the_holder_of_any_of_its_names, struct rig *rig)
{
    fl_token held = alice_takes(rig, try_of(rig, ALICE, "c", FL_MODE_EXCLUSIVE));
    struct fl_buf also = FL_BUF_INIT;

    change_leader(rig);
    expect_grant_after_release(rig, rig_ask(rig, 2, set_of(rig, BOB, "c", &also)), "c", held);
    fl_buf_deinit(&also);
}

TEST_WITH(a_lease_waits_for_an_inherited_hold, struct rig *rig)
{
    struct fl_request lease = try_of(rig, 77, "a", FL_MODE_EXCLUSIVE);

    lease.acquire.request_id = FL_LEASE_REQUEST_ID;
    lease.acquire.terms.lease_ms = 5000;
    lease.acquire.client = FL_STR("cron");
    change_leader(rig);
    expect_grant_after_release(rig, rig_ask(rig, 2, lease), "a", token);
}

TEST_WITH(a_quota_waits_for_inherited_holds, struct rig *rig)
{
    uint64_t tag;

    rig_set_limits(rig, 0, 1, 0);
    change_leader(rig);
    tag = bob_tries(rig, "b", FL_MODE_EXCLUSIVE);
    expect_deferred(rig, tag);
    release(rig);
    rig_hear(rig, ALICE);
    rig_live(rig, 50);
    assert_true(rig_has_reply(rig, tag, FL_ANS_GRANTED));
}

/* N13 would let an identity that sends little join the first batch. */
TEST_WITH(no_rival_passes_an_inherited_release_in_the_queue, struct rig *rig)
{
    struct fl_request rival;
    uint64_t tag;

    rig_ask(rig, 2,
            (struct fl_request){.type = FL_REQ_OPEN_SESSION,
                                .identity = FL_STR("quiet"),
                                .session = rig_session(9),
                                .open.client = FL_STR("bob"),
                                .open.ttl_ms = TTL_MS});
    rig_settle(rig);
    change_leader(rig);
    flood(rig, release_of("a", token));
    rig_hear(rig, ALICE);
    rival = try_of(rig, 9, "a", FL_MODE_EXCLUSIVE);
    rival.identity = FL_STR("quiet");
    tag = rig_ask(rig, 2, rival);
    rig_live(rig, 50);
    assert_true(rig_has_reply(rig, tag, FL_ANS_GRANTED));
}

TEST_WITH(a_cancel_does_not_overtake_its_deferred_acquire, struct rig *rig)
{
    uint64_t tag, last;

    change_leader(rig);
    last = rig->last;
    tag = rig_acquire(rig, BOB, 1, "a", 500);
    rig_ask(rig, 1,
            (struct fl_request){
                .type = FL_REQ_CANCEL, .session = rig_session(BOB), .cancel.request_id = 1});
    rig_live(rig, 50);
    assert_int_equal(rig_count(rig, FL_CMD_ACQUIRE, last), 1);
    assert_true(rig_has_reply(rig, tag, FL_ANS_CANCELLED));
}

TEST_WITH(a_late_cancel_of_an_earlier_call_leaves_its_repetition_deferred, struct rig *rig)
{
    struct fl_request repetition = try_of(rig, BOB, "a", FL_MODE_EXCLUSIVE);
    struct fl_request cancel = {.type = FL_REQ_CANCEL,
                                .session = repetition.session,
                                .cancel.request_id = repetition.acquire.request_id,
                                .cancel.call_id = 1,
                                .cancel.abandon = true};
    uint64_t tag;

    change_leader(rig);
    repetition.acquire.call_id = 2;
    tag = rig_ask(rig, 2, repetition);
    rig_ask(rig, 1, cancel);
    expect_deferred(rig, tag);
    cancel.cancel.call_id = 2;
    rig_ask(rig, 2, cancel);
    rig_live(rig, 50);
    assert_non_null(rig_reply(rig, tag));
}

TEST_WITH(a_deferred_acquire_ends_with_its_link, struct rig *rig)
{
    uint64_t last;

    change_leader(rig);
    last = rig->last;
    bob_tries(rig, "a", FL_MODE_EXCLUSIVE);
    fl_node_link_down(rig->node, rig->now_ms, 2);
    release(rig);
    rig_live(rig, 1100);
    assert_int_equal(rig_count(rig, FL_CMD_ACQUIRE, last), 0);
}

TEST_WITH(the_end_of_the_holders_session_ends_the_wait, struct rig *rig)
{
    uint64_t tag;

    change_leader(rig);
    tag = bob_tries(rig, "a", FL_MODE_EXCLUSIVE);
    rig_ask(rig, 1,
            (struct fl_request){.type = FL_REQ_CLOSE_SESSION, .session = rig_session(ALICE)});
    rig_live(rig, 50);
    assert_true(rig_has_reply(rig, tag, FL_ANS_GRANTED));
}

TEST_WITH(a_leader_that_steps_down_returns_its_deferred_requests, struct rig *rig)
{
    uint64_t for_session, for_all, for_batch;

    change_leader(rig);
    for_session = bob_tries(rig, "a", FL_MODE_EXCLUSIVE);
    for_all = rig_call(rig, "", FL_REQ_LIST, RIG_MESSAGE(ListRequest, list_request, .prefix = ""));
    rig_follow(rig);
    assert_true(rig_has_status(rig, for_session, FL_REPLY_NOT_LEADER));
    assert_true(rig_has_status(rig, for_all, FL_REPLY_NOT_LEADER));
    rig_lead(rig);
    release(rig);
    rig_hear(rig, ALICE);
    for_batch = describe(rig, "a");
    rig_follow(rig);
    assert_true(rig_has_status(rig, for_batch, FL_REPLY_NOT_LEADER));
}

SEEDED_BUGS(FL_BUG_PROMISE_WITHOUT_HOLD, FL_BUG_PROMISE_BEHIND_FORCE, FL_BUG_PROMISE_BEHIND_CLOSE,
            FL_BUG_PROMISE_FROM_STALE_LEADER, FL_BUG_PROMISE_DESPITE_QUEUE,
            FL_BUG_PROMISE_INHERITED_IS_PASSED, FL_BUG_PROMISE_PASSED_BY_READ,
            FL_BUG_PROMISE_PASSED_BY_QUOTA, FL_BUG_PROMISE_WITHOUT_GRACE,
            FL_BUG_PROMISE_LOST_IN_TRANSFER, FL_BUG_PROMISE_CANCEL_OVERTAKES,
            FL_BUG_PROMISE_TO_OLD_GATEWAY)
