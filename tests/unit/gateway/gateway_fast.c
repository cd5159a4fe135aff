/* Stories of gateway/fast/fast_sessions.h that the simulator does not check: the test plays the
 * leader and Redis. */
#include "../test.h"

#include "../seeded.h"
#include "base/arena.h"
#include "base/error.h"
#include "gateway/fast/fast_sessions.h"

#define TTL_MS 10000
#define PLACE  77 /* of each key */

static struct fl_fast_sessions *gateway;
static uint64_t now_ms;
static struct fl_rules *rules;
static bool resumes_with_names;

static void *begin(void)
{
    now_ms = 1000;
    resumes_with_names = false;
    return gateway = fl_fast_sessions_new((struct fl_hash_key){0}, 1);
}

FIXTURE(begin, fl_fast_sessions_free)

static void limit_holds(uint64_t n)
{
    static struct fl_access *document;
    struct fl_access *old = document;
    struct fl_buf items = FL_BUF_INIT;

    fl_access_item_put(&items, &(struct fl_access_item){.limit = FL_TEAM_HOLDS, .value = n});
    assert_int_equal(fl_access_new(NULL, fl_buf_str(&items), &document), FL_OK);
    fl_fast_sessions_set_access(gateway, document);
    fl_access_free(old);
    fl_buf_deinit(&items);
}

static void step(struct fl_fast_event event)
{
    event.now_ms = now_ms;
    event.rules = rules;
    event.resumes_with_names = resumes_with_names;
    fl_fast_sessions_step(gateway, &event);
}

static struct fl_fast_effect *expect(enum fl_fast_effect_type type)
{
    struct fl_fast_effect *effect = fl_fast_sessions_take_effect(gateway);

    assert_non_null(effect);
    assert_int_equal(effect->type, type);
    return effect;
}

static void answer(struct fl_fast_effect *order, int code, uint64_t number)
{
    step((struct fl_fast_event){.type = FL_FAST_EV_RESULT,
                                .order = order,
                                .code = code,
                                .why = "",
                                .number = number,
                                .place = PLACE,
                                .sent_ms = now_ms});
}

static void answer_as_leader(enum fl_fast_effect_type type, struct fl_reply reply)
{
    step((struct fl_fast_event){
        .type = FL_FAST_EV_RESULT, .order = expect(type), .reply = &reply, .sent_ms = now_ms});
}

static void send_request(uint64_t session, struct fl_request request)
{
    request.tag = 1;
    request.session.low = session;
    step((struct fl_fast_event){
        .type = FL_FAST_EV_REQUEST, .session = request.session, .request = &request});
}

static void acquire(uint64_t session, const char *name, const char *identity)
{
    static uint16_t last_id;

    last_id++;
    send_request(session,
                 (struct fl_request){
                     .type = FL_REQ_ACQUIRE,
                     .name = fl_str_from(name),
                     .identity = fl_str_from(identity),
                     .acquire = {.request_id = last_id, .call_id = last_id, .wait_ms = 5000}});
}

static void identify(const char *client, const char *owner)
{
    answer_as_leader(FL_FAST_FX_IDENTIFY,
                     (struct fl_reply){.info = {.ttl_ms = TTL_MS,
                                                .lock_delay_ms = 500,
                                                .list_rule = FL_LIST_RULE_AT_FIRST_LOCK,
                                                .client = fl_str_from(client),
                                                .owner = fl_str_from(owner)}});
    expect(FL_FAST_FX_AWAIT_END);
}

static void tell_mark(uint64_t mark)
{
    answer_as_leader(FL_FAST_FX_IDENTIFY,
                     (struct fl_reply){.info = {.list_rule = FL_LIST_RULE_AT_FIRST_LOCK,
                                                .mark = mark,
                                                .list_place = mark != 0 ? PLACE : 0}});
}

static void grant(fl_token token, bool is_first)
{
    struct fl_fast_effect *order = expect(FL_FAST_FX_ACQUIRE);

    assert_int_equal(order->ttl_ms + order->outlast_ms, 2 * TTL_MS + 500);
    answer(order, FL_OK, token);
    if (is_first) {
        order = expect(FL_FAST_FX_OPEN);
        assert_int_equal(order->place, PLACE);
        answer(order, FL_OK, 0);
        answer_as_leader(FL_FAST_FX_MARK, (struct fl_reply){.result.token = 1});
    }
    answer(expect(FL_FAST_FX_ADD), FL_OK, 1);
    assert_int_equal(expect(FL_FAST_FX_ANSWER)->reply.acquire.token, token);
}

