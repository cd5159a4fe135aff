#include "client/call.h"

#include <protobuf-c/protobuf-c.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "client/client.h"
#include "client/clock.h"
#include "client/cluster.h"
#include "client/error_info.h"
#include "rpc/server.h" /* message blocks */

static void end(struct fl_call *unary, const struct fl_error_info *error)
{
    void *response = unary->response;

    unary->response = NULL;
    if (error != NULL)
        fl_unpacked_free(response);
    unary->done(unary, error == NULL ? response : NULL, error);
}

static void on_message(struct fl_rpc_client_call *call, void *ctx, const uint8_t *data, size_t len)
{
    struct fl_call *unary = ctx;
    int code;

    (void)call;
    unary->has_response = true;
    fl_unpacked_free(unary->response);
    if (unary->type != NULL)
        unary->response = fl_unpack(unary->type, data, len, &code, &unary->response_error);
}

static void on_done(struct fl_rpc_client_call *call, void *ctx, const struct fl_rpc_status *status,
                    bool was_sent)
{
    struct fl_call *unary = ctx;
    struct fl_error_info error;

    if (call != unary->rpc)
        return; /* cancelled */
    unary->rpc = NULL;
    fl_cluster__call_ended(call, status, &error);
    if (unary->response_error.code != 0)
        error = unary->response_error;
    else if (error.code == 0 && !unary->has_response)
        fl_error_set(&error, FL_E_PROTOCOL, NULL,
                     "the server sent an empty response: is this address a Fencelock node?");
    if (error.code == 0) {
        end(unary, NULL);
        return;
    }
    /* The last attempt may have had little time: the one before tells more. */
    if (status->code == FL_RPC_DEADLINE_EXCEEDED && unary->is_repeatable &&
        unary->last_error.code == FL_E_UNREACHABLE)
        error = unary->last_error;
    unary->last_error = error;
    if (fl_home__retry(unary->cluster, &unary->route, &error, was_sent))
        return;
    fl_cluster__add_connect_error(unary->cluster, &error);
    end(unary, &error);
}

struct fl_rpc_client_call *fl_call__begin(struct fl_cluster *cluster, const char *path,
                                          unsigned deadline_ms, bool wait_for_ready,
                                          const ProtobufCMessage *request,
                                          const struct fl_rpc_call_handler *handler, void *ctx)
{
    size_t len;
    uint8_t *message = fl_pack(request, &len);
    struct fl_rpc_client_call *call = NULL;

    if (message != NULL)
        call = fl_rpc_channel_call(cluster->calls, path, deadline_ms, wait_for_ready, handler, ctx);
    if (call == NULL) {
        fl_rpc_message_free(message);
        return NULL;
    }
    (void)fl_rpc_client_call_send(call, message, len); /* the first message never fails */
    fl_rpc_client_call_half_close(call);
    return call;
}

/* ---- Calls of the loop thread ---- */

struct question {
    struct fl_cluster *cluster;
    const ProtobufCMessageDescriptor *type;
    fl_call_answered answered;
    void *response; /* owned; NULL: missing or invalid */
};

static void on_answer(struct fl_rpc_client_call *call, void *ctx, const uint8_t *data, size_t len)
{
    struct question *question = ctx;
    int code;

    (void)call;
    fl_unpacked_free(question->response);
    question->response = fl_unpack(question->type, data, len, &code, NULL);
}

static void on_answered(struct fl_rpc_client_call *call, void *ctx,
                        const struct fl_rpc_status *status, bool was_sent)
{
    struct question *question = ctx;
    struct fl_error_info error;

    (void)was_sent;
    fl_cluster__call_ended(call, status, &error);
    question->answered(question->cluster, error.code,
                       error.code == FL_OK ? question->response : NULL);
    fl_unpacked_free(question->response);
    free(question);
}

int fl_call__ask(struct fl_cluster *cluster, const char *path, unsigned deadline_ms,
                 const ProtobufCMessage *request, const ProtobufCMessageDescriptor *type,
                 fl_call_answered answered)
{
    static const struct fl_rpc_call_handler handler = {.on_message = on_answer,
                                                       .on_done = on_answered};
    struct question *question = calloc(1, sizeof *question);

    if (question == NULL)
        return FL_E_NOMEM;
    *question = (struct question){.cluster = cluster, .type = type, .answered = answered};
    if (fl_call__begin(cluster, path, deadline_ms, true, request, &handler, question) != NULL)
        return FL_OK;
    free(question);
    return FL_E_NOMEM;
}

