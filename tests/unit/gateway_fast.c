/* The rules K1 to K7 of the fast tier on Redis (gateway/fast_link.h). The test simulates the leader
 * and Redis. */
#include "gateway_rig.h"
#include "seeded.h"

#include "fast/fast.h"

/* --- Redis: remembers what it was asked last --- */

static struct fl_fast_hold *asked;
static unsigned n_forgotten;
static struct fl_fast_config configured;
static struct fl_fast_counts counts;

int fl_fast_new(struct fl_loop *loop, const struct fl_fast_config *config,
                struct fl_fast **ret_fast, char *why)
{
    (void)loop;
    (void)why;
    configured = *config;
    asked = NULL;
    n_forgotten = 0;
    *ret_fast = (struct fl_fast *)&counts; /* nobody looks into it */
    return FL_OK;
}

int fl_fast_enforce_strict_prefixes(struct fl_fast *fast, const char *prefixes)
{
    (void)fast;
    (void)prefixes;
    return FL_OK;
}

struct fl_str fl_fast_waiter(const struct fl_fast_waiters *waiters, size_t nth,
                             uint64_t *ret_waiting_for_ms)
{
    (void)waiters, (void)nth;
    *ret_waiting_for_ms = 0;
    return FL_STR("");
}

bool fl_fast_take_warning(struct fl_fast *fast, char ret_text[FL_FAST_WHY_BYTES])
{
    (void)fast, (void)ret_text;
    return false;
}

const struct fl_fast_counts *fl_fast_counts(const struct fl_fast *fast)
{
    (void)fast;
    return &counts;
}

const struct fl_fast_config *fl_fast_config_of(const struct fl_fast *fast)
{
    (void)fast;
    return &configured;
}

bool fl_fast_is_cluster(const struct fl_fast *fast)
{
    (void)fast;
    return false;
}

bool fl_fast_server(const struct fl_fast *fast, size_t nth, struct fl_fast_server *ret_server)
{
    (void)fast;
    (void)nth;
    (void)ret_server;
    return false;
}

int fl_fast_acquire(struct fl_fast *fast, struct fl_fast_hold *hold)
{
    (void)fast;
    hold->state = FL_FAST_WAITING;
    asked = hold;
    return FL_OK;
}

int fl_fast_release_by_token(struct fl_fast *fast, struct fl_fast_hold *hold)
{
    return fl_fast_acquire(fast, hold);
}

int fl_fast_look(struct fl_fast *fast, struct fl_fast_hold *hold)
{
    return fl_fast_acquire(fast, hold);
}

int fl_fast_scan(struct fl_fast *fast, struct fl_fast_hold *hold)
{
    return fl_fast_acquire(fast, hold);
}

struct fl_str fl_fast_page_lock(const struct fl_fast_page *page, size_t nth,
                                struct fl_fast_holder *ret_holder)
{
    (void)page, (void)nth, (void)ret_holder;
    return FL_STR("");
}

void fl_fast_release(struct fl_fast *fast, struct fl_fast_hold *hold)
{
    static const struct fl_fast_why good = {.text = ""};

    (void)fast;
    hold->handler->on_released(hold, &good);
    hold->handler->on_done(hold);
}

void fl_fast_forget(struct fl_fast *fast, struct fl_fast_hold *hold)
{
    (void)fast;
    n_forgotten++;
    hold->handler->on_done(hold);
}

void fl_fast_free(struct fl_fast *fast, unsigned wait_ms, void (*on_freed)(void *ctx), void *ctx)
{
    (void)fast;
    (void)wait_ms;
    on_freed(ctx);
}

static void grant(uint64_t token)
{
    static const struct fl_fast_why good = {.text = ""};

    asked->state = FL_FAST_HELD;
    asked->token = token;
    asked->handler->on_acquired(asked, &good);
}

/* --- The gateway --- */

static const struct fl_fast_config redis = {.servers = "127.0.0.1:6379"};
static const struct fl_gateway_config config = {.redis = &redis};

static struct rig *begin(void)
{
    static struct rig rig;

    rig_init(&rig, &config);
    rig_push(&rig, 0, &(struct fl_push){.type = FL_PUSH_PLACEMENT, .placement.cluster_id = 0xe1});
    return &rig;
}
FIXTURE(begin, rig_deinit)

