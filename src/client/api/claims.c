/* Implements the calls that list held locks and waiting requests for operators. */
#include <string.h>

#include "admin.pb-c.h"
#include "client/api/query.h"

#include <fencelock/inspect.h>

/* Returns an empty listing with room for the items and steps, or NULL if there is no memory. It
 * takes ownership of `response`. */
static struct fl_claim_listing *listing_new(void *response, size_t n_items, size_t n_steps)
{
    struct fl_claim_listing *listing = fl_result__new(
        sizeof *listing + n_items * sizeof *listing->items + n_steps * sizeof *listing->steps,
        response);

    if (listing == NULL)
        return NULL;
    listing->items = (struct fl_claim_item *)(listing + 1);
    listing->steps = (struct fl_deadlock_step *)(listing->items + n_items);
    listing->next_page = "";
    return listing;
}

void fl_claim_listing_free(struct fl_claim_listing *listing)
{
    fl_result__free(listing);
}

static const char *state_of(uint64_t token, bool is_reserved)
{
    if (is_reserved)
        return "reserves";
    return token != 0 ? "holds" : "waits";
}

static void *holds_from(void *message)
{
    Fencelock__V1__ListHoldsResponse *response = message;
    struct fl_claim_listing *listing = listing_new(response, response->n_items, 0);

    if (listing == NULL)
        return NULL;
    for (size_t i = 0; i < response->n_items; i++) {
        const Fencelock__V1__ListHoldsResponse__Item *item = response->items[i];

        listing->items[listing->n_items++] =
            (struct fl_claim_item){.name = item->name,
                                   .client = item->client,
                                   .session_id = item->session_id,
                                   .state = state_of(item->token, false),
                                   .mode = item->mode,
                                   .token = item->token,
                                   .for_ms = item->for_ms,
                                   .may_be_longer = item->may_be_longer,
                                   .waiters = item->waiters};
    }
    listing->next_page = response->next_page_token;
    listing->more = response->next_page_token[0] != '\0';
    listing->other_homes = (struct fl_other_homes){response->other_homes, response->n_other_homes};
    return listing;
}

int fl_list_holds(struct fl_client *client, const char *session_id, const char *page,
                  uint32_t page_size, struct fl_claim_listing **ret, struct fl_error_info *error)
{
    Fencelock__V1__ListHoldsRequest request = FENCELOCK__V1__LIST_HOLDS_REQUEST__INIT;

    if (ret == NULL)
        return fl_error_set_null(error, "ret");
    *ret = NULL;
    if (session_id != NULL && session_id[0] == '\0')
        return fl_error_set_invalid(error, "session_id", "is empty");
    request.session_id = (char *)session_id;
    request.page_token = (char *)page;
    request.page_size = page_size;
    return fl_query__get(client, &request.base, holds_from, ret, error);
}

/* Returns the session ID, or "" if it is masked. ListWaits masks an ID by zeroing its second half,
 * and no call accepts a masked ID. */
static const char *usable_id(const char *id)
{
    return strstr(id, "0000000000000000") == NULL ? id : "";
}

static void add_name(struct fl_claim_listing *listing,
                     const Fencelock__V1__ListWaitsResponse__Name *name)
{
    for (size_t i = 0; i < name->n_holders + name->n_waiters; i++) {
        const Fencelock__V1__ListWaitsResponse__Request *request =
            i < name->n_holders ? name->holders[i] : name->waiters[i - name->n_holders];

        listing->items[listing->n_items++] =
            (struct fl_claim_item){.name = name->name,
                                   .client = request->client,
                                   .session_id = usable_id(request->session_id),
                                   .state = state_of(request->token, request->is_reserved),
                                   .mode = request->mode,
                                   .token = request->token,
                                   .for_ms = request->for_ms,
                                   .may_be_longer = request->may_be_longer,
                                   .waiters = (uint32_t)name->n_waiters};
    }
}

static void *waits_from(void *message)
{
    Fencelock__V1__ListWaitsResponse *response = message;
    struct fl_claim_listing *listing;
    size_t n_items = 0, n_steps = 0;

    for (size_t i = 0; i < response->n_names; i++)
        n_items += response->names[i]->n_holders + response->names[i]->n_waiters;
    for (size_t i = 0; i < response->n_cycles; i++)
        n_steps += response->cycles[i]->n_steps;
    listing = listing_new(response, n_items, n_steps);
    if (listing == NULL)
        return NULL;
    for (size_t i = 0; i < response->n_names; i++)
        add_name(listing, response->names[i]);
    for (size_t i = 0; i < response->n_cycles; i++) {
        for (size_t k = 0; k < response->cycles[i]->n_steps; k++) {
            const Fencelock__V1__ListWaitsResponse__Step *step = response->cycles[i]->steps[k];

            listing->steps[listing->n_steps++] = (struct fl_deadlock_step){
                i, usable_id(step->session_id), step->client, step->waits_for};
        }
    }
    listing->more = response->more;
    listing->other_homes = (struct fl_other_homes){response->other_homes, response->n_other_homes};
    return listing;
}

int fl_list_waits(struct fl_client *client, uint32_t max, struct fl_claim_listing **ret,
                  struct fl_error_info *error)
{
    Fencelock__V1__ListWaitsRequest request = FENCELOCK__V1__LIST_WAITS_REQUEST__INIT;

    request.max = max;
    return fl_query__get(client, &request.base, waits_from, ret, error);
}
