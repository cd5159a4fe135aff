#include "http/server.h"

#include <llhttp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/buf.h"
#include "base/error.h"
#include "base/list.h"
#include "http/limits.h"
#include "net/conn.h"
#include "net/damage.h"
#include "rpc/gzip.h"

/* TCP keepalive detects a dead client, even while its request waits for a day. */
#define KEEPALIVE_AFTER_S 15

struct fl_http_server {
    struct fl_loop *loop;
    struct fl_conn_listener *listener;
    unsigned port; /* a server that drains has no listener to ask */
    struct fl_tls_terms tls;
    void (*handle)(void *ctx, struct fl_http_exchange *x);
    void *ctx;
    struct fl_list connections;
    struct fl_http_server_stats stats;
    struct fl_timer grace;
    void (*drained)(void *ctx);
    void *drained_ctx;
    bool is_draining, is_freed;
};

enum fl_http_phase {
    FL_HTTP_READING,   /* reads a request, or waits for one */
    FL_HTTP_ANSWERING, /* the handler processes it */
    FL_HTTP_LINGERING, /* the last response is sent: input is discarded */
};

struct fl_http_exchange {
    struct fl_http_request request;
    void (*gone)(void *data);
    void (*drained)(void *data), (*leaving)(void *data);
    void *data;
    bool is_streaming;
};

/* The headers that the server uses. */
enum fl_http_header {
    FL_HTTP_HOST,
    FL_HTTP_ORIGIN,
    FL_HTTP_CONTENT_TYPE,
    FL_HTTP_IF_NONE_MATCH,
    FL_HTTP_EXPECT,
    FL_HTTP_AUTHORIZATION,
    FL_HTTP_CLUSTER,
    FL_HTTP_TRANSFER_ENCODING,
    FL_HTTP_CONTENT_ENCODING,
    FL_HTTP_HEADERS_USED,
};

struct fl_http_connection {
    struct fl_list link;
    struct fl_http_server *server;
    struct fl_conn *conn;
    enum fl_http_phase phase;
    struct fl_timer deadline;
    struct fl_buf waiting; /* pipelined input after the current request */
    size_t lingered;
    bool has_answered; /* at least one request */
    bool is_leaving;   /* the next response is its last */

    /* The request that is being read. */
    llhttp_t parser;
    bool has_started, has_head, is_complete;
    size_t head_bytes, bytes;
    unsigned n_headers;
    unsigned refusal; /* HTTP status of an error found while parsing; 0: none */
    char header[32];  /* current name, truncated: longer ones are not used */
    size_t header_len;
    int header_id; /* enum fl_http_header, or -1 */
    bool has[FL_HTTP_HEADERS_USED];
    struct fl_buf url, values[FL_HTTP_HEADERS_USED], body;
    bool keeps_alive;

    struct fl_http_exchange exchange;
};

static const char *const known_headers[FL_HTTP_HEADERS_USED] = {
    [FL_HTTP_HOST] = "host",
    [FL_HTTP_ORIGIN] = "origin",
    [FL_HTTP_CONTENT_TYPE] = "content-type",
    [FL_HTTP_IF_NONE_MATCH] = "if-none-match",
    [FL_HTTP_EXPECT] = "expect",
    [FL_HTTP_AUTHORIZATION] = "authorization",
    [FL_HTTP_CLUSTER] = "fencelock-cluster",
    [FL_HTTP_TRANSFER_ENCODING] = "transfer-encoding",
    [FL_HTTP_CONTENT_ENCODING] = "content-encoding",
};

/* For parser callbacks: the return value stops the parser. */
static int end_parsing(struct fl_http_connection *c, unsigned status)
{
    c->refusal = status;
    return -1;
}

static struct fl_str str_of(const struct fl_buf *buf)
{
    return (struct fl_str){(const char *)buf->data, buf->len};
}

/* --- Requests: callbacks of the parser --- */

static int on_url(llhttp_t *parser, const char *data, size_t len)
{
    struct fl_http_connection *c = parser->data;

    if (c->url.len + len > FL_HTTP_URL_BYTES_MAX)
        return end_parsing(c, 414);
    fl_buf_put(&c->url, data, len);
    return 0;
}

