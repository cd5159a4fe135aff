/* Grants locks, first come, first served: no request overtakes a waiter with an incompatible
 * mode. */
#include "core/internal.h"

#include <stdlib.h>

#include "base/assert.h"

enum fl_mode fl_lock_mode(const struct fl_machine *m, const struct lock *lock)
{
    const struct lock_queue *queue = fl_lock_queue(m, lock);

    if (lock->holders != 0)
        return (enum fl_mode)fl_claim_at(m, lock->holders)->mode;
    return queue != NULL && queue->n_blocks != 0 ? fl_block_of(queue->blocks.next)->mode
                                                 : FL_MODE_NONE;
}

bool fl_lock_admits(const struct fl_machine *m, const struct lock *lock, struct fl_part part)
{
    const struct lock_queue *queue = fl_lock_queue(m, lock);

    return (queue == NULL || queue->closing == NULL) && fl_lock_has_room(m, lock, part);
}

static bool pool_has_room(const struct fl_machine *m, const struct lock_queue *queue,
                          struct fl_part part)
{
    uint32_t n_permits = fl_part_permits(part);
    uint32_t n_then = fl_permits_taken(queue) + n_permits;

    return n_then <= part.limit && n_then <= fl_limit_in_force(m, queue) &&
           !fl_slots_are_scattered(queue, n_permits);
}

bool fl_lock_has_room(const struct fl_machine *m, const struct lock *lock, struct fl_part part)
{
    const struct lock_queue *queue = fl_lock_queue(m, lock);

    if (fl_lock_mode(m, lock) == FL_MODE_NONE)
        return true;
    if (part.mode != fl_lock_mode(m, lock))
        return false;
    switch (fl_lock_mode(m, lock)) {
    case FL_MODE_SHARED:
        return true;
    case FL_MODE_COUNTED:
        return pool_has_room(m, queue, part);
    case FL_MODE_EXCLUSIVE:
    case FL_MODE_NONE:
        break;
    }
    return false;
}

static bool has_dead_claim(const struct fl_machine *m, fl_handle head)
{
    for (fl_handle at = head; at != 0; at = fl_ring_next(m, IN_LOCK, head, at)) {
        if (fl_claim_is_dead(m, fl_claim_at(m, at)))
            return true;
    }
    return false;
}

bool fl_lock_missed_grant(const struct fl_machine *m, const struct lock *lock)
{
    const struct lock_queue *queue = fl_lock_queue(m, lock);
    const struct claim *first;

    if (queue == NULL || queue->waiters == 0 || has_dead_claim(m, lock->holders))
        return false; /* claims of dead sessions are removed over several entries */
    first = fl_claim_at(m, queue->waiters);
    return !fl_claim_is_dead(m, first) && first->due->node.key > m->now_ms &&
           m->token < FL_TOKEN_MAX && fl_lock_admits(m, lock, fl_claim_part(m, queue->waiters));
}

/* Steps that are always allowed, whatever the entry did before: one hold ends, the next starts. */
#define STEPS_FREE 2

/* Whether this entry may end or grant one more hold or wait. */
static bool may_step(struct fl_machine *m, uint32_t *n_steps)
{
    if ((*n_steps)++ < STEPS_FREE)
        return true;
    if (m->work_left == 0)
        return false;
    if (m->work_left != 0)
        m->work_left--;
    return true;
}

static enum fl_cause cause_of_death(const struct fl_machine *m, const struct claim *claim)
{
    return (enum fl_cause)fl_claim_session(m, claim)->cause;
}

void fl_lock_end_dead(struct fl_machine *m, fl_handle claim_handle)
{
    const struct claim *claim = fl_claim_at(m, claim_handle);
    const struct session *session = fl_claim_session(m, claim);
    enum fl_cause cause = cause_of_death(m, claim);
    uint32_t delay_ms = cause == FL_CAUSE_EXPIRED ? session->lock_delay_ms : 0;
    fl_handle lock = claim->lock;

    FL_ASSERT(session->is_dead && !claim->is_wait);
    fl_machine_emit_claim(m, FL_EFF_HOLD_END, claim_handle, cause);
    if (m->level >= 2)
        fl_block_leave(m, claim_handle, cause, delay_ms);
    else
        fl_lock_close_for(m, lock, delay_ms);
    fl_claim_end(m, claim_handle, FL_ANS_ENDED, cause);
}

void fl_lock_begin_hold(struct fl_machine *m, fl_handle handle, struct fl_part part,
                        uint32_t min_hold_ms)
{
    const struct claim *claim = fl_claim_at(m, handle);
    struct session *session = fl_claim_session(m, claim);

    FL_ASSERT(!claim->is_wait && claim->token != 0 && claim->token <= m->token);
    FL_ASSERT(claim->mode == fl_lock_mode(m, fl_lock_at(m, claim->lock))); /* I1 */
    FL_ASSERT(claim->mode != FL_MODE_EXCLUSIVE || claim->lock_next == handle);
    if (m->level < 2) {
        fl_lock_close_for(m, claim->lock, min_hold_ms);
        return;
    }
    if (min_hold_ms != 0)
        fl_extra_need(m, handle)->min_hold_ms = min_hold_ms;
    if (claim->mode == FL_MODE_COUNTED)
        fl_extra_need(m, handle)->permits = fl_permits_take_lowest(
            m, fl_name_need_queue(m, claim->lock), fl_part_permits(part), part.limit);
    if (session->is_lease && session->holds == handle)
        fl_lease_begin(m, session);
}

