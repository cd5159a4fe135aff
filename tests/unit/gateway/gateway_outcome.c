/* The tables between clients and nodes: reasons, arguments, answers, page tokens, strings. */
#include "../test.h"

#include <stdio.h>
#include <string.h>

#include "../seeded.h"
#include "base/alloc.h"
#include "base/error.h"
#include "gateway/answers.h"
#include "gateway/outcome.h"
#include "gateway/rates.h"
#include "protocol/page.h"
#include "protocol/wire.h"

#define SESSION "s_0123456789abcdef0123456789abcdef"

struct reading {
    struct fl_arena arena;
    struct fl_outcome outcome;
    struct fl_request request;
    struct fl_arguments args;
};

static void reading_init(struct reading *r)
{
    fl_arena_init(&r->arena);
    r->request = (struct fl_request){0};
    r->args = (struct fl_arguments){.request = &r->request};
}

static bool read_as(struct reading *r, enum fl_request_type type, const ProtobufCMessage *message)
{
    if (fl_calls[type].read(&r->args, message))
        return true;
    fl_outcome_of_arguments(&r->outcome, &r->args);
    return false;
}

static bool read_options(struct reading *r, const Fencelock__V1__SessionOptions *options)
{
    Fencelock__V1__CreateSessionRequest q = FENCELOCK__V1__CREATE_SESSION_REQUEST__INIT;

    q.options = (Fencelock__V1__SessionOptions *)(uintptr_t)options;
    return read_as(r, FL_REQ_OPEN_SESSION, &q.base);
}

static void assert_fault(const struct reading *r, const char *field)
{
    assert_int_equal(r->outcome.status.code, FL_RPC_INVALID_ARGUMENT);
    assert_string_equal(r->outcome.status.reason, "BAD_ARGUMENT");
    assert_string_equal(r->outcome.status.field, field);
    assert_non_null(strstr(r->outcome.status.message, field));
}

TEST(the_text_of_an_error_is_always_utf8)
{
    struct fl_outcome outcome;

    for (int width = 0; width <= (int)sizeof outcome.text; width++) {
        fl_outcome_set_text(&outcome, FL_REASON_BAD_ARGUMENT, "%*s\xf0\x9f\x94\x92", width, "");
        assert_true(fl_str_is_utf8(fl_str_from(outcome.status.message)));
    }
    fl_outcome_set_text(&outcome, FL_REASON_FAST_TIER_FAILED, "Redis: %s", "caf\xe9");
    assert_string_equal(outcome.status.message, "Redis: caf\\xe9");
}

static Fencelock__V1__AcquireRequest good_acquire(void)
{
    Fencelock__V1__AcquireRequest q = FENCELOCK__V1__ACQUIRE_REQUEST__INIT;

    q.session_id = (char *)SESSION;
    q.name = (char *)"invoice/1";
    return q;
}

static void assert_acquire_fault(const Fencelock__V1__AcquireRequest *q, const char *field)
{
    struct reading r;

    reading_init(&r);
    assert_false(read_as(&r, FL_REQ_ACQUIRE, &q->base));
    assert_fault(&r, field);
    fl_arena_deinit(&r.arena);
}

/* C29: an absent field means the default, and zero means zero. */
TEST(absent_fields_of_an_acquire_are_its_documented_defaults)
{
    Fencelock__V1__AcquireRequest q = good_acquire();
    struct reading r;

    reading_init(&r);
    assert_true(read_as(&r, FL_REQ_ACQUIRE, &q.base));
    assert_int_equal(r.request.acquire.mode, FL_MODE_EXCLUSIVE);
    assert_int_equal(r.request.acquire.wait_ms, 0);
    assert_int_equal(r.request.acquire.request_id, 0);
    assert_true(r.request.session.high == 0x0123456789abcdef);
    assert_true(fl_str_equal(r.request.name, FL_STR("invoice/1")));
}

