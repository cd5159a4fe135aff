#include "core/machine.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "core/internal.h"

/* --- Effects --- */

void fl_machine_emit(struct fl_machine *m, struct fl_effect *effect)
{
    effect->index = m->index;
    effect->sub = m->sub++;
    effect->command = m->command;
    if (m->sink != NULL)
        m->sink(m->sink_ctx, effect);
}

static void fill_claim(const struct fl_machine *m, const struct claim *claim,
                       struct fl_effect *effect)
{
    const struct session *session = fl_claim_session(m, claim);
    const struct lock *lock = fl_lock_at(m, claim->lock);
    const struct lock_queue *queue = fl_lock_queue(m, lock);

    effect->session = session->id;
    effect->client = fl_session_client(session);
    effect->owner = fl_session_owner(session);
    effect->request_id = claim->request_id;
    effect->name = fl_lock_name(m, lock);
    effect->token = claim->is_wait ? 0 : claim->token;
    effect->mode = (enum fl_mode)claim->mode;
    effect->limit = claim->mode == FL_MODE_COUNTED ? queue->limit : 0;
    effect->deadline_ms = claim->is_wait ? claim->due->node.key : 0;
    effect->waiters = queue != NULL ? queue->n_waiters : 0;
    effect->for_ms = m->now_ms > claim->since_ms ? m->now_ms - claim->since_ms : 0;
}

void fl_machine_emit_claim(struct fl_machine *m, enum fl_effect_type type, fl_handle claim,
                           enum fl_cause cause)
{
    struct fl_effect effect = {.type = type, .cause = cause};

    fill_claim(m, fl_claim_at(m, claim), &effect);
    if (type == FL_EFF_WAIT_END)
        effect.waiters--; /* it is still in the queue, because the effect needs its name and
                             position */
    fl_machine_emit(m, &effect);
}

void fl_machine__send_away(struct fl_machine *m, fl_handle claim)
{
    struct fl_effect effect = {
        .type = FL_EFF_WAIT_END, .cause = FL_CAUSE_CANCELLED, .answer = FL_ANS_NAME_MOVING};

    fill_claim(m, fl_claim_at(m, claim), &effect);
    effect.waiters--;
    fl_machine_emit(m, &effect);
    fl_claim_end(m, claim, FL_ANS_NAME_MOVING, FL_CAUSE_CANCELLED);
}

void fl_machine_emit_promoted(struct fl_machine *m, fl_handle claim, uint64_t waited_ms)
{
    struct fl_effect effect = {.type = FL_EFF_GRANT};

    fill_claim(m, fl_claim_at(m, claim), &effect);
    effect.for_ms = waited_ms;
    fl_machine_emit(m, &effect);
}

static void answer_token(struct fl_machine *m, const struct fl_command *command,
                         enum fl_answer what, fl_token token)
{
    struct fl_effect effect = {
        .type = FL_EFF_ANSWER,
        .answer = what,
        .session = command->session,
        .request_id = command->request_id,
        .name = command->name,
        .token = token,
    };

    fl_machine_emit(m, &effect);
}

static void answer(struct fl_machine *m, const struct fl_command *command, enum fl_answer what)
{
    answer_token(m, command, what, 0);
}

/* --- Acquire --- */

/* The longest distance that is counted: after a change of leaders fifty thousand waiters repeat
 * their requests at once. */
#define POSITION_WALK_MAX 100

static uint32_t position_of(const struct fl_machine *m, fl_handle handle)
{
    const struct claim *claim = fl_claim_at(m, handle);
    const struct lock_queue *queue = fl_lock_queue(m, fl_lock_at(m, claim->lock));
    uint32_t position = 0;

    for (fl_handle at = handle; at != queue->waiters; at = fl_claim_at(m, at)->lock_prev) {
        if (++position > POSITION_WALK_MAX)
            return queue->n_waiters - 1;
    }
    return position;
}

static void answer_claim(struct fl_machine *m, const struct fl_command *command, fl_handle handle,
                         uint32_t position)
{
    const struct claim *claim = fl_claim_at(m, handle);
    struct fl_effect effect = {.type = FL_EFF_ANSWER};

    fill_claim(m, claim, &effect);
    effect.name = command->name;
    effect.answer = claim->is_wait ? FL_ANS_QUEUED : FL_ANS_GRANTED;
    effect.position = position;
    fl_machine_emit(m, &effect);
}

