/* A channel against a server that the test plays frame by frame. Each action of a caller must reach
 * the wire without other traffic, and each end must say whether the server may have acted. */
#include "../test.h"

#include <nghttp2/nghttp2.h>
#include <string.h>

#include "../net/stepped_loop.h"
#include "base/error.h"
#include "rpc/channel.h"

/* As in rpc/channel.c. */
#define REPLAYS_MAX   8
#define STREAM_WINDOW (256 * 1024)

#define DEADLINE_MS  3000
#define FRAME_BYTES  16384
#define PREFIX_BYTES 5

/* HPACK without compression. */
#define RESPONSE "\210\000\014content-type\020application/grpc"
#define SUCCESS  "\000\013grpc-status\0010"

static struct fl_rpc_channel *channel;
static struct fl_rpc_client_call *call; /* NULL: ended */
static struct {
    enum fl_rpc_code code;
    bool was_sent;
    unsigned messages, signs_of_life;
} seen;

/* --- The server --- */

static struct {
    uint8_t type, flags, stream, data[FRAME_BYTES];
    size_t len;
} frame;               /* the last that was read */
static uint8_t stream; /* of the call */

static void send_frame(uint8_t type, uint8_t flags, uint8_t id, const void *data, size_t len)
{
    peer_write((uint8_t[]){0, (uint8_t)(len >> 8), (uint8_t)len, type, flags, 0, 0, 0, id}, 9);
    peer_write(data, len);
}

#define SEND_HEADERS(id, flags, text)                                                              \
    send_frame(NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS | (flags), id, text, sizeof(text) - 1)

static void send_reset(uint8_t error)
{
    send_frame(NGHTTP2_RST_STREAM, 0, stream, (uint8_t[]){0, 0, 0, error}, 4);
}

static void send_goaway(uint8_t last_stream)
{
    send_frame(NGHTTP2_GOAWAY, 0, 0, (uint8_t[8]){0, 0, 0, last_stream}, 8);
}

/* Answers health checks, the only empty messages. False: the connection has ended. */
static bool read_frame(void)
{
    uint8_t head[9];

    if (peer_read(head, sizeof head) != sizeof head)
        return false;
    frame.len = (size_t)head[1] << 8 | head[2];
    frame.type = head[3];
    frame.flags = head[4];
    frame.stream = head[8];
    assert_int_equal(peer_read(frame.data, frame.len), frame.len);
    if (frame.type == NGHTTP2_DATA && frame.len == PREFIX_BYTES)
        SEND_HEADERS(frame.stream, NGHTTP2_FLAG_END_STREAM, RESPONSE SUCCESS);
    return true;
}

static void expect_frame(uint8_t type)
{
    do
        assert_true(read_frame());
    while (frame.type != type);
}

static void expect_message(uint8_t byte)
{
    do
        expect_frame(NGHTTP2_DATA);
    while (frame.len == PREFIX_BYTES);
    assert_int_equal(frame.len, PREFIX_BYTES + 1);
    assert_int_equal(frame.data[PREFIX_BYTES], byte);
    stream = frame.stream;
}

static void expect_disconnect(void)
{
    while (read_frame())
        assert_int_not_equal(frame.type, NGHTTP2_HEADERS);
}

/* Afterwards the channel has nothing to send. Returns whether it has widened the call's window. */
static bool settle(void)
{
    bool has_credit = false;

    for (int i = 0; i < 2; i++) { /* the answer to a ping overtakes other frames */
        send_frame(NGHTTP2_PING, 0, 0, "12345678", 8);
        do {
            assert_true(read_frame());
            has_credit |= frame.type == NGHTTP2_WINDOW_UPDATE && frame.stream == stream;
        } while (frame.type != NGHTTP2_PING);
    }
    return has_credit;
}