/* Session 1 has "a", with token 7. */
static void hold(void)
{
    acquire(1, "a", "");
    identify("resizer", "");
    grant(7, true);
}

static void release(fl_token token)
{
    send_request(1, (struct fl_request){
                        .type = FL_REQ_RELEASE, .name = FL_STR("a"), .release.token = token});
}

TEST(a_waiter_is_authorized_again_before_the_grant)
{
    struct fl_buf bytes = FL_BUF_INIT;
    struct fl_fast_effect *order;

    acquire(1, "a", "payments");
    identify("resizer", "payments");
    order = expect(FL_FAST_FX_ACQUIRE);
    fl_access_rule_put(&bytes, &(struct fl_access_rule){FL_STR("ops"), FL_STR(""), FL_RIGHTS_ALL});
    assert_int_equal(fl_rules_new(1, fl_buf_str(&bytes), &rules), FL_OK);
    answer(order, FL_OK, 7);
    fl_rules_free(rules);
    rules = NULL;
    fl_buf_deinit(&bytes);
    assert_int_equal(expect(FL_FAST_FX_ANSWER)->reply.status, FL_REPLY_DENIED);
    assert_null(fl_fast_sessions_take_effect(gateway)); /* nobody lists or renews the key */
}

TEST(the_leader_is_asked_once_for_many_grants)
{
    hold();
    acquire(1, "b", "");
    grant(8, false);
    assert_null(fl_fast_sessions_take_effect(gateway));
}

TEST(a_redis_that_turns_out_not_to_count_grants_nothing)
{
    hold();
    acquire(1, "b", "");
    answer(expect(FL_FAST_FX_ACQUIRE), FL_OK, 8);
    step((struct fl_fast_event){.type = FL_FAST_EV_SETTING, .why = "another Redis counts"});
    answer(expect(FL_FAST_FX_ADD), FL_OK, 1);
    expect(FL_FAST_FX_UNDO);
    assert_int_equal(expect(FL_FAST_FX_ANSWER)->reply.status, FL_REPLY_FAST_FAILED);
}

TEST(a_session_is_not_marked_while_redis_is_down)
{
    acquire(1, "a", "");
    identify("resizer", "");
    answer(expect(FL_FAST_FX_ACQUIRE), FL_E_UNREACHABLE, 0);
    assert_int_equal(expect(FL_FAST_FX_ANSWER)->reply.status, FL_REPLY_FAST_FAILED);
    assert_null(fl_fast_sessions_take_effect(gateway));
}

TEST(a_session_is_not_marked_without_its_list)
{
    acquire(1, "a", "");
    identify("resizer", "");
    answer(expect(FL_FAST_FX_ACQUIRE), FL_OK, 7);
    answer(expect(FL_FAST_FX_OPEN), FL_E_UNREACHABLE, 0);
    expect(FL_FAST_FX_UNDO);
    assert_int_equal(expect(FL_FAST_FX_ANSWER)->reply.status, FL_REPLY_FAST_FAILED);
    assert_null(fl_fast_sessions_take_effect(gateway));
}

/* Session 1, which has no lock delay, asks for "a" on its stream, with request 9. Returns the order
 * for Redis, and in `ret_end` the question about the session's end. */
static struct fl_fast_effect *acquire_without_delay(struct fl_fast_effect **ret_end)
{
    send_request(1, (struct fl_request){
                        .type = FL_REQ_ACQUIRE, .name = FL_STR("a"), .acquire.request_id = 9});
    answer_as_leader(FL_FAST_FX_IDENTIFY, (struct fl_reply){.info.ttl_ms = TTL_MS});
    *ret_end = expect(FL_FAST_FX_AWAIT_END);
    return expect(FL_FAST_FX_ACQUIRE);
}

static void end_session(struct fl_fast_effect *end)
{
    step((struct fl_fast_event){.type = FL_FAST_EV_RESULT,
                                .order = end,
                                .reply = &(struct fl_reply){.answer = FL_ANS_SESSION_NOT_FOUND}});
}