TEST(every_bad_field_of_an_acquire_is_named)
{
    char long_name[FL_NAME_MAX + 2];
    Fencelock__V1__AcquireRequest q = good_acquire();

    memset(long_name, 'x', sizeof long_name - 1);
    long_name[sizeof long_name - 1] = '\0';
    q.name = (char *)"";
    assert_acquire_fault(&q, "name");
    q.name = long_name;
    assert_acquire_fault(&q, "name");
    q.name = (char *)"a\nb";
    assert_acquire_fault(&q, "name");
    q = good_acquire();
    q.session_id = (char *)"";
    assert_acquire_fault(&q, "session_id");
    q = good_acquire();
    q.mode = (Fencelock__V1__Mode)9;
    assert_acquire_fault(&q, "mode");
    q.mode = FENCELOCK__V1__MODE__COUNTED;
    assert_acquire_fault(&q, "limit");
    q.has_limit_case = FENCELOCK__V1__ACQUIRE_REQUEST__HAS_LIMIT_LIMIT;
    q.limit = 0;
    assert_acquire_fault(&q, "limit");
    q.limit = FL_LIMIT_MAX + 1;
    assert_acquire_fault(&q, "limit");
    q.limit = 3;
    q.mode = FENCELOCK__V1__MODE__SHARED;
    assert_acquire_fault(&q, "limit");
    q = good_acquire();
    q.tier = (Fencelock__V1__Tier)7;
    assert_acquire_fault(&q, "tier");
    q = good_acquire();
    q.has_wait_ms_case = FENCELOCK__V1__ACQUIRE_REQUEST__HAS_WAIT_MS_WAIT_MS;
    q.wait_ms = FL_WAIT_MS_MAX + 1;
    assert_acquire_fault(&q, "wait_ms");
    q = good_acquire();
    q.has_request_id_case = FENCELOCK__V1__ACQUIRE_REQUEST__HAS_REQUEST_ID_REQUEST_ID;
    q.request_id = 0;
    assert_acquire_fault(&q, "request_id");
}

TEST(an_invalid_session_id_is_an_unknown_session)
{
    Fencelock__V1__AcquireRequest q = good_acquire();
    struct reading r;

    q.session_id = (char *)"s_nobody";
    reading_init(&r);
    assert_false(read_as(&r, FL_REQ_ACQUIRE, &q.base));
    assert_int_equal(r.outcome.status.code, FL_RPC_NOT_FOUND);
    assert_string_equal(r.outcome.status.reason, "SESSION_NOT_FOUND");
}

TEST(a_ttl_of_zero_is_refused_and_an_absent_one_is_ten_seconds)
{
    Fencelock__V1__SessionOptions options = FENCELOCK__V1__SESSION_OPTIONS__INIT;
    struct reading r;

    reading_init(&r);
    assert_true(read_options(&r, NULL));
    assert_int_equal(r.request.open.ttl_ms, FL_TTL_MS_DEFAULT);
    options.has_ttl_ms_case = FENCELOCK__V1__SESSION_OPTIONS__HAS_TTL_MS_TTL_MS;
    options.ttl_ms = 0;
    assert_false(read_options(&r, &options));
    assert_fault(&r, "ttl_ms");
    options.ttl_ms = FL_TTL_MS_MIN;
    options.has_lock_delay_ms_case =
        FENCELOCK__V1__SESSION_OPTIONS__HAS_LOCK_DELAY_MS_LOCK_DELAY_MS;
    options.lock_delay_ms = 0;
    assert_true(read_options(&r, &options));
    options.lock_delay_ms = FL_LOCK_DELAY_MS_MAX + 1;
    assert_false(read_options(&r, &options));
    assert_fault(&r, "lock_delay_ms");
}

TEST(tokens_of_zero_and_beyond_the_highest_are_refused)
{
    Fencelock__V1__ReleaseRequest q = FENCELOCK__V1__RELEASE_REQUEST__INIT;
    struct reading r;

    q.session_id = (char *)SESSION;
    q.name = (char *)"invoice/1";
    reading_init(&r);
    assert_false(read_as(&r, FL_REQ_RELEASE, &q.base));
    assert_fault(&r, "token");
    q.token = FL_TOKEN_MAX + 1;
    assert_false(read_as(&r, FL_REQ_RELEASE, &q.base));
    assert_fault(&r, "token");
    q.token = FL_TOKEN_MAX;
    assert_true(read_as(&r, FL_REQ_RELEASE, &q.base));
}

TEST(a_force_release_needs_a_reason)
{
    Fencelock__V1__ForceReleaseRequest q = FENCELOCK__V1__FORCE_RELEASE_REQUEST__INIT;
    struct reading r;

    q.name = (char *)"invoice/1";
    q.token = 5;
    reading_init(&r);
    assert_false(read_as(&r, FL_REQ_FORCE_RELEASE, &q.base));
    assert_fault(&r, "reason");
    q.reason = (char *)"stuck";
    assert_true(read_as(&r, FL_REQ_FORCE_RELEASE, &q.base));
}

