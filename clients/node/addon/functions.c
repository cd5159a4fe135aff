/* The functions that JavaScript calls. functions.d.ts has their parameters and results. */
#include <string.h>
#ifdef __GLIBC__
#include <dlfcn.h>
#endif

#include "addon.h"

static int64_t number_at(struct call *call, size_t index)
{
    return call_number(call, call->arguments[index]);
}

static uint32_t count_at(struct call *call, size_t index)
{
    return (uint32_t)number_at(call, index);
}

static const char *text_at(struct call *call, size_t index)
{
    return call_text(call, call->arguments[index]);
}

/* The number of a listener, which the library returns with each event. */
static void *ctx_at(struct call *call, size_t index)
{
    return (void *)(uintptr_t)number_at(call, index);
}

static enum fl_lock_tier tier_at(struct call *call, size_t index)
{
    return number_at(call, index) != 0 ? FL_FAST : FL_STRICT;
}

/* The first argument is the handle of the object that a function works on. */
static void *object_of(struct call *call, enum object_kind kind)
{
    return objects_find(&call->instance->objects, kind, number_at(call, 0));
}

static struct fl_client *client_of(struct call *call)
{
    struct client *client = object_of(call, OBJECT_CLIENT);

    return client != nullptr ? client->native : nullptr;
}

/* The result of a function that starts a request: undefined, or its error. */
static napi_value started(struct call *call, int code, const struct fl_error_info *error)
{
    return code < 0 ? from_error(call->env, error) : nullptr;
}

/* ---- Clients ---- */

static const char *text_option(struct call *call, const char *name)
{
    return call_text(call, call_property(call, call->arguments[2], name));
}

static uint32_t count_option(struct call *call, const char *name)
{
    return (uint32_t)call_number(call, call_property(call, call->arguments[2], name));
}

static napi_value js_new_client(struct call *call)
{
    const char *endpoints = text_at(call, 1);
    struct fl_client_tls tls = {
        .ca = text_option(call, "ca"),
        .cert = text_option(call, "cert"),
        .key = text_option(call, "key"),
        .server_name = text_option(call, "serverName"),
    };
    struct fl_client_options options = {
        .name = text_option(call, "name"),
        .ttl_ms = count_option(call, "ttl"),
        .lock_delay_ms = count_option(call, "lockDelay"),
        .timeout_ms = count_option(call, "timeout"),
        .tls = count_option(call, "hasTls") ? &tls : nullptr,
        .credential = text_option(call, "credential"),
        .credential_file = text_option(call, "credentialFile"),
        .dispatch = true,
        .on_state = on_state,
        .ctx = ctx_at(call, 0),
    };
    struct fl_error_info error;
    struct fl_client *client;

    if (call->has_failed)
        return nullptr;
    if (fl_client_new(endpoints, &options, &client, &error) < 0)
        return from_error(call->env, &error);
    return from_number(call->env, (double)instance_take_client(call->instance, client));
}

static napi_value js_client_state(struct call *call)
{
    return from_number(call->env, fl_client_state(client_of(call), nullptr));
}

static napi_value js_dispatch(struct call *call)
{
    fl_client_dispatch(client_of(call));
    return nullptr;
}

static napi_value js_keep_alive(struct call *call)
{
    struct client *client = object_of(call, OBJECT_CLIENT);

    if (client != nullptr)
        instance_keep_alive(client, number_at(call, 1));
    return nullptr;
}

static napi_value js_delay_close(struct call *call)
{
    struct client *client = object_of(call, OBJECT_CLIENT);

    if (client != nullptr) {
        client->delays_close = true;
        fl_lock_delay_close(
            objects_find(&call->instance->objects, OBJECT_LOCK, number_at(call, 1)));
    }
    return nullptr;
}

static napi_value js_cancel(struct call *call)
{
    fl_cancel(client_of(call), ctx_at(call, 1));
    return nullptr;
}

static napi_value js_close_client(struct call *call)
{
    return from_number(call->env, fl_client_close_async(client_of(call), on_done, ctx_at(call, 1)));
}

static napi_value js_free_client(struct call *call)
{
    instance_free_client(call->instance, number_at(call, 0));
    return nullptr;
}

/* ---- Locks ---- */

