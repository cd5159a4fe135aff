#include "checker.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"

void checker_init(struct checker *j, struct timeline *time)
{
    memset(j, 0, sizeof *j);
    j->time = time;
}

void checker_deinit(struct checker *j)
{
    for (size_t i = 0; i < CHECKER_SESSIONS_MAX; i++)
        free(j->sessions[i]);
}

void checker_committed_batch(struct checker *j, uint64_t now_ms)
{
    if (now_ms < j->log_ms)
        timeline_fail(j->time, "L14: log time goes back");
    j->log_ms = now_ms;
}

static struct checker_session *session_of(struct checker *j, uint64_t number)
{
    struct checker_session **session = &j->sessions[number % CHECKER_SESSIONS_MAX];

    if (*session == NULL)
        *session = fl_xcalloc(1, sizeof **session);
    return *session;
}

void checker_session(struct checker *j, uint32_t number, uint32_t ttl_ms)
{
    session_of(j, number)->ttl_ms = ttl_ms;
}

uint32_t checker_ttl_ms(const struct checker *j, uint32_t number)
{
    const struct checker_session *session = j->sessions[number % CHECKER_SESSIONS_MAX];

    return session != NULL ? session->ttl_ms : 0;
}

void checker_restored(struct checker *j, uint64_t log_ms)
{
    j->log_ms = log_ms;
    for (size_t i = 0; i < CHECKER_NAMES_MAX; i++)
        j->names[i].n_holders = 0;
    for (size_t i = 0; i < CHECKER_SESSIONS_MAX; i++) {
        /* The operator vouches that nobody relies on a lease: the backup lacks its later fate. */
        if (j->sessions[i] != NULL && j->sessions[i]->is_lease)
            *j->sessions[i] = (struct checker_session){.is_lease = true};
        else if (j->sessions[i] != NULL)
            j->sessions[i]->is_ended = true;
    }
}

static struct checker_request *request_of(struct checker *j, uint64_t session, uint64_t request)
{
    struct checker_request *r = &session_of(j, session)->requests[request % CHECKER_REQUESTS_MAX];

    if (r->id != request)
        *r = (struct checker_request){.id = request};
    return r;
}

static struct checker_name *name_of(struct checker *j, struct fl_str name)
{
    return &j->names[(unsigned)(name.data[1] - '0') % CHECKER_NAMES_MAX];
}

static unsigned bit_of(const struct checker *j, const struct checker_name *name)
{
    return 1u << (name - j->names);
}

static bool may_share(enum fl_mode a, enum fl_mode b)
{
    return a == b && a != FL_MODE_EXCLUSIVE;
}

/* Violations caused by clocks outside the bound are counted: only the fence protects then. */
__attribute__((format(printf, 2, 3))) static void lease_broken(struct checker *j,
                                                               const char *format, ...)
{
    char text[128];
    va_list args;

    j->overlaps++;
    if (j->clocks_are_off)
        return;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    timeline_fail(j->time, "%s", text);
}

/* --- The log's side --- */

static void on_grant(struct checker *j, const struct fl_effect *effect)
{
    struct checker_name *name = name_of(j, effect->name);
    struct checker_request *request = request_of(j, effect->session.low, effect->request_id);
    const struct checker_session *session = session_of(j, effect->session.low);

    j->grants++;
    if (effect->token <= name->last_token)
        timeline_fail(j->time, "L1: token %llu after %llu", (unsigned long long)effect->token,
                      (unsigned long long)name->last_token);
    name->last_token = effect->token;
    for (size_t i = 0; i < name->n_holders; i++) {
        if (!may_share(name->holders[i].mode, effect->mode))
            timeline_fail(j->time, "L3: granted although another session holds it exclusively");
    }
    if (effect->mode == FL_MODE_COUNTED && name->n_holders >= effect->limit)
        timeline_fail(j->time, "L3: more holders than permits");
    if (request->token != 0 && request->token != effect->token)
        timeline_fail(j->time, "L10: a request is granted twice");
    if (request->is_refused)
        timeline_fail(j->time, "L11: granted after the client got a refusal");
    if (session->is_ended)
        timeline_fail(j->time, "L8: granted to a session that has ended");
    request->token = effect->token;
    request->names |= bit_of(j, name);
    if (name->n_holders < CHECKER_HOLDERS_MAX)
        name->holders[name->n_holders++] = (struct checker_hold){(uint32_t)effect->session.low,
                                                                 effect->request_id,
                                                                 effect->token,
                                                                 effect->mode,
                                                                 effect->limit,
                                                                 -1};
}

static void remove_hold(struct checker_hold *holds, size_t *n, uint64_t session, uint64_t request)
{
    for (size_t i = 0; i < *n; i++) {
        if (holds[i].session == session && holds[i].request == request) {
            holds[i] = holds[--*n];
            return;
        }
    }
}