/* Finds the holder to report to a client. NULL: all checked holders are dead, and not removed yet.
 */
static const struct claim *oldest_live_holder(const struct fl_machine *m, const struct lock *lock)
{
    fl_handle at = lock->holders;

    for (uint32_t scans = m->holder_scan_max; at != 0 && scans != 0; scans--) {
        if (!fl_claim_is_dead(m, fl_claim_at(m, at)))
            return fl_claim_at(m, at);
        at = fl_ring_next(m, IN_LOCK, lock->holders, at);
    }
    return NULL;
}

/* Refuses a request and says who holds the lock now. */
static void answer_refused(struct fl_machine *m, const struct fl_command *command,
                           enum fl_answer what, fl_handle lock_handle)
{
    struct fl_effect effect = {
        .type = FL_EFF_ANSWER,
        .answer = what,
        .session = command->session,
        .request_id = command->request_id,
        .name = command->name,
    };

    if (lock_handle != 0) {
        const struct lock *lock = fl_lock_at(m, lock_handle);
        const struct lock_queue *queue = fl_lock_queue(m, lock);
        const struct claim *holder = oldest_live_holder(m, lock);

        effect.limit = queue != NULL ? queue->limit : 0;
        effect.waiters = queue != NULL ? queue->n_waiters : 0;
        if (holder != NULL) {
            const struct session *session = fl_claim_session(m, holder);

            effect.mode = (enum fl_mode)holder->mode;
            effect.holder_client = fl_session_client(session);
            effect.holder_token = holder->token;
            effect.holder_since_ms = holder->since_ms;
        }
    }
    fl_machine_emit(m, &effect);
}

static bool is_same_request(const struct fl_command *command, uint64_t name_hash, unsigned mode,
                            uint32_t limit)
{
    return name_hash == fl_name_stable_hash(command->name) && mode == (unsigned)command->mode &&
           limit == command->limit;
}

/* A repeated request says how much of its wait is left. Log time does not show it, because log time
 * stops while the log is idle or the nodes restart. */
static void shorten_wait(struct fl_machine *m, const struct claim *claim, uint32_t left_ms)
{
    if (m->now_ms + left_ms < claim->due->node.key)
        fl_heap_set(&m->due, &claim->due->node, m->now_ms + left_ms);
}

/* Answers a request that holds or waits already. */
static void answer_repeated(struct fl_machine *m, const struct fl_command *command,
                            fl_handle handle)
{
    struct claim *claim = fl_claim_at(m, handle);
    const struct lock *lock = fl_lock_at(m, claim->lock);
    const struct lock_queue *queue = fl_lock_queue(m, lock);
    uint32_t limit = claim->mode == FL_MODE_COUNTED ? queue->limit : 0;

    if (!is_same_request(command, fl_name_stable_hash(fl_lock_name(m, lock)), claim->mode, limit))
        answer(m, command, FL_ANS_REQUEST_REUSED);
    else {
        fl_claim_add_call(m, claim, command->call_id);
        if (claim->is_wait)
            shorten_wait(m, claim, command->wait_ms);
        answer_claim(m, command, handle, claim->is_wait ? position_of(m, handle) : 0);
    }
}

static void answer_finished(struct fl_machine *m, const struct fl_command *command,
                            const struct finished *finished)
{
    enum fl_answer what = (enum fl_answer)finished->answer;

    if (finished->name_hash != 0 &&
        !is_same_request(command, finished->name_hash, finished->mode, finished->limit))
        answer(m, command, FL_ANS_REQUEST_REUSED);
    else if (what == FL_ANS_ENDED)
        answer_token(m, command, what, finished->token);
    else if (what == FL_ANS_DENIED) /* says nothing about the holder */
        answer_refused(m, command, what, 0);
    else
        answer_refused(m, command, what, fl_name_find(m, command->name));
}