static napi_value js_acquire(struct call *call)
{
    struct fl_client *client = client_of(call);
    void *ctx = ctx_at(call, 1);
    uint32_t n_members;
    const struct fl_set_member *members = call_members(call, call->arguments[2], &n_members);
    const char *name = members == nullptr ? text_at(call, 2) : nullptr;
    struct fl_acquire_options options = {
        .ctx = ctx_at(call, 3),
        .mode = (enum fl_lock_mode)count_at(call, 4),
        .limit = count_at(call, 5),
        .wait_ms = count_at(call, 6),
        .max_hold_ms = count_at(call, 7),
        .min_hold_ms = count_at(call, 8),
        .tier = tier_at(call, 9),
        .value = text_at(call, 10),
        .lease_ms = count_at(call, 11),
        .lease_id = text_at(call, 12),
        .newest_only = number_at(call, 13),
        .take = count_at(call, 14),
        .on_waiter = number_at(call, 15) ? on_waiter : nullptr,
        .on_lost = on_lost,
        .on_wait_error = on_wait_error,
    };
    struct fl_error_info error;
    int r;

    if (call->has_failed)
        return nullptr;
    if (members != nullptr)
        r = fl_acquire_all_async(client, members, n_members, &options, on_acquired, ctx, &error);
    else
        r = fl_acquire_async(client, name, &options, on_acquired, ctx, &error);
    return started(call, r, &error);
}

static napi_value js_extend(struct call *call)
{
    struct fl_lock *lock = objects_find(&call->instance->objects, OBJECT_LOCK, number_at(call, 2));
    void *ctx = ctx_at(call, 1);
    uint32_t lease_ms = count_at(call, 3);
    struct fl_error_info error;

    if (call->has_failed)
        return nullptr;
    return started(call, fl_extend_async(lock, lease_ms, on_done, ctx, &error), &error);
}

static napi_value js_release_lease(struct call *call)
{
    struct fl_client *client = client_of(call);
    void *ctx = ctx_at(call, 1);
    const char *name = text_at(call, 2), *id = text_at(call, 3);
    struct fl_error_info error;

    if (call->has_failed)
        return nullptr;
    return started(call, fl_release_lease_async(client, name, id, on_done, ctx, &error), &error);
}

static napi_value js_force_release(struct call *call)
{
    struct fl_client *client = client_of(call);
    void *ctx = ctx_at(call, 1);
    const char *name = text_at(call, 2), *reason = text_at(call, 4);
    uint64_t token = (uint64_t)number_at(call, 3);
    struct fl_error_info error;

    if (call->has_failed)
        return nullptr;
    return started(
        call, fl_force_release_async(client, name, token, nullptr, reason, on_done, ctx, &error),
        &error);
}

static napi_value js_release(struct call *call)
{
    return from_number(
        call->env, fl_release_async(object_of(call, OBJECT_LOCK), on_released, ctx_at(call, 1)));
}

static napi_value js_free_lock(struct call *call)
{
    fl_lock_free(objects_take(&call->instance->objects, OBJECT_LOCK, number_at(call, 0)));
    return nullptr;
}

static napi_value js_lock_token(struct call *call)
{
    return from_number(call->env, (double)fl_lock_token(object_of(call, OBJECT_LOCK)));
}

static napi_value js_lock_fast_token(struct call *call)
{
    return from_number(call->env, (double)fl_lock_fast_token(object_of(call, OBJECT_LOCK)).value);
}

static napi_value js_lock_remaining(struct call *call)
{
    return from_number(call->env, (double)fl_lock_remaining_ms(object_of(call, OBJECT_LOCK)));
}

static napi_value js_lock_lost_cause(struct call *call)
{
    return from_number(call->env, fl_lock_lost_cause(object_of(call, OBJECT_LOCK)));
}

static napi_value js_lock_lease_id(struct call *call)
{
    return from_text(call->env, fl_lock_lease_id(object_of(call, OBJECT_LOCK)));
}

static napi_value js_lock_members(struct call *call)
{
    return from_members(call->env, object_of(call, OBJECT_LOCK));
}

static napi_value js_lock_progress(struct call *call)
{
    fl_lock_progress(object_of(call, OBJECT_LOCK));
    return nullptr;
}

/* ---- Queries and watches ---- */

static napi_value js_describe(struct call *call)
{
    struct fl_client *client = client_of(call);
    void *ctx = ctx_at(call, 1);
    const char *name = text_at(call, 2);
    enum fl_lock_tier tier = tier_at(call, 3);
    uint32_t waiters_max = count_at(call, 4);
    struct fl_error_info error;

    if (call->has_failed)
        return nullptr;
    return started(call,
                   fl_describe_async(client, name, tier, waiters_max, on_described, ctx, &error),
                   &error);
}

static napi_value js_list_names(struct call *call)
{
    struct fl_client *client = client_of(call);
    void *ctx = ctx_at(call, 1);
    const char *prefix = text_at(call, 2), *page = text_at(call, 4);
    enum fl_lock_tier tier = tier_at(call, 3);
    uint32_t size = count_at(call, 5);
    struct fl_error_info error;

    if (call->has_failed)
        return nullptr;
    return started(call,
                   fl_list_names_async(client, prefix, tier, page, size, on_listed, ctx, &error),
                   &error);
}

