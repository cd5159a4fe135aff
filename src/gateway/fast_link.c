#include "gateway/fast_link.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "base/log.h"
#include "base/map.h"
#include "core/rules.h"
#include "gateway/internal.h"
#include "node/page.h"
#include "node/wire.h"

/* Timeout for Redis: the same as for a missing leader. */
#define REDIS_TIMEOUT_MS 2000
/* Time to release locks when the gateway stops. */
#define RELEASE_TIMEOUT_MS 500
/* Number of released tokens kept for each session, so that a repeated release succeeds. */
#define RELEASED_TOKENS 16

/* Limits log lines about an unstable server. */
#define CHECK_EVERY_MS 5000

/* A session that requested a fast lock here. */
struct fast_session {
    struct fl_fast_link *link;
    struct fl_session_id id;
    char client[FL_CLIENT_MAX + 1];
    char owner[FL_IDENTITY_MAX + 1]; /* the identity that may use it; empty: any */
    uint32_t ttl_ms;                 /* 0: not known yet */
    struct fl_routed_request routed; /* GET_SESSION, then AWAIT_SESSION_END */
    struct fl_list claims;           /* claim.in_session */
    fl_token released[RELEASED_TOKENS];
    unsigned n_released;
};

/* A request for a name, and its grant. */
struct claim {
    struct fl_fast_hold hold;
    struct fl_fast_link *link;
    struct fast_session *session; /* NULL: abandoned */
    struct fl_list in_session;
    struct fl_list calls; /* calls that wait for an answer */
    char *name;           /* owned */
    uint16_t call_id;
    char identity[FL_IDENTITY_MAX + 1]; /* of the caller */
    /* Copied from the session, because Redis still needs them when the session is already freed. */
    char owner[FL_SESSION_ID_TEXT_SIZE];
    char client[FL_CLIENT_MAX + 1];
    bool is_held, is_queued; /* as counted by quotas; waiting locks also count as held */
};

struct call {
    struct fl_list in_claim;
    uint64_t tag;
};

struct fl_fast_link {
    struct fl_gateway *gateway;
    struct fl_fast *fast;
    struct fl_map sessions; /* by ID */
    struct fl_map claims;   /* by session and name */
    struct fl_quotas quotas;
    struct fl_map usage; /* counters for quotas */
    struct fl_hash_key usage_key;
    struct fl_buf requests; /* received in this turn of the loop: each frame with its length */
    struct fl_turn_hook turn;
    uint64_t next_check_ms;
    int logged_codes[FL_FAST_SHARDS_MAX]; /* of each server */
};

static uint64_t now_ms(const struct fl_fast_link *link)
{
    return fl_loop_now_ms(link->gateway->loop);
}

/* --- Quotas (K6): how many locks and waits a client, a name or a prefix has here --- */

enum usage_kind { OF_CLIENT, OF_PROVEN_CLIENT, OF_NAME, OF_PREFIX };

struct usage {
    uint64_t key; /* a hash of the client, name or prefix; after a collision, two would share a
                   * counter */
    uint64_t held, queued;
};

static bool has_key(const void *value, const void *key)
{
    return ((const struct usage *)value)->key == *(const uint64_t *)key;
}

static uint64_t key_of(const struct fl_fast_link *link, enum usage_kind usage_kind,
                       struct fl_str text)
{
    return fl_hash_mix64(fl_hash_siphash(link->usage_key, text.data, text.len) + usage_kind);
}

/* Identifies clients like the leader. */
static struct fl_user user_of(const struct claim *claim, enum usage_kind *ret_kind)
{
    const struct fast_session *session = claim->session;
    struct fl_user user = fl_user_of(fl_str_from(session->owner), fl_str_from(session->client));

    *ret_kind = user.is_proven ? OF_PROVEN_CLIENT : OF_CLIENT;
    return user;
}

static void add_usage(struct fl_fast_link *link, enum usage_kind usage_kind, struct fl_str text,
                      int held, int queued)
{
    uint64_t key = key_of(link, usage_kind, text);
    struct usage *usage = fl_map_find(&link->usage, key, has_key, &key);

    if (usage == NULL) {
        usage = fl_xcalloc(1, sizeof *usage);
        usage->key = key;
        fl_map_insert(&link->usage, key, usage);
    }
    usage->held += (uint64_t)held;
    usage->queued += (uint64_t)queued;
    if (usage->held + usage->queued > 0)
        return;
    fl_map_remove(&link->usage, key, usage);
    free(usage);
}

static void add_usage_to_all(const struct claim *claim, int held, int queued)
{
    struct fl_fast_link *link = claim->link;
    struct fl_str name = fl_str_from(claim->name);
    struct fl_prefix_search search = fl_quotas_search(&link->quotas, name);
    struct fl_user user;
    enum usage_kind usage_kind;

    if (!fl_quotas_are_on(&link->quotas) || (held == 0 && queued == 0))
        return;
    user = user_of(claim, &usage_kind);
    add_usage(link, usage_kind, user.name, held, queued);
    add_usage(link, OF_NAME, name, held, queued);
    for (unsigned i; fl_prefix_search_next(&search, &i);)
        add_usage(link, OF_PREFIX, fl_str_from(link->quotas.prefixes[i].prefix), held, queued);
}

