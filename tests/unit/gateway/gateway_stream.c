/* The session stream and the watch, between one client and the nodes. */
#include "../seeded.h"
#include "gateway/throttle.h"
#include "gateway_rig.h"

typedef Fencelock__V1__OpenSessionRequest request_t;
typedef Fencelock__V1__OpenSessionResponse response_t;

#define REQUEST_INIT FENCELOCK__V1__OPEN_SESSION_REQUEST__INIT
#define SAYS(name)   FENCELOCK__V1__OPEN_SESSION_REQUEST__MESSAGE_##name
#define HEARS(name)  FENCELOCK__V1__OPEN_SESSION_RESPONSE__MESSAGE_##name

FIXTURE(rig_begin, rig_deinit)

/* --- What the client says --- */

static struct fl_rpc_call *say_open(struct rig *rig)
{
    Fencelock__V1__SessionOptions options = FENCELOCK__V1__SESSION_OPTIONS__INIT;
    Fencelock__V1__OpenSessionRequest__Open open = FENCELOCK__V1__OPEN_SESSION_REQUEST__OPEN__INIT;
    struct fl_rpc_call *call = call_open(rig, "/fencelock.v1.LockService/OpenSession");
    request_t message = REQUEST_INIT;

    options.client = (char *)"payouts";
    open.options = &options;
    message.message_case = SAYS(OPEN);
    message.open = &open;
    call_send(call, &message.base);
    return call;
}

static struct fl_rpc_call *say_resume(struct rig *rig)
{
    Fencelock__V1__OpenSessionRequest__Resume resume =
        FENCELOCK__V1__OPEN_SESSION_REQUEST__RESUME__INIT;
    struct fl_rpc_call *call = call_open(rig, "/fencelock.v1.LockService/OpenSession");
    request_t message = REQUEST_INIT;

    resume.session_id = (char *)SESSION_TEXT;
    message.message_case = SAYS(RESUME);
    message.resume = &resume;
    call_send(call, &message.base);
    return call;
}

static void say_heartbeat(struct fl_rpc_call *call, uint64_t seq)
{
    Fencelock__V1__OpenSessionRequest__Heartbeat heartbeat =
        FENCELOCK__V1__OPEN_SESSION_REQUEST__HEARTBEAT__INIT;
    request_t message = REQUEST_INIT;

    heartbeat.seq = seq;
    message.message_case = SAYS(KEEP_ALIVE);
    message.keep_alive = &heartbeat;
    call_send(call, &message.base);
}

static void say_acquire(struct fl_rpc_call *call, uint64_t request_id, const char *name)
{
    Fencelock__V1__AcquireRequest acquire = FENCELOCK__V1__ACQUIRE_REQUEST__INIT;
    request_t message = REQUEST_INIT;

    acquire.name = (char *)name;
    acquire.has_request_id_case = FENCELOCK__V1__ACQUIRE_REQUEST__HAS_REQUEST_ID_REQUEST_ID;
    acquire.request_id = request_id;
    acquire.has_wait_ms_case = FENCELOCK__V1__ACQUIRE_REQUEST__HAS_WAIT_MS_WAIT_MS;
    acquire.wait_ms = 60000;
    message.message_case = SAYS(ACQUIRE);
    message.acquire = &acquire;
    call_send(call, &message.base);
}

static void say_release(struct fl_rpc_call *call, uint64_t request_id, uint64_t token)
{
    Fencelock__V1__ReleaseRequest release = FENCELOCK__V1__RELEASE_REQUEST__INIT;
    request_t message = REQUEST_INIT;

    release.name = (char *)"invoice/1";
    release.token = token;
    release.request_id = request_id;
    message.message_case = SAYS(RELEASE);
    message.release = &release;
    call_send(call, &message.base);
}

static void say_cancel(struct fl_rpc_call *call, uint64_t request_id)
{
    Fencelock__V1__CancelRequest cancel = FENCELOCK__V1__CANCEL_REQUEST__INIT;
    request_t message = REQUEST_INIT;

    cancel.request_id = request_id;
    message.message_case = SAYS(CANCEL);
    message.cancel = &cancel;
    call_send(call, &message.base);
}

static void say_close(struct fl_rpc_call *call)
{
    Fencelock__V1__OpenSessionRequest__Close close =
        FENCELOCK__V1__OPEN_SESSION_REQUEST__CLOSE__INIT;
    request_t message = REQUEST_INIT;

    message.message_case = SAYS(CLOSE);
    message.close = &close;
    call_send(call, &message.base);
}

static const response_t *hear(struct fl_rpc_call *call,
                              Fencelock__V1__OpenSessionResponse__MessageCase what)
{
    const response_t *response = call_read(call, &fencelock__v1__open_session_response__descriptor);

    assert_int_equal(response->message_case, what);
    return response;
}

/* Opens a session, and reads its `opened`. `ret_id` may be NULL. */
static struct fl_rpc_call *opened(struct rig *rig, struct fl_session_id *ret_id)
{
    struct fl_rpc_call *call = say_open(rig);
    const struct rig_request *open = rig_last(rig, FL_REQ_OPEN_SESSION);
    struct fl_session_id id = open->request.session;

    if (ret_id != NULL)
        *ret_id = id;
    rig_reply(rig, open, (struct fl_reply){.session.id = id, .session.ttl_ms = 10000});
    hear(call, HEARS(OPENED));
    return call;
}

/* --- Stories --- */

TEST_WITH(early_messages_wait_until_the_session_is_open, struct rig *rig)
{
    struct fl_rpc_call *call;
    const struct rig_request *open;

    call = say_open(rig);
    open = rig_last(rig, FL_REQ_OPEN_SESSION);
    assert_true(call->is_paused);
    say_acquire(call, 11, "invoice/1"); /* was on its way already */
    say_heartbeat(call, 1);
    assert_int_equal(rig->n_requests, 1);
    assert_true(fl_str_equal(open->request.open.client, FL_STR("payouts")));
    assert_true((open->request.session.high | open->request.session.low) != 0);
    rig_reply(rig, open, (struct fl_reply){.session.id = SESSION_ID, .session.ttl_ms = 10000});
    assert_string_equal(hear(call, HEARS(OPENED))->opened->session_id, SESSION_TEXT);
    assert_false(call->is_paused);
    assert_int_equal(rig->requests[1].request.type, FL_REQ_ACQUIRE);
    assert_int_equal(rig_last(rig, FL_REQ_KEEP_ALIVE)->request.type, FL_REQ_KEEP_ALIVE);
}

