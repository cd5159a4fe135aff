/* Describe and List on the fast tier. */
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>

#include "gateway/fast_internal.h"
#include "protocol/page.h"
#include "protocol/wire.h"

static void respond(struct claim *claim, struct fl_arena *arena, const ProtobufCMessage *response)
{
    fl_claim__reply(claim, &(struct fl_reply){.result.body = fl_wire_packed(arena, response)});
}

static void add_waiters(Fencelock__V1__DescribeResponse *response, struct fl_arena *arena,
                        const struct fl_fast_waiters *waiters)
{
    for (size_t i = 0; i < waiters->n; i++) {
        FL_WIRE_NEW(arena, waiter, DescribeResponse__Waiter, DESCRIBE_RESPONSE__WAITER);

        waiter->client = fl_arena_text(arena, fl_fast_waiter(waiters, i, &waiter->waiting_for_ms));
        waiter->mode = FENCELOCK__V1__MODE__EXCLUSIVE;
        response->waiters = fl_arena_grow(arena, response->waiters, response->n_waiters);
        response->waiters[response->n_waiters++] = waiter;
    }
    response->waiter_count = (uint32_t)waiters->count;
    if (waiters->next_ticket != 0)
        response->next_page_token =
            fl_page_of_place(arena, (struct fl_request_place){.key = waiters->next_ticket});
}

static void on_described(struct fl_fast_hold *hold, const struct fl_fast_why *why)
{
    struct claim *claim = claim_of(hold);
    Fencelock__V1__DescribeResponse response = FENCELOCK__V1__DESCRIBE_RESPONSE__INIT;
    Fencelock__V1__Holder holder = FENCELOCK__V1__HOLDER__INIT, *holders[] = {&holder};
    struct fl_arena arena;

    if (why->holder == NULL && why->code != FL_E_NOT_FOUND) {
        fl_claim__refuse(claim, FL_REPLY_FAST_FAILED, why->text);
        return;
    }
    fl_arena_init(&arena);
    response.name = claim->name;
    response.tier = FENCELOCK__V1__TIER__FAST;
    if (why->holder != NULL) {
        holder.client = fl_arena_text(&arena, why->holder->client);
        holder.has_fast_token_case = FENCELOCK__V1__HOLDER__HAS_FAST_TOKEN_FAST_TOKEN;
        holder.fast_token = why->holder->token;
        holder.mode = response.mode = FENCELOCK__V1__MODE__EXCLUSIVE;
        holder.held_for_ms = clamp_ms(why->holder->held_for_ms);
        holder.lease_left_ms = clamp_ms(why->holder->lease_left_ms);
        response.held = true;
        response.holders = holders;
        response.holder_count = 1;
        response.n_holders = hold->shown.from_ticket == 0;
    }
    add_waiters(&response, &arena, why->waiters);
    respond(claim, &arena, &response.base);
    fl_arena_deinit(&arena);
}

static void add_item(Fencelock__V1__ListResponse *response, struct fl_arena *arena,
                     struct fl_str name, const struct fl_fast_holder *holder)
{
    FL_WIRE_NEW(arena, item, ListResponse__Item, LIST_RESPONSE__ITEM);

    item->name = fl_arena_text(arena, name);
    item->mode = FENCELOCK__V1__MODE__EXCLUSIVE;
    item->holders = 1;
    item->waiters = (uint32_t)holder->n_waiters;
    item->client = fl_arena_text(arena, holder->client);
    item->has_fast_token_case = FENCELOCK__V1__LIST_RESPONSE__ITEM__HAS_FAST_TOKEN_FAST_TOKEN;
    item->fast_token = holder->token;
    item->held_for_ms = clamp_ms(holder->held_for_ms);
    response->items = fl_arena_grow(arena, response->items, response->n_items);
    response->items[response->n_items++] = item;
}