/* --- Outcomes --- */

static const char *const code_names[] = {
    [FL_RPC_INVALID_ARGUMENT] = "INVALID_ARGUMENT",
    [FL_RPC_NOT_FOUND] = "NOT_FOUND",
    [FL_RPC_RESOURCE_EXHAUSTED] = "RESOURCE_EXHAUSTED",
    [FL_RPC_FAILED_PRECONDITION] = "FAILED_PRECONDITION",
    [FL_RPC_ABORTED] = "ABORTED",
    [FL_RPC_UNIMPLEMENTED] = "UNIMPLEMENTED",
    [FL_RPC_INTERNAL] = "INTERNAL",
    [FL_RPC_UNAVAILABLE] = "UNAVAILABLE",
    [FL_RPC_PERMISSION_DENIED] = "PERMISSION_DENIED",
    [FL_RPC_UNAUTHENTICATED] = "UNAUTHENTICATED",
};

static const struct {
    struct fl_reply reply;
    const char *reason; /* NULL: no error */
    enum fl_rpc_code code;
} outcomes[] = {
    {{.answer = FL_ANS_OK}, NULL, FL_RPC_OK},
    {{.answer = FL_ANS_GRANTED}, NULL, FL_RPC_OK},
    {{.answer = FL_ANS_HELD}, NULL, FL_RPC_OK},
    {{.answer = FL_ANS_TIMED_OUT}, NULL, FL_RPC_OK},
    {{.answer = FL_ANS_CANCELLED}, NULL, FL_RPC_OK},
    {{.answer = FL_ANS_NOT_WAITING}, NULL, FL_RPC_OK},
    {{.answer = FL_ANS_SESSION_NOT_FOUND}, "SESSION_NOT_FOUND", FL_RPC_NOT_FOUND},
    {{.answer = FL_ANS_STALE_TOKEN}, "STALE_TOKEN", FL_RPC_FAILED_PRECONDITION},
    {{.answer = FL_ANS_MODE_CONFLICT}, "MODE_CONFLICT", FL_RPC_FAILED_PRECONDITION},
    {{.answer = FL_ANS_LEASE_NOT_FOUND}, "LEASE_NOT_FOUND", FL_RPC_NOT_FOUND},
    {{.answer = FL_ANS_NOT_HOLDER}, "STALE_TOKEN", FL_RPC_FAILED_PRECONDITION},
    {{.request_type = FL_REQ_ACQUIRE, .answer = FL_ANS_SET_SPLIT, .acquire.split = {"why", 3}},
     "SET_SPLIT",
     FL_RPC_FAILED_PRECONDITION},
    {{.answer = FL_ANS_REQUEST_REUSED}, "REQUEST_REUSED", FL_RPC_FAILED_PRECONDITION},
    {{.answer = FL_ANS_ENDED}, "REQUEST_ENDED", FL_RPC_FAILED_PRECONDITION},
    {{.answer = FL_ANS_TOKENS_EXHAUSTED}, "TOKENS_EXHAUSTED", FL_RPC_RESOURCE_EXHAUSTED},
    {{.answer = FL_ANS_NAME_MOVING}, "NAME_MOVING", FL_RPC_UNAVAILABLE},
    {{.answer = FL_ANS_OLD_PLACEMENT}, "OLD_PLACEMENT", FL_RPC_FAILED_PRECONDITION},
    {{.answer = FL_ANS_OTHER_PLACEMENT}, "OTHER_PLACEMENT", FL_RPC_FAILED_PRECONDITION},
    {{.answer = FL_ANS_UNSAFE_PLACEMENT}, "UNSAFE_PLACEMENT", FL_RPC_FAILED_PRECONDITION},
    {{.status = FL_REPLY_WRONG_HOME}, "WRONG_HOME", FL_RPC_FAILED_PRECONDITION},
    {{.status = FL_REPLY_DENIED}, "PERMISSION_DENIED", FL_RPC_PERMISSION_DENIED},
    {{.status = FL_REPLY_UNAUTHENTICATED}, "CREDENTIAL_MISSING", FL_RPC_UNAUTHENTICATED},
    {{.answer = FL_ANS_QUEUED}, "INTERNAL", FL_RPC_INTERNAL},
    {{.status = FL_REPLY_NOT_LEADER}, "NO_LEADER", FL_RPC_UNAVAILABLE},
    {{.status = FL_REPLY_NOT_READY}, "NODE_STARTING", FL_RPC_UNAVAILABLE},
    {{.status = FL_REPLY_CHANGING}, "CHANGE_RUNNING", FL_RPC_UNAVAILABLE},
    {{.status = FL_REPLY_BUSY}, "BUSY", FL_RPC_RESOURCE_EXHAUSTED},
    {{.status = FL_REPLY_DISK_FULL}, "DISK_FULL", FL_RPC_RESOURCE_EXHAUSTED},
    {{.status = FL_REPLY_MEMORY_FULL}, "MEMORY_FULL", FL_RPC_RESOURCE_EXHAUSTED},
    {{.status = FL_REPLY_STATES_DIFFER}, "STATES_DIFFER", FL_RPC_RESOURCE_EXHAUSTED},
    {{.status = FL_REPLY_INVALID, .refusal.field = {"name", 4}, .refusal.text = {"is empty", 8}},
     "BAD_ARGUMENT",
     FL_RPC_INVALID_ARGUMENT},
};