TEST_WITH(an_invalid_early_message_ends_the_stream, struct rig *rig)
{
    struct fl_rpc_call *call;

    call = say_open(rig);
    call_send_bytes(call, "\xff\xff", 2);
    say_heartbeat(call, 1);
    rig_reply(rig, rig_last(rig, FL_REQ_OPEN_SESSION),
              (struct fl_reply){.session.id = SESSION_ID, .session.ttl_ms = 10000});
    assert_ended(call, FL_RPC_INVALID_ARGUMENT, "BAD_MESSAGE");
    assert_int_equal(rig_count(rig, FL_REQ_KEEP_ALIVE), 0);
}

/* T11: only nodes acknowledge heartbeats. */
TEST_WITH(a_heartbeat_is_acknowledged_only_after_the_node_did, struct rig *rig)
{
    const response_t *ack;
    struct fl_rpc_call *call = opened(rig, NULL);

    say_heartbeat(call, 1);
    assert_false(call_has_message(call));
    say_heartbeat(call, 2);
    say_heartbeat(call, 3);
    assert_int_equal(rig_count(rig, FL_REQ_KEEP_ALIVE), 1);
    rig_reply(rig, rig_last(rig, FL_REQ_KEEP_ALIVE), (struct fl_reply){.session.ttl_ms = 10000});
    ack = hear(call, HEARS(KEEP_ALIVE_ACK));
    assert_int_equal(ack->keep_alive_ack->seq, 1);
    assert_int_equal(ack->keep_alive_ack->ttl_ms, 10000);
    assert_false(call_has_message(call));
    rig_reply(rig, rig_last(rig, FL_REQ_KEEP_ALIVE), (struct fl_reply){.session.ttl_ms = 10000});
    assert_int_equal(hear(call, HEARS(KEEP_ALIVE_ACK))->keep_alive_ack->seq, 3);
    assert_int_equal(rig_count(rig, FL_REQ_KEEP_ALIVE), 2);
}

/* G10 */
TEST_WITH(a_stream_lists_its_holds_again_if_the_leader_says_so, struct rig *rig)
{
    struct fl_rpc_call *call = opened(rig, NULL);

    for (unsigned i = 0; i < 3; i++) {
        say_heartbeat(call, i + 1);
        rig_reply(rig, rig_last(rig, FL_REQ_KEEP_ALIVE),
                  (struct fl_reply){.session.ttl_ms = 10000, .session.must_resume = i > 0});
        hear(call, HEARS(KEEP_ALIVE_ACK));
        assert_int_equal(rig_count(rig, FL_REQ_RESUME_SESSION), i > 0);
    }
    rig_reply(rig, &rig->requests[rig->n_requests - 2],
              (struct fl_reply){.session.id = SESSION_ID, .session.ttl_ms = 10000});
    assert_string_equal(hear(call, HEARS(OPENED))->opened->page_token, "");
}

TEST_WITH(acquires_and_releases_are_pipelined_and_answered_by_their_ids, struct rig *rig)
{
    const response_t *response;
    const struct rig_request *first, *second;
    struct fl_rpc_call *call;
    struct fl_session_id id;

    call = opened(rig, &id);
    say_acquire(call, 11, "invoice/1");
    first = rig_last(rig, FL_REQ_ACQUIRE);
    say_acquire(call, 12, "invoice/2");
    second = rig_last(rig, FL_REQ_ACQUIRE);
    assert_true(fl_session_id_equal(second->request.session, id));
    rig_reply(rig, second, (struct fl_reply){.answer = FL_ANS_GRANTED, .acquire.token = 42});
    response = hear(call, HEARS(ACQUIRED));
    assert_int_equal(response->acquired->request_id, 12);
    assert_int_equal(response->acquired->response->token, 42);
    rig_reply(rig, first, (struct fl_reply){.answer = FL_ANS_TIMED_OUT});
    response = hear(call, HEARS(ACQUIRED));
    assert_int_equal(response->acquired->request_id, 11);
    assert_false(response->acquired->response->granted);
    say_release(call, 13, 42);
    rig_reply(rig, rig_last(rig, FL_REQ_RELEASE), (struct fl_reply){.index = 9});
    response = hear(call, HEARS(RELEASED));
    assert_int_equal(response->released->request_id, 13);
    assert_int_equal(response->released->response->log_index, 9);
}

TEST_WITH(a_failed_request_is_reported_and_the_stream_continues, struct rig *rig)
{
    const response_t *response;
    struct fl_rpc_call *call = opened(rig, NULL);

    say_acquire(call, 11, "");
    response = hear(call, HEARS(ERROR));
    assert_int_equal(response->error->request_id, 11);
    assert_int_equal(response->error->code, FL_RPC_INVALID_ARGUMENT);
    assert_string_equal(response->error->field, "name");
    say_release(call, 12, 5);
    rig_reply(rig, rig_last(rig, FL_REQ_RELEASE), (struct fl_reply){.answer = FL_ANS_STALE_TOKEN});
    response = hear(call, HEARS(ERROR));
    assert_int_equal(response->error->request_id, 12);
    assert_string_equal(response->error->reason, "STALE_TOKEN");
    assert_false(call->is_finished);
}

TEST_WITH(a_rate_limit_refuses_acquires_and_lets_heartbeats_and_releases_pass, struct rig *rig)
{
    const response_t *response;
    struct fl_rpc_call *call;

    rig_limit_clients(rig, "acquires=1");
    call = opened(rig, NULL);
    for (uint64_t i = 1; i <= FL_RATES_BURST_S; i++)
        say_acquire(call, i, "invoice/1");
    assert_false(call_has_message(call));
    say_acquire(call, 9, "invoice/1");
    response = hear(call, HEARS(ERROR));
    assert_int_equal(response->error->request_id, 9);
    assert_string_equal(response->error->reason, "RATE_LIMITED");
    assert_true(response->error->retry_after_ms > 0);
    say_heartbeat(call, 1);
    say_release(call, 10, 5);
    assert_int_equal(rig_count(rig, FL_REQ_KEEP_ALIVE), 1);
    assert_int_equal(rig_count(rig, FL_REQ_RELEASE), 1);
}

