/* Finds out whether the server of a quiet connection still answers, and replaces it if not. */
#include <string.h>

#include "base/alloc.h"
#include "base/error.h"
#include "rpc/channel_internal.h"

/* While calls are open: probe the server after this idle time, and close if it does not respond. */
#define KEEPALIVE_MS         10000
#define KEEPALIVE_TIMEOUT_MS 5000
/* After a new call: probe after this many round trips, so that the call has time left for another
 * connection. That helps even with one endpoint, because a network can forget an idle connection.
 * A new connection starts with the longest time, so a slow server cannot cause endless retries.
 * With several endpoints it keeps that time: a server that only hangs would still run the first
 * attempt, perhaps after another server has finished the second. */
#define PATIENCE_ROUND_TRIPS 4
#define PATIENCE_MS_MIN      250
#define PATIENCE_MS_MAX      1000

#define PROBE_PATH "/grpc.health.v1.Health/Check"
#define SILENT     "the server does not answer"

static void send_ping(struct link *link)
{
    (void)nghttp2_submit_ping(link->session, NGHTTP2_FLAG_NONE, NULL);
    fl_conn_mark(link->conn);
}

/* The server is not frozen. A ping shows whether the connection to it works, too. */
static void end_probe_for_other(struct link *link)
{
    if (link->probes_for != NULL && !link->is_rival)
        send_ping(link->probes_for);
    link->probes_for = NULL;
    link->is_rival = false;
}

/* NULL: it has none. */
static struct link *rival_of(const struct link *link)
{
    FL_LIST_EACH(at, &link->channel->links)
    {
        struct link *other = FL_CONTAINER_OF(at, struct link, link);

        if (other->is_rival && other->probes_for == link)
            return other;
    }
    return NULL;
}

/* Of a silent link and its rival, keeps the one that has answered first. */
static void end_race(struct link *winner)
{
    struct link *loser = winner->is_rival ? winner->probes_for : rival_of(winner);

    if (loser == NULL)
        return;
    end_probe_for_other(winner->is_rival ? winner : loser);
    if (winner->channel->current == loser)
        winner->channel->current = winner;
    fl_rpc_link__close(loser, SILENT);
}

static void measure_round_trip(struct link *link)
{
    uint64_t ms = PATIENCE_ROUND_TRIPS * (fl_loop_now_ms(link->channel->loop) - link->asked_ms);

    if (ms < PATIENCE_MS_MIN)
        ms = PATIENCE_MS_MIN;
    link->patience_ms = ms < PATIENCE_MS_MAX ? (unsigned)ms : PATIENCE_MS_MAX;
}

/* The server itself has sent something, not only a proxy. */
void fl_rpc_probe__note_alive(struct link *link)
{
    struct fl_rpc_client_call *prober = link->prober;

    link->prober = NULL;
    if (prober != NULL && prober->was_sent)
        prober->handler->on_alive(prober, prober->ctx);
    else if (prober != NULL) /* see `probes_first` */
        (void)nghttp2_session_resume_data(link->session, prober->stream_id);
    if (link->is_ready) {
        end_race(link);
        end_probe_for_other(link);
    }
    if (link->is_probe_early && link->channel->endpoints.n == 1)
        measure_round_trip(link);
    link->probe = PROBE_NONE;
    link->is_probe_early = false;
    link->probe_at_ms = fl_loop_now_ms(link->channel->loop) + link->idle_ms;
}

/* Another connection has answered, so the silence is not that of our own process. */
void fl_rpc_probe__close_silent_links(struct fl_rpc_channel *ch)
{
    FL_LIST_EACH(at, &ch->links)
    {
        struct link *link = FL_CONTAINER_OF(at, struct link, link);

        if (link->probe == PROBE_OVERDUE)
            fl_rpc_link__close(link, SILENT);
    }
}

void fl_rpc_probe__watch(struct link *link, uint64_t at_ms)
{
    if (fl_timer_set(link->channel->loop, &link->alive, at_ms) < 0)
        fl_rpc_link__close(link, fl_error_text(FL_E_NOMEM));
}

