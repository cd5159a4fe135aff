/* Messages of clients, each a call or one more on the same stream, over our own client's channel:
 * protobuf to arguments, what the service makes of them, and its answers on the way back. */
#include "fuzz.h"

#include "base/alloc.h"
#include "base/error.h"
#include "messages.h"
#include "protocol/calls.h"
#include "rpc/channel.h"
#include "service.h"
#include "wires.h"

#define LOCK(name) "/fencelock.v1.LockService/" name

/* The first byte of a piece: which call, and whether the present call goes on. */
enum { GOES_ON = 0x80 };

/* By type; that of no call stands for the stream of sessions. */
static const char *path_of(unsigned type)
{
    const char *path = fl_calls[type % (FL_REQ_LAST + 1)].path;

    return path != NULL ? path : LOCK("OpenSession");
}

static struct fl_rpc_client_call *call; /* NULL: none is open */

static void on_message(struct fl_rpc_client_call *c, void *ctx, const uint8_t *data, size_t len)
{
    (void)c, (void)ctx, (void)data, (void)len;
}

static void on_done(struct fl_rpc_client_call *c, void *ctx, const struct fl_rpc_status *status,
                    bool was_sent)
{
    (void)ctx, (void)status, (void)was_sent;
    if (c == call)
        call = NULL;
}

static void say(struct fl_rpc_channel *channel, const uint8_t *piece, size_t len)
{
    static const struct fl_rpc_call_handler handler = {on_message, on_done};
    uint8_t *message;

    if (len == 0)
        return;
    if (call == NULL || (piece[0] & GOES_ON) == 0)
        call = fl_rpc_channel_call(channel, path_of(piece[0] % GOES_ON), 0, true, &handler, NULL);
    message = fl_rpc_message_new(len - 1);
    memcpy(message, piece + 1, len - 1);
    (void)fl_rpc_client_call_send(call, message, len - 1);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct fl_rpc_channel_config config = {.endpoints = "here:1"};
    struct fl_reader input = fl_reader_from(data, size);
    struct service *service = service_new();
    struct fl_rpc_channel *channel;
    const uint8_t *piece;
    char why[256];
    size_t len;

    call = NULL;
    FL_REQUIRE(fl_rpc_channel_new(service_loop(service), &config, &channel, why) == FL_OK);
    while (fuzz_piece(&input, &piece, &len)) {
        struct fl_conn *near;

        say(channel, piece, len);
        near = wires_answer();
        if (near != NULL)
            wires_join(near, service_dial_grpc(service));
        wires_settle();
        service_settle(service);
    }
    fl_rpc_channel_free(channel);
    service_free(service);
    return 0;
}

static void put_call(struct fl_buf *input, unsigned type_of_call,
                     const ProtobufCMessageDescriptor *type, unsigned choice)
{
    struct fl_buf piece = FL_BUF_INIT;

    fl_buf_put_u8(&piece, (uint8_t)type_of_call);
    messages_put(&piece, type, choice);
    fuzz_put_piece(input, piece.data, piece.len);
    fl_buf_deinit(&piece);
}

void fuzz_seeds(void)
{
    struct fl_buf input = FL_BUF_INIT;

    for (unsigned type = 1; type <= FL_REQ_LAST; type++) {
        if (fl_calls[type].path == NULL)
            continue;
        put_call(&input, type, fl_calls[type].request, 0);
        fuzz_seed_buf(&input);
    }
    for (unsigned choice = 0; choice < 8; choice++)
        put_call(&input, choice == 0 ? 0 : GOES_ON,
                 &fencelock__v1__open_session_request__descriptor, choice);
    fuzz_seed_buf(&input);
}