TEST_WITH(an_acquire_of_a_moving_name_costs_no_rate, struct rig *rig)
{
    struct fl_rpc_call *call;

    rig_limit_clients(rig, "acquires=1");
    fl_gateway_set_name_rate(rig->gateway, 1);
    call = opened(rig, NULL);
    for (unsigned i = 0; i < 10; i++) {
        say_acquire(call, 1, "invoice/1");
        assert_false(call_has_message(call));
        rig_reply(rig, rig_last(rig, FL_REQ_ACQUIRE),
                  (struct fl_reply){.answer = FL_ANS_NAME_MOVING});
        assert_string_equal(hear(call, HEARS(ERROR))->error->reason, "NAME_MOVING");
    }
}

TEST_WITH(a_cancel_after_the_grant_has_no_effect, struct rig *rig)
{
    const struct rig_request *acquire;
    struct fl_rpc_call *call = opened(rig, NULL);

    say_acquire(call, 11, "invoice/1");
    acquire = rig_last(rig, FL_REQ_ACQUIRE);
    say_cancel(call, 11);
    assert_false(rig_last(rig, FL_REQ_CANCEL)->request.cancel.abandon);
    rig_reply(rig, acquire, (struct fl_reply){.answer = FL_ANS_CANCELLED});
    assert_int_equal(hear(call, HEARS(ACQUIRED))->acquired->response->cause,
                     FENCELOCK__V1__CAUSE__CANCELLED);
    rig_reply(rig, rig_last(rig, FL_REQ_CANCEL), (struct fl_reply){.answer = FL_ANS_CANCELLED});
    assert_false(call_has_message(call));
}

/* V10: the stream and the session survive; only unanswered requests are sent again. */
TEST_WITH(a_stream_survives_its_leader, struct rig *rig)
{
    struct fl_reply_request held = {
        .name = FL_STR("invoice/9"), .token = 7, .request_id = 3, .mode = FL_MODE_EXCLUSIVE};
    struct fl_rpc_call *call;
    struct fl_session_id id;
    const response_t *response;

    call = opened(rig, &id);
    say_acquire(call, 11, "invoice/1");
    fl_gateway_link_down(rig->gateway, 1);
    say_heartbeat(call, 1);
    rig_forget_requests(rig);
    rig_push_leader(rig, 0, 3, 6);
    assert_int_equal(rig->n_requests, 3);
    assert_int_equal(rig->requests[0].request.type, FL_REQ_ACQUIRE);
    assert_int_equal(rig->requests[0].request.acquire.request_id, 11);
    assert_int_equal(rig->requests[1].request.type, FL_REQ_KEEP_ALIVE);
    assert_int_equal(rig->requests[2].request.type, FL_REQ_RESUME_SESSION);
    assert_true(fl_session_id_equal(rig->requests[2].request.session, id));
    rig_reply(rig, &rig->requests[0],
              (struct fl_reply){.answer = FL_ANS_GRANTED, .acquire.token = 42});
    rig_reply(rig, &rig->requests[1], (struct fl_reply){.session.ttl_ms = 10000});
    rig_reply(rig, &rig->requests[2],
              (struct fl_reply){.session.id = id,
                                .session.ttl_ms = 10000,
                                .session.requests = &held,
                                .session.n_requests = 1});
    assert_int_equal(hear(call, HEARS(ACQUIRED))->acquired->response->token, 42);
    assert_int_equal(hear(call, HEARS(KEEP_ALIVE_ACK))->keep_alive_ack->seq, 1);
    response = hear(call, HEARS(OPENED)); /* what the session has now */
    assert_int_equal(response->opened->n_holds, 1);
    assert_int_equal(response->opened->holds[0]->token, 7);
    assert_false(call->is_finished);
}

static bool is_finished(void *ctx)
{
    return ((struct fl_rpc_call *)ctx)->is_finished;
}

/* C24 */
TEST_WITH(a_stream_ends_when_no_leader_comes_back, struct rig *rig)
{
    static const struct fl_gateway_config quick = {.leaderless_ms = 50};
    struct fl_rpc_call *call;

    rig_restart(rig, &quick);
    call = opened(rig, NULL);
    fl_gateway_link_down(rig->gateway, 1);
    rig_wait(rig, is_finished, call);
    assert_ended(call, FL_RPC_UNAVAILABLE, "NO_LEADER");
    rig_push_leader(rig, 0, 3, 6);
    assert_int_equal(rig_count(rig, FL_REQ_CLOSE_SESSION), 0);
}

TEST_WITH(losses_are_sent_only_to_their_sessions_stream, struct rig *rig)
{
    struct fl_push lost = {.type = FL_PUSH_LOST,
                           .notice.name = FL_STR("invoice/1"),
                           .notice.token = 42,
                           .notice.request_id = 11,
                           .notice.cause = FL_CAUSE_FORCED,
                           .notice.actor = FL_STR("ops"),
                           .notice.reason = FL_STR("stuck")};
    struct fl_push contended = {.type = FL_PUSH_CONTENDED,
                                .notice.name = FL_STR("invoice/1"),
                                .notice.token = 42,
                                .notice.waiters = 3};
    struct fl_rpc_call *call, *other;
    struct fl_session_id id, other_id;
    const response_t *response;

    call = opened(rig, &id);
    other = opened(rig, &other_id);
    lost.notice.session = contended.notice.session = id;
    rig_push(rig, 1, &contended);
    assert_int_equal(hear(call, HEARS(CONTENDED))->contended->waiters, 3);
    rig_push(rig, 1, &lost);
    response = hear(call, HEARS(LOST));
    assert_string_equal(response->lost->name, "invoice/1");
    assert_int_equal(response->lost->token, 42);
    assert_int_equal(response->lost->cause, FENCELOCK__V1__CAUSE__FORCE_RELEASED);
    assert_string_equal(response->lost->by, "ops");
    assert_string_equal(response->lost->reason, "stuck");
    assert_false(call_has_message(other));
}

/* C10 */
TEST_WITH(the_end_of_a_session_is_reported_and_ends_its_stream, struct rig *rig)
{
    struct fl_push end = {.type = FL_PUSH_SESSION_END, .notice.cause = FL_CAUSE_EXPIRED};
    struct fl_rpc_call *call;
    const response_t *response;

    call = opened(rig, &end.notice.session);
    rig_push(rig, 1, &end);
    response = hear(call, HEARS(LOST));
    assert_string_equal(response->lost->name, "");
    assert_int_equal(response->lost->cause, FENCELOCK__V1__CAUSE__SESSION_EXPIRED);
    assert_ended(call, FL_RPC_NOT_FOUND, "SESSION_NOT_FOUND");
}

