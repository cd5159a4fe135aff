/* Builds the effects of the machine, and sends them to its sink. */
#include "core/internal.h"

void fl_machine_emit(struct fl_machine *m, struct fl_effect *effect)
{
    effect->index = m->index;
    effect->sub = m->sub++;
    effect->command = m->command;
    if (m->sink != NULL)
        m->sink(m->sink_ctx, effect);
}

void fl_effect_fill(const struct fl_machine *m, fl_handle handle, struct fl_effect *effect)
{
    const struct claim *claim = fl_claim_at(m, handle);
    const struct session *session = fl_claim_session(m, claim);
    const struct lock *lock = fl_lock_at(m, claim->lock);
    const struct lock_queue *queue = fl_lock_queue(m, lock);

    effect->session = session->id;
    effect->client = fl_session_client(session);
    effect->owner = fl_session_owner(session);
    effect->ttl_ms = session->ttl_ms;
    effect->session_holds = session->n_holds;
    effect->opened_ms = session->opened_ms;
    effect->request_id = claim->request_id;
    effect->name = fl_name_of(m, lock);
    effect->token = fl_claim_token(m, handle);
    effect->mode = (enum fl_mode)claim->mode;
    effect->limit = fl_claim_limit(m, handle);
    effect->take = claim->mode == FL_MODE_COUNTED ? fl_claim_permits(m, handle) : 0;
    effect->deadline_ms = claim->is_wait ? claim->due->node.key : 0;
    effect->waiters = queue != NULL ? queue->n_waiters : 0;
    effect->for_ms = m->now_ms > claim->since_ms ? m->now_ms - claim->since_ms : 0;
    effect->is_lease = session->is_lease;
    effect->is_stand_in = claim->is_stand_in;
    if (claim->has_extra)
        effect->value = fl_extra_value(fl_extra(m, handle));
}

void fl_machine_emit_claim(struct fl_machine *m, enum fl_effect_type type, fl_handle claim,
                           enum fl_cause cause)
{
    struct fl_effect effect = {.type = type, .cause = cause};

    fl_effect_fill(m, claim, &effect);
    /* Do not count this wait. It is still in the queue only because the effect needs its
     * name. */
    if (type == FL_EFF_WAIT_END)
        effect.waiters--;
    fl_machine_emit(m, &effect);
}

/* Returns the holder to report to a client. Returns 0 if there is none, or if all the holders that
 * it checks belong to dead sessions and are only waiting to be removed. */
static fl_handle oldest_live_holder(const struct fl_machine *m, const struct lock *lock)
{
    fl_handle at = lock->holders;

    for (uint32_t scans = m->holder_scan_max; at != 0 && scans != 0; scans--) {
        if (!fl_claim_is_dead(m, fl_claim_at(m, at)))
            return at;
        at = fl_ring_next(m, IN_LOCK, lock->holders, at);
    }
    return 0;
}

void fl_effect_fill_refusal(const struct fl_machine *m, const struct plan *plan,
                            struct fl_effect *effect)
{
    const struct lock_queue *queue;
    const struct lock *lock;
    fl_handle holder;

    effect->name = plan->parts[plan->stop].name;
    effect->other_name = plan->parts[0].name;
    if (plan->locks[plan->stop] == 0 || effect->answer == FL_ANS_DENIED)
        return;
    lock = fl_lock_at(m, plan->locks[plan->stop]);
    queue = fl_lock_queue(m, lock);
    holder = oldest_live_holder(m, lock);
    effect->limit = queue != NULL ? fl_limit_in_force(m, queue) : 0;
    effect->waiters = queue != NULL ? queue->n_waiters : 0;
    if (holder != 0 || (queue != NULL && queue->n_blocks != 0))
        effect->mode = fl_lock_mode(m, lock);
    if (holder != 0) {
        effect->holder_client = fl_session_client(fl_claim_session(m, fl_claim_at(m, holder)));
        effect->holder_token = fl_claim_token(m, holder);
        effect->holder_since_ms = fl_claim_at(m, holder)->since_ms;
    }
}

void fl_machine__send_away(struct fl_machine *m, fl_handle claim, enum fl_answer why,
                           const struct plan *plan)
{
    struct fl_effect effect = {.type = FL_EFF_WAIT_END, .cause = FL_CAUSE_CANCELLED, .answer = why};

    if (why == FL_ANS_SUPERSEDED)
        effect.cause = FL_CAUSE_SUPERSEDED;
    else if (why == FL_ANS_DENIED)
        effect.cause = FL_CAUSE_DENIED;
    fl_effect_fill(m, claim, &effect);
    effect.waiters--;
    if (plan != NULL)
        fl_effect_fill_refusal(m, plan, &effect);
    fl_machine_emit(m, &effect);
    fl_claim_end(m, claim, why, effect.cause);
}

void fl_machine_emit_grant(struct fl_machine *m, fl_handle claim, uint64_t waited_ms)
{
    struct fl_effect effect = {.type = FL_EFF_GRANT};

    fl_effect_fill(m, claim, &effect);
    effect.for_ms = waited_ms;
    fl_machine_emit(m, &effect);
}

void fl_machine_answer_token(struct fl_machine *m, const struct fl_command *command,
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

void fl_machine_answer(struct fl_machine *m, const struct fl_command *command, enum fl_answer what)
{
    fl_machine_answer_token(m, command, what, 0);
}

void fl_machine_answer_claim(struct fl_machine *m, fl_handle claim, uint32_t position)
{
    struct fl_effect effect = {.type = FL_EFF_ANSWER, .position = position};

    fl_effect_fill(m, claim, &effect);
    effect.answer = fl_claim_at(m, claim)->is_wait ? FL_ANS_QUEUED : FL_ANS_GRANTED;
    fl_machine_emit(m, &effect);
}
