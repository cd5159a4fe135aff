/* A gateway and a real node with one local link: the lock service as clients see it. */
#include "gateway_rig.h"

#include <stdlib.h>

#include "solo_node.h"

#define LOCK(name)  "/fencelock.v1.LockService/" name
#define ADMIN(name) "/fencelock.v1.AdminService/" name

static const struct fl_gateway_config config;

struct service {
    struct rig rig;
    struct solo *node;
};

static void to_gateway(void *ctx, const void *data, size_t len)
{
    struct service *service = ctx;

    assert_int_equal(fl_gateway_link_frame(service->rig.gateway, 0, data, len), FL_OK);
}

static void to_node(void *ctx, const void *data, size_t len)
{
    solo_send(((struct service *)ctx)->node, data, len);
}

static void pump(struct service *service)
{
    solo_pump(service->node, fl_loop_update_now_ms(service->rig.loop));
}

static struct service *begin(void)
{
    static struct service s, *service = &s;
    struct fl_gateway_link link = {.node_id = 1, .is_local = true, .send = to_node, .ctx = service};
    uint64_t now_ms;

    rig_init_bare(&service->rig, &config);
    now_ms = fl_loop_update_now_ms(service->rig.loop);
    service->node = solo_new(now_ms, to_gateway, service);
    fl_gateway_add_link(service->rig.gateway, &link);
    fl_gateway_link_up(service->rig.gateway, 0);
    solo_set_leader(service->node, now_ms, true);
    pump(service);
    return service;
}

static void end(struct service *service)
{
    rig_deinit(&service->rig);
    solo_free(service->node);
}
FIXTURE(begin, end)

/* --- Calls that have ended when these return, but for waits --- */

static struct fl_rpc_call *call_with(struct service *service, const char *path,
                                     const ProtobufCMessage *message)
{
    struct fl_rpc_call *call = call_open(&service->rig, path);

    call_send(call, message);
    pump(service);
    return call;
}

static char *create_session(struct service *service, const char *client)
{
    Fencelock__V1__SessionOptions options = FENCELOCK__V1__SESSION_OPTIONS__INIT;
    Fencelock__V1__CreateSessionRequest q = FENCELOCK__V1__CREATE_SESSION_REQUEST__INIT;
    const Fencelock__V1__CreateSessionResponse *response;
    struct fl_rpc_call *call;

    options.client = (char *)client;
    q.options = &options;
    call = call_with(service, LOCK("CreateSession"), &q.base);
    assert_ended(call, FL_RPC_OK, "");
    response = call_read(call, &fencelock__v1__create_session_response__descriptor);
    return response->session_id;
}

static struct fl_rpc_call *acquire(struct service *service, const char *session,
                                   uint64_t request_id, uint32_t wait_ms)
{
    Fencelock__V1__AcquireRequest q = FENCELOCK__V1__ACQUIRE_REQUEST__INIT;

    q.session_id = (char *)session;
    q.name = (char *)"invoice/1";
    q.has_wait_ms_case = FENCELOCK__V1__ACQUIRE_REQUEST__HAS_WAIT_MS_WAIT_MS;
    q.wait_ms = wait_ms;
    q.has_request_id_case = FENCELOCK__V1__ACQUIRE_REQUEST__HAS_REQUEST_ID_REQUEST_ID;
    q.request_id = request_id;
    return call_with(service, LOCK("Acquire"), &q.base);
}

static const Fencelock__V1__AcquireResponse *acquired(struct fl_rpc_call *call)
{
    assert_ended(call, FL_RPC_OK, "");
    return call_read(call, &fencelock__v1__acquire_response__descriptor);
}

static struct fl_rpc_call *release(struct service *service, const char *session, uint64_t token)
{
    Fencelock__V1__ReleaseRequest q = FENCELOCK__V1__RELEASE_REQUEST__INIT;

    q.session_id = (char *)session;
    q.name = (char *)"invoice/1";
    q.token = token;
    return call_with(service, LOCK("Release"), &q.base);
}