static int on_header_field(llhttp_t *parser, const char *data, size_t len)
{
    struct fl_http_connection *c = parser->data;

    for (size_t i = 0; i < len && c->header_len < sizeof c->header; i++)
        c->header[c->header_len++] = data[i];
    return 0;
}

/* Finds out whether we use the header. Rejects repeated headers and trailers that we use: a proxy
 * could interpret them differently. */
static int on_header_field_complete(llhttp_t *parser)
{
    struct fl_http_connection *c = parser->data;

    if (++c->n_headers > FL_HTTP_HEADERS_MAX)
        return end_parsing(c, 431);
    c->header_id = -1;
    for (int i = 0; i < FL_HTTP_HEADERS_USED; i++) {
        if (strlen(known_headers[i]) != c->header_len ||
            strncasecmp(known_headers[i], c->header, c->header_len) != 0)
            continue;
        if (c->has[i] || c->has_head)
            return end_parsing(c, 400);
        c->has[i] = true;
        c->header_id = i;
    }
    c->header_len = 0;
    return 0;
}

static int on_header_value(llhttp_t *parser, const char *data, size_t len)
{
    struct fl_http_connection *c = parser->data;

    if (c->header_id >= 0)
        fl_buf_put(&c->values[c->header_id], data, len);
    return 0;
}

static bool is_text(struct fl_str s, const char *text)
{
    return s.len == strlen(text) && strncasecmp(s.data, text, s.len) == 0;
}

static int on_headers_complete(llhttp_t *parser)
{
    struct fl_http_connection *c = parser->data;
    bool is_1_1 = parser->http_major == 1 && parser->http_minor >= 1;

    if (parser->http_major != 1)
        return end_parsing(c, 505);
    /* After CONNECT the parser ignores a body, and would read it as the next request. */
    if ((is_1_1 && !c->has[FL_HTTP_HOST]) || parser->method == HTTP_CONNECT)
        return end_parsing(c, 400);
    if (c->has[FL_HTTP_TRANSFER_ENCODING] &&
        !(is_1_1 && is_text(str_of(&c->values[FL_HTTP_TRANSFER_ENCODING]), "chunked")))
        return end_parsing(c, 501);
    if (parser->content_length > FL_HTTP_BODY_BYTES_MAX)
        return end_parsing(c, 413);
    c->has_head = true;
    c->keeps_alive = llhttp_should_keep_alive(parser) != 0;
    if (!c->has[FL_HTTP_EXPECT])
        return 0;
    if (!is_text(str_of(&c->values[FL_HTTP_EXPECT]), "100-continue"))
        return end_parsing(c, 417);
    if (is_1_1)
        (void)fl_conn_write(c->conn, "HTTP/1.1 100 Continue\r\n\r\n", 25);
    return 0;
}

static int on_body(llhttp_t *parser, const char *data, size_t len)
{
    struct fl_http_connection *c = parser->data;

    if (c->body.len + len > FL_HTTP_BODY_BYTES_MAX)
        return end_parsing(c, 413);
    fl_buf_put(&c->body, data, len);
    return 0;
}

static int decompress_body(struct fl_http_connection *c)
{
    uint8_t *plain;
    size_t len;
    int r = fl_gunzip(c->body.data, c->body.len, FL_HTTP_BODY_BYTES_MAX, &plain, &len);

    if (r < 0)
        return end_parsing(c, r == FL_E_TOO_BIG ? 413 : 415);
    fl_buf_clear(&c->body);
    fl_buf_put(&c->body, plain, len);
    free(plain);
    return 0;
}

/* Stops the parser: the next request needs a new one. */
static int on_message_complete(llhttp_t *parser)
{
    struct fl_http_connection *c = parser->data;

    if (c->body.len != 0 && is_text(str_of(&c->values[FL_HTTP_CONTENT_ENCODING]), "gzip") &&
        decompress_body(c) < 0)
        return -1;
    c->is_complete = true;
    return HPE_PAUSED;
}