TEST_WITH(a_heartbeat_of_an_unknown_session_ends_the_stream, struct rig *rig)
{
    struct fl_rpc_call *call = opened(rig, NULL);

    say_heartbeat(call, 1);
    rig_reply(rig, rig_last(rig, FL_REQ_KEEP_ALIVE),
              (struct fl_reply){.answer = FL_ANS_SESSION_NOT_FOUND});
    hear(call, HEARS(LOST));
    assert_ended(call, FL_RPC_NOT_FOUND, "SESSION_NOT_FOUND");
}

TEST_WITH(a_resume_shows_holds_and_waits_and_replaces_the_older_stream, struct rig *rig)
{
    struct fl_reply_request requests[] = {
        {.name = FL_STR("invoice/1"), .token = 42, .request_id = 11, .mode = FL_MODE_SHARED},
        {.name = FL_STR("invoice/2"), .request_id = 12, .mode = FL_MODE_EXCLUSIVE}};
    struct fl_reply reply = {.session.id = SESSION_ID,
                             .session.ttl_ms = 10000,
                             .session.requests = requests,
                             .session.n_requests = 2};
    const Fencelock__V1__OpenSessionResponse__Opened *shown;
    struct fl_rpc_call *older, *newer;

    older = say_resume(rig);
    rig_reply(rig, rig_last(rig, FL_REQ_RESUME_SESSION), reply);
    newer = say_resume(rig);
    assert_false(older->is_finished); /* only after the node's answer */
    rig_reply(rig, rig_last(rig, FL_REQ_RESUME_SESSION), reply);
    assert_ended(older, FL_RPC_ABORTED, "STREAM_REPLACED");
    shown = hear(newer, HEARS(OPENED))->opened;
    assert_int_equal(shown->n_holds, 1);
    assert_int_equal(shown->holds[0]->token, 42);
    assert_int_equal(shown->n_waits, 1);
    assert_int_equal(shown->waits[0]->request_id, 12);
    call_gone(older, FL_RPC_GONE_DONE);
    assert_int_equal(rig_count(rig, FL_REQ_CLOSE_SESSION), 0);
}

static void say_more(struct fl_rpc_call *call, const char *page_token)
{
    Fencelock__V1__OpenSessionRequest__More more = FENCELOCK__V1__OPEN_SESSION_REQUEST__MORE__INIT;
    request_t message = REQUEST_INIT;

    more.page_token = (char *)page_token;
    message.message_case = SAYS(MORE);
    message.more = &more;
    call_send(call, &message.base);
}

TEST_WITH(a_client_requests_further_pages_of_holds, struct rig *rig)
{
    struct fl_reply_request held = {.name = FL_STR("x"), .token = 42, .request_id = 11};
    struct fl_reply reply = {.session.id = SESSION_ID,
                             .session.ttl_ms = 10000,
                             .session.requests = &held,
                             .session.n_requests = 1,
                             .session.more = true,
                             .session.place = {11, 42}};
    const Fencelock__V1__OpenSessionResponse__Opened *shown;
    struct fl_rpc_call *call;
    char token[64];

    call = say_resume(rig);
    assert_int_equal(rig_last(rig, FL_REQ_RESUME_SESSION)->request.resume.after.rank, 0);
    rig_reply(rig, rig_last(rig, FL_REQ_RESUME_SESSION), reply);
    shown = hear(call, HEARS(OPENED))->opened;
    assert_string_equal(shown->page_token, "");
    snprintf(token, sizeof token, "%s", shown->next_page_token);
    say_more(call, "a00");
    assert_string_equal(hear(call, HEARS(ERROR))->error->field, "page_token");
    say_more(call, token);
    assert_int_equal(rig_last(rig, FL_REQ_RESUME_SESSION)->request.resume.after.key, 11);
    assert_int_equal(rig_last(rig, FL_REQ_RESUME_SESSION)->request.resume.after.rank, 42);
    reply.session.more = false;
    rig_reply(rig, rig_last(rig, FL_REQ_RESUME_SESSION), reply);
    shown = hear(call, HEARS(OPENED))->opened;
    assert_string_equal(shown->page_token, token);
    assert_string_equal(shown->next_page_token, "");
}

TEST_WITH(a_resume_of_a_session_that_has_ended_is_refused_distinctly, struct rig *rig)
{
    struct fl_rpc_call *call;

    call = say_resume(rig);
    rig_reply(rig, rig_last(rig, FL_REQ_RESUME_SESSION),
              (struct fl_reply){.answer = FL_ANS_SESSION_NOT_FOUND});
    assert_ended(call, FL_RPC_NOT_FOUND, "SESSION_NOT_FOUND");
}

TEST_WITH(a_repeated_release_does_not_make_a_resumed_holder_look_unused, struct rig *rig)
{
    struct fl_reply_request held = {.name = FL_STR("other"), .token = 42, .request_id = 11};
    struct fl_rpc_call *call = say_resume(rig);

    rig_reply(rig, rig_last(rig, FL_REQ_RESUME_SESSION),
              (struct fl_reply){.session.id = SESSION_ID,
                                .session.ttl_ms = 10000,
                                .session.requests = &held,
                                .session.n_requests = 1});
    say_release(call, 12, 43);
    rig_reply(rig, rig_last(rig, FL_REQ_RELEASE), (struct fl_reply){.index = 9});
    assert_false(call->is_unused);
    assert_true(opened(rig, NULL)->is_unused);
}

TEST_WITH(a_broken_stream_leaves_its_session_open, struct rig *rig)
{

    call_gone(opened(rig, NULL), FL_RPC_GONE_LOST);
    call_half_close(opened(rig, NULL));
    assert_int_equal(rig_count(rig, FL_REQ_CLOSE_SESSION), 0);
}

TEST_WITH(a_stream_that_breaks_while_it_opens_closes_its_session, struct rig *rig)
{
    struct fl_rpc_call *call;

    call = say_open(rig);
    call_gone(call, FL_RPC_GONE_LOST);
    assert_true(fl_session_id_equal(rig_last(rig, FL_REQ_CLOSE_SESSION)->request.session,
                                    rig->requests[0].request.session));
}

