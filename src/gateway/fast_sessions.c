/* The sessions that own fast locks at this gateway. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "gateway/fast_internal.h"

#define MOVE_CHECK_MS         100
#define STREAM_CHECKS_PER_TTL 4

static uint64_t now_ms(const struct fl_fast_link *link)
{
    return fl_loop_now_ms(link->gateway->loop);
}

/* --- Locks of a stream that has ended (K3) --- */

static struct claim *first_of_stream(const struct fast_session *session)
{
    FL_LIST_EACH(at, &session->claims)
    {
        struct claim *claim = FL_CONTAINER_OF(at, struct claim, in_session);

        if (claim->call_id == 0 && !claim->hold.by_token)
            return claim;
    }
    return NULL;
}

static void plan_stream_check(struct fast_session *session)
{
    FL_REQUIRE(fl_timer_set(session->link->gateway->loop, &session->stream_check,
                            now_ms(session->link) + session->ttl_ms / STREAM_CHECKS_PER_TTL) ==
               FL_OK);
}

static void check_stream(struct fl_timer *timer, uint64_t at_ms)
{
    struct fast_session *session = FL_CONTAINER_OF(timer, struct fast_session, stream_check);
    bool has_stream = fl_gateway__stream_received_ms(session->link->gateway, session->id) != 0;

    (void)at_ms;
    session->n_streamless = has_stream ? 0 : session->n_streamless + 1;
    /* The first of these checks can come right after the stream's end; one more is the margin. */
    if (session->n_streamless > STREAM_CHECKS_PER_TTL + 1) {
        for (struct claim *claim; (claim = first_of_stream(session)) != NULL;) {
            fl_claim__answer(claim, FL_ANS_CANCELLED);
            fl_claim__drop(claim);
        }
    }
    if (first_of_stream(session) != NULL)
        plan_stream_check(session);
}

/* --- Starting a request, once the session is known --- */

bool fl_fast_link__has_other_owner(const struct fast_session *session, struct fl_str identity)
{
    return session->owner[0] != '\0' && !fl_str_equal(fl_str_from(session->owner), identity);
}

/* K2. */
static uint32_t key_ttl_ms(const struct fast_session *session)
{
    return 2 * session->ttl_ms;
}

