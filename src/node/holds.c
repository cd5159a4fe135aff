/* The ListHolds call, which lists either the holds and waits of one session, or the oldest holds of
 * all sessions.
 *
 * A session keeps its holds in the order in which they were granted. So the search for the oldest
 * holds needs neither an index nor a walk through all locks: it moves on to the next session at the
 * first hold that is too young. If the caller may read only some names, the search walks through
 * those names instead, because other users' holds must not delay or influence the caller's
 * pages. */
#include <stdlib.h>

#include "base/alloc.h"
#include "node/internal.h"
#include "protocol/page.h"
#include "protocol/wire.h"

/* The maximum number of sessions and holds that the search visits for one page. This many visits
 * occupy the event loop for a few milliseconds. */
#define VISITS_MAX 20000u

struct listing {
    struct fl_node *node;
    struct fl_str identity;
    struct fl_arena arena;
    Fencelock__V1__ListHoldsResponse response;
};

/* Returns whether the caller may see this session ID. Anyone who knows the ID of a session without
 * an owner can use that session, so such an ID is shown only to administrators. */
static bool may_see_id(const struct listing *listing, struct fl_session_id id)
{
    const struct fl_machine *machine = listing->node->machine;
    struct fl_session_info session;

    return fl_rules_know(fl_machine_rules(machine), listing->identity, FL_RIGHT_ADMIN) ||
           (fl_machine_session(machine, id, &session) && session.owner.len != 0);
}

static void add_item(void *ctx, const struct fl_request_info *info)
{
    struct listing *listing = ctx;
    struct fl_arena *arena = &listing->arena;
    Fencelock__V1__ListHoldsResponse *response = &listing->response;
    uint64_t now_ms = fl_node__log_now(listing->node);
    struct fl_usage usage;

    if (!fl_node__may_read(listing->node, listing->identity, info->name))
        return;
    FL_WIRE_NEW(arena, item, ListHoldsResponse__Item, LIST_HOLDS_RESPONSE__ITEM);
    fl_machine_name_usage(listing->node->machine, info->name, &usage);
    item->name = fl_arena_text(arena, info->name);
    if (may_see_id(listing, info->session))
        item->session_id = fl_wire_session(arena, info->session);
    item->client = fl_arena_text(arena, info->client);
    item->token = info->token;
    item->for_ms = now_ms > info->since_ms ? now_ms - info->since_ms : 0;
    item->may_be_longer = fl_node__may_be_longer(listing->node, info->token, info->since_ms);
    item->mode = (char *)fl_mode_text(info->mode);
    item->waiters = (uint32_t)usage.waits;
    response->items = fl_arena_grow(arena, response->items, response->n_items);
    response->items[response->n_items++] = item;
}

/* --- The oldest holds --- */

struct search {
    const struct fl_machine *machine;
    /* The holds found so far. The array has room for 2 * `max` of them. */
    struct fl_request_info *found;
    size_t n, max, visits;
    /* Once `max` holds have been found, these are the token and the grant time of the youngest one.
     * The search skips all holds that are younger. */
    fl_token token_max;
    uint64_t since_ms_max;
    bool is_session_done;
    /* When the search walks through names, this is the last name that it visited. */
    struct fl_str after;
};

static int compare_tokens(const void *a, const void *b)
{
    const struct fl_request_info *x = a, *y = b;

    return x->token != y->token ? (x->token > y->token) - (x->token < y->token)
                                : fl_str_compare(x->name, y->name);
}

static void keep_oldest(struct search *search)
{
    qsort(search->found, search->n, sizeof *search->found, compare_tokens);
    if (search->n < search->max)
        return;
    search->n = search->max;
    search->token_max = search->found[search->n - 1].token;
    search->since_ms_max = search->found[search->n - 1].since_ms;
}

static void search_hold(void *ctx, const struct fl_request_info *info)
{
    struct search *search = ctx;

    search->is_session_done = info->token == 0 || info->token > search->token_max;
    if (search->is_session_done)
        return;
    search->found[search->n++] = *info;
    if (search->n == 2 * search->max)
        keep_oldest(search);
}

static void search_session(void *ctx, const struct fl_session_info *session)
{
    struct search *search = ctx;
    struct fl_request_place place = {0};

    search->is_session_done = session->holds == 0 || session->opened_ms > search->since_ms_max;
    while (!search->is_session_done &&
           fl_machine_page_requests(search->machine, session->id, 1, &place, search_hold, search))
        search->visits++;
}

/* Searches the sessions from `place` on, until the limit on visits is reached. Returns the token
 * for the next page, or NULL if this is the last page. */
