/* The functions of rpc/channel.h on the simulated network. Each call has a connection of its own,
 * to the endpoint that the channel is connected with. */
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "base/hash.h"
#include "fake_system.h"
#include "gateway_host.h"
#include "rpc/channel.h"

#define ENDPOINTS_MAX      16
#define CONNECT_TIMEOUT_MS 2000
#define BACKOFF_MS_MAX     400

struct fl_rpc_channel {
    struct fl_loop *loop;
    struct fl_rpc_channel_config config;
    struct gateway_host *hosts[ENDPOINTS_MAX];
    unsigned n, at, n_failed;
    struct gateway_host *connected;     /* NULL: none */
    uint64_t life;                      /* of that process */
    uint64_t connection, n_connections; /* numbers them */
    struct fl_timer dial;
    enum { DIAL_NONE, DIAL_DUE, DIAL_UNANSWERED } dialling;
    struct fl_list calls;
    bool is_freed;
};

struct fl_rpc_client_call {
    struct fl_rpc_channel *channel;
    struct fl_list link;
    const char *path;
    const struct fl_rpc_call_handler *handler;
    void *ctx;
    struct gateway_host *host; /* NULL: it waits for a connection */
    struct conn *conn;         /* NULL: none */
    uint64_t connection;
    struct fl_buf unsent; /* a word, and its data as a string */
    struct fl_timer deadline, probe;
    struct gateway_host_headers headers;
    bool waits_for_ready, has_new_headers, is_at_stranger, is_probed;
    bool holds_back; /* `unsent`, until the server has answered: see `probes_first` */
};

static struct process *process_of(const struct fl_rpc_channel *channel)
{
    return channel->loop->process;
}

static void report_state(const struct fl_rpc_channel *channel, int error,
                         const struct gateway_host *host, const char *why)
{
    if (channel->config.on_state != NULL)
        channel->config.on_state(channel->config.ctx, error, host->address, why);
}

/* --- The end of calls --- */

/* A process that has died sends nothing. */
static bool is_connected(const struct fl_rpc_client_call *call)
{
    return call->conn != NULL && process_of(call->channel)->is_up;
}

static void finish(struct fl_rpc_client_call *call, const struct fl_rpc_status *status)
{
    fl_list_remove(&call->link);
    fl_timer_clear(call->channel->loop, &call->deadline);
    fl_timer_clear(call->channel->loop, &call->probe);
    if (is_connected(call))
        conn_close(call->conn, process_of(call->channel));
    call->handler->on_done(call, call->ctx, status, call->host != NULL);
    fl_buf_deinit(&call->unsent);
    free(call);
}

/* Data on its way is lost. */
static void fail(struct fl_rpc_client_call *call, enum fl_rpc_code code, const char *why)
{
    if (is_connected(call))
        conn_abort(call->conn, process_of(call->channel));
    call->conn = NULL;
    finish(call, &(struct fl_rpc_status){.code = code, .message = why});
}

static void fail_calls(struct fl_rpc_channel *channel,
                       bool (*is_chosen)(const struct fl_rpc_client_call *), enum fl_rpc_code code,
                       const char *why)
{
    struct fl_list chosen, *at;

    fl_list_init(&chosen);
    FL_LIST_EACH(link, &channel->calls)
    {
        if (is_chosen == NULL || is_chosen(FL_CONTAINER_OF(link, struct fl_rpc_client_call, link)))
            fl_list_move(&chosen, link);
    }
    while ((at = fl_list_first(&chosen)) != NULL) /* a handler may cancel other calls */
        fail(FL_CONTAINER_OF(at, struct fl_rpc_client_call, link), code, why);
}

static void on_deadline(struct fl_timer *timer, uint64_t now_ms)
{
    (void)now_ms;
    fail(FL_CONTAINER_OF(timer, struct fl_rpc_client_call, deadline), FL_RPC_DEADLINE_EXCEEDED,
         "no answer in time");
}

void fl_rpc_client_call_cancel(struct fl_rpc_client_call *call)
{
    if (is_connected(call))
        gateway_host_say(call->conn, process_of(call->channel), RPC_RESET, NULL, 0);
    finish(call, &(struct fl_rpc_status){.code = FL_RPC_CANCELLED, .message = "cancelled"});
}

/* --- Probes: only of calls with `probe_ms` --- */