static const llhttp_settings_t settings = {
    .on_url = on_url,
    .on_header_field = on_header_field,
    .on_header_field_complete = on_header_field_complete,
    .on_header_value = on_header_value,
    .on_headers_complete = on_headers_complete,
    .on_body = on_body,
    .on_message_complete = on_message_complete,
};

/* --- Requests: reading --- */

/* Old clients send empty lines after a body. */
static size_t skip_empty_lines(const uint8_t *data, size_t len)
{
    size_t n = 0;

    while (n < len && (data[n] == '\r' || data[n] == '\n'))
        n++;
    return n;
}

/* Parses input of the current request, and returns the number of bytes used. Afterwards c->refusal
 * is the status of an error, or c->is_complete is set, or more input is needed. */
static size_t parse_request(struct fl_http_connection *c, const uint8_t *data, size_t len)
{
    size_t skipped = c->has_started ? 0 : skip_empty_lines(data, len), n = len - skipped;
    const char *begin = (const char *)data + skipped;
    bool had_head = c->has_head;
    llhttp_errno_t error;

    if (n == 0)
        return skipped;
    c->has_started = true;
    if (!had_head && n > FL_HTTP_HEAD_BYTES_MAX - c->head_bytes)
        n = FL_HTTP_HEAD_BYTES_MAX - c->head_bytes;
    error = llhttp_execute(&c->parser, begin, n);
    if (error != HPE_OK)
        n = (size_t)(llhttp_get_error_pos(&c->parser) - begin);
    c->bytes += n;
    if (!had_head)
        c->head_bytes += n;
    if (c->refusal == 0 && !c->is_complete) {
        if (error != HPE_OK)
            c->refusal = error == HPE_INVALID_VERSION ? 505 : 400;
        else if (!c->has_head && c->head_bytes >= FL_HTTP_HEAD_BYTES_MAX)
            c->refusal = 431;
        else if (c->bytes > FL_HTTP_REQUEST_BYTES_MAX)
            c->refusal = 413;
    }
    return skipped + n;
}

/* Splits "/PATH?QUERY" or a full URL, whose host replaces the Host header. A URL with a user name
 * gets a path that does not exist. */
static void split_url(const char *url, struct fl_http_request *request)
{
    const char *scheme_end = *url == '/' ? NULL : strstr(url, "://");

    if (scheme_end != NULL) {
        url = scheme_end + 3;
        request->host = (struct fl_str){url, strcspn(url, "/?#@")};
        url += request->host.len;
    }
    request->path = (struct fl_str){url, strcspn(url, "?#")};
    url += request->path.len;
    if (*url == '?')
        request->query = (struct fl_str){url + 1, strcspn(url + 1, "#")};
}

static enum fl_http_method method_of(const llhttp_t *parser)
{
    switch (parser->method) {
    case HTTP_GET:
        return FL_HTTP_GET;
    case HTTP_HEAD:
        return FL_HTTP_HEAD;
    case HTTP_POST:
        return FL_HTTP_POST;
    default:
        return FL_HTTP_OTHER;
    }
}

/* Fills in the request for the handler. */
static void fill_request(struct fl_http_connection *c)
{
    struct fl_http_request *request = &c->exchange.request;

    *request = (struct fl_http_request){
        .method = method_of(&c->parser),
        .body = str_of(&c->body),
        .host = str_of(&c->values[FL_HTTP_HOST]),
        .origin = str_of(&c->values[FL_HTTP_ORIGIN]),
        .content_type = str_of(&c->values[FL_HTTP_CONTENT_TYPE]),
        .if_none_match = str_of(&c->values[FL_HTTP_IF_NONE_MATCH]),
        .authorization = str_of(&c->values[FL_HTTP_AUTHORIZATION]),
        .cluster = str_of(&c->values[FL_HTTP_CLUSTER]),
    };
    fl_buf_put(&c->url, "", 1);
    split_url((const char *)c->url.data, request);
}

