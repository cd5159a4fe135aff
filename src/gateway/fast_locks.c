/* Acquire, Release and Cancel on the fast tier. */
#include "base/alloc.h"
#include "gateway/fast_internal.h"

/* --- Results from Redis --- */

static void on_queued(struct fl_fast_hold *hold)
{
    struct claim *claim = claim_of(hold);
    struct fl_quota_refusal refusal;

    if (!fl_claim__is_over_quota(claim, true, &refusal)) {
        fl_claim__count(claim, true, true);
        return;
    }
    fl_claim__refuse_quota(claim, &refusal);
    fl_claim__drop(claim);
}

static void on_acquired(struct fl_fast_hold *hold, const struct fl_fast_why *why)
{
    struct claim *claim = claim_of(hold);

    if (claim->session != NULL)
        fl_claim__count(claim, why->code == FL_OK, false);
    switch (why->code) {
    case FL_OK:
        fl_claim__answer(claim, FL_ANS_GRANTED);
        break;
    case FL_E_HELD:
        fl_claim__answer_held(claim, FL_ANS_HELD, why->holder);
        break;
    case FL_E_TIMEOUT:
        fl_claim__answer_held(claim, FL_ANS_TIMED_OUT, why->holder);
        break;
    case FL_E_NOMEM:
        fl_claim__refuse(claim, FL_REPLY_BUSY, "");
        break;
    case FL_E_CONFLICT:
        fl_claim__refuse(claim, FL_REPLY_STRICT_ONLY, "");
        break;
    default:
        fl_claim__refuse(claim, FL_REPLY_FAST_FAILED, why->text);
    }
}

static void on_released(struct fl_fast_hold *hold, const struct fl_fast_why *why)
{
    struct claim *claim = claim_of(hold);
    struct fast_session *session = claim->session;

    if (session != NULL)
        fl_claim__count(claim, false, false);
    if (session != NULL && why->code != FL_E_LOST) /* without an answer, the release continues */
        session->released[session->n_released++ % RELEASED_TOKENS] = hold->token;
    if (why->code == FL_OK)
        fl_claim__answer(claim, FL_ANS_OK);
    else if (why->code == FL_E_LOST)
        fl_claim__answer(claim, FL_ANS_STALE_TOKEN);
    else
        fl_claim__refuse(claim, FL_REPLY_FAST_FAILED, why->text);
}

static void on_lost(struct fl_fast_hold *hold, enum fl_fast_loss loss)
{
    static const char *const texts[] = {
        [FL_FAST_LOST_LEASE] = "Redis did not answer in time",
        [FL_FAST_LOST_GONE] = "Redis no longer has the lock",
        [FL_FAST_LOST_TAKEN] = "another client has the lock: for a while there were two holders",
        [FL_FAST_LOST_STRICT_ONLY] = "the name is on the strict tier only",
    };
    const char *cause = loss == FL_FAST_LOST_LEASE ? fl_fast_fault_of(hold->cause).remedy : "";

    if (claim_of(hold)->session != NULL)
        fl_claim__count(claim_of(hold), false, false);
    fl_claim__notify_lost(claim_of(hold), cause[0] != '\0' ? cause : texts[loss]);
}

static const struct fl_fast_handler handler = {
    .on_acquired = on_acquired,
    .on_queued = on_queued,
    .on_released = on_released,
    .on_lost = on_lost,
    .on_done = fl_claim__on_done,
};

/* --- Requests --- */

static void reply_plain(struct fl_fast_link *link, const struct fl_request *request,
                        enum fl_reply_status status, enum fl_answer answer)
{
    fl_fast_link__answer_call(link, request->tag, request->type,
                              (struct fl_reply){.status = status, .answer = answer});
}

/* For requests that Redis must answer. */
static void submit(struct fl_fast_link *link, const struct fl_request *request, bool is_shared)
{
    struct fast_session *session = fl_fast_link__get_session(link, request->session);
    struct claim *claim;

    if (session == NULL) {
        reply_plain(link, request, FL_REPLY_BUSY, FL_ANS_OK);
        return;
    }
    claim = fl_claim__new(link, request, &handler);
    claim->hold.request = is_shared ? request->acquire.request_id : ++link->last_attempt; /* K7 */
    claim->hold.is_shared = is_shared;
    claim->session = session;
    fl_list_append(&session->claims, &claim->in_session);
    fl_map_insert(&link->claims, fl_claim__hash(session->id, request->name), claim);
    if (session->ttl_ms != 0)
        fl_claim__begin(claim);
}

void fl_fast_link__acquire(struct fl_fast_link *link, const struct fl_request *request)
{
    struct claim *claim = fl_claim__find(link, request, request->acquire.request_id, 0);

    if (claim == NULL || claim->hold.state == FL_FAST_RELEASING) {
        if (claim != NULL)
            claim->request_id = 0; /* further retries must find the new claim */
        submit(link, request,
               request->acquire.call_id != 0 && (claim == NULL || claim->hold.is_shared));
        return;
    }
    claim->call_id = request->acquire.call_id;
    fl_claim__add_call(claim, request);
    if (claim->hold.state == FL_FAST_HELD)
        fl_claim__answer(claim, FL_ANS_GRANTED);
}

static bool was_released(const struct fl_fast_link *link, const struct fl_request *request)
{
    const struct fast_session *session = fl_fast_link__find_session(link, request->session);

    for (unsigned i = 0; session != NULL && i < RELEASED_TOKENS; i++)
        if (session->released[i] == request->release.token)
            return true;
    return false;
}

void fl_fast_link__release(struct fl_fast_link *link, const struct fl_request *request)
{
    struct claim *claim = fl_claim__find(link, request, 0, request->release.token);

    if (claim != NULL) {
        fl_claim__add_call(claim, request);
        claim->hold.is_shared = false;
        if (claim->hold.state != FL_FAST_OVER) /* else it still waits for its session */
            fl_fast_release(link->fast, &claim->hold);
    } else if (was_released(link, request)) {
        reply_plain(link, request, FL_REPLY_ANSWER, FL_ANS_OK);
    } else {
        submit(link, request, false);
    }
}

/* The latest, if a client has used one ID for several names. */
static struct claim *find_request(const struct fl_fast_link *link, const struct fl_request *request)
{
    const struct fast_session *session = fl_fast_link__find_session(link, request->session);
    struct claim *found = NULL;

    if (session == NULL)
        return NULL;
    FL_LIST_EACH(at, &session->claims)
    {
        struct claim *claim = FL_CONTAINER_OF(at, struct claim, in_session);

        if (claim->request_id == request->cancel.request_id)
            found = claim;
    }
    return found;
}

void fl_fast_link__cancel(struct fl_fast_link *link, const struct fl_request *request)
{
    struct claim *claim = find_request(link, request);
    bool is_held = claim != NULL && claim->hold.state == FL_FAST_HELD;
    bool has_other_owner =
        claim != NULL && request->cancel.abandon && request->cancel.call_id != claim->call_id;

    if (claim == NULL || has_other_owner || (is_held && !request->cancel.abandon)) {
        reply_plain(link, request, FL_REPLY_ANSWER, FL_ANS_NOT_WAITING);
        return;
    }
    fl_claim__answer(claim, FL_ANS_CANCELLED);
    fl_claim__drop(claim);
    reply_plain(link, request, FL_REPLY_ANSWER, FL_ANS_CANCELLED);
}