static bool read_node(struct reading *r, uint64_t node_id, const char *address)
{
    Fencelock__V1__AddNodeRequest q = FENCELOCK__V1__ADD_NODE_REQUEST__INIT;

    q.node_id = node_id;
    q.address = (char *)address;
    reading_init(r);
    return read_as(r, FL_REQ_ADD_NODE, &q.base);
}

TEST(a_new_node_has_an_id_and_an_address_to_dial)
{
    static const char *const bad[] = {"",
                                      "host",
                                      "host:",
                                      ":3363",
                                      "host:0",
                                      "h:65536",
                                      "h:33x",
                                      "a,b:1",
                                      "a b:1",
                                      "h:1 ",
                                      "\n:1",
                                      "6=h:3363",
                                      "h:99999999999999999999"};
    struct reading r;

    assert_true(read_node(&r, 6, "10.0.0.6:3363"));
    assert_true(read_node(&r, 6, "[fd00::6]:3363"));
    for (size_t i = 0; i < FL_ARRAY_LEN(bad); i++) {
        assert_false(read_node(&r, 6, bad[i]));
        assert_fault(&r, "address");
    }
    assert_false(read_node(&r, 0, "h:1"));
    assert_fault(&r, "node_id");
}

TEST(every_answer_of_a_node_has_its_code_and_reason)
{
    for (size_t i = 0; i < FL_ARRAY_LEN(outcomes); i++) {
        struct fl_outcome outcome = {{.code = FL_RPC_OK}, "", ""};

        assert_int_equal(fl_outcome_of(&outcome, FL_ROUTED_REPLIED, &outcomes[i].reply),
                         outcomes[i].reason == NULL);
        assert_int_equal(outcome.status.code, outcomes[i].code);
        if (outcomes[i].reason != NULL)
            assert_string_equal(outcome.status.reason, outcomes[i].reason);
    }
}

TEST(retryable_errors_say_when_to_retry)
{
    struct fl_reply busy = {.status = FL_REPLY_BUSY, .refusal.retry_ms = 250};
    struct fl_outcome outcome;

    fl_outcome_of(&outcome, FL_ROUTED_REPLIED, &busy);
    assert_int_equal(outcome.status.retry_after_ms, 250);
    fl_outcome_of_error(&outcome, FL_E_BUSY);
    assert_true(outcome.status.retry_after_ms > 0);
}

/* C32, C75: the message contains the state, so that no query is needed. */
TEST(a_mode_conflict_names_the_present_mode)
{
    struct fl_reply shared = {.request_type = FL_REQ_ACQUIRE,
                              .answer = FL_ANS_MODE_CONFLICT,
                              .acquire.mode = FL_MODE_SHARED};
    struct fl_reply counted = {.request_type = FL_REQ_ACQUIRE,
                               .answer = FL_ANS_MODE_CONFLICT,
                               .acquire.mode = FL_MODE_COUNTED,
                               .acquire.limit = 17};
    struct fl_outcome outcome;

    fl_outcome_of(&outcome, FL_ROUTED_REPLIED, &shared);
    assert_non_null(strstr(outcome.status.message, "shared"));
    fl_outcome_of(&outcome, FL_ROUTED_REPLIED, &counted);
    assert_non_null(strstr(outcome.status.message, "17"));
    counted.acquire.details = FL_STR("\x7a\3gpu"); /* busy_name */
    fl_outcome_of(&outcome, FL_ROUTED_REPLIED, &counted);
    assert_non_null(strstr(outcome.status.message, "gpu: the name is in use as a counted lock"));
}

