/* A lease is a session with one request, and with a deadline in log time instead of heartbeats.
 * After its request has ended, the lease rests for a while: it is hidden from queries, but is kept
 * to answer late retries.
 *
 * A waiting lease has no heartbeats, so only its open calls show that its client is alive. When the
 * last call is gone, the lease is marked as detached (I14 in machine.h). */
#include "core/internal.h"

#include "base/assert.h"

/* How long a lease is remembered if it has never held or waited. This can be short, because it only
 * has to recognise late copies of one call. */
#define UNUSED_REMEMBERED_MS 10000u

uint32_t fl_machine_lease_max_ms(const struct fl_machine *m)
{
    return m->lease_max_ms;
}

static uint64_t deadline_after(const struct fl_machine *m, uint32_t lease_ms)
{
    return m->now_ms + lease_ms + (lease_ms + 99) / 100;
}

uint32_t fl_lease_left_ms(uint64_t until_ms, uint64_t now_ms)
{
    return until_ms > now_ms ? (uint32_t)((until_ms - now_ms) * 100 / 101) : 0;
}

static void set_due(struct fl_machine *m, struct session *lease, uint64_t at_ms)
{
    FL_ASSERT(lease->is_lease && !lease->is_dead);
    if (lease->due != NULL)
        fl_heap_set(&m->due, &lease->due->node, at_ms);
    else
        lease->due = fl_due_new(m, lease->place, DUE_LEASE, at_ms, m->next_seq++);
}

static struct session *lease_new(struct fl_machine *m, const struct fl_command *command)
{
    struct session *lease =
        fl_session_add(m, command->session, command->client, command->owner, true);

    lease->opened_ms = m->now_ms;
    set_due(m, lease, m->now_ms + UNUSED_REMEMBERED_MS);
    return lease;
}

static bool may_use(const struct session *session, const struct fl_command *command)
{
    return session != NULL && session->is_lease &&
           (session->owner_len == 0 || fl_str_equal(fl_session_owner(session), command->owner));
}

struct session *fl_lease_open(struct fl_machine *m, const struct fl_command *command)
{
    struct session *lease = fl_session_find(m, command->session);

    if (lease == NULL && fl_block_owner(m, command->session) == NULL)
        return lease_new(m, command);
    if (lease != NULL && lease->is_lease && fl_str_equal(fl_session_owner(lease), command->owner))
        return lease;
    fl_machine_answer(m, command, lease != NULL ? FL_ANS_REQUEST_REUSED : FL_ANS_ENDED);
    return NULL;
}

void fl_lease_begin(struct fl_machine *m, struct session *lease)
{
    FL_ASSERT(lease->holds != 0 && lease->ttl_ms != 0);
    set_due(m, lease, deadline_after(m, lease->ttl_ms));
    /* Record the longest lease that is allowed, and not just this one. A restore from a backup
     * cannot know about later grants and extensions, but it can know their limit. */
    m->has_granted_lease = true;
    fl_machine__note_ttl(m, lease->ttl_ms > m->lease_max_ms ? lease->ttl_ms : m->lease_max_ms);
}

static void end_detachment(struct fl_machine *m, struct session *lease)
{
    if (lease->detached != NULL)
        fl_due_free(m, lease->detached);
    lease->detached = NULL;
}

void fl_lease_rest(struct fl_machine *m, struct session *lease, uint64_t from_ms)
{
    end_detachment(m, lease);
    /* Limit how long the lease is remembered, or requests with long waits would fill the state. */
    if (from_ms > m->now_ms + FL_TERMS_BASIC_WAIT_MS_MAX)
        from_ms = m->now_ms + FL_TERMS_BASIC_WAIT_MS_MAX;
    set_due(m, lease, from_ms + FL_LEASE_REMEMBERED_MS);
}

void fl_lease_due(struct fl_machine *m, struct session *lease)
{
    FL_ASSERT(lease->due->node.key <= m->now_ms); /* a lease never ends early */
    fl_due_free(m, lease->due);
    lease->due = NULL;
    if (lease->holds != 0) {
        fl_machine_spend(m, lease->n_holds - 1);
        (void)fl_lease_end(m, lease, FL_CAUSE_EXPIRED, NULL);
    } else if (lease->waits == 0) {
        fl_session_end(m, lease, FL_CAUSE_EXPIRED);
    }
}