/* ---- Calls with retries ---- */

static void attempt(struct fl_call *unary)
{
    static const struct fl_rpc_call_handler handler = {.on_message = on_message,
                                                       .on_done = on_done};
    uint64_t now_ms = fl_client_now_ms();
    unsigned left_ms =
        now_ms < unary->route.give_up_ms ? (unsigned)(unary->route.give_up_ms - now_ms) : 1;
    struct fl_error_info error;

    unary->has_response = false;
    unary->rpc = fl_call__begin(unary->cluster, unary->path, left_ms, false, unary->request,
                                &handler, unary);
    if (unary->rpc != NULL)
        return;
    fl_error_set_nomem(&error);
    end(unary, &error);
}

static void attempt_at(struct fl_client_route *route, struct fl_target *target)
{
    struct fl_call *unary = FL_CONTAINER_OF(route, struct fl_call, route);

    unary->cluster = fl_cluster__of(target);
    attempt(unary);
}

/* NULL: the request is not about a lock. */
static const char *name_in(const ProtobufCMessage *request)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(request->descriptor, "name");

    return field != NULL ? *(const char *const *)((const char *)request + field->offset) : NULL;
}

void fl_call__start(struct fl_client *client, struct fl_call *call)
{
    call->client = client;
    call->last_error.code = FL_OK;
    call->route =
        (struct fl_client_route){.kind = call->is_repeatable ? FL_ROUTE_CALL : FL_ROUTE_CALL_ONCE,
                                 .name = name_in(call->request),
                                 .give_up_ms = fl_client_now_ms() + client->timeout_ms,
                                 .send = attempt_at};
    fl_list_init(&call->route.link);
    if (call->cluster == NULL)
        call->cluster = fl_home__of(client, call->route.name);
    attempt(call);
}

void fl_call__cancel(struct fl_call *call, const struct fl_error_info *error)
{
    struct fl_rpc_client_call *rpc = call->rpc;

    call->rpc = NULL;
    if (rpc != NULL)
        fl_rpc_client_call_cancel(rpc);
    fl_list_remove(&call->route.link);
    end(call, error);
}

/* ---- Calls of the application's threads ---- */

void fl_query__start(struct fl_op *op, struct fl_client *client)
{
    fl_call__start(client, &FL_CONTAINER_OF(op, struct fl_query, job.op)->call);
}

void fl_query__cancel(struct fl_op *op, struct fl_client *client, const struct fl_error_info *error)
{
    (void)client;
    fl_call__cancel(&FL_CONTAINER_OF(op, struct fl_query, job.op)->call, error);
}

void fl_query__finish(struct fl_call *call, void *result, const struct fl_error_info *error)
{
    struct fl_job *job = &FL_CONTAINER_OF(call, struct fl_query, call)->job;
    struct fl_error_info no_memory;

    if (result == NULL && error == NULL && call->type != NULL) {
        fl_error_set_nomem(&no_memory);
        error = &no_memory;
    }
    job->result = result;
    fl_client__finish(call->client, &job->op, error);
}

void *fl_call__unary(struct fl_client *client, const char *path, bool is_repeatable,
                     const ProtobufCMessage *request, const ProtobufCMessageDescriptor *type,
                     int *ret_code, struct fl_error_info *error)
{
    return fl_call__unary_at(client, NULL, path, is_repeatable, request, type, ret_code, error);
}

void *fl_call__unary_at(struct fl_client *client, struct fl_cluster *cluster, const char *path,
                        bool is_repeatable, const ProtobufCMessage *request,
                        const ProtobufCMessageDescriptor *type, int *ret_code,
                        struct fl_error_info *error)
{
    struct fl_query query = {
        .job.op = {.start = fl_query__start, .cancel = fl_query__cancel, .error = error},
        .call = {.cluster = cluster,
                 .path = path,
                 .request = request,
                 .type = type,
                 .is_repeatable = is_repeatable,
                 .done = fl_query__finish}};

    *ret_code = fl_client__check(client, error);
    if (*ret_code == FL_OK)
        *ret_code = fl_client__run(client, &query.job.op);
    return query.job.result;
}