/* Redis keys are not sorted: a page token has the server and its cursor, SERVER.CURSOR. */
static void on_scanned(struct fl_fast_hold *hold, const struct fl_fast_page *page)
{
    struct claim *claim = claim_of(hold);
    Fencelock__V1__ListResponse response = FENCELOCK__V1__LIST_RESPONSE__INIT;
    struct fl_arena arena;
    char place[32];

    fl_arena_init(&arena);
    for (size_t i = 0; i < page->n; i++) {
        struct fl_fast_holder holder;
        struct fl_str name = fl_fast_page_lock(page, i, &holder);

        /* Other programs may have created keys with any name. */
        if (fl_name_fault(name) == NULL && fl_claim__may_read(claim, name))
            add_item(&response, &arena, name, &holder);
    }
    response.other_homes =
        fl_call_other_homes(&arena, claim->link->gateway->placement, claim->link->gateway->instance,
                            fl_str_from(hold->name), &response.n_other_homes);
    snprintf(place, sizeof place, "%u.%" PRIu64, hold->scan.bucket, hold->scan.cursor);
    if (!page->is_last)
        response.next_page_token = fl_page_token(&arena, fl_str_from(place));
    respond(claim, &arena, &response.base);
    fl_arena_deinit(&arena);
}

static void on_not_scanned(struct fl_fast_hold *hold, const struct fl_fast_why *why)
{
    fl_claim__refuse(claim_of(hold), FL_REPLY_FAST_FAILED, why->text);
}

static const struct fl_fast_handler describe_handler = {
    .on_acquired = on_described,
    .on_done = fl_claim__on_done,
};

static const struct fl_fast_handler list_handler = {
    .on_acquired = on_not_scanned,
    .on_scanned = on_scanned,
    .on_done = fl_claim__on_done,
};

void fl_fast_link__describe(struct fl_fast_link *link, const struct fl_request *request)
{
    const Fencelock__V1__DescribeRequest *q =
        (const Fencelock__V1__DescribeRequest *)request->body.message;
    struct claim *claim = fl_claim__new(link, request, &describe_handler);
    struct fl_request_place place = {0};
    int r;

    if (q->page_token[0] != '\0')
        (void)fl_page_parse_place(q->page_token, &place); /* already checked */
    claim->hold.shown.from_ticket = place.key;
    /* The first page keeps room for the holder. */
    claim->hold.shown.count =
        (q->page_size != 0 ? q->page_size : FL_PAGE_DEFAULT) - (place.key == 0);
    r = fl_fast_look(link->fast, &claim->hold);
    if (r < 0)
        fl_claim__fail(claim, r);
}

void fl_fast_link__list(struct fl_fast_link *link, const struct fl_request *request)
{
    const Fencelock__V1__ListRequest *q = (const Fencelock__V1__ListRequest *)request->body.message;
    struct claim *claim = fl_claim__new(link, request, &list_handler);
    char bytes[FL_NAME_MAX], place[32];
    struct fl_str after;
    int r;

    claim->hold.scan.count = q->page_size != 0 ? q->page_size : FL_PAGE_DEFAULT;
    (void)fl_page_parse(q->page_token, bytes, &after); /* already checked */
    snprintf(place, sizeof place, "%.*s", FL_STR_ARGS(after));
    if (after.len > 0 &&
        sscanf(place, "%u.%" SCNu64, &claim->hold.scan.bucket, &claim->hold.scan.cursor) != 2)
        claim->hold.scan.bucket = UINT_MAX; /* a page token of the strict tier */
    r = fl_fast_scan(link->fast, &claim->hold);
    if (r == FL_E_INVALID) {
        fl_claim__reply(
            claim, &(struct fl_reply){.status = FL_REPLY_INVALID,
                                      .refusal.field = FL_STR("page_token"),
                                      .refusal.text = FL_STR("is not a token from this list")});
        fl_claim__free(claim);
    } else if (r < 0) {
        fl_claim__fail(claim, r);
    }
}