static void accept_call(void)
{
    peer_accept();
    assert_int_equal(peer_read(frame.data, NGHTTP2_CLIENT_MAGIC_LEN), NGHTTP2_CLIENT_MAGIC_LEN);
    send_frame(NGHTTP2_SETTINGS, 0, 0, NULL, 0);
    send_frame(NGHTTP2_SETTINGS, NGHTTP2_FLAG_ACK, 0, NULL, 0);
    expect_message('a');
    settle();
}

/* --- The caller --- */

static void on_message(struct fl_rpc_client_call *c, void *ctx, const uint8_t *data, size_t len)
{
    (void)c, (void)ctx, (void)data, (void)len;
    seen.messages++;
}

static void on_alive(struct fl_rpc_client_call *c, void *ctx)
{
    (void)c, (void)ctx;
    seen.signs_of_life++;
}

static void on_done(struct fl_rpc_client_call *c, void *ctx, const struct fl_rpc_status *status,
                    bool was_sent)
{
    (void)c, (void)ctx;
    call = NULL;
    seen.code = status->code;
    seen.was_sent = was_sent;
}

static int say(uint8_t byte)
{
    return fl_rpc_client_call_send(call, memset(fl_rpc_message_new(1), byte, 1), 1);
}

static void start_call(void)
{
    static const struct fl_rpc_call_handler handler = {
        .on_message = on_message, .on_done = on_done, .on_alive = on_alive};

    memset(&seen, 0, sizeof seen);
    call = fl_rpc_channel_call(channel, "/t.T/Talk", DEADLINE_MS, true, &handler, NULL);
}

static void expect_end(enum fl_rpc_code code, bool was_sent)
{
    RUN_UNTIL(call == NULL);
    assert_int_equal(seen.code, code);
    assert_int_equal(seen.was_sent, was_sent);
}

/* Each test begins with a call whose first message has arrived. */
static void *set_up(void)
{
    const struct fl_rpc_channel_config config = {
        .endpoints = stepped.address, .backoff_min_ms = 1, .backoff_max_ms = 1};
    char why[256];

    stepped_begin();
    assert_int_equal(fl_rpc_channel_new(stepped.loop, &config, &channel, why), FL_OK);
    start_call();
    say('a');
    accept_call();
    return NULL;
}

static void tear_down(void *unused)
{
    (void)unused;
    fl_rpc_channel_free(channel);
    stepped_end();
}
FIXTURE(set_up, tear_down)

/* --- Actions on a quiet connection --- */

TEST(each_step_of_a_call_is_sent_at_once)
{
    say('b');
    expect_message('b');
    fl_rpc_client_call_half_close(call);
    expect_frame(NGHTTP2_DATA);
    assert_int_equal(frame.flags, NGHTTP2_FLAG_END_STREAM);
    assert_int_equal(say('c'), FL_E_CLOSED);
    fl_rpc_client_call_cancel(call);
    expect_end(FL_RPC_CANCELLED, true);
    expect_frame(NGHTTP2_RST_STREAM);
    start_call();
    expect_frame(NGHTTP2_HEADERS);
}

static void fill_window(void)
{
    static const uint8_t message[FRAME_BYTES] = {0, 0, 0, (FRAME_BYTES - PREFIX_BYTES) / 256,
                                                 (FRAME_BYTES - PREFIX_BYTES) % 256};

    seen.messages = 0;
    for (int i = 0; i < STREAM_WINDOW / FRAME_BYTES; i++)
        send_frame(NGHTTP2_DATA, 0, stream, message, sizeof message);
    RUN_UNTIL(seen.messages == STREAM_WINDOW / FRAME_BYTES);
}

TEST(a_pause_withholds_the_window_and_its_end_returns_it)
{
    SEND_HEADERS(stream, 0, RESPONSE);
    for (int i = 0; i < 2; i++) {
        fl_rpc_client_call_pause(call);
        fill_window();
        assert_false(settle());
        fl_rpc_client_call_resume(call);
        expect_frame(NGHTTP2_WINDOW_UPDATE);
        assert_memory_equal(frame.data, &(uint32_t){htonl(STREAM_WINDOW)}, 4);
    }
    fill_window();
    assert_true(settle());
}

