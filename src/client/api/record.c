/* Implements fl_list_record(), which shows what happened to locks, and where requests came from. */
#include "admin.pb-c.h"
#include "client/api/query.h"

#include <fencelock/inspect.h>

static struct fl_record_event event_from(const Fencelock__V1__ListRecordResponse__Event *event)
{
    return (struct fl_record_event){.position = event->position,
                                    .name = event->name,
                                    .outcome = event->outcome,
                                    .cause = event->cause,
                                    .details = event->details,
                                    .client = event->client,
                                    .identity = event->identity,
                                    .address = event->address,
                                    .secret_id = event->secret_id,
                                    .holder = event->holder,
                                    .mode = event->mode,
                                    .value = event->value,
                                    .by = event->by,
                                    .reason = event->reason,
                                    .token = event->token,
                                    .at_unix_ms = event->at_unix_ms,
                                    .duration_ms = event->duration_ms,
                                    .may_be_longer = event->may_be_longer};
}

static struct fl_record_source source_from(const Fencelock__V1__ListRecordResponse__Source *source)
{
    return (struct fl_record_source){.identity = source->identity,
                                     .secret_id = source->secret_id,
                                     .address = source->address,
                                     .first_name = source->first_name,
                                     .first_seen_unix_ms = source->first_seen_unix_ms,
                                     .last_seen_unix_ms = source->last_seen_unix_ms};
}

static void *record_from(void *message)
{
    Fencelock__V1__ListRecordResponse *response = message;
    struct fl_record_listing *listing =
        fl_result__new(sizeof *listing + response->n_events * sizeof *listing->events +
                           response->n_sources * sizeof *listing->sources +
                           response->n_missing_nodes * sizeof *listing->missing_nodes,
                       response);

    if (listing == NULL)
        return NULL;
    *listing = (struct fl_record_listing){
        .events = (struct fl_record_event *)(listing + 1),
        .n_events = response->n_events,
        .n_sources = response->n_sources,
        .n_missing_nodes = response->n_missing_nodes,
        .more = response->next_page_token[0] != '\0',
        .next_page = response->next_page_token,
        .complete_since_unix_ms = response->complete_since_unix_ms,
        .releases_complete_since_unix_ms = response->releases_complete_since_unix_ms,
        .losses_complete_since_unix_ms = response->losses_complete_since_unix_ms,
        .busy_pattern = response->busy_pattern,
        .other_homes = {response->other_homes, response->n_other_homes}};
    listing->sources = (struct fl_record_source *)(listing->events + listing->n_events);
    listing->missing_nodes = (struct fl_missing_node *)(listing->sources + listing->n_sources);
    for (size_t i = 0; i < response->n_events; i++)
        listing->events[i] = event_from(response->events[i]);
    for (size_t i = 0; i < response->n_sources; i++)
        listing->sources[i] = source_from(response->sources[i]);
    for (size_t i = 0; i < response->n_missing_nodes; i++) {
        listing->missing_nodes[i].node_id = response->missing_nodes[i]->node_id;
        listing->missing_nodes[i].error = response->missing_nodes[i]->error;
    }
    return listing;
}

int fl_list_record(struct fl_client *client, const struct fl_record_query *query, const char *page,
                   uint32_t page_size, struct fl_record_listing **ret, struct fl_error_info *error)
{
    Fencelock__V1__ListRecordRequest request = FENCELOCK__V1__LIST_RECORD_REQUEST__INIT;

    if (ret == NULL)
        return fl_error_set_null(error, "ret");
    *ret = NULL;
    if (query == NULL)
        return fl_error_set_null(error, "query");
    request.name = (char *)query->name;
    request.is_prefix = query->is_prefix;
    request.identity = (char *)query->identity;
    request.only_lost = query->only_lost;
    request.sources = query->sources;
    request.since_unix_ms = query->since_unix_ms;
    request.page_token = (char *)page;
    request.page_size = page_size;
    return fl_query__get(client, &request.base, record_from, ret, error);
}

void fl_record_listing_free(struct fl_record_listing *listing)
{
    fl_result__free(listing);
}