static napi_value js_history(struct call *call)
{
    struct fl_client *client = client_of(call);
    void *ctx = ctx_at(call, 1);
    const char *name = text_at(call, 2);
    uint64_t ago_ms = (uint64_t)number_at(call, 3);
    uint32_t max = count_at(call, 4);
    struct fl_error_info error;

    if (call->has_failed)
        return nullptr;
    return started(call, fl_history_async(client, name, ago_ms, max, on_history, ctx, &error),
                   &error);
}

static napi_value js_watch(struct call *call)
{
    struct fl_client *client = client_of(call);
    void *ctx = ctx_at(call, 1);
    const char *name = text_at(call, 2);
    bool is_prefix = number_at(call, 3);
    struct fl_error_info error;

    if (call->has_failed)
        return nullptr;
    return started(call,
                   fl_watch_async(client, name, is_prefix, on_watch_event, on_done, ctx, &error),
                   &error);
}

static napi_value js_observe(struct call *call)
{
    struct fl_client *client = client_of(call);
    void *ctx = ctx_at(call, 1);
    const char *name = text_at(call, 2);
    struct fl_error_info error;

    if (call->has_failed)
        return nullptr;
    return started(call, fl_observe_leader_async(client, name, on_leader, on_done, ctx, &error),
                   &error);
}

static napi_value js_pause_watch(struct call *call)
{
    fl_watch_pause(client_of(call), ctx_at(call, 1), number_at(call, 2));
    return nullptr;
}

/* ---- Elections ---- */

static napi_value js_new_election(struct call *call)
{
    struct fl_client *client = client_of(call);
    const char *name = text_at(call, 2);
    struct fl_election_options options = {
        .ctx = ctx_at(call, 1),
        .max_hold_ms = count_at(call, 3),
        .value = text_at(call, 4),
        .on_elected = on_elected,
        .on_error = on_election_error,
    };
    struct fl_error_info error;
    struct fl_election *election;

    if (call->has_failed)
        return nullptr;
    if (fl_election_new(client, name, &options, &election, &error) < 0)
        return from_error(call->env, &error);
    return from_number(call->env,
                       (double)objects_add(&call->instance->objects, OBJECT_ELECTION, election));
}

static napi_value js_is_leader(struct call *call)
{
    return from_bool(call->env,
                     fl_election_is_leader(object_of(call, OBJECT_ELECTION), count_at(call, 1)));
}

static napi_value js_election_token(struct call *call)
{
    return from_number(call->env, (double)fl_election_token(object_of(call, OBJECT_ELECTION)));
}

static napi_value js_election_progress(struct call *call)
{
    fl_election_progress(object_of(call, OBJECT_ELECTION));
    return nullptr;
}

static napi_value js_resign(struct call *call)
{
    return from_number(call->env, fl_election_resign_async(object_of(call, OBJECT_ELECTION),
                                                           on_done, ctx_at(call, 1)));
}

static napi_value js_close_election(struct call *call)
{
    return from_number(call->env, fl_election_close_async(object_of(call, OBJECT_ELECTION), on_done,
                                                          ctx_at(call, 1)));
}

static napi_value js_free_election(struct call *call)
{
    fl_election_free(objects_take(&call->instance->objects, OBJECT_ELECTION, number_at(call, 0)));
    return nullptr;
}

/* ---- Functions without an object ---- */

static napi_value js_error_text(struct call *call)
{
    return from_text(call->env, fl_strerror((int)number_at(call, 0)));
}

static napi_value js_lost_cause_text(struct call *call)
{
    return from_text(call->env, fl_lost_cause_text((enum fl_lost_cause)count_at(call, 0)));
}

static napi_value js_lost_cause_name(struct call *call)
{
    return from_text(call->env, fl_lost_cause_name((enum fl_lost_cause)count_at(call, 0)));
}

static napi_value js_new_lease_id(struct call *call)
{
    char id[FL_LEASE_ID_SIZE];

    return fl_lease_new_id(id) == FL_OK ? from_text(call->env, id) : nullptr;
}

static napi_value js_idempotency_key(struct call *call)
{
    const char *name = text_at(call, 0), *work_item = text_at(call, 1);
    size_t size;
    char *key;

    if (name == nullptr || work_item == nullptr)
        return nullptr;
    size = 3 * (strlen(name) + strlen(work_item)) + 2; /* each byte may become %XX */
    key = call_allocate(call, size);
    return fl_idempotency_key(name, work_item, key, size) >= 0 ? from_text(call->env, key)
                                                               : nullptr;
}

