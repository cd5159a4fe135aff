#include "http/site.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/buf.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "gateway/caller.h"
#include "gateway/identity.h"
#include "gateway/outcome.h"
#include "gateway/unary.h"
#include "gateway/watch.h"
#include "http/assets.h"
#include "http/json.h"
#include "http/metrics.h"
#include "http/server.h"
#include "lock.pb-c.h"
#include "net/address.h"

#define PREFIX  "/v1/"
#define PACKAGE "/fencelock.v1."

#define NOT_CACHED "Cache-Control: no-store\r\n"

/* A node publishes figures five times a second. Older ones mean that its event loop hangs. */
#define FIGURES_AGE_MS_MAX 5000

struct fl_site {
    struct fl_loop *loop;
    struct fl_gateway *gateway;
    struct fl_http_server *server;
    const char *hosts;       /* borrowed: fl_site_set_hosts() */
    struct fl_tls_terms tls; /* tls.tls is NULL without TLS */
    struct fl_tls *peer_tls;
    bool wants_certs;
    char *version; /* owned */
    uint64_t (*count_dropped_audit_lines)(void);
    struct fl_figures *(*take_figures)(void *ctx);
    void *figures_ctx;
    struct fl_figures *figures; /* owned; the latest, or NULL */
};

/* --- JSON responses --- */

/* By gRPC code, as defined for google.rpc.Code. */
static const unsigned http_statuses[] = {
    [FL_RPC_OK] = 200,
    [FL_RPC_CANCELLED] = 499,
    [FL_RPC_UNKNOWN] = 500,
    [FL_RPC_INVALID_ARGUMENT] = 400,
    [FL_RPC_DEADLINE_EXCEEDED] = 504,
    [FL_RPC_NOT_FOUND] = 404,
    [FL_RPC_ALREADY_EXISTS] = 409,
    [FL_RPC_PERMISSION_DENIED] = 403,
    [FL_RPC_RESOURCE_EXHAUSTED] = 429,
    [FL_RPC_FAILED_PRECONDITION] = 400,
    [FL_RPC_ABORTED] = 409,
    [FL_RPC_OUT_OF_RANGE] = 400,
    [FL_RPC_UNIMPLEMENTED] = 501,
    [FL_RPC_INTERNAL] = 500,
    [FL_RPC_UNAVAILABLE] = 503,
    [FL_RPC_DATA_LOSS] = 500,
    [FL_RPC_UNAUTHENTICATED] = 401,
};

static const char *code_of_status(unsigned status)
{
    switch (status) {
    case 403:
        return fl_rpc_code_text(FL_RPC_PERMISSION_DENIED);
    case 404:
        return fl_rpc_code_text(FL_RPC_NOT_FOUND);
    case 405:
    case 501:
        return fl_rpc_code_text(FL_RPC_UNIMPLEMENTED);
    default:
        return fl_rpc_code_text(FL_RPC_INVALID_ARGUMENT);
    }
}

/* Takes `document`; the line is owned by the caller. */
static struct fl_str json_to_line(json_t *document)
{
    char *text = json_dumps(document, 0);
    size_t len;

    FL_REQUIRE(text != NULL);
    json_decref(document);
    len = strlen(text);
    text[len] = '\n'; /* replaces the terminator */
    return (struct fl_str){text, len + 1};
}

static void reply_document(struct fl_http_exchange *x, unsigned http_status, json_t *document,
                           const char *headers)
{
    struct fl_str line = json_to_line(document);
    struct fl_http_answer answer = {
        .status = http_status, .type = "application/json", .headers = headers, .body = line};

    fl_http_reply(x, &answer);
    free((char *)line.data);
}

/* Takes `document`. */
static void reply_json(struct fl_http_exchange *x, json_t *document)
{
    reply_document(x, 200, document, NOT_CACHED);
}

static json_t *error_of(unsigned http_status, const char *code, const char *reason,
                        const char *message)
{
    json_t *error = json_pack("{s:i, s:s, s:o, s:o}", "code", (int)http_status, "status", code,
                              "reason", fl_json_text(reason != NULL ? reason : ""), "message",
                              fl_json_text(message != NULL ? message : ""));

    FL_REQUIRE(error != NULL);
    return error;
}

