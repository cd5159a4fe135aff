#include "channel.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"

void channel_set_endpoints(struct channel *channel, struct fl_str endpoints)
{
    const char *at = endpoints.data, *end = at + endpoints.len;

    for (channel->n = 0; at < end; channel->n++) {
        const char *comma = memchr(at, ',', (size_t)(end - at));
        struct fl_str address = {at, (size_t)((comma != NULL ? comma : end) - at)};

        FL_REQUIRE(channel->n < CHANNEL_ENDPOINTS_MAX);
        channel->hosts[channel->n] = gateway_host_at(channel->net, address);
        FL_REQUIRE(channel->hosts[channel->n] != NULL);
        at += address.len + 1;
    }
    channel->at %= channel->n;
}

void channel_switch_endpoint(struct channel *channel)
{
    channel->at = (channel->at + 1) % channel->n;
}

void channel_leave_endpoint(struct channel_call *call)
{
    if (call->host == call->channel->hosts[call->channel->at])
        channel_switch_endpoint(call->channel);
}

/* --- Responses --- */

static void finish(struct channel_call *call, const struct fl_rpc_status *status)
{
    if (call->conn != NULL)
        conn_close(call->conn, call->channel->process);
    call->conn = NULL;
    alarm_set(&call->timeout, UINT64_MAX);
    if (call->on_done != NULL)
        call->on_done(call, status);
}

static void fail(struct channel_call *call, const char *why)
{
    finish(call, &(struct fl_rpc_status){.code = FL_RPC_UNAVAILABLE, .message = why});
}

static void on_timeout(void *ctx)
{
    struct channel_call *call = ctx;

    fail(call, call->host != NULL ? "no answer in time" : "connection refused");
}

static void check_cluster(struct channel_call *call)
{
    struct channel *channel = call->channel;

    if (channel->accepts_cluster == NULL || call->headers.cluster.n == 0)
        return;
    call->is_at_stranger = !channel->accepts_cluster(
        channel, &call->headers.cluster, call->reads_table ? 0 : call->headers.placement_version);
    if (call->is_at_stranger)
        channel_leave_endpoint(call);
}

static bool is_of_stranger(const struct channel_call *call, uint8_t word,
                           const struct fl_rpc_status *status)
{
    if (word == RPC_MESSAGE)
        return call->is_at_stranger && !call->reads_table;
    return call->is_at_stranger && status->code != FL_RPC_OK &&
           !fl_str_equal(fl_str_from(status->reason), FL_STR("WRONG_CLUSTER"));
}

static void hear(void *ctx, struct conn *conn, const void *data, size_t len)
{
    struct channel_call *call = ctx;
    const uint8_t *bytes = data;
    struct fl_rpc_status status = {0};

    if (conn != call->conn)
        return;
    if (data == NULL) {
        call->conn = NULL;
        fail(call, "the connection broke");
        return;
    }
    if (bytes[0] == RPC_HEADERS) {
        memcpy(&call->headers, bytes + 1, sizeof call->headers);
        call->has_new_headers = true;
        return;
    }
    if (bytes[0] == RPC_STATUS)
        FL_REQUIRE(gateway_host_read_status(bytes + 1, len - 1, &status));
    /* A cluster that cannot serve does not become the client's. */
    if (call->has_new_headers && status.code != FL_RPC_UNAVAILABLE)
        check_cluster(call);
    call->has_new_headers = false;
    if (conn != call->conn) /* the owner has cancelled it */
        return;
    if (is_of_stranger(call, bytes[0], &status))
        fail(call, "the endpoint belongs to another cluster");
    else if (bytes[0] == RPC_STATUS)
        finish(call, &status);
    else if (call->on_message != NULL)
        call->on_message(call, bytes + 1, len - 1);
}

/* --- Requests --- */

void channel_call_init(struct channel_call *call, struct channel *channel,
                       void (*on_message)(struct channel_call *, const uint8_t *, size_t),
                       void (*on_done)(struct channel_call *, const struct fl_rpc_status *))
{
    *call = (struct channel_call){.channel = channel, .on_message = on_message, .on_done = on_done};
    alarm_init(&call->timeout, channel->process, on_timeout, call);
}

/* No refusal comes through a cut: the call then waits like at a running gateway. */
static bool is_refused(const struct channel *channel, const struct gateway_host *host)
{
    return !host->process.is_up &&
           !channel->net->cut[host->process.number][channel->process->number];
}

void channel_open(struct channel_call *call, const char *path, uint32_t timeout_ms)
{
    struct channel *channel = call->channel;
    uint64_t now_ms = process_now_ms(channel->process), instance = 0;

    channel_cancel(call);
    call->headers = (struct gateway_host_headers){0};
    call->has_new_headers = call->is_at_stranger = false;
    for (unsigned i = 0; i < channel->n && is_refused(channel, channel->hosts[channel->at]); i++)
        channel_switch_endpoint(channel);
    call->host = channel->hosts[channel->at];
    if (is_refused(channel, call->host)) {
        call->host = NULL;
        alarm_set(&call->timeout, now_ms + 1);
        return;
    }
    if (channel->expected_cluster != NULL && !call->reads_table)
        instance = channel->expected_cluster(channel);
    call->conn =
        gateway_host_call_cluster(call->host, channel->process, hear, call, path, instance);
    if (timeout_ms != 0)
        alarm_set(&call->timeout, now_ms + timeout_ms);
}

void channel_say(struct channel_call *call, enum rpc_word word, const void *data, size_t len)
{
    if (call->conn != NULL)
        gateway_host_say(call->conn, call->channel->process, word, data, len);
}

void channel_unary(struct channel_call *call, const char *path, const ProtobufCMessage *request,
                   uint32_t timeout_ms)
{
    uint8_t *bytes = fl_xalloc(protobuf_c_message_get_packed_size(request) + 1);

    channel_open(call, path, timeout_ms);
    channel_say(call, RPC_MESSAGE, bytes, protobuf_c_message_pack(request, bytes));
    channel_say(call, RPC_HALF_CLOSE, NULL, 0);
    free(bytes);
}

void channel_cancel(struct channel_call *call)
{
    if (call->conn != NULL)
        conn_abort(call->conn, call->channel->process);
    call->conn = NULL;
    alarm_set(&call->timeout, UINT64_MAX);
}
