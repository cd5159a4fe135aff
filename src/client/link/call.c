#include "client/link/call.h"

#include <protobuf-c/protobuf-c.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin.pb-c.h"
#include "base/alloc.h"
#include "base/assert.h"
#include "client/link/clock.h"

const Fencelock__V1__GetPlacementRequest fl_call_get_placement =
    FENCELOCK__V1__GET_PLACEMENT_REQUEST__INIT;
const Fencelock__V1__GetFastTierRequest fl_call_get_fast_tier =
    FENCELOCK__V1__GET_FAST_TIER_REQUEST__INIT;

static void on_message(struct fl_rpc_client_call *rpc, void *ctx, const uint8_t *data, size_t len)
{
    struct fl_client_call *call = ctx;
    const struct fl_error_info *error;
    void *response = fl_unpack(call->type, data, len, &error);

    (void)rpc;
    if (response == NULL) {
        fl_call__cancel(call, error);
    } else if (call->on_response != NULL) {
        call->route.give_up_ms = 0;
        call->has_streamed = true;
        call->on_response(call, response);
    } else {
        fl_unpacked_free(call->response);
        call->response = response;
    }
}

/* A node that is empty or cut off answers Status without an error. */
static bool is_status_without_leader(const struct fl_client_call *call)
{
    const Fencelock__V1__StatusResponse *status = call->response;

    if (call->type != &fencelock__v1__status_response__descriptor ||
        !((const Fencelock__V1__StatusRequest *)call->request)->all_nodes)
        return false;
    for (size_t i = 0; i < status->n_nodes; i++)
        if (strcmp(status->nodes[i]->role, "leader") == 0)
            return false;
    return true;
}

static void unlist(struct fl_client_call *call)
{
    fl_list_remove(&call->link);
    if (call->delays_close && call->service->is_stopping)
        call->service->on_change(call->service);
}

static void end_answered(struct fl_client_call *call)
{
    Fencelock__V1__GetPlacementResponse *answer = call->response;
    struct fl_error_info error;
    int r = call->reads_table && call->type == &fencelock__v1__get_placement_response__descriptor
                ? fl_cluster__learn(call->cluster, answer->cluster_id, answer->table)
                : FL_OK;

    if (r < 0) {
        fl_error_set(&error, r, NULL, "cannot use the placement table: %s", fl_error_text(r));
        fl_call__cancel(call, &error);
        return;
    }
    unlist(call);
    call->response = NULL;
    call->done(call, answer, NULL);
}

/* Another call, or a trial, may have replaced the refused secret first. */
static bool has_new_credential(const struct fl_client_call *call)
{
    struct fl_used_secret *secret = &call->cluster->secrets.calls;

    if (secret->changes == call->credential_changes)
        fl_secrets__replace_refused(&call->cluster->secrets, secret,
                                    &call->cluster->service->credential);
    return secret->changes != call->credential_changes;
}

/* True: another attempt follows. */
static bool retry(struct fl_client_call *call, bool was_sent)
{
    static const struct fl_error_info temporary = {.code = FL_E_UNREACHABLE};
    struct fl_route_failure failure = {
        .now_ms = fl_client_now_ms(),
        .target = &call->cluster->target,
        .error = &call->last_error,
        .was_sent = was_sent,
        .has_new_credential = call->last_error.code == FL_E_CREDENTIAL && has_new_credential(call)};

    if (call->last_error.code == FL_E_CREDENTIAL && !failure.has_new_credential &&
        fl_credential_is_pending(&call->service->credential, failure.now_ms)) {
        failure.error = &temporary;
        failure.was_sent = false; /* a refused call has had no effect */
    }
    /* A reconnect or a new secret repeats all watches at once, which may exceed the team's rate.
     * The cluster has answered, so the time without a connection begins anew. */
    if (call->has_streamed && strcmp(call->last_error.reason, "RATE_LIMITED") == 0) {
        failure.error = &temporary;
        call->route.give_up_ms = 0;
    }
    return fl_routing_retry(&call->service->routing, &call->route, &failure);
}