TEST(a_probe_is_sent_at_once_and_reported_once)
{
    assert_int_equal(seen.signs_of_life, 1);
    fl_rpc_client_call_probe(call);
    expect_frame(NGHTTP2_DATA);
    RUN_UNTIL(seen.signs_of_life == 2);
    SEND_HEADERS(stream, 0, RESPONSE);
    settle();
    assert_int_equal(seen.signs_of_life, 2);
}

TEST(a_deadline_resets_the_stream)
{
    stepped_advance(DEADLINE_MS - 1);
    assert_non_null(call);
    settle();
    stepped_advance(1);
    expect_end(FL_RPC_DEADLINE_EXCEEDED, true);
    expect_frame(NGHTTP2_RST_STREAM);
}

TEST(a_connection_that_was_left_closes_after_its_last_call)
{
    assert_true(fl_rpc_client_call_leave_endpoint(call));
    assert_null(fl_rpc_channel_endpoint(channel));
    settle();
    SEND_HEADERS(stream, NGHTTP2_FLAG_END_STREAM, RESPONSE SUCCESS);
    expect_end(FL_RPC_OK, true);
    expect_disconnect();
}

TEST(a_call_can_return_the_channel_to_its_connection)
{
    fl_rpc_client_call_leave_endpoint(call);
    fl_rpc_client_call_return_to_endpoint(call);
    fl_rpc_client_call_cancel(call);
    start_call();
    expect_frame(NGHTTP2_HEADERS);
}

/* --- What the server may have processed --- */

static void accept_replay(void)
{
    expect_disconnect();
    stepped_advance(10);
    accept_call();
}

TEST(a_refused_call_is_repeated_a_few_times_and_counts_as_not_sent)
{
    for (int i = 0; i < REPLAYS_MAX; i++) {
        send_reset(NGHTTP2_REFUSED_STREAM);
        accept_replay();
    }
    send_reset(NGHTTP2_REFUSED_STREAM);
    expect_end(FL_RPC_UNAVAILABLE, false);
}

TEST(a_call_beyond_a_goaway_counts_as_not_sent)
{
    send_goaway(0);
    expect_disconnect();
    stepped_advance(DEADLINE_MS);
    expect_end(FL_RPC_DEADLINE_EXCEEDED, false);
}

TEST(a_repeated_call_counts_as_sent_again)
{
    send_goaway(0);
    accept_replay();
    peer_close();
    expect_end(FL_RPC_UNAVAILABLE, true);
}

TEST(a_refusal_after_a_response_has_begun_repeats_nothing)
{
    SEND_HEADERS(stream, 0, RESPONSE);
    send_reset(NGHTTP2_REFUSED_STREAM);
    expect_end(FL_RPC_UNAVAILABLE, true);
}

TEST(a_call_without_a_message_survives_its_connection)
{
    fl_rpc_client_call_cancel(call);
    start_call();
    expect_frame(NGHTTP2_HEADERS);
    peer_close();
    RUN_UNTIL(fl_rpc_channel_endpoint(channel) == NULL);
    stepped_advance(10);
    assert_non_null(call);
    say('a');
    accept_call();
}

TEST(half_a_message_is_no_success)
{
    SEND_HEADERS(stream, 0, RESPONSE);
    send_frame(NGHTTP2_DATA, 0, stream, (uint8_t[]){0, 0, 0, 0, 2, 'x'}, PREFIX_BYTES + 1);
    SEND_HEADERS(stream, NGHTTP2_FLAG_END_STREAM, SUCCESS);
    expect_end(FL_RPC_INTERNAL, true);
}

TEST(a_message_above_the_limit_resets_the_stream)
{
    SEND_HEADERS(stream, 0, RESPONSE);
    send_frame(NGHTTP2_DATA, 0, stream, (uint8_t[]){0, 0, 0x42, 0, 1}, PREFIX_BYTES);
    expect_end(FL_RPC_RESOURCE_EXHAUSTED, true);
    expect_frame(NGHTTP2_RST_STREAM);
}
