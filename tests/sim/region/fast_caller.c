#include "fast_caller.h"

#include <stdio.h>
#include <string.h>

#include "base/lease.h"
#include "fast_tier.h"
#include "lock.pb-c.h"

#define SERVICE "/fencelock.v1.LockService/"

static uint64_t between(const struct fast_caller *caller, uint64_t low, uint64_t high)
{
    return timeline_between(caller->process.time, low, high);
}

static const struct app_config *config_of(const struct fast_caller *caller)
{
    return &caller->region->options.app;
}

static void work_in(struct fast_caller *caller, uint64_t most_ms)
{
    alarm_set(&caller->work, process_now_ms(&caller->process) + between(caller, 0, most_ms));
}

static void give_up(struct fast_call *call)
{
    if (call->conn != NULL) {
        gateway_host_say(call->conn, &call->caller->process, RPC_RESET, NULL, 0);
        conn_close(call->conn, &call->caller->process);
    }
    call->conn = NULL;
    fl_buf_deinit(&call->response);
}

static void enter(struct fast_caller *caller, typeof(caller->state) state, uint64_t for_ms_max)
{
    give_up(&caller->calls[FAST_CALL_FIRST]);
    give_up(&caller->calls[FAST_CALL_SECOND]);
    caller->state = state;
    work_in(caller, for_ms_max);
}

static void drop_session(struct fast_caller *caller)
{
    caller->n_lost += caller->state == FAST_CALLER_HOLDS;
    caller->session[0] = '\0';
    caller->believed_ms = 0;
    give_up(&caller->calls[FAST_CALL_BEAT]);
    enter(caller, FAST_CALLER_IDLE, 0);
}

/* --- Answers --- */

static void on_beat(struct fast_caller *caller, const struct fast_call *call)
{
    Fencelock__V1__CreateSessionResponse *response;

    caller->believed_ms = call->sent_ms + fl_lease_validity_ms(config_of(caller)->ttl_ms);
    if (caller->session[0] != '\0')
        return;
    response = fencelock__v1__create_session_response__unpack(NULL, call->response.len,
                                                              call->response.data);
    snprintf(caller->session, sizeof caller->session, "%s", response->session_id);
    fencelock__v1__create_session_response__free_unpacked(response, NULL);
}

static void on_acquired(struct fast_caller *caller, const struct fast_call *call)
{
    Fencelock__V1__AcquireResponse *response =
        fencelock__v1__acquire_response__unpack(NULL, call->response.len, call->response.data);

    caller->token = response->fast_token;
    caller->n_granted += response->granted != 0;
    timeline_tell(caller->process.time, "%s gets token %llu of %s", caller->process.name,
                  (unsigned long long)caller->token, wish_name(caller->name));
    if (response->granted)
        enter(caller, FAST_CALLER_HOLDS, config_of(caller)->hold_ms_max);
    else
        enter(caller, FAST_CALLER_IDLE, config_of(caller)->think_ms_max);
    fencelock__v1__acquire_response__free_unpacked(response, NULL);
}

static void on_status(struct fast_call *call, const struct fl_rpc_status *status)
{
    struct fast_caller *caller = call->caller;
    bool is_beat = call == &caller->calls[FAST_CALL_BEAT], is_ok = status->code == FL_RPC_OK;

    if (is_beat && is_ok)
        on_beat(caller, call);
    else if (is_beat && status->code != FL_RPC_UNAVAILABLE)
        drop_session(caller);
    else if (is_beat)
        alarm_set(&caller->beat, process_now_ms(&caller->process) + 100);
    else if (caller->state == FAST_CALLER_ASKS && is_ok)
        on_acquired(caller, call);
    else if (status->code != FL_RPC_UNAVAILABLE)
        enter(caller, FAST_CALLER_IDLE, config_of(caller)->think_ms_max);
    else
        work_in(caller, 200);
    fast_tier_check(caller->region->fast);
}

static void hear(void *ctx, struct conn *conn, const void *data, size_t len)
{
    struct fast_call *call = ctx;
    struct fl_rpc_status status = {.code = FL_RPC_UNAVAILABLE};
    const uint8_t *bytes = data;

    if (conn != call->conn)
        return;
    if (data != NULL && bytes[0] == RPC_MESSAGE) {
        fl_buf_put(&call->response, bytes + 1, len - 1);
        return;
    }
    call->conn = NULL;
    if (data != NULL)
        (void)gateway_host_read_status(bytes + 1, len - 1, &status);
    on_status(call, &status);
    if (data != NULL)
        conn_close(conn, &call->caller->process);
}

/* --- Requests --- */

static void begin(struct fast_call *call, const char *path, const ProtobufCMessage *request)
{
    struct fast_caller *caller = call->caller;
    struct region *g = caller->region;
    uint8_t bytes[256];

    give_up(call);
    call->sent_ms = process_now_ms(&caller->process);
    call->conn = gateway_host_call(&g->gateways[between(caller, 0, g->options.gateways - 1)],
                                   &caller->process, hear, call, path);
    if (call->conn == NULL) {
        on_status(call, &(struct fl_rpc_status){.code = FL_RPC_UNAVAILABLE});
        return;
    }
    gateway_host_say(call->conn, &caller->process, RPC_MESSAGE, bytes,
                     protobuf_c_message_pack(request, bytes));
    gateway_host_say(call->conn, &caller->process, RPC_HALF_CLOSE, NULL, 0);
}