static void on_expired(struct checker *j, struct checker_session *session)
{
    uint64_t now = j->time->now_us, ttl_us = (uint64_t)session->ttl_ms * MS;
    uint64_t silent = now - session->beat_us;

    j->expiries++;
    session->expired_us = now;
    if (session->believed_until_us > now)
        lease_broken(j, "T1: expired while its client relies on it for %llu us more",
                     (unsigned long long)(session->believed_until_us - now));
    if (silent < ttl_us / 2 - 300 * MS && session->beating_since_us + 2 * ttl_us < now)
        timeline_fail(j->time, "V4, T9: expired a session that sends heartbeats");
    if (session->beat_us > j->disturbed_until_us &&
        silent > ttl_us + ttl_us * RHO_PPM / 1000000 + ttl_us * RHO_PPM / 1000000 + 600 * MS)
        timeline_fail(j->time, "V2: expired only after %llu ms of silence",
                      (unsigned long long)(silent / MS));
}

/* A client that never got the answer to its open request repeats it, maybe after the session ended:
 * it held and relied on nothing, so it starts again now. */
static void on_session_open(struct checker *j, struct checker_session *session)
{
    if (session->believed_until_us == 0) {
        session->is_ended = false;
        session->expired_us = 0;
    }
    session->is_open = true;
    session->beat_us = session->beating_since_us = j->time->now_us;
}

static void on_session_end(struct checker *j, const struct fl_effect *effect)
{
    struct checker_session *session = session_of(j, effect->session.low);

    session->is_ended = true;
    if (effect->cause == FL_CAUSE_EXPIRED)
        on_expired(j, session);
}

/* A client whose lease ended has given up its lock. */
static bool still_believes(struct checker *j, const struct checker_hold *hold)
{
    return session_of(j, hold->session)->believed_until_us > j->time->now_us;
}

static void check_lease_length(struct checker *j, const struct checker_session *lease)
{
    /* Clocks are read in whole milliseconds. */
    if (lease->expired_us != 0 && lease->expired_us + 2 * (uint64_t)MS < lease->lasts_until_us)
        lease_broken(j, "T1: a lease ran out %llu us early",
                     (unsigned long long)(lease->lasts_until_us - lease->expired_us));
}

/* Except for an operator's command, a hold may only end after its client stopped relying on it. */
static void on_hold_end(struct checker *j, const struct fl_effect *effect)
{
    struct checker_name *name = name_of(j, effect->name);
    struct checker_request *request = request_of(j, effect->session.low, effect->request_id);
    bool is_by_operator = effect->cause == FL_CAUSE_FORCED || effect->cause == FL_CAUSE_ENDED;

    remove_hold(name->holders, &name->n_holders, effect->session.low, effect->request_id);
    for (size_t i = 0; i < name->n_believers && !is_by_operator; i++) {
        const struct checker_hold *believer = &name->believers[i];

        if (believer->token == effect->token && still_believes(j, believer))
            lease_broken(j, "T1: a hold ended (cause %d) while its client relies on it",
                         (int)effect->cause);
    }
    if (effect->cause == FL_CAUSE_FORCED) {
        j->forced++;
        request->forced |= bit_of(j, name);
        remove_hold(name->believers, &name->n_believers, effect->session.low, effect->request_id);
    }
    if (effect->is_lease && effect->cause == FL_CAUSE_EXPIRED) {
        session_of(j, effect->session.low)->expired_us = j->time->now_us;
        check_lease_length(j, session_of(j, effect->session.low));
    }
    if (effect->cause == FL_CAUSE_ABANDONED) /* no client knows it: the request may be repeated */
        request->token = 0;
}

void checker_effect(struct checker *j, const struct fl_effect *effect)
{
    if (effect->is_lease && effect->type != FL_EFF_ANSWER)
        session_of(j, effect->session.low)->is_lease = true;
    switch (effect->type) {
    case FL_EFF_GRANT:
        on_grant(j, effect);
        break;
    case FL_EFF_HOLD_END:
        on_hold_end(j, effect);
        break;
    case FL_EFF_SESSION_OPEN:
        on_session_open(j, session_of(j, effect->session.low));
        break;
    case FL_EFF_SESSION_END:
        on_session_end(j, effect);
        break;
    default:
        break;
    }
}

/* --- The clients' side --- */

void checker_asked(struct checker *j, uint32_t session, uint64_t request, uint32_t wait_ms)
{
    struct checker_request *r = request_of(j, session, request);

    r->asked_us = j->time->now_us;
    r->wait_ms = wait_ms;
}