/* Prepares for the next request. */
static void request_reset(struct fl_http_connection *c)
{
    llhttp_init(&c->parser, HTTP_REQUEST, &settings);
    c->parser.data = c;
    c->has_started = c->has_head = c->is_complete = false;
    c->head_bytes = c->bytes = c->header_len = 0;
    c->n_headers = c->refusal = 0;
    c->header_id = -1;
    fl_buf_clear(&c->url);
    fl_buf_clear(&c->body);
    for (int i = 0; i < FL_HTTP_HEADERS_USED; i++) {
        c->has[i] = false;
        fl_buf_clear(&c->values[i]);
    }
    c->exchange = (struct fl_http_exchange){0};
}

static void request_deinit(struct fl_http_connection *c)
{
    fl_buf_deinit(&c->url);
    fl_buf_deinit(&c->body);
    for (int i = 0; i < FL_HTTP_HEADERS_USED; i++)
        fl_buf_deinit(&c->values[i]);
}

/* --- Answers --- */

static void set_deadline(struct fl_http_connection *c, uint64_t after_ms)
{
    struct fl_loop *loop = c->server->loop;

    FL_REQUIRE(fl_timer_set(loop, &c->deadline, fl_loop_now_ms(loop) + after_ms) == FL_OK);
}

static void write_out(struct fl_http_connection *c, const void *data, size_t len)
{
    if (fl_conn_write(c->conn, data, len) == FL_E_NOMEM)
        fl_conn_close(c->conn, FL_E_NOMEM, fl_error_text(FL_E_NOMEM));
}

static void put_head(const struct fl_http_connection *c, struct fl_buf *head, unsigned status,
                     const char *type)
{
    char date[40];
    struct tm broken;
    time_t now = time(NULL);

    gmtime_r(&now, &broken);
    strftime(date, sizeof date, "%a, %d %b %Y %H:%M:%S GMT", &broken);
    fl_buf_printf(head, "HTTP/1.1 %u %s\r\nDate: %s\r\n", status,
                  llhttp_status_name((llhttp_status_t)status), date);
    if (type != NULL)
        fl_buf_printf(head, "Content-Type: %s\r\nX-Content-Type-Options: nosniff\r\n", type);
    if (!c->keeps_alive)
        fl_buf_printf(head, "Connection: close\r\n");
    else if (c->parser.http_minor == 0)
        fl_buf_printf(head, "Connection: keep-alive\r\n");
}

/* The response is written: continues with the next request, or closes the connection. */
static void finish_response(struct fl_http_connection *c)
{
    c->has_answered = true;
    if (c->keeps_alive) {
        c->phase = FL_HTTP_READING;
        request_reset(c);
        set_deadline(c, FL_HTTP_IDLE_MS);
        fl_conn_mark(c->conn); /* pipelined input is parsed at the end of the turn */
    } else {
        c->phase = FL_HTTP_LINGERING;
        fl_buf_clear(&c->waiting);
        set_deadline(c, FL_HTTP_LINGER_MS);
    }
}

static struct fl_http_connection *connection_of(struct fl_http_exchange *x)
{
    return FL_CONTAINER_OF(x, struct fl_http_connection, exchange);
}

static void send_answer(struct fl_http_connection *c, const struct fl_http_answer *answer)
{
    struct fl_buf head = FL_BUF_INIT;

    if (c->is_leaving)
        c->keeps_alive = false;
    put_head(c, &head, answer->status, answer->type);
    if (answer->headers != NULL)
        fl_buf_put(&head, answer->headers, strlen(answer->headers));
    if (answer->status != 304)
        fl_buf_printf(&head, "Content-Length: %zu\r\n", answer->body.len);
    fl_buf_put(&head, "\r\n", 2);
    write_out(c, head.data, head.len);
    fl_buf_deinit(&head);
    if (c->exchange.request.method != FL_HTTP_HEAD)
        write_out(c, answer->body.data, answer->body.len);
    finish_response(c);
}

void fl_http_reply(struct fl_http_exchange *x, const struct fl_http_answer *answer)
{
    struct fl_http_connection *c = connection_of(x);

    FL_REQUIRE(c->phase == FL_HTTP_ANSWERING && !x->is_streaming);
    send_answer(c, answer);
}