/* The leader is lost, and there is no other in time: the session may be in the log, but no client
 * has its ID. */
TEST_WITH(a_stream_that_fails_to_open_leaves_no_session, struct rig *rig)
{
    static const struct fl_gateway_config impatient = {.router.no_leader_ms = 50,
                                                       .leaderless_ms = 60000};
    struct fl_session_id id;
    struct fl_rpc_call *call;

    rig_restart(rig, &impatient);
    call = say_open(rig);
    id = rig_last(rig, FL_REQ_OPEN_SESSION)->request.session;
    fl_gateway_link_down(rig->gateway, 1);
    rig_wait(rig, is_finished, call);
    assert_ended(call, FL_RPC_UNAVAILABLE, "NO_LEADER");
    rig_push_leader(rig, 0, 3, 6);
    assert_true(fl_session_id_equal(rig_last(rig, FL_REQ_CLOSE_SESSION)->request.session, id));
}

TEST_WITH(a_close_ends_the_stream_with_ok_after_the_node_closed_the_session, struct rig *rig)
{
    struct fl_rpc_call *call = opened(rig, NULL);

    say_close(call);
    call_half_close(call);
    assert_false(call->is_finished);
    rig_reply(rig, rig_last(rig, FL_REQ_CLOSE_SESSION), (struct fl_reply){0});
    assert_ended(call, FL_RPC_OK, "");
    call_gone(call, FL_RPC_GONE_DONE);
    assert_int_equal(rig_count(rig, FL_REQ_CLOSE_SESSION), 1);
}

TEST_WITH(a_slow_reader_loses_its_stream_but_not_its_session, struct rig *rig)
{
    struct fl_rpc_call *call = opened(rig, NULL);

    say_heartbeat(call, 1);
    call->queued = 8 << 20;
    rig_reply(rig, rig_last(rig, FL_REQ_KEEP_ALIVE), (struct fl_reply){.session.ttl_ms = 10000});
    assert_ended(call, FL_RPC_RESOURCE_EXHAUSTED, "SLOW_READER");
    assert_int_equal(rig_count(rig, FL_REQ_CLOSE_SESSION), 0);
}

/* Each of its requests would add an answer that it does not read. */
TEST_WITH(a_client_that_does_not_read_is_not_read, struct rig *rig)
{
    struct fl_rpc_call *call = opened(rig, NULL);

    say_heartbeat(call, 1);
    call->queued = 100000;
    rig_reply(rig, rig_last(rig, FL_REQ_KEEP_ALIVE), (struct fl_reply){.session.ttl_ms = 10000});
    assert_true(call->is_paused);
    call->queued = 0;
    call->method->handler->on_writable(call);
    assert_false(call->is_paused);
    assert_false(call->is_finished);
}

/* V8. After a BUSY refusal, the next acquire is not sent to the leader, but all other requests are.
 */
TEST_WITH(an_overloaded_leader_gets_few_more_acquires_than_it_accepts, struct rig *rig)
{
    const response_t *response;
    struct fl_rpc_call *call = opened(rig, NULL);

    say_acquire(call, 1, "invoice/1");
    rig_reply(rig, rig_last(rig, FL_REQ_ACQUIRE),
              (struct fl_reply){.status = FL_REPLY_BUSY, .refusal.retry_ms = 100});
    assert_int_equal(hear(call, HEARS(ERROR))->error->request_id, 1);
    rig_forget_requests(rig);
    say_acquire(call, 2, "invoice/1");
    response = hear(call, HEARS(ERROR));
    assert_int_equal(response->error->request_id, 2);
    assert_string_equal(response->error->reason, "BUSY");
    assert_in_range(response->error->retry_after_ms, 1, FL_THROTTLE_INTERVAL_MS);
    assert_int_equal(rig_count(rig, FL_REQ_ACQUIRE), 0);
    say_heartbeat(call, 1);
    say_release(call, 3, 5);
    assert_int_equal(rig_count(rig, FL_REQ_KEEP_ALIVE), 1);
    assert_int_equal(rig_count(rig, FL_REQ_RELEASE), 1);
}

static bool has_reported_two_refusals(void *rig)
{
    return ((struct rig *)rig)->reported[FL_LIMIT_OVERLOAD] == 2;
}

TEST_WITH(refusals_by_the_leader_and_by_the_throttle_count_for_their_client, struct rig *rig)
{
    struct fl_rpc_call *call = opened(rig, NULL);

    say_acquire(call, 1, "invoice/1");
    rig_reply(rig, rig_last(rig, FL_REQ_ACQUIRE), (struct fl_reply){.status = FL_REPLY_BUSY});
    say_acquire(call, 2, "invoice/1");
    assert_int_equal(rig_count(rig, FL_REQ_ACQUIRE), 1);
    rig_wait(rig, has_reported_two_refusals, rig);
    assert_int_equal(rig->reported[FL_LIMIT_NONE], 2);
}

/* G9. The leader answers nothing, so no refusal can start the throttle. */
TEST_WITH(a_congested_link_gets_heartbeats_and_few_acquires, struct rig *rig)
{
    struct fl_rpc_call *call = opened(rig, NULL);
    uint64_t id = 1;

    for (; id <= 2 * 4096; id++) {
        rig_forget_requests(rig);
        say_acquire(call, id, "invoice/1");
    }
    assert_false(call_has_message(call)); /* a burst is not refused */
    rig_pass(rig, 2 * FL_THROTTLE_INTERVAL_MS);
    rig_forget_requests(rig);
    for (unsigned i = 0; i < 20; i++)
        say_acquire(call, id++, "invoice/1");
    assert_int_equal(rig_count(rig, FL_REQ_ACQUIRE), 16);
    assert_string_equal(hear(call, HEARS(ERROR))->error->reason, "BUSY");
    say_heartbeat(call, 1);
    assert_int_equal(rig_count(rig, FL_REQ_KEEP_ALIVE), 1);
}

