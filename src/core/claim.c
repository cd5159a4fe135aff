#include "core/internal.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"

/* --- Rings --- */

/* The links of the claim in that circular list. */
static fl_handle *prev_of(struct claim *claim, enum ring ring)
{
    return ring == IN_SESSION ? &claim->session_prev : &claim->lock_prev;
}

static fl_handle *next_of(struct claim *claim, enum ring ring)
{
    return ring == IN_SESSION ? &claim->session_next : &claim->lock_next;
}

static void ring_append(const struct fl_machine *m, enum ring ring, fl_handle *head,
                        fl_handle handle)
{
    struct claim *claim = fl_claim_at(m, handle), *first, *last;

    if (*head == 0) {
        *head = *prev_of(claim, ring) = *next_of(claim, ring) = handle;
        return;
    }
    first = fl_claim_at(m, *head);
    last = fl_claim_at(m, *prev_of(first, ring));
    *prev_of(claim, ring) = *prev_of(first, ring);
    *next_of(claim, ring) = *head;
    *next_of(last, ring) = handle;
    *prev_of(first, ring) = handle;
}

/* `next` 0: at the end. */
static void ring_insert(const struct fl_machine *m, enum ring ring, fl_handle *head,
                        fl_handle handle, fl_handle next)
{
    ring_append(m, ring, next != 0 ? &next : head, handle);
    if (*head == next)
        *head = handle;
}

static void ring_remove(const struct fl_machine *m, enum ring ring, fl_handle *head,
                        fl_handle handle)
{
    struct claim *claim = fl_claim_at(m, handle);
    fl_handle prev = *prev_of(claim, ring), next = *next_of(claim, ring);

    FL_REQUIRE(*head != 0);
    if (next == handle) {
        *head = 0;
        return;
    }
    *next_of(fl_claim_at(m, prev), ring) = next;
    *prev_of(fl_claim_at(m, next), ring) = prev;
    if (*head == handle)
        *head = next;
}

fl_handle fl_ring_next(const struct fl_machine *m, enum ring ring, fl_handle head, fl_handle handle)
{
    fl_handle next = *next_of(fl_claim_at(m, handle), ring);

    return next != head ? next : 0;
}

fl_handle fl_claim_next(const struct fl_machine *m, fl_handle handle)
{
    const struct claim *claim = fl_claim_at(m, handle);
    const struct session *session = fl_claim_session(m, claim);
    fl_handle head = claim->is_wait ? session->waits : session->holds;
    fl_handle next = fl_ring_next(m, IN_SESSION, head, handle);

    return next != 0 || claim->is_wait ? next : session->waits;
}

static bool is_follower(const struct fl_machine *m, fl_handle handle)
{
    const struct extra *extra = fl_extra(m, handle);

    return extra != NULL && extra->is_follower;
}

fl_handle fl_claim_follower(const struct fl_machine *m, fl_handle handle)
{
    const struct claim *claim = fl_claim_at(m, handle);

    return claim->has_extra && is_follower(m, claim->session_next) ? claim->session_next : 0;
}

/* --- Finding --- */

struct request_key {
    uint32_t session;
    uint64_t request_id;
};

static uint64_t hash_of_request(const struct fl_machine *m, uint32_t session, uint64_t request_id)
{
    uint64_t key[2] = {session, request_id};

    return fl_hash_siphash(m->hash_key, key, sizeof key);
}

static uint64_t hash_of_claim(const void *owner, uint32_t handle)
{
    const struct fl_machine *m = owner;
    const struct claim *claim = fl_claim_at(m, handle);

    /* Followers are never searched: spread them. */
    return hash_of_request(m, claim->session,
                           is_follower(m, handle) ? claim->token : claim->request_id);
}

static bool is_request(const void *owner, uint32_t handle, const void *key)
{
    const struct claim *claim = fl_claim_at(owner, handle);
    const struct request_key *request = key;

    return claim->session == request->session && claim->request_id == request->request_id &&
           !is_follower(owner, handle);
}

fl_handle fl_claim_find(const struct fl_machine *m, const struct session *session,
                        uint64_t request_id)
{
    struct request_key key = {session->place, request_id};

    return fl_handle_set_find(&m->by_request, hash_of_request(m, session->place, request_id),
                              is_request, &key);
}

static uint64_t hash_of_token(const void *owner, uint32_t handle)
{
    return fl_hash_mix64(fl_claim_at(owner, handle)->token);
}

