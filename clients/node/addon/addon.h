/*
 * libfencelock for Node.js, through Node-API. functions.d.ts describes it from JavaScript's side.
 *
 * The library keeps its own thread, so a blocked event loop delays no heartbeat. That thread only
 * wakes the event loop. The callbacks then run on the thread that owns the client, and pass copies
 * of their results to one JavaScript function. JavaScript knows a native object only by a handle,
 * which is a number. The addon owns the objects, because no JavaScript runs that could free them
 * after a worker's terminate().
 */
#ifndef FL_NODE_ADDON_H
#define FL_NODE_ADDON_H

#ifdef _WIN32
#define NAPI_EXTERN __declspec(dllimport) /* see packaging/dist/windows.py */
#endif
#include <node_api.h>

#include <fencelock/admin.h>
#include <fencelock/bindings.h>
#include <fencelock/election.h>

/* ---- objects.c: the native objects of one instance of the addon ---- */

enum object_kind { OBJECT_NONE, OBJECT_CLIENT, OBJECT_ELECTION, OBJECT_LOCK };

struct objects {
    struct object *slots;
    uint32_t n_slots, n_used;
    uint32_t first_free; /* equals `n_slots` if no slot is free */
};

/* Returns the new handle, which is never 0. */
int64_t objects_add(struct objects *objects, enum object_kind kind, void *pointer);
/* Returns nullptr if the handle is stale, or belongs to another kind. The library accepts that. */
void *objects_find(const struct objects *objects, enum object_kind kind, int64_t handle);
/* Like objects_find(), but the handle is stale afterwards. */
void *objects_take(struct objects *objects, enum object_kind kind, int64_t handle);
/* Takes each object of this kind, and passes it to `end`, which may add objects of other kinds. */
void objects_take_all(struct objects *objects, enum object_kind kind, void (*end)(void *pointer));
void objects_deinit(struct objects *objects);

/* Like realloc(), but ends the process if there is no memory, as Node.js itself does. */
void *addon_realloc(void *block, size_t size);

/* ---- instance.c: one load of the addon, on one thread ---- */

struct client {
    struct fl_client *native;
    struct instance *instance;
    struct client *next;
    _Atomic bool has_callbacks;
    bool keeps_alive;  /* the process waits for this client */
    bool delays_close; /* its close waits for work in JavaScript */
};

struct instance {
    napi_env env;
    /* Counts the clients, so that a sandbox without any, such as Jest's, can be collected. nullptr
     * once the thread is ending. */
    napi_ref listener;
    bool is_main_thread;
    struct objects objects;
    struct client *clients;
    unsigned n_keeping_alive;
    napi_threadsafe_function wakers[2];
    _Atomic unsigned next_waker;
    _Atomic bool is_woken;
};

/* In the order of EVENTS in ../native.js. */
enum event {
    EVENT_DONE,
    EVENT_LOST,
    EVENT_WAITER,
    EVENT_FAILED,
    EVENT_STATE,
    EVENT_ELECTED,
    EVENT_ITEM,
};

/* The instance whose code is running. The library's callbacks run only inside that code. */
extern thread_local struct instance *current_instance;

/* Returns false if Node.js refuses, as it does while a worker is being terminated. */
bool instance_start(napi_env env, napi_value listener, bool is_main_thread);
int64_t instance_take_client(struct instance *instance, struct fl_client *native);
void instance_free_client(struct instance *instance, int64_t handle);
void instance_keep_alive(struct client *client, bool is_needed);
/* Returns nullptr if JavaScript can no longer run. Pass any other result to event_send(). */
napi_env event_begin(napi_handle_scope *ret_scope);
/* `first` and `second` may be nullptr. */
void event_send(napi_handle_scope scope, enum event event, void *ctx, int number, napi_value first,
                napi_value second);

/* ---- arguments.c: from JavaScript to C. A missing value, undefined and null are zero. ---- */

/* An acquire has the most, because reading its options from an object would be much slower. */
#define ARGUMENTS_MAX 16

struct call {
    napi_env env;
    struct instance *instance;
    napi_value arguments[ARGUMENTS_MAX];
    struct call_block *blocks; /* freed when the call returns */
    bool has_failed;           /* a value could not be read, so nothing may be started */
};

/* Accepts a number or a boolean. */
int64_t call_number(struct call *call, napi_value value);
const char *call_text(struct call *call, napi_value value);
napi_value call_property(struct call *call, napi_value object, const char *name);
/* Returns nullptr if the value is not an array. */
const struct fl_set_member *call_members(struct call *call, napi_value value, uint32_t *ret_count);
void *call_allocate(struct call *call, size_t size);
void call_deinit(struct call *call);

/* ---- values.c: from C to JavaScript. A missing text becomes the empty string. ---- */

napi_value from_number(napi_env env, double number);
napi_value from_bool(napi_env env, bool flag);
napi_value from_text(napi_env env, const char *text);
napi_value from_error(napi_env env, const struct fl_error_info *error);
napi_value from_members(napi_env env, const struct fl_lock *lock);
napi_value from_description(napi_env env, const struct fl_description *description);
napi_value from_listing(napi_env env, const struct fl_listing *listing);
napi_value from_history(napi_env env, const struct fl_history *history);
napi_value from_watch_event(napi_env env, const struct fl_watch_event *event);
napi_value from_leader(napi_env env, const struct fl_leader *leader);

/* ---- callbacks.c: each `ctx` is the number of a listener in JavaScript ---- */

void on_done(void *ctx, int code, void *nothing, const struct fl_error_info *error);
void on_acquired(void *ctx, int code, struct fl_lock *lock, const struct fl_error_info *error);
void on_released(void *ctx, struct fl_lock *lock, int code, const struct fl_error_info *error);
void on_described(void *ctx, int code, void *description, const struct fl_error_info *error);
void on_listed(void *ctx, int code, void *listing, const struct fl_error_info *error);
void on_history(void *ctx, int code, void *history, const struct fl_error_info *error);
void on_lost(void *ctx, struct fl_lock *lock, enum fl_lost_cause cause, const char *by,
             const char *reason);
void on_waiter(void *ctx, struct fl_lock *lock);
void on_wait_error(void *ctx, const struct fl_error_info *error);
void on_state(void *ctx, enum fl_client_state state, const struct fl_error_info *error);
void on_elected(void *ctx, struct fl_election *election, uint64_t token);
void on_election_error(void *ctx, struct fl_election *election, const struct fl_error_info *error);
void on_watch_event(void *ctx, const struct fl_watch_event *event);
void on_leader(void *ctx, const struct fl_leader *leader);

#endif