static void expect_deletion_by_request(void)
{
    const struct fl_fast_effect *order = expect(FL_FAST_FX_DELETE);

    assert_string_equal(order->name, "a");
    assert_int_equal(order->number, 0);
    assert_int_equal(order->request_id, 9);
}

TEST(the_key_of_an_acquire_without_an_answer_is_deleted_only_when_its_session_ends)
{
    struct fl_fast_effect *end;

    answer(acquire_without_delay(&end), FL_E_UNREACHABLE, 0);
    expect(FL_FAST_FX_ANSWER);
    assert_null(fl_fast_sessions_take_effect(gateway));
    end_session(end);
    expect_deletion_by_request();
}

TEST(the_key_of_an_acquire_that_fails_after_its_session_has_ended_is_deleted)
{
    struct fl_fast_effect *end, *order = acquire_without_delay(&end);

    end_session(end);
    assert_true(expect(FL_FAST_FX_ACQUIRE)->is_stopped);
    answer(order, FL_E_UNREACHABLE, 0);
    expect_deletion_by_request();
}

TEST(the_key_of_an_acquire_that_could_not_be_listed_is_deleted_when_its_session_ends)
{
    struct fl_fast_effect *end;

    answer(acquire_without_delay(&end), FL_OK, 7);
    answer(expect(FL_FAST_FX_OPEN), FL_E_UNREACHABLE, 0);
    assert_int_equal(expect(FL_FAST_FX_ANSWER)->reply.status, FL_REPLY_FAST_FAILED);
    end_session(end);
    expect_deletion_by_request();
}

TEST(the_key_of_a_failed_acquire_is_not_deleted_during_a_lock_delay)
{
    struct fl_fast_effect *end;

    answer(acquire_without_delay(&end), FL_E_UNREACHABLE, 0);
    expect(FL_FAST_FX_ANSWER);
    step((struct fl_fast_event){
        .type = FL_FAST_EV_SESSION_ENDED, .session.low = 1, .delay_ms = 500});
    expect(FL_FAST_FX_READ_ALL);
    assert_null(fl_fast_sessions_take_effect(gateway));
}

TEST(a_release_removes_the_entry_before_the_key_and_can_be_repeated)
{
    hold();
    release(7);
    answer(expect(FL_FAST_FX_REMOVE), FL_OK, 1);
    answer(expect(FL_FAST_FX_DELETE), FL_OK, 0);
    assert_int_equal(expect(FL_FAST_FX_ANSWER)->reply.answer, FL_ANS_OK);
    release(7);
    assert_int_equal(expect(FL_FAST_FX_ANSWER)->reply.answer, FL_ANS_OK);
}

static void read_list_after(uint64_t ms, int code, const char *entry)
{
    const struct fl_str text = fl_str_from(entry);

    now_ms += ms;
    step((struct fl_fast_event){.type = FL_FAST_EV_TICK});
    step((struct fl_fast_event){.type = FL_FAST_EV_RESULT,
                                .order = expect(FL_FAST_FX_READ),
                                .code = code,
                                .why = "",
                                .entries = &text,
                                .n_entries = entry != NULL});
}

TEST(a_release_is_watched_until_its_key_has_expired_and_redis_has_answered)
{
    hold();
    release(7);
    answer(expect(FL_FAST_FX_REMOVE), FL_OK, 1);
    answer(expect(FL_FAST_FX_DELETE), FL_OK, 0);
    expect(FL_FAST_FX_ANSWER);
    read_list_after(TTL_MS, FL_OK, "7 2 2 b"); /* another server's lock, with the same token */
    read_list_after(3 * TTL_MS, FL_E_UNREACHABLE, NULL);
    read_list_after(TTL_MS, FL_OK, "7 1 1 a");
    answer(expect(FL_FAST_FX_REMOVE), FL_OK, 1);
    answer(expect(FL_FAST_FX_DELETE), FL_OK, 0);
    assert_null(fl_fast_sessions_take_effect(gateway));
    assert_int_equal(fl_fast_sessions_next_ms(gateway), UINT64_MAX);
}

TEST(a_release_is_also_watched_during_the_lock_delay_of_its_key)
{
    hold();
    release(7);
    answer(expect(FL_FAST_FX_REMOVE), FL_OK, 1);
    answer(expect(FL_FAST_FX_DELETE), FL_OK, 0);
    expect(FL_FAST_FX_ANSWER);
    read_list_after(2 * TTL_MS + 499, FL_OK, "8 2 2 b");
    read_list_after(TTL_MS, FL_OK, "7 1 1 a"); /* a failover has restored the entry */
    answer(expect(FL_FAST_FX_REMOVE), FL_OK, 1);
    expect(FL_FAST_FX_DELETE);
}

