#include "test.h"

#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/random.h"
#include "protocol/message.h"

static const struct fl_session_id SESSION = {0x0102030405060708u, 0x1112131415161718u};

/* All fields are set, to check that each type encodes its own. */
static struct fl_request full_request(enum fl_request_type type)
{
    return (struct fl_request){
        .type = type,
        .tag = 77,
        .identity = FL_STR("payments"),
        .session = SESSION,
        .request_id = UINT64_MAX,
        .name = FL_STR("invoice/INV-55102"),
        .token = FL_TOKEN_MAX,
        .mode = FL_MODE_COUNTED,
        .limit = FL_LIMIT_MAX,
        .wait_ms = UINT32_MAX,
        .terms.min_hold_ms = 600000,
        .ttl_ms = 10000,
        .lock_delay_ms = 15000,
        .abandon = true,
        .call_id = 0xfe01,
        .is_prefix = true,
        .from_index = 1234567,
        .client = FL_STR("payout-7"),
        .rules = FL_STR("(any bytes)"),
        .body = FL_STR("(a message)"),
    };
}

static struct fl_request travelled(enum fl_request_type type, struct fl_buf *buf)
{
    struct fl_request sent = full_request(type), got = {0};

    fl_request_encode(buf, &sent);
    assert_int_equal(fl_request_decode(buf->data, buf->len, &got), FL_OK);
    assert_int_equal(got.type, type);
    assert_int_equal(got.tag, 77);
    assert_true(fl_str_equal(got.identity, sent.identity));
    return got;
}

#define assert_str(s, text) assert_true(fl_str_equal((s), FL_STR(text)))

static struct fl_buf *begin(void)
{
    static struct fl_buf buf;

    return &buf;
}
FIXTURE(begin, fl_buf_deinit)

TEST_WITH(requests_about_sessions_arrive_as_sent, struct fl_buf *buf)
{
    struct fl_request q = travelled(FL_REQ_OPEN_SESSION, buf);

    assert_true(fl_session_id_equal(q.session, SESSION));
    assert_str(q.client, "payout-7");
    assert_int_equal(q.ttl_ms, 10000);
    assert_int_equal(q.lock_delay_ms, 15000);
    for (enum fl_request_type type = FL_REQ_RESUME_SESSION; type <= FL_REQ_AWAIT_SESSION_END;
         type++) {
        fl_buf_clear(buf);
        q = travelled(type, buf);
        assert_true(fl_session_id_equal(q.session, SESSION));
    }
}

TEST_WITH(requests_about_names_arrive_as_sent, struct fl_buf *buf)
{
    struct fl_request q = travelled(FL_REQ_ACQUIRE, buf);

    assert_true(fl_session_id_equal(q.session, SESSION));
    assert_true(q.request_id == UINT64_MAX && q.wait_ms == UINT32_MAX &&
                q.terms.min_hold_ms == 600000);
    assert_str(q.name, "invoice/INV-55102");
    assert_true(q.mode == FL_MODE_COUNTED && q.limit == FL_LIMIT_MAX && q.call_id == 0xfe01);
    fl_buf_clear(buf);
    q = travelled(FL_REQ_RELEASE, buf);
    assert_true(fl_session_id_equal(q.session, SESSION) && q.token == FL_TOKEN_MAX);
    assert_str(q.name, "invoice/INV-55102");
    fl_buf_clear(buf);
    q = travelled(FL_REQ_CANCEL, buf);
    assert_true(q.request_id == UINT64_MAX && q.abandon && q.call_id == 0xfe01);
    fl_buf_clear(buf);
    q = travelled(FL_REQ_WATCH, buf);
    assert_true(q.is_prefix && q.from_index == 1234567);
    fl_buf_clear(buf);
    q = travelled(FL_REQ_UNWATCH, buf);
    assert_true(q.request_id == UINT64_MAX);
}