TEST(reasons_are_distinct_and_their_sentences_fit_a_trailer)
{
    for (int i = 0; i < FL_REASON_COUNT; i++) {
        assert_true(strlen(fl_reasons[i].sentence) < 500);
        for (int j = 0; j < i; j++)
            assert_string_not_equal(fl_reasons[i].name, fl_reasons[j].name);
    }
}

/* Users find the reasons in docs/reference/api.md. */
TEST(every_reason_is_documented_with_its_code)
{
    FILE *file = fopen(API_DOCUMENTATION, "r");
    static char text[65536];
    size_t len;

    assert_non_null(file);
    len = fread(text, 1, sizeof text - 1, file);
    fclose(file);
    text[len] = '\0';
    for (int i = 0; i < FL_REASON_COUNT; i++) {
        char row[128];

        snprintf(row, sizeof row, "| `%s` | %s |", fl_reasons[i].name,
                 code_names[fl_reasons[i].code]);
        if (strstr(text, row) == NULL)
            fail_msg("docs/reference/api.md lacks: %s", row);
    }
}

static const Fencelock__V1__AcquireResponse *
answer_acquire(struct fl_arena *arena, const struct fl_reply *reply, struct fl_acquire_call call)
{
    struct fl_buf out = FL_BUF_INIT;
    ProtobufCMessage *response;
    const char *field;

    fl_answer_acquire(&out, reply, &call);
    response = fl_wire_unpack(arena, &fencelock__v1__acquire_response__descriptor, out.data,
                              out.len, &field);
    fl_buf_deinit(&out);
    assert_non_null(response);
    return (const Fencelock__V1__AcquireResponse *)response;
}

TEST(a_grant_has_both_lease_fields_and_a_refusal_the_holder)
{
    struct fl_reply granted = {
        .answer = FL_ANS_GRANTED, .acquire.token = 9, .acquire.lease_ms = 10000};
    struct fl_reply held = {.answer = FL_ANS_HELD,
                            .acquire.holder.client = FL_STR("payouts"),
                            .acquire.holder.token = 8,
                            .acquire.holder.held_for_ms = 1500,
                            .acquire.mode = FL_MODE_EXCLUSIVE};
    const Fencelock__V1__AcquireResponse *response;
    struct fl_arena arena;

    fl_arena_init(&arena);
    response = answer_acquire(&arena, &granted, (struct fl_acquire_call){3, 1000000});
    assert_true(response->granted);
    assert_int_equal(response->token, 9);
    assert_int_equal(response->lease_ms, 10000);
    assert_int_equal(response->lease_until_ms, 1010000);
    assert_int_equal(response->request_id, 3);
    response = answer_acquire(&arena, &held, (struct fl_acquire_call){3, 1000000});
    assert_false(response->granted);
    assert_int_equal(response->cause, FENCELOCK__V1__CAUSE__TIMED_OUT);
    assert_string_equal(response->holder->client, "payouts");
    assert_int_equal(response->holder->token, 8);
    assert_int_equal(response->holder->held_for_ms, 1500);
    assert_int_equal(response->holder->fast_token, 0);
    response = answer_acquire(&arena, &held, (struct fl_acquire_call){.wants_fast_token = true});
    assert_int_equal(response->holder->token, 8);
    assert_int_equal(response->holder->fast_token, 8);
    fl_arena_deinit(&arena);
}