static void count_claim(struct claim *claim, bool is_held, bool is_queued)
{
    add_usage_to_all(claim, is_held - claim->is_held, is_queued - claim->is_queued);
    claim->is_held = is_held;
    claim->is_queued = is_queued;
}

static struct usage usage_of(const struct fl_fast_link *link, enum usage_kind usage_kind,
                             struct fl_str text)
{
    uint64_t key = key_of(link, usage_kind, text);
    const struct usage *usage = fl_map_find(&link->usage, key, has_key, &key);

    return usage != NULL ? *usage : (struct usage){0};
}

static bool is_prefix_full(const struct claim *claim, const struct fl_quota_prefix *quota,
                           bool is_queued, struct fl_quota_refusal *ret_refusal)
{
    struct fl_str prefix = fl_str_from(quota->prefix);
    struct usage usage = usage_of(claim->link, OF_PREFIX, prefix);

    return is_queued ? fl_quota_is_full(FL_QUOTA_PREFIX_WAITS, usage.queued, quota->waits,
                                        quota->prefix, ret_refusal)
                     : fl_quota_is_full(FL_QUOTA_PREFIX_HOLDS, usage.held, quota->holds,
                                        quota->prefix, ret_refusal);
}

static bool is_client_full(const struct claim *claim, bool is_queued,
                           struct fl_quota_refusal *ret_refusal)
{
    const struct fl_quotas *quotas = &claim->link->quotas;
    enum usage_kind usage_kind;
    struct fl_user user = user_of(claim, &usage_kind);
    struct usage usage = usage_of(claim->link, usage_kind, user.name);

    return is_queued ? fl_quota_is_full(FL_QUOTA_CLIENT_WAITS, usage.queued, quotas->client_waits,
                                        NULL, ret_refusal)
                     : fl_quota_is_full(FL_QUOTA_CLIENT_HOLDS, usage.held, quotas->client_holds,
                                        NULL, ret_refusal);
}

static bool are_quotas_full(const struct claim *claim, bool is_queued,
                            struct fl_quota_refusal *ret_refusal)
{
    const struct fl_quotas *quotas = &claim->link->quotas;
    struct fl_prefix_search search = fl_quotas_search(quotas, fl_str_from(claim->name));
    uint64_t waits;

    if (!fl_quotas_are_on(quotas))
        return false;
    waits = usage_of(claim->link, OF_NAME, fl_str_from(claim->name)).queued;
    if (is_queued &&
        fl_quota_is_full(FL_QUOTA_NAME_WAITS, waits, quotas->name_waits, NULL, ret_refusal))
        return true;
    for (unsigned i; fl_prefix_search_next(&search, &i);)
        if (is_prefix_full(claim, &quotas->prefixes[i], is_queued, ret_refusal))
            return true;
    return is_client_full(claim, is_queued, ret_refusal);
}

/* --- Claims, by session and name --- */

static uint64_t hash_of(struct fl_session_id id, struct fl_str name)
{
    return fl_hash_mix64(fl_hash_mix64(id.high ^ id.low) ^ fl_crc32c(0, name.data, name.len));
}

/* Has either a request ID or a token; the other is 0. */
struct key {
    const struct fl_request *request;
    uint64_t request_id;
    fl_token token;
};

static bool matches_key(const void *value, const void *key)
{
    const struct claim *claim = value;
    const struct key *k = key;

    return fl_session_id_equal(claim->session->id, k->request->session) &&
           fl_str_equal(fl_str_from(claim->name), k->request->name) &&
           (k->token != 0 ? claim->hold.token == k->token : claim->hold.request == k->request_id);
}

static struct claim *find_claim(const struct fl_fast_link *link, const struct fl_request *request,
                                uint64_t request_id, fl_token token)
{
    const struct key key = {request, request_id, token};

    return fl_map_find(&link->claims, hash_of(request->session, request->name), matches_key, &key);
}

static void unlink_claim(struct claim *claim)
{
    if (claim->session == NULL)
        return;
    count_claim(claim, false, false);
    fl_map_remove(&claim->link->claims, hash_of(claim->session->id, fl_str_from(claim->name)),
                  claim);
    fl_list_remove(&claim->in_session);
    claim->session = NULL;
}

static void claim_free(struct claim *claim)
{
    unlink_claim(claim);
    FL_LIST_EACH(at, &claim->calls)
    {
        free(FL_CONTAINER_OF(at, struct call, in_claim));
    }
    free(claim->name);
    free(claim);
}

static void drop_claim(struct claim *claim)
{
    struct fl_fast *fast = claim->link->fast;

    unlink_claim(claim);
    if (claim->hold.state == FL_FAST_OVER) /* not started yet */
        claim_free(claim);
    else
        fl_fast_forget(fast, &claim->hold);
}