TEST_WITH(other_requests_contain_their_message, struct fl_buf *buf)
{
    unsigned n = 0;

    for (enum fl_request_type type = 1; type <= FL_REQ_LAST; type++) {
        struct fl_request q;

        fl_buf_clear(buf);
        q = travelled(type, buf);
        assert_int_equal(q.body.len != 0, fl_request_has_body(type));
        n += q.body.len != 0;
    }
    assert_true(n > 10);
}

/* Two releases must agree on these bytes: they change only with FL_HANDSHAKE_VERSION. */
TEST_WITH(the_bytes_of_an_acquire_do_not_change, struct fl_buf *buf)
{
    static const uint8_t golden[] = {6, 77,  2,    'm',  'e',  8,    7,    6,    5,    4,    3,
                                     2, 1,   0x18, 0x17, 0x16, 0x15, 0x14, 0x13, 0x12, 0x11, 9,
                                     3, 'a', '/',  'b',  2,    0,    0x88, 0x27, 7,    0x01, 0xfe};
    struct fl_request q = {.type = FL_REQ_ACQUIRE,
                           .tag = 77,
                           .identity = FL_STR("me"),
                           .session = SESSION,
                           .request_id = 9,
                           .name = FL_STR("a/b"),
                           .mode = FL_MODE_SHARED,
                           .wait_ms = 5000,
                           .terms.min_hold_ms = 7,
                           .call_id = 0xfe01};

    fl_request_encode(buf, &q);
    assert_int_equal(buf->len, sizeof golden);
    assert_memory_equal(buf->data, golden, sizeof golden);
}

/* --- Replies --- */

static struct fl_reply_request two_requests[2] = {
    {{"x", 1}, 4, FL_MODE_EXCLUSIVE, 5, FL_TIER_STRICT},
    {{"yy", 2}, 10, FL_MODE_SHARED, 0, FL_TIER_STRICT},
};

static struct fl_reply full_reply(enum fl_request_type type, enum fl_reply_status status)
{
    struct fl_reply reply = {
        .tag = 300,
        .request_type = type,
        .status = status,
        .leader_id = 3,
        .term = 9,
        .field = FL_STR("ttl_ms"),
        .text = FL_STR("is too short"),
        .retry_ms = 250,
        .answer = FL_ANS_HELD,
        .index = 4242,
        .session = SESSION,
        .request_id = 8,
        .token = FL_TOKEN_MAX,
        .mode = FL_MODE_COUNTED,
        .limit = 4,
        .ttl_ms = 10000,
        .holder_client = FL_STR("bob"),
        .holder_token = 12,
        .holder_for_ms = 1300,
        .requests = two_requests,
        .n_requests = 2,
        .more = true,
        .body = FL_STR("(a message)"),
    };

    return reply;
}

static struct fl_reply arrived(enum fl_request_type type, enum fl_reply_status status,
                               struct fl_buf *buf)
{
    struct fl_reply sent = full_reply(type, status), got = {0};

    fl_buf_clear(buf);
    fl_reply_encode(buf, &sent);
    assert_int_equal(fl_reply_decode(buf->data, buf->len, &got), FL_OK);
    assert_int_equal(got.tag, 300);
    assert_int_equal(got.request_type, type);
    assert_int_equal(got.status, status);
    return got;
}

TEST_WITH(answers_to_an_acquire_carry_token_lease_and_holder, struct fl_buf *buf)
{
    struct fl_reply got = arrived(FL_REQ_ACQUIRE, FL_REPLY_ANSWER, buf);

    assert_int_equal(got.answer, FL_ANS_HELD);
    assert_int_equal(got.index, 4242);
    assert_true(fl_session_id_equal(got.session, SESSION));
    assert_true(got.request_id == 8 && got.token == FL_TOKEN_MAX && got.limit == 4);
    assert_true(got.mode == FL_MODE_COUNTED && got.ttl_ms == 10000);
    assert_str(got.holder_client, "bob");
    assert_true(got.holder_token == 12 && got.holder_for_ms == 1300);
    fl_reply_deinit(&got);
}