static void refuse(struct fl_machine *m, struct session *session, const struct fl_command *command,
                   enum fl_answer what, fl_handle lock)
{
    struct finished finished = {
        .request_id = command->request_id,
        .name_hash = fl_name_stable_hash(command->name),
        .mode = (uint8_t)command->mode,
        .limit = command->limit,
        .answer = (uint8_t)what,
        .call_id = command->call_id,
    };

    fl_session_remember(m, session, &finished);
    answer_refused(m, command, what, lock);
    if (lock != 0)
        fl_name_drop_if_idle(m, lock);
}

/* Exclusive and shared requests can use the same name in turn. Counted requests need the same
 * limit. The first request sets the kind of the name, until the name is idle. */
static bool is_other_kind(const struct fl_machine *m, const struct lock *lock,
                          const struct fl_command *command)
{
    const struct lock_queue *queue = fl_lock_queue(m, lock);
    bool is_used = lock->holders != 0 || (queue != NULL && queue->waiters != 0);

    return is_used && (queue != NULL ? queue->limit : 0) != command->limit;
}

/* Above this many holds of the session and holders of the name, a wait for the session's own lock
 * is not detected: then it ends at its deadline. */
#define OWN_HOLDS_WALK_MAX 4096

/* Whether this session holds the name in another mode: it would wait for itself. Walks the shorter
 * of the two lists. */
static bool holds_in_other_mode(const struct fl_machine *m, const struct session *session,
                                fl_handle lock_handle, enum fl_mode mode)
{
    const struct lock *lock = fl_lock_at(m, lock_handle);
    const struct lock_queue *queue = fl_lock_queue(m, lock);
    uint32_t n_holders = queue != NULL ? queue->n_holders : 1;
    bool by_session = session->n_holds < n_holders;
    enum ring ring = by_session ? IN_SESSION : IN_LOCK;
    fl_handle head = by_session ? session->holds : lock->holders;

    if (lock->holders == 0 || fl_lock_mode(m, lock) == mode ||
        (by_session ? session->n_holds : n_holders) > OWN_HOLDS_WALK_MAX)
        return false;
    for (fl_handle at = head; at != 0; at = fl_ring_next(m, ring, head, at)) {
        const struct claim *claim = fl_claim_at(m, at);

        if (claim->lock == lock_handle && claim->session == session->place)
            return true;
    }
    return false;
}

/* True: answered, because this cluster must not grant the name. */
static bool is_placed_elsewhere(struct fl_machine *m, struct session *session,
                                const struct fl_command *command, fl_handle lock)
{
    enum fl_answer what = fl_machine__refuse_home(m, command->name, lock != 0);

    if (lock != 0 && fl_machine__is_draining(m, command->name) &&
        fl_lock_admits(m, fl_lock_at(m, lock), command->mode))
        what = FL_ANS_NAME_MOVING;
    if (what == FL_ANS_WRONG_HOME)
        refuse(m, session, command, what, 0);
    else if (what == FL_ANS_NAME_MOVING)
        answer(m, command, what);
    return what != FL_ANS_OK;
}