/* --- Answers --- */

static void answer_call(struct fl_fast_link *link, uint64_t tag, struct fl_reply *reply)
{
    reply->tag = tag;
    reply->tier = FL_TIER_FAST;
    fl_router_answer(link->gateway->router, reply);
}

/* Answers all calls of the claim. */
static void answer_all(struct claim *claim, struct fl_reply *reply)
{
    for (struct fl_list *at; (at = fl_list_first(&claim->calls)) != NULL;) {
        struct call *call = FL_CONTAINER_OF(at, struct call, in_claim);
        uint64_t tag = call->tag;

        fl_list_remove(at);
        free(call);
        answer_call(claim->link, tag, reply);
    }
}

static void add_call(struct claim *claim, const struct fl_request *request)
{
    struct call *call = fl_xcalloc(1, sizeof *call);

    call->tag = request->tag;
    fl_list_append(&claim->calls, &call->in_claim);
}

static void answer_claim(struct claim *claim, enum fl_answer answer)
{
    struct fl_reply reply = {
        .answer = answer, .request_id = claim->hold.request, .mode = FL_MODE_EXCLUSIVE};

    if (answer == FL_ANS_GRANTED) {
        reply.token = claim->hold.token;
        reply.ttl_ms = claim->session->ttl_ms;
    }
    answer_all(claim, &reply);
}

static void refuse_claim(struct claim *claim, enum fl_reply_status status, const char *text)
{
    answer_all(claim, &(struct fl_reply){.status = status, .text = fl_str_from(text)});
}

static void refuse_quota(struct claim *claim, const struct fl_quota_refusal *refusal)
{
    answer_all(claim, &(struct fl_reply){.status = FL_REPLY_OVER_QUOTA,
                                         .text = fl_str_from(refusal->why),
                                         .retry_ms = refusal->retry_ms});
}

static uint32_t clamp_ms(uint64_t ms)
{
    return ms > UINT32_MAX ? UINT32_MAX : (uint32_t)ms;
}

/* Only callers with the right to read the name may see its holder. */
static bool may_read(const struct claim *claim, struct fl_str name)
{
    return fl_rules_allow(claim->link->gateway->rules, fl_str_from(claim->identity), FL_RIGHT_READ,
                          name);
}

static void answer_held(struct claim *claim, enum fl_answer answer,
                        const struct fl_fast_holder *holder)
{
    struct fl_reply reply = {
        .answer = answer, .request_id = claim->hold.request, .mode = FL_MODE_EXCLUSIVE};

    if (holder != NULL) {
        if (may_read(claim, fl_str_from(claim->name)))
            reply.holder_client = holder->client;
        reply.holder_token = holder->token;
        reply.holder_for_ms = clamp_ms(holder->held_for_ms);
    }
    answer_all(claim, &reply);
}

static void notify_lost(struct claim *claim, const char *why)
{
    struct fl_push push = {.type = FL_PUSH_LOST,
                           .tier = FL_TIER_FAST,
                           .request_id = claim->hold.request,
                           .name = fl_str_from(claim->name),
                           .token = claim->hold.token,
                           .cause = FL_CAUSE_FORGOTTEN,
                           .reason = fl_str_from(why)};

    if (claim->session == NULL)
        return;
    push.session = claim->session->id;
    fl_gateway__streams_push(claim->link->gateway, &push);
}

/* --- Starting a request, once the session is known --- */

/* A3, as on the leader. */
static const char another_owner[] =
    "the session belongs to another identity: use the credential of that identity";

static bool has_other_owner(const struct fast_session *session, struct fl_str identity)
{
    return session->owner[0] != '\0' && !fl_str_equal(fl_str_from(session->owner), identity);
}

/* K2. */
static uint32_t key_ttl_ms(const struct fast_session *session)
{
    return session->ttl_ms + session->ttl_ms / 2;
}

/* For requests that never reached Redis. */
static void fail_claim(struct claim *claim, int error)
{
    refuse_claim(claim, error == FL_E_NOMEM ? FL_REPLY_BUSY : FL_REPLY_FAST_FAILED,
                 error == FL_E_NOMEM ? "" : "this gateway is stopping: use another endpoint");
    claim_free(claim);
}

static void begin_claim(struct claim *claim)
{
    struct fl_fast *fast = claim->link->fast;
    bool is_release = claim->hold.token != 0;
    struct fl_quota_refusal refusal;
    int r;

    if (has_other_owner(claim->session, fl_str_from(claim->identity))) {
        refuse_claim(claim, FL_REPLY_DENIED, another_owner);
        claim_free(claim);
        return;
    }
    if (!is_release && are_quotas_full(claim, false, &refusal)) {
        refuse_quota(claim, &refusal);
        claim_free(claim);
        return;
    }
    count_claim(claim, !is_release, false);
    fl_session_id_format(claim->session->id, claim->owner);
    memcpy(claim->client, claim->session->client, sizeof claim->client);
    claim->hold.ttl_ms = key_ttl_ms(claim->session);
    claim->hold.least_ms = claim->session->ttl_ms;
    r = is_release ? fl_fast_release_by_token(fast, &claim->hold)
                   : fl_fast_acquire(fast, &claim->hold);
    if (r < 0)
        fail_claim(claim, r);
}

