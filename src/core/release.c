/* Ends holds and waits at the request of a client or an operator. */
#include "core/internal.h"

#include "base/assert.h"
#include "core/handover.h"

static void end_hold(struct fl_machine *m, fl_handle claim, enum fl_cause cause,
                     const struct fl_command *command)
{
    struct fl_effect effect = {.type = FL_EFF_HOLD_END, .cause = cause};

    FL_ASSERT(!fl_claim_at(m, claim)->is_wait);
    fl_effect_fill(m, claim, &effect);
    effect.is_broken = fl_claim_is_broken(m, claim);
    if (command != NULL) {
        effect.is_by_token = command->type == FL_CMD_RELEASE_BY_TOKEN;
        effect.actor = effect.is_by_token ? command->owner : command->actor;
        effect.reason = command->reason;
    }
    fl_machine_emit(m, &effect);
    fl_block_leave(m, claim, cause, 0);
    /* The holder may not know of a release by token, so its session remembers the lock as lost. */
    fl_claim_end(m, claim, FL_ANS_ENDED, effect.is_by_token ? FL_CAUSE_FORCED : cause);
}

fl_handle fl_machine__end_holds(struct fl_machine *m, fl_handle claim, enum fl_cause cause,
                                const struct fl_command *command)
{
    for (;;) {
        fl_handle lock = fl_claim_at(m, claim)->lock, next = fl_claim_follower(m, claim);

        end_hold(m, claim, cause, command);
        if (next == 0)
            return lock;
        fl_lock_wake(m, lock);
        claim = next;
    }
}

/* Returns the set's hold on this lock, or 0 if it has none. `set` is the set's first hold. */
static fl_handle hold_on(const struct fl_machine *m, fl_handle set, fl_handle lock)
{
    while (set != 0 && fl_claim_at(m, set)->lock != lock)
        set = fl_claim_follower(m, set);
    return set;
}

/* Returns the live hold on this lock that has the token, or 0. It does not find the holds of
 * sets. */
static fl_handle find_hold(const struct fl_machine *m, fl_handle lock_handle, fl_token token)
{
    const struct lock *lock = fl_lock_at(m, lock_handle);
    bool is_exclusive = fl_lock_mode(m, lock) == FL_MODE_EXCLUSIVE;
    fl_handle handle = is_exclusive ? lock->holders : fl_claim_by_token(m, token);
    const struct claim *claim = handle != 0 ? fl_claim_at(m, handle) : NULL;

    if (claim == NULL || claim->lock != lock_handle || fl_claim_is_dead(m, claim) ||
        fl_claim_is_of_set(m, handle))
        return 0;
    return claim->token == token ? handle : 0;
}

/* Returns the token of the name's newest live holder. Returns 0 if there is no holder, or if all
 * the holders that it checks are dead. */
static fl_token current_token(const struct fl_machine *m, fl_handle lock_handle)
{
    fl_handle head = lock_handle != 0 ? fl_lock_at(m, lock_handle)->holders : 0, at = head;

    for (uint32_t scans = m->holder_scan_max; head != 0 && scans != 0; scans--) {
        const struct claim *claim;

        /* The list is circular, so this starts at the newest holder. */
        at = fl_claim_at(m, at)->lock_prev;
        claim = fl_claim_at(m, at);
        if (!fl_claim_is_dead(m, claim))
            return fl_claim_token(m, at);
        if (at == head)
            break;
    }
    return 0;
}

static bool was_released(const struct session *session, const struct fl_command *command)
{
    uint64_t name_hash = fl_name_stable_hash(command->name);

    for (uint32_t i = 0; i < session->n_finished; i++) {
        const struct finished *finished = fl_session_finished_at(session, i);

        if (finished->was_released && finished->token == command->token &&
            (finished->name_hash == name_hash || finished->mode == FL_MODE_NONE))
            return true;
    }
    return false;
}

/* Returns the hold that a release refers to, or the first hold of its set, or 0 if there is none.
 * If a set has lost a name to a force release, its holder may still give that name. */
static fl_handle find_released(const struct fl_machine *m, struct fl_str name, fl_token token)
{
    fl_handle lock = fl_name_find(m, name), hold = lock != 0 ? find_hold(m, lock, token) : 0;
    fl_handle set = hold == 0 ? fl_set_find(m, token) : 0;

    if (set == 0)
        return hold;
    return fl_extra(m, set)->is_broken || hold_on(m, set, lock) != 0 ? set : 0;
}

static const struct session *session_of(const struct fl_machine *m, fl_handle hold)
{
    return fl_claim_session(m, fl_claim_at(m, hold));
}

static void answer_stale(struct fl_machine *m, const struct fl_command *command)
{
    fl_machine_answer_token(m, command, FL_ANS_STALE_TOKEN,
                            current_token(m, fl_name_find(m, command->name)));
}

static void release_hold(struct fl_machine *m, const struct fl_command *command, fl_handle hold)
{
    bool was_lost = fl_claim_is_broken(m, hold);
    fl_handle lock;

    FL_ASSERT(!session_of(m, hold)->is_dead);
    lock = fl_machine__end_holds(m, hold, FL_CAUSE_RELEASED, command);
    if (was_lost)
        answer_stale(m, command);
    else
        fl_machine_answer(m, command, FL_ANS_OK);
    fl_lock_grant_waiters(m, lock);
}

void fl_machine__release(struct fl_machine *m, const struct fl_command *command)
{
    const struct session *session = fl_session_find(m, command->session);
    fl_handle hold = find_released(m, command->name, command->token);

    if (session == NULL)
        fl_machine_answer(m, command, FL_ANS_SESSION_NOT_FOUND);
    else if (hold != 0 && session_of(m, hold) == session)
        release_hold(m, command, hold);
    else if (was_released(session, command))
        fl_machine_answer(m, command, FL_ANS_OK);
    else
        answer_stale(m, command);
}

