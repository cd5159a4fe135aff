/* Strict locks: each instance has a session on a stream, and sends a heartbeat every third of its
 * TTL. If the stream breaks, the instance resumes its session and repeats its open requests. */
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/list.h"
#include "base/map.h"
#include "base/wire.h"
#include "load.h"
#include "lock.pb-c.h"
#include "rpc/channel.h"

#define MESSAGE(name)  FENCELOCK__V1__OPEN_SESSION_REQUEST__MESSAGE_##name
#define RESPONSE(name) FENCELOCK__V1__OPEN_SESSION_RESPONSE__MESSAGE_##name

/* After an error that names no time, such as a change of the leader. */
#define RETRY_MS 100

/* Field numbers. With protobuf-c, an acquire and its refusal would cost more here than in the
 * gateway, and a flood would measure this program. */
enum { ACQUIRE_NAME = 2, ACQUIRE_WAIT_MS = 6, ACQUIRE_REQUEST_ID = 7, ACQUIRE_LOCKS = 9 };
enum { PART_NAME = 1 };
enum { ERROR_REQUEST_ID = 1, ERROR_CODE = 2, ERROR_MESSAGE = 4, ERROR_RETRY_AFTER_MS = 6 };

struct strict_lock {
    struct load_lock common;
    struct fl_list in_instance;
    uint64_t request_id; /* of its acquire and its release, also if they are repeated */
    uint64_t token;      /* 0: not granted */
};

struct instance {
    struct load_instance common;
    struct fl_rpc_client_call *stream; /* NULL: before the first acquire, or broken */
    enum { UNUSED, OPENING, OPEN, ENDED } state;
    char *session_id;          /* owned; NULL: it has no session yet */
    struct fl_list unanswered; /* its locks; they are sent when a stream has opened */
    struct fl_timer timer;     /* OPEN: the next heartbeat. OPENING: the next stream */
    uint64_t seq, sent_us;     /* of the last heartbeat */
};

/* Locks by fl_hash_mix64() of their request IDs, which is different for each. */
static struct fl_map unanswered;

/* --- Requests --- */

static void send_request(struct instance *instance, Fencelock__V1__OpenSessionRequest request)
{
    uint8_t *message;
    size_t len;

    request.base.descriptor = &fencelock__v1__open_session_request__descriptor;
    len = protobuf_c_message_get_packed_size(&request.base);
    message = fl_rpc_message_new(len);
    FL_REQUIRE(message != NULL);
    protobuf_c_message_pack(&request.base, message);
    (void)fl_rpc_client_call_send(instance->stream, message, len); /* on_done() reports errors */
}

/* The names of a set differ in the first digit of their number, which is 0 in the first. */
static void put_set(struct fl_buf *out, const struct load_lock *lock)
{
    char name[sizeof lock->name];

    memcpy(name, lock->name, sizeof name);
    for (unsigned i = 0; i < LOAD_SET_NAMES; i++) {
        size_t part = fl_wire_begin(out, ACQUIRE_LOCKS);

        strrchr(name, '/')[1] = (char)('0' + i);
        fl_wire_put_bytes(out, PART_NAME, fl_str_from(name));
        fl_wire_end(out, part);
    }
}

static void send_acquire(struct instance *instance, struct strict_lock *lock)
{
    static struct fl_buf out;
    uint8_t *message;
    size_t acquire;

    fl_buf_clear(&out);
    acquire = fl_wire_begin(&out, MESSAGE(ACQUIRE));
    if (!lock->common.is_set)
        fl_wire_put_bytes(&out, ACQUIRE_NAME, fl_str_from(lock->common.name));
    fl_wire_put_varint(&out, ACQUIRE_WAIT_MS, lock->common.wait_ms);
    fl_wire_put_varint(&out, ACQUIRE_REQUEST_ID, lock->request_id);
    if (lock->common.is_set)
        put_set(&out, &lock->common);
    fl_wire_end(&out, acquire);
    message = fl_rpc_message_new(out.len);
    FL_REQUIRE(message != NULL);
    (void)fl_rpc_client_call_send(instance->stream, memcpy(message, out.data, out.len), out.len);
}

static void send_release(struct instance *instance, struct strict_lock *lock)
{
    Fencelock__V1__ReleaseRequest release = FENCELOCK__V1__RELEASE_REQUEST__INIT;

    release.name = lock->common.name;
    release.token = lock->token;
    release.request_id = lock->request_id;
    send_request(instance, (Fencelock__V1__OpenSessionRequest){.message_case = MESSAGE(RELEASE),
                                                               .release = &release});
}

static void send_next_step(struct instance *instance, struct strict_lock *lock)
{
    if (lock->token == 0)
        send_acquire(instance, lock);
    else
        send_release(instance, lock);
}