/* Checks only the oldest holders, so that a release does not walk fifty thousand readers. The
 * others end when their own sessions are reaped. */
static void end_dead_holders(struct fl_machine *m, const struct lock *lock, uint32_t *n_steps)
{
    fl_handle at = fl_list_is_empty(&m->dead) ? 0 : lock->holders;

    for (uint32_t scans = m->holder_scan_max; at != 0 && scans != 0; scans--) {
        fl_handle next = fl_ring_next(m, IN_LOCK, lock->holders, at);

        if (fl_claim_is_dead(m, fl_claim_at(m, at))) {
            if (!may_step(m, n_steps))
                return;
            fl_lock_end_dead(m, at);
        }
        at = next;
    }
}

/* Why the first waiter must not get the lock; NONE: it may. */
static enum fl_cause fault_of_waiter(const struct fl_machine *m, const struct lock *lock,
                                     const struct claim *claim)
{
    if (fl_claim_is_dead(m, claim))
        return cause_of_death(m, claim);
    if (claim->due->node.key <= m->now_ms)
        return FL_CAUSE_TIMED_OUT;
    if (m->rules != NULL &&
        !fl_session_may_take(m, fl_claim_session(m, claim), fl_name_of(m, lock)))
        return FL_CAUSE_DENIED;
    return FL_CAUSE_NONE;
}

/* False when the entry's work limit was reached. */
static bool promote_waiters(struct fl_machine *m, const struct lock *lock, uint32_t *n_steps)
{
    const struct lock_queue *queue;

    while ((queue = fl_lock_queue(m, lock)) != NULL && queue->waiters != 0) {
        fl_handle first = queue->waiters;
        const struct claim *claim = fl_claim_at(m, first);
        enum fl_cause fault = fault_of_waiter(m, lock, claim);
        struct fl_part part = fl_claim_part(m, first);
        bool is_next = fl_lock_admits(m, lock, part) && m->token < FL_TOKEN_MAX;

        if (fault == FL_CAUSE_NONE && !is_next)
            break;
        if (!may_step(m, n_steps))
            return false;
        if (fault != FL_CAUSE_NONE) {
            fl_machine_emit_claim(m, FL_EFF_WAIT_END, first, fault);
            fl_claim_end(m, first, fault == FL_CAUSE_DENIED ? FL_ANS_DENIED : FL_ANS_TIMED_OUT,
                         fault);
        } else if (m->placed.table != NULL && fl_machine__is_draining(m, fl_name_of(m, lock))) {
            fl_machine__send_away(m, first, FL_ANS_NAME_MOVING, NULL);
        } else if (fl_claim_is_of_set(m, first)) {
            fl_set_advance(m, first);
        } else {
            uint64_t since_ms = claim->since_ms;
            uint32_t min_hold_ms = claim->due->min_hold_ms;

            fl_claim_promote(m, first);
            fl_lock_begin_hold(m, first, part, min_hold_ms);
            fl_machine_emit_grant(m, first, m->now_ms > since_ms ? m->now_ms - since_ms : 0);
        }
    }
    return true;
}

/* Unfinished work continues at the start of the next entry. The name stays closed until then, so
 * that no new request overtakes its waiters. */
void fl_lock_grant_waiters(struct fl_machine *m, fl_handle handle)
{
    const struct lock *lock = fl_lock_at(m, handle);
    uint32_t n_steps = 0;

    end_dead_holders(m, lock, &n_steps);
    if (!promote_waiters(m, lock, &n_steps) && fl_lock_queue(m, lock)->closing == NULL)
        fl_lock_close(m, handle, m->now_ms, m->next_seq++);
    fl_name_drop_if_idle(m, handle);
}

void fl_lock_wake(struct fl_machine *m, fl_handle handle)
{
    const struct lock_queue *queue = fl_lock_queue(m, fl_lock_at(m, handle));

    if (queue == NULL || queue->waiters == 0) {
        fl_name_drop_if_idle(m, handle);
    } else if (queue->closing == NULL) {
        fl_lock_close(m, handle, m->now_ms, m->next_seq++);
        m->has_deferred = true;
    }
}

void fl_lock_close(struct fl_machine *m, fl_handle handle, uint64_t until_ms, uint64_t seq)
{
    struct lock_queue *queue = fl_name_need_queue(m, handle);

    if (queue->closing != NULL) {
        if (queue->closing->node.key >= until_ms)
            return;
        fl_due_free(m, queue->closing);
    }
    queue->closing = fl_due_new(m, handle, DUE_CLOSING, until_ms, seq);
}

void fl_lock_close_for(struct fl_machine *m, fl_handle handle, uint32_t ms)
{
    if (ms != 0)
        fl_lock_close(m, handle, m->now_ms + ms, m->next_seq++);
}

void fl_lock_open(struct fl_machine *m, fl_handle handle)
{
    struct lock_queue *queue = fl_lock_queue(m, fl_lock_at(m, handle));

    FL_ASSERT(queue->closing != NULL);
    fl_due_free(m, queue->closing);
    queue->closing = NULL;
    fl_lock_grant_waiters(m, handle);
}
