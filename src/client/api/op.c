/* Posts operations to the loop thread, and finishes or cancels them. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/alloc.h"
#include "client/api/client.h"

#define EAGER_WAIT_NS 10000000
#define SECOND_NS     1000000000

void fl_client__post_and_unlock(struct fl_client *client, struct fl_callback *callback)
{
    FL_NOT_CANCELLED;

    fl_list_append(&client->inbox, &callback->link);
    pthread_rwlock_rdlock(&client->waking);
    /* Release `mutex` first, since the loop locks it as soon as it wakes. */
    pthread_mutex_unlock(&client->mutex);
    fl_wake_send(&client->wake);
    pthread_rwlock_unlock(&client->waking);
}

int fl_client__post(struct fl_client *client, struct fl_callback *callback)
{
    pthread_mutex_lock(&client->mutex);
    if (client->is_stopped) {
        pthread_mutex_unlock(&client->mutex);
        return FL_E_CLOSED;
    }
    fl_client__post_and_unlock(client, callback);
    return FL_OK;
}

void fl_client__take_inbox(struct fl_wake *wake)
{
    struct fl_client *client = FL_CONTAINER_OF(wake, struct fl_client, wake);
    struct fl_list taken;

    fl_list_init(&taken);
    pthread_mutex_lock(&client->mutex);
    fl_list_move_all(&taken, &client->inbox);
    pthread_mutex_unlock(&client->mutex);
    while (!fl_list_is_empty(&taken)) {
        struct fl_callback *callback = FL_CONTAINER_OF(taken.next, struct fl_callback, link);

        fl_list_remove(&callback->link);
        callback->run(callback);
    }
}

void fl_client__wait(sem_t *semaphore)
{
    while (sem_wait(semaphore) != 0)
        continue;
}

/* ---- Starting ---- */

static void run_start(struct fl_callback *callback)
{
    struct fl_op *op = fl_op__of(&callback->link);

    if (op->cancel != NULL)
        fl_list_append(&op->client->running, &callback->link);
    op->start(op);
}

int fl_op__post(struct fl_client *client, struct fl_op *op)
{
    op->client = client;
    op->callback.run = run_start;
    return fl_client__post(client, &op->callback) == FL_OK
               ? FL_OK
               : fl_error_copy(&op->error, &fl_error_closed);
}

int fl_op__run(struct fl_client *client, struct fl_op *op, struct fl_error_info *error)
{
    FL_NOT_CANCELLED;
    sem_t ended;
    int r = fl_client__check(client, error);

    if (r < 0)
        return r;
    sem_init(&ended, 0, 0);
    op->waiter = &ended;
    /* Use a `ctx` that fl_cancel() can never be called with. It is neither NULL nor the address of
     * memory that the application has freed. */
    op->ctx = &op->error;
    if (fl_op__post(client, op) == FL_OK)
        fl_client__wait(&ended);
    sem_destroy(&ended);
    return fl_error_copy(error, &op->error);
}

/* Posts the operation, and waits up to 10 ms for it to end. Returns false if it is still running.
 * It will then be reported and freed asynchronously, so the caller must not touch it again. */
static bool post_and_await_briefly(struct fl_client *client, struct fl_op *op)
{
    struct timespec until;
    bool has_ended;
    sem_t ended;

    /* The real-time clock is used because sem_clockwait() would need glibc 2.30. */
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += (until.tv_nsec + EAGER_WAIT_NS) / SECOND_NS;
    until.tv_nsec = (until.tv_nsec + EAGER_WAIT_NS) % SECOND_NS;
    sem_init(&ended, 0, 0);
    op->waiter = &ended;
    if (fl_op__post(client, op) < 0)
        sem_post(&ended);
    has_ended = sem_timedwait(&ended, &until) == 0;
    if (!has_ended && atomic_exchange(&op->waiter, NULL) == NULL) {
        fl_client__wait(&ended); /* the loop thread is about to post the semaphore */
        has_ended = true;
    }
    sem_destroy(&ended);
    return has_ended;
}

