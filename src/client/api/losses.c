/* Implements fl_list_losses(), which shows operators the locks that were lost. */
#include "admin.pb-c.h"
#include "client/api/query.h"

#include <fencelock/inspect.h>

static struct fl_loss loss_from(const Fencelock__V1__ListLossesResponse__Loss *loss)
{
    return (struct fl_loss){.name = loss->name,
                            .client = loss->client,
                            .identity = loss->identity,
                            .cause = loss->cause,
                            .details = loss->details,
                            .by = loss->by,
                            .reason = loss->reason,
                            .address = loss->address,
                            .secret_id = loss->secret_id,
                            .position = loss->position,
                            .token = loss->token,
                            .at_unix_ms = loss->at_unix_ms,
                            .outage_ms = loss->outage_ms,
                            .ttl_ms = loss->ttl_ms};
}

static void *losses_from(void *message)
{
    Fencelock__V1__ListLossesResponse *response = message;
    struct fl_loss_listing *listing =
        fl_result__new(sizeof *listing + response->n_losses * sizeof *listing->items +
                           response->n_missing_nodes * sizeof *listing->missing_nodes,
                       response);

    if (listing == NULL)
        return NULL;
    listing->items = (struct fl_loss *)(listing + 1);
    listing->n_items = response->n_losses;
    listing->more = response->next_page_token[0] != '\0';
    listing->next_page = response->next_page_token;
    listing->complete_since_unix_ms = response->complete_since_unix_ms;
    listing->missing_nodes = (struct fl_missing_node *)(listing->items + listing->n_items);
    listing->n_missing_nodes = response->n_missing_nodes;
    listing->other_homes = (struct fl_other_homes){response->other_homes, response->n_other_homes};
    listing->omitted_unix_ms = response->omitted_unix_ms;
    listing->may_expire_until_unix_ms = response->may_expire_until_unix_ms;
    listing->is_complete_from_start = response->is_complete_from_start;
    listing->names_all_clusters = response->names_all_clusters;
    for (size_t i = 0; i < response->n_losses; i++)
        listing->items[i] = loss_from(response->losses[i]);
    for (size_t i = 0; i < response->n_missing_nodes; i++) {
        listing->missing_nodes[i].node_id = response->missing_nodes[i]->node_id;
        listing->missing_nodes[i].error = response->missing_nodes[i]->error;
    }
    return listing;
}

int fl_list_losses(struct fl_client *client, const char *prefix, uint64_t since_unix_ms,
                   const char *page, uint32_t page_size, struct fl_loss_listing **ret,
                   struct fl_error_info *error)
{
    Fencelock__V1__ListLossesRequest request = FENCELOCK__V1__LIST_LOSSES_REQUEST__INIT;

    if (ret == NULL)
        return fl_error_set_null(error, "ret");
    *ret = NULL;
    request.prefix = (char *)prefix;
    request.since_unix_ms = since_unix_ms;
    request.page_token = (char *)page;
    request.page_size = page_size;
    return fl_query__get(client, &request.base, losses_from, ret, error);
}

void fl_loss_listing_free(struct fl_loss_listing *listing)
{
    fl_result__free(listing);
}