static void send_heartbeat(struct fl_timer *timer, uint64_t now_ms)
{
    struct instance *instance = FL_CONTAINER_OF(timer, struct instance, timer);
    Fencelock__V1__OpenSessionRequest__Heartbeat heartbeat =
        FENCELOCK__V1__OPEN_SESSION_REQUEST__HEARTBEAT__INIT;

    if (load_is_silent())
        return;
    heartbeat.seq = ++instance->seq;
    instance->sent_us = fl_monotonic_us();
    send_request(instance, (Fencelock__V1__OpenSessionRequest){.message_case = MESSAGE(KEEP_ALIVE),
                                                               .keep_alive = &heartbeat});
    FL_REQUIRE(fl_timer_set(load_loop, timer, now_ms + instance->common.ttl_ms / 3) == 0);
}

/* --- Responses --- */

static bool is_any(const void *lock, const void *key)
{
    (void)lock, (void)key;
    return true;
}

static struct strict_lock *find_lock(uint64_t request_id)
{
    return fl_map_find(&unanswered, fl_hash_mix64(request_id), is_any, NULL);
}

static struct load_lock *forget_lock(struct strict_lock *lock)
{
    fl_map_remove(&unanswered, fl_hash_mix64(lock->request_id), lock);
    fl_list_remove(&lock->in_instance);
    return &lock->common;
}

static void on_opened(struct instance *instance, const char *session_id)
{
    /* Real clients do not start together, so their heartbeats are spread. */
    uint64_t first_ms = fl_hash_mix64(instance->common.number) % (instance->common.ttl_ms / 3);

    if (instance->state != OPENING)
        return; /* again, from a new leader */
    instance->state = OPEN;
    if (instance->session_id == NULL)
        instance->session_id = fl_xstrdup(session_id);
    else
        first_ms = 0; /* a resume does not extend the lease */
    instance->timer = FL_TIMER_INIT(send_heartbeat);
    FL_REQUIRE(fl_timer_set(load_loop, &instance->timer, fl_loop_now_ms(load_loop) + first_ms) ==
               0);
    FL_LIST_EACH(link, &instance->unanswered)
    {
        send_next_step(instance, FL_CONTAINER_OF(link, struct strict_lock, in_instance));
    }
}

static void on_acquired(struct instance *instance,
                        const Fencelock__V1__OpenSessionResponse__Acquired *acquired)
{
    struct strict_lock *lock = find_lock(acquired->request_id);

    if (lock == NULL || lock->token != 0)
        return; /* again, from a new leader */
    lock->token = acquired->response->token;
    if (!acquired->response->granted)
        load_refused(forget_lock(lock), 0, FL_STR("the lock was not granted"));
    else if (load_granted(&lock->common))
        send_release(instance, lock);
    else
        load_done(forget_lock(lock));
}

static void on_released(uint64_t request_id)
{
    struct strict_lock *lock = find_lock(request_id);

    if (lock != NULL)
        load_done(forget_lock(lock));
}

static void on_error(struct fl_str error)
{
    struct fl_reader r = fl_reader_from(error.data, error.len);
    struct fl_wire_field fields[ERROR_RETRY_AFTER_MS + 1] = {0}, field;
    struct strict_lock *lock;
    uint32_t retry_ms;

    while (fl_wire_next(&r, &field))
        fields[field.number < FL_ARRAY_LEN(fields) ? field.number : 0] = field;
    lock = find_lock(fields[ERROR_REQUEST_ID].value);
    retry_ms = (uint32_t)fields[ERROR_RETRY_AFTER_MS].value;
    if (retry_ms == 0 && fields[ERROR_CODE].value == FL_RPC_UNAVAILABLE)
        retry_ms = RETRY_MS;
    if (lock == NULL)
        load_fail_with("a request failed", fields[ERROR_MESSAGE].bytes);
    load_refused(forget_lock(lock), retry_ms, fields[ERROR_MESSAGE].bytes);
}

static void on_ended(struct instance *instance, const char *why)
{
    if (instance->state != ENDED)
        load_session_ended(why);
    instance->state = ENDED;
}

static void on_response(struct instance *instance, const uint8_t *data, size_t len)
{
    Fencelock__V1__OpenSessionResponse *response =
        fencelock__v1__open_session_response__unpack(NULL, len, data);

    FL_REQUIRE(response != NULL);
    switch (response->message_case) {
    case RESPONSE(OPENED):
        on_opened(instance, response->opened->session_id);
        break;
    case RESPONSE(KEEP_ALIVE_ACK):
        if (response->keep_alive_ack->seq == instance->seq)
            load_heartbeat_acknowledged(instance->sent_us);
        break;
    case RESPONSE(ACQUIRED):
        on_acquired(instance, response->acquired);
        break;
    case RESPONSE(RELEASED):
        on_released(response->released->request_id);
        break;
    case RESPONSE(LOST):
        if (response->lost->name[0] == '\0')
            on_ended(instance, "the cluster ended it");
        else if (!load_is_silent())
            load_fail(response->lost->name, "the lock was lost");
        break;
    default:
        break;
    }
    fencelock__v1__open_session_response__free_unpacked(response, NULL);
}