static bool is_token(const void *owner, uint32_t handle, const void *key)
{
    return fl_claim_at(owner, handle)->token == *(const fl_token *)key;
}

fl_handle fl_claim_by_token(const struct fl_machine *m, fl_token token)
{
    return fl_handle_set_find(&m->by_token, fl_hash_mix64(token), is_token, &token);
}

struct fl_part fl_claim_part(const struct fl_machine *m, fl_handle handle)
{
    const struct claim *claim = fl_claim_at(m, handle);

    return (struct fl_part){.name = fl_name_of(m, fl_lock_at(m, claim->lock)),
                            .mode = (enum fl_mode)claim->mode,
                            .limit = fl_claim_limit(m, handle),
                            .take = fl_claim_permits(m, handle)};
}

/* --- Beginning --- */

struct due *fl_due_new(struct fl_machine *m, fl_handle owner, enum due_kind kind, uint64_t at_ms,
                       uint64_t seq)
{
    struct due *due = fl_xcalloc(1, sizeof *due);

    due->owner = owner;
    due->kind = kind;
    due->seq = seq;
    fl_heap_set(&m->due, &due->node, at_ms);
    m->other_memory += sizeof *due + 16;
    return due;
}

void fl_due_free(struct fl_machine *m, struct due *due)
{
    fl_heap_remove(&m->due, &due->node);
    m->other_memory -= sizeof *due + 16;
    free(due);
}

static fl_handle claim_new(struct fl_machine *m, const struct session *session, uint64_t request_id,
                           fl_handle lock, enum fl_mode mode)
{
    fl_handle handle = fl_slab_take(&m->claims);
    struct claim *claim = fl_claim_at(m, handle);

    memset(claim, 0, sizeof *claim);
    claim->request_id = request_id;
    claim->since_ms = m->now_ms & SINCE_MS_MAX;
    claim->mode = mode & 3;
    claim->lock = lock;
    claim->session = session->place & SESSION_PLACE_MAX;
    fl_handle_set_add(&m->by_request, handle);
    return handle;
}

void fl_claim_join_session(struct fl_machine *m, fl_handle handle)
{
    const struct claim *claim = fl_claim_at(m, handle);
    struct session *session = fl_claim_session(m, claim);

    if (claim->is_wait) {
        ring_append(m, IN_SESSION, &session->waits, handle);
        session->n_waits++;
        m->n_waits++;
    } else {
        ring_append(m, IN_SESSION, &session->holds, handle);
        session->n_holds++;
        m->n_holds++;
    }
    fl_usage_count(m, session, claim->lock, claim->is_wait, 1);
}

void fl_claim_make_stand_in(struct fl_machine *m, fl_handle handle)
{
    fl_claim_at(m, handle)->is_stand_in = 1;
    m->fast.n_stand_ins++;
}

static void join_holders(struct fl_machine *m, fl_handle handle)
{
    const struct claim *claim = fl_claim_at(m, handle);
    struct lock *lock = fl_lock_at(m, claim->lock);

    if (lock->holders != 0 || claim->mode != FL_MODE_EXCLUSIVE)
        fl_name_need_queue(m, claim->lock);
    ring_append(m, IN_LOCK, &lock->holders, handle);
    if (lock->queue != 0)
        fl_lock_queue_at(m, lock->queue)->n_holders++;
    if (claim->mode != FL_MODE_EXCLUSIVE)
        fl_handle_set_add(&m->by_token, handle);
}

fl_handle fl_claim_hold(struct fl_machine *m, struct session *session, uint64_t request_id,
                        fl_handle lock, enum fl_mode mode)
{
    fl_handle handle = claim_new(m, session, request_id, lock, mode);

    FL_ASSERT(!session->is_dead);
    FL_REQUIRE(m->token < FL_TOKEN_MAX);
    m->token++;
    fl_claim_at(m, handle)->token = m->token;
    m->grants++;
    join_holders(m, handle);
    fl_claim_join_session(m, handle);
    return handle;
}

static void join_waiters(struct fl_machine *m, fl_handle handle, uint64_t deadline_ms, uint64_t seq)
{
    struct claim *claim = fl_claim_at(m, handle);
    struct lock_queue *queue = fl_name_need_queue(m, claim->lock);

    claim->is_wait = 1;
    claim->due = fl_due_new(m, handle, DUE_WAIT, deadline_ms, seq);
    ring_append(m, IN_LOCK, &queue->waiters, handle);
    queue->n_waiters++;
}