/* Session 1 resumes its stream. Returns the renewal of "a", which another gateway has granted. */
static struct fl_fast_effect *resume(struct fl_fast_beat *beat)
{
    const struct fl_reply reply = {.session = {.ttl_ms = TTL_MS, .mark = 1}};
    const struct fl_str entry = FL_STR("7 1 0 a");
    struct fl_fast_effect *first, *read;
    bool is_known;

    *beat = (struct fl_fast_beat){.kind = FL_FAST_BEAT_RESUME};
    fl_list_init(&beat->link);
    step((struct fl_fast_event){
        .type = FL_FAST_EV_BEAT, .session.low = 1, .beat = beat, .reply = &reply});
    first = fl_fast_sessions_take_effect(gateway); /* a known key is renewed without the list */
    is_known = first->type == FL_FAST_FX_RENEW;
    read = is_known ? expect(FL_FAST_FX_READ) : first;
    step((struct fl_fast_event){
        .type = FL_FAST_EV_RESULT, .order = read, .entries = &entry, .n_entries = 1});
    return is_known ? first : expect(FL_FAST_FX_RENEW);
}

static void expect_verdict(struct fl_fast_beat *beat, enum fl_fast_verdict verdict)
{
    assert_ptr_equal(fl_fast_sessions_take_beat(gateway), beat);
    assert_int_equal(beat->verdict, verdict);
    fl_fast_beat_deinit(beat);
}

static size_t count_listed_locks(void)
{
    struct fl_session_reply opened = {.id.low = 1};
    struct fl_arena arena;

    fl_arena_init(&arena);
    fl_fast_sessions_add_page(gateway, 0, &arena, &opened);
    fl_arena_deinit(&arena);
    return opened.n_requests;
}

TEST(a_late_renewal_does_not_revive_a_lock_that_was_reported_lost)
{
    static struct fl_fast_beat beat;
    struct fl_fast_effect *renewal;

    answer(resume(&beat), FL_OK, 0);
    expect_verdict(&beat, FL_FAST_RENEWED);
    assert_int_equal(count_listed_locks(), 1);

    renewal = resume(&beat);
    now_ms += TTL_MS * 3 / 4;
    step((struct fl_fast_event){.type = FL_FAST_EV_TICK});
    assert_int_equal(expect(FL_FAST_FX_LOST)->number, 7);
    expect_verdict(&beat, FL_FAST_UNKNOWN);
    step((struct fl_fast_event){
        .type = FL_FAST_EV_RESULT, .order = renewal, .sent_ms = now_ms - TTL_MS * 3 / 4});
    assert_int_equal(count_listed_locks(), 0);
}

/* A renewal counts from when it was sent, so the slow one does not cover the second heartbeat. */
TEST(a_heartbeat_during_a_slow_renewal_gets_its_own_renewal)
{
    static struct fl_fast_beat beat;
    const struct fl_reply reply = {.session = {.ttl_ms = TTL_MS, .mark = 1}};
    struct fl_fast_effect *slow;

    answer(resume(&beat), FL_OK, 0);
    expect_verdict(&beat, FL_FAST_RENEWED);
    slow = resume(&beat);
    now_ms += TTL_MS / 3;
    step((struct fl_fast_event){.type = FL_FAST_EV_TICK});
    expect_verdict(&beat, FL_FAST_RENEWED);
    beat.kind = FL_FAST_BEAT_STREAM;
    step((struct fl_fast_event){
        .type = FL_FAST_EV_BEAT, .session.low = 1, .beat = &beat, .reply = &reply});
    expect(FL_FAST_FX_READ);
    step((struct fl_fast_event){
        .type = FL_FAST_EV_RESULT, .order = slow, .sent_ms = now_ms - TTL_MS / 3});
    answer(expect(FL_FAST_FX_RENEW), FL_OK, 0);
    expect_verdict(&beat, FL_FAST_RENEWED);
}

