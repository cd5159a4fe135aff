/* A set is a request for several names. A set takes its names in byte order, so sets cannot
 * deadlock with each other. While it waits, it is one claim in the queue of its first busy name,
 * and has reserved the names before that one.
 *
 * A granted set is one hold per name, side by side in the session's list. Each hold draws a number
 * from the token counter, by which it is ordered and indexed like any other hold. The last of these
 * numbers is the set's token. */
#include "core/internal.h"

#include <stdlib.h>

static void read_plan(const struct fl_machine *m, fl_handle wait, struct plan *plan)
{
    struct fl_str reached = fl_name_of(m, fl_lock_at(m, fl_claim_at(m, wait)->lock));
    struct fl_str parts = fl_extra_parts(fl_extra(m, wait));

    *plan = (struct plan){.waits_for_self = fl_extra(m, wait)->waits_for_self};
    for (; plan->n < FL_TERMS_PARTS_MAX && fl_part_next(&parts, &plan->parts[plan->n]); plan->n++)
        plan->first += fl_str_compare(plan->parts[plan->n].name, reached) < 0;
}

fl_handle fl_set_grant(struct fl_machine *m, const struct plan *plan, const struct grant *grant)
{
    fl_token token = m->token + plan->n;
    fl_handle first = 0;

    for (unsigned i = 0; i < plan->n; i++) {
        fl_handle hold = fl_claim_hold(m, grant->session, grant->request_id,
                                       fl_plan_lock(m, plan, i), plan->parts[i].mode);

        fl_claim_set_call(m, fl_claim_at(m, hold), grant->call_id);
        if (grant->terms_hash != 0)
            fl_extra_add(m, hold, grant->value, FL_STR(""))->terms_hash = grant->terms_hash;
        if (plan->n > 1)
            fl_claim_join_set(m, hold, token, i != 0);
        fl_lock_begin_hold(m, hold, plan->parts[i], grant->min_hold_ms);
        if (i == 0)
            first = hold;
    }
    for (fl_handle hold = first; hold != 0; hold = fl_claim_follower(m, hold))
        fl_machine_emit_grant(m, hold, grant->waited_ms);
    return first;
}

void fl_set_reserve(struct fl_machine *m, const struct plan *plan, fl_handle wait)
{
    struct extra *extra = fl_extra__find(m, wait);

    for (unsigned i = plan->first; i < plan->stop; i++) {
        struct block *block =
            fl_block_new(m, fl_plan_lock(m, plan, i), FL_BLOCK_RESERVED, plan->parts[i].mode);

        block->wait = wait;
        block->permits = fl_permits_reserve(m, fl_name_need_queue(m, block->lock),
                                            fl_part_permits(plan->parts[i]), plan->parts[i].limit);
        fl_list_append(&extra->reserved, &block->in_owner);
    }
    fl_usage_count_set(m, wait, 1);
}

static void complete(struct fl_machine *m, const struct plan *plan, fl_handle wait)
{
    const struct claim *claim = fl_claim_at(m, wait);
    /* Keep the extra until the grant is done, because the plan's names point into it. */
    struct extra *extra = fl_extra_take(m, wait);
    struct grant grant = {
        .session = fl_claim_session(m, claim),
        .request_id = claim->request_id,
        .terms_hash = extra->terms_hash,
        .waited_ms = m->now_ms - claim->since_ms,
        .min_hold_ms = claim->due->min_hold_ms,
        .call_id = fl_claim_call(m, claim),
        .value = fl_extra_value(extra),
    };

    FL_LIST_EACH(at, &extra->reserved)
    {
        (void)fl_block_free(m, FL_CONTAINER_OF(at, struct block, in_owner));
    }
    fl_claim_drop(m, wait);
    (void)fl_set_grant(m, plan, &grant);
    free(extra);
}

void fl_set_advance(struct fl_machine *m, fl_handle wait)
{
    enum fl_answer what;
    struct plan plan;

    read_plan(m, wait, &plan);
    fl_machine_spend(m, plan.n - 1);
    what = fl_plan_check(m, fl_claim_session(m, fl_claim_at(m, wait)), &plan, wait);
    if (what != FL_ANS_OK) {
        fl_machine__send_away(m, wait, what, &plan);
        return;
    }
    fl_usage_count_set(m, wait, -1);
    if (plan.stop == plan.n) {
        complete(m, &plan, wait);
        return;
    }
    fl_claim_requeue(m, wait, fl_plan_lock(m, &plan, plan.stop), plan.parts[plan.stop]);
    fl_extra__find(m, wait)->permits.n = fl_part_permits(plan.parts[plan.stop]);
    fl_set_reserve(m, &plan, wait);
    fl_machine_emit_claim(m, FL_EFF_ENQUEUE, wait, FL_CAUSE_NONE);
}

void fl_set_give_up(struct fl_machine *m, fl_handle wait)
{
    const struct extra *extra = fl_extra__find(m, wait);

    fl_usage_count_set(m, wait, -1);
    FL_LIST_EACH(at, &extra->reserved)
    {
        fl_machine_spend(m, 1);
        fl_lock_wake(m, fl_block_free(m, FL_CONTAINER_OF(at, struct block, in_owner)));
    }
}