void checker_granted(struct checker *j, uint32_t session, uint64_t request, fl_token token,
                     uint64_t index)
{
    struct checker_request *r = request_of(j, session, request);

    if (r->token != token)
        timeline_fail(j->time, "L10: the client got token %llu, the log has %llu",
                      (unsigned long long)token, (unsigned long long)r->token);
    if (r->told_token != 0 && r->told_token != token)
        timeline_fail(j->time, "L10: the client got two tokens for one request");
    r->told_token = token;
    r->told_index = index;
}

void checker_refused(struct checker *j, uint32_t session, uint64_t request, enum fl_answer answer)
{
    struct checker_request *r = request_of(j, session, request);
    uint64_t waited = j->time->now_us - r->asked_us, wait_us = r->wait_ms * MS;
    uint64_t slack = wait_us * RHO_PPM / 1000000 + MS;

    r->is_refused = true;
    j->kinds[KIND_SUPERSEDED] += answer == FL_ANS_SUPERSEDED;
    /* A cancelled grant was released at once: only a later grant would be wrong. */
    if (r->token != 0 && answer != FL_ANS_CANCELLED)
        timeline_fail(j->time, "L11: the client got a refusal, but the lock was granted");
    if (answer != FL_ANS_TIMED_OUT || j->clocks_are_off)
        return;
    if (waited + slack < wait_us)
        timeline_fail(j->time, "L14: timed out after %llu ms of %llu",
                      (unsigned long long)(waited / MS), (unsigned long long)r->wait_ms);
    if (r->asked_us > j->disturbed_until_us && waited > wait_us + slack + j->late_us)
        timeline_fail(j->time, "L14: timed out only after %llu ms of %llu",
                      (unsigned long long)(waited / MS), (unsigned long long)r->wait_ms);
}

void checker_beat(struct checker *j, uint32_t number)
{
    struct checker_session *session = session_of(j, number);
    uint64_t now = j->time->now_us;

    if (now - session->beat_us > (uint64_t)session->ttl_ms * MS / 2 - 300 * MS)
        session->beating_since_us = now;
    session->beat_us = now;
}

static void check_believers(struct checker *j, struct checker_name *name)
{
    size_t live = 0, exclusive = 0;
    unsigned slots = 0;

    for (size_t i = 0; i < name->n_believers; i++) {
        unsigned slot = name->believers[i].slot >= 0 ? 1u << name->believers[i].slot : 0;

        if (!still_believes(j, &name->believers[i]))
            continue;
        if ((slots & slot) != 0)
            lease_broken(j, "T1: two clients rely on the same slot");
        slots |= slot;
        live++;
        exclusive += name->believers[i].mode == FL_MODE_EXCLUSIVE;
    }
    if (exclusive > 0 && live > 1)
        lease_broken(j, "T1: two clients rely on the same lock");
}

void checker_believes(struct checker *j, uint32_t number, uint64_t until_us)
{
    struct checker_session *session = session_of(j, number);

    if (session->expired_us != 0 && until_us > session->expired_us)
        lease_broken(j, "T1: a heartbeat was acknowledged after the expiry");
    if (until_us > session->believed_until_us)
        session->believed_until_us = until_us;
    for (size_t i = 0; i < CHECKER_NAMES_MAX; i++)
        check_believers(j, &j->names[i]);
}

void checker_lease_lasts(struct checker *j, uint32_t number, uint64_t from_us, uint32_t ms)
{
    struct checker_session *lease = session_of(j, number);
    uint64_t until_us = from_us + (uint64_t)ms * MS;

    if (until_us > lease->lasts_until_us)
        lease->lasts_until_us = until_us;
    check_lease_length(j, lease);
}

void checker_lock_on(struct checker *j, unsigned number, struct checker_hold hold)
{
    struct checker_name *name = &j->names[number % CHECKER_NAMES_MAX];
    const struct checker_request *request = request_of(j, hold.session, hold.request);

    if ((request->names & bit_of(j, name)) == 0)
        timeline_fail(j->time, "L10: a client got a set of which n%u was not granted", number);
    if ((request->forced & bit_of(j, name)) != 0)
        return;
    for (size_t i = 0; i < name->n_believers;) {
        if (still_believes(j, &name->believers[i]))
            i++;
        else
            name->believers[i] = name->believers[--name->n_believers];
    }
    if (name->n_believers < CHECKER_HOLDERS_MAX)
        name->believers[name->n_believers++] = hold;
    check_believers(j, name);
}

void checker_lock_off(struct checker *j, unsigned number, uint32_t session, uint64_t request)
{
    struct checker_name *name = &j->names[number % CHECKER_NAMES_MAX];

    remove_hold(name->believers, &name->n_believers, session, request);
}