fl_handle fl_claim_wait(struct fl_machine *m, struct session *session, uint64_t request_id,
                        fl_handle lock, struct fl_part part, uint64_t deadline_ms)
{
    fl_handle handle = claim_new(m, session, request_id, lock, part.mode);

    FL_ASSERT(!session->is_dead && deadline_ms >= m->now_ms);
    join_waiters(m, handle, deadline_ms, m->next_seq++);
    fl_claim_at(m, handle)->due->limit = part.limit;
    fl_claim_join_session(m, handle);
    return handle;
}

static void unlink_wait(struct fl_machine *m, struct session *session, fl_handle handle)
{
    struct claim *claim = fl_claim_at(m, handle);
    struct lock_queue *queue = fl_lock_queue(m, fl_lock_at(m, claim->lock));

    FL_ASSERT(claim->is_wait && queue->n_waiters > 0 && session->n_waits > 0);
    if (queue->newest == handle)
        queue->newest = 0;
    fl_due_free(m, claim->due);
    claim->due = NULL;
    ring_remove(m, IN_LOCK, &queue->waiters, handle);
    queue->n_waiters--;
    ring_remove(m, IN_SESSION, &session->waits, handle);
    session->n_waits--;
    m->n_waits--;
    fl_usage_count(m, session, claim->lock, true, -1);
}

void fl_claim_promote(struct fl_machine *m, fl_handle handle)
{
    struct claim *claim = fl_claim_at(m, handle);
    struct session *session = fl_claim_session(m, claim);

    FL_REQUIRE(claim->is_wait && m->token < FL_TOKEN_MAX);
    FL_ASSERT(!session->is_dead);
    unlink_wait(m, session, handle);
    claim->is_wait = 0;
    claim->since_ms = m->now_ms & SINCE_MS_MAX;
    claim->token = ++m->token;
    m->grants++;
    join_holders(m, handle);
    fl_claim_join_session(m, handle);
}

void fl_claim_requeue(struct fl_machine *m, fl_handle handle, fl_handle lock, struct fl_part part)
{
    struct claim *claim = fl_claim_at(m, handle);
    struct due due = *claim->due;

    unlink_wait(m, fl_claim_session(m, claim), handle);
    claim->lock = lock;
    claim->mode = part.mode & 3;
    join_waiters(m, handle, due.node.key, m->next_seq++);
    claim->due->limit = part.limit;
    claim->due->min_hold_ms = due.min_hold_ms;
    fl_claim_join_session(m, handle);
}

/* The first of the session's last waits that all arrived after `seq`; 0: none did. */
static fl_handle first_wait_after(const struct fl_machine *m, const struct session *session,
                                  uint64_t seq)
{
    fl_handle first = 0;

    while (first != session->waits) {
        fl_handle before = fl_claim_at(m, first != 0 ? first : session->waits)->session_prev;

        if (fl_claim_at(m, before)->due->seq < seq)
            break;
        first = before;
    }
    return first;
}

/* A due has the order of arrival, also in the heap. So the waits exchange their dues, and keep
 * their own times and limits. */
static void exchange_dues(struct fl_machine *m, struct claim *a, struct claim *b)
{
    struct due *of_a = a->due, *of_b = b->due, was_a = *of_a;

    a->due = of_b;
    b->due = of_a;
    of_a->owner = of_b->owner;
    of_a->min_hold_ms = of_b->min_hold_ms;
    of_a->limit = of_b->limit;
    fl_heap_set(&m->due, &of_a->node, of_b->node.key);
    of_b->owner = was_a.owner;
    of_b->min_hold_ms = was_a.min_hold_ms;
    of_b->limit = was_a.limit;
    fl_heap_set(&m->due, &of_b->node, was_a.node.key);
}

void fl_claim_take_place(struct fl_machine *m, fl_handle handle, fl_handle older)
{
    struct claim *claim = fl_claim_at(m, handle);
    struct session *session = fl_claim_session(m, claim);
    struct lock_queue *queue = fl_lock_queue(m, fl_lock_at(m, claim->lock));

    exchange_dues(m, claim, fl_claim_at(m, older));
    ring_remove(m, IN_LOCK, &queue->waiters, handle);
    ring_insert(m, IN_LOCK, &queue->waiters, handle, older);
    ring_remove(m, IN_SESSION, &session->waits, handle);
    ring_insert(m, IN_SESSION, &session->waits, handle,
                first_wait_after(m, session, claim->due->seq));
}