/* --- Sessions (K1, K3): the owners of locks ---
 *
 * When a session first requests a fast lock, the gateway asks the leader for the session, and then
 * to report when it has ended or has moved to another gateway. This second request stays pending
 * and follows leader changes, so no polling is needed. */

static bool has_id(const void *value, const void *key)
{
    const struct fast_session *session = value;

    return fl_session_id_equal(session->id, *(const struct fl_session_id *)key);
}

static struct fast_session *find_session(const struct fl_fast_link *link, struct fl_session_id id)
{
    return fl_map_find(&link->sessions, fl_gateway__hash_session(id), has_id, &id);
}

static void session_free(struct fast_session *session)
{
    struct fl_fast_link *link = session->link;

    FL_REQUIRE(fl_list_is_empty(&session->claims));
    fl_router_abandon(link->gateway->router, &session->routed);
    fl_map_remove(&link->sessions, fl_gateway__hash_session(session->id), session);
    free(session);
}

static struct claim *first_claim(const struct fast_session *session)
{
    struct fl_list *at = fl_list_first(&session->claims);

    return at != NULL ? FL_CONTAINER_OF(at, struct claim, in_session) : NULL;
}

/* Sends `answer` to all waiting calls, and frees the session. */
static void end_session(struct fast_session *session, enum fl_answer answer)
{
    for (struct claim *claim; (claim = first_claim(session)) != NULL;) {
        answer_claim(claim, answer);
        drop_claim(claim);
    }
    session_free(session);
}

static void refuse_all(struct fast_session *session, enum fl_reply_status status)
{
    for (struct claim *claim; (claim = first_claim(session)) != NULL;) {
        refuse_claim(claim, status, "");
        drop_claim(claim);
    }
    session_free(session);
}

/* --- The end of a session --- */

static void await_session_end(struct fast_session *session);

static void on_session_end(struct fl_routed_request *routed, enum fl_routed_result how,
                           const struct fl_reply *reply)
{
    struct fast_session *session = FL_CONTAINER_OF(routed, struct fast_session, routed);
    struct fl_fast_link *link = session->link;

    if (how == FL_ROUTED_STOPPED)
        return;
    if (how == FL_ROUTED_REPLIED && reply->status == FL_REPLY_ANSWER)
        end_session(session, reply->answer == FL_ANS_OK ? FL_ANS_CANCELLED : reply->answer);
    else if (fl_router_leaderless_ms(link->gateway->router, now_ms(link)) > session->ttl_ms)
        end_session(session, FL_ANS_SESSION_NOT_FOUND); /* without a leader, it must have expired */
    else
        await_session_end(session);
}

static void await_session_end(struct fast_session *session)
{
    struct fl_request request = {.type = FL_REQ_AWAIT_SESSION_END, .session = session->id};
    struct fl_fast_link *link = session->link;

    session->routed.done = on_session_end;
    if (fl_router_send(link->gateway->router, now_ms(link), &session->routed, &request,
                       FL_ROUTE_LEADER, 0) < 0)
        refuse_all(session, FL_REPLY_BUSY); /* without this request, we would not notice the
                                             * session's end */
}

/* --- Information about a session --- */

static void on_session_info(struct fl_routed_request *routed, enum fl_routed_result how,
                            const struct fl_reply *reply)
{
    struct fast_session *session = FL_CONTAINER_OF(routed, struct fast_session, routed);

    if (how == FL_ROUTED_STOPPED)
        return;
    if (how != FL_ROUTED_REPLIED || reply->status != FL_REPLY_ANSWER) {
        refuse_all(session, how == FL_ROUTED_REPLIED ? reply->status : FL_REPLY_NOT_LEADER);
        return;
    }
    if (reply->answer != FL_ANS_OK) {
        end_session(session, reply->answer);
        return;
    }
    session->ttl_ms = reply->ttl_ms;
    snprintf(session->client, sizeof session->client, "%.*s", FL_STR_ARGS(reply->holder_client));
    snprintf(session->owner, sizeof session->owner, "%.*s", FL_STR_ARGS(reply->text));
    FL_LIST_EACH(at, &session->claims)
    {
        begin_claim(FL_CONTAINER_OF(at, struct claim, in_session));
    }
    await_session_end(session);
}

static struct fast_session *get_session(struct fl_fast_link *link, struct fl_session_id id)
{
    struct fl_request request = {.type = FL_REQ_GET_SESSION, .session = id};
    struct fast_session *session = find_session(link, id);