/* 421 (RFC 9110, 15.5.20): the request is for another cluster. */
static unsigned http_status_of(const struct fl_rpc_status *status)
{
    bool is_wrong_cluster = fl_str_equal(fl_str_from(status->reason), FL_STR("WRONG_CLUSTER"));
    bool is_wrong_home = fl_str_equal(fl_str_from(status->reason), FL_STR("WRONG_HOME"));

    return is_wrong_home || is_wrong_cluster ? 421 : http_statuses[status->code];
}

/* {"error": {"code": 400, "status": "INVALID_ARGUMENT", "reason": ..., "message": ..., "field":
 * ..., "retry_after_ms": ...}}. Owned by the caller. */
static json_t *error_to_json(const struct fl_rpc_status *status)
{
    json_t *error = error_of(http_status_of(status), fl_rpc_code_text(status->code), status->reason,
                             status->message);

    if (status->field != NULL)
        json_object_set_new(error, "field", fl_json_text(status->field));
    if (status->home != NULL) {
        json_object_set_new(error, "home", fl_json_text(status->home));
        json_object_set_new(error, "home_endpoints", fl_json_text(status->home_endpoints));
        json_object_set_new(error, "home_url", fl_json_text(status->home_url));
    }
    if (status->retry_after_ms != 0)
        json_object_set_new(error, "retry_after_ms", json_integer(status->retry_after_ms));
    return json_pack("{s:o}", "error", error);
}

static void reply_error(struct fl_http_exchange *x, const struct fl_rpc_status *status)
{
    char headers[64] = "";

    if (status->retry_after_ms != 0)
        snprintf(headers, sizeof headers, "Retry-After: %u\r\n",
                 (status->retry_after_ms + 999) / 1000);
    reply_document(x, http_status_of(status), error_to_json(status), headers);
}

/* For errors without a gRPC status. `headers`: see struct fl_http_answer. */
static void reply_http_error(struct fl_http_exchange *x, unsigned status, const char *reason,
                             const char *message, const char *headers)
{
    reply_document(
        x, status,
        json_pack("{s:o}", "error", error_of(status, code_of_status(status), reason, message)),
        headers);
}

/* --- /v1/LockService/Watch --- */

/* Sends one line of JSON for each event, in an endless body. An error before the first event is a
 * normal error response. A later error is the last line. */
struct listener {
    struct fl_http_exchange *x;
    struct fl_watch *watch;
    bool has_begun; /* the response headers are sent */
};

/* Takes `document`. */
static void write_line(struct listener *listener, json_t *document)
{
    struct fl_str line = json_to_line(document);

    if (!listener->has_begun)
        fl_http_stream_begin(listener->x, "application/x-ndjson");
    listener->has_begun = true;
    fl_http_stream(listener->x, line);
    free((char *)line.data);
}

static int watch_on_event(void *ctx, const ProtobufCMessage *event)
{
    const struct listener *listener = ctx;

    write_line(ctx, fl_json_from_message(event));
    return fl_http_stream_is_full(listener->x) ? FL_E_BUSY : FL_OK;
}

static void watch_on_end(void *ctx, const struct fl_rpc_status *status)
{
    struct listener *listener = ctx;

    if (listener->has_begun) {
        write_line(listener, error_to_json(status));
        fl_http_stream_end(listener->x);
    } else {
        reply_error(listener->x, status);
    }
    fl_watch_free(listener->watch);
    free(listener);
}

static const struct fl_watch_sink watch_sink = {watch_on_event, watch_on_end};

static void watch_on_drained(void *data)
{
    fl_watch_resume(((struct listener *)data)->watch);
}

static void watch_on_leaving(void *data)
{
    struct fl_outcome outcome;

    fl_outcome_set(&outcome, FL_REASON_SHUTTING_DOWN);
    watch_on_end(data, &outcome.status);
}

static void watch_on_gone(void *data)
{
    struct listener *listener = data;

    fl_watch_free(listener->watch);
    free(listener);
}

static void serve_watch(struct fl_site *site, struct fl_http_exchange *x,
                        const struct fl_caller *caller, const Fencelock__V1__WatchRequest *request)
{
    struct listener *listener = fl_xcalloc(1, sizeof *listener);

    listener->x = x;
    listener->watch = fl_watch_new(site->gateway, &watch_sink, listener);
    fl_http_on_gone(x, watch_on_gone, listener);
    fl_http_on_drained(x, watch_on_drained);
    fl_http_on_leaving(x, watch_on_leaving);
    fl_watch_begin(listener->watch, request, caller);
}

