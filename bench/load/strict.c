/* Strict locks: the session and the messages of libfencelock, on the generator's loop. */
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/hash.h"
#include "client/wire.h"
#include "load.h"
#include "rpc/channel.h"

struct set {
    char names[LOAD_SET_NAMES][LOAD_NAME_BYTES + 1];
    struct fl_set_member members[LOAD_SET_NAMES];
    struct fl_buf also;
};

struct strict_lock {
    struct load_lock common;
    struct fl_client_request request;
    struct set *set;             /* owned; NULL: one name */
    struct fl_turn_hook release; /* an effect must not call the session */
};

struct instance {
    struct fl_loop *loop;
    struct fl_rpc_channel *channel;
    struct fl_rpc_client_call *stream;
    struct fl_timer tick;
    struct fl_session session;
};

static void set_tick(struct instance *instance)
{
    FL_REQUIRE(
        fl_timer_set(instance->loop, &instance->tick, fl_session_next_ms(&instance->session)) == 0);
}

static void step(struct instance *instance, struct fl_session_event event)
{
    event.now_ms = fl_loop_now_ms(instance->loop);
    fl_session_step(&instance->session, &event);
    set_tick(instance);
}

static void on_tick(struct fl_timer *timer, uint64_t now_ms)
{
    (void)now_ms;
    step(FL_CONTAINER_OF(timer, struct instance, tick),
         (struct fl_session_event){.type = FL_SESSION_EV_TICK});
}

static void on_message(struct fl_rpc_client_call *call, void *ctx, const uint8_t *data, size_t len)
{
    struct instance *instance = ctx;

    if (call != instance->stream)
        return;
    FL_REQUIRE(fl_wire_deliver(&instance->session, fl_loop_now_ms(instance->loop), data, len) == 0);
    set_tick(instance);
}

static void on_done(struct fl_rpc_client_call *call, void *ctx, const struct fl_rpc_status *status,
                    bool was_sent)
{
    struct instance *instance = ctx;
    struct fl_error_info error;

    (void)was_sent;
    if (call != instance->stream)
        return;
    instance->stream = NULL;
    fl_wire_error(status, &error);
    step(instance, (struct fl_session_event){.type = FL_SESSION_EV_DOWN, .error = &error});
}

static void open_stream(struct instance *instance)
{
    static const struct fl_rpc_call_handler handler = {.on_message = on_message,
                                                       .on_done = on_done};

    instance->stream = fl_rpc_channel_call(
        instance->channel, "/fencelock.v1.LockService/OpenSession", 0, true, &handler, instance);
    FL_REQUIRE(instance->stream != NULL);
}

static void send_message(struct instance *instance, const struct fl_session_effect *effect)
{
    static const struct fl_wire_options options = {.name = "load", .ttl_ms = LOAD_TTL_MS};
    uint8_t *message;
    size_t len;

    FL_REQUIRE(fl_wire_pack(effect, &options, &message, &len) == 0);
    (void)fl_rpc_client_call_send(instance->stream, message, len); /* on_done() reports errors */
}

static struct strict_lock *lock_of(const struct fl_session_effect *effect)
{
    return FL_CONTAINER_OF(effect->request, struct strict_lock, request);
}

/* The names differ in the first digit of their number, which is 0 in a single lock. */
static void make_set(struct strict_lock *lock)
{
    struct set *set = lock->set = fl_xcalloc(1, sizeof *set);

    for (unsigned i = 0; i < LOAD_SET_NAMES; i++) {
        char *name = memcpy(set->names[i], lock->common.name, sizeof set->names[i]);

        strrchr(name, '/')[1] = (char)('0' + i);
        set->members[i] = (struct fl_set_member){.name = name, .mode = FL_EXCLUSIVE};
        if (i > 0)
            fl_part_put(&set->also, (struct fl_part){fl_str_from(name), FL_EXCLUSIVE, 0});
    }
    lock->request.members = set->members;
    lock->request.n_members = LOAD_SET_NAMES;
    lock->request.terms.also = (struct fl_str){(const char *)set->also.data, set->also.len};
}

static void free_set(struct set *set)
{
    if (set != NULL)
        fl_buf_deinit(&set->also);
    free(set);
}

static void on_effect(void *ctx, const struct fl_session_effect *effect)
{
    struct instance *instance = ctx;

    switch (effect->type) {
    case FL_SESSION_FX_CONNECT:
        open_stream(instance);
        break;
    case FL_SESSION_FX_DROP:
        instance->stream = NULL; /* the next one uses the same connection */
        break;
    case FL_SESSION_FX_GRANTED:
        if (load_granted(&lock_of(effect)->common))
            fl_turn_hook_mark(instance->loop, &lock_of(effect)->release);
        break;
    case FL_SESSION_FX_REFUSED:
    case FL_SESSION_FX_RELEASED:
    case FL_SESSION_FX_UNRELEASED:
        if (effect->error->code != 0)
            load_fail(effect->request->name, effect->error->message);
        break;
    case FL_SESSION_FX_LOST:
        load_fail(effect->request->name, fl_lost_cause_text(effect->cause));
    case FL_SESSION_FX_DONE:
        free_set(lock_of(effect)->set);
        load_released(&lock_of(effect)->common);
        break;
    default:
        if (effect->type >= FL_SESSION_FX_SEND_OPEN && effect->type <= FL_SESSION_FX_SEND_CLOSE)
            send_message(instance, effect);
    }
}

static void *open_instance(struct fl_loop *loop, const char *servers, struct fl_tls *tls,
                           unsigned number)
{
    struct instance *instance = fl_xcalloc(1, sizeof *instance);
    const struct fl_rpc_channel_config config = {
        .endpoints = servers, .tls = tls, .random_seed = fl_hash_mix64(number + 1)};
    char why[256] = "";

    instance->loop = loop;
    instance->tick = FL_TIMER_INIT(on_tick);
    if (fl_rpc_channel_new(loop, &config, &instance->channel, why) < 0)
        load_fail(servers, why);
    fl_session_init(&instance->session, LOAD_TTL_MS, LOAD_TIMEOUT_MS, config.random_seed, on_effect,
                    instance);
    return instance;
}

static void release(struct fl_turn_hook *hook)
{
    struct strict_lock *lock = FL_CONTAINER_OF(hook, struct strict_lock, release);

    step(lock->common.instance,
         (struct fl_session_event){.type = FL_SESSION_EV_RELEASE, .request = &lock->request});
}

static void acquire(struct load_lock *common)
{
    struct strict_lock *lock = FL_CONTAINER_OF(common, struct strict_lock, common);

    lock->request = (struct fl_client_request){
        .name = common->name, .mode = FL_EXCLUSIVE, .wait_ms = LOAD_TIMEOUT_MS};
    if (common->is_set)
        make_set(lock);
    lock->release = FL_TURN_HOOK_INIT(release);
    step(common->instance,
         (struct fl_session_event){.type = FL_SESSION_EV_ACQUIRE, .request = &lock->request});
}

const struct load_tier load_strict = {sizeof(struct strict_lock), open_instance, acquire};
