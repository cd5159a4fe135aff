#include "client/api/client.h"

#include <stdlib.h>

#include "base/alloc.h"

bool fl_client__is_usable(const struct fl_client *client)
{
    return client != NULL && client->generation == fl_process_generation();
}

int fl_client__check(const struct fl_client *client, struct fl_error_info *error)
{
    fl_error_copy(error, &fl_error_none);
    if (client == NULL)
        return fl_error_set_invalid(error, "client",
                                    "is NULL: check the result of fl_client_new()");
    if (fl_client__is_usable(client))
        return FL_OK;
    if (fl_process_is_exiting())
        return fl_error_set(error, FL_E_CLOSED, "CLOSED",
                            "the process is exiting: finish all calls before exit()");
    return fl_error_set(
        error, FL_E_FORKED, "FORKED",
        "the client was created before fork(): create a new client in this process");
}

struct fl_op *fl_op__of(struct fl_list *link)
{
    return FL_CONTAINER_OF(link, struct fl_op, callback.link);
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
    fl_home__deinit(service);
    fl_credential_deinit(&service->credential);
    fl_direct_options__deinit(&service->redis);
    fl_tls_free(service->tls);
    free(service->server_name);
    free((char *)service->wire.name);
    free(client);
}