/* --- /v1/SERVICE/CALL --- */

/* One of the gateway's calls with JSON: POST with a body, or GET with a query if it only reads. */
struct api_call {
    struct fl_http_exchange *x;
    const ProtobufCMessageDescriptor *response;
    struct fl_unary *unary;
};

/* In gRPC, a busy lock is a normal response. HTTP clients such as `curl -f` look only at the
 * status, and would start their work without the lock. */
static unsigned http_status_of_response(const ProtobufCMessage *response)
{
    bool is_acquire = response->descriptor == &fencelock__v1__acquire_response__descriptor;

    return is_acquire && !((const Fencelock__V1__AcquireResponse *)response)->granted ? 409 : 200;
}

static enum fl_unary_end api_on_reply(void *ctx, struct fl_str bytes, bool is_grant)
{
    struct api_call *call = ctx;
    ProtobufCMessage *response =
        protobuf_c_message_unpack(call->response, NULL, bytes.len, (const uint8_t *)bytes.data);
    bool is_unsent = is_grant && fl_http_close_if_disconnected(call->x);

    if (response != NULL)
        reply_document(call->x, http_status_of_response(response), fl_json_from_message(response),
                       NOT_CACHED);
    else
        reply_http_error(call->x, 500, "INTERNAL", "the cluster sent an invalid response", NULL);
    protobuf_c_message_free_unpacked(response, NULL);
    free(call);
    return is_unsent ? FL_UNARY_DISCONNECTED : FL_UNARY_DELIVERED;
}

static void api_on_fail(void *ctx, const struct fl_rpc_status *status)
{
    struct api_call *call = ctx;

    reply_error(call->x, status);
    free(call);
}

static void api_keep_session(void *ctx, uint64_t key, uint32_t ttl_ms)
{
    fl_http_keep_session(((struct api_call *)ctx)->x, key, ttl_ms);
}

static const struct fl_unary_sink api_sink = {api_on_reply, api_on_fail, api_keep_session};

/* Like a gRPC call that lost its connection: a client that set a request_id can retry. */
static void api_on_gone(void *data)
{
    struct api_call *call = data;

    fl_unary_end(call->unary, FL_UNARY_DISCONNECTED);
    free(call);
}

static bool is_json(struct fl_str type)
{
    struct fl_str wanted = FL_STR("application/json");

    return type.len >= wanted.len && strncasecmp(type.data, wanted.data, wanted.len) == 0 &&
           (type.len == wanted.len || strchr("; \t", type.data[wanted.len]) != NULL);
}

/* OpenSession takes only the session's options, like the first message of the gRPC stream. */
static json_t *read_arguments(struct fl_http_exchange *x, bool is_open_session,
                              struct fl_outcome *outcome)
{
    const struct fl_http_request *request = fl_http_request(x);
    bool is_post = request->method == FL_HTTP_POST;
    json_t *arguments;

    /* Unknown keys are refused too, as in a body: "?ttl=300" is meant to set the TTL. */
    if (is_post && request->query.len != 0) {
        fl_outcome_set_text(outcome, FL_REASON_BAD_ARGUMENT,
                            "a POST cannot have a query string: put all fields in the JSON body");
        return NULL;
    }
    arguments = is_post ? fl_json_parse(request->body, outcome)
                        : fl_json_from_query(request->query, outcome);
    if (arguments != NULL && is_open_session)
        arguments = json_pack("{s:o}", "options", arguments);
    return arguments;
}

static bool check_cluster(const struct fl_site *site, struct fl_http_exchange *x)
{
    char lineage[FL_LINEAGE_TEXT_SIZE], headers[FL_LINEAGE_TEXT_SIZE + 32];
    struct fl_outcome outcome;

    if (fl_gateway_is_expected(site->gateway, fl_http_request(x)->cluster, &outcome))
        return true;
    fl_lineage_format(fl_gateway_lineage(site->gateway), lineage);
    snprintf(headers, sizeof headers, "Fencelock-Cluster: %s\r\n", lineage);
    reply_document(x, http_status_of(&outcome.status), error_to_json(&outcome.status), headers);
    return false;
}

static bool authenticate(struct fl_site *site, struct fl_http_exchange *x,
                         struct fl_caller *ret_caller)
{
    struct fl_outcome outcome;