void fl_claim__begin(struct claim *claim)
{
    struct fl_fast *fast = claim->link->fast;
    bool is_release = claim->hold.token != 0;
    struct fl_quota_refusal refusal;
    int r;

    if (fl_fast_link__has_other_owner(claim->session, fl_str_from(claim->identity))) {
        fl_claim__refuse(claim, FL_REPLY_DENIED, ANOTHER_OWNER);
        fl_claim__free(claim);
        return;
    }
    if (!is_release && fl_claim__is_over_quota(claim, false, &refusal)) {
        fl_claim__refuse_quota(claim, &refusal);
        fl_claim__free(claim);
        return;
    }
    if (!is_release && claim->call_id == 0) {
        claim->session->n_streamless = 0;
        plan_stream_check(claim->session);
    }
    fl_claim__count(claim, !is_release, false);
    fl_session_id_format(claim->session->id, claim->owner);
    memcpy(claim->client, claim->session->client, sizeof claim->client);
    claim->hold.ttl_ms = key_ttl_ms(claim->session);
    claim->hold.least_ms = claim->session->ttl_ms;
    r = is_release ? fl_fast_release_by_token(fast, &claim->hold)
                   : fl_fast_acquire(fast, &claim->hold);
    if (r < 0)
        fl_claim__fail(claim, r);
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

struct fast_session *fl_fast_link__find_session(const struct fl_fast_link *link,
                                                struct fl_session_id id)
{
    return fl_map_find(&link->sessions, fl_gateway__hash_session(id), has_id, &id);
}

static void clear_checks(struct fast_session *session)
{
    fl_timer_clear(session->link->gateway->loop, &session->move_check);
    fl_timer_clear(session->link->gateway->loop, &session->stream_check);
}

static void session_free(struct fast_session *session)
{
    struct fl_fast_link *link = session->link;

    FL_REQUIRE(fl_list_is_empty(&session->claims));
    fl_router_abandon(link->gateway->router, &session->routed);
    clear_checks(session);
    fl_map_remove(&link->sessions, fl_gateway__hash_session(session->id), session);
    free(session);
}

static struct claim *first_claim(const struct fast_session *session)
{
    struct fl_list *at = fl_list_first(&session->claims);

    return at != NULL ? FL_CONTAINER_OF(at, struct claim, in_session) : NULL;
}

/* Sends `answer` to all waiting calls, releases the locks, and frees the session. */
static void end_session(struct fast_session *session, enum fl_answer answer)
{
    for (struct claim *claim; (claim = first_claim(session)) != NULL;) {
        claim->hold.is_shared = false;
        fl_claim__answer(claim, answer);
        fl_claim__drop(claim);
    }
    session_free(session);
}

static void refuse_all(struct fast_session *session, enum fl_reply_status status)
{
    for (struct claim *claim; (claim = first_claim(session)) != NULL;) {
        fl_claim__refuse(claim, status, "");
        fl_claim__drop(claim);
    }
    session_free(session);
}

/* --- The end of a session --- */

static void await_session_end(struct fast_session *session);

/* K3. Only a message a TTL later shows that the client has stayed: after a pause, this gateway
 * first reads old ones. Polls, since a stream can end while a claim sends it an answer. */
static void check_move(struct fl_timer *timer, uint64_t at_ms)
{
    struct fast_session *session = FL_CONTAINER_OF(timer, struct fast_session, move_check);
    struct fl_gateway *gateway = session->link->gateway;
    uint64_t received_ms = fl_gateway__stream_received_ms(gateway, session->id);

    if (received_ms == 0)
        end_session(session, FL_ANS_CANCELLED);
    else if (received_ms <= session->moved_ms + session->ttl_ms)
        FL_REQUIRE(fl_timer_set(gateway->loop, timer, at_ms + MOVE_CHECK_MS) == FL_OK);
}

static void note_move(struct fast_session *session)
{
    session->moved_ms = now_ms(session->link);
    FL_REQUIRE(fl_timer_set(session->link->gateway->loop, &session->move_check,
                            session->moved_ms) == FL_OK);
    await_session_end(session);
}

static void on_session_end(struct fl_routed_request *routed, enum fl_routed_result how,
                           const struct fl_reply *reply)
{
    bool is_answered = how == FL_ROUTED_REPLIED && reply->status == FL_REPLY_ANSWER;
    struct fast_session *session = FL_CONTAINER_OF(routed, struct fast_session, routed);
    struct fl_fast_link *link = session->link;

    if (how == FL_ROUTED_STOPPED)
        return;
    if (is_answered && reply->answer == FL_ANS_OK)
        note_move(session);
    else if (is_answered)
        end_session(session, reply->answer);
    else if (fl_router_leaderless_ms(link->gateway->router, now_ms(link)) > session->ttl_ms)
        refuse_all(session, FL_REPLY_NOT_LEADER); /* only other gateways can keep it alive */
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
    session->ttl_ms = reply->info.ttl_ms;
    snprintf(session->client, sizeof session->client, "%.*s", FL_STR_ARGS(reply->info.client));
    snprintf(session->owner, sizeof session->owner, "%.*s", FL_STR_ARGS(reply->info.owner));
    FL_LIST_EACH(at, &session->claims)
    {
        fl_claim__begin(FL_CONTAINER_OF(at, struct claim, in_session));
    }
    await_session_end(session);
}

struct fast_session *fl_fast_link__get_session(struct fl_fast_link *link, struct fl_session_id id)
{
    struct fl_request request = {.type = FL_REQ_GET_SESSION, .session = id};
    struct fast_session *session = fl_fast_link__find_session(link, id);

    if (session != NULL)
        return session;
    session = fl_xcalloc(1, sizeof *session);
    session->link = link;
    session->id = id;
    session->move_check = FL_TIMER_INIT(check_move);
    session->stream_check = FL_TIMER_INIT(check_stream);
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

void fl_fast_link__free_sessions(struct fl_fast_link *link)
{
    size_t cursor = 0;
    struct fast_session *session;

    while ((session = fl_map_next(&link->sessions, &cursor)) != NULL) {
        for (struct claim *claim; (claim = first_claim(session)) != NULL;)
            fl_claim__drop(claim);
        fl_router_abandon(link->gateway->router, &session->routed);
        clear_checks(session);
        free(session);
    }
    fl_map_deinit(&link->sessions);
}