TEST_WITH(the_home_comes_before_overload, struct rig *rig)
{
    static const struct fl_gateway_config small = {.router = {.requests_max = 4}};
    struct fl_push push = {.type = FL_PUSH_PLACEMENT,
                           .placement.cluster_id = 0xe1,
                           .placement.table = FL_STR("version 1\ncoordinator eu\n"
                                                     "cluster eu eu:1 id=00000000000000e1\n"
                                                     "cluster us us:1 id=00000000000000e2\n"
                                                     "prefix * eu\nprefix us/ us\n")};
    struct fl_rpc_call *call;

    rig_push(rig, 0, &push);
    call = opened(rig, NULL);
    say_acquire(call, 1, "a");
    rig_reply(rig, rig_last(rig, FL_REQ_ACQUIRE),
              (struct fl_reply){.status = FL_REPLY_BUSY, .refusal.retry_ms = 100});
    assert_string_equal(hear(call, HEARS(ERROR))->error->reason, "BUSY");
    say_acquire(call, 2, "us/a");
    assert_string_equal(hear(call, HEARS(ERROR))->error->reason, "WRONG_HOME");

    rig_restart(rig, &small);
    rig_push(rig, 0, &push);
    call = opened(rig, NULL);
    for (uint64_t id = 1; id <= small.router.requests_max + 1; id++)
        say_acquire(call, id, "us/a");
    assert_string_equal(hear(call, HEARS(ERROR))->error->reason, "WRONG_HOME");
}

/* L11: it may repeat requests that already wait. */
TEST_WITH(acquires_of_a_resumed_session_always_go_to_the_leader, struct rig *rig)
{
    struct fl_rpc_call *call;

    call = say_resume(rig);
    rig_reply(rig, rig_last(rig, FL_REQ_RESUME_SESSION),
              (struct fl_reply){.session.id = SESSION_ID, .session.ttl_ms = 10000});
    hear(call, HEARS(OPENED));
    for (uint64_t id = 1; id <= 3; id++) {
        say_acquire(call, id, "invoice/1");
        assert_int_equal(rig_last(rig, FL_REQ_ACQUIRE)->request.acquire.request_id, id);
        rig_reply(rig, rig_last(rig, FL_REQ_ACQUIRE),
                  (struct fl_reply){.status = FL_REPLY_BUSY, .refusal.retry_ms = 100});
        hear(call, HEARS(ERROR));
    }
}

TEST_WITH(a_client_that_is_silent_for_its_ttl_loses_its_stream, struct rig *rig)
{
    struct fl_rpc_call *call;

    call = say_open(rig);
    rig_reply(rig, rig_last(rig, FL_REQ_OPEN_SESSION),
              (struct fl_reply){.session.id = SESSION_ID, .session.ttl_ms = 20});
    rig_wait(rig, is_finished, call);
    assert_ended(call, FL_RPC_ABORTED, "STREAM_SILENT");
}

TEST_WITH(messages_out_of_sequence_end_the_stream, struct rig *rig)
{
    struct fl_rpc_call *call;

    call = call_open(rig, "/fencelock.v1.LockService/OpenSession");
    say_heartbeat(call, 1);
    assert_ended(call, FL_RPC_FAILED_PRECONDITION, "BAD_SEQUENCE");
    call = opened(rig, NULL);
    call_send_bytes(call, "\xff\xff", 2);
    assert_ended(call, FL_RPC_INVALID_ARGUMENT, "BAD_MESSAGE");
    assert_int_equal(rig_count(rig, FL_REQ_CLOSE_SESSION), 0);
}

static void on_drained(void *ctx)
{
    *(bool *)ctx = true;
}

TEST_WITH(a_drain_ends_streams_and_watches_with_a_reason, struct rig *rig)
{
    bool is_drained = false;
    struct fl_rpc_call *call = opened(rig, NULL);

    fl_gateway_drain(rig->gateway, 1000, on_drained, &is_drained);
    assert_ended(call, FL_RPC_UNAVAILABLE, "SHUTTING_DOWN");
    assert_int_equal(rig_count(rig, FL_REQ_CLOSE_SESSION), 0);
    assert_true(is_drained);
}

/* --- Watch --- */

static struct fl_rpc_call *watch(struct rig *rig, uint64_t from_index)
{
    Fencelock__V1__WatchRequest q = FENCELOCK__V1__WATCH_REQUEST__INIT;
    struct fl_rpc_call *call = call_open(rig, "/fencelock.v1.LockService/Watch");

    q.name = (char *)"invoice/";
    q.is_prefix = true;
    if (from_index != 0) {
        q.has_from_index_case = FENCELOCK__V1__WATCH_REQUEST__HAS_FROM_INDEX_FROM_INDEX;
        q.from_index = from_index;
    }
    call_send(call, &q.base);
    rig_reply(rig, rig_last(rig, FL_REQ_WATCH), (struct fl_reply){0});
    return call;
}

static const Fencelock__V1__WatchResponse *see(struct fl_rpc_call *call,
                                               Fencelock__V1__WatchResponse__Kind kind)
{
    const Fencelock__V1__WatchResponse *event =
        call_read(call, &fencelock__v1__watch_response__descriptor);

    assert_int_equal(event->kind, kind);
    return event;
}

#define KIND(name) FENCELOCK__V1__WATCH_RESPONSE__KIND__##name

static void push_event(struct rig *rig, const struct rig_request *of, uint64_t index,
                       fl_token token, bool granted)
{
    struct fl_push push = {.type = FL_PUSH_WATCH,
                           .watch.tag = of->request.tag,
                           .watch.index = index,
                           .watch.name = FL_STR("invoice/1"),
                           .watch.token = token,
                           .watch.granted = granted};

    rig_push(rig, of->link, &push);
}

static void push_caught_up(struct rig *rig, const struct rig_request *of, uint64_t index)
{
    struct fl_push push = {
        .type = FL_PUSH_CAUGHT_UP, .watch.tag = of->request.tag, .watch.index = index};

    rig_push(rig, of->link, &push);
}