    if (!check_cluster(site, x))
        return false;
    if (fl_gateway_identify(site->gateway, fl_http_peer(x), fl_http_identity(x),
                            fl_http_request(x)->authorization, ret_caller, &outcome)) {
        if (fl_gateway_has_valid_credential(site->gateway, ret_caller))
            fl_http_trust(x, ret_caller->identity);
        return true;
    }
    reply_error(x, &outcome.status);
    return false;
}

static void api_start(struct fl_site *site, struct fl_http_exchange *x,
                      const struct fl_caller *caller, enum fl_request_type type,
                      const ProtobufCMessage *message)
{
    struct api_call *call = fl_xcalloc(1, sizeof *call);
    struct fl_unary *unary;

    call->x = x;
    call->response = fl_calls[type].response;
    unary = fl_unary_start(site->gateway, type, message, caller, &api_sink, call);
    if (unary == NULL) /* already answered, and `call` is freed */
        return;
    call->unary = unary;
    fl_http_on_gone(x, api_on_gone, call);
}

#define REMOVED_TEXT "this node was removed from the cluster: use another node, and stop this one"

/* A call would wait for a leader in vain, and use up the time that its client needs to renew its
 * session at another node. */
static bool refuse_after_removal(struct fl_site *site, struct fl_http_exchange *x)
{
    struct fl_gateway_stats stats;
    struct fl_outcome outcome;

    fl_gateway_stats(site->gateway, &stats);
    if (!stats.is_removed || !stats.is_draining)
        return false;
    fl_outcome_set_text(&outcome, FL_REASON_NO_LEADER, REMOVED_TEXT);
    fl_http_close_after_reply(x);
    reply_error(x, &outcome.status);
    return true;
}

static void serve_call(struct fl_site *site, struct fl_http_exchange *x, enum fl_request_type type,
                       bool is_open_session)
{
    struct fl_caller caller;
    struct fl_outcome outcome;
    struct fl_arena arena;
    json_t *arguments;
    ProtobufCMessage *message = NULL;

    if (refuse_after_removal(site, x) || !authenticate(site, x, &caller))
        return;
    arguments = read_arguments(x, is_open_session, &outcome);
    fl_arena_init(&arena);
    if (arguments != NULL)
        message = fl_json_to_message(arguments, fl_calls[type].request, &arena, &outcome);
    if (message != NULL && type == FL_REQ_WATCH)
        serve_watch(site, x, &caller, (const Fencelock__V1__WatchRequest *)message);
    else if (message != NULL)
        api_start(site, x, &caller, type, message);
    else
        reply_error(x, &outcome.status);
    json_decref(arguments);
    fl_arena_deinit(&arena);
}

static bool is_read_only(enum fl_request_type type)
{
    return fl_calls[type].way != FL_CALL_WRITES;
}

/* 0: not found. */
static enum fl_request_type find_call(struct fl_str call, bool *ret_is_open_session)
{
    char path[128] = PACKAGE;

    *ret_is_open_session = fl_str_equal(call, FL_STR("LockService/OpenSession"));
    if (*ret_is_open_session)
        return FL_REQ_OPEN_SESSION;
    if (call.len >= sizeof path - strlen(PACKAGE))
        return 0;
    memcpy(path + strlen(PACKAGE), call.data, call.len);
    return fl_call_find(path);
}

/* GET /v1/ */
static void list_calls(struct fl_http_exchange *x)
{
    json_t *calls = json_array();

    for (unsigned type = 1; type <= FL_REQ_LAST; type++) {
        const struct fl_call *call = &fl_calls[type];
        json_t *fields = json_array();

        for (unsigned f = 0; call->path != NULL && f < call->request->n_fields; f++)
            json_array_append_new(fields, json_string(call->request->fields[f].name));
        if (call->path != NULL)
            json_array_append_new(
                calls, json_pack("{s:s+, s:s, s:O}", "path", PREFIX, call->path + strlen(PACKAGE),
                                 "method",
                                 is_read_only((enum fl_request_type)type) ? "GET or POST" : "POST",
                                 "fields", fields));
        json_decref(fields);
    }
    reply_json(x, json_pack("{s:o}", "calls", calls));
}