static void probe_later(struct fl_rpc_client_call *call)
{
    struct fl_loop *loop = call->channel->loop;

    call->is_probed = false;
    (void)fl_timer_set(loop, &call->probe, fl_loop_now_ms(loop) + call->handler->probe_ms);
}

static void on_probe_due(struct fl_timer *timer, uint64_t now_ms)
{
    struct fl_rpc_client_call *call = FL_CONTAINER_OF(timer, struct fl_rpc_client_call, probe);

    if (call->is_probed) {
        fl_rpc_client_call_leave_endpoint(call);
        fail(call, FL_RPC_UNAVAILABLE, "the server does not answer");
        return;
    }
    call->is_probed = true;
    fl_rpc_client_call_probe(call);
    (void)fl_timer_set(call->channel->loop, timer, now_ms + CONNECT_TIMEOUT_MS);
}

/* --- Responses --- */

static void send_unsent(struct fl_rpc_client_call *call);

static void check_cluster(struct fl_rpc_client_call *call)
{
    const struct fl_rpc_channel_config *config = &call->channel->config;
    uint64_t version = call->handler->reads_table ? 0 : call->headers.placement_version;

    if (config->accepts_cluster == NULL || call->headers.cluster.n == 0)
        return;
    call->is_at_stranger = !config->accepts_cluster(config->ctx, &call->headers.cluster, version);
    if (call->is_at_stranger)
        fl_rpc_client_call_leave_endpoint(call);
}

static bool is_of_stranger(const struct fl_rpc_client_call *call, uint8_t word,
                           const struct fl_rpc_status *status)
{
    if (word == RPC_MESSAGE)
        return call->is_at_stranger && !call->handler->reads_table;
    return call->is_at_stranger && status->code != FL_RPC_OK &&
           !fl_str_equal(fl_str_from(status->reason), FL_STR("WRONG_CLUSTER"));
}