    if (session != NULL)
        return session;
    session = fl_xcalloc(1, sizeof *session);
    session->link = link;
    session->id = id;
    fl_list_init(&session->claims);
    session->routed.done = on_session_info;
    if (fl_router_send(link->gateway->router, now_ms(link), &session->routed, &request,
                       FL_ROUTE_LEADER, 0) < 0) {
        free(session);
        return NULL;
    }
    fl_map_insert(&link->sessions, fl_gateway__hash_session(id), session);
    return session;
}

static void free_sessions(struct fl_fast_link *link)
{
    size_t cursor = 0;
    struct fast_session *session;

    while ((session = fl_map_next(&link->sessions, &cursor)) != NULL) {
        for (struct claim *claim; (claim = first_claim(session)) != NULL;)
            drop_claim(claim);
        fl_router_abandon(link->gateway->router, &session->routed);
        free(session);
    }
    fl_map_deinit(&link->sessions);
}

/* --- Results from Redis --- */

static struct claim *claim_of(struct fl_fast_hold *hold)
{
    return FL_CONTAINER_OF(hold, struct claim, hold);
}

static void respond(struct claim *claim, struct fl_arena *arena, const ProtobufCMessage *response)
{
    answer_all(claim, &(struct fl_reply){.body = fl_wire_packed(arena, response)});
}

/* Redis has no queue of waiters: they wait in their own processes. */
static void on_described(struct fl_fast_hold *hold, const struct fl_fast_why *why)
{
    struct claim *claim = claim_of(hold);
    Fencelock__V1__DescribeResponse response = FENCELOCK__V1__DESCRIBE_RESPONSE__INIT;
    Fencelock__V1__Holder holder = FENCELOCK__V1__HOLDER__INIT, *holders[] = {&holder};
    struct fl_arena arena;

    if (why->holder == NULL && why->code != FL_E_NOT_FOUND) {
        refuse_claim(claim, FL_REPLY_FAST_FAILED, why->text);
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
        response.n_holders = response.holder_count = 1;
    }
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
        if (fl_name_fault(name) == NULL && may_read(claim, name))
            add_item(&response, &arena, name, &holder);
    }
    response.other_homes =
        fl_call_other_homes(&arena, claim->link->gateway->placement, claim->link->gateway->instance,
                            fl_str_from(hold->name), &response.n_other_homes);
    snprintf(place, sizeof place, "%u.%" PRIu64, hold->scan.shard, hold->scan.cursor);
    if (!page->is_last)
        response.next_page_token = fl_page_token(&arena, fl_str_from(place));
    respond(claim, &arena, &response.base);
    fl_arena_deinit(&arena);
}

static void on_not_scanned(struct fl_fast_hold *hold, const struct fl_fast_why *why)
{
    refuse_claim(claim_of(hold), FL_REPLY_FAST_FAILED, why->text);
}

static void on_queued(struct fl_fast_hold *hold)
{
    struct claim *claim = claim_of(hold);
    struct fl_quota_refusal refusal;

    if (!are_quotas_full(claim, true, &refusal)) {
        count_claim(claim, true, true);
        return;
    }
    refuse_quota(claim, &refusal);
    drop_claim(claim);
}

static void on_acquired(struct fl_fast_hold *hold, const struct fl_fast_why *why)
{
    struct claim *claim = claim_of(hold);

    if (claim->session != NULL)
        count_claim(claim, why->code == FL_OK, false);
    switch (why->code) {
    case FL_OK:
        answer_claim(claim, FL_ANS_GRANTED);
        break;
    case FL_E_HELD:
        answer_held(claim, FL_ANS_HELD, why->holder);
        break;
    case FL_E_TIMEOUT:
        answer_held(claim, FL_ANS_TIMED_OUT, why->holder);
        break;
    case FL_E_NOMEM:
        refuse_claim(claim, FL_REPLY_BUSY, "");
        break;
    case FL_E_CONFLICT:
        refuse_claim(claim, FL_REPLY_STRICT_ONLY, "");
        break;
    default:
        refuse_claim(claim, FL_REPLY_FAST_FAILED, why->text);
    }
}

static void on_released(struct fl_fast_hold *hold, const struct fl_fast_why *why)
{
    struct claim *claim = claim_of(hold);
    struct fast_session *session = claim->session;

    if (session != NULL)
        count_claim(claim, false, false);
    if (why->code == FL_OK) {
        if (session != NULL)
            session->released[session->n_released++ % RELEASED_TOKENS] = hold->token;
        answer_claim(claim, FL_ANS_OK);
    } else if (why->code == FL_E_LOST) {
        answer_claim(claim, FL_ANS_STALE_TOKEN);
    } else {
        refuse_claim(claim, FL_REPLY_FAST_FAILED, why->text);
    }
}

static void on_lost(struct fl_fast_hold *hold, enum fl_fast_loss loss)
{
    static const char *const texts[] = {
        [FL_FAST_LOST_LEASE] = "Redis did not answer in time",
        [FL_FAST_LOST_GONE] = "Redis no longer has the lock",
        [FL_FAST_LOST_TAKEN] = "another client has the lock: for a while there were two holders",
        [FL_FAST_LOST_STRICT_ONLY] = "the name is on the strict tier only",
    };

    if (claim_of(hold)->session != NULL)
        count_claim(claim_of(hold), false, false);
    notify_lost(claim_of(hold), texts[loss]);
}