static fl_handle claim_of(const struct session *lease)
{
    return lease->holds != 0 ? lease->holds : lease->waits;
}

/* Removes one call from the lease's request, or all calls if `call_id` is 0. Returns true if that
 * has removed the last call. */
static bool drop_calls(struct fl_machine *m, struct session *lease, fl_call_id call_id)
{
    struct claim *claim = fl_claim_at(m, claim_of(lease));

    if (!claim->has_call)
        return false;
    if (call_id != 0)
        return fl_claim_drop_call(m, claim, call_id);
    while (fl_session_take_call(lease, FL_LEASE_REQUEST_ID, 0) != 0)
        ;
    return true;
}

void fl_machine__detach_call(struct fl_machine *m, const struct fl_command *command)
{
    struct session *lease = fl_session_find(m, command->session);

    if (lease != NULL && lease->is_lease && claim_of(lease) != 0 && lease->detached == NULL &&
        drop_calls(m, lease, command->call_id))
        lease->detached = fl_due_new(m, lease->place, DUE_DETACHED, m->now_ms + FL_REPEAT_WITHIN_MS,
                                     m->next_seq++);
    fl_machine_answer(m, command, FL_ANS_OK);
}

void fl_lease_attach(struct fl_machine *m, fl_handle handle, fl_call_id call_id)
{
    struct claim *claim = fl_claim_at(m, handle);
    struct session *lease = fl_claim_session(m, claim);

    if (lease->detached != NULL)
        fl_claim_set_call(m, claim, call_id);
    end_detachment(m, lease);
    fl_claim_add_call(m, claim, call_id);
}

void fl_lease_withdraw(struct fl_machine *m, struct session *lease)
{
    fl_lock_grant_waiters(m, fl_machine__withdraw(m, claim_of(lease), NULL));
}

void fl_machine__withdraw_lease(struct fl_machine *m, const struct fl_command *command)
{
    struct session *lease = fl_session_find(m, command->session);
    bool is_abandoned = may_use(lease, command) && lease->detached != NULL;

    if (is_abandoned)
        fl_lease_withdraw(m, lease);
    fl_machine_answer(m, command, is_abandoned ? FL_ANS_OK : FL_ANS_LEASE_NOT_FOUND);
}

bool fl_lease_end(struct fl_machine *m, struct session *lease, enum fl_cause cause,
                  const struct fl_command *command)
{
    fl_handle lock;

    if (lease->holds != 0) {
        lock = fl_machine__end_holds(m, lease->holds, cause, command);
    } else if (lease->waits != 0) {
        lock = fl_claim_at(m, lease->waits)->lock;
        fl_machine_emit_claim(m, FL_EFF_WAIT_END, lease->waits, FL_CAUSE_CANCELLED);
        fl_claim_end(m, lease->waits, FL_ANS_ENDED, cause);
    } else {
        return false;
    }
    fl_lock_grant_waiters(m, lock);
    return true;
}

bool fl_lease_is_valid(const struct fl_machine *m, const struct session *lease)
{
    for (fl_handle at = claim_of(lease); at != 0; at = fl_claim_next(m, at))
        if (fl_claim_at(m, at)->request_id != FL_LEASE_REQUEST_ID)
            return false;
    if (lease->detached != NULL && fl_claim_find(m, lease, FL_LEASE_REQUEST_ID) == 0)
        return false;
    return lease->due != NULL || lease->waits != 0 || lease->is_dead;
}

/* Whether the lease holds all its locks. This checks the deadline too, because the work limit of an
 * entry may delay the end of a lease that has run out. */
static bool is_held(const struct fl_machine *m, const struct session *lease)
{
    return lease->holds != 0 && lease->due->node.key > m->now_ms &&
           !fl_claim_is_broken(m, lease->holds);
}

void fl_machine__extend_lease(struct fl_machine *m, const struct fl_command *command)
{
    struct session *lease = fl_session_find(m, command->session);
    uint64_t until_ms = deadline_after(m, command->terms.lease_ms);

    if (!may_use(lease, command) || !is_held(m, lease)) {
        fl_machine_answer(m, command, FL_ANS_LEASE_NOT_FOUND);
    } else if (command->terms.lease_ms > m->lease_max_ms) {
        fl_machine_answer(m, command, FL_ANS_TOO_LONG);
    } else {
        if (until_ms > lease->due->node.key)
            set_due(m, lease, until_ms);
        /* The holder evidently knows of the grant, so the end of an earlier call must no longer
         * withdraw it. */
        fl_lease_attach(m, lease->holds, 0);
        fl_machine_answer_claim(m, lease->holds, 0);
    }
}

