#include "../test.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/random.h"
#include "message_samples.h"

static struct fl_buf *begin(void)
{
    static struct fl_buf buf;

    return &buf;
}
FIXTURE(begin, fl_buf_deinit)

enum message_kind { REQUEST, REPLY, PUSH, KINDS };

static void encode_sample(const char *kind, unsigned number, struct fl_buf *buf)
{
    fl_buf_clear(buf);
    if (strcmp(kind, "request") == 0) {
        struct fl_request request = sample_request((enum fl_request_type)number);

        fl_request_encode(buf, &request);
    } else if (strcmp(kind, "push") == 0) {
        struct fl_push push = sample_push((enum fl_push_type)number);

        fl_push_encode(buf, &push);
    } else {
        struct fl_reply reply = strcmp(kind, "answer") == 0
                                    ? sample_reply((enum fl_request_type)number, FL_REPLY_ANSWER)
                                    : sample_reply(FL_REQ_ACQUIRE, (enum fl_reply_status)number);

        fl_reply_encode(buf, &reply);
    }
}

static void encode_again(const char *kind, const struct fl_buf *from, struct fl_buf *to)
{
    struct fl_request request;
    struct fl_reply reply;
    struct fl_push push;

    fl_buf_clear(to);
    if (strcmp(kind, "request") == 0) {
        assert_int_equal(fl_request_decode(from->data, from->len, &request), FL_OK);
        fl_request_encode(to, &request);
    } else if (strcmp(kind, "push") == 0) {
        assert_int_equal(fl_push_decode(from->data, from->len, &push), FL_OK);
        fl_push_encode(to, &push);
    } else {
        assert_int_equal(fl_reply_decode(from->data, from->len, &reply), FL_OK);
        fl_reply_encode(to, &reply);
        fl_reply_deinit(&reply);
    }
}

static void assert_hex(const struct fl_buf *buf, const char *expected)
{
    char hex[512] = "";

    assert_true(buf->len < sizeof hex / 2);
    for (size_t i = 0; i < buf->len; i++)
        snprintf(hex + 2 * i, 3, "%02x", buf->data[i]);
    assert_string_equal(hex, expected);
}

/* Returns the number of messages in the file. */
static unsigned check_golden(const char *path, struct fl_buf *buf)
{
    FILE *golden = fopen(path, "r");
    struct fl_buf again = FL_BUF_INIT;
    char line[600], kind[16], hex[512];
    unsigned number, n = 0;

    assert_non_null(golden);
    while (fgets(line, sizeof line, golden) != NULL) {
        if (line[0] == '#')
            continue;
        assert_int_equal(sscanf(line, "%15s %u %511s", kind, &number, hex), 3);
        encode_sample(kind, number, buf);
        assert_hex(buf, hex);
        encode_again(kind, buf, &again);
        assert_hex(&again, hex);
        n++;
    }
    fl_buf_deinit(&again);
    fclose(golden);
    return n;
}

/* Two releases must agree on these bytes: they change only with FL_HANDSHAKE_VERSION. */
TEST_WITH(each_message_has_its_released_bytes_and_arrives_as_sent, struct fl_buf *buf)
{
    assert_int_equal(check_golden(GOLDEN_DIRECTORY "/link-messages.hex", buf), 101);
    assert_int_equal(check_golden(GOLDEN_DIRECTORY "/link-messages-level-4.hex", buf), 1);
}

TEST_WITH(a_long_call_id_follows_the_bytes_of_level_5, struct fl_buf *buf)
{
    for (int is_cancel = 0; is_cancel <= 1; is_cancel++) {
        struct fl_request sent = sample_request(is_cancel ? FL_REQ_CANCEL : FL_REQ_ACQUIRE), got;
        fl_call_id *id = is_cancel ? &sent.cancel.call_id : &sent.acquire.call_id;

        *id = UINT64_C(0x0807060504030201);
        fl_buf_clear(buf);
        fl_request_encode(buf, &sent);
        assert_memory_equal(buf->data + buf->len - 8, "\1\2\3\4\5\6\7\10", 8);
        assert_int_equal(fl_request_decode(buf->data, buf->len, &got), FL_OK);
        assert_int_equal(is_cancel ? got.cancel.call_id : got.acquire.call_id, *id);
        buf->data[buf->len - 8]++; /* it contradicts the short form */
        assert_int_equal(fl_request_decode(buf->data, buf->len, &got), FL_E_MALFORMED);
    }
}

TEST_WITH(predecessors_are_sent_as_the_placement_of_no_cluster, struct fl_buf *buf)
{
    struct fl_push got;

    encode_sample("push", FL_PUSH_PREDECESSORS, buf);
    assert_hex(buf, "0b00082861207465787429");
    assert_int_equal(fl_push_decode(buf->data, buf->len, &got), FL_OK);
    assert_int_equal(got.type, FL_PUSH_PREDECESSORS);
    assert_true(fl_str_equal(got.predecessors.ids, FL_STR("(a text)")));
}

/* --- Hostile bytes --- */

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
    static const char *const names[] = {"request", "answer", "push"};
    struct fl_reply acquired = sample_reply(FL_REQ_ACQUIRE, FL_REPLY_ANSWER);

    encode_sample(names[kind], type, buf);
    if (kind != REPLY || type != FL_REQ_ACQUIRE)
        return;
    acquired.acquire.details.len = 0; /* optional: cut before it, the reply is one of level 1 */
    fl_buf_clear(buf);
    fl_reply_encode(buf, &acquired);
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
    const uint8_t later[] = {120, 0, 0};

    for (enum message_kind kind = REQUEST; kind < KINDS; kind++)
        assert_int_equal(decode(kind, later, sizeof later), FL_E_VERSION);
}

/* Values over a limit are still decoded, so that the node can name the field. */
TEST_WITH(values_out_of_range_are_decoded_and_checked_by_the_node, struct fl_buf *buf)
{
    char name[FL_NAME_MAX + 1];
    struct fl_request q = {.type = FL_REQ_ACQUIRE, .acquire.mode = (enum fl_mode)9}, got;

    memset(name, 'n', sizeof name);
    q.name = (struct fl_str){name, sizeof name};
    fl_request_encode(buf, &q);
    assert_int_equal(fl_request_decode(buf->data, buf->len, &got), FL_OK);
    assert_true(got.name.len == sizeof name && (int)got.acquire.mode == 9);
}
