/* Leases: sessions with one request, and a deadline in log time instead of heartbeats. When its
 * request has ended, a lease rests for a while, hidden from queries, to answer late retries. */
#include "core/internal.h"

/* For a lease that has never held or waited: only late copies of one call must be recognised. */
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
    set_due(m, lease, deadline_after(m, lease->ttl_ms));
    /* A backup cannot know later grants and extensions, only their limit. */
    m->has_granted_lease = true;
    fl_machine__note_ttl(m, lease->ttl_ms > m->lease_max_ms ? lease->ttl_ms : m->lease_max_ms);
}

void fl_lease_rest(struct fl_machine *m, struct session *lease, uint64_t from_ms)
{
    set_due(m, lease, from_ms + FL_LEASE_REMEMBERED_MS);
}

void fl_lease_due(struct fl_machine *m, struct session *lease)
{
    fl_due_free(m, lease->due);
    lease->due = NULL;
    if (lease->holds != 0) {
        fl_machine_spend(m, lease->n_holds - 1);
        (void)fl_lease_end(m, lease, FL_CAUSE_EXPIRED, NULL);
    } else if (lease->waits == 0) {
        fl_session_end(m, lease, FL_CAUSE_EXPIRED);
    }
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
    for (fl_handle at = lease->holds != 0 ? lease->holds : lease->waits; at != 0;
         at = fl_claim_next(m, at))
        if (fl_claim_at(m, at)->request_id != FL_LEASE_REQUEST_ID)
            return false;
    return lease->due != NULL || lease->waits != 0 || lease->is_dead;
}

/* The work limit may delay the end of a lease that has run out. */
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
        /* Its holder knows of the grant now, so the end of an earlier call must not withdraw it. */
        fl_claim_add_call(m, fl_claim_at(m, lease->holds), 0);
        fl_machine_answer_claim(m, lease->holds, 0);
    }
}

/* A forgotten ID can be used again. Its former holder must not end the new lease. */
static bool is_later_lease(const struct fl_machine *m, const struct session *lease, fl_token token)
{
    fl_handle claim = lease->holds != 0 ? lease->holds : lease->waits;

    return token != 0 && claim != 0 && fl_claim_token(m, claim) != token;
}

static bool release(struct fl_machine *m, struct session *lease, const struct fl_command *command)
{
    const struct finished *finished = fl_session_finished(lease, FL_LEASE_REQUEST_ID, 0);
    bool was_lost = lease->holds != 0 && fl_claim_is_broken(m, lease->holds);

    if (fl_lease_end(m, lease, FL_CAUSE_RELEASED, command))
        return !was_lost;
    if (finished != NULL)
        return finished->was_released && (command->token == 0 || command->token == finished->token);
    /* The release may have overtaken its acquire. */
    fl_session_remember(
        m, lease, &(struct finished){.request_id = FL_LEASE_REQUEST_ID, .answer = FL_ANS_ENDED});
    fl_lease_rest(m, lease, m->now_ms);
    return false;
}

void fl_machine__release_lease(struct fl_machine *m, const struct fl_command *command)
{
    struct session *lease = fl_session_find(m, command->session);
    bool is_released;

    if (lease == NULL)
        lease = lease_new(m, command);
    is_released = may_use(lease, command) && !is_later_lease(m, lease, command->token) &&
                  release(m, lease, command);
    fl_machine_answer(m, command, is_released ? FL_ANS_OK : FL_ANS_LEASE_NOT_FOUND);
}