TEST(a_grant_keeps_the_fields_of_the_node_and_adds_the_earlier_wait)
{
    Fencelock__V1__AcquireResponse details = FENCELOCK__V1__ACQUIRE_RESPONSE__INIT;
    struct fl_reply granted = {.answer = FL_ANS_GRANTED, .index = 77, .acquire.token = 9};
    const Fencelock__V1__AcquireResponse *response;
    struct fl_arena arena;

    fl_arena_init(&arena);
    details.lease_id = (char *)SESSION;
    details.waited_ms = 200;
    granted.acquire.details = fl_wire_packed(&arena, &details.base);
    response = answer_acquire(&arena, &granted, (struct fl_acquire_call){0});
    assert_string_equal(response->lease_id, SESSION);
    assert_int_equal(response->log_index, 77);
    assert_int_equal(response->waited_ms, 200);
    response = answer_acquire(&arena, &granted, (struct fl_acquire_call){.waited_ms = 30});
    assert_int_equal(response->waited_ms, 230);
    fl_arena_deinit(&arena);
}

TEST(a_grant_has_its_token_in_the_field_of_its_tier)
{
    static const struct {
        enum fl_request_tier tier;
        bool wants_fast_token;
        uint64_t token, fast_token;
    } cases[] = {
        {FL_TIER_STRICT, false, 9, 0}, {FL_TIER_STRICT, true, 9, 9}, {FL_TIER_FAST, false, 0, 9}};
    struct fl_arena arena;

    fl_arena_init(&arena);
    for (size_t i = 0; i < FL_ARRAY_LEN(cases); i++) {
        struct fl_reply granted = {
            .answer = FL_ANS_GRANTED, .tier = cases[i].tier, .acquire.token = 9};
        struct fl_acquire_call call = {.wants_fast_token = cases[i].wants_fast_token};
        const Fencelock__V1__AcquireResponse *response = answer_acquire(&arena, &granted, call);

        assert_int_equal(response->token, cases[i].token);
        assert_int_equal(response->fast_token, cases[i].fast_token);
        assert_int_equal(response->has_fast_token_case != 0, cases[i].fast_token != 0);
        assert_int_equal(response->tier == FENCELOCK__V1__TIER__FAST,
                         cases[i].tier == FL_TIER_FAST);
    }
    fl_arena_deinit(&arena);
}

/* Around the lengths that need one, two and three bytes. */
TEST(a_nested_message_gets_its_length)
{
    static const size_t lengths[] = {0, 1, 127, 128, 16383, 16384};
    static char content[16384];

    for (size_t i = 0; i < sizeof content; i++)
        content[i] = (char)(i % 251);
    for (size_t i = 0; i < FL_ARRAY_LEN(lengths); i++) {
        struct fl_buf nested = FL_BUF_INIT, expected = FL_BUF_INIT;
        size_t begin = fl_wire_begin(&nested, 3);

        fl_buf_put(&nested, content, lengths[i]);
        fl_wire_end(&nested, begin);
        fl_wire_put_bytes(&expected, 3, (struct fl_str){content, lengths[i]});
        assert_true(fl_str_equal(fl_buf_str(&nested), fl_buf_str(&expected)));
        fl_buf_deinit(&nested);
        fl_buf_deinit(&expected);
    }
}

/* --- Page tokens, strings --- */

TEST(page_tokens_come_back_and_others_are_refused)
{
    static const char *const bad[] = {"a1", "b41", "aXY", "a4", "41"};
    char out[FL_NAME_MAX];
    struct fl_arena arena;
    struct fl_str last;

    fl_arena_init(&arena);
    assert_int_equal(fl_page_parse(fl_page_token(&arena, FL_STR("r\xc3\xa9/1")), out, &last),
                     FL_OK);
    assert_true(fl_str_equal(last, FL_STR("r\xc3\xa9/1")));
    assert_int_equal(fl_page_parse("", out, &last), FL_OK);
    assert_int_equal(last.len, 0);
    for (size_t i = 0; i < FL_ARRAY_LEN(bad); i++)
        assert_int_equal(fl_page_parse(bad[i], out, &last), FL_E_INVALID);
    fl_arena_deinit(&arena);
}