static void on_done(struct fl_rpc_client_call *rpc, void *ctx, const struct fl_rpc_status *status,
                    bool was_sent)
{
    struct fl_client_call *call = ctx;
    struct fl_error_info error;

    if (rpc != call->rpc) { /* cancelled */
        call->may_have_arrived |= was_sent;
        return;
    }
    call->rpc = NULL;
    fl_cluster__call_ended(call->cluster, rpc, status, &error);
    if (call->on_break != NULL) {
        call->last_error = error;
        call->on_break(call, &error);
        if (!retry(call, was_sent)) {
            fl_cluster__add_connect_error(call->cluster, &error);
            fl_call__cancel(call, &error);
        }
        return;
    }
    if (error.code == 0 && call->response != NULL) {
        if (is_status_without_leader(call))
            fl_rpc_client_call_leave_endpoint(rpc);
        end_answered(call);
        return;
    }
    if (error.code == 0)
        fl_error_set(&error, FL_E_PROTOCOL, NULL,
                     "the server sent an empty response: is this address a Fencelock node?");
    /* The last attempt may have had little time: the one before tells more. */
    if (status->code == FL_RPC_DEADLINE_EXCEEDED && !call->is_sent_once &&
        (fl_error_is_unanswered(call->last_error.code) ||
         fl_routing_is_wrong_home(&call->last_error)))
        error = call->last_error;
    call->last_error = error;
    call->may_have_arrived |=
        was_sent && !fl_routing_is_wrong_cluster(&error) && fl_error_is_unanswered(error.code);
    if ((!call->has_one_attempt || error.code == FL_E_CREDENTIAL) && retry(call, was_sent))
        return;
    fl_cluster__add_connect_error(call->cluster, &error);
    fl_call__cancel(call, &error);
}

static int attempt(struct fl_client_call *call)
{
    uint64_t now_ms = fl_client_now_ms();
    unsigned left_ms =
        now_ms < call->route.give_up_ms ? (unsigned)(call->route.give_up_ms - now_ms) : 1;
    uint8_t *message;
    size_t len;

    if (call->prepare != NULL)
        call->prepare(call);
    fl_unpacked_free(call->response);
    call->response = NULL;
    call->credential_changes = call->cluster->secrets.calls.changes;
    message = fl_pack(call->request, &len);
    if (message != NULL)
        call->rpc = fl_rpc_channel_call(call->cluster->calls, call->path,
                                        call->on_response != NULL ? 0 : left_ms, false,
                                        &call->handler, call);
    if (call->rpc == NULL) {
        fl_rpc_message_free(message);
        return FL_E_NOMEM;
    }
    (void)fl_rpc_client_call_send(call->rpc, message, len); /* the first message never fails */
    fl_rpc_client_call_half_close(call->rpc);
    return FL_OK;
}

static void end_unsent(struct fl_client_call *call)
{
    fl_call__cancel(call, call->service->is_stopping ? &fl_error_closed : &fl_error_nomem);
}

static void attempt_at(struct fl_client_route *route, struct fl_target *target)
{
    struct fl_client_call *call = FL_CONTAINER_OF(route, struct fl_client_call, route);

    call->cluster = fl_cluster__of(target);
    if (attempt(call) < 0)
        end_unsent(call);
}

/* NULL: the request has no such field. */
static const char *text_in(const ProtobufCMessage *request, const char *name)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(request->descriptor, name);

    return field != NULL ? *(const char *const *)((const char *)request + field->offset) : NULL;
}

/* Sets `path` and `type`. False: the service has no method for this request. */
static bool find_method(struct fl_client_call *call, const ProtobufCServiceDescriptor *service)
{
    for (unsigned i = 0; i < service->n_methods; i++) {
        if (service->methods[i].input != call->request->descriptor)
            continue;
        snprintf(call->path, sizeof call->path, "/%s/%s", service->name, service->methods[i].name);
        call->type = service->methods[i].output;
        return true;
    }
    return false;
}

static enum fl_route_kind kind_of(const struct fl_client_call *call)
{
    if (call->on_response != NULL)
        return FL_ROUTE_WATCH;
    if (call->reads_table && call->timeout_ms == 0)
        return FL_ROUTE_TABLE;
    return call->is_sent_once ? FL_ROUTE_CALL_ONCE : FL_ROUTE_CALL;
}

