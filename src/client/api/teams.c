/* Implements teams.h: the access document, and what its teams use. */
#include "admin.pb-c.h"
#include "client/api/query.h"

#include <fencelock/teams.h>

#define PAGE_SIZE 1000

/* ---- The document ---- */

static void *document_from(void *message)
{
    Fencelock__V1__GetAccessResponse *response = message;
    size_t n = response->n_other_clusters;
    struct fl_access_info *info = fl_result__new(sizeof *info + n * sizeof *info->others, response);

    if (info == NULL)
        return NULL;
    *info = (struct fl_access_info){response->document, response->serial, (void *)(info + 1), n};
    for (size_t i = 0; i < n; i++)
        info->others[i] = (struct fl_other_cluster){response->other_clusters[i]->name,
                                                    response->other_clusters[i]->endpoints};
    return info;
}

int fl_get_access(struct fl_client *client, struct fl_access_info **ret,
                  struct fl_error_info *error)
{
    Fencelock__V1__GetAccessRequest request = FENCELOCK__V1__GET_ACCESS_REQUEST__INIT;

    return fl_query__get(client, &request.base, document_from, ret, error);
}

static void *change_from(void *message)
{
    Fencelock__V1__SetAccessResponse *response = message;
    struct fl_access_info *info = fl_result__new(sizeof *info, response);

    if (info != NULL)
        *info = (struct fl_access_info){.document = response->document, .serial = response->serial};
    return info;
}

int fl_set_access(struct fl_client *client, const struct fl_access_request *change,
                  struct fl_access_info **ret, struct fl_error_info *error)
{
    Fencelock__V1__SetAccessRequest request = FENCELOCK__V1__SET_ACCESS_REQUEST__INIT;

    request.document = (char *)change->document;
    request.start = (char *)change->start;
    request.replaces = change->replaces;
    request.dry_run = change->dry_run;
    return fl_query__get(client, &request.base, change_from, ret, error);
}

void fl_access_info_free(struct fl_access_info *info)
{
    fl_result__free(info);
}

/* ---- Teams ---- */

/* Stores the team's uses and secrets at `room`, and returns their end. */
static void *copy_team(struct fl_team_item *to, const Fencelock__V1__ListTeamsResponse__Team *from,
                       void *room)
{
    *to = (struct fl_team_item){from->identity, room, .n_uses = from->n_uses, from->n_secrets};
    to->connections = from->connections;
    to->memory_bytes = from->memory_bytes;
    to->shortages = from->shortages;
    to->n_shortages = from->n_shortages;
    to->secrets = (struct fl_team_secret *)(to->uses + to->n_uses);
    for (size_t i = 0; i < from->n_uses; i++)
        to->uses[i] =
            (struct fl_team_use){from->uses[i]->name, from->uses[i]->used, from->uses[i]->limit};
    for (size_t i = 0; i < from->n_secrets; i++) {
        const Fencelock__V1__ListTeamsResponse__Secret *secret = from->secrets[i];

        to->secrets[i] = (struct fl_team_secret){.id = secret->id,
                                                 .address = secret->address,
                                                 .expires_unix_s = secret->expires_unix_s,
                                                 .unused_for_ms = secret->unused_for_ms,
                                                 .was_used = secret->was_used};
    }
    return to->secrets + to->n_secrets;
}

static void *teams_from(void *message)
{
    Fencelock__V1__ListTeamsResponse *response = message;
    struct fl_team_listing *listing;
    size_t size = sizeof *listing;
    void *room;

    for (size_t i = 0; i < response->n_teams; i++)
        size += sizeof(struct fl_team_item) +
                response->teams[i]->n_uses * sizeof(struct fl_team_use) +
                response->teams[i]->n_secrets * sizeof(struct fl_team_secret);
    listing = fl_result__new(size, response);
    if (listing == NULL)
        return NULL;
    *listing = (struct fl_team_listing){.items = (struct fl_team_item *)(listing + 1),
                                        .n_items = response->n_teams,
                                        .next_page = response->next_page_token,
                                        .serial = response->serial,
                                        .only_own = response->only_own};
    room = listing->items + listing->n_items;
    for (size_t i = 0; i < response->n_teams; i++)
        room = copy_team(&listing->items[i], response->teams[i], room);
    return listing;
}

int fl_list_teams(struct fl_client *client, const char *page, struct fl_team_listing **ret,
                  struct fl_error_info *error)
{
    Fencelock__V1__ListTeamsRequest request = FENCELOCK__V1__LIST_TEAMS_REQUEST__INIT;

    request.page_token = (char *)page;
    request.page_size = PAGE_SIZE;
    return fl_query__get(client, &request.base, teams_from, ret, error);
}

void fl_team_listing_free(struct fl_team_listing *listing)
{
    fl_result__free(listing);
}