/* C30: a zero byte must not turn a name into another one. */
TEST(strings_with_zero_bytes_or_bad_utf8_are_refused_with_their_field)
{
    /* AcquireRequest: name (2) */
    static const uint8_t zero[] = {0x12, 3, 'a', 0, 'b'}, bad[] = {0x12, 2, 0xc3, 0x28},
                         good[] = {0x12, 1, 'a'}, cut[] = {0x12, 9, 'a'};
    /* CreateSessionRequest: options (1) { client (1) } */
    static const uint8_t nested[] = {0x0a, 4, 0x0a, 2, 'x', 0};
    const ProtobufCMessageDescriptor *acquire = &fencelock__v1__acquire_request__descriptor;
    struct fl_arena arena;
    const char *field;

    fl_arena_init(&arena);
    assert_null(fl_wire_unpack(&arena, acquire, zero, sizeof zero, &field));
    assert_string_equal(field, "name");
    assert_null(fl_wire_unpack(&arena, acquire, bad, sizeof bad, &field));
    assert_string_equal(field, "name");
    assert_null(fl_wire_unpack(&arena, &fencelock__v1__create_session_request__descriptor, nested,
                               sizeof nested, &field));
    assert_string_equal(field, "client");
    assert_null(fl_wire_unpack(&arena, acquire, cut, sizeof cut, &field));
    assert_null(field);
    assert_non_null(fl_wire_unpack(&arena, acquire, good, sizeof good, &field));
    fl_arena_deinit(&arena);
}

/* --- Rate limits --- */

static uint32_t per_s;

static uint32_t take_one(struct fl_rates *rates, uint64_t now_ms, enum fl_rate_kind kind,
                         struct fl_str who)
{
    struct fl_charge charge = {0};
    uint32_t retry_ms = fl_rates_take(rates, now_ms, kind, who, per_s, 1, &charge);

    fl_charge_deinit(&charge);
    return retry_ms;
}

TEST(a_rate_limit_allows_a_burst_then_says_when_to_retry)
{
    static const uint64_t key[2] = {1, 2};
    struct fl_rates *rates = fl_rates_new(key);
    uint32_t retry_ms = 0;
    uint64_t now_ms = 5000;

    per_s = 10;
    for (unsigned i = 0; i < 10 * FL_RATES_BURST_S; i++)
        assert_int_equal(take_one(rates, now_ms, FL_RATE_CLIENT, FL_STR("a")), 0);
    retry_ms = take_one(rates, now_ms, FL_RATE_CLIENT, FL_STR("a"));
    assert_int_equal(retry_ms, 100);
    assert_int_equal(take_one(rates, now_ms, FL_RATE_CLIENT, FL_STR("b")), 0);
    assert_int_equal(take_one(rates, now_ms, FL_RATE_NAME, FL_STR("a")), 0);
    now_ms += retry_ms;
    assert_int_equal(take_one(rates, now_ms, FL_RATE_CLIENT, FL_STR("a")), 0);
    assert_int_not_equal(take_one(rates, now_ms, FL_RATE_CLIENT, FL_STR("a")), 0);
    fl_rates_free(rates);
}

TEST(a_late_refund_does_not_raise_the_burst)
{
    static const uint64_t key[2] = {1, 2};
    struct fl_rates *rates = fl_rates_new(key);
    struct fl_charge charge = {0};
    unsigned n = 1;

    per_s = 1;
    assert_int_equal(fl_rates_take(rates, 0, FL_RATE_CLIENT, FL_STR("a"), per_s, 10, &charge), 0);
    assert_int_equal(take_one(rates, 60000, FL_RATE_CLIENT, FL_STR("a")), 0);
    fl_rates_refund(rates, &charge);
    while (take_one(rates, 60000, FL_RATE_CLIENT, FL_STR("a")) == 0)
        n++;
    assert_int_equal(n, 1 + FL_RATES_BURST_S);
    fl_rates_free(rates);
}

TEST(buckets_of_many_clients_have_limited_memory)
{
    static const uint64_t key[2] = {1, 2};
    struct fl_rates *rates = fl_rates_new(key);

    per_s = 1;
    for (unsigned i = 0; i < FL_RATES_BURST_S; i++)
        take_one(rates, 1, FL_RATE_NAME, FL_STR("first"));
    assert_int_not_equal(take_one(rates, 1, FL_RATE_NAME, FL_STR("first")), 0);
    for (uint32_t i = 0; i < FL_RATES_BUCKETS_MAX; i++)
        take_one(rates, 1, FL_RATE_NAME, (struct fl_str){(char *)&i, sizeof i});
    /* It made room. */
    assert_int_equal(take_one(rates, 1, FL_RATE_NAME, FL_STR("first")), 0);
    fl_rates_free(rates);
}

SEEDED_BUGS(FL_BUG_GATEWAY_ZERO_MEANS_ABSENT, FL_BUG_GATEWAY_NAME_ENDS_AT_ZERO_BYTE)