/* Whether the ID now belongs to another lease than the one with `token`. An ID can be reused once
 * it is forgotten, and its former holder must not end the new lease. */
static bool is_later_lease(const struct fl_machine *m, const struct session *lease, fl_token token)
{
    fl_handle claim = claim_of(lease);

    return token != 0 && claim != 0 && fl_claim_token(m, claim) != token;
}

static bool release(struct fl_machine *m, struct session *lease, const struct fl_command *command)
{
    const struct finished *finished = fl_session_finished(lease, FL_LEASE_REQUEST_ID, 0);
    bool was_lost = lease->holds != 0 && fl_claim_is_broken(m, lease->holds);
    bool is_unused = lease->holds != 0 && command->type == FL_CMD_RETURN_LEASE;

    /* Make the end of an unused lease apply to every call, or a late call would get a new grant. */
    if (is_unused)
        fl_lease_attach(m, lease->holds, 0);
    if (fl_lease_end(m, lease, is_unused ? FL_CAUSE_ABANDONED : FL_CAUSE_RELEASED, command))
        return !was_lost;
    if (finished != NULL)
        return finished->was_released && (command->token == 0 || command->token == finished->token);
    /* The release may have overtaken its acquire, so remember the lease as ended. */
    fl_session_remember(
        m, lease, &(struct finished){.request_id = FL_LEASE_REQUEST_ID, .answer = FL_ANS_ENDED});
    fl_lease_rest(m, lease, m->now_ms);
    return false;
}

void fl_machine__release_lease(struct fl_machine *m, const struct fl_command *command)
{
    struct session *lease = fl_session_find(m, command->session);

    if (lease == NULL)
        lease = lease_new(m, command);
    if (!may_use(lease, command))
        fl_machine_answer(m, command, FL_ANS_LEASE_NOT_FOUND);
    else if (is_later_lease(m, lease, command->token))
        fl_machine_answer_token(m, command, FL_ANS_LEASE_NOT_FOUND,
                                m->level >= 3 && lease->holds != 0 ? fl_claim_token(m, lease->holds)
                                                                   : 0);
    else
        fl_machine_answer(m, command,
                          release(m, lease, command) ? FL_ANS_OK : FL_ANS_LEASE_NOT_FOUND);
}

static bool may_have_lost(const struct fl_machine *m, fl_handle claim, struct fl_str name)
{
    const struct extra *extra = fl_extra(m, claim);

    return fl_claim_is_broken(m, claim) &&
           (extra->lost_name_hash == 0 || extra->lost_name_hash == fl_name_stable_hash(name));
}

static bool is_for_name(const struct fl_machine *m, fl_handle claim, struct fl_str name)
{
    struct fl_str parts = fl_extra_parts(fl_extra(m, claim));

    for (struct fl_part part; fl_part_next(&parts, &part);)
        if (fl_str_equal(part.name, name))
            return true;
    return may_have_lost(m, claim, name) ||
           fl_str_equal(fl_name_of(m, fl_lock_at(m, fl_claim_at(m, claim)->lock)), name);
}

bool fl_machine_lease_lacks(const struct fl_machine *m, struct fl_session_id id, struct fl_str name,
                            struct fl_str *ret_other)
{
    const struct session *lease = fl_session_find(m, id);
    const struct finished *finished;

    *ret_other = FL_STR("");
    if (lease == NULL || !lease->is_lease)
        return false;
    for (fl_handle at = claim_of(lease); at != 0; at = fl_claim_next(m, at)) {
        if (is_for_name(m, at, name))
            return false;
        if (ret_other->len == 0)
            *ret_other = fl_name_of(m, fl_lock_at(m, fl_claim_at(m, at)->lock));
    }
    finished = fl_session_finished(lease, FL_LEASE_REQUEST_ID, 0);
    return ret_other->len != 0 ||
           (finished != NULL && finished->was_released && finished->mode != FL_MODE_NONE &&
            finished->name_hash != fl_name_stable_hash(name));
}