static void beat(void *ctx)
{
    struct fast_caller *caller = ctx;
    Fencelock__V1__KeepAliveRequest keep_alive = FENCELOCK__V1__KEEP_ALIVE_REQUEST__INIT;
    Fencelock__V1__SessionOptions options = FENCELOCK__V1__SESSION_OPTIONS__INIT;
    Fencelock__V1__CreateSessionRequest create = FENCELOCK__V1__CREATE_SESSION_REQUEST__INIT;

    alarm_set(&caller->beat, process_now_ms(&caller->process) + config_of(caller)->ttl_ms / 4);
    keep_alive.session_id = caller->session;
    options.client = caller->process.name;
    options.has_ttl_ms_case = FENCELOCK__V1__SESSION_OPTIONS__HAS_TTL_MS_TTL_MS;
    options.ttl_ms = config_of(caller)->ttl_ms;
    options.has_lock_delay_ms_case =
        FENCELOCK__V1__SESSION_OPTIONS__HAS_LOCK_DELAY_MS_LOCK_DELAY_MS;
    options.lock_delay_ms = config_of(caller)->lock_delay_ms;
    create.options = &options;
    if (caller->session[0] != '\0')
        begin(&caller->calls[FAST_CALL_BEAT], SERVICE "KeepAlive", &keep_alive.base);
    else
        begin(&caller->calls[FAST_CALL_BEAT], SERVICE "CreateSession", &create.base);
}

static void acquire(struct fast_caller *caller)
{
    Fencelock__V1__AcquireRequest request = FENCELOCK__V1__ACQUIRE_REQUEST__INIT;

    request.session_id = caller->session;
    request.name = (char *)(uintptr_t)wish_name(caller->name);
    request.tier = FENCELOCK__V1__TIER__FAST;
    request.has_wait_ms_case = FENCELOCK__V1__ACQUIRE_REQUEST__HAS_WAIT_MS_WAIT_MS;
    request.wait_ms = config_of(caller)->wait_ms_max;
    request.has_request_id_case = FENCELOCK__V1__ACQUIRE_REQUEST__HAS_REQUEST_ID_REQUEST_ID;
    request.request_id = caller->request_id;
    work_in(caller, between(caller, 0, 2) == 0 ? 20 : 8 * (uint64_t)config_of(caller)->ttl_ms);
    begin(&caller->calls[between(caller, FAST_CALL_FIRST, FAST_CALL_SECOND)], SERVICE "Acquire",
          &request.base);
}

static void release(struct fast_caller *caller)
{
    Fencelock__V1__ReleaseRequest request = FENCELOCK__V1__RELEASE_REQUEST__INIT;

    request.session_id = caller->session;
    request.name = (char *)(uintptr_t)wish_name(caller->name);
    request.has_fast_token_case = FENCELOCK__V1__RELEASE_REQUEST__HAS_FAST_TOKEN_FAST_TOKEN;
    request.fast_token = caller->token;
    enter(caller, FAST_CALLER_RELEASES, 2000);
    begin(&caller->calls[FAST_CALL_FIRST], SERVICE "Release", &request.base);
}

static void work(void *ctx)
{
    struct fast_caller *caller = ctx;

    if (caller->state == FAST_CALLER_IDLE && between(caller, 0, 7) == 0)
        drop_session(caller); /* with the grants that it has never seen */
    if (caller->session[0] == '\0') {
        work_in(caller, 1000);
        return;
    }
    if (caller->state == FAST_CALLER_IDLE) {
        caller->state = FAST_CALLER_ASKS;
        caller->name = (unsigned)between(caller, 0, config_of(caller)->names - 1);
        caller->request_id++;
        caller->asked_us = caller->process.time->now_us;
    }
    if (caller->state == FAST_CALLER_ASKS)
        acquire(caller);
    else
        release(caller);
}

/* --- Life --- */

void fast_caller_start(struct fast_caller *caller, struct region *region)
{
    caller->region = region;
    caller->process.is_up = true;
    for (unsigned i = 0; i < FAST_CALLS; i++)
        caller->calls[i].caller = caller;
    alarm_init(&caller->beat, &caller->process, beat, caller);
    alarm_init(&caller->work, &caller->process, work, caller);
    alarm_set(&caller->beat, 0);
    work_in(caller, 1000);
}

void fast_caller_end(struct fast_caller *caller)
{
    if (!caller->process.is_up)
        return;
    drop_session(caller);
    caller->process.is_up = false;
    alarm_set(&caller->beat, UINT64_MAX);
    alarm_set(&caller->work, UINT64_MAX);
    net_end_place(caller->process.net, &caller->process, false);
}