TEST(a_sealed_list_needs_a_new_mark)
{
    hold();
    acquire(1, "b", "");
    answer(expect(FL_FAST_FX_ACQUIRE), FL_OK, 8);
    answer(expect(FL_FAST_FX_ADD), FL_OK, 2);
    tell_mark(1);
    answer(expect(FL_FAST_FX_OPEN), FL_OK, 0);
    assert_int_equal(expect(FL_FAST_FX_MARK)->number, 1);
}

/* A failover has lost the entry, and another gateway has found the list empty. */
TEST(a_lost_entry_is_restored_although_its_list_was_sealed)
{
    struct fl_fast_effect *order;

    hold();
    now_ms += TTL_MS / 2;
    step((struct fl_fast_event){.type = FL_FAST_EV_TICK});
    answer(expect(FL_FAST_FX_READ), FL_OK, 0);
    answer(expect(FL_FAST_FX_ADD), FL_OK, 2);
    tell_mark(1);
    answer(expect(FL_FAST_FX_OPEN), FL_OK, 0);
    answer_as_leader(FL_FAST_FX_MARK, (struct fl_reply){.result.token = 2});
    answer(expect(FL_FAST_FX_READ), FL_OK, 0);
    order = expect(FL_FAST_FX_ADD);
    assert_int_equal(order->number, 2);
    answer(order, FL_OK, 1);
    assert_int_equal(expect(FL_FAST_FX_RENEW)->number, 7);
}

TEST(a_lock_that_was_released_elsewhere_leaves_the_quota)
{
    hold();
    limit_holds(1);
    acquire(1, "b", "");
    answer(expect(FL_FAST_FX_READ), FL_OK, 0);
    answer(expect(FL_FAST_FX_ADD), FL_OK, 0); /* it has a note */
    expect(FL_FAST_FX_LOST);
    grant(8, false);
}

TEST(a_client_name_does_not_use_the_quota_of_an_identity)
{
    hold();
    limit_holds(1);
    acquire(2, "b", "");
    identify("resizer", "");
    assert_int_equal(expect(FL_FAST_FX_ANSWER)->reply.status, FL_REPLY_OVER_QUOTA);
    acquire(3, "b", "resizer");
    identify("another", "resizer");
    expect(FL_FAST_FX_ACQUIRE);
}

TEST(a_waiter_is_refused_if_the_queue_is_full)
{
    struct fl_fast_effect *order;

    hold();
    fl_fast_sessions_set_quotas(
        gateway,
        &(struct fl_quotas){.prefixes = {{.prefix = "team/", .waits = 1}}, .n_prefixes = 1});
    for (int i = 0; i < 2; i++) {
        acquire(1, "team/b", "");
        step(
            (struct fl_fast_event){.type = FL_FAST_EV_QUEUED, .order = expect(FL_FAST_FX_ACQUIRE)});
    }
    order = expect(FL_FAST_FX_ACQUIRE);
    assert_true(order->is_stopped);
    answer(order, FL_E_CLOSED, 0);
    assert_int_equal(expect(FL_FAST_FX_ANSWER)->reply.status, FL_REPLY_OVER_QUOTA);
}

TEST(a_list_is_opened_only_if_the_leader_knows_no_mark)
{
    hold();
    acquire(1, "b", "");
    now_ms += TTL_MS;
    answer(expect(FL_FAST_FX_ACQUIRE), FL_OK, 8);
    tell_mark(1);
    assert_int_equal(expect(FL_FAST_FX_READ)->place, PLACE);
    assert_int_equal(expect(FL_FAST_FX_ADD)->place, PLACE);
    assert_null(fl_fast_sessions_take_effect(gateway));
}

TEST(a_gateway_whose_list_came_second_uses_the_first)
{
    acquire(1, "a", "");
    identify("resizer", "");
    answer(expect(FL_FAST_FX_ACQUIRE), FL_OK, 7);
    answer(expect(FL_FAST_FX_OPEN), FL_OK, 1);
    answer_as_leader(FL_FAST_FX_MARK, (struct fl_reply){.result.token = 0});
    answer_as_leader(
        FL_FAST_FX_IDENTIFY,
        (struct fl_reply){
            .info = {.list_rule = FL_LIST_RULE_AT_FIRST_LOCK, .mark = 1, .list_place = 5}});
    assert_int_equal(expect(FL_FAST_FX_ADD)->place, 5);
}