static bool has_asked_redis(void *ctx)
{
    (void)ctx;
    return asked != NULL;
}

static bool is_finished(void *ctx)
{
    return ((struct fl_rpc_call *)ctx)->is_finished;
}

static bool has_asked_who(void *ctx)
{
    return rig_count(ctx, FL_REQ_GET_SESSION) > 0;
}

static struct fl_rpc_call *acquire_as(struct rig *rig, const char *identity, const char *session,
                                      const char *name)
{
    Fencelock__V1__AcquireRequest q = FENCELOCK__V1__ACQUIRE_REQUEST__INIT;
    struct fl_rpc_call *call = call_open(rig, "/fencelock.v1.LockService/Acquire");

    call->certificate = identity;
    q.session_id = (char *)session;
    q.name = (char *)name;
    q.tier = FENCELOCK__V1__TIER__FAST;
    call_send(call, &q.base);
    return call;
}

static struct fl_rpc_call *acquire(struct rig *rig, const char *name)
{
    return acquire_as(rig, NULL, SESSION_TEXT, name);
}

/* Until the lock "a" is granted with token 7. */
static struct fl_rpc_call *holding_for(struct rig *rig, uint32_t ttl_ms)
{
    struct fl_rpc_call *call;

    call = acquire(rig, "a");
    rig_wait(rig, has_asked_who, rig);
    rig_reply(rig, rig_last(rig, FL_REQ_GET_SESSION),
              (struct fl_reply){.info.ttl_ms = ttl_ms, .info.client = FL_STR("resizer")});
    rig_wait(rig, has_asked_redis, NULL);
    assert_string_equal(asked->owner, SESSION_TEXT);
    assert_string_equal(asked->client, "resizer");
    grant(7);
    rig_wait(rig, is_finished, call);
    return call;
}

static struct fl_rpc_call *holding(struct rig *rig)
{
    return holding_for(rig, 10000);
}

TEST_WITH(a_redis_key_outlives_the_clients_lease, struct rig *rig)
{
    const Fencelock__V1__AcquireResponse *response;
    struct fl_rpc_call *call;

    call = holding(rig);
    assert_int_equal(asked->ttl_ms, 20000);
    assert_int_equal(asked->least_ms, 10000);
    response = call_read(call, &fencelock__v1__acquire_response__descriptor);
    assert_true(response->granted && response->token == 0 && response->fast_token == 7);
    assert_int_equal(response->lease_ms, 10000);
}

TEST_WITH(the_leader_is_asked_once_for_a_session, struct rig *rig)
{
    holding(rig);
    asked = NULL;
    acquire(rig, "b");
    rig_wait(rig, has_asked_redis, NULL);
    assert_int_equal(rig_count(rig, FL_REQ_GET_SESSION), 1);
    assert_int_equal(rig_count(rig, FL_REQ_ACQUIRE), 0);
}

TEST_WITH(locks_of_an_ended_session_are_released, struct rig *rig)
{
    holding(rig);
    rig_reply(rig, rig_last(rig, FL_REQ_AWAIT_SESSION_END),
              (struct fl_reply){.answer = FL_ANS_SESSION_NOT_FOUND});
    assert_int_equal(n_forgotten, 1);
}

static bool has_forgotten(void *ctx)
{
    (void)ctx;
    return n_forgotten > 0;
}

static void report_move(struct rig *rig)
{
    rig_reply(rig, rig_last(rig, FL_REQ_AWAIT_SESSION_END), (struct fl_reply){.answer = FL_ANS_OK});
}

TEST_WITH(locks_of_a_session_that_moved_to_another_gateway_are_released, struct rig *rig)
{
    holding(rig);
    report_move(rig);
    rig_wait(rig, has_forgotten, NULL);
    assert_int_equal(n_forgotten, 1);
}

static struct fl_rpc_call *resume(struct rig *rig)
{
    Fencelock__V1__OpenSessionRequest__Resume part =
        FENCELOCK__V1__OPEN_SESSION_REQUEST__RESUME__INIT;
    Fencelock__V1__OpenSessionRequest q = FENCELOCK__V1__OPEN_SESSION_REQUEST__INIT;
    struct fl_rpc_call *stream = call_open(rig, "/fencelock.v1.LockService/OpenSession");