static void on_done(struct fl_fast_hold *hold)
{
    claim_free(claim_of(hold));
}

static const struct fl_fast_handler handler = {
    .on_acquired = on_acquired,
    .on_queued = on_queued,
    .on_released = on_released,
    .on_lost = on_lost,
    .on_done = on_done,
};

static const struct fl_fast_handler describe_handler = {
    .on_acquired = on_described,
    .on_done = on_done,
};

static const struct fl_fast_handler list_handler = {
    .on_acquired = on_not_scanned,
    .on_scanned = on_scanned,
    .on_done = on_done,
};

/* --- Requests --- */

static struct claim *claim_new(struct fl_fast_link *link, const struct fl_request *request)
{
    struct claim *claim = fl_xcalloc(1, sizeof *claim);

    claim->link = link;
    claim->name = fl_xcalloc(request->name.len + 1, 1);
    memcpy(claim->name, request->name.data, request->name.len);
    claim->call_id = request->call_id;
    snprintf(claim->identity, sizeof claim->identity, "%.*s", FL_STR_ARGS(request->identity));
    claim->hold = (struct fl_fast_hold){.name = claim->name,
                                        .owner = claim->owner,
                                        .client = claim->client,
                                        .request = request->request_id,
                                        .token = request->token,
                                        .ttl_ms = FL_TTL_MS_MIN, /* until the session is known */
                                        .wait_ms = request->wait_ms,
                                        .timeout_ms = REDIS_TIMEOUT_MS,
                                        .handler = &handler};
    fl_list_init(&claim->in_session);
    fl_list_init(&claim->calls);
    add_call(claim, request);
    return claim;
}

static void reply_plain(struct fl_fast_link *link, const struct fl_request *request,
                        enum fl_reply_status status, enum fl_answer answer)
{
    answer_call(link, request->tag, &(struct fl_reply){.status = status, .answer = answer});
}

/* For requests that Redis must answer. */
static void submit(struct fl_fast_link *link, const struct fl_request *request)
{
    struct fast_session *session = get_session(link, request->session);
    struct claim *claim;

    if (session == NULL) {
        reply_plain(link, request, FL_REPLY_BUSY, FL_ANS_OK);
        return;
    }
    claim = claim_new(link, request);
    claim->session = session;
    fl_list_append(&session->claims, &claim->in_session);
    fl_map_insert(&link->claims, hash_of(session->id, request->name), claim);
    if (session->ttl_ms != 0)
        begin_claim(claim);
}

static void acquire(struct fl_fast_link *link, const struct fl_request *request)
{
    struct claim *claim = find_claim(link, request, request->request_id, 0);

    if (claim == NULL || claim->hold.state == FL_FAST_RELEASING) {
        submit(link, request);
        return;
    }
    claim->call_id = request->call_id;
    add_call(claim, request);
    if (claim->hold.state == FL_FAST_HELD)
        answer_claim(claim, FL_ANS_GRANTED);
}

static bool was_released(const struct fl_fast_link *link, const struct fl_request *request)
{
    const struct fast_session *session = find_session(link, request->session);

    for (unsigned i = 0; session != NULL && i < RELEASED_TOKENS; i++)
        if (session->released[i] == request->token)
            return true;
    return false;
}

static void release(struct fl_fast_link *link, const struct fl_request *request)
{
    struct claim *claim = find_claim(link, request, 0, request->token);

    if (claim != NULL) {
        add_call(claim, request);
        if (claim->hold.state != FL_FAST_OVER) /* else it still waits for its session */
            fl_fast_release(link->fast, &claim->hold);
    } else if (was_released(link, request)) {
        reply_plain(link, request, FL_REPLY_ANSWER, FL_ANS_OK);
    } else {
        submit(link, request);
    }
}

static struct claim *find_request(const struct fl_fast_link *link, const struct fl_request *request)
{
    const struct fast_session *session = find_session(link, request->session);

    if (session == NULL)
        return NULL;
    FL_LIST_EACH(at, &session->claims)
    {
        struct claim *claim = FL_CONTAINER_OF(at, struct claim, in_session);

        if (claim->hold.request == request->request_id)
            return claim;
    }
    return NULL;
}

/* As in the strict tier: ending a call does not cancel a request that another call repeated, and a
 * grant stays unless its call was abandoned. */
static void cancel(struct fl_fast_link *link, const struct fl_request *request)
{
    struct claim *claim = find_request(link, request);
    bool is_held = claim != NULL && claim->hold.state == FL_FAST_HELD;
    bool has_other_owner = claim != NULL && request->abandon && request->call_id != claim->call_id;

    if (claim == NULL || has_other_owner || (is_held && !request->abandon)) {
        reply_plain(link, request, FL_REPLY_ANSWER, FL_ANS_NOT_WAITING);
        return;
    }
    answer_claim(claim, FL_ANS_CANCELLED);
    drop_claim(claim);
    reply_plain(link, request, FL_REPLY_ANSWER, FL_ANS_CANCELLED);
}