TEST(a_release_follows_the_list_to_the_place_of_a_newer_mark)
{
    struct fl_fast_effect *order;

    hold();
    release(9);
    answer(expect(FL_FAST_FX_REMOVE), FL_OK, 0);
    answer_as_leader(
        FL_FAST_FX_IDENTIFY,
        (struct fl_reply){
            .info = {.list_rule = FL_LIST_RULE_AT_FIRST_LOCK, .mark = 2, .list_place = 5}});
    order = expect(FL_FAST_FX_REMOVE);
    assert_int_equal(order->place, 5);
    answer(order, FL_OK, 1);
    expect(FL_FAST_FX_DELETE);
}

TEST(without_its_list_a_unary_call_sets_no_second_key_and_its_undo_is_repeated)
{
    hold();
    acquire(1, "b", "");
    answer(expect(FL_FAST_FX_ACQUIRE), FL_OK, 8);
    answer(expect(FL_FAST_FX_ADD), FL_E_UNREACHABLE, 0);
    answer(expect(FL_FAST_FX_UNDO), FL_E_UNREACHABLE, 0);
    assert_int_equal(expect(FL_FAST_FX_ANSWER)->reply.status, FL_REPLY_FAST_FAILED);
    acquire(1, "c", "");
    answer(expect(FL_FAST_FX_PROBE), FL_E_UNREACHABLE, 0);
    assert_int_equal(expect(FL_FAST_FX_ANSWER)->reply.status, FL_REPLY_FAST_FAILED);
    read_list_after(TTL_MS / 2, FL_OK, "7 1 1 a");
    assert_int_equal(expect(FL_FAST_FX_UNDO)->text[0], '8');
}

static uint64_t grant_on_stream(const char *name, fl_token token)
{
    send_request(1, (struct fl_request){.type = FL_REQ_ACQUIRE,
                                        .name = fl_str_from(name),
                                        .acquire.request_id = token});
    answer(expect(FL_FAST_FX_ACQUIRE), FL_OK, token);
    answer(expect(FL_FAST_FX_ADD), FL_E_UNREACHABLE, 0);
    return expect(FL_FAST_FX_ANSWER)->reply.acquire.token;
}

static void beat_after(uint64_t ms, struct fl_fast_beat *beat)
{
    const struct fl_reply reply = {.session = {.ttl_ms = TTL_MS, .mark = 1, .list_place = PLACE}};

    now_ms += ms;
    *beat = (struct fl_fast_beat){.kind = FL_FAST_BEAT_STREAM, .asked_ms = now_ms};
    step((struct fl_fast_event){
        .type = FL_FAST_EV_BEAT, .session.low = 1, .beat = beat, .reply = &reply});
}

/* "a" and the list are on a server that does not answer. */
TEST(a_stream_loses_only_the_lock_on_the_dead_server)
{
    struct fl_fast_beat beat;

    hold();
    assert_int_equal(grant_on_stream("b", 8), 8);
    beat_after(TTL_MS / 2, &beat);
    assert_string_equal(expect(FL_FAST_FX_RENEW)->name, "a");
    answer(expect(FL_FAST_FX_RENEW), FL_OK, 0);
    expect(FL_FAST_FX_READ);
    assert_ptr_equal(fl_fast_sessions_take_beat(gateway), &beat);

    beat_after(TTL_MS / 2, &beat);
    answer(expect(FL_FAST_FX_RENEW), FL_OK, 0); /* although the round still runs */
    assert_null(fl_fast_sessions_take_beat(gateway));
    now_ms += TTL_MS / 8;
    step((struct fl_fast_event){.type = FL_FAST_EV_TICK});
    assert_string_equal(expect(FL_FAST_FX_LOST)->name, "a");
    assert_null(fl_fast_sessions_take_effect(gateway));
    assert_ptr_equal(fl_fast_sessions_take_beat(gateway), &beat);
}

TEST(a_gateway_that_knew_no_mark_finds_and_probes_the_list_before_it_sets_a_key)
{
    acquire(1, "a", "");
    identify("resizer", "");
    answer(expect(FL_FAST_FX_ACQUIRE), FL_E_UNREACHABLE, 0);
    expect(FL_FAST_FX_ANSWER);
    now_ms += TTL_MS / 2;
    acquire(1, "b", "");
    tell_mark(1);
    answer(expect(FL_FAST_FX_PROBE), FL_E_NOSPACE, 0);
    assert_int_equal(expect(FL_FAST_FX_ANSWER)->reply.status, FL_REPLY_FAST_FAILED);
    acquire(1, "b", "");
    answer(expect(FL_FAST_FX_PROBE), FL_OK, 0);
    grant(8, false);
}

