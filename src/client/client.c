#include "client/client.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "client/direct.h"

bool fl_client__is_usable(const struct fl_client *client)
{
    return client != NULL && client->generation == fl_process_generation();
}

int fl_client__check(const struct fl_client *client, struct fl_error_info *error)
{
    if (error != NULL)
        *error = (struct fl_error_info){0};
    if (client == NULL)
        return fl_error_set_invalid(error, "client",
                                    "is NULL: check the result of fl_client_new()");
    if (!fl_client__is_usable(client))
        return fl_error_set(
            error, FL_E_FORKED, "FORKED",
            "the client was created before fork(): create a new client in this process");
    return FL_OK;
}

void fl_client__ref(struct fl_client *client)
{
    atomic_fetch_add(&client->refs, 1);
}

void fl_client__unref(struct fl_client *client)
{
    struct fl_service *service = &client->service;

    if (atomic_fetch_sub(&client->refs, 1) != 1)
        return;
    pthread_mutex_destroy(&client->mutex);
    pthread_rwlock_destroy(&client->waking);
    pthread_cond_destroy(&client->callbacks_changed);
    FL_LIST_EACH(link, &service->clusters)
    fl_direct__free(FL_CONTAINER_OF(link, struct fl_cluster, link));
    fl_home__deinit(service);
    fl_credential_deinit(&service->credential);
    fl_direct_options__deinit(&service->redis);
    fl_tls_free(service->tls);
    free(service->server_name);
    free(client->name);
    free(client);
}

struct fl_client *fl_client__of(struct fl_service *service)
{
    return FL_CONTAINER_OF(service, struct fl_client, service);
}

/* ---- Operations ---- */

void fl_client__post_and_unlock(struct fl_client *client, struct fl_op *op)
{
    FL_NOT_CANCELLED;

    fl_list_append(&client->inbox, &op->link);
    pthread_rwlock_rdlock(&client->waking);
    /* Release `mutex` first, since the loop locks it as soon as it wakes. */
    pthread_mutex_unlock(&client->mutex);
    fl_wake_send(&client->wake);
    pthread_rwlock_unlock(&client->waking);
}

int fl_client__post(struct fl_client *client, struct fl_op *op)
{
    pthread_mutex_lock(&client->mutex);
    if (client->is_stopped) {
        pthread_mutex_unlock(&client->mutex);
        return FL_E_CLOSED;
    }
    fl_client__post_and_unlock(client, op);
    return FL_OK;
}

static void wake_waiter(struct fl_op *op, struct fl_client *client)
{
    (void)client;
    sem_post(op->done);
}

int fl_client__run(struct fl_client *client, struct fl_op *op)
{
    FL_NOT_CANCELLED;
    sem_t done;
    int r;

    sem_init(&done, 0, 0);
    op->done = &done;
    op->finished = wake_waiter;
    r = fl_client__post(client, op);
    while (r == FL_OK && sem_wait(&done) != 0)
        continue; /* a signal handler has run */
    sem_destroy(&done);
    return r < 0 ? fl_error_set_closed(op->error) : op->code;
}

void fl_client__finish(struct fl_client *client, struct fl_op *op,
                       const struct fl_error_info *error)
{
    fl_list_remove(&op->link);
    op->code = error != NULL ? error->code : FL_OK;
    if (op->error != NULL)
        *op->error = error != NULL ? *error : (struct fl_error_info){0};
    op->finished(op, client);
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
        struct fl_op *op = FL_CONTAINER_OF(fl_list_first(&taken), struct fl_op, link);

        fl_list_remove(&op->link);
        if (op->cancel != NULL)
            fl_list_append(&client->running, &op->link);
        op->start(op, client);
    }
}