static bool serve_api(struct fl_site *site, struct fl_http_exchange *x)
{
    const struct fl_http_request *request = fl_http_request(x);
    struct fl_str call = request->path;
    enum fl_request_type type;
    bool is_open_session, is_head = request->method == FL_HTTP_HEAD,
                          is_get = request->method == FL_HTTP_GET || is_head;

    if (!fl_str_has_prefix(call, FL_STR(PREFIX)))
        return false;
    call.data += strlen(PREFIX);
    call.len -= strlen(PREFIX);
    type = find_call(call, &is_open_session);
    if (call.len == 0 && is_get)
        list_calls(x);
    else if (type == 0)
        reply_http_error(x, 404, "NOT_FOUND", "unknown call: /v1/ lists all calls", NULL);
    else if (request->method != FL_HTTP_POST &&
             !(is_get && is_read_only(type) && !(type == FL_REQ_WATCH && is_head)))
        reply_http_error(x, 405, "BAD_METHOD",
                         is_read_only(type)
                             ? "use GET with a query string, or POST with a JSON body"
                             : "this call changes state: use POST",
                         is_read_only(type) ? "Allow: GET, HEAD, POST\r\n" : "Allow: POST\r\n");
    else if (!is_get && !is_json(request->content_type))
        reply_http_error(x, 415, "BAD_CONTENT_TYPE",
                         "send the arguments as JSON, with the header \"Content-Type: "
                         "application/json\" (curl --json does)",
                         "Accept-Post: application/json\r\n");
    else
        serve_call(site, x, type, is_open_session);
    return true;
}

/* --- The dashboard --- */

static const char *type_of(const char *path)
{
    const char *dot = strrchr(path, '.');

    if (strcmp(dot, ".html") == 0)
        return "text/html; charset=utf-8";
    if (strcmp(dot, ".css") == 0)
        return "text/css; charset=utf-8";
    if (strcmp(dot, ".svg") == 0)
        return "image/svg+xml";
    return "text/javascript; charset=utf-8";
}

/* The headers stop the page from loading anything from other servers. */
static void reply_asset(struct fl_http_exchange *x, const struct fl_asset *asset)
{
    struct fl_http_answer answer = {
        .status = 200,
        .type = type_of(asset->path),
        .body = {(const char *)asset->data, asset->len},
    };
    char tag[16], headers[512];

    snprintf(tag, sizeof tag, "\"%08x\"", fl_crc32c(0, asset->data, asset->len));
    snprintf(headers, sizeof headers,
             "ETag: %s\r\nCache-Control: no-cache\r\nReferrer-Policy: no-referrer\r\n"
             "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; "
             "img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; "
             "frame-ancestors 'none'\r\n",
             tag);
    answer.headers = headers;
    if (fl_str_equal(fl_http_request(x)->if_none_match, fl_str_from(tag))) {
        answer.status = 304;
        answer.body = (struct fl_str){NULL, 0};
    }
    fl_http_reply(x, &answer);
}

static bool serve_asset(struct fl_http_exchange *x)
{
    struct fl_str path = fl_http_request(x)->path;

    if (fl_str_equal(path, FL_STR("/")))
        path = FL_STR("/index.html");
    for (unsigned i = 0; i < fl_n_assets; i++) {
        if (!fl_str_equal(path, fl_str_from(fl_assets[i].path)))
            continue;
        if (fl_http_request(x)->method == FL_HTTP_GET || fl_http_request(x)->method == FL_HTTP_HEAD)
            reply_asset(x, &fl_assets[i]);
        else
            reply_http_error(x, 405, "BAD_METHOD", "use GET for this page", "Allow: GET, HEAD\r\n");
        return true;
    }
    return false;
}

/* --- Health --- */

static void reply_text(struct fl_http_exchange *x, unsigned status, const char *text)
{
    struct fl_http_answer answer = {.status = status,
                                    .type = "text/plain; charset=utf-8",
                                    .headers = "Cache-Control: no-store\r\n",
                                    .body = fl_str_from(text)};

    fl_http_reply(x, &answer);
}

static void serve_healthz(struct fl_site *site, struct fl_http_exchange *x)
{
    (void)site;
    reply_text(x, 200, "alive\n");
}

/* The latest metrics of the node; NULL: no node, or it hangs. */
static const struct fl_figures *figures_of(struct fl_site *site)
{
    struct fl_figures *newer =
        site->take_figures != NULL ? site->take_figures(site->figures_ctx) : NULL;

    if (newer != NULL) {
        free(site->figures);
        site->figures = newer;
    }
    if (site->figures != NULL &&
        fl_loop_now_ms(site->loop) > site->figures->taken_ms + FIGURES_AGE_MS_MAX)
        return NULL;
    return site->figures;
}