void fl_http_stream_begin(struct fl_http_exchange *x, const char *type)
{
    struct fl_http_connection *c = connection_of(x);
    struct fl_buf head = FL_BUF_INIT;

    FL_REQUIRE(c->phase == FL_HTTP_ANSWERING && !x->is_streaming);
    x->is_streaming = true;
    if (c->parser.http_minor == 0)
        c->keeps_alive = false; /* HTTP/1.0 has no chunks: closing ends the body */
    put_head(c, &head, 200, type);
    fl_buf_printf(&head, "Cache-Control: no-store\r\n%s\r\n",
                  c->parser.http_minor == 0 ? "" : "Transfer-Encoding: chunked\r\n");
    write_out(c, head.data, head.len);
    fl_buf_deinit(&head);
}

void fl_http_stream(struct fl_http_exchange *x, struct fl_str data)
{
    struct fl_http_connection *c = connection_of(x);
    char size[24];

    FL_REQUIRE(x->is_streaming);
    if (data.len == 0)
        return;
    if (c->parser.http_minor == 0) {
        write_out(c, data.data, data.len);
        return;
    }
    snprintf(size, sizeof size, "%zx\r\n", data.len);
    write_out(c, size, strlen(size));
    write_out(c, data.data, data.len);
    write_out(c, "\r\n", 2);
}

bool fl_http_stream_is_full(const struct fl_http_exchange *x)
{
    return fl_conn_queued(FL_CONTAINER_OF(x, const struct fl_http_connection, exchange)->conn) >
           FL_HTTP_OUT_BYTES_PAUSE;
}

void fl_http_on_drained(struct fl_http_exchange *x, void (*drained)(void *data))
{
    x->drained = drained;
}

void fl_http_close_after_reply(struct fl_http_exchange *x)
{
    connection_of(x)->keeps_alive = false;
}

void fl_http_on_leaving(struct fl_http_exchange *x, void (*leaving)(void *data))
{
    x->leaving = leaving;
}

void fl_http_stream_end(struct fl_http_exchange *x)
{
    struct fl_http_connection *c = connection_of(x);

    FL_REQUIRE(x->is_streaming);
    if (c->parser.http_minor == 0)
        fl_conn_close_gently(c->conn, "the stream has ended");
    else
        write_out(c, "0\r\n\r\n", 5);
    finish_response(c);
}

const struct fl_http_request *fl_http_request(const struct fl_http_exchange *x)
{
    return &x->request;
}

const char *fl_http_peer(const struct fl_http_exchange *x)
{
    return fl_conn_peer(FL_CONTAINER_OF(x, const struct fl_http_connection, exchange)->conn);
}

const char *fl_http_identity(const struct fl_http_exchange *x)
{
    return fl_conn_identity(FL_CONTAINER_OF(x, const struct fl_http_connection, exchange)->conn);
}

void fl_http_trust(struct fl_http_exchange *x, struct fl_str identity)
{
    fl_conn_trust_team(connection_of(x)->conn, identity);
}

void fl_http_keep_session(struct fl_http_exchange *x, uint64_t key, uint32_t ttl_ms)
{
    fl_conn_keep_session(connection_of(x)->conn, key, ttl_ms);
}

void fl_http_on_gone(struct fl_http_exchange *x, void (*gone)(void *data), void *data)
{
    x->gone = gone;
    x->data = data;
}

bool fl_http_close_if_disconnected(struct fl_http_exchange *x)
{
    struct fl_http_connection *c = connection_of(x);

    if (fl_conn_is_open(c->conn) && !fl_conn_has_disconnected(c->conn))
        return false;
    /* A client can still read after its FIN. */
    fl_conn_close(c->conn, FL_E_CLOSED, "the peer closed the connection");
    return true;
}

/* --- Refusals --- */