TEST_WITH(refusals_carry_what_to_do_next, struct fl_buf *buf)
{
    struct fl_reply got;

    got = arrived(FL_REQ_ACQUIRE, FL_REPLY_NOT_LEADER, buf);
    assert_true(got.leader_id == 3 && got.term == 9 && got.token == 0);
    got = arrived(FL_REQ_OPEN_SESSION, FL_REPLY_INVALID, buf);
    assert_str(got.field, "ttl_ms");
    assert_str(got.text, "is too short");
    got = arrived(FL_REQ_ACQUIRE, FL_REPLY_BUSY, buf);
    assert_int_equal(got.retry_ms, 250);
}

TEST_WITH(holds_and_waits_of_a_session_arrive_complete, struct fl_buf *buf)
{
    struct fl_reply got = arrived(FL_REQ_RESUME_SESSION, FL_REPLY_ANSWER, buf);

    assert_true(got.ttl_ms == 10000 && got.n_requests == 2 && got.more);
    assert_str(got.requests[0].name, "x");
    assert_true(got.requests[0].token == 5 && got.requests[0].request_id == 4);
    assert_str(got.requests[1].name, "yy");
    assert_true(got.requests[1].mode == FL_MODE_SHARED && got.requests[1].token == 0);
    fl_reply_deinit(&got);
    got = arrived(FL_REQ_STATUS, FL_REPLY_ANSWER, buf);
    assert_str(got.body, "(a message)");
    got = arrived(FL_REQ_PING, FL_REPLY_ANSWER, buf);
    assert_true(got.leader_id == 3 && got.term == 9);
}

/* --- Pushes --- */

TEST_WITH(pushes_arrive_as_sent, struct fl_buf *buf)
{
    struct fl_push sent = {.type = FL_PUSH_LOST,
                           .index = 6,
                           .session = SESSION,
                           .request_id = 7,
                           .name = FL_STR("x"),
                           .token = 8,
                           .cause = FL_CAUSE_FORCED,
                           .actor = FL_STR("ada"),
                           .reason = FL_STR("stuck"),
                           .tag = 9,
                           .client = FL_STR("ann"),
                           .mode = FL_MODE_SHARED,
                           .granted = true,
                           .present = true,
                           .waiters = 3,
                           .leader_id = 4,
                           .term = 5,
                           .text = FL_STR("too old")};
    struct fl_push got;

    fl_push_encode(buf, &sent);
    assert_int_equal(fl_push_decode(buf->data, buf->len, &got), FL_OK);
    assert_true(got.index == 6 && got.request_id == 7 && got.token == 8);
    assert_true(got.cause == FL_CAUSE_FORCED && fl_session_id_equal(got.session, SESSION));
    assert_str(got.actor, "ada");
    sent.type = FL_PUSH_WATCH;
    fl_buf_clear(buf);
    fl_push_encode(buf, &sent);
    assert_int_equal(fl_push_decode(buf->data, buf->len, &got), FL_OK);
    assert_true(got.tag == 9 && got.granted && got.present && got.mode == FL_MODE_SHARED);
    assert_str(got.client, "ann");
    sent.type = FL_PUSH_LEADER;
    fl_buf_clear(buf);
    fl_push_encode(buf, &sent);
    assert_int_equal(fl_push_decode(buf->data, buf->len, &got), FL_OK);
    assert_true(got.leader_id == 4 && got.term == 5 && got.tag == 0);
    sent.type = FL_PUSH_CONTENDED;
    fl_buf_clear(buf);
    fl_push_encode(buf, &sent);
    assert_int_equal(fl_push_decode(buf->data, buf->len, &got), FL_OK);
    assert_int_equal(got.waiters, 3);
}

/* --- Hostile bytes --- */

enum message_kind { REQUEST, REPLY, PUSH, KINDS };