static void describe(struct fl_fast_link *link, const struct fl_request *request)
{
    struct claim *claim = claim_new(link, request);
    int r;

    claim->hold.handler = &describe_handler;
    r = fl_fast_look(link->fast, &claim->hold);
    if (r < 0)
        fail_claim(claim, r);
}

static void list(struct fl_fast_link *link, const struct fl_request *request)
{
    const Fencelock__V1__ListRequest *q = (const Fencelock__V1__ListRequest *)request->message;
    struct claim *claim = claim_new(link, request);
    char bytes[FL_NAME_MAX], place[32];
    struct fl_str after;
    int r;

    claim->hold.handler = &list_handler;
    claim->hold.scan.count = q->page_size != 0 ? q->page_size : FL_PAGE_DEFAULT;
    (void)fl_page_parse(q->page_token, bytes, &after); /* already checked */
    snprintf(place, sizeof place, "%.*s", FL_STR_ARGS(after));
    if (after.len > 0 &&
        sscanf(place, "%u.%" SCNu64, &claim->hold.scan.shard, &claim->hold.scan.cursor) != 2)
        claim->hold.scan.shard = UINT_MAX; /* a page token of the strict tier */
    r = fl_fast_scan(link->fast, &claim->hold);
    if (r == FL_E_INVALID) {
        answer_all(claim, &(struct fl_reply){.status = FL_REPLY_INVALID,
                                             .field = FL_STR("page_token"),
                                             .text = FL_STR("is not a token from this list")});
        claim_free(claim);
    } else if (r < 0) {
        fail_claim(claim, r);
    }
}

static void dispatch(struct fl_fast_link *link, const struct fl_request *request)
{
    const struct fast_session *session = find_session(link, request->session);

    if (session != NULL && has_other_owner(session, request->identity)) {
        answer_call(
            link, request->tag,
            &(struct fl_reply){.status = FL_REPLY_DENIED, .text = fl_str_from(another_owner)});
        return;
    }
    switch (request->type) {
    case FL_REQ_ACQUIRE:
        acquire(link, request);
        break;
    case FL_REQ_RELEASE:
        release(link, request);
        break;
    case FL_REQ_CANCEL:
        cancel(link, request);
        break;
    case FL_REQ_DESCRIBE:
        describe(link, request);
        break;
    case FL_REQ_LIST:
        list(link, request);
        break;
    default: /* no other request has a tier */
        FL_REQUIRE(false);
    }
}

/* --- Requests wait for the end of the loop's turn, because the router needs answers after its call
 * --- */

void fl_fast_link_send(struct fl_fast_link *link, const void *data, size_t len)
{
    fl_buf_put_u32(&link->requests, (uint32_t)len);
    fl_buf_put(&link->requests, data, len);
    fl_turn_hook_mark(link->gateway->loop, &link->turn);
}

static void on_turn(struct fl_turn_hook *hook)
{
    struct fl_fast_link *link = FL_CONTAINER_OF(hook, struct fl_fast_link, turn);
    struct fl_buf requests = link->requests;
    struct fl_reader r = fl_reader_from(requests.data, requests.len);

    link->requests = FL_BUF_INIT;
    while (fl_reader_left(&r) > 0) {
        size_t len = fl_reader_u32(&r);
        const uint8_t *frame = fl_reader_bytes(&r, len);
        struct fl_request request;
        struct fl_arguments args = {.request = &request, .has_fast_tier = true};
        struct fl_arena arena;

        fl_arena_init(&arena);
        FL_REQUIRE(fl_request_decode(frame + 1, len - 1, &request) == FL_OK); /* encoded by our
                                                                               * router */
        if (fl_call_open(&arena, &args))
            dispatch(link, &request);
        else /* the gateway already checked all fields, except those of a later release */
            answer_call(link, request.tag,
                        &(struct fl_reply){.status = FL_REPLY_INVALID,
                                           .field = fl_str_from(args.field),
                                           .text = fl_str_from(args.why)});
        fl_arena_deinit(&arena);
    }
    fl_buf_deinit(&requests);
}

/* --- Life --- */

int fl_fast_link_new(struct fl_gateway *gateway, const struct fl_fast_config *config,
                     struct fl_fast_link **ret_link, char *why)
{
    struct fl_fast_link *link = fl_xcalloc(1, sizeof *link);
    int r = fl_fast_new(gateway->loop, config, &link->fast, why);
    uint64_t key[2];

    if (r < 0) {
        free(link);
        return r;
    }
    link->gateway = gateway;
    link->turn = FL_TURN_HOOK_INIT(on_turn);
    fl_gateway__new_hash_key(key);
    link->usage_key = (struct fl_hash_key){key[0], key[1]};
    *ret_link = link;
    return FL_OK;
}