static void acquire_new(struct fl_machine *m, struct session *session,
                        const struct fl_command *command)
{
    fl_handle handle = fl_name_find(m, command->name), claim;
    const struct lock_queue *queue;
    struct lock *lock;
    bool must_queue;

    /* Remove a dead holder before answering the new request. */
    if (handle != 0 && !fl_list_is_empty(&m->dead)) {
        fl_lock_grant_waiters(m, handle);
        handle = fl_name_find(m, command->name);
    }
    if (!fl_session_may_take(m, session, command->name)) {
        refuse(m, session, command, FL_ANS_DENIED, 0);
        return;
    }
    if (m->placed.table != NULL && is_placed_elsewhere(m, session, command, handle))
        return;
    if (m->token >= FL_TOKEN_MAX) {
        refuse(m, session, command, FL_ANS_TOKENS_EXHAUSTED, handle);
        return;
    }
    if (handle == 0)
        handle = fl_name_add(m, command->name);
    lock = fl_lock_at(m, handle);
    if (is_other_kind(m, lock, command) || holds_in_other_mode(m, session, handle, command->mode)) {
        refuse(m, session, command, FL_ANS_MODE_CONFLICT, handle);
        return;
    }
    queue = fl_lock_queue(m, lock);
    must_queue = queue != NULL && queue->waiters != 0;
    if (!must_queue && fl_lock_admits(m, lock, command->mode)) {
        if (command->mode == FL_MODE_COUNTED)
            fl_name_need_queue(m, handle)->limit = command->limit;
        claim = fl_claim_hold(m, session, command->request_id, handle, command->mode);
        fl_claim_at(m, claim)->call_id = command->call_id;
        fl_machine_emit_claim(m, FL_EFF_GRANT, claim, FL_CAUSE_NONE);
        fl_lock_close_for(m, handle, command->min_hold_ms);
        answer_claim(m, command, claim, 0);
        return;
    }
    if (command->wait_ms == 0) {
        refuse(m, session, command, FL_ANS_HELD, handle);
        return;
    }
    fl_name_need_queue(m, handle)->limit = command->limit;
    claim = fl_claim_wait(m, session, command->request_id, handle, command->mode,
                          m->now_ms + command->wait_ms);
    fl_claim_at(m, claim)->call_id = command->call_id;
    fl_claim_at(m, claim)->due->min_hold_ms = command->min_hold_ms;
    fl_machine_emit_claim(m, FL_EFF_ENQUEUE, claim, FL_CAUSE_NONE);
    answer_claim(m, command, claim, fl_lock_queue(m, lock)->n_waiters - 1);
}

static void apply_acquire(struct fl_machine *m, const struct fl_command *command)
{
    struct session *session = fl_session_find(m, command->session);
    const struct finished *finished;
    fl_handle claim;

    if (session == NULL) {
        answer(m, command, FL_ANS_SESSION_NOT_FOUND);
        return;
    }
    finished = fl_session_finished(session, command->request_id, command->call_id);
    claim = fl_claim_find(m, session, command->request_id);
    if (finished != NULL)
        answer_finished(m, command, finished);
    else if (claim != 0)
        answer_repeated(m, command, claim);
    else
        acquire_new(m, session, command);
}

/* --- Release, cancel --- */

static void end_hold(struct fl_machine *m, fl_handle claim, enum fl_cause cause,
                     const struct fl_command *command)
{
    struct fl_effect effect = {.type = FL_EFF_HOLD_END, .cause = cause};

    fill_claim(m, fl_claim_at(m, claim), &effect);
    effect.actor = command->actor;
    effect.reason = command->reason;
    fl_machine_emit(m, &effect);
    fl_claim_end(m, claim, FL_ANS_ENDED, cause);
}

/* Finds the session's live hold with that token; `session` NULL: of any session. */
static fl_handle find_hold(const struct fl_machine *m, fl_handle lock_handle, fl_token token,
                           const struct session *session)
{
    const struct lock *lock = fl_lock_at(m, lock_handle);
    bool is_exclusive = fl_lock_mode(m, lock) == FL_MODE_EXCLUSIVE;
    fl_handle handle = is_exclusive ? lock->holders : fl_claim_by_token(m, token);
    const struct claim *claim = handle != 0 ? fl_claim_at(m, handle) : NULL;

    if (claim == NULL || claim->lock != lock_handle || fl_claim_is_dead(m, claim) ||
        (session != NULL && fl_claim_session(m, claim) != session))
        return 0;
    return claim->token == token ? handle : 0;
}

/* The token of the name's newest live holder. 0: no holder, or all that were checked are dead. */
static fl_token current_token(const struct fl_machine *m, fl_handle lock_handle)
{
    fl_handle head = lock_handle != 0 ? fl_lock_at(m, lock_handle)->holders : 0, at = head;

    for (uint32_t scans = m->holder_scan_max; head != 0 && scans != 0; scans--) {
        const struct claim *claim;

        at = fl_claim_at(m, at)->lock_prev; /* `prev` of the oldest is the newest */
        claim = fl_claim_at(m, at);
        if (!fl_claim_is_dead(m, claim))
            return claim->token;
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
            finished->name_hash == name_hash)
            return true;
    }
    return false;
}