    part.session_id = (char *)SESSION_TEXT;
    q.message_case = FENCELOCK__V1__OPEN_SESSION_REQUEST__MESSAGE_RESUME;
    q.resume = &part;
    call_send(stream, &q.base);
    rig_reply(rig, rig_last(rig, FL_REQ_RESUME_SESSION),
              (struct fl_reply){.session.id = SESSION_ID, .session.ttl_ms = 600000});
    return stream;
}

static void send_heartbeat(struct fl_rpc_call *stream)
{
    Fencelock__V1__OpenSessionRequest__Heartbeat part =
        FENCELOCK__V1__OPEN_SESSION_REQUEST__HEARTBEAT__INIT;
    Fencelock__V1__OpenSessionRequest q = FENCELOCK__V1__OPEN_SESSION_REQUEST__INIT;

    q.message_case = FENCELOCK__V1__OPEN_SESSION_REQUEST__MESSAGE_KEEP_ALIVE;
    q.keep_alive = &part;
    call_send(stream, &q.base);
}

/* Long enough for a check of the move. */
#define SHORT_MS 200

TEST_WITH(a_moved_session_keeps_its_locks_until_its_stream_here_ends, struct rig *rig)
{
    struct fl_rpc_call *stream = resume(rig);

    holding_for(rig, 600000);
    report_move(rig);
    send_heartbeat(stream); /* it may be old */
    rig_pass(rig, SHORT_MS);
    assert_int_equal(n_forgotten, 0);
    call_gone(stream, FL_RPC_GONE_LOST);
    rig_wait(rig, has_forgotten, NULL);
}

TEST_WITH(a_client_that_stays_keeps_its_locks_after_a_late_resume_elsewhere, struct rig *rig)
{
    struct fl_rpc_call *stream = resume(rig);

    holding_for(rig, SHORT_MS / 2);
    report_move(rig);
    rig_pass(rig, SHORT_MS);
    send_heartbeat(stream);
    rig_pass(rig, SHORT_MS);
    call_gone(stream, FL_RPC_GONE_LOST); /* the client may come back */
    rig_pass(rig, SHORT_MS);
    assert_int_equal(n_forgotten, 0);
    assert_int_equal(rig_count(rig, FL_REQ_AWAIT_SESSION_END), 2);
}

static void send_acquire(struct rig *rig, struct fl_rpc_call *stream, uint32_t ttl_ms)
{
    Fencelock__V1__AcquireRequest part = FENCELOCK__V1__ACQUIRE_REQUEST__INIT;
    Fencelock__V1__OpenSessionRequest q = FENCELOCK__V1__OPEN_SESSION_REQUEST__INIT;

    part.name = (char *)"a";
    part.tier = FENCELOCK__V1__TIER__FAST;
    part.has_request_id_case = FENCELOCK__V1__ACQUIRE_REQUEST__HAS_REQUEST_ID_REQUEST_ID;
    part.request_id = 5;
    q.message_case = FENCELOCK__V1__OPEN_SESSION_REQUEST__MESSAGE_ACQUIRE;
    q.acquire = &part;
    call_send(stream, &q.base);
    rig_wait(rig, has_asked_who, rig);
    rig_reply(rig, rig_last(rig, FL_REQ_GET_SESSION), (struct fl_reply){.info.ttl_ms = ttl_ms});
    rig_wait(rig, has_asked_redis, NULL);
}

/* The acquire may have waited in the socket of a paused gateway, while its client moved. */
TEST_WITH(a_lock_does_not_outlast_its_stream_for_long_without_a_report, struct rig *rig)
{
    struct fl_rpc_call *stream = resume(rig);

    send_acquire(rig, stream, SHORT_MS / 2);
    grant(7);
    rig_pass(rig, SHORT_MS);
    assert_int_equal(n_forgotten, 0);
    call_gone(stream, FL_RPC_GONE_LOST);
    rig_pass(rig, SHORT_MS / 2);
    assert_int_equal(n_forgotten, 0);
    rig_wait(rig, has_forgotten, NULL);
}

static struct fl_rpc_call *release(struct rig *rig, uint64_t token)
{
    Fencelock__V1__ReleaseRequest q = FENCELOCK__V1__RELEASE_REQUEST__INIT;
    struct fl_rpc_call *call = call_open(rig, "/fencelock.v1.LockService/Release");

