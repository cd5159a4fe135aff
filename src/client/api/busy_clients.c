/* Implements fl_list_busy_clients(), which shows operators the busiest clients. */
#include "admin.pb-c.h"
#include "client/api/query.h"

#include <fencelock/inspect.h>

static void *busy_clients_from(void *message)
{
    Fencelock__V1__ListBusyClientsResponse *response = message;
    struct fl_busy_client_listing *listing;
    struct fl_refusal_count *refused;
    size_t size = sizeof *listing;

    for (size_t i = 0; i < response->n_clients; i++)
        size += sizeof *listing->items + response->clients[i]->n_refused * sizeof *refused;
    listing = fl_result__new(size, response);
    if (listing == NULL)
        return NULL;
    listing->items = (struct fl_busy_client *)(listing + 1);
    listing->n_items = response->n_clients;
    listing->counted_for_ms = response->counted_for_ms;
    refused = (struct fl_refusal_count *)(listing->items + listing->n_items);
    for (size_t i = 0; i < response->n_clients; i++) {
        const Fencelock__V1__ListBusyClientsResponse__Client *row = response->clients[i];

        listing->items[i] = (struct fl_busy_client){.client = row->client,
                                                    .is_identity = row->is_identity,
                                                    .acquires = row->acquires,
                                                    .refused = refused,
                                                    .n_refused = row->n_refused};
        for (size_t k = 0; k < row->n_refused; k++)
            *refused++ = (struct fl_refusal_count){row->refused[k]->limit, row->refused[k]->count};
    }
    return listing;
}

int fl_list_busy_clients(struct fl_client *client, struct fl_busy_client_listing **ret,
                         struct fl_error_info *error)
{
    Fencelock__V1__ListBusyClientsRequest request = FENCELOCK__V1__LIST_BUSY_CLIENTS_REQUEST__INIT;

    if (ret == NULL)
        return fl_error_set_null(error, "ret");
    *ret = NULL;
    return fl_query__get(client, &request.base, busy_clients_from, ret, error);
}

void fl_busy_client_listing_free(struct fl_busy_client_listing *listing)
{
    fl_result__free(listing);
}