static void apply_release(struct fl_machine *m, const struct fl_command *command)
{
    const struct session *session = fl_session_find(m, command->session);
    fl_handle lock = fl_name_find(m, command->name), hold;

    if (session == NULL) {
        answer(m, command, FL_ANS_SESSION_NOT_FOUND);
        return;
    }
    hold = lock != 0 ? find_hold(m, lock, command->token, session) : 0;
    if (hold != 0) {
        end_hold(m, hold, FL_CAUSE_RELEASED, command);
        answer(m, command, FL_ANS_OK);
        fl_lock_grant_waiters(m, lock);
    } else if (was_released(session, command)) {
        answer(m, command, FL_ANS_OK);
    } else {
        answer_token(m, command, FL_ANS_STALE_TOKEN, current_token(m, lock));
    }
}

static void apply_force_release(struct fl_machine *m, const struct fl_command *command)
{
    fl_handle lock = fl_name_find(m, command->name);
    fl_handle hold = lock != 0 ? find_hold(m, lock, command->token, NULL) : 0;

    if (hold == 0) {
        answer_token(m, command, FL_ANS_STALE_TOKEN, current_token(m, lock));
        return;
    }
    end_hold(m, hold, FL_CAUSE_FORCED, command);
    answer(m, command, FL_ANS_OK);
    fl_lock_grant_waiters(m, lock);
}

static void cancel_claim(struct fl_machine *m, const struct fl_command *command, fl_handle handle)
{
    const struct claim *claim = fl_claim_at(m, handle);
    fl_handle lock = claim->lock;

    if (!claim->is_wait && !command->abandon) {
        answer_claim(m, command, handle, 0); /* already granted: the grant stays */
        return;
    }
    if (claim->is_wait) {
        fl_machine_emit_claim(m, FL_EFF_WAIT_END, handle, FL_CAUSE_CANCELLED);
        fl_claim_end(m, handle, FL_ANS_CANCELLED, FL_CAUSE_CANCELLED);
    } else {
        end_hold(m, handle, FL_CAUSE_ABANDONED, command);
    }
    answer(m, command, FL_ANS_CANCELLED);
    fl_lock_grant_waiters(m, lock);
}