static unsigned shorter_idle_ms(unsigned idle_ms, const struct fl_rpc_call_handler *handler)
{
    return handler->probe_ms != 0 && handler->probe_ms < idle_ms ? handler->probe_ms : idle_ms;
}

static bool are_calls_repeatable(const struct link *link)
{
    FL_LIST_EACH(at, &link->calls)
    {
        if (!FL_CONTAINER_OF(at, struct fl_rpc_client_call, link)->handler->is_repeatable)
            return false;
    }
    return true;
}

/* Lets an early probe end as late as on a new connection. */
static unsigned full_timeout_ms(const struct link *link)
{
    return PATIENCE_MS_MAX - link->patience_ms + link->channel->config.connect_timeout_ms;
}

static unsigned probe_timeout_ms(const struct link *link)
{
    unsigned connect_ms = link->channel->config.connect_timeout_ms;

    if (!link->is_probe_early)
        return link->idle_ms < KEEPALIVE_MS ? connect_ms : KEEPALIVE_TIMEOUT_MS;
    return are_calls_repeatable(link) ? 2 * link->patience_ms : full_timeout_ms(link);
}

void fl_rpc_probe__expect_answer(struct link *link, const struct fl_rpc_call_handler *handler)
{
    link->idle_ms = shorter_idle_ms(link->idle_ms, handler);
    if (link->probe == PROBE_OVERDUE || link->is_probe_early)
        return;
    link->is_probe_early = true;
    link->asked_ms = fl_loop_now_ms(link->channel->loop);
    link->probe_at_ms = link->asked_ms + link->patience_ms;
    if (link->probe == PROBE_NONE) {
        fl_rpc_probe__watch(link, link->probe_at_ms);
    } else { /* a routine probe is open, whose timeout may be too long for this call */
        uint64_t until_ms = link->probe_at_ms + probe_timeout_ms(link);

        if (until_ms < link->alive.node.key)
            fl_rpc_probe__watch(link, until_ms);
    }
}

static ssize_t read_empty_message(nghttp2_session *session, int32_t stream_id, uint8_t *buf,
                                  size_t length, uint32_t *flags, nghttp2_data_source *source,
                                  void *user_data)
{
    /* If the window is smaller, the server's error is an answer, too. */
    size_t n = length < FL_RPC_PREFIX_BYTES ? length : FL_RPC_PREFIX_BYTES;

    (void)session, (void)stream_id, (void)source, (void)user_data;
    memset(buf, 0, n);
    *flags |= NGHTTP2_DATA_FLAG_EOF;
    return (ssize_t)n;
}

static bool has_free_stream(const struct link *link)
{
    uint32_t n = 0;

    FL_LIST_EACH(call, &link->calls)
    {
        n++;
    }
    return nghttp2_session_check_request_allowed(link->session) != 0 &&
           n < nghttp2_session_get_remote_settings(link->session,
                                                   NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS);
}

/* A call, because a proxy answers a ping itself, also while its server is frozen. After a GOAWAY,
 * or at the limit of streams, the call needs a second connection. */
void fl_rpc_probe__send(struct link *link)
{
    static const nghttp2_data_provider provider = {.read_callback = read_empty_message};
    nghttp2_nv headers[REQUEST_HEADERS];
    struct link *second = NULL;

    fl_rpc_link__set_headers(link, PROBE_PATH, headers);
    if (has_free_stream(link) && nghttp2_submit_request(link->session, NULL, headers,
                                                        REQUEST_HEADERS, &provider, NULL) > 0) {
        fl_conn_mark(link->conn);
        return;
    }
    if (link->probes_for == NULL)
        second = fl_rpc_link__new(link->channel, link->endpoint);
    if (second != NULL)
        second->probes_for = link;
    else
        send_ping(link);
}

/* Leaves `probe` and its timer alone: the caller decides how long to wait. */
void fl_rpc_client_call_probe(struct fl_rpc_client_call *call)
{
    call->on->prober = call;
    fl_rpc_probe__send(call->on);
}

/* The answer may be in the socket, if our process was stopped. So the link stays open until another
 * one answers, or has had the time to. */