static const Fencelock__V1__DescribeResponse *describe(struct service *service)
{
    Fencelock__V1__DescribeRequest q = FENCELOCK__V1__DESCRIBE_REQUEST__INIT;
    struct fl_rpc_call *call;

    q.name = (char *)"invoice/1";
    call = call_with(service, LOCK("Describe"), &q.base);
    assert_ended(call, FL_RPC_OK, "");
    return call_read(call, &fencelock__v1__describe_response__descriptor);
}

/* --- Stories --- */

TEST_WITH(a_release_grants_the_waiter_a_higher_token, struct service *s)
{
    const Fencelock__V1__AcquireResponse *first, *second;
    struct fl_rpc_call *waits, *tries;
    char *a, *b;

    a = create_session(s, "a");
    b = create_session(s, "b");
    first = acquired(acquire(s, a, 1, 0));
    assert_true(first->granted);
    assert_int_equal(first->lease_ms, 10000);
    tries = acquire(s, b, 1, 0);
    assert_string_equal(acquired(tries)->holder->client, "a");
    waits = acquire(s, b, 2, 60000);
    assert_false(waits->is_finished);
    assert_int_equal(describe(s)->waiter_count, 1);
    assert_ended(release(s, a, first->token), FL_RPC_OK, "");
    second = acquired(waits);
    assert_true(second->granted);
    assert_true(second->token > first->token);
    assert_ended(release(s, a, first->token), FL_RPC_OK, ""); /* repeated */
    assert_ended(release(s, a, second->token), FL_RPC_FAILED_PRECONDITION, "STALE_TOKEN");
}

/* C02 */
TEST_WITH(a_repeated_acquire_finds_its_first_grant, struct service *s)
{
    const Fencelock__V1__AcquireResponse *first, *again;
    char *a;

    a = create_session(s, "a");
    first = acquired(acquire(s, a, 1, 0));
    again = acquired(acquire(s, a, 1, 0));
    assert_true(again->granted);
    assert_int_equal(again->token, first->token);
}

/* C04, C05 */
TEST_WITH(a_cancelled_wait_leaves_the_queue_and_an_unwanted_grant_is_released, struct service *s)
{
    struct fl_rpc_call *waits;
    char *a, *b;

    a = create_session(s, "a");
    b = create_session(s, "b");
    acquired(acquire(s, a, 1, 0));
    waits = acquire(s, b, 1, 60000);
    assert_int_equal(describe(s)->waiter_count, 1);
    call_gone(waits, FL_RPC_GONE_CANCELLED);
    pump(s);
    assert_int_equal(describe(s)->waiter_count, 0);
    assert_true(describe(s)->held);
}

/* V10 */
TEST_WITH(a_wait_survives_a_change_of_the_leader, struct service *s)
{
    const Fencelock__V1__AcquireResponse *first;
    struct fl_rpc_call *waits;
    char *a, *b;

    a = create_session(s, "a");
    b = create_session(s, "b");
    first = acquired(acquire(s, a, 1, 0));
    waits = acquire(s, b, 1, 60000);
    solo_set_leader(s->node, fl_loop_now_ms(s->rig.loop), false);
    pump(s);
    assert_false(waits->is_finished);
    solo_set_leader(s->node, fl_loop_now_ms(s->rig.loop), true);
    pump(s);
    rig_pass(&s->rig, 1000); /* a session without a stream is never heard (N15) */
    pump(s);
    assert_false(waits->is_finished);
    assert_int_equal(describe(s)->waiter_count, 1); /* once */
    assert_ended(release(s, a, first->token), FL_RPC_OK, "");
    assert_true(acquired(waits)->granted);
}

static struct fl_rpc_call *open_stream(struct service *service)
{
    Fencelock__V1__OpenSessionRequest__Open open = FENCELOCK__V1__OPEN_SESSION_REQUEST__OPEN__INIT;
    Fencelock__V1__OpenSessionRequest q = FENCELOCK__V1__OPEN_SESSION_REQUEST__INIT;

    q.message_case = FENCELOCK__V1__OPEN_SESSION_REQUEST__MESSAGE_OPEN;
    q.open = &open;
    return call_with(service, LOCK("OpenSession"), &q.base);
}

static const Fencelock__V1__OpenSessionResponse *hear(struct fl_rpc_call *call)
{
    return call_read(call, &fencelock__v1__open_session_response__descriptor);
}

