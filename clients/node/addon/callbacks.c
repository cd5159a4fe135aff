/* The callbacks that the addon gives to the library. Each sends one event to JavaScript. */
#include "addon.h"

typedef napi_value copier(napi_env env, const void *object);

static napi_value copy_error(napi_env env, const void *error)
{
    return from_error(env, error);
}

static napi_value copy_handle(napi_env env, const void *handle)
{
    return from_number(env, (double)*(const int64_t *)handle);
}

static napi_value copy_description(napi_env env, const void *description)
{
    return from_description(env, description);
}

static napi_value copy_listing(napi_env env, const void *listing)
{
    return from_listing(env, listing);
}

static napi_value copy_history(napi_env env, const void *history)
{
    return from_history(env, history);
}

static napi_value copy_watch_event(napi_env env, const void *event)
{
    return from_watch_event(env, event);
}

static napi_value copy_leader(napi_env env, const void *leader)
{
    return from_leader(env, leader);
}

/* Without `copy`, the event has only its number. */
static void send_event(enum event event, void *ctx, int number, copier *copy, const void *object)
{
    napi_handle_scope scope;
    napi_env env = event_begin(&scope);

    if (env != nullptr)
        event_send(scope, event, ctx, number, copy != nullptr ? copy(env, object) : nullptr,
                   nullptr);
}

static void send_answer(void *ctx, int code, copier *copy, const void *result,
                        const struct fl_error_info *error)
{
    if (code >= 0)
        send_event(EVENT_DONE, ctx, code, copy, result);
    else
        send_event(EVENT_DONE, ctx, code, error != nullptr ? copy_error : nullptr, error);
}

void on_done(void *ctx, int code, void *, const struct fl_error_info *error)
{
    send_answer(ctx, code, nullptr, nullptr, error);
}

void on_acquired(void *ctx, int code, struct fl_lock *lock, const struct fl_error_info *error)
{
    int64_t handle =
        lock != nullptr ? objects_add(&current_instance->objects, OBJECT_LOCK, lock) : 0;

    send_answer(ctx, code, copy_handle, &handle, error);
}

void on_released(void *ctx, struct fl_lock *, int code, const struct fl_error_info *error)
{
    send_answer(ctx, code, nullptr, nullptr, error);
}

void on_described(void *ctx, int code, void *description, const struct fl_error_info *error)
{
    send_answer(ctx, code, copy_description, description, error);
    fl_description_free(description);
}

void on_listed(void *ctx, int code, void *listing, const struct fl_error_info *error)
{
    send_answer(ctx, code, copy_listing, listing, error);
    fl_listing_free(listing);
}

void on_history(void *ctx, int code, void *history, const struct fl_error_info *error)
{
    send_answer(ctx, code, copy_history, history, error);
    fl_history_free(history);
}

void on_lost(void *ctx, struct fl_lock *, enum fl_lost_cause cause, const char *by,
             const char *reason)
{
    napi_handle_scope scope;
    napi_env env = event_begin(&scope);

    if (env != nullptr)
        event_send(scope, EVENT_LOST, ctx, (int)cause, from_text(env, by), from_text(env, reason));
}

void on_waiter(void *ctx, struct fl_lock *)
{
    send_event(EVENT_WAITER, ctx, 0, nullptr, nullptr);
}

void on_wait_error(void *ctx, const struct fl_error_info *error)
{
    send_event(EVENT_FAILED, ctx, 0, copy_error, error);
}

void on_state(void *ctx, enum fl_client_state state, const struct fl_error_info *error)
{
    send_event(EVENT_STATE, ctx, (int)state, state == FL_CLIENT_DISCONNECTED ? copy_error : nullptr,
               error);
}

void on_elected(void *ctx, struct fl_election *, uint64_t)
{
    send_event(EVENT_ELECTED, ctx, 0, nullptr, nullptr);
}

void on_election_error(void *ctx, struct fl_election *, const struct fl_error_info *error)
{
    send_event(EVENT_FAILED, ctx, 0, copy_error, error);
}

void on_watch_event(void *ctx, const struct fl_watch_event *event)
{
    send_event(EVENT_ITEM, ctx, 0, copy_watch_event, event);
}

void on_leader(void *ctx, const struct fl_leader *leader)
{
    send_event(EVENT_ITEM, ctx, 0, copy_leader, leader);
}