/* Decodes from a copy of exactly `len` bytes, so that a sanitizer detects reads beyond it. */
static int decode(enum message_kind kind, const uint8_t *data, size_t len)
{
    uint8_t *copy = malloc(len + 1);
    struct fl_request request;
    struct fl_reply reply;
    struct fl_push push;
    int result = FL_E_INTERNAL;

    memcpy(copy, data, len);
    if (kind == REQUEST)
        result = fl_request_decode(copy, len, &request);
    else if (kind == PUSH)
        result = fl_push_decode(copy, len, &push);
    else if ((result = fl_reply_decode(copy, len, &reply)) == FL_OK)
        fl_reply_deinit(&reply);
    free(copy);
    return result;
}

static void sample(enum message_kind kind, unsigned type, struct fl_buf *buf)
{
    struct fl_request request = full_request((enum fl_request_type)type);
    struct fl_reply reply = full_reply((enum fl_request_type)type, FL_REPLY_ANSWER);
    struct fl_push push = {.type = (enum fl_push_type)type, .name = FL_STR("x"), .token = 9};

    if (type == FL_REQ_ACQUIRE)
        reply.body.len = 0; /* optional: cut before it, the reply is one of level 1 */
    fl_buf_clear(buf);
    if (kind == REQUEST)
        fl_request_encode(buf, &request);
    else if (kind == REPLY)
        fl_reply_encode(buf, &reply);
    else
        fl_push_encode(buf, &push);
}

static unsigned types_of(enum message_kind kind)
{
    return kind == PUSH ? (unsigned)FL_PUSH_LAST : (unsigned)FL_REQ_LAST;
}

TEST_WITH(a_cut_or_padded_message_is_malformed, struct fl_buf *buf)
{
    for (enum message_kind kind = REQUEST; kind < KINDS; kind++) {
        for (unsigned type = 1; type <= types_of(kind); type++) {
            sample(kind, type, buf);
            for (size_t len = 0; len < buf->len; len++)
                assert_int_equal(decode(kind, buf->data, len), FL_E_MALFORMED);
            fl_buf_put_u8(buf, 0);
            assert_int_equal(decode(kind, buf->data, buf->len), FL_E_MALFORMED);
        }
    }
}

/* Any flip gives another message or an error, never a read outside or a large allocation. */
TEST_WITH(flipped_and_random_bytes_do_no_harm, struct fl_buf *buf)
{
    struct fl_random random;
    uint8_t noise[64];
    int refused = 0;

    for (enum message_kind kind = REQUEST; kind < KINDS; kind++) {
        for (unsigned type = 1; type <= types_of(kind); type++) {
            sample(kind, type, buf);
            for (size_t bit = 0; bit < buf->len * 8; bit++) {
                buf->data[bit / 8] ^= (uint8_t)(1u << (bit % 8));
                refused += decode(kind, buf->data, buf->len) != FL_OK;
                buf->data[bit / 8] ^= (uint8_t)(1u << (bit % 8));
            }
        }
    }
    assert_true(refused > 0);
    fl_random_init(&random, 3);
    for (int i = 0; i < 100000; i++) {
        size_t len = fl_random_below(&random, sizeof noise);

        for (size_t at = 0; at < len; at++)
            noise[at] = (uint8_t)fl_random_below(&random, i % 2 ? 256 : 20);
        decode((enum message_kind)(i % KINDS), noise, len);
    }
}

TEST(types_of_a_later_release_are_detected)
{
    const uint8_t later[] = {60, 0, 0};

    for (enum message_kind kind = REQUEST; kind < KINDS; kind++)
        assert_int_equal(decode(kind, later, sizeof later), FL_E_VERSION);
}

/* Values over a limit are still decoded, so that the node can name the field. */
TEST_WITH(values_out_of_range_are_decoded_and_checked_by_the_node, struct fl_buf *buf)
{
    char name[FL_NAME_MAX + 1];
    struct fl_request q = {.type = FL_REQ_ACQUIRE, .mode = (enum fl_mode)9}, got;

    memset(name, 'n', sizeof name);
    q.name = (struct fl_str){name, sizeof name};
    fl_request_encode(buf, &q);
    assert_int_equal(fl_request_decode(buf->data, buf->len, &got), FL_OK);
    assert_true(got.name.len == sizeof name && (int)got.mode == 9);
}