TEST_WITH(a_watch_shows_holders_then_changes, struct rig *rig)
{
    struct fl_push present = {.type = FL_PUSH_WATCH,
                              .watch.index = 4,
                              .watch.name = FL_STR("invoice/1"),
                              .watch.client = FL_STR("payouts"),
                              .watch.token = 40,
                              .watch.granted = true,
                              .watch.present = true};
    struct fl_rpc_call *call;

    call = watch(rig, 0);
    present.watch.tag = rig_last(rig, FL_REQ_WATCH)->request.tag;
    rig_push(rig, 1, &present);
    push_caught_up(rig, rig_last(rig, FL_REQ_WATCH), 4);
    push_event(rig, rig_last(rig, FL_REQ_WATCH), 5, 40, false);
    push_event(rig, rig_last(rig, FL_REQ_WATCH), 5, 41, true);
    assert_string_equal(see(call, KIND(PRESENT))->client, "payouts");
    assert_int_equal(see(call, KIND(CAUGHT_UP))->index, 4);
    assert_int_equal(see(call, KIND(ENDED))->token, 40);
    assert_int_equal(see(call, KIND(GRANTED))->index, 5);
    call_gone(call, FL_RPC_GONE_CANCELLED);
    assert_int_equal(rig_last(rig, FL_REQ_UNWATCH)->request.of_watch.tag, present.watch.tag);
}

/* The client sets the pace: the node sends more only after the client has read the last events. */
TEST_WITH(a_watch_gets_no_more_events_than_its_client_reads, struct rig *rig)
{
    struct fl_rpc_call *call = watch(rig, 0);
    const struct rig_request *asked = rig_last(rig, FL_REQ_WATCH);

    for (unsigned i = 1; i < FL_WATCH_WINDOW / 2; i++)
        push_event(rig, asked, 4 + i, i, true);
    assert_int_equal(rig_count(rig, FL_REQ_WATCH_MORE), 0);
    push_event(rig, asked, 1000, 1000, true);
    assert_int_equal(rig_count(rig, FL_REQ_WATCH_MORE), 1);
    assert_int_equal(rig_last(rig, FL_REQ_WATCH_MORE)->request.of_watch.tag, asked->request.tag);
    call->queued = 1 << 20;
    for (unsigned i = 0; i < FL_WATCH_WINDOW; i++)
        push_event(rig, asked, 1001 + i, 1001 + i, true);
    assert_int_equal(rig_count(rig, FL_REQ_WATCH_MORE), 1);
    assert_false(call->is_finished);
    call->queued = 0;
    call->method->handler->on_writable(call);
    assert_int_equal(rig_count(rig, FL_REQ_WATCH_MORE), 3);
}

/* C24: continues without a gap and without duplicates, in the middle of an entry. */
TEST_WITH(a_watch_continues_at_the_next_leader, struct rig *rig)
{
    struct fl_rpc_call *call;
    const struct rig_request *again;

    call = watch(rig, 0);
    push_caught_up(rig, rig_last(rig, FL_REQ_WATCH), 4);
    push_event(rig, rig_last(rig, FL_REQ_WATCH), 9, 41, false);
    fl_gateway_link_down(rig->gateway, 1);
    rig_push_leader(rig, 0, 3, 6);
    again = rig_last(rig, FL_REQ_WATCH);
    assert_int_equal(again->link, 2);
    assert_int_equal(again->request.watch.from_index, 9);
    rig_reply(rig, again, (struct fl_reply){0});
    push_event(rig, again, 9, 41, false); /* the client has it */
    push_event(rig, again, 9, 42, true);
    push_caught_up(rig, again, 9);
    push_event(rig, again, 10, 42, false);
    see(call, KIND(CAUGHT_UP));
    assert_int_equal(see(call, KIND(ENDED))->token, 41);
    assert_int_equal(see(call, KIND(GRANTED))->token, 42);
    assert_int_equal(see(call, KIND(ENDED))->index, 10);
    assert_false(call_has_message(call));
}

/* A watch that has read the first two changes of entry 9. */
static struct fl_rpc_call *watch_within_entry(struct rig *rig)
{
    struct fl_rpc_call *call = watch(rig, 0);

    push_caught_up(rig, rig_last(rig, FL_REQ_WATCH), 4);
    see(call, KIND(CAUGHT_UP));
    for (fl_token token = 41; token <= 42; token++) {
        push_event(rig, rig_last(rig, FL_REQ_WATCH), 9, token, true);
        see(call, KIND(GRANTED));
    }
    return call;
}

static void repeat_entry(struct rig *rig, fl_token first, fl_token last)
{
    rig_reply(rig, rig_last(rig, FL_REQ_WATCH), (struct fl_reply){0});
    for (fl_token token = first; token <= last; token++)
        push_event(rig, rig_last(rig, FL_REQ_WATCH), 9, token, true);
}

/* Up to release 0.5.0, a leader that steps down does it in this order. */
TEST_WITH(a_watch_repeats_nothing_if_it_ends_before_the_news_of_a_leader, struct rig *rig)
{
    struct fl_rpc_call *call = watch_within_entry(rig);
    struct fl_push end = {.type = FL_PUSH_WATCH_END,
                          .watch.tag = rig_last(rig, FL_REQ_WATCH)->request.tag};

    rig_push(rig, 1, &end);
    rig_push_leader(rig, 1, 3, 6);
    repeat_entry(rig, 41, 43);
    assert_int_equal(see(call, KIND(GRANTED))->token, 43);
}

TEST_WITH(a_watch_repeats_nothing_through_two_leaders_in_a_row, struct rig *rig)
{
    struct fl_rpc_call *call = watch_within_entry(rig);

    rig_push_leader(rig, 1, 3, 6);
    repeat_entry(rig, 41, 41);
    rig_push_leader(rig, 2, 1, 7);
    repeat_entry(rig, 41, 43);
    assert_int_equal(see(call, KIND(GRANTED))->token, 43);
}

/* The new rules hide the names of the first two changes. */
TEST_WITH(a_watch_misses_nothing_if_rules_and_leader_change_together, struct rig *rig)
{
    struct fl_rpc_call *call = watch_within_entry(rig);

    rig_push_document(rig, "anonymous watch invoice/1");
    rig_push_leader(rig, 1, 3, 6);
    repeat_entry(rig, 43, 43);
    assert_int_equal(see(call, KIND(GRANTED))->token, 43);
}

/* A leader that loses leadership ends its watches, and so does a node that no longer has the
 * changes. */