static const char *refusal_text(unsigned status)
{
    switch (status) {
    case 408:
        return "the complete request did not arrive in time";
    case 413:
        return "the request body is longer than 65536 bytes";
    case 414:
        return "the URL is longer than 4096 bytes";
    case 415:
        return "cannot decompress the body: Content-Encoding says gzip";
    case 417:
        return "unsupported Expect header: only 100-continue is supported";
    case 431:
        return "the request has more than 100 headers, or more than 16384 bytes of headers";
    case 501:
        return "unsupported Transfer-Encoding: only chunked is supported";
    case 505:
        return "unsupported HTTP version: use HTTP/1.1";
    default:
        return "invalid HTTP/1.1 request. gRPC clients must use the client port (3362 by default)";
    }
}

/* Also ends the connection, because the start of the next request is unknown. */
static void fail_request(struct fl_http_connection *c, unsigned status)
{
    char body[512];
    struct fl_http_answer answer = {
        .status = status,
        .type = "application/json",
        .body = {body, 0},
    };
    const char *reason = status == 408 ? "REQUEST_TIMEOUT" : "BAD_REQUEST";

    answer.body.len = (size_t)snprintf(
        body, sizeof body,
        "{\"error\": {\"code\": %u, \"status\": \"INVALID_ARGUMENT\", \"reason\": \"%s\", "
        "\"message\": \"%s\"}}\n",
        status, reason, refusal_text(status));
    c->server->stats.bad++;
    c->keeps_alive = false;
    c->exchange.request.method =
        FL_HTTP_OTHER; /* so that an incomplete HEAD request gets a body too */
    send_answer(c, &answer);
}

/* --- Input --- */

static void handle_request(struct fl_http_connection *c)
{
    c->server->stats.requests++;
    c->phase = FL_HTTP_ANSWERING;
    fill_request(c);
    fl_timer_clear(c->server->loop, &c->deadline);
    c->server->handle(c->server->ctx, &c->exchange);
}

/* Returns the number of bytes used: all, or up to the end of a request that is in progress. */
static size_t parse_input(struct fl_http_connection *c, const uint8_t *data, size_t len)
{
    size_t at = 0;

    while (at < len && c->phase == FL_HTTP_READING && fl_conn_is_open(c->conn) &&
           fl_conn_queued(c->conn) <= FL_HTTP_OUT_BYTES_PAUSE) {
        bool had_started = c->has_started;

        at += parse_request(c, data + at, len - at);
        if (!had_started && c->has_started && c->has_answered)
            set_deadline(c, FL_HTTP_REQUEST_MS);
        if (c->refusal != 0)
            fail_request(c, c->refusal);
        else if (c->is_complete)
            handle_request(c);
    }
    return at;
}

/* Continues with pipelined input. */
static void on_turn_end(struct fl_conn *conn, void *ctx)
{
    struct fl_http_connection *c = ctx;
    size_t taken = parse_input(c, c->waiting.data, c->waiting.len);

    (void)conn;
    if (c->phase != FL_HTTP_LINGERING) /* else it was already cleared */
        fl_buf_drop(&c->waiting, taken);
}

/* Such a client sends nothing more, and may wait for the end of the connection. */
static bool has_asked_to_close(const struct fl_http_connection *c)
{
    return c->phase == FL_HTTP_LINGERING && c->is_complete && c->refusal == 0 &&
           !c->server->is_draining;
}

static void on_drained(struct fl_conn *conn, void *ctx)
{
    struct fl_http_connection *c = ctx;

    if (c->phase == FL_HTTP_ANSWERING && c->exchange.is_streaming && c->exchange.drained != NULL)
        c->exchange.drained(c->exchange.data);
    else if (has_asked_to_close(c))
        fl_conn_close_gently(conn, "the last response is sent");
    else
        on_turn_end(conn, ctx);
}

static int on_read(struct fl_conn *conn, void *ctx, const uint8_t *data, size_t len)
{
    struct fl_http_connection *c = ctx;
    size_t taken = 0;

    (void)conn;
    if (c->phase == FL_HTTP_LINGERING) {
        c->lingered += len;
        return c->lingered > FL_HTTP_LINGER_BYTES_MAX ? FL_E_PROTOCOL : FL_OK;
    }
    if (c->waiting.len == 0)
        taken = parse_input(c, data, len);
    if (taken == len || c->phase == FL_HTTP_LINGERING)
        return FL_OK;
    if (c->waiting.len + len - taken > FL_HTTP_PIPELINE_BYTES_MAX)
        return FL_E_PROTOCOL;
    fl_buf_put(&c->waiting, data + taken, len - taken);
    return FL_OK;
}

