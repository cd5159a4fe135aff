/* Requests to the fast tier, and the calls that wait for their answers. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/hash.h"
#include "core/rules.h"
#include "gateway/fast_internal.h"

/* Timeout for Redis: the same as for a missing leader. */
#define REDIS_TIMEOUT_MS 2000
/* Shorter, so that a client learns the cause before its own timeout. It may retry. */
#define REDIS_ERRORS_MS 700

/* --- Claims, by session and name --- */

uint64_t fl_claim__hash(struct fl_session_id id, struct fl_str name)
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
           (k->token != 0 ? claim->hold.token == k->token : claim->request_id == k->request_id);
}

struct claim *fl_claim__find(const struct fl_fast_link *link, const struct fl_request *request,
                             uint64_t request_id, fl_token token)
{
    const struct key key = {request, request_id, token};

    return fl_map_find(&link->claims, fl_claim__hash(request->session, request->name), matches_key,
                       &key);
}

static void unlink_claim(struct claim *claim)
{
    if (claim->session == NULL)
        return;
    fl_claim__count(claim, false, false);
    fl_map_remove(&claim->link->claims,
                  fl_claim__hash(claim->session->id, fl_str_from(claim->name)), claim);
    fl_list_remove(&claim->in_session);
    claim->session = NULL;
}

void fl_claim__free(struct claim *claim)
{
    unlink_claim(claim);
    FL_LIST_EACH(at, &claim->calls)
    {
        free(FL_CONTAINER_OF(at, struct call, in_claim));
    }
    free(claim->name);
    free(claim);
}

void fl_claim__drop(struct claim *claim)
{
    struct fl_fast *fast = claim->link->fast;

    unlink_claim(claim);
    if (claim->hold.state == FL_FAST_OVER) /* not started yet */
        fl_claim__free(claim);
    else
        fl_fast_forget(fast, &claim->hold);
}

/* --- Answers --- */

void fl_fast_link__answer_call(struct fl_fast_link *link, uint64_t tag, enum fl_request_type type,
                               struct fl_reply reply)
{
    /* The end of a claim also answers a release that waits for it. */
    if (reply.request_type == FL_REQ_ACQUIRE && type != FL_REQ_ACQUIRE)
        reply = (struct fl_reply){.answer = reply.answer};
    reply.tag = tag;
    reply.request_type = type;
    reply.tier = FL_TIER_FAST;
    fl_router_answer(link->gateway->router, &reply);
}

void fl_claim__reply(struct claim *claim, struct fl_reply *reply)
{
    for (struct fl_list *at; (at = fl_list_first(&claim->calls)) != NULL;) {
        struct call *call = FL_CONTAINER_OF(at, struct call, in_claim);
        uint64_t tag = call->tag;
        enum fl_request_type type = call->type;

        fl_list_remove(at);
        free(call);
        fl_fast_link__answer_call(claim->link, tag, type, *reply);
    }
}

void fl_claim__add_call(struct claim *claim, const struct fl_request *request)
{
    struct call *call = fl_xcalloc(1, sizeof *call);

    call->tag = request->tag;
    call->type = request->type;
    fl_list_append(&claim->calls, &call->in_claim);
}

void fl_claim__answer(struct claim *claim, enum fl_answer answer)
{
    struct fl_reply reply = {
        .request_type = FL_REQ_ACQUIRE,
        .answer = answer,
        .acquire = {.request_id = claim->request_id, .mode = FL_MODE_EXCLUSIVE}};

    if (answer == FL_ANS_GRANTED) {
        reply.acquire.token = claim->hold.token;
        reply.acquire.lease_ms = claim->session->ttl_ms;
    }
    fl_claim__reply(claim, &reply);
}

void fl_claim__refuse(struct claim *claim, enum fl_reply_status status, const char *text)
{
    fl_claim__reply(claim, &(struct fl_reply){.status = status, .refusal.text = fl_str_from(text)});
}

void fl_claim__refuse_quota(struct claim *claim, const struct fl_quota_refusal *refusal)
{
    fl_claim__reply(claim, &(struct fl_reply){.status = FL_REPLY_OVER_QUOTA,
                                              .refusal.text = fl_str_from(refusal->why),
                                              .refusal.retry_ms = refusal->retry_ms});
}

bool fl_claim__may_read(const struct claim *claim, struct fl_str name)
{
    return fl_rules_allow(claim->link->gateway->rules, fl_str_from(claim->identity), FL_RIGHT_READ,
                          name);
}

void fl_claim__answer_held(struct claim *claim, enum fl_answer answer,
                           const struct fl_fast_holder *holder)
{
    struct fl_reply reply = {
        .request_type = FL_REQ_ACQUIRE,
        .answer = answer,
        .acquire = {.request_id = claim->request_id, .mode = FL_MODE_EXCLUSIVE}};

    if (holder != NULL) {
        if (fl_claim__may_read(claim, fl_str_from(claim->name)))
            reply.acquire.holder.client = holder->client;
        reply.acquire.holder.token = holder->token;
        reply.acquire.holder.held_for_ms = clamp_ms(holder->held_for_ms);
    }
    fl_claim__reply(claim, &reply);
}

void fl_claim__notify_lost(struct claim *claim, const char *why)
{
    struct fl_push push = {.type = FL_PUSH_LOST,
                           .tier = FL_TIER_FAST,
                           .notice.request_id = claim->request_id,
                           .notice.name = fl_str_from(claim->name),
                           .notice.token = claim->hold.token,
                           .notice.cause = FL_CAUSE_FORGOTTEN,
                           .notice.reason = fl_str_from(why)};

    if (claim->session == NULL)
        return;
    push.notice.session = claim->session->id;
    fl_gateway__streams_push(claim->link->gateway, &push);
}

void fl_claim__fail(struct claim *claim, int error)
{
    fl_claim__refuse(claim, error == FL_E_NOMEM ? FL_REPLY_BUSY : FL_REPLY_FAST_FAILED,
                     error == FL_E_NOMEM ? "" : "this gateway is stopping: use another endpoint");
    fl_claim__free(claim);
}

void fl_claim__on_done(struct fl_fast_hold *hold)
{
    fl_claim__free(claim_of(hold));
}

struct claim *fl_claim__new(struct fl_fast_link *link, const struct fl_request *request,
                            const struct fl_fast_handler *handler)
{
    struct claim *claim = fl_xcalloc(1, sizeof *claim);

    claim->link = link;
    claim->name = fl_xcalloc(request->name.len + 1, 1);
    memcpy(claim->name, request->name.data, request->name.len);
    snprintf(claim->identity, sizeof claim->identity, "%.*s", FL_STR_ARGS(request->identity));
    claim->hold = (struct fl_fast_hold){.name = claim->name,
                                        .owner = claim->owner,
                                        .client = claim->client,
                                        .ttl_ms = FL_TTL_MS_MIN, /* until the session is known */
                                        .timeout_ms = REDIS_TIMEOUT_MS,
                                        .errors_ms = REDIS_ERRORS_MS,
                                        .handler = handler};
    if (request->type == FL_REQ_ACQUIRE) {
        claim->request_id = request->acquire.request_id;
        claim->call_id = request->acquire.call_id;
        claim->hold.wait_ms = request->acquire.wait_ms;
    } else if (request->type == FL_REQ_RELEASE) {
        claim->hold.token = request->release.token;
    }
    fl_list_init(&claim->in_session);
    fl_list_init(&claim->calls);
    fl_claim__add_call(claim, request);
    return claim;
}