    q.session_id = (char *)SESSION_TEXT;
    q.name = (char *)"a";
    q.has_fast_token_case = FENCELOCK__V1__RELEASE_REQUEST__HAS_FAST_TOKEN_FAST_TOKEN;
    q.fast_token = token;
    call_send(call, &q.base);
    return call;
}

TEST_WITH(fast_locks_are_in_the_redis_of_the_names_home, struct rig *rig)
{
    struct fl_push push = {.type = FL_PUSH_PLACEMENT,
                           .placement.cluster_id = 0xe1,
                           .placement.table = FL_STR("version 1\ncoordinator eu\n"
                                                     "cluster eu eu:1 id=00000000000000e1\n"
                                                     "cluster us us:1 id=00000000000000e2\n"
                                                     "prefix * eu\nprefix us/ us\n")};

    rig_push(rig, 0, &push);
    assert_ended(acquire(rig, "us/a"), FL_RPC_FAILED_PRECONDITION, "WRONG_HOME");
    holding(rig);
}

/* Releases another gateway's lock twice, before the session is known. */
TEST_WITH(a_repeated_release_waits_with_the_first, struct rig *rig)
{
    struct fl_rpc_call *calls[2];

    for (int i = 0; i < 2; i++)
        calls[i] = release(rig, 9);
    rig_wait(rig, has_asked_who, rig);
    rig_reply(rig, rig_last(rig, FL_REQ_GET_SESSION), (struct fl_reply){.info.ttl_ms = 10000});
    rig_wait(rig, has_asked_redis, NULL);
    fl_fast_release(NULL, asked);
    for (int i = 0; i < 2; i++) {
        rig_wait(rig, is_finished, calls[i]);
        assert_ended(calls[i], FL_RPC_OK, "");
    }
}

TEST_WITH(fast_locks_count_for_quotas_until_released, struct rig *rig)
{
    struct fl_rpc_call *call;

    holding(rig);
    fl_gateway_set_quotas(rig->gateway, &(struct fl_quotas){.client_holds = 1});
    call = acquire(rig, "b");
    rig_wait(rig, is_finished, call);
    assert_ended(call, FL_RPC_RESOURCE_EXHAUSTED, "OVER_QUOTA");
    call = release(rig, 7);
    rig_wait(rig, is_finished, call);
    asked = NULL;
    acquire(rig, "b");
    rig_wait(rig, has_asked_redis, NULL);
}

static bool has_asked_who_twice(void *ctx)
{
    return rig_count(ctx, FL_REQ_GET_SESSION) == 2;
}

TEST_WITH(a_client_name_does_not_use_the_quota_of_an_identity, struct rig *rig)
{
    holding(rig); /* a client that calls itself "resizer" has a lock */
    fl_gateway_set_quotas(rig->gateway, &(struct fl_quotas){.client_holds = 1});
    asked = NULL;
    acquire_as(rig, "resizer", "s_00000000000000000000000000000002", "b");
    rig_wait(rig, has_asked_who_twice, rig);
    rig_reply(rig, rig_last(rig, FL_REQ_GET_SESSION),
              (struct fl_reply){.info.ttl_ms = 10000,
                                .info.client = FL_STR("another"),
                                .info.owner = FL_STR("resizer")});
    rig_wait(rig, has_asked_redis, NULL);
}

TEST_WITH(a_waiter_is_refused_if_the_queue_is_full, struct rig *rig)
{
    struct fl_rpc_call *calls[2];

    holding(rig);
    fl_gateway_set_quotas(
        rig->gateway,
        &(struct fl_quotas){.prefixes = {{.prefix = "team/", .waits = 1}}, .n_prefixes = 1});
    for (int i = 0; i < 2; i++) {
        asked = NULL;
        calls[i] = acquire(rig, "team/b");
        rig_wait(rig, has_asked_redis, NULL);
        asked->handler->on_queued(asked);
    }
    rig_wait(rig, is_finished, calls[1]);
    assert_ended(calls[1], FL_RPC_RESOURCE_EXHAUSTED, "OVER_QUOTA");
    assert_int_equal(n_forgotten, 1);
    assert_false(calls[0]->is_finished);
}

SEEDED_BUGS(FL_BUG_GATEWAY_FAST_OUTLIVES_SESSION, FL_BUG_GATEWAY_FAST_KEY_TOO_SHORT)