/* Remembers the cancelled call, so that copies of it that arrive later are refused. */
static void apply_cancel(struct fl_machine *m, const struct fl_command *command)
{
    struct session *session = fl_session_find(m, command->session);
    struct finished over = {
        .request_id = command->request_id, .answer = FL_ANS_CANCELLED, .call_id = command->call_id};
    fl_handle claim;

    if (session == NULL) {
        answer(m, command, FL_ANS_SESSION_NOT_FOUND);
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
    answer(m, command, FL_ANS_NOT_WAITING);
}

/* --- Sessions --- */

static void apply_open(struct fl_machine *m, const struct fl_command *command)
{
    struct session *session = fl_session_find(m, command->session);
    struct fl_effect effect = {.type = FL_EFF_SESSION_OPEN, .session = command->session};

    if (session != NULL) {
        bool is_same = session->ttl_ms == command->ttl_ms &&
                       session->lock_delay_ms == command->lock_delay_ms &&
                       fl_str_equal(fl_session_client(session), command->client) &&
                       fl_str_equal(fl_session_owner(session), command->owner);

        answer(m, command, is_same ? FL_ANS_OK : FL_ANS_SESSION_EXISTS);
        return;
    }
    session = fl_session_add(m, command->session, command->client, command->owner);
    session->ttl_ms = command->ttl_ms;
    fl_machine__note_ttl(m, command->ttl_ms);
    session->lock_delay_ms = command->lock_delay_ms;
    session->opened_ms = m->now_ms;
    fl_machine_emit(m, &effect);
    answer(m, command, FL_ANS_OK);
}

static void end_session(struct fl_machine *m, const struct fl_command *command, enum fl_cause cause)
{
    struct session *session = fl_session_find(m, command->session);
    struct fl_effect effect = {
        .type = FL_EFF_SESSION_END,
        .cause = cause,
        .session = command->session,
        .actor = command->actor,
        .reason = command->reason,
    };

    if (session == NULL) {
        answer(m, command, FL_ANS_SESSION_NOT_FOUND);
        return;
    }
    fl_machine_emit(m, &effect);
    answer(m, command, FL_ANS_OK);
    fl_session_end(m, session, cause);
    fl_sessions_reap(m);
}

static void apply_note_silence(struct fl_machine *m, const struct fl_command *command)
{
    struct session *session = fl_session_find(m, command->session);

    if (session != NULL)
        session->silence_ms = command->silence_ms;
    answer(m, command, session != NULL ? FL_ANS_OK : FL_ANS_SESSION_NOT_FOUND);
}

/* --- Rules --- */

/* New rules apply to all later grants. Locks that are held stay held; waiters are checked when
 * their turn comes. */
static void apply_set_rules(struct fl_machine *m, const struct fl_command *command)
{
    struct fl_rules *rules = NULL;
    int r = fl_rules_new(command->serial, command->rules, &rules);

    if (r == FL_OK)
        r = fl_rules_compare(m->rules, rules);
    if (r > 0) {
        struct fl_rules *old = m->rules;

        m->rules = rules;
        rules = old;
    }
    fl_rules_free(rules);
    answer(m, command, r < 0 ? FL_ANS_OLD_RULES : FL_ANS_OK);
}

static void apply_command(struct fl_machine *m, uint64_t term, const struct fl_command *command)
{
    switch (command->type) {
    case FL_CMD_OPEN_SESSION:
        apply_open(m, command);
        break;
    case FL_CMD_CLOSE_SESSION:
        end_session(m, command, FL_CAUSE_CLOSED);
        break;
    case FL_CMD_EXPIRE_SESSION:
        /* T4: the leader that decided it must still lead; terms of entries never decrease. */
        if (command->term != term)
            answer(m, command, FL_ANS_STALE_TERM);
        else
            end_session(m, command, FL_CAUSE_EXPIRED);
        break;
    case FL_CMD_END_SESSION:
        end_session(m, command, FL_CAUSE_ENDED);
        break;
    case FL_CMD_NOTE_SILENCE:
        apply_note_silence(m, command);
        break;
    case FL_CMD_ACQUIRE:
        apply_acquire(m, command);
        break;
    case FL_CMD_RELEASE:
        apply_release(m, command);
        break;
    case FL_CMD_CANCEL:
        apply_cancel(m, command);
        break;
    case FL_CMD_FORCE_RELEASE:
        apply_force_release(m, command);
        break;
    case FL_CMD_RAISE_TOKEN:
        if (command->token > m->token)
            m->token = command->token;
        answer(m, command, FL_ANS_OK);
        break;
    case FL_CMD_SET_RULES:
        apply_set_rules(m, command);
        break;
    case FL_CMD_SET_PLACEMENT:
        answer(m, command, fl_machine__set_placement(m, command));
        break;
    }
}

/* --- What is due --- */

static void end_wait_in_time(struct fl_machine *m, fl_handle handle)
{
    const struct claim *claim = fl_claim_at(m, handle);
    const struct session *session = fl_claim_session(m, claim);
    fl_handle lock = claim->lock;
    /* A dead session's waits end with the cause of its death, even if they are removed later. */
    enum fl_cause cause = session->is_dead ? (enum fl_cause)session->cause : FL_CAUSE_TIMED_OUT;

    fl_machine_emit_claim(m, FL_EFF_WAIT_END, handle, cause);
    fl_claim_end(m, handle, FL_ANS_TIMED_OUT, cause);
    fl_lock_grant_waiters(m, lock); /* waiters after it may be grantable now */
}

static void do_due(struct fl_machine *m)
{
    const struct fl_heap_node *first;

    while (m->work_left != 0 && (first = fl_heap_first(&m->due)) != NULL &&
           first->key <= m->now_ms) {
        struct due *due = FL_CONTAINER_OF(first, struct due, node);

        m->work_left--;
        if (due->is_closing)
            fl_lock_open(m, due->owner);
        else
            end_wait_in_time(m, due->owner);
    }
}

/* --- Apply --- */

int fl_machine_apply(struct fl_machine *m, uint64_t index, uint64_t term, const void *data,
                     size_t len, fl_machine_sink sink, void *ctx)
{
    struct fl_batch batch;
    uint64_t before_ms = m->now_ms;
    int r;

    FL_REQUIRE(index > m->index);
    r = fl_batch_decode(data, len, &batch);
    if (r == FL_E_VERSION)
        return r;
    m->index = index;
    if (r < 0)
        return r;
    if (m->level == 1 && batch.level > 1) /* as in a replica that has just loaded a snapshot */
        m->longest_ttl_ms = fl_machine__longest_live_ttl_ms(m);
    if (batch.level > m->level)
        m->level = batch.level;
    if (batch.now_ms > m->now_ms)
        m->now_ms = batch.now_ms;
    m->sink = sink;
    m->sink_ctx = ctx;
    m->sub = 0;
    m->work_left = m->work_per_entry;
    m->command = -1;
    do_due(m);
    fl_sessions_reap(m);
    for (size_t i = 0; i < batch.n; i++) {
        m->command = (int32_t)i;
        apply_command(m, term, &batch.commands[i]);
    }
    m->sink = NULL;
    fl_machine_update_digest(m, m->now_ms - before_ms);
    fl_batch_deinit(&batch);
    return FL_OK;
}

bool fl_machine_has_backlog(const struct fl_machine *m)
{
    const struct fl_heap_node *first = fl_heap_first(&m->due);

    return !fl_list_is_empty(&m->dead) || (first != NULL && first->key <= m->now_ms);
}

uint64_t fl_machine_next_due(const struct fl_machine *m)
{
    const struct fl_heap_node *first = fl_heap_first(&m->due);

    return first != NULL ? first->key : UINT64_MAX;
}

uint64_t fl_machine_index(const struct fl_machine *m)
{
    return m->index;
}

uint64_t fl_machine_now_ms(const struct fl_machine *m)
{
    return m->now_ms;
}

fl_token fl_machine_token(const struct fl_machine *m)
{
    return m->token;
}

uint16_t fl_machine_level(const struct fl_machine *m)
{
    return m->level;
}

const struct fl_rules *fl_machine_rules(const struct fl_machine *m)
{
    return m->rules;
}

uint64_t fl_machine_digest(const struct fl_machine *m)
{
    return m->digest;
}

/* --- Life --- */

struct fl_machine *fl_machine_new(const uint64_t hash_key[2])
{
    struct fl_machine *m = fl_xcalloc(1, sizeof *m);

    m->hash_key = (struct fl_hash_key){hash_key[0], hash_key[1]};
    m->work_per_entry = FL_MACHINE_WORK_PER_ENTRY;
    m->holder_scan_max = FL_MACHINE_HOLDER_SCAN_MAX;
    m->command = -1;
    m->level = 1;
    m->placed.self = -1;
    fl_list_init(&m->live);
    fl_list_init(&m->dead);
    fl_names_init(m);
    fl_claims_init(m);
    return m;
}

void fl_machine_free(struct fl_machine *m)
{
    if (m == NULL)
        return;
    fl_claims_deinit(m);
    fl_names_deinit(m);
    fl_sessions_deinit(m);
    fl_rules_free(m->rules);
    free(m->placed.table);
    fl_buf_deinit(&m->placed.text);
    free(m);
}

void fl_machine__set_work(struct fl_machine *m, uint32_t work_per_entry, uint32_t holder_scan_max)
{
    m->work_per_entry = work_per_entry;
    m->holder_scan_max = holder_scan_max;
}

void fl_machine_stats(const struct fl_machine *m, struct fl_machine_stats *ret_stats)
{
    size_t memory = sizeof *m + m->other_memory + fl_slab_memory(&m->locks) +
                    fl_slab_memory(&m->claims) + fl_slab_memory(&m->queues) +
                    fl_handle_set_memory(&m->by_name) + fl_handle_set_memory(&m->by_request) +
                    fl_handle_set_memory(&m->by_token) + fl_order_memory(&m->order) +
                    m->due.capacity * sizeof(void *) + m->sessions_capacity * 12 +
                    m->by_session.capacity * sizeof(struct fl_map_slot);

    for (size_t i = 0; i < TEXT_CLASSES; i++)
        memory += fl_slab_memory(&m->texts[i]);
    *ret_stats = (struct fl_machine_stats){
        .sessions = m->n_sessions,
        .names = fl_handle_set_len(&m->by_name),
        .holds = m->n_holds,
        .waits = m->n_waits,
        .grants = m->grants,
        .memory = memory,
    };
}
