/*
 * Connects the clients of one thread to its event loop, and frees them when a worker ends.
 *
 * A thread-safe function wakes the event loop. If it is called again while it runs, Node.js repeats
 * it up to a thousand times before it serves any timer or socket. Under load, that always happens,
 * because the promises that it resolves run as part of it. So two such functions take turns: while
 * one runs, the library calls the other, and the event loop continues after at most two.
 */
#include <stdatomic.h>
#include <stdlib.h>

#include "addon.h"

thread_local struct instance *current_instance;

/* Runs on any thread. */
static void wake(void *ctx)
{
    struct client *client = ctx;
    struct instance *instance = client->instance;

    client->has_callbacks = true;
    if (!atomic_exchange(&instance->is_woken, true))
        napi_call_threadsafe_function(instance->wakers[instance->next_waker], nullptr,
                                      napi_tsfn_nonblocking);
}

static void on_woken(napi_env env, napi_value, void *ctx, void *)
{
    struct instance *instance = ctx, *outer = current_instance;

    if (env == nullptr || instance->listener == nullptr) /* the thread is ending */
        return;
    instance->next_waker ^= 1;
    instance->is_woken = false;
    current_instance = instance;
    /* A listener may add a client at the front. Clients are freed only by promises, and those run
     * after this function. */
    for (struct client *client = instance->clients; client != nullptr; client = client->next)
        if (atomic_exchange(&client->has_callbacks, false))
            fl_client_dispatch(client->native);
    current_instance = outer;
}

static void end_election(void *election)
{
    fl_election_free(election);
}

static void end_client(void *pointer)
{
    struct client *client = pointer;

    if (client->delays_close) {
        /* The work that the close waits for will never end. First end the cancelled calls, whose
         * memory would otherwise leak. */
        fl_client_dispatch(client->native);
        fl_client_abandon(client->native);
    } else {
        fl_client_free(client->native);
    }
    free(client);
}

static void end_lock(void *lock)
{
    fl_lock_free(lock);
}

/* A worker's clients are freed, or their heartbeats would keep their locks held. The main thread
 * does not wait for that, because the process ends. */
static void on_thread_end(void *ctx)
{
    struct instance *instance = ctx;

    for (struct client *client = instance->clients; client != nullptr; client = client->next)
        fl_client_set_wake(client->native, nullptr, nullptr);
    instance->clients = nullptr;
    napi_delete_reference(instance->env, instance->listener);
    instance->listener = nullptr;
    if (instance->is_main_thread)
        return;
    current_instance = instance;
    objects_take_all(&instance->objects, OBJECT_ELECTION, end_election);
    objects_take_all(&instance->objects, OBJECT_CLIENT, end_client);
    objects_take_all(&instance->objects, OBJECT_LOCK, end_lock);
    current_instance = nullptr;
}

static void free_instance(napi_env, void *pointer, void *)
{
    struct instance *instance = pointer;

    objects_deinit(&instance->objects);
    free(instance);
}

static bool start_waker(struct instance *instance, napi_threadsafe_function *ret_waker)
{
    napi_env env = instance->env;

    return napi_create_threadsafe_function(env, nullptr, nullptr, from_text(env, "fencelock"), 0, 1,
                                           nullptr, nullptr, instance, on_woken,
                                           ret_waker) == napi_ok &&
           napi_unref_threadsafe_function(env, *ret_waker) == napi_ok;
}

bool instance_start(napi_env env, napi_value listener, bool is_main_thread)
{
    struct instance *instance = addon_realloc(nullptr, sizeof *instance);

    *instance = (struct instance){.env = env, .is_main_thread = is_main_thread};
    if (napi_set_instance_data(env, instance, free_instance, nullptr) != napi_ok) {
        free(instance);
        return false;
    }
    /* Hooks run in reverse order, so ours runs before Node.js destroys the wakers. */
    return start_waker(instance, &instance->wakers[0]) &&
           start_waker(instance, &instance->wakers[1]) &&
           napi_create_reference(env, listener, 0, &instance->listener) == napi_ok &&
           napi_add_env_cleanup_hook(env, on_thread_end, instance) == napi_ok;
}

int64_t instance_take_client(struct instance *instance, struct fl_client *native)
{
    struct client *client = addon_realloc(nullptr, sizeof *client);

    *client = (struct client){.native = native, .instance = instance, .next = instance->clients};
    instance->clients = client;
    napi_reference_ref(instance->env, instance->listener, nullptr);
    fl_client_set_wake(native, wake, client);
    return objects_add(&instance->objects, OBJECT_CLIENT, client);
}

void instance_free_client(struct instance *instance, int64_t handle)
{
    struct client *client = objects_take(&instance->objects, OBJECT_CLIENT, handle);
    struct client **link = &instance->clients;

    if (client == nullptr)
        return;
    while (*link != client)
        link = &(*link)->next;
    *link = client->next;
    instance_keep_alive(client, false);
    fl_client_set_wake(client->native, nullptr, nullptr);
    fl_client_free(client->native);
    free(client);
    napi_reference_unref(instance->env, instance->listener, nullptr);
}

void instance_keep_alive(struct client *client, bool is_needed)
{
    struct instance *instance = client->instance;

    if (client->keeps_alive == is_needed)
        return;
    client->keeps_alive = is_needed;
    if (is_needed && instance->n_keeping_alive++ == 0)
        napi_ref_threadsafe_function(instance->env, instance->wakers[0]);
    else if (!is_needed && --instance->n_keeping_alive == 0)
        napi_unref_threadsafe_function(instance->env, instance->wakers[0]);
}

napi_env event_begin(napi_handle_scope *ret_scope)
{
    struct instance *instance = current_instance;

    if (instance->listener == nullptr ||
        napi_open_handle_scope(instance->env, ret_scope) != napi_ok)
        return nullptr;
    return instance->env;
}

void event_send(napi_handle_scope scope, enum event event, void *ctx, int number, napi_value first,
                napi_value second)
{
    napi_env env = current_instance->env;
    napi_value arguments[] = {from_number(env, event), from_number(env, (double)(uintptr_t)ctx),
                              from_number(env, number), first, second};
    size_t count = first == nullptr ? 3 : second == nullptr ? 4 : 5;
    napi_value listener = nullptr, result;

    napi_get_reference_value(env, current_instance->listener, &listener);
    /* An exception that stayed pending would drop the next events, so it becomes an uncaught one.
     */
    if (napi_call_function(env, listener, listener, count, arguments, &result) ==
            napi_pending_exception &&
        napi_get_and_clear_last_exception(env, &result) == napi_ok)
        napi_fatal_exception(env, result);
    napi_close_handle_scope(env, scope);
}