static void set_follower(struct fl_machine *m, fl_handle handle, bool follows)
{
    fl_handle_set_remove(&m->by_request, handle);
    fl_extra(m, handle)->is_follower = follows;
    fl_handle_set_add(&m->by_request, handle);
}

void fl_claim_join_set(struct fl_machine *m, fl_handle handle, fl_token token, bool follows)
{
    fl_extra(m, handle)->set_token = token;
    if (fl_claim_at(m, handle)->mode == FL_MODE_EXCLUSIVE)
        fl_handle_set_add(&m->by_token, handle);
    if (follows)
        set_follower(m, handle, true);
}

static void unlink_hold(struct fl_machine *m, struct session *session, fl_handle handle)
{
    const struct claim *claim = fl_claim_at(m, handle);
    struct lock *lock = fl_lock_at(m, claim->lock);

    FL_ASSERT(!claim->is_wait && session->n_holds > 0 && m->n_holds > 0);
    if (claim->mode != FL_MODE_EXCLUSIVE || fl_claim_is_of_set(m, handle))
        fl_handle_set_remove(&m->by_token, handle);
    if (claim->has_extra)
        fl_permits_release(m, fl_lock_queue(m, lock), &fl_extra(m, handle)->permits);
    ring_remove(m, IN_LOCK, &lock->holders, handle);
    if (lock->queue != 0)
        fl_lock_queue_at(m, lock->queue)->n_holders--;
    ring_remove(m, IN_SESSION, &session->holds, handle);
    session->n_holds--;
    m->n_holds--;
    fl_usage_count(m, session, claim->lock, false, -1);
}

/* --- Calls that sent the same request --- */

void fl_claim_add_call(struct fl_machine *m, struct claim *claim, fl_call_id call_id)
{
    struct session *session = fl_claim_session(m, claim);

    if (!claim->has_call || fl_claim_call(m, claim) == call_id)
        return;
    if (call_id != 0 && fl_session_add_call(m, session, claim->request_id, call_id))
        return;
    fl_claim_set_call(m, claim, 0);
    while (fl_session_take_call(session, claim->request_id, 0) != 0)
        ;
}

bool fl_claim_drop_call(struct fl_machine *m, struct claim *claim, fl_call_id call_id)
{
    struct session *session = fl_claim_session(m, claim);
    fl_call_id other;

    if (fl_claim_call(m, claim) != call_id) {
        (void)fl_session_take_call(session, claim->request_id, call_id);
        return false;
    }
    other = fl_session_take_call(session, claim->request_id, 0);
    if (other != 0)
        fl_claim_set_call(m, claim, other);
    return other == 0;
}

/* --- Ending --- */

struct finished fl_claim_request(const struct fl_machine *m, fl_handle handle)
{
    const struct claim *claim = fl_claim_at(m, handle);
    const struct extra *extra = fl_extra(m, handle);
    const struct lock *lock = fl_lock_at(m, claim->lock);

    if (extra != NULL && extra->terms_hash != 0)
        return (struct finished){.request_id = claim->request_id, .name_hash = extra->terms_hash};
    return (struct finished){
        .request_id = claim->request_id,
        .name_hash = fl_name_stable_hash(fl_name_of(m, lock)),
        .limit = fl_claim_limit(m, handle),
        .mode = (uint8_t)claim->mode,
    };
}

bool fl_claim_is_broken(const struct fl_machine *m, fl_handle handle)
{
    return fl_claim_at(m, handle)->has_extra && fl_extra(m, handle)->is_broken;
}

/* The request may come again: at the name's next home, or when Redis is removed again. */
static bool is_put_off(const struct fl_machine *m, const struct claim *claim, enum fl_answer answer)
{
    return answer == FL_ANS_NAME_MOVING ||
           (answer == FL_ANS_CANCELLED && claim->is_stand_in && m->fast.redis.len != 0);
}

/* A grant that reached its client, and SUPERSEDED, are remembered for every call, any other answer
 * only for the calls that sent the request. */