static struct claim *first_held(const struct fast_session *session)
{
    FL_LIST_EACH(at, &session->claims)
    {
        struct claim *claim = FL_CONTAINER_OF(at, struct claim, in_session);

        if (claim->hold.state == FL_FAST_HELD)
            return claim;
    }
    return NULL;
}

void fl_fast_link_stop(struct fl_fast_link *link)
{
    size_t cursor = 0;
    struct fast_session *session;
    struct claim *claim;

    while ((session = fl_map_next(&link->sessions, &cursor)) != NULL) {
        /* Start again each time: dropping one claim may free others. */
        while ((claim = first_held(session)) != NULL) {
            notify_lost(claim, "the gateway is stopping");
            drop_claim(claim);
        }
    }
}

static void on_freed(void *ctx)
{
    struct fl_fast_link *link = ctx;

    fl_map_deinit(&link->claims);
    fl_map_deinit(&link->usage);
    fl_buf_deinit(&link->requests);
    free(link);
}

void fl_fast_link_free(struct fl_fast_link *link)
{
    if (link == NULL)
        return;
    fl_turn_hook_clear(&link->turn);
    free_sessions(link);
    fl_fast_free(link->fast, RELEASE_TIMEOUT_MS, on_freed, link);
}

/* --- Information and settings --- */

/* Also stores them in Redis, which refuses clients that do not know them. */
void fl_fast_link_set_strict(struct fl_fast_link *link, const struct fl_strict *strict)
{
    struct fl_buf text = FL_BUF_INIT;
    size_t n;
    const char *const *prefixes = fl_strict_prefixes(strict, &n);

    for (size_t i = 0; i < n; i++)
        fl_buf_printf(&text, "%s%s", i > 0 ? "," : "", prefixes[i]);
    fl_buf_put_u8(&text, 0);
    FL_REQUIRE(fl_fast_enforce_strict_prefixes(link->fast, (const char *)text.data) ==
               FL_OK); /* not out of memory */
    fl_buf_deinit(&text);
}

void fl_fast_link_add_locks(const struct fl_fast_link *link, struct fl_arena *arena,
                            struct fl_reply *reply)
{
    const struct fast_session *session = find_session(link, reply->session);
    size_t n = reply->n_requests;
    struct fl_reply_request *all;

    if (session == NULL)
        return;
    FL_LIST_EACH(at, &session->claims)
    {
        n++;
    }
    all = fl_arena_alloc(arena, (n + 1) * sizeof *all);
    if (reply->n_requests > 0)
        memcpy(all, reply->requests, reply->n_requests * sizeof *all);
    reply->requests = all;
    FL_LIST_EACH(at, &session->claims)
    {
        const struct claim *claim = FL_CONTAINER_OF(at, struct claim, in_session);

        if (claim->hold.state == FL_FAST_HELD || claim->hold.state == FL_FAST_WAITING)
            all[reply->n_requests++] = (struct fl_reply_request){
                .name = fl_str_from(claim->name),
                .request_id = claim->hold.request,
                .mode = FL_MODE_EXCLUSIVE,
                .token = claim->hold.state == FL_FAST_HELD ? claim->hold.token : 0,
                .tier = FL_TIER_FAST};
    }
}

void fl_fast_link_tick(struct fl_fast_link *link, uint64_t now_ms)
{
    struct fl_fast_server server;

    if (now_ms < link->next_check_ms)
        return;
    link->next_check_ms = now_ms + CHECK_EVERY_MS;
    for (size_t i = 0; fl_fast_server(link->fast, i, &server); i++) {
        if (server.code == link->logged_codes[i] || (server.code == 0 && !server.is_ready))
            continue;
        link->logged_codes[i] = server.code;
        if (server.code == 0)
            fl_info("redis", "granting fast locks on Redis server %s again", server.name);
        else
            fl_warn("redis", "clients cannot get fast locks from Redis server %s: %s", server.name,
                    server.why);
    }
}

bool fl_fast_link_server(const struct fl_fast_link *link, size_t nth,
                         struct fl_fast_server *ret_server)
{
    return fl_fast_server(link->fast, nth, ret_server);
}

const struct fl_fast_counts *fl_fast_link_counts(const struct fl_fast_link *link)
{
    return fl_fast_counts(link->fast);
}

/* Counts again, with the new prefixes. */
void fl_fast_link_set_quotas(struct fl_fast_link *link, const struct fl_quotas *quotas)
{
    struct claim *claim;
    size_t cursor = 0;

    if (memcmp(&link->quotas, quotas, sizeof *quotas) == 0)
        return;
    while ((claim = fl_map_next(&link->claims, &cursor)) != NULL)
        add_usage_to_all(claim, -claim->is_held, -claim->is_queued);
    link->quotas = *quotas;
    cursor = 0;
    while ((claim = fl_map_next(&link->claims, &cursor)) != NULL)
        add_usage_to_all(claim, claim->is_held, claim->is_queued);
}