int fl_op__start(struct fl_client *client, struct fl_op *op, bool is_eager,
                 struct fl_error_info *error)
{
    FL_NOT_CANCELLED;
    int r = fl_client__check(client, error);

    if (r == FL_OK && (op == NULL || fl_client__need_callbacks(client) < 0))
        r = fl_error_set_nomem(error);
    if (r == FL_OK) {
        if (is_eager ? !post_and_await_briefly(client, op) : fl_op__post(client, op) == FL_OK)
            return FL_OK;
        r = fl_error_copy(error, &op->error);
    }
    free(op);
    return r < 0 ? r : FL_AT_ONCE;
}

struct fl_op *fl_op__copy(const struct fl_op *op, size_t size)
{
    void *copy = malloc(size);

    return copy != NULL ? memcpy(copy, op, size) : NULL;
}

/* ---- Ending ---- */

static void run_report(struct fl_callback *callback)
{
    struct fl_op *op = fl_op__of(&callback->link);

    if (op->report != NULL) {
        op->report(op);
        return;
    }
    op->done(op->ctx, op->error.code, op->result, &op->error);
    free(op);
}

void fl_op__finish(struct fl_op *op, const struct fl_error_info *error)
{
    sem_t *waiter;

    fl_list_remove(&op->callback.link);
    op->callback.run = run_report;
    if (error != NULL)
        op->error = *error;
    waiter = atomic_exchange(&op->waiter, NULL);
    if (waiter != NULL)
        sem_post(waiter);
    else if (!fl_offers__add(op))
        fl_client__call_back(op->client, &op->callback);
}

struct fl_callback *fl_op__success(struct fl_op *op)
{
    op->callback.run = run_report;
    return &op->callback;
}

/* ---- Cancelling ---- */

struct selection {
    struct fl_op op;
    const void *const *ctx; /* points to the `ctx` to cancel, or is NULL to match any */
    bool only_acquires;
};

static void cancel_selected(struct fl_client *client, const struct selection *selection,
                            const struct fl_error_info *error)
{
    struct fl_list selected;

    fl_list_init(&selected);
    FL_LIST_EACH(link, &client->running)
    {
        if ((!selection->only_acquires || fl_op__of(link)->lock != NULL) &&
            (selection->ctx == NULL || *selection->ctx == fl_op__of(link)->ctx))
            fl_list_move(&selected, link);
    }
    /* Cancelling one operation can also end others that have timed out, so always take the
     * first. */
    while (!fl_list_is_empty(&selected))
        fl_op__of(selected.next)->cancel(fl_op__of(selected.next), error);
    /* The caller may have stopped reading its pipe of offers, so deliver those results by
     * callback. */
    fl_offers__withdraw_all(client);
}

void fl_op__cancel_all(struct fl_client *client)
{
    static const struct fl_error_info error = {.code = FL_E_CLOSED,
                                               .reason = "CLOSED",
                                               .message =
                                                   "cancelled, because the client is closed"};

    cancel_selected(client, &(struct selection){0}, &error);
}

static void start_cancel(struct fl_op *op)
{
    const struct selection *selection = FL_CONTAINER_OF(op, struct selection, op);
    struct fl_error_info error;

    fl_error_set(&error, FL_E_CLOSED, "CANCELLED", "the %s was cancelled",
                 selection->only_acquires ? "wait for the lock" : "call");
    cancel_selected(op->client, selection, &error);
    fl_op__finish(op, NULL);
}

static void run_cancel(struct fl_client *client, const void *const *ctx, bool only_acquires)
{
    struct selection selection = {{.start = start_cancel}, ctx, only_acquires};

    (void)fl_op__run(client, &selection.op, NULL);
}

void fl_cancel(struct fl_client *client, const void *ctx)
{
    run_cancel(client, &ctx, false);
}

void fl_client_cancel_waits(struct fl_client *client)
{
    run_cancel(client, NULL, true);
}