static void remember(struct fl_machine *m, struct session *session, fl_handle handle,
                     enum fl_answer answer, enum fl_cause cause)
{
    const struct claim *claim = fl_claim_at(m, handle);
    bool is_for_all =
        (answer == FL_ANS_ENDED && cause != FL_CAUSE_ABANDONED) || answer == FL_ANS_SUPERSEDED;
    bool is_final = !is_put_off(m, claim, answer);
    struct finished finished = fl_claim_request(m, handle);
    fl_call_id further;

    finished.token = fl_claim_token(m, handle);
    finished.answer = (uint8_t)answer;
    finished.was_released = (cause == FL_CAUSE_RELEASED || cause == FL_CAUSE_ABANDONED) &&
                            !fl_claim_is_broken(m, handle);
    finished.call_id = is_for_all ? 0 : fl_claim_call(m, claim);
    if (session->is_lease)
        fl_lease_rest(m, session, answer == FL_ANS_SUPERSEDED ? claim->due->node.key : m->now_ms);
    if (is_final)
        fl_session_remember(m, session, &finished);
    while ((further = fl_session_take_call(session, claim->request_id, 0)) != 0) {
        finished.call_id = further;
        if (is_final && !is_for_all)
            fl_session_remember(m, session, &finished);
    }
}

void fl_claim_drop(struct fl_machine *m, fl_handle handle)
{
    struct claim *claim = fl_claim_at(m, handle);
    struct session *session = fl_claim_session(m, claim);

    if (m->next_read == handle)
        m->next_read = fl_claim_next(m, handle);
    fl_handle_set_remove(&m->by_request, handle);
    if (claim->is_wait)
        unlink_wait(m, session, handle);
    else
        unlink_hold(m, session, handle);
    if (claim->has_extra)
        free(fl_extra_take(m, handle));
    fl_claim_set_call(m, claim, 0);
    m->fast.n_stand_ins -= claim->is_stand_in;
    claim->lock = 0; /* a page that ended with it finds it ended (query.c) */
    fl_slab_give(&m->claims, handle);
}

void fl_claim_end(struct fl_machine *m, fl_handle handle, enum fl_answer answer,
                  enum fl_cause cause)
{
    const struct claim *claim = fl_claim_at(m, handle);
    struct session *session = fl_claim_session(m, claim);
    bool is_first = !is_follower(m, handle);
    fl_handle heir = is_first ? fl_claim_follower(m, handle) : 0;

    if (heir != 0) { /* the request lasts as long as any of its holds */
        fl_claim_set_call(m, fl_claim_at(m, heir), fl_claim_call(m, claim));
        set_follower(m, heir, false);
    } else if (is_first && !session->is_dead) {
        remember(m, session, handle, answer, cause);
    }
    if (claim->is_wait && fl_claim_is_of_set(m, handle))
        fl_set_give_up(m, handle);
    fl_claim_drop(m, handle);
    fl_session_forget_if_done(m, session);
}

/* --- Loading --- */

fl_handle fl_claim_restore(struct fl_machine *m, const struct claim *model, uint64_t deadline_ms,
                           uint64_t seq)
{
    fl_handle handle = fl_slab_take(&m->claims);

    *fl_claim_at(m, handle) = *model;
    if (model->is_wait)
        join_waiters(m, handle, deadline_ms, seq);
    else
        join_holders(m, handle);
    return handle;
}

static bool is_same_request(const void *owner, uint32_t handle, const void *key)
{
    const struct claim *other = fl_claim_at(owner, *(const uint32_t *)key);
    struct request_key request = {other->session, other->request_id};

    return is_request(owner, handle, &request) && !is_follower(owner, *(const uint32_t *)key);
}

bool fl_claims_restored(struct fl_machine *m)
{
    return fl_handle_set_fill(&m->by_request, m->claims.used, is_same_request);
}

/* --- Life --- */

void fl_claims_init(struct fl_machine *m)
{
    fl_slab_init(&m->claims, sizeof(struct claim));
    fl_handle_set_init(&m->by_request, hash_of_claim, m);
    fl_handle_set_init(&m->by_token, hash_of_token, m);
    fl_claim_calls_init(m);
}

void fl_claims_deinit(struct fl_machine *m)
{
    while (m->due.len != 0)
        fl_due_free(m, FL_CONTAINER_OF(fl_heap_first(&m->due), struct due, node));
    fl_heap_deinit(&m->due);
    fl_slab_deinit(&m->claims);
    fl_handle_set_deinit(&m->by_request);
    fl_handle_set_deinit(&m->by_token);
    fl_claim_calls_deinit(m);
}