/* NULL: it is ready. Whether the cluster may grant does not count: other clusters and operators
 * must reach it to change that. */
static const char *why_not_ready(const struct fl_site *site, const struct fl_figures *figures)
{
    struct fl_gateway_stats stats;

    fl_gateway_stats(site->gateway, &stats);
    if (stats.is_removed)
        return REMOVED_TEXT;
    if (!stats.has_leader)
        return "no leader can be reached";
    if (stats.is_stopping)
        return "stopping";
    if (fl_gateway_why_closed(site->gateway) != NULL)
        return fl_gateway_why_closed(site->gateway);
    if (figures == NULL && site->figures != NULL)
        return "the event loop of this node hangs";
    if (figures != NULL && figures->is_renewed)
        return "this node cannot vote yet: it is new, or is being rebuilt after losing its data";
    if (site->take_figures != NULL && (figures == NULL || !figures->has_caught_up))
        return "this node has not caught up with the leader yet: if this lasts, check that it is "
               "still a member (fencelock node ls), and that the leader reaches its peer port";
    if (figures != NULL && figures->awaits_voters)
        return "this node has just started, and is not yet connected with every other voter: a DNS "
               "cache may still have an old address";
    if (figures != NULL && figures->only_others_grant)
        return "the other clusters have not confirmed to this node that its cluster was not "
               "replaced (confirm_placement): if this lasts, restart no other node, and see this "
               "node's log";
    /* Without a majority that writes, clients need each node for heartbeats and releases. */
    if (figures != NULL && figures->only_others_write)
        return figures->is_disk_full ? "the disk of this node is full"
                                     : "the disk of this node hangs";
    return NULL;
}

static void serve_readyz(struct fl_site *site, struct fl_http_exchange *x)
{
    const char *why = why_not_ready(site, figures_of(site));
    struct fl_gateway_stats stats;
    char text[512];

    fl_gateway_stats(site->gateway, &stats);
    if (why != NULL)
        snprintf(text, sizeof text, "%s\n", why);
    else
        snprintf(text, sizeof text, "node %llu leads\n", (unsigned long long)stats.leader_id);
    reply_text(x, why != NULL ? 503 : 200, text);
}

/* --- Metrics --- */

static struct fl_metrics collect_metrics(struct fl_site *site, const struct fl_caller *caller,
                                         bool with_names)
{
    const struct fl_figures *figures = figures_of(site);

    return (struct fl_metrics){
        .version = site->version,
        .dropped_audit_lines =
            site->count_dropped_audit_lines != NULL ? site->count_dropped_audit_lines() : 0,
        .gateway = site->gateway,
        .server = site->server,
        .tls = site->tls.tls,
        .peer_tls = site->peer_tls,
        .figures = figures,
        .identity = caller->identity,
        .is_ready = why_not_ready(site, figures) == NULL,
        .with_names = with_names,
    };
}

static void serve_metrics(struct fl_site *site, struct fl_http_exchange *x,
                          const struct fl_caller *caller, bool with_names)
{
    struct fl_metrics metrics = collect_metrics(site, caller, with_names);
    struct fl_http_answer answer = {.status = 200,
                                    .type = "text/plain; version=0.0.4; charset=utf-8",
                                    .headers = "Cache-Control: no-store\r\n"};
    struct fl_buf text = FL_BUF_INIT;

    fl_metrics_put_text(&metrics, &text);
    answer.body = (struct fl_str){(const char *)text.data, text.len};
    fl_http_reply(x, &answer);
    fl_buf_deinit(&text);
}

static void serve_monitor(struct fl_site *site, struct fl_http_exchange *x,
                          const struct fl_caller *caller, bool with_names)
{
    struct fl_outcome outcome;
    bool is_admin = fl_gateway_allows(site->gateway, caller, FL_RIGHT_ADMIN, &outcome);
    bool may_read_all = fl_gateway_allows(site->gateway, caller, FL_RIGHT_READ, &outcome);
    /* Rules that may be outdated must not decide which single names the caller sees. */
    bool knows_rules = with_names || (!may_read_all && outcome.reason != FL_REASON_NODE_STARTING);
    struct fl_metrics metrics = collect_metrics(site, caller, knows_rules);
    json_t *monitor = fl_metrics_to_json(&metrics);

    json_object_set_new(monitor, "has_rules",
                        json_boolean(fl_gateway_rules(site->gateway) != NULL));
    json_object_set_new(monitor, "is_admin", json_boolean(is_admin));
    json_object_set_new(monitor, "may_read_all", json_boolean(may_read_all));
    reply_json(x, monitor);
}

