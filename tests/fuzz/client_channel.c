/* Bytes from whoever answers where a gateway is expected, as our client's HTTP/2 takes them. */
#include "fuzz.h"

#include <nghttp2/nghttp2.h>

#include "base/alloc.h"
#include "base/error.h"
#include "rpc/channel.h"
#include "rpc/h2.h"
#include "wires.h"

static void on_message(struct fl_rpc_client_call *call, void *ctx, const uint8_t *data, size_t len)
{
    (void)call, (void)ctx, (void)data, (void)len;
}

static void on_done(struct fl_rpc_client_call *call, void *ctx, const struct fl_rpc_status *status,
                    bool was_sent)
{
    (void)call, (void)was_sent;
    FL_REQUIRE(status->code <= FL_RPC_UNAUTHENTICATED);
    ++*(unsigned *)ctx;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct fl_rpc_call_handler handler = {on_message, on_done};
    const struct fl_rpc_channel_config config = {.endpoints = "a:1,b:1"};
    struct fl_reader input = fl_reader_from(data, size);
    struct fl_loop *loop = fl_loop_new();
    struct fl_rpc_channel *channel;
    struct fl_conn *conn;
    const uint8_t *piece;
    unsigned n_done = 0;
    char why[256];
    size_t len;

    FL_REQUIRE(fl_rpc_channel_new(loop, &config, &channel, why) == FL_OK);
    for (int i = 0; i < 2; i++) {
        struct fl_rpc_client_call *call =
            fl_rpc_channel_call(channel, "/a.B/C", 0, i == 0, &handler, &n_done);

        (void)fl_rpc_client_call_send(call, fl_rpc_message_new(1), 1);
        fl_rpc_client_call_half_close(call);
    }
    conn = wires_answer();
    wires_settle();
    while (fuzz_piece(&input, &piece, &len))
        wires_feed(conn, piece, len);
    fl_rpc_channel_free(channel);
    FL_REQUIRE(n_done == 2);
    wires_cut();
    fl_loop_free(loop);
    return 0;
}

/* A server's settings, and its answers to the probe and to a call, as nghttp2 packs them. */
void fuzz_seeds(void)
{
    static const uint8_t settings[] = {0, 0, 0, 4, 0, 0, 0, 0, 0};
    const nghttp2_nv headers[] = {fl_h2_header(":status", "200", 3),
                                  fl_h2_header("content-type", "application/grpc", 16)};
    const nghttp2_nv trailers[] = {fl_h2_header("grpc-status", "14", 2),
                                   fl_h2_header("grpc-message", "not%20now", 9),
                                   fl_h2_header("fencelock-reason", "NO_LEADER", 9)};
    const nghttp2_nv success = fl_h2_header("grpc-status", "0", 1);
    const struct {
        const nghttp2_nv *headers;
        size_t n;
        uint8_t flags;
    } blocks[] = {
        {headers, FL_ARRAY_LEN(headers), NGHTTP2_FLAG_END_HEADERS},
        {trailers, FL_ARRAY_LEN(trailers), NGHTTP2_FLAG_END_HEADERS | NGHTTP2_FLAG_END_STREAM}};
    struct fl_buf input = FL_BUF_INIT;
    nghttp2_hd_deflater *deflater;

    FL_REQUIRE(nghttp2_hd_deflate_new(&deflater, 4096) == 0);
    fuzz_put_piece(&input, settings, sizeof settings);
    for (uint8_t stream = 1; stream <= 3; stream += 2) {
        const uint8_t data[] = {0, 0, 7, 0, 0, 0, 0, 0, stream, 0, 0, 0, 0, 2, 8, 1};

        for (size_t i = 0; i < FL_ARRAY_LEN(blocks); i++) {
            uint8_t frame[256] = {0, 0, 0, NGHTTP2_HEADERS, blocks[i].flags, 0, 0, 0, stream};
            bool is_probe_end = stream == 1 && i == 1;
            ssize_t n = nghttp2_hd_deflate_hd(deflater, frame + 9, sizeof frame - 9,
                                              is_probe_end ? &success : blocks[i].headers,
                                              is_probe_end ? 1 : blocks[i].n);

            FL_REQUIRE(n > 0 && n < 247);
            frame[2] = (uint8_t)n;
            fuzz_put_piece(&input, frame, (size_t)n + 9);
            if (i == 0)
                fuzz_put_piece(&input, data, sizeof data);
        }
    }
    nghttp2_hd_deflate_del(deflater);
    fuzz_seed_buf(&input);
}
