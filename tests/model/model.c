#include "model.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/hash.h"
#include "trace.h"

#ifndef SESSIONS_MAX     /* small, because tests/explore copies it often */
#define SESSIONS_MAX 192 /* live and dead */
#define CLAIMS_MAX   512
#endif
#if CLAIMS_MAX > 8
#define PARTS_MAX 4
#else
#define PARTS_MAX 1 /* tests/explore has no sets */
#endif
#define CLOSINGS_MAX 16
#define TEXT_MAX     32

struct text {
    char data[TEXT_MAX];
    size_t len;
};

/* What a request asks for. */
struct wish {
    struct part {
        struct text name;
        enum fl_mode mode;
        uint32_t limit, permits;
    } parts[PARTS_MAX]; /* in byte order */
    struct text value;
    uint32_t n, newest_only;
};

struct past {
    uint64_t request;
    struct text name; /* empty: it was more than a plain lock */
    uint64_t wish;    /* a hash; 0: cancelled before it arrived */
    enum fl_answer answer;
    fl_token token;
    bool released;
    fl_call_id call; /* that it is for; 0: all */
};

struct session {
    bool used, dead, is_lease;
    uint64_t due_ms, due_order;          /* of a lease; order 0: none */
    uint64_t repeat_by_ms, repeat_order; /* the same, while it has no call */
    struct fl_session_id id;
    struct text client, owner, caller;
    uint32_t ttl_ms, delay_ms, silence_ms;
    uint64_t mark, list_place;
    uint64_t opened_ms, died; /* died: the how-manieth */
    enum fl_cause cause;
    struct past past[FL_REQUESTS_REMEMBERED]; /* oldest first */
    size_t n_past;
    struct further {
        uint64_t request;
        fl_call_id call;
    } further[FL_FURTHER_CALLS_MAX]; /* additional calls for the claim */
    size_t n_further;
};

struct claim {
    bool used, waits, broken, waits_for_self, stands_in;
    struct session *session;
    uint64_t request, since_ms, deadline_ms;
    uint32_t min_hold_ms;
    struct text name;
    enum fl_mode mode;
    uint32_t limit;
    fl_call_id call_id;
    uint64_t order; /* for holds: a number of the counter; for waits: the order of arrival */
    fl_token token;
    uint32_t slots; /* one bit each */
    uint32_t at;    /* its part; a wait has reserved the earlier ones */
    struct wish wish;
};

/* What a hold has left behind. */
struct block {
    bool used;
    struct fl_session_id session;
    struct part part;
    fl_token token;
    uint32_t slots;
    uint64_t until_ms, order;
};

struct closing {
    bool used;
    struct text name;
    uint64_t until_ms, order;
};

struct model {
    uint64_t marks, redis_changes;
    bool has_redis;
    struct session sessions[SESSIONS_MAX];
    struct claim claims[CLAIMS_MAX];
    struct closing closings[CLOSINGS_MAX];
    struct block blocks[CLAIMS_MAX];
    size_t n_claims, n_blocks; /* the rest was never used */
    uint16_t level;
    bool has_document; /* then no rules file counts */
    uint32_t lease_max_ms;
    bool has_deferred;
    uint64_t now_ms, next_order, deaths, grants, rules_serial;
    struct fl_str rules; /* borrowed; the tests use constants */
    fl_token token;
    uint32_t work, work_left, holder_scan_max;
    fl_machine_sink sink;
    void *ctx;
    uint64_t index;
    uint32_t sub;
    int32_t command;
};

#define EACH(item, array)                                                                          \
    for (__typeof__(&(array)[0]) item = (array); item < (array) + FL_ARRAY_LEN(array); item++)     \
        if (item->used)