TEST_WITH(an_operators_force_release_reaches_the_holder_with_its_reason, struct service *s)
{
    Fencelock__V1__ForceReleaseRequest force = FENCELOCK__V1__FORCE_RELEASE_REQUEST__INIT;
    const Fencelock__V1__OpenSessionResponse *heard;
    struct fl_rpc_call *stream;
    uint64_t token;

    stream = open_stream(s);
    token = acquired(acquire(s, hear(stream)->opened->session_id, 1, 0))->token;
    force.name = (char *)"invoice/1";
    force.token = token + 1;
    force.by = (char *)"ops";
    force.reason = (char *)"stuck";
    assert_ended(call_with(s, ADMIN("ForceRelease"), &force.base), FL_RPC_FAILED_PRECONDITION,
                 "STALE_TOKEN");
    force.token = token;
    assert_ended(call_with(s, ADMIN("ForceRelease"), &force.base), FL_RPC_OK, "");
    heard = hear(stream);
    assert_int_equal(heard->message_case, FENCELOCK__V1__OPEN_SESSION_RESPONSE__MESSAGE_LOST);
    assert_int_equal(heard->lost->token, token);
    assert_string_equal(heard->lost->by, "ops");
    assert_string_equal(heard->lost->reason, "stuck");
    assert_false(describe(s)->held);
}

TEST_WITH(only_a_leader_acknowledges_heartbeats, struct service *s)
{
    Fencelock__V1__OpenSessionRequest__Heartbeat heartbeat =
        FENCELOCK__V1__OPEN_SESSION_REQUEST__HEARTBEAT__INIT;
    Fencelock__V1__OpenSessionRequest q = FENCELOCK__V1__OPEN_SESSION_REQUEST__INIT;
    struct fl_rpc_call *stream;

    stream = open_stream(s);
    hear(stream);
    q.message_case = FENCELOCK__V1__OPEN_SESSION_REQUEST__MESSAGE_KEEP_ALIVE;
    q.keep_alive = &heartbeat;
    heartbeat.seq = 1;
    call_send(stream, &q.base);
    pump(s);
    assert_int_equal(hear(stream)->keep_alive_ack->seq, 1);
    solo_set_leader(s->node, fl_loop_now_ms(s->rig.loop), false);
    heartbeat.seq = 2;
    call_send(stream, &q.base);
    pump(s);
    assert_false(call_has_message(stream));
    solo_set_leader(s->node, fl_loop_now_ms(s->rig.loop), true);
    pump(s);
    assert_int_equal(hear(stream)->keep_alive_ack->seq, 2);
    assert_int_equal(hear(stream)->message_case,
                     FENCELOCK__V1__OPEN_SESSION_RESPONSE__MESSAGE_OPENED);
}

TEST_WITH(an_ended_session_is_notified_and_no_longer_listed, struct service *s)
{
    Fencelock__V1__EndSessionRequest end = FENCELOCK__V1__END_SESSION_REQUEST__INIT;
    Fencelock__V1__ListSessionsRequest list = FENCELOCK__V1__LIST_SESSIONS_REQUEST__INIT;
    const Fencelock__V1__ListSessionsResponse *listed;
    struct fl_rpc_call *stream, *call;

    stream = open_stream(s);
    call = call_with(s, ADMIN("ListSessions"), &list.base);
    listed = call_read(call, &fencelock__v1__list_sessions_response__descriptor);
    assert_int_equal(listed->n_sessions, 1);
    end.session_id = hear(stream)->opened->session_id;
    end.by = (char *)"ops";
    assert_ended(call_with(s, ADMIN("EndSession"), &end.base), FL_RPC_OK, "");
    assert_string_equal(hear(stream)->lost->by, "ops");
    assert_ended(stream, FL_RPC_NOT_FOUND, "SESSION_NOT_FOUND");
    call = call_with(s, ADMIN("ListSessions"), &list.base);
    listed = call_read(call, &fencelock__v1__list_sessions_response__descriptor);
    assert_int_equal(listed->n_sessions, 0);
}