/* The set's token is the number of its last hold. An operator may have released that hold, so the
 * search also tries the numbers before it. */
fl_handle fl_set_find(const struct fl_machine *m, fl_token token)
{
    for (unsigned back = 0; m->extras.len != 0 && back < FL_TERMS_PARTS_MAX; back++) {
        fl_handle hold = fl_claim_by_token(m, token - back);
        const struct claim *claim;

        if (hold == 0)
            continue;
        claim = fl_claim_at(m, hold);
        if (!fl_claim_is_of_set(m, hold) || fl_claim_token(m, hold) != token ||
            fl_claim_is_dead(m, claim))
            return 0;
        return fl_claim_find(m, fl_claim_session(m, claim), claim->request_id);
    }
    return 0;
}

static struct fl_part part_of_block(const struct fl_machine *m, const struct block *block)
{
    return (struct fl_part){fl_name_of(m, fl_lock_at(m, block->lock)), block->mode,
                            block->permits.limit, block->permits.n};
}

static bool is_same_part(struct fl_part a, struct fl_part b)
{
    return fl_str_equal(a.name, b.name) && a.mode == b.mode && a.limit == b.limit &&
           fl_part_permits(a) == fl_part_permits(b);
}

static bool wait_is_in_order(const struct fl_machine *m, fl_handle wait)
{
    const struct extra *extra = fl_extra__find(m, wait);
    struct plan plan;
    unsigned n = 0;

    read_plan(m, wait, &plan);
    for (unsigned i = 1; i < plan.n; i++)
        if (fl_str_compare(plan.parts[i - 1].name, plan.parts[i].name) >= 0)
            return false;
    FL_LIST_EACH(at, &extra->reserved)
    {
        const struct block *block = FL_CONTAINER_OF(at, struct block, in_owner);

        if (n == plan.first || block->wait != wait ||
            !is_same_part(part_of_block(m, block), plan.parts[n]))
            return false;
        n++;
    }
    return n == plan.first && n < plan.n && is_same_part(fl_claim_part(m, wait), plan.parts[n]);
}

bool fl_set_is_in_order(const struct fl_machine *m, fl_handle handle)
{
    const struct claim *claim = fl_claim_at(m, handle);
    const struct claim *before = fl_claim_at(m, claim->session_prev);
    const struct extra *extra = fl_extra__find(m, handle);

    if (claim->is_wait)
        return wait_is_in_order(m, handle);
    if (extra->set_token > m->token || extra->set_token - claim->token >= FL_TERMS_PARTS_MAX)
        return false;
    return !extra->is_follower ||
           (before->token < claim->token && before->request_id == claim->request_id &&
            fl_claim_token(m, claim->session_prev) == extra->set_token &&
            fl_str_compare(fl_name_of(m, fl_lock_at(m, before->lock)),
                           fl_name_of(m, fl_lock_at(m, claim->lock))) < 0);
}

static void end_if_split(struct fl_machine *m, fl_handle wait)
{
    fl_handle lock = fl_claim_at(m, wait)->lock;
    struct plan plan;

    read_plan(m, wait, &plan);
    if (!fl_plan_is_split(m, &plan))
        return;
    fl_machine__send_away(m, wait, FL_ANS_SET_SPLIT, &plan);
    fl_lock_wake(m, lock);
}

void fl_sets_end_split(struct fl_machine *m)
{
    FL_LIST_EACH(at, &m->live)
    {
        const struct session *session = FL_CONTAINER_OF(at, struct session, in_list);

        for (fl_handle wait = session->waits, next; wait != 0 && session->n_promised != 0;
             wait = next) {
            next = fl_claim_next(m, wait);
            if (fl_claim_is_of_set(m, wait))
                end_if_split(m, wait);
        }
    }
}

static bool will_be_split(const struct fl_placement *table, const struct plan *plan)
{
    for (unsigned i = 1; fl_placement_is_moving(table) && i < plan->n; i++)
        if (fl_placement_home(&table->next, plan->parts[i].name) !=
            fl_placement_home(&table->next, plan->parts[0].name))
            return true;
    return false;
}

static size_t idle_names(const struct fl_machine *m, fl_handle wait, struct fl_str *ret_names,
                         size_t max)
{
    struct plan plan;
    size_t n = 0;

    read_plan(m, wait, &plan);
    if (will_be_split(m->placed.table, &plan))
        return 0;
    for (unsigned i = plan.first + 1; i < plan.n && n < max; i++) {
        struct fl_str name = plan.parts[i].name;

        if (fl_name_find(m, name) == 0 &&
            (fl_machine_would_leave(m, name) || fl_placement_has_stayed(m->placed.table, name)))
            ret_names[n++] = name;
    }
    return n;
}

size_t fl_sets_idle_names(const struct fl_machine *m, struct fl_str *ret_names, size_t max)
{
    size_t n = 0;

    FL_LIST_EACH(at, &m->live)
    {
        const struct session *session = FL_CONTAINER_OF(at, struct session, in_list);

        for (fl_handle wait = session->waits; wait != 0 && session->n_promised != 0 && n < max;
             wait = fl_claim_next(m, wait))
            if (fl_claim_is_of_set(m, wait))
                n += idle_names(m, wait, ret_names + n, max - n);
    }
    return n;
}