static void on_deadline(struct fl_timer *timer, uint64_t now_ms)
{
    struct fl_http_connection *c = FL_CONTAINER_OF(timer, struct fl_http_connection, deadline);

    (void)now_ms;
    if (c->phase == FL_HTTP_READING && c->has_started)
        fail_request(c, 408);
    else if (c->phase == FL_HTTP_LINGERING && fl_conn_queued(c->conn) != 0)
        set_deadline(c, FL_HTTP_LINGER_MS); /* the connection ends itself if its output stalls */
    else
        fl_conn_close(c->conn, FL_E_TIMEOUT, "idle timeout: no request from the client");
}

/* --- Connections --- */

static void connection_close(struct fl_http_connection *c, const char *why)
{
    fl_conn_close(c->conn, FL_E_CLOSED, why);
}

static void connection_abandon(struct fl_http_connection *c)
{
    void (*gone)(void *data) = c->exchange.gone;

    c->exchange.gone = NULL;
    if (gone != NULL && c->phase == FL_HTTP_ANSWERING)
        gone(c->exchange.data);
}

/* After the last connection: ends draining, or frees the server. */
static void check_drained(struct fl_http_server *server)
{
    void (*drained)(void *ctx) = server->drained;

    if (!fl_list_is_empty(&server->connections))
        return;
    if (server->is_freed) {
        free(server);
        return;
    }
    if (drained == NULL)
        return;
    server->drained = NULL;
    fl_timer_clear(server->loop, &server->grace);
    drained(server->drained_ctx);
}

static void on_close(struct fl_conn *conn, void *ctx, int error, const char *why)
{
    struct fl_http_connection *c = ctx;
    struct fl_http_server *server = c->server;

    if (error == FL_E_TLS)
        fl_damage_log_client(fl_conn_peer(conn), why);
    connection_abandon(c);
    fl_timer_clear(server->loop, &c->deadline);
    fl_list_remove(&c->link);
    server->stats.connections--;
    request_deinit(c);
    fl_buf_deinit(&c->waiting);
    free(c);
    check_drained(server);
}

static size_t connection_usage(const struct fl_conn *conn, void *ctx, bool *ret_is_busy)
{
    const struct fl_http_connection *c = ctx;
    size_t bytes = sizeof *c + c->waiting.capacity + c->url.capacity + c->body.capacity;

    (void)conn;
    for (int i = 0; i < FL_HTTP_HEADERS_USED; i++)
        bytes += c->values[i].capacity;
    *ret_is_busy = c->phase == FL_HTTP_ANSWERING;
    return bytes;
}

/* A request that is on its way is still answered, with "Connection: close". */
static void on_notice(struct fl_conn *conn, void *ctx)
{
    struct fl_http_connection *c = ctx;

    (void)conn;
    c->is_leaving = true;
    c->keeps_alive = false;
    if (c->phase == FL_HTTP_ANSWERING && c->exchange.leaving != NULL)
        c->exchange.leaving(c->exchange.data);
}

/* To the client, this looks like the idle timeout. */
static bool close_if_idle(struct fl_conn *conn, void *ctx)
{
    const struct fl_http_connection *c = ctx;

    if (c->phase != FL_HTTP_READING || c->has_started || fl_conn_queued(conn) != 0)
        return false;
    fl_conn_close_gently(conn, "it is idle, and its team has used up its share");
    return true;
}

static const struct fl_conn_handler handler = {
    .on_read = on_read,
    .on_turn_end = on_turn_end,
    .on_drained = on_drained,
    .get_usage = connection_usage,
    .on_notice = on_notice,
    .close_if_idle = close_if_idle,
    .on_close = on_close,
};