static bool needs_leader(const struct fl_client_call *call)
{
    const ProtobufCMessageDescriptor *type = call->request->descriptor;

    if (type == &fencelock__v1__describe_request__descriptor)
        return !((const Fencelock__V1__DescribeRequest *)call->request)->stale_ok;
    return type != &fencelock__v1__status_request__descriptor &&
           type != &fencelock__v1__get_fast_tier_request__descriptor;
}

void fl_call__start(struct fl_service *service, struct fl_client_call *call)
{
    if (fl_call__try_start(service, call) < 0)
        end_unsent(call);
}

int fl_call__try_start(struct fl_service *service, struct fl_client_call *call)
{
    uint32_t timeout_ms = call->timeout_ms != 0 ? call->timeout_ms : service->timeout_ms;
    bool is_admin = !find_method(call, &fencelock__v1__lock_service__descriptor);
    int r;

    if (is_admin && !find_method(call, &fencelock__v1__admin_service__descriptor))
        FL_UNREACHABLE();
    call->service = service;
    call->handler = (struct fl_rpc_call_handler){
        .on_message = on_message,
        .on_done = on_done,
        .reads_table = call->reads_table,
        .needs_leader = needs_leader(call),
        .is_repeatable = !is_admin && !call->is_sent_once && !call->has_one_attempt};
    if (call->handler.is_repeatable && call->on_response == NULL)
        call->handler.probe_ms = FL_CALL_PROBE_MS;
    call->last_error = fl_error_none;
    call->route = (struct fl_client_route){.kind = kind_of(call),
                                           .name = text_in(call->request, "name"),
                                           .prefix = text_in(call->request, "prefix"),
                                           .give_up_ms = fl_client_now_ms() + timeout_ms,
                                           .send = attempt_at};
    fl_list_init(&call->route.link);
    if (call->cluster == NULL)
        call->cluster = fl_cluster__of(fl_routing_home(&service->routing, call->route.name));
    fl_list_init(&call->link);
    r = service->is_stopping && !call->delays_close ? FL_E_CLOSED : attempt(call);
    if (r == FL_OK)
        fl_list_append(&service->calls, &call->link);
    return r;
}

/* False: none runs. */
static bool cancel_attempt(struct fl_client_call *call)
{
    struct fl_rpc_client_call *rpc = call->rpc;

    call->rpc = NULL;
    if (rpc != NULL)
        fl_rpc_client_call_cancel(rpc);
    return rpc != NULL;
}

void fl_call__repeat(struct fl_client_call *call)
{
    if (cancel_attempt(call))
        attempt_at(&call->route, &call->cluster->target);
}

static struct fl_client_call *find_outdated_watch(const struct fl_cluster *cluster)
{
    FL_LIST_EACH(link, &cluster->service->calls)
    {
        struct fl_client_call *call = FL_CONTAINER_OF(link, struct fl_client_call, link);

        if (call->cluster == cluster && call->on_break != NULL && call->rpc != NULL &&
            call->credential_changes != cluster->secrets.calls.changes)
            return call;
    }
    return NULL;
}

/* Each search starts anew, because one watch may repeat or end other calls. */
void fl_call__update_watches(struct fl_cluster *cluster)
{
    for (struct fl_client_call *call; (call = find_outdated_watch(cluster)) != NULL;) {
        call->on_break(call, &fl_error_none);
        if (call->credential_changes != cluster->secrets.calls.changes)
            fl_call__repeat(call);
    }
}

void fl_call__cancel(struct fl_client_call *call, const struct fl_error_info *error)
{
    (void)cancel_attempt(call);
    fl_list_remove(&call->route.link);
    unlist(call);
    fl_unpacked_free(call->response);
    call->response = NULL;
    if (error != NULL)
        call->done(call, NULL, error);
}

void fl_call__stop_all(struct fl_service *service)
{
    struct fl_list left;

    service->is_stopping = true;
    fl_list_init(&left);
    fl_list_move_all(&left, &service->calls);
    while (!fl_list_is_empty(&left)) { /* one call may cancel others */
        struct fl_client_call *call = FL_CONTAINER_OF(left.next, struct fl_client_call, link);

        if (call->delays_close)
            fl_list_move(&service->calls, &call->link);
        else
            fl_call__cancel(call, &fl_error_closed);
    }
}