static void replace_silent_link(struct link *link, uint64_t now_ms)
{
    struct fl_rpc_channel *ch = link->channel;

    link->probe = PROBE_OVERDUE;
    if (link == ch->current)
        ch->current = NULL;
    fl_rpc_channel__dial(ch);
    fl_rpc_probe__watch(link, now_ms + ch->config.connect_timeout_ms);
    fl_conn_mark(link->conn);
}

static void start_rival(struct link *link)
{
    struct fl_rpc_channel *ch = link->channel;
    struct link *rival;

    ch->rounds++;
    rival = fl_rpc_link__new(ch, ch->endpoints.all[0]);
    if (rival == NULL)
        return;
    rival->probes_for = link;
    rival->is_rival = true;
}

/* The path to the only endpoint may just have become slow, and then a new connection is no better.
 * So the link stays in use, unless a new one answers a later probe first. */
static void race_silent_link(struct link *link, uint64_t now_ms)
{
    uint64_t again_ms = now_ms + link->channel->config.connect_timeout_ms;
    uint64_t until_ms =
        link->asked_ms + (link->idle_ms < KEEPALIVE_MS ? full_timeout_ms(link)
                                                       : KEEPALIVE_MS + KEEPALIVE_TIMEOUT_MS);

    if (now_ms >= until_ms) {
        replace_silent_link(link, now_ms);
        return;
    }
    /* Without a free stream, the link's own probe takes longer than a rival's probe. */
    if (rival_of(link) == NULL && has_free_stream(link))
        start_rival(link);
    fl_rpc_probe__watch(link, again_ms < until_ms ? again_ms : until_ms);
}

static void begin_probe(struct link *link, uint64_t now_ms)
{
    link->idle_ms = KEEPALIVE_MS;
    FL_LIST_EACH(at, &link->calls)
    {
        link->idle_ms = shorter_idle_ms(
            link->idle_ms, FL_CONTAINER_OF(at, struct fl_rpc_client_call, link)->handler);
    }
    link->asked_ms = now_ms;
    link->probe = PROBE_OPEN;
    fl_rpc_probe__send(link);
    fl_rpc_probe__watch(link, now_ms + probe_timeout_ms(link));
}

static void on_alive_timer(struct fl_timer *timer, uint64_t now_ms)
{
    struct link *link = FL_CONTAINER_OF(timer, struct link, alive);

    if (!link->is_ready) {
        fl_rpc_link__close(link, "no HTTP/2 response: the server is stalled or cut off, or this "
                                 "is not a gRPC port");
    } else if (link->probes_for != NULL) {
        fl_rpc_probe__watch(link, now_ms + KEEPALIVE_MS); /* the timer of the other link decides */
    } else if (link->probe == PROBE_OVERDUE) {
        fl_rpc_link__close(link, SILENT);
    } else if (link->probe == PROBE_OPEN) {
        if (link->is_probe_early && link->channel->endpoints.n == 1)
            race_silent_link(link, now_ms);
        else
            replace_silent_link(link, now_ms);
    } else if (now_ms < link->probe_at_ms) {
        fl_rpc_probe__watch(link, link->probe_at_ms);
    } else if (fl_list_is_empty(&link->calls) && !link->is_probe_early) {
        fl_rpc_probe__watch(link, now_ms + KEEPALIVE_MS);
    } else {
        begin_probe(link, now_ms);
    }
}

void fl_rpc_probe__link_closed(struct link *link, const char *why)
{
    end_probe_for_other(link); /* a server that shuts down, or is full, refuses connections */
    FL_LIST_EACH(at, &link->channel->links)
    {
        struct link *second = FL_CONTAINER_OF(at, struct link, link);

        if (second->probes_for == link) {
            second->probes_for = NULL;
            fl_rpc_link__close(second, why);
        }
    }
}

void fl_rpc_probe__init(struct link *link)
{
    link->alive = FL_TIMER_INIT(on_alive_timer);
    link->patience_ms = PATIENCE_MS_MAX;
    link->idle_ms = KEEPALIVE_MS;
}