static void on_open(struct fl_conn *conn, void *ctx)
{
    struct fl_http_server *server = ctx;
    struct fl_http_connection *c;

    if (server->is_draining) {
        fl_conn_close(conn, FL_E_CLOSED, "the server is shutting down");
        return;
    }
    c = fl_xcalloc(1, sizeof *c);
    c->server = server;
    c->conn = conn;
    c->deadline = FL_TIMER_INIT(on_deadline);
    c->is_leaving = fl_conn_is_in_reserve(conn);
    fl_list_append(&server->connections, &c->link);
    fl_conn_set_handler(conn, &handler, c);
    fl_conn_set_keepalive(conn, KEEPALIVE_AFTER_S);
    request_reset(c);
    server->stats.connections++;
    set_deadline(c, FL_HTTP_REQUEST_MS);
}

static const struct fl_conn_handler listener_handler = {.on_open = on_open};

/* --- The server --- */

static void on_grace_timeout(struct fl_timer *timer, uint64_t now_ms)
{
    struct fl_http_server *server = FL_CONTAINER_OF(timer, struct fl_http_server, grace);

    (void)now_ms;
    FL_LIST_EACH(link, &server->connections)
    {
        connection_close(FL_CONTAINER_OF(link, struct fl_http_connection, link),
                         "the shutdown timed out");
    }
}

static const char plain_answer[] =
    "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n"
    "This port requires HTTPS: use https:// in the URL\n";

int fl_http_server_new(struct fl_loop *loop, const struct fl_http_config *config,
                       struct fl_http_server **ret_server, char *why)
{
    struct fl_http_server *server = fl_xcalloc(1, sizeof *server);
    int r;

    server->loop = loop;
    server->handle = config->handle;
    server->ctx = config->ctx;
    server->grace = FL_TIMER_INIT(on_grace_timeout);
    fl_list_init(&server->connections);
    r = fl_conn_listen(loop, config->address, &listener_handler, server, &server->listener, why);
    if (r < 0) {
        free(server);
        return r;
    }
    if (config->tls != NULL) {
        server->tls = *config->tls;
        server->tls.plain_answer = plain_answer;
        server->tls.plain_answer_len = sizeof plain_answer - 1;
        fl_conn_listener_use_tls(server->listener, &server->tls);
    }
    fl_conn_listener_serve_probes(server->listener);
    server->port = fl_conn_listener_port(server->listener);
    *ret_server = server;
    return FL_OK;
}

unsigned fl_http_server_port(const struct fl_http_server *server)
{
    return server->port;
}

void fl_http_server_stats(const struct fl_http_server *server,
                          struct fl_http_server_stats *ret_stats)
{
    *ret_stats = server->stats;
    ret_stats->evicted = fl_budget_closed(fl_loop_budget(server->loop));
}

static void stop_listening(struct fl_http_server *server)
{
    fl_conn_listener_close(server->listener);
    server->listener = NULL;
}

void fl_http_server_drain(struct fl_http_server *server, unsigned grace_ms, void (*done)(void *ctx),
                          void *ctx)
{
    server->is_draining = true;
    server->drained = done;
    server->drained_ctx = ctx;
    stop_listening(server);
    FL_REQUIRE(fl_timer_set(server->loop, &server->grace,
                            fl_loop_now_ms(server->loop) + grace_ms) == FL_OK);
    FL_LIST_EACH(link, &server->connections)
    {
        struct fl_http_connection *c = FL_CONTAINER_OF(link, struct fl_http_connection, link);

        c->is_leaving = true;
        if (c->phase == FL_HTTP_READING) /* its last response may still be queued */
            fl_conn_close_gently(c->conn, "the server is shutting down");
    }
    check_drained(server);
}

void fl_http_server_free(struct fl_http_server *server)
{
    if (server == NULL)
        return;
    server->is_draining = server->is_freed = true;
    fl_timer_clear(server->loop, &server->grace);
    stop_listening(server);
    FL_LIST_EACH(link, &server->connections)
    {
        struct fl_http_connection *c = FL_CONTAINER_OF(link, struct fl_http_connection, link);

        connection_abandon(c);
        connection_close(c, "the server is shutting down");
    }
    check_drained(server);
}