TEST_WITH(a_watch_ended_by_its_node_is_tried_once_at_the_next, struct rig *rig)
{
    struct fl_push end = {.type = FL_PUSH_WATCH_END};
    struct fl_rpc_call *call;

    call = watch(rig, 0);
    push_caught_up(rig, rig_last(rig, FL_REQ_WATCH), 4);
    end.watch.tag = rig_last(rig, FL_REQ_WATCH)->request.tag;
    rig_push(rig, 1, &end);
    assert_int_equal(rig_last(rig, FL_REQ_WATCH)->request.watch.from_index, 4);
    rig_reply(rig, rig_last(rig, FL_REQ_WATCH), (struct fl_reply){0});
    push_event(rig, rig_last(rig, FL_REQ_WATCH), 4, 40, true); /* of what was told */
    see(call, KIND(CAUGHT_UP));
    assert_false(call_has_message(call));
    end.watch.tag = rig_last(rig, FL_REQ_WATCH)->request.tag;
    rig_push(rig, 1, &end);
    assert_ended(call, FL_RPC_ABORTED, "WATCH_INTERRUPTED");
}

TEST_WITH(a_watch_that_missed_changes_ends_with_a_reason, struct rig *rig)
{
    struct fl_push end = {.type = FL_PUSH_WATCH_END};
    struct fl_rpc_call *call;

    call = watch(rig, 77);
    assert_int_equal(rig_last(rig, FL_REQ_WATCH)->request.watch.from_index, 77);
    end.watch.tag = rig_last(rig, FL_REQ_WATCH)->request.tag;
    rig_push(rig, 1, &end);
    assert_ended(call, FL_RPC_ABORTED, "WATCH_INTERRUPTED");
    call = watch(rig, 0); /* and a watch without all present holders */
    rig_push_leader(rig, 0, 3, 6);
    assert_ended(call, FL_RPC_ABORTED, "WATCH_INTERRUPTED");
}

/* --- G15, N15: promised releases --- */

/* The leader promises request 12. */
static void promise_release(struct rig *rig, struct fl_rpc_call *call)
{
    Fencelock__V1__ReleaseRequest release = FENCELOCK__V1__RELEASE_REQUEST__INIT;
    request_t message = REQUEST_INIT;

    release.name = (char *)"invoice/1";
    release.token = 42;
    release.request_id = 12;
    release.accepts_promise = true;
    message.message_case = SAYS(RELEASE);
    message.release = &release;
    call_send(call, &message.base);
    rig_reply(rig, rig_last(rig, FL_REQ_RELEASE), (struct fl_reply){.answer = FL_ANS_QUEUED});
    assert_int_equal(hear(call, HEARS(PROMISED))->promised->request_id, 12);
}

TEST_WITH(a_promised_release_is_answered_again_after_its_commit, struct rig *rig)
{
    struct fl_rpc_call *call = opened(rig, NULL);

    promise_release(rig, call);
    assert_false(call_has_message(call));
    rig_reply(rig, rig_last(rig, FL_REQ_RELEASE), (struct fl_reply){.index = 9});
    assert_int_equal(hear(call, HEARS(RELEASED))->released->response->log_index, 9);
}

TEST_WITH(a_promised_release_outlasts_its_stream, struct rig *rig)
{
    struct fl_rpc_call *call = opened(rig, NULL);

    say_release(call, 11, 41); /* not promised, so its client repeats it */
    promise_release(rig, call);
    call_gone(call, FL_RPC_GONE_LOST);
    rig_forget_requests(rig);
    rig_push_leader(rig, 0, 3, 6);
    assert_int_equal(rig_count(rig, FL_REQ_RELEASE), 1);
    assert_int_equal(rig_last(rig, FL_REQ_RELEASE)->request.release.token, 42);
    rig_reply(rig, rig_last(rig, FL_REQ_RELEASE), (struct fl_reply){.index = 9});
}

/* Without that heartbeat, the client may have left this stream, and made promises on another. */
TEST_WITH(a_new_leader_gets_the_report_after_the_releases_and_a_heartbeat, struct rig *rig)
{
    struct fl_rpc_call *call = opened(rig, NULL);

    promise_release(rig, call);
    rig_forget_requests(rig);
    rig_push_leader(rig, 0, 3, 6);
    assert_int_equal(rig->requests[0].request.type, FL_REQ_RELEASE);
    rig_reply(rig, rig_last(rig, FL_REQ_RESUME_SESSION),
              (struct fl_reply){.session.id = SESSION_ID, .session.ttl_ms = 10000});
    assert_true(hear(call, HEARS(OPENED))->opened->wants_heartbeat);
    assert_int_equal(rig->n_repeated, 0);
    say_heartbeat(call, 1);
    assert_int_equal(rig->n_repeated, 1);
    assert_int_equal(rig->repeated_after, 2);
}

TEST_WITH(a_resumed_session_is_reported_only_after_its_first_heartbeat, struct rig *rig)
{
    struct fl_rpc_call *call = say_resume(rig);

    rig_reply(rig, rig_last(rig, FL_REQ_RESUME_SESSION),
              (struct fl_reply){.session.id = SESSION_ID, .session.ttl_ms = 10000});
    assert_true(hear(call, HEARS(OPENED))->opened->promises_releases);
    rig_push_leader(rig, 0, 3, 6);
    assert_int_equal(rig->n_repeated, 0);
    say_heartbeat(call, 1);
    say_heartbeat(call, 2);
    assert_int_equal(rig->n_repeated, 1);
}

static bool has_message(void *call)
{
    return call_has_message(call);
}

TEST_WITH(a_client_with_an_open_promise_hears_that_there_is_no_leader, struct rig *rig)
{
    struct fl_rpc_call *call = opened(rig, NULL);
    const response_t *response;

    promise_release(rig, call);
    fl_gateway_link_down(rig->gateway, 1);
    rig_wait(rig, has_message, call);
    response = hear(call, HEARS(ERROR));
    assert_int_equal(response->error->request_id, 12);
    assert_string_equal(response->error->reason, "NO_LEADER");
}

SEEDED_BUGS(FL_BUG_PROMISE_ENDS_WITH_STREAM, FL_BUG_PROMISE_HEARD_AT_RESUME,
            FL_BUG_GATEWAY_ACKS_BY_ITSELF, FL_BUG_GATEWAY_ASKS_A_FULL_LEADER,
            FL_BUG_GATEWAY_STAYS_WITHOUT_LEADER, FL_BUG_GATEWAY_SESSION_ENDS_WITH_STREAM,
            FL_BUG_GATEWAY_WATCH_REPEATS, FL_BUG_GATEWAY_WATCH_FORGETS_SKIP,
            FL_BUG_GATEWAY_WATCH_IGNORES_RULES)