TEST_WITH(names_are_listed_in_pages, struct service *s)
{
    Fencelock__V1__AcquireRequest q = FENCELOCK__V1__ACQUIRE_REQUEST__INIT;
    Fencelock__V1__ListRequest list = FENCELOCK__V1__LIST_REQUEST__INIT;
    const Fencelock__V1__ListResponse *page;
    char name[32];

    q.session_id = create_session(s, "a");
    q.name = name;
    for (int i = 0; i < 5; i++) {
        snprintf(name, sizeof name, "invoice/%d", i);
        call_with(s, LOCK("Acquire"), &q.base);
    }
    list.prefix = (char *)"invoice/";
    list.page_size = 3;
    page = call_read(call_with(s, LOCK("List"), &list.base),
                     &fencelock__v1__list_response__descriptor);
    assert_int_equal(page->n_items, 3);
    assert_string_equal(page->items[2]->client, "a");
    list.page_token = page->next_page_token;
    page = call_read(call_with(s, LOCK("List"), &list.base),
                     &fencelock__v1__list_response__descriptor);
    assert_int_equal(page->n_items, 2);
    assert_string_equal(page->items[1]->name, "invoice/4");
    assert_string_equal(page->next_page_token, "");
}

static struct fl_rpc_call *release_fast(struct service *service, const char *session,
                                        uint64_t fast_token)
{
    Fencelock__V1__ReleaseRequest q = FENCELOCK__V1__RELEASE_REQUEST__INIT;

    q.session_id = (char *)session;
    q.name = (char *)"invoice/1";
    q.has_fast_token_case = FENCELOCK__V1__RELEASE_REQUEST__HAS_FAST_TOKEN_FAST_TOKEN;
    q.fast_token = fast_token;
    return call_with(service, LOCK("Release"), &q.base);
}

TEST_WITH(without_redis_a_fast_lock_is_a_strict_one, struct service *s)
{
    Fencelock__V1__AcquireRequest q = FENCELOCK__V1__ACQUIRE_REQUEST__INIT;
    Fencelock__V1__DescribeRequest look = FENCELOCK__V1__DESCRIBE_REQUEST__INIT;
    const Fencelock__V1__DescribeResponse *described;
    const Fencelock__V1__AcquireResponse *first, *second;
    struct fl_rpc_call *call;

    q.session_id = create_session(s, "a");
    q.name = look.name = (char *)"invoice/1";
    q.tier = look.tier = FENCELOCK__V1__TIER__FAST;
    first = acquired(call_with(s, LOCK("Acquire"), &q.base));
    assert_int_equal(first->tier, FENCELOCK__V1__TIER__STRICT);
    assert_true(first->token != 0 && first->fast_token == first->token);
    call = call_with(s, LOCK("Describe"), &look.base);
    described = call_read(call, &fencelock__v1__describe_response__descriptor);
    assert_int_equal(described->tier, FENCELOCK__V1__TIER__STRICT);
    assert_int_equal(described->holders[0]->token, first->token);
    /* In either field. */
    assert_ended(release_fast(s, q.session_id, first->token), FL_RPC_OK, "");
    second = acquired(call_with(s, LOCK("Acquire"), &q.base));
    assert_true(second->token > first->token);
    assert_ended(release(s, q.session_id, second->token), FL_RPC_OK, "");
    assert_false(describe(s)->held);
    q.mode = FENCELOCK__V1__MODE__SHARED;
    assert_ended(call_with(s, LOCK("Acquire"), &q.base), FL_RPC_INVALID_ARGUMENT, "BAD_ARGUMENT");
}

TEST_WITH(status_shows_the_state, struct service *s)
{
    Fencelock__V1__StatusRequest q = FENCELOCK__V1__STATUS_REQUEST__INIT;
    const Fencelock__V1__StatusResponse *response;

    acquired(acquire(s, create_session(s, "a"), 1, 0));
    response = call_read(call_with(s, ADMIN("Status"), &q.base),
                         &fencelock__v1__status_response__descriptor);
    assert_int_equal(response->n_nodes, 1);
    assert_int_equal(response->nodes[0]->sessions, 1);
    assert_int_equal(response->nodes[0]->holds, 1);
}