/* --- Requests from foreign web pages ---
 *
 * A foreign web page in the browser of a user who can reach this port must not be able to change or
 * read anything (H4). Its requests have a foreign Origin. With DNS rebinding, the page's host name
 * resolves to our address and Origin looks right, so that only Host reveals the page. */

static bool is_same_name(struct fl_str a, struct fl_str b)
{
    return a.len == b.len && (a.len == 0 || strncasecmp(a.data, b.data, a.len) == 0);
}

/* The host of "HOST", "HOST:PORT" or "[V6]:PORT". */
static struct fl_str host_of(struct fl_str authority)
{
    for (size_t n = authority.len; n > 0 && authority.data[n - 1] != ']'; n--)
        if (authority.data[n - 1] == ':')
            return (struct fl_str){authority.data, n - 1};
    return authority;
}

/* Whether the option http_host contains this host, compared with or without the port. */
static bool is_configured_host(const struct fl_site *site, struct fl_str wanted, bool with_port)
{
    const char *at = site->hosts;

    while (at != NULL && *at != '\0') {
        struct fl_str host = {at, strcspn(at, ",")};

        if (is_same_name(with_port ? host : host_of(host), wanted))
            return true;
        at += host.len + (at[host.len] == ',');
    }
    return false;
}

/* The host of a foreign page is never an IP address, "localhost", or a name in our certificate. */
static bool is_our_host(const struct fl_site *site, struct fl_str host)
{
    bool is_v6 = fl_str_has_prefix(host, FL_STR("[")) && host.data[host.len - 1] == ']';
    struct fl_address name = {.port = 0};
    struct sockaddr_storage address;

    if (host.len == 0) /* HTTP/1.0: no browser */
        return true;
    if (host.len >= sizeof name.host)
        return false;
    memcpy(name.host, host.data + is_v6, host.len - 2 * is_v6);
    return fl_address_numeric(&name, &address) == FL_OK ||
           is_same_name(host, FL_STR("localhost")) || is_configured_host(site, host, false) ||
           (site->tls.tls != NULL && fl_tls_matches_name(site->tls.tls, name.host));
}

/* Behind a reverse proxy, Origin has the proxy's address, and Host may have ours. */
static bool is_our_origin(const struct fl_site *site, const struct fl_http_request *request)
{
    struct fl_str origin = request->origin;
    size_t scheme = fl_str_has_prefix(origin, FL_STR("https://")) ? 8 : 7;

    if (origin.len == 0)
        return true;
    if (scheme == 7 && !fl_str_has_prefix(origin, FL_STR("http://")))
        return false;
    origin.data += scheme;
    origin.len -= scheme;
    return is_same_name(origin, request->host) || is_configured_host(site, origin, true);
}

/* Health checkers usually have no certificate. */
static bool is_health_check(struct fl_str path)
{
    return fl_str_equal(path, FL_STR("/healthz")) || fl_str_equal(path, FL_STR("/readyz"));
}

/* Orchestrators and Prometheus use any host name. These pages have no secrets: for unknown hosts,
 * /metrics omits lock names. */
static bool allows_any_host(struct fl_str path)
{
    return is_health_check(path) || fl_str_equal(path, FL_STR("/metrics"));
}

/* True: the request was refused. */
static bool refuse_foreign_page(const struct fl_site *site, struct fl_http_exchange *x)
{
    const struct fl_http_request *request = fl_http_request(x);
    bool is_our_name = allows_any_host(request->path) || is_our_host(site, host_of(request->host));
    char name[160], why[400];

    if (is_our_name && is_our_origin(site, request))
        return false;
    fl_str_escape(is_our_name ? request->origin : host_of(request->host), name, sizeof name);
    snprintf(why, sizeof why,
             is_our_name ? "requests from web pages of %s are refused: if that is the address of "
                           "this dashboard, add it to the option http_host (without https://)"
                         : "unknown host name %s: use the node's IP address, or add the name to "
                           "the option http_host",
             name);
    reply_http_error(x, 403, is_our_name ? "FOREIGN_PAGE" : "UNKNOWN_HOST", why, NULL);
    return true;
}

