/* Calls for operators. */
#include <stdlib.h>
#include <string.h>

#include "admin.pb-c.h"
#include "base/alloc.h"
#include "client/api/query.h"
#include "lock.pb-c.h"

#include <fencelock/inspect.h>

#define NODE_FIELDS fencelock__v1__status_response__node__descriptor.n_fields
#define RESPONSE_OF(call, result)                                                                  \
    ((const Fencelock__V1__##call##Response *)fl_result__response(result))

static void *as_it_is(void *response)
{
    return response;
}

int fl_cluster_has_redis(struct fl_client *client, bool *ret, struct fl_error_info *error)
{
    Fencelock__V1__GetFastTierResponse *response;
    int r;

    if (ret == NULL)
        return fl_error_set_null(error, "ret");
    *ret = false;
    r = fl_query__get(client, &fl_call_get_fast_tier.base, as_it_is, &response, error);
    if (response == NULL)
        return r;
    *ret = response->n_redis != 0 || response->layout != NULL;
    fl_unpacked_free(response);
    return FL_OK;
}

int fl_cluster_supports(struct fl_client *client, const char *feature, bool *ret,
                        struct fl_error_info *error)
{
    Fencelock__V1__GetFeaturesRequest request = FENCELOCK__V1__GET_FEATURES_REQUEST__INIT;
    Fencelock__V1__GetFeaturesResponse *response;
    int r;

    if (ret == NULL)
        return fl_error_set_null(error, "ret");
    *ret = false;
    if (feature == NULL)
        return fl_error_set_invalid(error, "feature", "is missing");
    r = fl_query__get(client, &request.base, as_it_is, &response, error);
    if (r == FL_E_UNSUPPORTED)
        return fl_error_copy(error, &fl_error_none);
    for (size_t i = 0; response != NULL && i < response->n_features; i++)
        *ret = *ret || strcmp(response->features[i], feature) == 0;
    fl_unpacked_free(response);
    return r;
}

/* ---- Status ---- */

struct status_box {
    struct fl_cluster_status status;
    struct fl_verdict verdict;
    struct fl_node_status nodes[]; /* followed by their lists, and the problems of the verdict */
};

static struct fl_member_status member_from(const Fencelock__V1__StatusResponse__Member *from)
{
    return (struct fl_member_status){.node_id = from->node_id,
                                     .address = from->address,
                                     .role = from->role,
                                     .is_reachable = from->reachable,
                                     .match_index = from->match_index,
                                     .zone = from->zone,
                                     .will_vote = from->will_vote != 0,
                                     .disk_full = from->disk_full != 0,
                                     .disk_hangs = from->disk_hangs != 0,
                                     .lagging = from->lagging != 0,
                                     .memory_full = from->memory_full != 0};
}

static bool reports_own_lag(const Fencelock__V1__StatusResponse__Node *node)
{
    for (size_t i = 0; i < node->n_members; i++)
        if (node->members[i]->node_id == node->node_id && node->members[i]->lagging)
            return true;
    return false;
}

/* A member's own report can be newer than what the other nodes know about it. */
static void add_own_report(struct fl_cluster_status *status,
                           const Fencelock__V1__StatusResponse__Node *from)
{
    for (size_t i = 0; i < status->n_nodes; i++) {
        for (size_t j = 0; j < status->nodes[i].n_members; j++) {
            struct fl_member_status *member = &status->nodes[i].members[j];

            if (member->node_id != from->node_id)
                continue;
            member->disk_full |= from->disk_full != 0;
            member->disk_hangs |= from->disk_hangs != 0;
            member->memory_full |= from->memory_full != 0;
            member->lagging |= reports_own_lag(from);
        }
    }
}

static void copy_fields(struct fl_node_status *to, const ProtobufCMessage *from)
{
    const ProtobufCMessageDescriptor *type = from->descriptor;

    for (unsigned i = 0; i < type->n_fields; i++) {
        const void *value = (const char *)from + type->fields[i].offset;
        struct fl_status_field *field = &to->fields[to->n_fields];

        if (type->fields[i].label == PROTOBUF_C_LABEL_REPEATED)
            continue;
        field->name = type->fields[i].name;
        if (type->fields[i].type == PROTOBUF_C_TYPE_STRING)
            field->text = *(const char *const *)value;
        else if (type->fields[i].type == PROTOBUF_C_TYPE_UINT64)
            field->number = *(const uint64_t *)value;
        else
            continue;
        to->n_fields++;
    }
}

static struct fl_node_status node_from(const Fencelock__V1__StatusResponse__Node *from)
{
    return (struct fl_node_status){.node_id = from->node_id,
                                   .leader_id = from->leader_id,
                                   .term = from->term,
                                   .commit_index = from->commit_index,
                                   .applied_index = from->applied_index,
                                   .last_index = from->last_index,
                                   .snapshot_index = from->snapshot_index,
                                   .state_hash = from->state_hash,
                                   .sessions = from->sessions,
                                   .names = from->names,
                                   .holds = from->holds,
                                   .waits = from->waits,
                                   .grants = from->grants,
                                   .memory_bytes = from->memory_bytes,
                                   .token = from->token,
                                   .role = from->role,
                                   .version = from->version,
                                   .error = from->error};
}

static void copy_verdict(struct status_box *box, const Fencelock__V1__StatusResponse *response,
                         struct fl_problem *problems)
{
    const Fencelock__V1__Verdict *from = response->verdict;

    for (size_t i = 0; i < from->n_problems; i++)
        problems[i] = (struct fl_problem){from->problems[i]->level, from->problems[i]->kind,
                                          from->problems[i]->text, from->problems[i]->next_step};
    box->verdict = (struct fl_verdict){.level = from->level,
                                       .summary = from->summary,
                                       .cluster = response->cluster,
                                       .leader_id = from->leader_id,
                                       .voters = from->voters,
                                       .voters_up = from->voters_up,
                                       .problems = problems,
                                       .n_problems = from->n_problems};
}

const struct fl_verdict *fl_cluster_verdict(const struct fl_cluster_status *status)
{
    const struct status_box *box = (const struct status_box *)status;

    return box != NULL && box->verdict.problems != NULL ? &box->verdict : NULL;
}

const char *fl_cluster_status_id(const struct fl_cluster_status *status)
{
    return status != NULL ? RESPONSE_OF(Status, status)->cluster_id : "";
}

/* Puts the lists of the node at `room`, and returns their end. */
static void *copy_node(struct fl_node_status *to, const Fencelock__V1__StatusResponse__Node *from,
                       void *room)
{
    *to = node_from(from);
    to->members = room;
    for (; to->n_members < from->n_members; to->n_members++)
        to->members[to->n_members] = member_from(from->members[to->n_members]);
    to->fields = (struct fl_status_field *)(to->members + to->n_members);
    copy_fields(to, &from->base);
    return to->fields + to->n_fields;
}

static void *status_from(void *message)
{
    Fencelock__V1__StatusResponse *response = message;
    size_t n_problems = response->verdict != NULL ? response->verdict->n_problems : 0;
    size_t size = sizeof(struct status_box) + n_problems * sizeof(struct fl_problem);
    struct status_box *box;
    void *room;

    for (size_t i = 0; i < response->n_nodes; i++)
        size += sizeof(struct fl_node_status) + NODE_FIELDS * sizeof(struct fl_status_field) +
                response->nodes[i]->n_members * sizeof(struct fl_member_status);
    box = fl_result__new(size, response);
    if (box == NULL)
        return NULL;
    box->status = (struct fl_cluster_status){.nodes = box->nodes, .n_nodes = response->n_nodes};
    room = box->nodes + response->n_nodes;
    for (size_t i = 0; i < response->n_nodes; i++)
        room = copy_node(&box->nodes[i], response->nodes[i], room);
    for (size_t i = 0; i < response->n_nodes; i++)
        add_own_report(&box->status, response->nodes[i]);
    if (response->verdict != NULL)
        copy_verdict(box, response, room);
    return box;
}

int fl_cluster_status(struct fl_client *client, bool all_nodes, struct fl_cluster_status **ret,
                      struct fl_error_info *error)
{
    Fencelock__V1__StatusRequest request = FENCELOCK__V1__STATUS_REQUEST__INIT;

    request.all_nodes = all_nodes;
    return fl_query__get(client, &request.base, status_from, ret, error);
}

void fl_cluster_status_free(struct fl_cluster_status *status)
{
    fl_result__free(status);
}

/* ---- Sessions ---- */

struct sessions_box {
    struct fl_session_listing listing;
    struct fl_other_homes other_homes;
    struct fl_session_item items[];
};

static void *sessions_from(void *message)
{
    Fencelock__V1__ListSessionsResponse *response = message;
    struct sessions_box *box =
        fl_result__new(sizeof *box + response->n_sessions * sizeof box->items[0], response);

    if (box == NULL)
        return NULL;
    for (size_t i = 0; i < response->n_sessions; i++) {
        const Fencelock__V1__ListSessionsResponse__Session *item = response->sessions[i];

        box->items[i] = (struct fl_session_item){.session_id = item->session_id,
                                                 .client = item->client,
                                                 .ttl_ms = item->ttl_ms,
                                                 .holds = item->holds,
                                                 .waits = item->waits,
                                                 .silent_ms = item->silent_ms,
                                                 .age_ms = item->age_ms,
                                                 .is_lease = item->is_lease != 0,
                                                 .lease_left_ms = item->lease_left_ms,
                                                 .identity = item->identity};
    }
    box->listing = (struct fl_session_listing){.items = box->items,
                                               .n_items = response->n_sessions,
                                               .next_page = response->next_page_token};
    box->other_homes = (struct fl_other_homes){response->other_homes, response->n_other_homes};
    return box;
}

int fl_list_sessions(struct fl_client *client, const char *page, uint32_t page_size,
                     struct fl_session_listing **ret, struct fl_error_info *error)
{
    return fl_search_sessions(client, NULL, page, page_size, ret, error);
}

int fl_search_sessions(struct fl_client *client, const char *search, const char *page,
                       uint32_t page_size, struct fl_session_listing **ret,
                       struct fl_error_info *error)
{
    Fencelock__V1__ListSessionsRequest request = FENCELOCK__V1__LIST_SESSIONS_REQUEST__INIT;

    request.search = (char *)search;
    request.page_size = page_size;
    request.page_token = (char *)page;
    return fl_query__get(client, &request.base, sessions_from, ret, error);
}

const struct fl_other_homes *
fl_session_listing_other_homes(const struct fl_session_listing *listing)
{
    return listing != NULL ? &((const struct sessions_box *)listing)->other_homes : NULL;
}

bool fl_session_listing_is_only_own(const struct fl_session_listing *listing)
{
    return listing != NULL && RESPONSE_OF(ListSessions, listing)->only_own;
}

const char *fl_session_listing_address(const struct fl_session_listing *listing, size_t index)
{
    return listing != NULL && index < listing->n_items
               ? RESPONSE_OF(ListSessions, listing)->sessions[index]->address
               : "";
}

void fl_session_listing_free(struct fl_session_listing *listing)
{
    fl_result__free(listing);
}

/* ---- History ---- */

struct history_box {
    struct fl_history history;
    struct fl_past_hold holds[];
};

static void *history_from(void *message)
{
    Fencelock__V1__HistoryResponse *response = message;
    struct history_box *box =
        fl_result__new(sizeof *box + response->n_holds * sizeof box->holds[0], response);

    if (box == NULL)
        return NULL;
    for (size_t i = 0; i < response->n_holds; i++) {
        const Fencelock__V1__HistoryResponse__Hold *hold = response->holds[i];

        box->holds[i] = (struct fl_past_hold){.client = hold->client,
                                              .identity = hold->identity,
                                              .token = hold->token,
                                              .mode = (int)hold->mode,
                                              .held_for_ms = hold->held_for_ms,
                                              .ended_ago_ms = hold->ended_ago_ms,
                                              .cause = fl_wire_cause_text(hold->cause),
                                              .value = hold->value,
                                              .by = hold->by,
                                              .reason = hold->reason};
    }
    box->history = (struct fl_history){.holds = box->holds,
                                       .n_holds = response->n_holds,
                                       .more = response->more,
                                       .complete_for_ms = response->complete_for_ms,
                                       .losses_complete_for_ms = response->losses_complete_for_ms};
    return &box->history;
}

static struct fl_query *new_history(const char *name, uint64_t ago_ms, uint32_t max)
{
    Fencelock__V1__HistoryRequest request = FENCELOCK__V1__HISTORY_REQUEST__INIT;

    request.name = (char *)name;
    request.ago_ms = ago_ms;
    request.max = max;
    return fl_query__new(sizeof(struct fl_query), (struct fl_client_call){.request = &request.base},
                         history_from);
}

int fl_history(struct fl_client *client, const char *name, uint64_t ago_ms, uint32_t max,
               struct fl_history **ret, struct fl_error_info *error)
{
    return fl_query__await(client, new_history(name, ago_ms, max), ret, error);
}

int fl_history_async(struct fl_client *client, const char *name, uint64_t ago_ms, uint32_t max,
                     fl_done_callback done, void *ctx, struct fl_error_info *error)
{
    return fl_query__start(client, new_history(name, ago_ms, max), done, ctx, error);
}

bool fl_history_may_be_longer(const struct fl_history *history, size_t index)
{
    return history != NULL && index < history->n_holds &&
           RESPONSE_OF(History, history)->holds[index]->may_be_longer;
}

void fl_history_free(struct fl_history *history)
{
    fl_result__free(history);
}

/* ---- Calls with empty responses ---- */

struct cluster_list {
    struct fl_op op;
    struct fl_target *homes[FL_PLACEMENT_CLUSTERS_MAX];
    size_t n;
};

static void fill_cluster_list(struct fl_op *op)
{
    struct cluster_list *list = FL_CONTAINER_OF(op, struct cluster_list, op);

    list->n = fl_routing_homes(&op->client->service.routing, "", list->homes);
    fl_op__finish(op, NULL);
}

/* Any cluster can have the session. */
static int order_session(struct fl_client *client, bool is_sent_once,
                         const ProtobufCMessage *request, struct fl_error_info *error)
{
    const struct fl_client_call read = {.request = &fl_call_get_placement.base,
                                        .reads_table = true};
    struct fl_client_call call = {.request = request, .is_sent_once = is_sent_once};
    struct cluster_list list = {.op.start = fill_cluster_list};
    struct fl_error_info answer, no_answer = {0};
    int r = fl_query__run(client, call, NULL, NULL, &answer);

    /* A client that has not read a table yet can do so only at the cluster that has answered. */
    if (r == FL_E_SESSION_GONE && !client->service.routing.has_read)
        (void)fl_query__run(client, read, NULL, NULL, &no_answer);
    if ((r == FL_E_SESSION_GONE || fl_error_is_unanswered(r)) && client->service.routing.has_read)
        (void)fl_op__run(client, &list.op, NULL);
    for (size_t i = 0; i < list.n && (r == FL_E_SESSION_GONE || fl_error_is_unanswered(r)); i++) {
        call.cluster = fl_cluster__of(list.homes[i]);
        if (call.cluster == client->service.configured)
            continue;
        if (fl_error_is_unanswered(r))
            no_answer = answer;
        r = fl_query__run(client, call, NULL, NULL, &answer);
    }
    return fl_error_copy(error,
                         r == FL_E_SESSION_GONE && no_answer.code != 0 ? &no_answer : &answer);
}

int fl_end_session(struct fl_client *client, const char *session_id, const char *by,
                   const char *reason, struct fl_error_info *error)
{
    Fencelock__V1__EndSessionRequest request = FENCELOCK__V1__END_SESSION_REQUEST__INIT;

    request.session_id = (char *)session_id;
    request.by = (char *)by;
    request.reason = (char *)reason;
    return order_session(client, true, &request.base, error);
}

static struct fl_query *force_release_query(const char *name, uint64_t token, const char *by,
                                            const char *reason, fl_query_convert *convert)
{
    Fencelock__V1__ForceReleaseRequest request = FENCELOCK__V1__FORCE_RELEASE_REQUEST__INIT;
    struct fl_client_call call = {.request = &request.base, .is_sent_once = true};

    request.name = (char *)name;
    request.token = token;
    request.by = (char *)by;
    request.reason = (char *)reason;
    return fl_query__new(sizeof(struct fl_query), call, convert);
}

int fl_force_release(struct fl_client *client, const char *name, uint64_t token, const char *by,
                     const char *reason, struct fl_error_info *error)
{
    bool was_lease;

    return fl_force_release_hold(client, name, token, by, reason, &was_lease, error);
}

int fl_force_release_hold(struct fl_client *client, const char *name, uint64_t token,
                          const char *by, const char *reason, bool *ret_was_lease,
                          struct fl_error_info *error)
{
    Fencelock__V1__ForceReleaseResponse *response;
    int r;

    if (ret_was_lease == NULL)
        return fl_error_set_null(error, "ret_was_lease");
    r = fl_query__await(client, force_release_query(name, token, by, reason, as_it_is), &response,
                        error);
    *ret_was_lease = response != NULL && response->was_lease;
    fl_unpacked_free(response);
    return r;
}

int fl_force_release_async(struct fl_client *client, const char *name, uint64_t token,
                           const char *by, const char *reason, fl_done_callback done, void *ctx,
                           struct fl_error_info *error)
{
    if (by == NULL && client != NULL)
        by = client->service.wire.name;
    return fl_query__start(client, force_release_query(name, token, by, reason, NULL), done, ctx,
                           error);
}

int fl_release_by_token(struct fl_client *client, const char *session_id, const char *name,
                        uint64_t token, struct fl_error_info *error)
{
    Fencelock__V1__ReleaseRequest request = FENCELOCK__V1__RELEASE_REQUEST__INIT;

    request.session_id = (char *)session_id;
    request.name = (char *)name;
    request.token = token;
    if (session_id == NULL) /* the name leads to its cluster */
        return fl_query__get(client, &request.base, NULL, NULL, error);
    return order_session(client, false, &request.base, error);
}

int fl_close_session(struct fl_client *client, const char *session_id, struct fl_error_info *error)
{
    Fencelock__V1__CloseSessionRequest request = FENCELOCK__V1__CLOSE_SESSION_REQUEST__INIT;

    request.session_id = (char *)session_id;
    return order_session(client, false, &request.base, error);
}

int fl_transfer_leader(struct fl_client *client, uint64_t node_id, struct fl_error_info *error)
{
    Fencelock__V1__TransferLeaderRequest request = FENCELOCK__V1__TRANSFER_LEADER_REQUEST__INIT;

    request.node_id = node_id;
    return fl_query__run(client,
                         (struct fl_client_call){.request = &request.base, .is_sent_once = true},
                         NULL, NULL, error);
}

int fl_add_node(struct fl_client *client, uint64_t node_id, const char *address,
                struct fl_error_info *error)
{
    return fl_want_node(client, node_id, address, NULL, 0, error);
}

int fl_want_node(struct fl_client *client, uint64_t node_id, const char *address, const char *role,
                 uint64_t replaces, struct fl_error_info *error)
{
    Fencelock__V1__AddNodeRequest request = FENCELOCK__V1__ADD_NODE_REQUEST__INIT;

    request.node_id = node_id;
    request.address = (char *)address;
    request.role = (char *)role;
    request.replaces = replaces;
    return fl_query__get(client, &request.base, NULL, NULL, error);
}

int fl_promote_node(struct fl_client *client, uint64_t node_id, struct fl_error_info *error)
{
    Fencelock__V1__PromoteNodeRequest request = FENCELOCK__V1__PROMOTE_NODE_REQUEST__INIT;

    request.node_id = node_id;
    return fl_query__get(client, &request.base, NULL, NULL, error);
}

int fl_remove_node(struct fl_client *client, uint64_t node_id, struct fl_error_info *error)
{
    Fencelock__V1__RemoveNodeRequest request = FENCELOCK__V1__REMOVE_NODE_REQUEST__INIT;

    request.node_id = node_id;
    return fl_query__get(client, &request.base, NULL, NULL, error);
}

/* ---- Placement ---- */

static void *placement_from(void *message)
{
    Fencelock__V1__GetPlacementResponse *response = message;
    struct fl_placement_info *info = fl_result__new(sizeof *info, response);

    if (info != NULL)
        *info = (struct fl_placement_info){.table = response->table,
                                           .cluster_id = response->cluster_id,
                                           .token = response->token,
                                           .version_min = response->version_min};
    return info;
}

int fl_placement_get(struct fl_client *client, struct fl_placement_info **ret,
                     struct fl_error_info *error)
{
    return fl_query__get(client, &fl_call_get_placement.base, placement_from, ret, error);
}

uint32_t fl_placement_longest_ttl_ms(const struct fl_placement_info *info)
{
    return info != NULL ? RESPONSE_OF(GetPlacement, info)->longest_ttl_ms : 0;
}

uint32_t fl_placement_longest_session_ms(const struct fl_placement_info *info)
{
    return info != NULL ? RESPONSE_OF(GetPlacement, info)->longest_session_ms : 0;
}

uint32_t fl_placement_lease_max_ms(const struct fl_placement_info *info)
{
    return info != NULL ? RESPONSE_OF(GetPlacement, info)->lease_max_ms : 0;
}

uint64_t fl_placement_grants(const struct fl_placement_info *info)
{
    if (info == NULL)
        return 0;
    return RESPONSE_OF(GetPlacement, info)->has_grants_case != 0
               ? RESPONSE_OF(GetPlacement, info)->grants
               : info->token;
}

const char *fl_placement_restored_from(const struct fl_placement_info *info)
{
    return info != NULL ? RESPONSE_OF(GetPlacement, info)->restored_from : "";
}

void fl_placement_info_free(struct fl_placement_info *info)
{
    fl_result__free(info);
}

int fl_placement_set(struct fl_client *client, const char *table, struct fl_error_info *error)
{
    Fencelock__V1__SetPlacementRequest request = FENCELOCK__V1__SET_PLACEMENT_REQUEST__INIT;

    request.table = (char *)table;
    return fl_query__get(client, &request.base, NULL, NULL, error);
}

int fl_placement_seal(struct fl_client *client, uint64_t version_min, struct fl_error_info *error)
{
    Fencelock__V1__SetPlacementRequest request = FENCELOCK__V1__SET_PLACEMENT_REQUEST__INIT;

    request.version_min = version_min;
    return fl_query__get(client, &request.base, NULL, NULL, error);
}

static void *placed_names_from(void *message)
{
    Fencelock__V1__ListPlacedNamesResponse *response = message;
    struct fl_placed_names *names = fl_result__new(sizeof *names, response);

    if (names != NULL)
        *names = (struct fl_placed_names){.used = response->used,
                                          .idle = response->idle,
                                          .n_used = response->n_used,
                                          .n_idle = response->n_idle,
                                          .version = response->version,
                                          .token = response->token,
                                          .next_page = response->next_page_token};
    return names;
}

int fl_list_placed_names(struct fl_client *client, const char *const *prefixes, size_t n_prefixes,
                         const char *page, struct fl_placed_names **ret,
                         struct fl_error_info *error)
{
    Fencelock__V1__ListPlacedNamesRequest request = FENCELOCK__V1__LIST_PLACED_NAMES_REQUEST__INIT;

    request.prefixes = (char **)(uintptr_t)prefixes;
    request.n_prefixes = n_prefixes;
    request.page_token = (char *)page;
    return fl_query__get(client, &request.base, placed_names_from, ret, error);
}

void fl_placed_names_free(struct fl_placed_names *names)
{
    fl_result__free(names);
}

const char *fl_placed_names_rules(const struct fl_placed_names *names)
{
    return names != NULL ? RESPONSE_OF(ListPlacedNames, names)->rules_digest : "";
}

int fl_placement_greet(struct fl_client *client, uint64_t *ret_cluster_id,
                       void (*visit)(void *ctx, const char *prefix), void *ctx,
                       struct fl_error_info *error)
{
    Fencelock__V1__GetFastTierResponse *response;
    int r;

    if (ret_cluster_id == NULL)
        return fl_error_set_null(error, "ret_cluster_id");
    r = fl_query__get(client, &fl_call_get_fast_tier.base, as_it_is, &response, error);
    if (response == NULL)
        return r;
    *ret_cluster_id = strtoull(response->cluster_id, NULL, 16);
    for (size_t i = 0; visit != NULL && i < response->n_strict_prefixes; i++)
        visit(ctx, response->strict_prefixes[i]);
    fl_unpacked_free(response);
    return FL_OK;
}

int fl_placement_pin(struct fl_client *client, uint64_t cluster_id, struct fl_error_info *error)
{
    if (client == NULL)
        return fl_error_set_null(error, "client");
    client->service.routing.configured->instance = cluster_id;
    client->service.routing.is_pinned = cluster_id != 0;
    return FL_OK;
}

/* ---- Backup ---- */

static int begin_backup(struct fl_client *client, Fencelock__V1__ReadBackupRequest *ret_next,
                        struct fl_backup_info *info, struct fl_error_info *error)
{
    Fencelock__V1__BeginBackupRequest request = FENCELOCK__V1__BEGIN_BACKUP_REQUEST__INIT;
    Fencelock__V1__BeginBackupResponse *response;
    int r;

    r = fl_query__get(client, &request.base, as_it_is, &response, error);
    if (response == NULL)
        return r;
    ret_next->backup_id = response->backup_id;
    ret_next->node_id = response->node_id;
    *info = (struct fl_backup_info){
        .size = response->size, .index = response->index, .token = response->token};
    fl_unpacked_free(response);
    return FL_OK;
}

/* 1: there is more. */
static int read_backup(struct fl_client *client, Fencelock__V1__ReadBackupRequest *next,
                       int (*write)(void *ctx, const void *data, size_t len), void *ctx,
                       struct fl_error_info *error)
{
    Fencelock__V1__ReadBackupResponse *response;
    int r;

    r = fl_query__get(client, &next->base, as_it_is, &response, error);
    if (response == NULL)
        return r;
    if (response->data.len > 0) {
        r = 1;
        next->offset += response->data.len;
        if (write(ctx, response->data.data, response->data.len) != 0)
            r = fl_error_set(error, FL_E_CLOSED, NULL, "cannot write the backup");
    }
    fl_unpacked_free(response);
    return r;
}

int fl_backup(struct fl_client *client, int (*write)(void *ctx, const void *data, size_t len),
              void *ctx, struct fl_backup_info *info, struct fl_error_info *error)
{
    Fencelock__V1__ReadBackupRequest next = FENCELOCK__V1__READ_BACKUP_REQUEST__INIT;
    int r;

    if (info == NULL)
        return fl_error_set_null(error, "info");
    *info = (struct fl_backup_info){0};
    if (write == NULL)
        return fl_error_set_null(error, "write");
    r = begin_backup(client, &next, info, error);
    if (r == FL_OK)
        do
            r = read_backup(client, &next, write, ctx, error);
        while (r == 1);
    if (r == FL_OK && next.offset != info->size)
        r = fl_error_set(error, FL_E_INTERNAL, NULL, "the backup is incomplete: take another one");
    return r;
}
