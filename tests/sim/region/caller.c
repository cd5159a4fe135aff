#include "caller.h"

#include <stdio.h>

#include "lock.pb-c.h"

#define NAME ((char *)(uintptr_t)"n7")

static void on_opened(struct caller *caller, const uint8_t *data, size_t len)
{
    Fencelock__V1__CreateSessionResponse *response =
        fencelock__v1__create_session_response__unpack(NULL, len, data);

    if (response == NULL)
        return;
    snprintf(caller->session, sizeof caller->session, "%s", response->session_id);
    fencelock__v1__create_session_response__free_unpacked(response, NULL);
}

static void hear(void *ctx, struct conn *conn, const void *data, size_t len)
{
    struct caller_call *call = ctx;
    const uint8_t *bytes = data;

    if (conn != call->conn)
        return;
    if (data != NULL && bytes[0] == RPC_MESSAGE) {
        call->has_answer = true;
        if (call == &call->caller->calls[CALLER_OPEN])
            on_opened(call->caller, bytes + 1, len - 1);
        return;
    }
    if (data != NULL)
        conn_close(conn, &call->caller->process);
    call->conn = NULL;
    call->ended_us = call->caller->process.time->now_us;
}

static void begin(struct caller *caller, enum caller_call_kind kind, const char *path,
                  const ProtobufCMessage *request)
{
    struct caller_call *call = &caller->calls[kind];
    uint8_t bytes[256];
    size_t len = protobuf_c_message_pack(request, bytes);

    caller_give_up(caller, kind);
    *call = (struct caller_call){.caller = caller, .asked_us = caller->process.time->now_us};
    call->conn = gateway_host_call(caller->host, &caller->process, hear, call, path);
    if (call->conn == NULL)
        return;
    gateway_host_say(call->conn, &caller->process, RPC_MESSAGE, bytes, len);
    if (kind != CALLER_STREAM)
        gateway_host_say(call->conn, &caller->process, RPC_HALF_CLOSE, NULL, 0);
}

static void beat(void *ctx)
{
    struct caller *caller = ctx;
    Fencelock__V1__KeepAliveRequest request = FENCELOCK__V1__KEEP_ALIVE_REQUEST__INIT;

    if (!caller->process.is_up)
        return;
    alarm_set(&caller->alarm, process_now_ms(&caller->process) + caller->ttl_ms / 4);
    request.session_id = caller->session;
    if (caller->session[0] != '\0')
        begin(caller, CALLER_BEAT, "/fencelock.v1.LockService/KeepAlive", &request.base);
}

void caller_init(struct caller *caller, struct gateway_host *host)
{
    caller->host = host;
    alarm_init(&caller->alarm, &caller->process, beat, caller);
}

void caller_start(struct caller *caller, uint32_t ttl_ms)
{
    Fencelock__V1__SessionOptions options = FENCELOCK__V1__SESSION_OPTIONS__INIT;
    Fencelock__V1__CreateSessionRequest request = FENCELOCK__V1__CREATE_SESSION_REQUEST__INIT;

    caller->process.is_up = true;
    caller->process.life++;
    caller->ttl_ms = ttl_ms;
    caller->session[0] = '\0';
    options.client = caller->process.name;
    options.has_ttl_ms_case = FENCELOCK__V1__SESSION_OPTIONS__HAS_TTL_MS_TTL_MS;
    options.ttl_ms = ttl_ms;
    request.options = &options;
    begin(caller, CALLER_OPEN, "/fencelock.v1.LockService/CreateSession", &request.base);
    alarm_set(&caller->alarm, process_now_ms(&caller->process) + ttl_ms / 4);
}

void caller_end(struct caller *caller, struct net *net)
{
    if (!caller->process.is_up)
        return;
    caller->process.is_up = false;
    caller->process.life++;
    alarm_set(&caller->alarm, UINT64_MAX);
    net_end_place(net, &caller->process, false);
    for (unsigned i = 0; i < CALLER_CALLS; i++)
        caller->calls[i].conn = NULL;
}

void caller_acquire(struct caller *caller, enum caller_call_kind kind, uint64_t request_id,
                    uint32_t wait_ms)
{
    Fencelock__V1__AcquireRequest request = FENCELOCK__V1__ACQUIRE_REQUEST__INIT;

    request.session_id = caller->session;
    request.name = NAME;
    request.has_wait_ms_case = FENCELOCK__V1__ACQUIRE_REQUEST__HAS_WAIT_MS_WAIT_MS;
    request.wait_ms = wait_ms;
    if (request_id != 0)
        request.has_request_id_case = FENCELOCK__V1__ACQUIRE_REQUEST__HAS_REQUEST_ID_REQUEST_ID;
    request.request_id = request_id;
    begin(caller, kind, "/fencelock.v1.LockService/Acquire", &request.base);
}

void caller_take_lease(struct caller *caller, uint32_t lease_ms)
{
    Fencelock__V1__AcquireRequest request = FENCELOCK__V1__ACQUIRE_REQUEST__INIT;

    caller->process.is_up = true;
    request.name = NAME;
    request.has_lease_ms_case = FENCELOCK__V1__ACQUIRE_REQUEST__HAS_LEASE_MS_LEASE_MS;
    request.lease_ms = lease_ms;
    begin(caller, CALLER_HOLD, "/fencelock.v1.LockService/Acquire", &request.base);
}

void caller_look(struct caller *caller)
{
    Fencelock__V1__DescribeRequest request = FENCELOCK__V1__DESCRIBE_REQUEST__INIT;

    request.name = NAME;
    begin(caller, CALLER_LOOK, "/fencelock.v1.LockService/Describe", &request.base);
}

void caller_stream(struct caller *caller)
{
    Fencelock__V1__SessionOptions options = FENCELOCK__V1__SESSION_OPTIONS__INIT;
    Fencelock__V1__OpenSessionRequest__Open open = FENCELOCK__V1__OPEN_SESSION_REQUEST__OPEN__INIT;
    Fencelock__V1__OpenSessionRequest request = FENCELOCK__V1__OPEN_SESSION_REQUEST__INIT;

    options.client = caller->process.name;
    open.options = &options;
    request.message_case = FENCELOCK__V1__OPEN_SESSION_REQUEST__MESSAGE_OPEN;
    request.open = &open;
    begin(caller, CALLER_STREAM, "/fencelock.v1.LockService/OpenSession", &request.base);
}

void caller_release_again(struct caller *caller, const char *session, const char *name,
                          fl_token token)
{
    Fencelock__V1__ReleaseRequest request = FENCELOCK__V1__RELEASE_REQUEST__INIT;

    request.session_id = (char *)(uintptr_t)session;
    request.name = (char *)(uintptr_t)name;
    request.token = token;
    begin(caller, CALLER_RELEASE, "/fencelock.v1.LockService/Release", &request.base);
}

void caller_give_up(struct caller *caller, enum caller_call_kind kind)
{
    struct caller_call *call = &caller->calls[kind];

    if (call->conn != NULL) {
        gateway_host_say(call->conn, &caller->process, RPC_RESET, NULL, 0);
        conn_close(call->conn, &caller->process);
    }
    call->conn = NULL;
}