/* Whether a caller with this identity may release the session's hold by its token. A token, unlike
 * a session ID, is not secret. So under access rules, a session without an owner is not open to
 * everybody here, and an anonymous caller must have the right to hold the name. */
static bool speaks_for(const struct fl_machine *m, struct fl_str identity,
                       const struct session *session, struct fl_str name)
{
    if (m->rules == NULL && session->owner_len == 0)
        return true;
    return fl_str_equal(identity, fl_session_caller(session)) &&
           (identity.len != 0 || fl_session_may_take(m, session, name));
}

bool fl_machine_will_release(const struct fl_machine *m, const struct fl_command *command)
{
    const struct session *session = fl_session_find(m, command->session);
    fl_handle hold = find_released(m, command->name, command->token);

    return hold != 0 && session_of(m, hold) == session && !fl_claim_is_broken(m, hold);
}

bool fl_machine_has_hold(const struct fl_machine *m, struct fl_str name, fl_token token)
{
    return find_released(m, name, token) != 0;
}

bool fl_machine_is_holder(const struct fl_machine *m, struct fl_str identity, struct fl_str name,
                          fl_token token)
{
    fl_handle hold = find_released(m, name, token);

    return hold != 0 && speaks_for(m, identity, session_of(m, hold), name);
}

/* A lease cannot be released by its token, because its holder has no stream on which it could be
 * notified. */
void fl_machine__release_by_token(struct fl_machine *m, const struct fl_command *command)
{
    struct fl_effect needs_id = {
        .type = FL_EFF_ANSWER, .answer = FL_ANS_DENIED, .name = command->name, .is_lease = true};
    fl_handle hold = find_released(m, command->name, command->token);

    if (hold == 0)
        answer_stale(m, command);
    else if (!speaks_for(m, command->owner, session_of(m, hold), command->name))
        fl_machine_answer(m, command, FL_ANS_DENIED);
    else if (session_of(m, hold)->is_lease)
        fl_machine_emit(m, &needs_id);
    else
        release_hold(m, command, hold);
}

static void break_set(struct fl_machine *m, fl_handle set, struct fl_str lost)
{
    for (; set != 0; set = fl_claim_follower(m, set)) {
        struct extra *extra = fl_extra(m, set);

        extra->lost_name_hash = m->level >= 3 && !extra->is_broken ? fl_name_stable_hash(lost) : 0;
        extra->is_broken = true;
    }
}

/* Only the given name is released. The other names of a set stay held, because their holder may
 * still be writing. */
void fl_machine__force_release(struct fl_machine *m, const struct fl_command *command)
{
    struct fl_effect done = {.type = FL_EFF_ANSWER, .answer = FL_ANS_OK, .name = command->name};
    fl_handle lock = fl_name_find(m, command->name), set = fl_set_find(m, command->token);
    fl_handle hold =
        lock != 0 && set == 0 ? find_hold(m, lock, command->token) : hold_on(m, set, lock);
    struct block *block = lock != 0 && hold == 0 ? fl_block_find(m, lock, command->token) : NULL;

    if (hold != 0) {
        break_set(m, set, command->name);
        done.is_lease = fl_claim_session(m, fl_claim_at(m, hold))->is_lease;
        end_hold(m, hold, FL_CAUSE_FORCED, command);
    } else if (block != NULL) {
        (void)fl_block_free(m, block);
    } else {
        fl_machine_answer_token(m, command, FL_ANS_STALE_TOKEN, current_token(m, lock));
        return;
    }
    fl_machine_emit(m, &done);
    fl_lock_grant_waiters(m, lock);
}

fl_handle fl_machine__withdraw(struct fl_machine *m, fl_handle handle,
                               const struct fl_command *command)
{
    const struct claim *claim = fl_claim_at(m, handle);
    fl_handle lock = claim->lock;

    if (!claim->is_wait)
        return fl_machine__end_holds(m, handle, FL_CAUSE_ABANDONED, command);
    fl_machine_emit_claim(m, FL_EFF_WAIT_END, handle, FL_CAUSE_CANCELLED);
    fl_claim_end(m, handle, FL_ANS_CANCELLED, FL_CAUSE_CANCELLED);
    return lock;
}

static void cancel_claim(struct fl_machine *m, const struct fl_command *command, fl_handle handle)
{
    fl_handle lock;

    if (!fl_claim_at(m, handle)->is_wait && !command->abandon) {
        fl_machine_answer_claim(m, handle, 0); /* already granted: the grant stays */
        return;
    }
    lock = fl_machine__withdraw(m, handle, command);
    fl_machine_answer(m, command, FL_ANS_CANCELLED);
    fl_lock_grant_waiters(m, lock);
}

/* Remembers the cancelled call, so that copies of it that arrive later are refused. */
void fl_machine__cancel(struct fl_machine *m, const struct fl_command *command)
{
    struct session *session = fl_session_find(m, command->session);
    struct finished over = {
        .request_id = command->request_id, .answer = FL_ANS_CANCELLED, .call_id = command->call_id};
    fl_handle claim;

    if (session == NULL) {
        fl_machine_answer(m, command, FL_ANS_SESSION_NOT_FOUND);
        return;
    }
    claim = fl_claim_find(m, session, command->request_id);
    if (claim != 0 &&
        (command->call_id == 0 || fl_claim_drop_call(m, fl_claim_at(m, claim), command->call_id))) {
        cancel_claim(m, command, claim);
        return;
    }
    if (fl_session_finished(session, command->request_id, command->call_id) == NULL)
        fl_session_remember(m, session, &over);
    fl_machine_answer(m, command, FL_ANS_NOT_WAITING);
}