/* Redis confirms two of three named locks: one before the leader has named the owner, one after. */
TEST(named_locks_need_no_right_and_fill_the_quota_of_their_owner)
{
    const struct fl_reply reply = {.session = {.ttl_ms = TTL_MS, .mark = 1}};
    static struct fl_fast_beat beat;
    struct fl_buf named = FL_BUF_INIT, bytes = FL_BUF_INIT;
    struct fl_fast_effect *read, *second, *third;

    fl_access_rule_put(&bytes, &(struct fl_access_rule){FL_STR("ops"), FL_STR(""), FL_RIGHTS_ALL});
    assert_int_equal(fl_rules_new(1, fl_buf_str(&bytes), &rules), FL_OK);
    limit_holds(1);
    assert_true(fl_fast_name_hold(&named, "a", 7, 1));
    assert_true(fl_fast_name_hold(&named, "b", 8, 2));
    assert_true(fl_fast_name_hold(&named, "c", 9, 3));
    beat = (struct fl_fast_beat){.kind = FL_FAST_BEAT_RESUME, .named = fl_buf_str(&named)};
    step((struct fl_fast_event){
        .type = FL_FAST_EV_BEAT, .session.low = 1, .beat = &beat, .reply = &reply});
    read = expect(FL_FAST_FX_READ);
    answer(expect(FL_FAST_FX_RENEW), FL_OK, 0);
    second = expect(FL_FAST_FX_RENEW);
    third = expect(FL_FAST_FX_RENEW);
    identify("resizer", "payments");
    answer(second, FL_OK, 0);
    answer(third, FL_E_HELD, 0);
    answer(read, FL_E_UNREACHABLE, 0);
    answer(expect(FL_FAST_FX_REMOVE), FL_E_UNREACHABLE, 0);
    expect_verdict(&beat, FL_FAST_UNKNOWN);
    assert_int_equal(count_listed_locks(), 2);
    fl_rules_free(rules);
    rules = NULL;
    fl_buf_deinit(&bytes);
    fl_buf_deinit(&named);

    limit_holds(2);
    acquire(2, "d", "payments");
    identify("another", "payments");
    assert_int_equal(expect(FL_FAST_FX_ANSWER)->reply.status, FL_REPLY_OVER_QUOTA);
    limit_holds(3);
    acquire(2, "d", "payments");
    expect(FL_FAST_FX_ACQUIRE);
}

static struct fl_fast_effect *unanswered_read;

/* Returns the renewal of "b", after that of "a" has succeeded. */
static struct fl_fast_effect *resume_with_names(struct fl_fast_beat *beat)
{
    const struct fl_reply reply = {.session = {.ttl_ms = TTL_MS, .mark = 1, .list_place = PLACE}};
    struct fl_buf named = FL_BUF_INIT;

    assert_true(fl_fast_name_hold(&named, "a", 7, 1));
    assert_true(fl_fast_name_hold(&named, "b", 8, 2));
    *beat = (struct fl_fast_beat){
        .kind = FL_FAST_BEAT_RESUME, .named = fl_buf_str(&named), .has_names = true};
    step((struct fl_fast_event){
        .type = FL_FAST_EV_BEAT, .session.low = 1, .beat = beat, .reply = &reply});
    fl_buf_deinit(&named);
    unanswered_read = expect(FL_FAST_FX_READ);
    answer(expect(FL_FAST_FX_RENEW), FL_OK, 0);
    assert_null(fl_fast_sessions_take_beat(gateway));
    return expect(FL_FAST_FX_RENEW);
}

static void expect_resume_and_heartbeat_at_once(struct fl_fast_beat *beat, size_t n_locks)
{
    expect_verdict(beat, FL_FAST_UNKNOWN);
    beat_after(0, beat);
    expect_verdict(beat, FL_FAST_UNKNOWN);
    assert_int_equal(count_listed_locks(), n_locks);
}

TEST(a_stream_that_names_its_locks_does_not_wait_for_the_list)
{
    static struct fl_fast_beat beat;

    answer(resume_with_names(&beat), FL_OK, 0);
    expect_resume_and_heartbeat_at_once(&beat, 2);
}