static char *search_sessions(struct search *search, struct fl_arena *arena,
                             struct fl_request_place place)
{
    uint32_t next = (uint32_t)place.key;
    bool has_more = true;

    for (; has_more && search->visits < VISITS_MAX; search->visits++)
        has_more = fl_machine_page_sessions(search->machine, 1, &next, search_session, search);
    place.key = next;
    return has_more ? fl_page_of_place(arena, place) : NULL;
}

static bool search_name(void *ctx, const struct fl_name_info *info)
{
    struct search *search = ctx;

    fl_machine_page_claims(search->machine, info->name, FL_HOLDERS, search->max, NULL, search_hold,
                           search);
    search->visits += 1 + (info->holders < search->max ? info->holders : search->max);
    search->after = info->name;
    return search->visits < VISITS_MAX;
}

static bool search_prefix(void *ctx, struct fl_str prefix)
{
    struct search *search = ctx;

    fl_machine_list(search->machine, prefix, search->after, search_name, search);
    return search->visits < VISITS_MAX;
}

/* Searches the names that the caller may read, until the limit on visits is reached. Returns the
 * token for the next page, or NULL if this is the last page. */
static char *search_names(struct search *search, struct listing *listing, const char *page_token)
{
    char after[FL_NAME_MAX];
    char *next_page_token = NULL;

    /* The page token has already been validated. */
    (void)fl_page_parse(page_token, after, &search->after);
    fl_rules_each_prefix(fl_machine_rules(search->machine), listing->identity, FL_RIGHT_READ,
                         FL_STR(""), search_prefix, search);
    if (search->visits >= VISITS_MAX)
        next_page_token = fl_page_token(&listing->arena, search->after);
    search->after = FL_STR("");
    return next_page_token;
}

/* Adds up to `max` of the oldest holds to the listing. The search goes through the sessions,
 * starting at `place`. If `place` is NULL, it goes through the names that the caller may read,
 * starting at `page_token`. */
static void list_oldest(struct listing *listing, size_t max, const char *page_token,
                        const struct fl_request_place *place)
{
    struct search search = {.machine = listing->node->machine,
                            .found = fl_xcalloc(2 * max, sizeof *search.found),
                            .max = max,
                            .token_max = FL_TOKEN_MAX,
                            .since_ms_max = UINT64_MAX};
    char *next_page_token = place != NULL ? search_sessions(&search, &listing->arena, *place)
                                          : search_names(&search, listing, page_token);

    if (next_page_token != NULL)
        listing->response.next_page_token = next_page_token;
    fl_node__spend(listing->node, search.visits);
    keep_oldest(&search);
    for (size_t i = 0; i < search.n; i++)
        add_item(listing, &search.found[i]);
    free(search.found);
}

FL_SERVE(list_holds)
{
    const Fencelock__V1__ListHoldsRequest *q = FL_MESSAGE(request, ListHoldsRequest);
    struct listing listing = {.node = node,
                              .identity = request->identity,
                              .response = FENCELOCK__V1__LIST_HOLDS_RESPONSE__INIT};
    size_t max = q->page_size != 0 ? q->page_size : FL_PAGE_DEFAULT;
    bool is_of_session = q->session_id[0] != '\0';
    bool has_place = is_of_session || fl_node__may_read(node, request->identity, FL_STR(""));
    struct fl_request_place place = {0};
    struct fl_session_info session;

    if (has_place && q->page_token[0] != '\0' && fl_page_parse_place(q->page_token, &place) < 0) {
        fl_node__refuse_invalid(node, link, request, "page_token",
                                "was not returned by an earlier page of this list");
        return;
    }
    if (is_of_session && !fl_machine_session(node->machine, request->session, &session)) {
        struct fl_reply reply = {
            .tag = request->tag, .request_type = request->type, .answer = FL_ANS_SESSION_NOT_FOUND};

        fl_node__send_reply(node, link, &reply);
        return;
    }
    fl_arena_init(&listing.arena);
    if (!is_of_session)
        list_oldest(&listing, max, q->page_token, has_place ? &place : NULL);
    else if (fl_machine_page_requests(node->machine, request->session, max, &place, add_item,
                                      &listing))
        listing.response.next_page_token = fl_page_of_place(&listing.arena, place);
    if (!is_of_session)
        listing.response.other_homes =
            fl_call_other_homes(&listing.arena, fl_machine_placement(node->machine), node->instance,
                                FL_STR(""), &listing.response.n_other_homes);
    fl_node__respond(node, link, request, fl_wire_packed(&listing.arena, &listing.response.base));
    fl_arena_deinit(&listing.arena);
}