static napi_value js_count_objects(struct call *call)
{
    return from_number(call->env, call->instance->objects.n_used);
}

/* ---- Loading ---- */

static const struct function {
    const char *name;
    napi_value (*run)(struct call *call);
} functions[] = {
    {"newClient", js_new_client},
    {"clientState", js_client_state},
    {"dispatch", js_dispatch},
    {"keepAlive", js_keep_alive},
    {"delayClose", js_delay_close},
    {"cancel", js_cancel},
    {"closeClient", js_close_client},
    {"freeClient", js_free_client},
    {"acquire", js_acquire},
    {"extend", js_extend},
    {"releaseLease", js_release_lease},
    {"forceRelease", js_force_release},
    {"release", js_release},
    {"freeLock", js_free_lock},
    {"lockToken", js_lock_token},
    {"lockFastToken", js_lock_fast_token},
    {"lockRemaining", js_lock_remaining},
    {"lockLostCause", js_lock_lost_cause},
    {"lockLeaseId", js_lock_lease_id},
    {"lockMembers", js_lock_members},
    {"lockProgress", js_lock_progress},
    {"describe", js_describe},
    {"listNames", js_list_names},
    {"history", js_history},
    {"watch", js_watch},
    {"observe", js_observe},
    {"pauseWatch", js_pause_watch},
    {"newElection", js_new_election},
    {"isLeader", js_is_leader},
    {"electionToken", js_election_token},
    {"electionProgress", js_election_progress},
    {"resign", js_resign},
    {"closeElection", js_close_election},
    {"freeElection", js_free_election},
    {"errorText", js_error_text},
    {"lostCauseText", js_lost_cause_text},
    {"lostCauseName", js_lost_cause_name},
    {"newLeaseId", js_new_lease_id},
    {"idempotencyKey", js_idempotency_key},
    {"countObjects", js_count_objects},
};

static napi_value invoke(napi_env env, napi_callback_info info)
{
    struct instance *outer = current_instance;
    struct call call = {.env = env};
    size_t count = ARGUMENTS_MAX;
    const struct function *function;
    napi_value result;
    void *instance, *data;

    if (napi_get_cb_info(env, info, &count, call.arguments, nullptr, &data) != napi_ok ||
        napi_get_instance_data(env, &instance) != napi_ok)
        return nullptr;
    function = data;
    current_instance = call.instance = instance;
    result = function->run(&call);
    current_instance = outer;
    call_deinit(&call);
    if (call.has_failed)
        napi_throw_type_error(env, nullptr, "Fencelock's addon cannot read an argument");
    return result;
}

/* Returns the functions, so none of them can run without an instance. Call it only once. */
static napi_value start(napi_env env, napi_callback_info info)
{
    napi_value arguments[2], result, value;
    size_t count = 2;
    bool is_main_thread;

    if (napi_get_cb_info(env, info, &count, arguments, nullptr, nullptr) != napi_ok ||
        napi_get_value_bool(env, arguments[1], &is_main_thread) != napi_ok ||
        !instance_start(env, arguments[0], is_main_thread) ||
        napi_create_object(env, &result) != napi_ok)
        return nullptr;
    /* Whoever can still create a client keeps the listener alive. */
    if (napi_set_named_property(env, result, "listener", arguments[0]) != napi_ok)
        return nullptr;
    for (size_t i = 0; i < sizeof functions / sizeof *functions; i++)
        if (napi_create_function(env, functions[i].name, NAPI_AUTO_LENGTH, invoke,
                                 (void *)&functions[i], &value) != napi_ok ||
            napi_set_named_property(env, result, functions[i].name, value) != napi_ok)
            return nullptr;
    return result;
}

/* Whether the process uses another allocator than the addon, which only deep binding can cause. It
 * compares posix_memalign, because the address of malloc is a stub inside Node.js. */
static bool has_other_allocator(void)
{
#ifdef __GLIBC__
    return dlsym(dlopen(nullptr, RTLD_LAZY), "posix_memalign") !=
           dlsym(RTLD_DEFAULT, "posix_memalign");
#else
    return false;
#endif
}

NAPI_MODULE_INIT()
{
    napi_value value = nullptr;

    napi_create_function(env, "start", NAPI_AUTO_LENGTH, start, nullptr, &value);
    napi_set_named_property(env, exports, "start", value);
    napi_set_named_property(env, exports, "hasOtherAllocator",
                            from_bool(env, has_other_allocator()));
    return exports;
}