TEST(a_named_key_that_is_gone_does_not_wait_for_the_list)
{
    static struct fl_fast_beat beat;

    answer(resume_with_names(&beat), FL_E_NOT_FOUND, 0);
    expect_resume_and_heartbeat_at_once(&beat, 1);
}

TEST(a_named_key_on_a_silent_server_delays_only_the_resume)
{
    static struct fl_fast_beat beat;

    resume_with_names(&beat);
    now_ms += TTL_MS / 8;
    step((struct fl_fast_event){.type = FL_FAST_EV_TICK});
    expect_resume_and_heartbeat_at_once(&beat, 1);
}

TEST(a_named_lock_stays_if_the_list_lacks_it)
{
    static struct fl_fast_beat beat;
    struct fl_fast_effect *renewal = resume_with_names(&beat);

    answer(unanswered_read, FL_OK, 0);
    answer(renewal, FL_OK, 0);
    assert_ptr_equal(fl_fast_sessions_take_beat(gateway), &beat);
    assert_int_equal(count_listed_locks(), 2);
}

/* Redis grants "a" again, with token 8. Returns the order for its entry. */
static struct fl_fast_effect *set_key(uint16_t call_id)
{
    hold();
    send_request(1, (struct fl_request){.type = FL_REQ_ACQUIRE,
                                        .name = FL_STR("a"),
                                        .acquire = {.request_id = 9999, .call_id = call_id}});
    answer(expect(FL_FAST_FX_ACQUIRE), FL_OK, 8);
    return expect(FL_FAST_FX_ADD);
}

static struct fl_fast_effect *grant_before_entry(void)
{
    struct fl_fast_effect *entry;

    resumes_with_names = true;
    entry = set_key(0);
    assert_int_equal(expect(FL_FAST_FX_ANSWER)->reply.acquire.token, 8);
    return entry;
}

TEST(a_stream_without_the_announcement_waits_for_its_entries)
{
    struct fl_fast_effect *entry = set_key(0);

    assert_null(fl_fast_sessions_take_effect(gateway));
    answer(entry, FL_OK, 1);
    expect(FL_FAST_FX_ANSWER);
    release(8);
    expect(FL_FAST_FX_REMOVE);
    assert_null(fl_fast_sessions_take_effect(gateway));
}

TEST(a_unary_acquire_waits_for_its_entry_whatever_the_stream_has_announced)
{
    resumes_with_names = true;
    set_key(9999);
    assert_null(fl_fast_sessions_take_effect(gateway));
}

TEST(a_unary_release_waits_for_its_entry_whatever_the_stream_has_announced)
{
    answer(grant_before_entry(), FL_OK, 1);
    send_request(1, (struct fl_request){.type = FL_REQ_RELEASE,
                                        .name = FL_STR("a"),
                                        .release = {.token = 8, .is_unary = true}});
    assert_int_equal(expect(FL_FAST_FX_LOST)->number, 8);
    expect(FL_FAST_FX_REMOVE);
    assert_null(fl_fast_sessions_take_effect(gateway));
}

TEST(a_removal_that_fails_after_its_release_is_repeated)
{
    struct fl_fast_effect *removal;

    answer(grant_before_entry(), FL_OK, 1);
    release(8);
    removal = expect(FL_FAST_FX_REMOVE);
    answer(expect(FL_FAST_FX_DELETE), FL_OK, 0);
    assert_int_equal(expect(FL_FAST_FX_ANSWER)->reply.answer, FL_ANS_OK);
    answer(removal, FL_E_UNREACHABLE, 0);
    read_list_after(TTL_MS / 2, FL_OK, "8 9999 0 a");
    assert_int_equal(expect(FL_FAST_FX_REMOVE)->number, 8);
}

TEST(a_seal_that_is_found_after_the_grant_gets_a_new_mark_at_once)
{
    answer(grant_before_entry(), FL_OK, 2);
    tell_mark(1);
    answer(expect(FL_FAST_FX_OPEN), FL_OK, 0);
    assert_int_equal(expect(FL_FAST_FX_MARK)->number, 1);
}

SEEDED_BUGS(FL_BUG_GATEWAY_FAST_LATE_RENEWAL, FL_BUG_GATEWAY_FAST_NAMED_NEEDS_ENTRY,
            FL_BUG_GATEWAY_FAST_ALL_SKIP_LIST)