static void hear(void *ctx, struct conn *conn, const void *data, size_t len)
{
    struct fl_rpc_client_call *call = ctx;
    const uint8_t *bytes = data;
    struct fl_rpc_status status = {0};

    (void)conn;
    fake_system_enter(process_of(call->channel));
    if (data == NULL) {
        call->conn = NULL;
        report_state(call->channel, FL_E_UNREACHABLE, call->host, "the connection broke");
        fail(call, FL_RPC_UNAVAILABLE, "the connection broke");
        return;
    }
    if (bytes[0] == RPC_PROBE) {
        if (call->holds_back)
            send_unsent(call);
        if (call->is_probed)
            probe_later(call);
        else
            call->handler->on_alive(call, call->ctx);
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
    if (is_of_stranger(call, bytes[0], &status))
        fail(call, FL_RPC_UNAVAILABLE, "the endpoint belongs to another cluster");
    else if (bytes[0] == RPC_STATUS)
        finish(call, &status);
    else
        call->handler->on_message(call, call->ctx, bytes + 1, len - 1);
}

/* --- Requests --- */

static void send_unsent(struct fl_rpc_client_call *call)
{
    struct fl_reader unsent = fl_reader_from(call->unsent.data, call->unsent.len);

    call->holds_back = false;
    while (fl_reader_left(&unsent) != 0) {
        enum rpc_word word = fl_reader_u8(&unsent);
        struct fl_str data = fl_reader_str(&unsent, SIZE_MAX);

        gateway_host_say(call->conn, process_of(call->channel), word, data.data, data.len);
    }
}

static void start_call(struct fl_rpc_client_call *call)
{
    struct fl_rpc_channel *channel = call->channel;
    uint64_t instance = channel->config.expected_cluster != NULL && !call->handler->reads_table
                            ? channel->config.expected_cluster(channel->config.ctx)
                            : 0;

    call->host = channel->connected;
    call->connection = channel->connection;
    call->conn = gateway_host_call_cluster(call->host, process_of(channel), hear, call, call->path,
                                           instance);
    if (call->handler->probe_ms != 0)
        probe_later(call);
    if (call->handler->probes_first) {
        fl_rpc_client_call_probe(call);
        call->holds_back = true;
    } else {
        send_unsent(call);
    }
}

static void say(struct fl_rpc_client_call *call, enum rpc_word word, const void *data, size_t len)
{
    if (call->conn != NULL && !call->holds_back) {
        gateway_host_say(call->conn, process_of(call->channel), word, data, len);
        return;
    }
    fl_buf_put_u8(&call->unsent, (uint8_t)word);
    fl_buf_put_str(&call->unsent, (struct fl_str){data, len});
}

int fl_rpc_client_call_send(struct fl_rpc_client_call *call, uint8_t *message, size_t len)
{
    say(call, RPC_MESSAGE, message, len);
    fl_rpc_message_free(message);
    return FL_OK;
}

void fl_rpc_client_call_half_close(struct fl_rpc_client_call *call)
{
    say(call, RPC_HALF_CLOSE, "", 0);
}

void fl_rpc_client_call_probe(struct fl_rpc_client_call *call)
{
    say(call, RPC_PROBE, "", 0);
}

/* --- Connections --- */

static void dial_in(struct fl_rpc_channel *channel, uint64_t ms)
{
    channel->dialling = DIAL_DUE;
    (void)fl_timer_set(channel->loop, &channel->dial, fl_loop_now_ms(channel->loop) + ms);
}

static bool is_unsent(const struct fl_rpc_client_call *call)
{
    return call->host == NULL;
}

static bool is_sent(const struct fl_rpc_client_call *call)
{
    return !is_unsent(call);
}

static bool needs_connection_now(const struct fl_rpc_client_call *call)
{
    return is_unsent(call) && !call->waits_for_ready;
}

static void dial_next(struct fl_rpc_channel *channel, const struct gateway_host *host,
                      const char *why)
{
    bool has_tried_all = ++channel->n_failed % channel->n == 0;

    channel->at = (channel->at + 1) % channel->n;
    dial_in(channel, has_tried_all ? timeline_between(host->process.time, 50, BACKOFF_MS_MAX) : 1);
    report_state(channel, FL_E_UNREACHABLE, host, why);
    if (has_tried_all)
        fail_calls(channel, needs_connection_now, FL_RPC_UNAVAILABLE, why);
}

static bool has_unsent_calls(const struct fl_rpc_channel *channel)
{
    FL_LIST_EACH(link, &channel->calls)
    {
        if (is_unsent(FL_CONTAINER_OF(link, struct fl_rpc_client_call, link)))
            return true;
    }
    return false;
}

static void connect_to(struct fl_rpc_channel *channel, struct gateway_host *host,
                       uint64_t connection)
{
    channel->connection = connection;
    channel->connected = host;
    channel->life = host->process.life;
    channel->n_failed = 0;
    FL_LIST_EACH(link, &channel->calls)
    {
        if (is_unsent(FL_CONTAINER_OF(link, struct fl_rpc_client_call, link)))
            start_call(FL_CONTAINER_OF(link, struct fl_rpc_client_call, link));
    }
    report_state(channel, FL_OK, host, "");
}

static void on_dial(struct fl_timer *timer, uint64_t now_ms)
{
    struct fl_rpc_channel *channel = FL_CONTAINER_OF(timer, struct fl_rpc_channel, dial);
    struct gateway_host *host = channel->hosts[channel->at];
    unsigned ours = process_of(channel)->number, theirs = host->process.number;
    unsigned timeout_ms = channel->config.connect_timeout_ms;
    bool is_overdue = channel->dialling == DIAL_UNANSWERED;

    (void)now_ms;
    channel->dialling = DIAL_NONE;
    if (!is_overdue && !has_unsent_calls(channel))
        return;
    if (is_overdue) {
        dial_next(channel, host, "no answer");
    } else if (host->net->cut[ours][theirs] || host->net->cut[theirs][ours]) {
        dial_in(channel, timeout_ms != 0 ? timeout_ms : CONNECT_TIMEOUT_MS);
        channel->dialling = DIAL_UNANSWERED;
    } else if (!host->process.is_up) {
        dial_next(channel, host, GATEWAY_HOST_REFUSED);
    } else {
        connect_to(channel, host, ++channel->n_connections);
    }
}

struct fl_rpc_client_call *fl_rpc_channel_call(struct fl_rpc_channel *channel, const char *path,
                                               unsigned deadline_ms, bool wait_for_ready,
                                               const struct fl_rpc_call_handler *handler, void *ctx)
{
    struct fl_rpc_client_call *call;

    if (channel->is_freed)
        return NULL;
    call = fl_xalloc(sizeof *call);
    *call = (struct fl_rpc_client_call){.channel = channel,
                                        .path = path,
                                        .handler = handler,
                                        .ctx = ctx,
                                        .deadline = FL_TIMER_INIT(on_deadline),
                                        .probe = FL_TIMER_INIT(on_probe_due),
                                        .waits_for_ready = wait_for_ready};
    fl_list_append(&channel->calls, &call->link);
    if (deadline_ms != 0)
        (void)fl_timer_set(channel->loop, &call->deadline,
                           fl_loop_now_ms(channel->loop) + deadline_ms);
    if (channel->connected != NULL && channel->connected->process.life != channel->life)
        channel->connected = NULL;
    if (channel->connected != NULL)
        start_call(call);
    else if (channel->dialling == DIAL_NONE)
        dial_in(channel, 0);
    return call;
}

static void leave_endpoint(struct fl_rpc_channel *channel)
{
    channel->connected = NULL;
    channel->at = (channel->at + 1) % channel->n;
}

static bool is_left(const struct fl_rpc_client_call *call)
{
    return is_sent(call) &&
           (call->channel->connected == NULL || call->connection != call->channel->connection);
}

bool fl_rpc_client_call_leave_endpoint(struct fl_rpc_client_call *call)
{
    if (is_sent(call) && !is_left(call))
        leave_endpoint(call->channel);
    return is_sent(call);
}

void fl_rpc_client_call_return_to_endpoint(struct fl_rpc_client_call *call)
{
    if (call->host->process.is_up)
        connect_to(call->channel, call->host, call->connection);
}

const char *fl_rpc_channel_endpoint(const struct fl_rpc_channel *channel)
{
    return channel->connected != NULL ? channel->connected->address : NULL;
}

void fl_rpc_channel_close_left(struct fl_rpc_channel *channel, const char *why)
{
    fail_calls(channel, is_left, FL_RPC_UNAVAILABLE, why);
}

void fl_rpc_channel_switch_endpoint(struct fl_rpc_channel *channel, const char *why)
{
    const struct gateway_host *host = channel->hosts[channel->at];

    if (channel->dialling == DIAL_UNANSWERED) {
        dial_next(channel, host, why);
    } else if (channel->connected != NULL) {
        leave_endpoint(channel);
        report_state(channel, FL_E_CLOSED, host, why);
    }
    fail_calls(channel, is_sent, FL_RPC_UNAVAILABLE, why);
}

/* --- Life --- */

int fl_rpc_channel_set_endpoints(struct fl_rpc_channel *channel, const char *endpoints, char *why)
{
    (void)why;
    channel->n = gateway_host_find(process_of(channel)->net, fl_str_from(endpoints), channel->hosts,
                                   ENDPOINTS_MAX);
    channel->at %= channel->n;
    return FL_OK;
}

int fl_rpc_channel_new(struct fl_loop *loop, const struct fl_rpc_channel_config *config,
                       struct fl_rpc_channel **ret_channel, char *why)
{
    struct fl_rpc_channel *channel = fl_xalloc(sizeof *channel);

    *channel = (struct fl_rpc_channel){.loop = loop,
                                       .config = *config,
                                       .at = (unsigned)fl_hash_mix64(config->random_seed),
                                       .dial = FL_TIMER_INIT(on_dial)};
    fl_list_init(&channel->calls);
    *ret_channel = channel;
    return fl_rpc_channel_set_endpoints(channel, config->endpoints, why);
}

void fl_rpc_channel_free(struct fl_rpc_channel *channel)
{
    if (channel == NULL)
        return;
    channel->is_freed = true;
    fail_calls(channel, NULL, FL_RPC_CANCELLED, "the channel is closed");
    fl_timer_clear(channel->loop, &channel->dial);
    free(channel);
}

struct gateway_host *gateway_host_of(const struct fl_rpc_client_call *call)
{
    return call->host;
}

struct fl_rpc_client_call *gateway_host_unary(struct fl_rpc_channel *channel, const char *path,
                                              const ProtobufCMessage *request, unsigned deadline_ms,
                                              const struct fl_rpc_call_handler *handler, void *ctx)
{
    struct fl_rpc_client_call *call =
        fl_rpc_channel_call(channel, path, deadline_ms, false, handler, ctx);
    uint8_t *message = fl_rpc_message_new(protobuf_c_message_get_packed_size(request));

    (void)fl_rpc_client_call_send(call, message, protobuf_c_message_pack(request, message));
    fl_rpc_client_call_half_close(call);
    return call;
}