/* --- Routes --- */

static const struct page {
    const char *path;
    void (*serve)(struct fl_site *site, struct fl_http_exchange *x);
    /* Or: needs any access right. `with_names`: the caller may read all lock names. */
    void (*serve_figures)(struct fl_site *site, struct fl_http_exchange *x,
                          const struct fl_caller *caller, bool with_names);
} pages[] = {
    {"/healthz", serve_healthz, NULL},
    {"/readyz", serve_readyz, NULL},
    {"/metrics", NULL, serve_metrics},
    {"/v1/Monitor", NULL, serve_monitor},
};

static void serve_figures(struct fl_site *site, struct fl_http_exchange *x, const struct page *page)
{
    struct fl_caller caller;
    struct fl_outcome outcome;

    if (!authenticate(site, x, &caller))
        return;
    if (fl_gateway_allows(site->gateway, &caller, FL_RIGHTS_ALL, &outcome))
        page->serve_figures(site, x, &caller,
                            is_our_host(site, host_of(fl_http_request(x)->host)) &&
                                fl_gateway_allows(site->gateway, &caller, FL_RIGHT_READ, &outcome));
    else
        reply_error(x, &outcome.status);
}

static void serve_page(struct fl_site *site, struct fl_http_exchange *x, const struct page *page)
{
    if (fl_http_request(x)->method != FL_HTTP_GET && fl_http_request(x)->method != FL_HTTP_HEAD)
        reply_http_error(x, 405, "BAD_METHOD", "use GET for this page", "Allow: GET, HEAD\r\n");
    else if (page->serve != NULL)
        page->serve(site, x);
    else
        serve_figures(site, x, page);
}

static void handle(void *ctx, struct fl_http_exchange *x)
{
    struct fl_site *site = ctx;
    const struct fl_http_request *request = fl_http_request(x);

    if (refuse_foreign_page(site, x))
        return;
    if (site->wants_certs && fl_http_identity(x) == NULL && !is_health_check(request->path)) {
        reply_http_error(x, 403, "NO_CERTIFICATE", "a client certificate is required", NULL);
        return;
    }
    for (size_t i = 0; i < FL_ARRAY_LEN(pages); i++) {
        if (fl_str_equal(request->path, fl_str_from(pages[i].path))) {
            serve_page(site, x, &pages[i]);
            return;
        }
    }
    if (serve_api(site, x) || serve_asset(x))
        return;
    reply_http_error(x, 404, "NOT_FOUND",
                     "page not found: see /, /v1/, /metrics, /healthz and /readyz", NULL);
}

/* --- Life --- */

int fl_site_new(struct fl_loop *loop, struct fl_gateway *gateway,
                const struct fl_site_config *config, struct fl_site **ret_site, char *why)
{
    struct fl_site *site = fl_xcalloc(1, sizeof *site);
    struct fl_http_config http = {.address = config->address, .handle = handle, .ctx = site};
    int r;

    if (config->tls != NULL) {
        site->tls = *config->tls;
        site->wants_certs = site->tls.demand == FL_TLS_REQUIRED_CLIENT_CERT;
        site->tls.demand = site->wants_certs ? FL_TLS_OPTIONAL_CLIENT_CERT : site->tls.demand;
        http.tls = &site->tls;
    }
    site->peer_tls = config->peer_tls;
    site->loop = loop;
    site->gateway = gateway;
    site->version = fl_xstrdup(config->version);
    site->count_dropped_audit_lines = config->count_dropped_audit_lines;
    site->take_figures = config->take_figures;
    site->figures_ctx = config->ctx;
    r = fl_http_server_new(loop, &http, &site->server, why);
    if (r < 0) {
        fl_site_free(site);
        return r;
    }
    *ret_site = site;
    return FL_OK;
}

void fl_site_set_hosts(struct fl_site *site, const char *hosts)
{
    site->hosts = hosts;
}

unsigned fl_site_port(const struct fl_site *site)
{
    return fl_http_server_port(site->server);
}

void fl_site_drain(struct fl_site *site, unsigned grace_ms, void (*done)(void *ctx), void *ctx)
{
    fl_http_server_drain(site->server, grace_ms, done, ctx);
}

void fl_site_free(struct fl_site *site)
{
    if (site == NULL)
        return;
    fl_http_server_free(site->server);
    free(site->version);
    free(site->figures);
    free(site);
}