static void on_message(struct fl_rpc_client_call *call, void *ctx, const uint8_t *data, size_t len)
{
    struct fl_str error;

    (void)call;
    if (fl_wire_is_only((struct fl_str){(const char *)data, len}, RESPONSE(ERROR), &error))
        on_error(error);
    else
        on_response(ctx, data, len);
}

static void open_stream(struct instance *instance);

static void reopen_stream(struct fl_timer *timer, uint64_t now_ms)
{
    (void)now_ms;
    open_stream(FL_CONTAINER_OF(timer, struct instance, timer));
}

static void on_done(struct fl_rpc_client_call *call, void *ctx, const struct fl_rpc_status *status,
                    bool was_sent)
{
    const char *why = status->message != NULL ? status->message : "its stream ended";
    struct instance *instance = ctx;

    (void)call, (void)was_sent;
    instance->stream = NULL;
    fl_timer_clear(load_loop, &instance->timer);
    if (status->code != FL_RPC_UNAVAILABLE || instance->state == ENDED) {
        on_ended(instance, why);
        return;
    }
    load_stream_broke(why);
    instance->state = OPENING;
    instance->timer = FL_TIMER_INIT(reopen_stream);
    FL_REQUIRE(fl_timer_set(load_loop, &instance->timer, fl_loop_now_ms(load_loop) + RETRY_MS) ==
               0);
}

/* --- The tier --- */

static void open_stream(struct instance *instance)
{
    static const struct fl_rpc_call_handler handler = {.on_message = on_message,
                                                       .on_done = on_done};
    Fencelock__V1__SessionOptions options = FENCELOCK__V1__SESSION_OPTIONS__INIT;
    Fencelock__V1__OpenSessionRequest__Open open = FENCELOCK__V1__OPEN_SESSION_REQUEST__OPEN__INIT;
    Fencelock__V1__OpenSessionRequest__Resume resume =
        FENCELOCK__V1__OPEN_SESSION_REQUEST__RESUME__INIT;

    instance->state = OPENING;
    instance->stream =
        fl_rpc_channel_call(instance->common.connection, "/fencelock.v1.LockService/OpenSession", 0,
                            true, &handler, instance);
    FL_REQUIRE(instance->stream != NULL);
    if (instance->session_id != NULL) {
        resume.session_id = instance->session_id;
        send_request(instance, (Fencelock__V1__OpenSessionRequest){.message_case = MESSAGE(RESUME),
                                                                   .resume = &resume});
        return;
    }
    options.client = "load";
    options.has_ttl_ms_case = FENCELOCK__V1__SESSION_OPTIONS__HAS_TTL_MS_TTL_MS;
    options.ttl_ms = instance->common.ttl_ms;
    open.options = &options;
    send_request(instance,
                 (Fencelock__V1__OpenSessionRequest){.message_case = MESSAGE(OPEN), .open = &open});
}

static void acquire(struct load_lock *common)
{
    static uint64_t last_request_id;
    struct strict_lock *lock = FL_CONTAINER_OF(common, struct strict_lock, common);
    struct instance *instance = FL_CONTAINER_OF(common->instance, struct instance, common);

    if (lock->request_id == 0)
        lock->request_id = ++last_request_id;
    fl_map_insert(&unanswered, fl_hash_mix64(lock->request_id), lock);
    if (instance->state == UNUSED) {
        fl_list_init(&instance->unanswered);
        open_stream(instance);
    }
    fl_list_append(&instance->unanswered, &lock->in_instance);
    if (instance->state == ENDED)
        load_fail(common->name, "its session has ended");
    else if (instance->state == OPEN)
        send_next_step(instance, lock);
}

static void *new_connection(const char *servers, struct fl_tls *tls, unsigned number)
{
    const struct fl_rpc_channel_config config = {.endpoints = servers,
                                                 .connect_timeout_ms = LOAD_TIMEOUT_MS,
                                                 .tls = tls,
                                                 .random_seed = fl_hash_mix64(number + 1)};
    struct fl_rpc_channel *channel;
    char why[256] = "";

    if (fl_rpc_channel_new(load_loop, &config, &channel, why) < 0)
        load_fail(servers, why);
    return channel;
}

const struct load_tier load_strict = {sizeof(struct instance), sizeof(struct strict_lock),
                                      new_connection, acquire};