#define EACH_OF(item, m, list)                                                                     \
    for (__typeof__(&((struct model *)0)->list[0]) item = ((struct model *)(m))->list;             \
         item < (m)->list + (m)->n_##list; item++)                                                 \
        if (item->used)

static struct fl_str str(const struct text *text)
{
    return (struct fl_str){text->data, text->len};
}

static struct text text_of(struct fl_str s)
{
    struct text text = {.len = s.len};

    FL_REQUIRE(s.len <= TEXT_MAX);
    if (s.len != 0)
        memcpy(text.data, s.data, s.len);
    return text;
}

static bool is_named(const struct text *text, struct fl_str name)
{
    return fl_str_equal(str(text), name);
}

static struct wish wish_of(const struct fl_command *c)
{
    struct wish wish = {.value = text_of(c->terms.value), .newest_only = c->terms.newest_only};
    struct fl_part part = {c->name, c->mode, c->limit, c->terms.take};
    struct fl_str also = c->terms.also;

    do {
        uint32_t i = wish.n++;

        FL_REQUIRE(i < PARTS_MAX);
        for (; i > 0 && fl_str_compare(part.name, str(&wish.parts[i - 1].name)) < 0; i--)
            wish.parts[i] = wish.parts[i - 1];
        wish.parts[i] =
            (struct part){text_of(part.name), part.mode, part.limit, fl_part_permits(part)};
    } while (fl_part_next(&also, &part));
    return wish;
}

static uint64_t hash_with(uint64_t hash, uint64_t number, const struct text *text)
{
    return fl_hash_siphash((struct fl_hash_key){hash, number}, text->data, text->len);
}

/* By fields: the padding of a part has any value. */
static uint64_t hash_of(const struct wish *wish)
{
    uint64_t hash = hash_with(1, wish->newest_only, &wish->value);

    for (const struct part *p = wish->parts; p < wish->parts + wish->n; p++)
        hash = hash_with(hash + p->mode, (uint64_t)p->limit << 32 | p->permits, &p->name);
    return hash;
}

/* --- Looking --- */

static struct session *session_of(struct model *m, struct fl_session_id id)
{
    EACH(s, m->sessions)
    if (!s->dead && fl_session_id_equal(s->id, id))
        return s;
    return NULL;
}

/* Of a set: the first. */
static struct claim *claim_of(struct model *m, const struct session *session, uint64_t request)
{
    struct claim *best = NULL;

    EACH_OF(c, m, claims)
    if (c->session == session && c->request == request && (best == NULL || c->at < best->at))
        best = c;
    return best;
}

/* Who has a name: holders, blocks and sets that have reserved it. */
struct use {
    uint32_t holders, blocks, waiters;
    uint32_t limit;   /* the smallest of holders and blocks; without these, of the first waiter */
    uint32_t permits; /* of holders and blocks */
    enum fl_mode mode;
};

static void add_user(struct use *use, const struct part *part)
{
    if (use->permits == 0 || part->limit < use->limit)
        use->limit = part->limit;
    use->mode = part->mode;
    use->permits += part->permits;
}

static struct use use_of(const struct model *m, struct fl_str name)
{
    const struct claim *first_waiter = NULL;
    struct use use = {0};

    EACH_OF(c, m, claims)
    for (uint32_t i = c->waits ? 0 : c->at; i <= c->at; i++) {
        if (!is_named(&c->wish.parts[i].name, name))
            continue;
        *(i < c->at ? &use.blocks : c->waits ? &use.waiters : &use.holders) += 1;
        if (i < c->at || !c->waits)
            add_user(&use, &c->wish.parts[i]);
        else if (first_waiter == NULL || c->order < first_waiter->order)
            first_waiter = c;
    }
    EACH_OF(b, m, blocks)
    if (is_named(&b->part.name, name)) {
        use.blocks++;
        add_user(&use, &b->part);
    }
    if (use.permits == 0 && first_waiter != NULL)
        use.limit = first_waiter->limit;
    return use;
}

/* The first holder (or waiter) of the name whose order is above `after`. */
static struct claim *next_claim(const struct model *m, struct fl_str name, bool waits,
                                uint64_t after)
{
    struct claim *best = NULL;

    EACH_OF(c, m, claims)
    if (c->waits == waits && is_named(&c->name, name) && c->order > after &&
        (best == NULL || c->order < best->order))
        best = c;
    return best;
}

static struct claim *next_of_session(const struct model *m, const struct session *session,
                                     bool waits, uint64_t after)
{
    struct claim *best = NULL;

    EACH_OF(c, m, claims)
    if (c->waits == waits && c->session == session && c->order > after &&
        (best == NULL || c->order < best->order))
        best = c;
    return best;
}

/* The first live one among this many oldest holders, or NULL. */
static struct claim *oldest_live_holder(const struct model *m, struct fl_str name,
                                        uint32_t holder_scan_max)
{
    struct claim *c = next_claim(m, name, false, 0);

    for (; c != NULL && holder_scan_max > 0; holder_scan_max--) {
        if (!c->session->dead)
            return c;
        c = next_claim(m, name, false, c->order);
    }
    return NULL;
}

static uint32_t count(const struct model *m, struct fl_str name, bool waits, bool with_dead)
{
    uint32_t n = 0;

    EACH_OF(c, m, claims)
    n += c->waits == waits && is_named(&c->name, name) && (with_dead || !c->session->dead);
    return n;
}

static struct closing *closing_of(const struct model *m, struct fl_str name)
{
    EACH(c, ((struct model *)m)->closings)
    if (is_named(&c->name, name))
        return c;
    return NULL;
}

/* Whether the session's owner, or else its caller, may acquire the name. Below level 3, sessions
 * without an owner always may. */
static bool may_take(const struct model *m, const struct session *s, struct fl_str name)
{
    struct fl_reader r = fl_reader_from(m->rules.data, m->rules.len);
    struct fl_str owner = str(s->owner.len != 0 ? &s->owner : &s->caller);

    while (fl_reader_left(&r) != 0) {
        struct fl_access_rule rule = fl_access_rule_read(&r);
        bool is_his = rule.is_who_prefix ? owner.len != 0 && fl_str_has_prefix(owner, rule.who)
                                         : fl_str_equal(owner, rule.who);

        if (is_his && (rule.rights & FL_RIGHT_ACQUIRE) && fl_str_has_prefix(name, rule.prefix))
            return true;
    }
    return m->rules.len == 0 || (s->owner.len == 0 && m->level < 3);
}

static bool anyone_dead(const struct model *m)
{
    EACH(s, ((struct model *)m)->sessions)
    if (s->dead)
        return true;
    return false;
}

/* --- Telling --- */

static void emit(struct model *m, struct fl_effect e)
{
    e.index = m->index;
    e.sub = m->sub++;
    e.command = m->command;
    m->sink(m->ctx, &e);
}

static uint32_t take_of(const struct claim *c)
{
    return c->limit != 0 ? c->wish.parts[c->at].permits : 0;
}

static struct fl_effect about(const struct model *m, const struct claim *c)
{
    return (struct fl_effect){
        .session = c->session->id,
        .request_id = c->request,
        .name = str(&c->name),
        .token = c->token,
        .value = str(&c->wish.value),
        .is_lease = c->session->is_lease,
        .mode = c->mode,
        .limit = c->limit,
        .take = take_of(c),
        .deadline_ms = c->waits ? c->deadline_ms : 0,
        .waiters = count(m, str(&c->name), true, true),
    };
}

static void tell(struct model *m, enum fl_effect_type type, const struct claim *c,
                 enum fl_cause cause)
{
    struct fl_effect e = about(m, c);

    e.type = type;
    e.cause = cause;
    if (type == FL_EFF_WAIT_END)
        e.waiters--;
    emit(m, e);
}

static void answer(struct model *m, const struct fl_command *c, enum fl_answer what, fl_token token)
{
    emit(m, (struct fl_effect){.type = FL_EFF_ANSWER,
                               .answer = what,
                               .session = c->session,
                               .request_id = c->request_id,
                               .name = c->name,
                               .token = token});
}

static void answer_claim(struct model *m, const struct claim *c)
{
    struct fl_effect e = about(m, c);
    uint32_t n_others = 0;

    e.type = FL_EFF_ANSWER;
    e.answer = c->waits ? FL_ANS_QUEUED : FL_ANS_GRANTED;
    EACH_OF(other, m, claims)
    {
        if (c->waits && other != c && other->waits && is_named(&other->name, str(&c->name))) {
            n_others++;
            e.position += other->order < c->order;
        }
    }
    if (e.position > 100) /* counted no further: the end of the queue */
        e.position = n_others;
    emit(m, e);
}

/* Says who is in the way. */
static void emit_refusal(struct model *m, struct fl_effect e, struct fl_str name)
{
    const struct claim *holder = oldest_live_holder(m, name, m->holder_scan_max);
    struct use use = use_of(m, name);

    e.name = name;
    if (e.answer != FL_ANS_DENIED) {
        e.limit = use.limit;
        e.waiters = use.waiters;
        if (holder != NULL || use.blocks != 0)
            e.mode = use.mode;
    }
    if (e.answer != FL_ANS_DENIED && holder != NULL) {
        e.holder_client = str(&holder->session->client);
        e.holder_token = holder->token;
        e.holder_since_ms = holder->since_ms;
    }
    emit(m, e);
}

static void answer_refused(struct model *m, const struct fl_command *c, enum fl_answer what,
                           const struct part *part)
{
    emit_refusal(m,
                 (struct fl_effect){.type = FL_EFF_ANSWER,
                                    .answer = what,
                                    .session = c->session,
                                    .request_id = c->request_id},
                 str(&part->name));
}

/* --- Ending --- */

static void remember(struct session *s, struct past past)
{
    if (s->dead)
        return;
    if (s->n_past == FL_REQUESTS_REMEMBERED)
        memmove(s->past, s->past + 1, --s->n_past * sizeof s->past[0]);
    s->past[s->n_past++] = past;
}

static void forget_if_done(struct model *m, struct session *s)
{
    if (s->dead && next_of_session(m, s, false, 0) == NULL &&
        next_of_session(m, s, true, 0) == NULL)
        s->used = false;
}

/* Removes the first additional call for the request, or the given `call`. */
static fl_call_id take_further(struct session *s, uint64_t request, fl_call_id call)
{
    for (struct further *f = s->further; f < s->further + s->n_further; f++) {
        if (f->request == request && (call == 0 || f->call == call)) {
            call = f->call;
            *f = s->further[--s->n_further];
            return call;
        }
    }
    return 0;
}

static void close_name(struct model *m, struct fl_str name, uint64_t until_ms)
{
    struct closing *old = closing_of(m, name);
    uint64_t order = m->next_order++;

    if (old == NULL) {
        for (old = m->closings; old->used; old++)
            ;
    } else if (old->until_ms >= until_ms) {
        return;
    }
    *old = (struct closing){true, text_of(name), until_ms, order};
}

/* Its waiters get their turn after this command. */
static void wake(struct model *m, struct fl_str name)
{
    if (next_claim(m, name, true, 0) == NULL || closing_of(m, name) != NULL)
        return;
    close_name(m, name, m->now_ms);
    m->has_deferred = true;
}

static void spend(struct model *m, uint32_t work)
{
    m->work_left = m->work_left > work ? m->work_left - work : 0;
}

static void set_due(struct model *m, struct session *lease, uint64_t due_ms)
{
    lease->due_ms = due_ms;
    if (lease->due_order == 0)
        lease->due_order = m->next_order++;
}

static uint64_t rests_from_ms(const struct model *m, const struct claim *c, enum fl_answer then)
{
    uint64_t tomorrow_ms = m->now_ms + 86400000;

    if (then != FL_ANS_SUPERSEDED)
        return m->now_ms;
    return c->deadline_ms < tomorrow_ms ? c->deadline_ms : tomorrow_ms;
}

static void end_claim(struct model *m, struct claim *c, enum fl_answer then, enum fl_cause cause)
{
    bool was_told =
        (then == FL_ANS_ENDED && cause != FL_CAUSE_ABANDONED) || then == FL_ANS_SUPERSEDED;
    bool is_plain =
        c->wish.n == 1 && c->wish.value.len == 0 && !c->wish.newest_only && take_of(c) <= 1;
    struct past past = {.request = c->request,
                        .name = is_plain ? c->name : text_of(FL_STR("")),
                        .wish = hash_of(&c->wish),
                        .answer = then,
                        .token = c->token,
                        .released = !c->broken &&
                                    (cause == FL_CAUSE_RELEASED || cause == FL_CAUSE_ABANDONED),
                        .call = was_told ? 0 : c->call_id};
    bool is_final = then != FL_ANS_CANCELLED || !c->stands_in || !m->has_redis;
    struct claim *rest;

    c->used = false;
    rest = claim_of(m, c->session, c->request);
    if (rest != NULL) {
        rest->call_id = c->at < rest->at ? c->call_id : rest->call_id;
        return;
    }
    c->session->repeat_order = 0;
    if (c->session->is_lease)
        set_due(m, c->session, rests_from_ms(m, c, then) + FL_LEASE_REMEMBERED_MS);
    if (is_final)
        remember(c->session, past);
    while (!c->session->dead && (past.call = take_further(c->session, c->request, 0)) != 0) {
        if (is_final && !was_told)
            remember(c->session, past);
    }
    for (uint32_t i = 0; c->waits && i < c->at; i++) {
        spend(m, 1);
        wake(m, str(&c->wish.parts[i].name));
    }
    forget_if_done(m, c->session);
}

static void send_away(struct model *m, struct claim *c, enum fl_answer why, const struct part *part)
{
    struct fl_effect e = about(m, c);

    e.type = FL_EFF_WAIT_END;
    e.answer = why;
    e.cause = why == FL_ANS_SUPERSEDED ? FL_CAUSE_SUPERSEDED
              : why == FL_ANS_DENIED   ? FL_CAUSE_DENIED
                                       : FL_CAUSE_CANCELLED;
    e.waiters--;
    if (part != NULL)
        emit_refusal(m, e, str(&part->name));
    else
        emit(m, e);
    end_claim(m, c, why, e.cause);
}

static void leave_block(struct model *m, const struct claim *c, enum fl_cause cause)
{
    uint64_t until_ms = m->now_ms + (cause == FL_CAUSE_EXPIRED ? c->session->delay_ms : 0);
    struct block *b = m->blocks;

    if ((cause == FL_CAUSE_RELEASED || cause == FL_CAUSE_CLOSED || cause == FL_CAUSE_EXPIRED) &&
        c->since_ms + c->min_hold_ms > until_ms)
        until_ms = c->since_ms + c->min_hold_ms;
    if (until_ms == m->now_ms)
        return;
    if (m->level < 2) {
        close_name(m, str(&c->name), until_ms);
        return;
    }
    while (b->used)
        FL_REQUIRE(++b < m->blocks + CLAIMS_MAX);
    m->n_blocks += b == m->blocks + m->n_blocks;
    *b = (struct block){true,     c->session->id, c->wish.parts[c->at], c->token,
                        c->slots, until_ms,       m->next_order++};
}

static void end_wait(struct model *m, struct claim *c, enum fl_answer then, enum fl_cause cause)
{
    tell(m, FL_EFF_WAIT_END, c, cause);
    end_claim(m, c, then, cause);
}

static void end_hold(struct model *m, struct claim *c, enum fl_cause cause,
                     const struct fl_command *by)
{
    struct fl_effect e = about(m, c);

    e.type = FL_EFF_HOLD_END;
    e.cause = cause;
    if (by != NULL) {
        e.is_by_token = by->type == FL_CMD_RELEASE_BY_TOKEN;
        e.actor = e.is_by_token ? by->owner : by->actor;
        e.reason = by->reason;
    }
    emit(m, e);
    leave_block(m, c, cause);
    end_claim(m, c, FL_ANS_ENDED, e.is_by_token ? FL_CAUSE_FORCED : cause);
}

/* Ends all holds of the request. Returns the last name, which the caller hands on. */
static struct text end_holds(struct model *m, const struct claim *any, enum fl_cause cause,
                             const struct fl_command *by)
{
    for (;;) {
        struct claim *c = claim_of(m, any->session, any->request);

        end_hold(m, c, cause, by);
        if (claim_of(m, any->session, any->request) == NULL)
            return c->name;
        wake(m, str(&c->name));
    }
}

/* --- Granting --- */

static bool admits(const struct model *m, const struct part *part)
{
    struct fl_str name = str(&part->name);
    struct use use = use_of(m, name);

    if (closing_of(m, name) != NULL)
        return false;
    if (use.holders + use.blocks == 0)
        return true;
    use.permits += part->permits;
    return use.mode == part->mode && (part->mode == FL_MODE_SHARED ||
                                      (use.permits <= use.limit && use.permits <= part->limit));
}

/* A limit where the name has none, or the reverse; below level 4 also another limit. Or waiting for
 * a lock of the same session. */
static bool conflicts(const struct model *m, const struct claim *wanted, const struct part *part)
{
    struct use use = use_of(m, str(&part->name));

    EACH_OF(c, m, claims)
    if (!wanted->waits_for_self && !c->waits && c->session == wanted->session &&
        c->mode != part->mode && is_named(&c->name, str(&part->name)))
        return true;
    if (use.holders + use.blocks + use.waiters == 0)
        return false;
    return m->level >= 4 ? (use.limit == 0) != (part->limit == 0) : use.limit != part->limit;
}

/* Whether each name is free for the request, or would be with one of the two limits alone. */
static bool only_limits_differ(const struct model *m, const struct wish *wish)
{
    for (const struct part *p = wish->parts; p < wish->parts + wish->n; p++) {
        struct use use = use_of(m, str(&p->name));
        uint32_t larger = use.limit > p->limit ? use.limit : p->limit;

        if (use.waiters != 0 || closing_of(m, str(&p->name)) != NULL ||
            (!admits(m, p) && use.permits + p->permits > larger))
            return false;
    }
    return true;
}

/* GRANTED, or why not, and because of which part. */
static enum fl_answer judge(const struct model *m, const struct claim *c, uint32_t *ret_at)
{
    const struct part *parts = c->wish.parts;

    for (*ret_at = 0; *ret_at < c->wish.n; ++*ret_at)
        if (!may_take(m, c->session, str(&parts[*ret_at].name)))
            return FL_ANS_DENIED;
    *ret_at = c->at;
    if (m->token + c->wish.n > FL_TOKEN_MAX)
        return FL_ANS_TOKENS_EXHAUSTED;
    for (; *ret_at < c->wish.n; ++*ret_at)
        if (conflicts(m, c, &parts[*ret_at]))
            return FL_ANS_MODE_CONFLICT;
    for (*ret_at = c->at; *ret_at < c->wish.n; ++*ret_at) {
        const struct claim *first = next_claim(m, str(&parts[*ret_at].name), true, 0);

        if ((first != NULL && first != c) || !admits(m, &parts[*ret_at]))
            return FL_ANS_HELD;
    }
    *ret_at = 0;
    return FL_ANS_GRANTED;
}

static struct claim *add_claim(struct model *m, struct claim like, uint32_t at)
{
    struct claim *c = m->claims;

    while (c->used)
        FL_REQUIRE(++c < m->claims + CLAIMS_MAX);
    m->n_claims += c == m->claims + m->n_claims;
    *c = like;
    c->used = true;
    c->at = at;
    c->name = c->wish.parts[at].name;
    c->mode = c->wish.parts[at].mode;
    c->limit = c->wish.parts[at].limit;
    return c;
}

static struct claim *enqueue(struct model *m, struct claim like, uint32_t at)
{
    struct claim *c = add_claim(m, like, at);

    c->order = m->next_order++;
    tell(m, FL_EFF_ENQUEUE, c, FL_CAUSE_NONE);
    return c;
}

static uint32_t free_slot(const struct model *m, struct fl_str name)
{
    for (uint32_t slot = 1;; slot <<= 1) {
        bool is_taken = false;

        FL_REQUIRE(slot != 0);
        EACH_OF(c, m, claims)
        is_taken |= (c->slots & slot) != 0 && is_named(&c->name, name);
        EACH_OF(b, m, blocks)
        is_taken |= (b->slots & slot) != 0 && is_named(&b->part.name, name);
        if (!is_taken)
            return slot;
    }
}

static uint64_t lease_end_ms(const struct model *m, uint64_t lease_ms)
{
    return m->now_ms + (lease_ms * 101 + 99) / 100;
}

static void grant(struct model *m, struct claim like)
{
    like.waits = false;
    like.since_ms = m->now_ms;
    like.token = m->token + like.wish.n;
    if (like.session->is_lease)
        set_due(m, like.session, lease_end_ms(m, like.session->ttl_ms));
    for (uint32_t i = 0; i < like.wish.n; i++) {
        struct claim *c = add_claim(m, like, i);

        c->order = ++m->token;
        m->grants++;
        tell(m, FL_EFF_GRANT, c, FL_CAUSE_NONE);
        for (uint32_t n = 0; m->level >= 2 && n < take_of(c); n++)
            c->slots |= free_slot(m, str(&c->name));
        if (m->level < 2 && c->min_hold_ms != 0) {
            close_name(m, str(&c->name), m->now_ms + c->min_hold_ms);
            c->min_hold_ms = 0;
        }
    }
}

static void take_turn(struct model *m, struct claim *c)
{
    enum fl_answer what;
    uint32_t at;

    what = judge(m, c, &at);
    spend(m, c->wish.n - 1);
    if (what != FL_ANS_GRANTED && what != FL_ANS_HELD) {
        send_away(m, c, what, &c->wish.parts[at]);
        return;
    }
    c->used = false;
    if (what == FL_ANS_GRANTED)
        grant(m, *c);
    else
        enqueue(m, *c, at);
}

static void end_dead_hold(struct model *m, struct claim *c)
{
    end_hold(m, c, c->session->cause, NULL);
}

/* The end of one hold and the next grant are always done at once; more of them count as work. */
static bool may_step(struct model *m, uint32_t *n)
{
    if ((*n)++ < 2)
        return true;
    if (m->work_left == 0)
        return false;
    m->work_left--;
    return true;
}

static void end_dead_holders(struct model *m, struct fl_str name, uint32_t *n)
{
    uint64_t at = 0;
    struct claim *c;

    for (uint32_t i = 0; i < m->holder_scan_max && (c = next_claim(m, name, false, at)) != NULL;
         i++) {
        at = c->order;
        if (!c->session->dead)
            continue;
        if (!may_step(m, n))
            return;
        end_dead_hold(m, c);
    }
}

/* False: not enough work left in this entry. */
static bool promote(struct model *m, struct fl_str name, uint32_t *n)
{
    struct claim *c;

    while ((c = next_claim(m, name, true, 0)) != NULL) {
        bool is_late = c->deadline_ms <= m->now_ms, may = may_take(m, c->session, name);

        if (!c->session->dead && !is_late && may &&
            (!admits(m, &c->wish.parts[c->at]) || m->token >= FL_TOKEN_MAX))
            return true;
        if (!may_step(m, n))
            return false;
        if (c->session->dead)
            end_wait(m, c, FL_ANS_ENDED, c->session->cause);
        else if (is_late)
            end_wait(m, c, FL_ANS_TIMED_OUT, FL_CAUSE_TIMED_OUT);
        else if (!may)
            end_wait(m, c, FL_ANS_DENIED, FL_CAUSE_DENIED);
        else
            take_turn(m, c);
    }
    return true;
}

/* The next entries do the rest; until then the name is closed. */
static void hand_on(struct model *m, struct fl_str borrowed)
{
    struct text copy = text_of(borrowed);
    struct fl_str name = str(&copy);
    uint32_t n = 0;

    end_dead_holders(m, name, &n);
    if (!promote(m, name, &n) && closing_of(m, name) == NULL)
        close_name(m, name, m->now_ms);
}

/* --- Commands --- */

static struct past *past_of(struct session *s, const struct fl_command *c)
{
    for (size_t i = s->n_past; i-- > 0;) {
        struct past *past = &s->past[i];

        if (past->request == c->request_id && (past->call == 0 || past->call == c->call_id))
            return past;
    }
    return NULL;
}

static bool has_waited(const struct session *s, uint64_t request)
{
    for (const struct past *p = s->past; p < s->past + s->n_past; p++)
        if (p->request == request && p->wish != 0 &&
            (p->answer == FL_ANS_CANCELLED || p->answer == FL_ANS_TIMED_OUT ||
             p->answer == FL_ANS_ENDED))
            return true;
    return false;
}

static void acquire(struct model *m, const struct fl_command *c, const struct claim *wanted)
{
    struct session *s = wanted->session;
    struct claim *older = NULL;
    enum fl_answer what;
    uint32_t at;

    s->ttl_ms = s->is_lease ? c->terms.lease_ms : s->ttl_ms;
    for (at = 0; at < wanted->wish.n && anyone_dead(m); at++)
        hand_on(m, str(&wanted->wish.parts[at].name));
    EACH_OF(other, m, claims)
    if (c->terms.newest_only && other->waits && !other->session->dead && other->wish.newest_only &&
        is_named(&other->name, c->name))
        older = other;
    what = judge(m, wanted, &at);
    if ((what == FL_ANS_GRANTED || what == FL_ANS_HELD) &&
        (c->terms.lease_ms > m->lease_max_ms ||
         (c->terms.min_hold_ms > m->lease_max_ms && c->terms.min_hold_ms > 600000))) {
        answer(m, c, FL_ANS_TOO_LONG, 0);
        return;
    }
    if (what == FL_ANS_HELD && c->wait_ms != 0)
        what = older != NULL && has_waited(s, c->request_id) ? FL_ANS_SUPERSEDED : FL_ANS_QUEUED;
    if (what == FL_ANS_HELD && only_limits_differ(m, &wanted->wish))
        what = FL_ANS_MODE_CONFLICT;
    if (what == FL_ANS_GRANTED) {
        grant(m, *wanted);
        answer_claim(m, claim_of(m, s, c->request_id));
    } else if (what == FL_ANS_QUEUED) {
        struct claim *wait = enqueue(m, *wanted, at);

        if (older != NULL && m->level >= 3)
            wait->order = older->order;
        answer_claim(m, wait);
        if (older != NULL)
            send_away(m, older, FL_ANS_SUPERSEDED, NULL);
        if (c->terms.newest_only)
            hand_on(m, c->name);
    } else {
        remember(s, (struct past){.request = c->request_id,
                                  .wish = hash_of(&wanted->wish),
                                  .answer = what,
                                  .call = what == FL_ANS_SUPERSEDED ? 0 : c->call_id});
        answer_refused(m, c, what, &wanted->wish.parts[at]);
    }
}

static void add_call(struct claim *claim, fl_call_id call)
{
    struct session *s = claim->session;
    bool is_known = claim->call_id == 0 || claim->call_id == call;

    if (s->repeat_order != 0) {
        s->repeat_order = 0;
        claim->call_id = call;
        return;
    }
    for (size_t i = 0; i < s->n_further; i++)
        is_known |= s->further[i].request == claim->request && s->further[i].call == call;
    if (is_known)
        return;
    if (call != 0 && s->n_further < FL_FURTHER_CALLS_MAX) {
        s->further[s->n_further++] = (struct further){claim->request, call};
        return;
    }
    claim->call_id = 0;
    while (take_further(s, claim->request, 0) != 0)
        ;
}

static void apply_acquire(struct model *m, struct session *s, const struct fl_command *c)
{
    struct claim *claim = claim_of(m, s, c->request_id);
    const struct past *past = past_of(s, c);
    struct claim wanted = {.waits = true,
                           .waits_for_self = c->terms.wait_for_self,
                           .stands_in = c->terms.replaces_fast,
                           .session = s,
                           .request = c->request_id,
                           .call_id = c->call_id,
                           .since_ms = m->now_ms,
                           .deadline_ms = m->now_ms + c->wait_ms,
                           .min_hold_ms = c->terms.min_hold_ms,
                           .wish = wish_of(c)};
    uint64_t known = past != NULL ? past->wish : claim != NULL ? hash_of(&claim->wish) : 0;
    uint32_t at;

    if (known != 0 && known != hash_of(&wanted.wish)) {
        answer(m, c, FL_ANS_REQUEST_REUSED, 0);
    } else if (past != NULL && past->answer == FL_ANS_ENDED) {
        answer(m, c, FL_ANS_ENDED, past->token);
    } else if (past != NULL) {
        judge(m, &wanted, &at);
        answer_refused(m, c, past->answer, &wanted.wish.parts[at]);
    } else if (claim == NULL && c->terms.resume) {
        answer(m, c, FL_ANS_LEASE_NOT_FOUND, 0);
    } else if (claim == NULL) {
        acquire(m, c, &wanted);
    } else if (claim->broken) {
        answer(m, c, FL_ANS_ENDED, claim->token);
    } else {
        add_call(claim, c->call_id);
        if (claim->waits && m->now_ms + c->wait_ms < claim->deadline_ms)
            claim->deadline_ms = m->now_ms + c->wait_ms;
        answer_claim(m, claim);
    }
}

static void answer_stale(struct model *m, const struct fl_command *c)
{
    uint32_t n_left = count(m, c->name, false, true);
    fl_token current = 0;

    for (struct claim *h = next_claim(m, c->name, false, 0); h != NULL;
         h = next_claim(m, c->name, false, h->order))
        if (n_left-- <= m->holder_scan_max && !h->session->dead) /* one of the newest */
            current = h->token;
    answer(m, c, FL_ANS_STALE_TOKEN, current);
}

static void apply_release(struct model *m, struct session *s, const struct fl_command *c)
{
    EACH_OF(h, m, claims)
    if (h->token == c->token && h->session == s && (h->broken || is_named(&h->name, c->name))) {
        bool was_lost = h->broken;
        struct text name = end_holds(m, h, FL_CAUSE_RELEASED, c);

        if (was_lost)
            answer_stale(m, c);
        else
            answer(m, c, FL_ANS_OK, 0);
        hand_on(m, str(&name));
        return;
    }
    for (const struct past *p = s->past; p < s->past + s->n_past; p++) {
        if (p->released && p->token == c->token &&
            (p->name.len == 0 || is_named(&p->name, c->name))) {
            answer(m, c, FL_ANS_OK, 0);
            return;
        }
    }
    answer_stale(m, c);
}

static void release_by_token(struct model *m, const struct fl_command *c)
{
    EACH_OF(h, m, claims)
    if (h->token == c->token && !h->session->dead && (h->broken || is_named(&h->name, c->name))) {
        struct session *s = h->session;
        bool is_holder = s->owner.len != 0 ? is_named(&s->owner, c->owner)
                                           : m->rules_serial == 0 ||
                                                 (is_named(&s->caller, c->owner) &&
                                                  (c->owner.len != 0 || may_take(m, s, c->name)));

        if (is_holder && !s->is_lease)
            apply_release(m, s, c);
        else
            emit(m, (struct fl_effect){.type = FL_EFF_ANSWER,
                                       .answer = FL_ANS_DENIED,
                                       .name = c->name,
                                       .is_lease = is_holder});
        return;
    }
    answer_stale(m, c);
}

static void apply_force(struct model *m, const struct fl_command *c)
{
    struct fl_effect done = {.type = FL_EFF_ANSWER};

    EACH_OF(b, m, blocks)
    if (b->token == c->token && is_named(&b->part.name, c->name)) {
        b->used = false;
        done.name = c->name;
    }
    EACH_OF(h, m, claims)
    if (h->token == c->token && !h->session->dead && is_named(&h->name, c->name)) {
        EACH_OF(other, m, claims)
        other->broken |= other->token == c->token;
        done.name = c->name;
        done.is_lease = h->session->is_lease;
        end_hold(m, h, FL_CAUSE_FORCED, c);
    }
    if (done.name.len == 0) {
        answer_stale(m, c);
        return;
    }
    emit(m, done);
    hand_on(m, c->name);
}

/* Whether no other call wants the request after this call ends. */
static bool drop_call(struct claim *claim, fl_call_id call)
{
    if (call == 0)
        return true;
    if (claim->call_id != call) {
        take_further(claim->session, claim->request, call);
        return false;
    }
    call = take_further(claim->session, claim->request, 0);
    if (call != 0)
        claim->call_id = call;
    return call == 0;
}

/* Returns the name that the caller hands on. */
static struct text withdraw(struct model *m, struct claim *claim)
{
    if (!claim->waits)
        return end_holds(m, claim, FL_CAUSE_ABANDONED, NULL);
    end_wait(m, claim, FL_ANS_CANCELLED, FL_CAUSE_CANCELLED);
    return claim->name;
}

static void detach(struct model *m, struct session *s, const struct fl_command *c)
{
    struct claim *claim = s != NULL && s->is_lease ? claim_of(m, s, FL_LEASE_REQUEST_ID) : NULL;

    if (claim != NULL && claim->call_id != 0 && s->repeat_order == 0 &&
        drop_call(claim, c->call_id)) {
        s->n_further = 0;
        s->repeat_by_ms = m->now_ms + 10000;
        s->repeat_order = m->next_order++;
    }
    answer(m, c, FL_ANS_OK, 0);
}

static void apply_cancel(struct model *m, struct session *s, const struct fl_command *c)
{
    struct claim *claim = claim_of(m, s, c->request_id);
    struct text name;

    if (claim == NULL || !drop_call(claim, c->call_id)) {
        if (past_of(s, c) == NULL)
            remember(s, (struct past){.request = c->request_id,
                                      .answer = FL_ANS_CANCELLED,
                                      .call = c->call_id});
        answer(m, c, FL_ANS_NOT_WAITING, 0);
        return;
    }
    if (!claim->waits && !c->abandon) {
        answer_claim(m, claim);
        return;
    }
    name = withdraw(m, claim);
    answer(m, c, FL_ANS_CANCELLED, 0);
    hand_on(m, str(&name));
}

static struct session *add_session(struct model *m, const struct fl_command *c)
{
    struct session *s = m->sessions;

    while (s->used)
        FL_REQUIRE(++s < m->sessions + SESSIONS_MAX);
    *s = (struct session){.used = true,
                          .id = c->session,
                          .client = text_of(c->client),
                          .owner = text_of(c->owner),
                          .ttl_ms = c->ttl_ms,
                          .delay_ms = c->lock_delay_ms,
                          .opened_ms = m->now_ms};
    return s;
}

static void apply_open(struct model *m, struct session *s, const struct fl_command *c)
{
    if (s != NULL) {
        bool same = !s->is_lease && s->ttl_ms == c->ttl_ms && s->delay_ms == c->lock_delay_ms &&
                    is_named(&s->client, c->client) && is_named(&s->owner, c->owner);

        answer(m, c, same ? FL_ANS_OK : FL_ANS_SESSION_EXISTS, 0);
        return;
    }
    add_session(m, c);
    emit(m, (struct fl_effect){.type = FL_EFF_SESSION_OPEN, .session = c->session});
    answer(m, c, FL_ANS_OK, 0);
}

/* One step: handles the name of the oldest claim of the session that died first, holds before
 * waits. */
static void reap(struct model *m)
{
    while (m->work_left > 0 && anyone_dead(m)) {
        struct session *first = NULL;
        struct claim *claim;

        EACH(s, m->sessions)
        if (s->dead && (first == NULL || s->died < first->died))
            first = s;
        m->work_left--;
        claim = next_of_session(m, first, false, 0);
        if (claim != NULL) {
            end_dead_hold(m, claim);
        } else {
            claim = next_of_session(m, first, true, 0);
            end_wait(m, claim, FL_ANS_ENDED, first->cause);
        }
        hand_on(m, str(&claim->name));
    }
}

static bool end_lease(struct model *m, struct session *s, enum fl_cause cause,
                      const struct fl_command *by)
{
    struct claim *c = claim_of(m, s, FL_LEASE_REQUEST_ID);
    struct text name;

    if (c == NULL)
        return false;
    name = c->name;
    if (c->waits) {
        tell(m, FL_EFF_WAIT_END, c, FL_CAUSE_CANCELLED);
        end_claim(m, c, FL_ANS_ENDED, cause);
    } else {
        name = end_holds(m, c, cause, by);
    }
    hand_on(m, str(&name));
    return true;
}

static struct session *add_lease(struct model *m, const struct fl_command *c)
{
    struct session *s = add_session(m, c);

    s->is_lease = true;
    set_due(m, s, m->now_ms + 10000);
    return s;
}

static void acquire_lease(struct model *m, struct session *s, const struct fl_command *c)
{
    bool has_blocks = false;

    EACH_OF(b, m, blocks)
    has_blocks |= fl_session_id_equal(b->session, c->session);
    if (s == NULL && has_blocks)
        answer(m, c, FL_ANS_ENDED, 0);
    else if (s != NULL && (!s->is_lease || !is_named(&s->owner, c->owner)))
        answer(m, c, FL_ANS_REQUEST_REUSED, 0);
    else
        apply_acquire(m, s != NULL ? s : add_lease(m, c), c);
}

static bool is_own_lease(const struct session *s, const struct fl_command *c)
{
    return s != NULL && s->is_lease && (s->owner.len == 0 || is_named(&s->owner, c->owner));
}

static void extend_lease(struct model *m, struct session *s, const struct fl_command *c)
{
    struct claim *hold = is_own_lease(s, c) ? claim_of(m, s, FL_LEASE_REQUEST_ID) : NULL;

    if (hold == NULL || hold->waits || hold->broken || s->due_ms <= m->now_ms) {
        answer(m, c, FL_ANS_LEASE_NOT_FOUND, 0);
    } else if (c->terms.lease_ms > m->lease_max_ms) {
        answer(m, c, FL_ANS_TOO_LONG, 0);
    } else {
        if (s->due_ms < lease_end_ms(m, c->terms.lease_ms))
            s->due_ms = lease_end_ms(m, c->terms.lease_ms);
        add_call(hold, 0);
        answer_claim(m, hold);
    }
}

static void withdraw_lease(struct model *m, struct session *s, const struct fl_command *c)
{
    bool is_abandoned = is_own_lease(s, c) && s->repeat_order != 0;

    if (is_abandoned) {
        struct text name = withdraw(m, claim_of(m, s, FL_LEASE_REQUEST_ID));

        hand_on(m, str(&name));
    }
    answer(m, c, is_abandoned ? FL_ANS_OK : FL_ANS_LEASE_NOT_FOUND, 0);
}

static bool end_lease_by_client(struct model *m, struct session *s, const struct fl_command *c)
{
    struct claim *claim = claim_of(m, s, FL_LEASE_REQUEST_ID);

    if (c->type == FL_CMD_RELEASE_LEASE || claim == NULL || claim->waits)
        return end_lease(m, s, FL_CAUSE_RELEASED, c);
    add_call(claim, 0);
    return end_lease(m, s, FL_CAUSE_ABANDONED, c);
}

static void release_lease(struct model *m, struct session *s, const struct fl_command *c)
{
    const struct past *past = past_of(s, &(struct fl_command){.request_id = FL_LEASE_REQUEST_ID});
    const struct claim *hold = claim_of(m, s, FL_LEASE_REQUEST_ID);
    bool was_lost = hold != NULL && hold->broken;
    fl_token token = hold != NULL ? hold->token : past != NULL ? past->token : c->token;
    bool is_meant = is_own_lease(s, c) && (c->token == 0 || c->token == token);
    bool is_done = is_meant && (end_lease_by_client(m, s, c) || (past != NULL && past->released));

    if (is_meant && !is_done && past == NULL) {
        remember(s, (struct past){.request = FL_LEASE_REQUEST_ID, .answer = FL_ANS_ENDED});
        set_due(m, s, m->now_ms + FL_LEASE_REMEMBERED_MS);
    }
    answer(m, c, is_done && !was_lost ? FL_ANS_OK : FL_ANS_LEASE_NOT_FOUND,
           m->level >= 3 && !is_meant && is_own_lease(s, c) && hold != NULL ? token : 0);
}

static void mark_dead(struct model *m, struct session *s, enum fl_cause cause)
{
    s->dead = true;
    s->cause = cause;
    s->died = m->deaths++;
    forget_if_done(m, s);
}

void model_mark_expired(struct model *m, struct fl_session_id id)
{
    mark_dead(m, session_of(m, id), FL_CAUSE_EXPIRED);
}

static void end_session(struct model *m, struct session *s, const struct fl_command *c,
                        enum fl_cause cause)
{
    bool is_found = false;

    EACH_OF(b, m, blocks)
    if (cause == FL_CAUSE_ENDED && fl_session_id_equal(b->session, c->session)) {
        b->until_ms = m->now_ms;
        m->has_deferred = is_found = true;
    }
    if (s == NULL || s->is_lease) {
        is_found |= s != NULL && cause != FL_CAUSE_EXPIRED && end_lease(m, s, cause, c);
        answer(m, c, is_found ? FL_ANS_OK : FL_ANS_SESSION_NOT_FOUND, 0);
        return;
    }
    emit(m, (struct fl_effect){.type = FL_EFF_SESSION_END,
                               .cause = cause,
                               .session = s->id,
                               .actor = c->actor,
                               .reason = c->reason});
    answer(m, c, FL_ANS_OK, 0);
    mark_dead(m, s, cause);
    reap(m);
}

static void apply_mark(struct model *m, struct session *s, const struct fl_command *c)
{
    if (s->is_lease) {
        answer(m, c, FL_ANS_SESSION_NOT_FOUND, 0);
        return;
    }
    if (c->type == FL_CMD_UNMARK_SESSION ? s->mark == c->serial : c->serial >= s->mark) {
        s->mark = c->type == FL_CMD_UNMARK_SESSION ? 0 : ++m->marks;
        s->list_place = c->list_place;
    }
    answer(m, c, FL_ANS_OK, s->list_place == c->list_place ? s->mark : 0);
}

static void apply_redis(struct model *m, const struct fl_command *c)
{
    if (c->serial == m->redis_changes) {
        m->redis_changes++;
        m->has_redis = c->redis.len != 0;
    }
    answer(m, c, FL_ANS_OK, 0);
}

static void apply_in_session(struct model *m, struct session *s, const struct fl_command *c)
{
    switch (c->type) {
    case FL_CMD_ACQUIRE:
        apply_acquire(m, s, c);
        break;
    case FL_CMD_RELEASE:
        apply_release(m, s, c);
        break;
    case FL_CMD_CANCEL:
        apply_cancel(m, s, c);
        break;
    case FL_CMD_MARK_SESSION:
    case FL_CMD_MARK_WITH_PLACE:
    case FL_CMD_UNMARK_SESSION:
        apply_mark(m, s, c);
        break;
    case FL_CMD_SET_CALLER:
        if (!s->is_lease)
            s->caller = text_of(c->owner);
        answer(m, c, FL_ANS_OK, 0);
        break;
    case FL_CMD_CLOSE_SESSION:
        end_session(m, s, c, FL_CAUSE_CLOSED);
        break;
    case FL_CMD_EXPIRE_SESSION:
        end_session(m, s, c, FL_CAUSE_EXPIRED);
        break;
    default:
        s->silence_ms = c->silence_ms;
        answer(m, c, FL_ANS_OK, 0);
        break;
    }
}

/* Whether `rules` have this rule; with `may_grow` also with a longer prefix. */
static bool has_rule(struct fl_str rules, struct fl_access_rule wanted, bool may_grow)
{
    struct fl_reader r = fl_reader_from(rules.data, rules.len);

    while (fl_reader_left(&r) != 0) {
        struct fl_access_rule rule = fl_access_rule_read(&r);

        if (rule.rights == wanted.rights && rule.is_who_prefix == wanted.is_who_prefix &&
            fl_str_equal(rule.who, wanted.who) && fl_str_has_prefix(rule.prefix, wanted.prefix) &&
            (may_grow || rule.prefix.len == wanted.prefix.len))
            return true;
    }
    return false;
}

/* All present rules stay, but one prefix may have been cut. */
static bool continues_rules(const struct model *m, const struct fl_command *c)
{
    struct fl_reader r = fl_reader_from(m->rules.data, m->rules.len);
    struct fl_str cut = {0};
    unsigned n_cut = 0;

    while (fl_reader_left(&r) != 0) {
        struct fl_access_rule rule = fl_access_rule_read(&r);

        if (!has_rule(c->rules, rule, true))
            return false;
        if (!has_rule(c->rules, rule, false) && (n_cut == 0 || !fl_str_equal(cut, rule.prefix))) {
            cut = rule.prefix;
            n_cut++;
        }
    }
    return m->level >= 3 && c->serial == m->rules_serial && c->rules.len > m->rules.len &&
           n_cut <= 1;
}

static void apply_rules(struct model *m, const struct fl_command *c)
{
    bool is_same = c->serial == m->rules_serial && fl_str_equal(c->rules, m->rules);

    if (m->has_document) {
        is_same = false;
    } else if (c->serial > m->rules_serial || continues_rules(m, c)) {
        m->rules_serial = c->serial;
        m->rules = c->rules;
        is_same = true;
    }
    answer(m, c, is_same ? FL_ANS_OK : FL_ANS_OLD_RULES, 0);
}

/* Only the rules of a document decide anything here. */
static void apply_document(struct model *m, const struct fl_command *c)
{
    bool is_next = c->replaces == m->rules_serial;

    if (is_next) {
        m->has_document = true;
        m->rules_serial = c->serial;
        m->rules = c->rules;
    }
    answer(m, c, is_next ? FL_ANS_OK : FL_ANS_OLD_RULES, 0);
}

static void apply(struct model *m, uint64_t term, const struct fl_command *c)
{
    struct session *s = session_of(m, c->session);

    if (c->type == FL_CMD_FORCE_RELEASE) {
        apply_force(m, c);
    } else if (c->type == FL_CMD_RELEASE_BY_TOKEN) {
        release_by_token(m, c);
    } else if (c->type == FL_CMD_RAISE_TOKEN) {
        m->token = c->token > m->token ? c->token : m->token;
        answer(m, c, FL_ANS_OK, 0);
    } else if (c->type == FL_CMD_SET_RULES) {
        apply_rules(m, c);
    } else if (c->type == FL_CMD_SET_ACCESS) {
        apply_document(m, c);
    } else if (c->type == FL_CMD_OPEN_SESSION) {
        apply_open(m, s, c);
    } else if (c->type == FL_CMD_EXPIRE_SESSION && c->term != term) {
        answer(m, c, FL_ANS_STALE_TERM, 0);
    } else if (c->type == FL_CMD_END_SESSION) {
        end_session(m, s, c, FL_CAUSE_ENDED);
    } else if (c->type == FL_CMD_SET_REDIS) {
        apply_redis(m, c);
    } else if (c->type == FL_CMD_SET_LEASE_MAX) {
        m->lease_max_ms = c->terms.lease_ms;
        answer(m, c, FL_ANS_OK, 0);
    } else if (c->type == FL_CMD_WITHDRAW_LEASE) {
        withdraw_lease(m, s, c);
    } else if (c->type == FL_CMD_DETACH) {
        detach(m, s, c);
    } else if (c->type == FL_CMD_EXTEND_LEASE) {
        extend_lease(m, s, c);
    } else if (c->type == FL_CMD_RELEASE_LEASE || c->type == FL_CMD_RETURN_LEASE) {
        release_lease(m, s != NULL ? s : add_lease(m, c), c);
    } else if (c->terms.lease_ms != 0) {
        acquire_lease(m, s, c);
    } else if (s == NULL || (s->is_lease && c->type == FL_CMD_ACQUIRE)) {
        answer(m, c, FL_ANS_SESSION_NOT_FOUND, 0);
    } else {
        apply_in_session(m, s, c);
    }
}

/* --- Time --- */

struct due {
    uint64_t time, order;
    struct claim *wait;
    struct closing *closing;
    struct block *block;
    struct session *lease, *detached;
};

static void consider(struct due *first, struct due due)
{
    if (due.time < first->time || (due.time == first->time && due.order < first->order))
        *first = due;
}

/* Equal times in the order of arrival. */
static struct due first_due(struct model *m)
{
    struct due first = {.time = UINT64_MAX};

    EACH_OF(c, m, claims)
    if (c->waits)
        consider(&first, (struct due){c->deadline_ms, c->order, .wait = c});
    EACH(c, m->closings)
    consider(&first, (struct due){c->until_ms, c->order, .closing = c});
    EACH_OF(b, m, blocks)
    consider(&first, (struct due){b->until_ms, b->order, .block = b});
    EACH(s, m->sessions)
    if (s->due_order != 0)
        consider(&first, (struct due){s->due_ms, s->due_order, .lease = s});
    EACH(s, m->sessions)
    if (s->repeat_order != 0)
        consider(&first, (struct due){s->repeat_by_ms, s->repeat_order, .detached = s});
    return first;
}

static void lease_due(struct model *m, struct session *s)
{
    const struct claim *first = claim_of(m, s, FL_LEASE_REQUEST_ID);

    s->due_order = 0;
    s->used = first != NULL;
    EACH_OF(c, m, claims)
    spend(m, c->session == s && c != first);
    if (first != NULL && !first->waits)
        end_lease(m, s, FL_CAUSE_EXPIRED, NULL);
}

static void do_due(struct model *m)
{
    for (struct due due; m->work_left > 0 && (due = first_due(m)).time <= m->now_ms;) {
        m->work_left--;
        if (due.lease != NULL) {
            lease_due(m, due.lease);
        } else if (due.detached != NULL) {
            struct text name = withdraw(m, claim_of(m, due.detached, FL_LEASE_REQUEST_ID));

            hand_on(m, str(&name));
        } else if (due.block != NULL) {
            due.block->used = false;
            hand_on(m, str(&due.block->part.name));
        } else if (due.closing != NULL) {
            due.closing->used = false;
            hand_on(m, str(&due.closing->name));
        } else {
            const struct session *s = due.wait->session;

            end_wait(m, due.wait, FL_ANS_TIMED_OUT, s->dead ? s->cause : FL_CAUSE_TIMED_OUT);
            hand_on(m, str(&due.wait->name));
        }
    }
    m->has_deferred = false;
}

/* Earlier holds get slots in the order of their tokens. */
static void begin_level_2(struct model *m)
{
    EACH_OF(c, m, claims)
    {
        c->slots = c->limit != 0 && !c->waits;
        EACH_OF(other, m, claims)
        c->slots <<=
            !other->waits && other->order < c->order && is_named(&other->name, str(&c->name));
    }
}

/* --- From outside --- */

struct model *model_new(uint32_t work, uint32_t holder_scan_max)
{
    struct model *m = fl_xcalloc(1, sizeof *m);

    m->work = work;
    m->holder_scan_max = holder_scan_max;
    m->next_order = 1;
    m->lease_max_ms = FL_TERMS_LEASE_MS_MAX;
    return m;
}

struct model *model_copy(const struct model *m)
{
    struct model *copy = fl_xmemdup(m, sizeof *m);

    EACH_OF(claim, copy, claims)
    {
        claim->session = copy->sessions + (claim->session - m->sessions);
    }
    return copy;
}

void model_free(struct model *m)
{
    free(m);
}

fl_token model_token(const struct model *m)
{
    return m->token;
}

void model_apply(struct model *m, uint64_t index, uint64_t term, const struct fl_batch *batch,
                 fl_machine_sink sink, void *ctx)
{
    m->sink = sink;
    m->ctx = ctx;
    m->index = index;
    m->sub = 0;
    m->command = -1;
    m->work_left = m->work;
    if (batch->now_ms > m->now_ms)
        m->now_ms = batch->now_ms;
    if (batch->level >= 2 && m->level < 2)
        begin_level_2(m);
    if (batch->level > m->level)
        m->level = batch->level;
    do_due(m);
    reap(m);
    if (m->has_deferred)
        do_due(m);
    for (size_t i = 0; i < batch->n; i++) {
        m->command = (int32_t)i;
        apply(m, term, &batch->commands[i]);
        if (m->has_deferred)
            do_due(m);
    }
}

static struct fl_slot_ranges ranges_of(uint32_t slots, struct fl_slot_range ranges[16])
{
    uint32_t n = 0;

    for (uint32_t slot = 0; slot < 32; slot++) {
        if ((slots >> slot & 1) == 0)
            continue;
        if (n == 0 || ranges[n - 1].last + 1 != slot)
            ranges[n++].first = slot;
        ranges[n - 1].last = slot;
    }
    return (struct fl_slot_ranges){ranges, n};
}

static void describe_claims(const struct model *m, struct fl_buf *text, struct fl_str name,
                            const struct session *session, bool waits)
{
    const struct claim *c = NULL;
    uint64_t at = 0;

    while ((c = session != NULL ? next_of_session(m, session, waits, at)
                                : next_claim(m, name, waits, at)) != NULL) {
        struct fl_slot_range ranges[16];
        struct fl_request_info info = {.session = c->session->id,
                                       .client = str(&c->session->client),
                                       .name = str(&c->name),
                                       .request_id = c->request,
                                       .call_id = c->call_id,
                                       .mode = c->mode,
                                       .token = c->token,
                                       .limit = c->limit,
                                       .take = take_of(c),
                                       .has_slot = c->slots != 0,
                                       .slot =
                                           c->slots != 0 ? (uint32_t)__builtin_ctz(c->slots) : 0,
                                       .slots = ranges_of(c->slots, ranges),
                                       .value = str(&c->wish.value),
                                       .lease_until_ms = waits ? 0 : c->session->due_ms,
                                       .since_ms = c->since_ms,
                                       .deadline_ms = waits ? c->deadline_ms : 0};

        at = c->order;
        if (c->session->dead)
            continue;
        trace_request(text, &info);
    }
}

static void describe_session(const struct model *m, struct fl_buf *text, const struct session *s)
{
    struct fl_session_info info = {.id = s->id,
                                   .client = str(&s->client),
                                   .owner = str(&s->owner),
                                   .ttl_ms = s->ttl_ms,
                                   .lock_delay_ms = s->delay_ms,
                                   .opened_ms = s->opened_ms,
                                   .silence_ms = s->silence_ms};

    EACH_OF(c, m, claims)
    if (c->session == s)
        *(c->waits ? &info.waits : &info.holds) += 1;
    trace_session(text, &info);
    describe_claims(m, text, FL_STR(""), s, false);
    describe_claims(m, text, FL_STR(""), s, true);
}

static uint64_t closed_until_ms(const struct model *m, struct fl_str name, struct use use)
{
    const struct claim *holder = next_claim(m, name, false, 0);
    const struct closing *closing = closing_of(m, name);
    uint64_t until_ms = 0;

    if (holder != NULL && holder->mode == FL_MODE_EXCLUSIVE)
        until_ms = holder->since_ms + holder->min_hold_ms;
    EACH_OF(b, m, blocks)
    if (is_named(&b->part.name, name) && use.permits >= use.limit &&
        (until_ms == 0 || (use.limit != 0 ? b->until_ms < until_ms : b->until_ms > until_ms)))
        until_ms = b->until_ms;
    if (closing != NULL && closing->until_ms > until_ms)
        until_ms = closing->until_ms;
    return until_ms > m->now_ms ? until_ms : 0;
}

static void describe_name(const struct model *m, struct fl_buf *text, struct fl_str name)
{
    struct use use = use_of(m, name);
    struct fl_name_info info = {.name = name,
                                .holders = count(m, name, false, false),
                                .waiters = count(m, name, true, false),
                                .blocks = use.blocks,
                                .closed_until_ms = closed_until_ms(m, name, use)};

    if (info.holders + info.blocks != 0) {
        info.mode = use.mode;
        info.limit = use.mode == FL_MODE_COUNTED ? use.limit : 0;
    }
    if (info.limit != 0) /* of a dead holder, the first permit is not counted */
        info.permits_taken = use.permits - (use.holders - info.holders);
    if (fl_name_is_free(&info))
        return;
    trace_name(text, &info);
    describe_claims(m, text, name, NULL, false);
    describe_claims(m, text, name, NULL, true);
    trace_name(text, &info);
}

static void consider_name(const struct text **best, const struct text *name, struct fl_str after)
{
    if (fl_str_compare(str(name), after) > 0 &&
        (*best == NULL || fl_str_compare(str(name), str(*best)) < 0))
        *best = name;
}

/* The first name after `after` that may be in use. */
static const struct text *next_name(const struct model *m, struct fl_str after)
{
    const struct text *best = NULL;

    EACH_OF(c, m, claims)
    for (uint32_t i = 0; i <= c->at; i++)
        consider_name(&best, &c->wish.parts[i].name, after);
    EACH_OF(b, m, blocks)
    consider_name(&best, &b->part.name, after);
    EACH(c, ((struct model *)m)->closings)
    consider_name(&best, &c->name, after);
    return best;
}

void model_describe(const struct model *m, struct fl_buf *text)
{
    uint64_t due = first_due((struct model *)m).time;
    struct fl_session_id last = {0, 0};
    const struct session *next;

    trace_totals(text, m->token, due, anyone_dead(m) || due <= m->now_ms, m->grants);
    do {
        next = NULL;
        EACH(s, ((struct model *)m)->sessions)
        if (!s->dead && !s->is_lease && s->id.low > last.low &&
            (next == NULL || s->id.low < next->id.low))
            next = s;
        if (next != NULL) {
            last = next->id;
            describe_session(m, text, next);
        }
    } while (next != NULL);
    for (const struct text *name = next_name(m, FL_STR("")); name != NULL;
         name = next_name(m, str(name)))
        describe_name(m, text, str(name));
}
