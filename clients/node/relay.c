/*
 * The callbacks that the Node.js package gives to libfencelock.
 *
 * koffi allows only 8,192 registered callbacks per process, and never frees those of a thread that
 * has ended. After a worker's terminate(), no JavaScript runs that could free them. The library
 * therefore gets the fixed functions of this file, which pass each event to a listener that exists
 * only during one call of relay_run(). For the same reason, this file owns the results of requests.
 *
 * Callbacks run only on the thread that owns the client (`dispatch` in fl_client_options). The file
 * is not linked with libfencelock: relay.js passes the functions that it needs.
 */
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>

#define EXPORTED __attribute__((visibility("default")))

typedef void listener_function(const char *event, void *ctx, int64_t number, const void *first,
                               const void *second);
typedef void object_function(void *object);

/*
 * An entry for one request, which later owns the request's result. The entries of a thread form a
 * circular list, whose head is an entry without `free_object`.
 */
struct result {
    struct result *previous, *next;
    void *ctx;
    void *object;
    object_function *free_object;
};

/* A thread can load the package several times. `copy` is any address that tells the copies apart.
 */
struct receiver {
    const void *copy;
    listener_function *listener;
};

static _Thread_local struct receiver current;

/*
 * Calls a library function that may run callbacks, and passes their events to the listener `to`.
 * Events that occur outside such a call are dropped.
 */
EXPORTED void relay_run(const void *copy, object_function *function, void *object,
                        listener_function *to)
{
    struct receiver outer = current;

    current = (struct receiver){copy, to};
    function(object);
    current = outer;
}

/*
 * Inside relay_run() of the same copy, calls another function with the same listener. Otherwise it
 * does nothing, and returns false. Nested calls cannot each bring a listener: koffi has 64
 * temporary callbacks, and frees them only when its outermost call returns.
 */
EXPORTED bool relay_run_nested(const void *copy, object_function *function, void *object)
{
    if (current.copy != copy)
        return false;
    function(object);
    return true;
}

static void relay(const char *event, void *ctx, int64_t number, const void *first,
                  const void *second)
{
    if (current.listener != NULL)
        current.listener(event, ctx, number, first, second);
}

/* ---- Results ---- */

/* Returns a new, empty list of results, or NULL if there is no memory. */
EXPORTED struct result *relay_results_new(void)
{
    struct result *head = calloc(1, sizeof *head);

    if (head != NULL)
        head->previous = head->next = head;
    return head;
}

/*
 * Adds an entry to the list, and returns it, or NULL if there is no memory. Pass the entry as the
 * `ctx` of a request whose callback is relay_on_result().
 */
EXPORTED struct result *relay_result_new(struct result *head, void *ctx,
                                         object_function *free_object)
{
    struct result *result = malloc(sizeof *result);

    if (result == NULL)
        return NULL;
    *result = (struct result){head, head->next, ctx, NULL, free_object};
    head->next = head->next->previous = result;
    return result;
}

/* Frees an entry and its result. Call it only after the request has ended. It accepts NULL. */
EXPORTED void relay_result_free(struct result *result)
{
    if (result == NULL)
        return;
    result->previous->next = result->next;
    result->next->previous = result->previous;
    if (result->object != NULL)
        result->free_object(result->object);
    free(result);
}

/*
 * Frees the list and all remaining results. It runs when the thread ends, after the thread's
 * clients have been freed.
 */
EXPORTED void relay_results_free(struct result *head)
{
    for (struct result *result = head->next, *next; result != head; result = next) {
        next = result->next;
        relay_result_free(result);
    }
    free(head);
}

/* ---- Callbacks, with the signatures from fencelock.h, admin.h and election.h ---- */

EXPORTED void relay_on_result(void *ctx, int code, void *object, const void *error)
{
    struct result *result = ctx;

    result->object = object;
    relay("done", result->ctx, code, object, error);
}

EXPORTED void relay_on_done(void *ctx, int code, void *nothing, const void *error)
{
    relay("done", ctx, code, nothing, error);
}

EXPORTED void relay_on_released(void *ctx, void *lock, int code, const void *error)
{
    relay("done", ctx, code, lock, error);
}

EXPORTED void relay_on_lost(void *ctx, void *lock, int cause, const char *by, const char *reason)
{
    (void)lock;
    relay("lost", ctx, cause, by, reason);
}

EXPORTED void relay_on_waiter(void *ctx, void *lock)
{
    relay("waiter", ctx, 0, lock, NULL);
}

EXPORTED void relay_on_wait_error(void *ctx, const void *error)
{
    relay("failed", ctx, 0, error, NULL);
}

EXPORTED void relay_on_state(void *ctx, int state, const void *error)
{
    relay("state", ctx, state, error, NULL);
}

EXPORTED void relay_on_elected(void *ctx, void *election, uint64_t token)
{
    relay("elected", ctx, (int64_t)token, election, NULL);
}

EXPORTED void relay_on_election_error(void *ctx, void *election, const void *error)
{
    relay("failed", ctx, 0, error, election);
}

/* For a watch's events, and for an observer's leaders. */
EXPORTED void relay_on_event(void *ctx, const void *event)
{
    relay("event", ctx, 0, event, NULL);
}
