#include "core/machine.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "core/internal.h"

/* --- Sessions --- */

static void apply_open(struct fl_machine *m, const struct fl_command *command)
{
    struct session *session = fl_session_find(m, command->session);
    struct fl_effect effect = {.type = FL_EFF_SESSION_OPEN, .session = command->session};

    if (session != NULL) {
        bool is_same = !session->is_lease && session->ttl_ms == command->ttl_ms &&
                       session->lock_delay_ms == command->lock_delay_ms &&
                       fl_str_equal(fl_session_client(session), command->client) &&
                       fl_str_equal(fl_session_owner(session), command->owner);

        fl_machine_answer(m, command, is_same ? FL_ANS_OK : FL_ANS_SESSION_EXISTS);
        return;
    }
    session = fl_session_add(m, command->session, command->client, command->owner, false);
    session->ttl_ms = command->ttl_ms;
    fl_machine__note_session(m, command->ttl_ms);
    session->lock_delay_ms = command->lock_delay_ms;
    session->opened_ms = m->now_ms;
    fl_machine_emit(m, &effect);
    fl_machine_answer(m, command, FL_ANS_OK);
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
    bool has_ended = cause == FL_CAUSE_ENDED && fl_blocks_end(m, command->session);

    if (session == NULL || session->is_lease) {
        if (session != NULL && cause != FL_CAUSE_EXPIRED)
            has_ended |= fl_lease_end(m, session, cause, command);
        fl_machine_answer(m, command, has_ended ? FL_ANS_OK : FL_ANS_SESSION_NOT_FOUND);
        return;
    }
    fl_machine_emit(m, &effect);
    fl_machine_answer(m, command, FL_ANS_OK);
    fl_session_end(m, session, cause);
    fl_sessions_reap(m);
}

static void apply_note_silence(struct fl_machine *m, const struct fl_command *command)
{
    struct session *session = fl_session_find(m, command->session);

    if (session != NULL)
        session->silence_ms = command->silence_ms;
    fl_machine_answer(m, command, session != NULL ? FL_ANS_OK : FL_ANS_SESSION_NOT_FOUND);
}

static void apply_set_caller(struct fl_machine *m, const struct fl_command *command)
{
    struct session *session = fl_session_find(m, command->session);

    if (session != NULL && !session->is_lease && session->owner_len == 0)
        fl_session_set_caller(m, session, command->owner);
    fl_machine_answer(m, command, session != NULL ? FL_ANS_OK : FL_ANS_SESSION_NOT_FOUND);
}

/* --- Rules --- */

/* New rules apply to all later grants. Locks that are held stay held; waiters are checked when
 * their turn comes. */
static void apply_set_rules(struct fl_machine *m, const struct fl_command *command)
{
    struct fl_rules *rules = NULL;
    /* No file changes access once there is a document. */
    int r = m->access != NULL ? FL_E_STALE : fl_rules_new(command->serial, command->rules, &rules);

    if (r == FL_OK)
        r = m->level >= 3 && fl_rules_continue(m->rules, rules) ? 1
                                                                : fl_rules_compare(m->rules, rules);
    if (r > 0) {
        struct fl_rules *old = m->rules;

        m->rules = rules;
        rules = old;
    }
    fl_rules_free(rules);
    fl_machine_answer(m, command, r < 0 ? FL_ANS_OLD_RULES : FL_ANS_OK);
}

static void apply_set_access(struct fl_machine *m, const struct fl_command *command)
{
    struct fl_access_change *change = &m->access_change;

    if (command->replaces != fl_rules_serial(m->rules)) {
        fl_machine_answer(m, command, FL_ANS_OLD_RULES);
        return;
    }
    fl_access_free(m->access);
    fl_rules_free(m->rules);
    /* The decoder has read both in the same way. */
    FL_REQUIRE(fl_rules_new(command->serial, command->rules, &m->rules) == FL_OK);
    FL_REQUIRE(fl_access_new(m->rules, command->items, &m->access) == FL_OK);
    change->index = m->index;
    change->replaced = command->replaces;
    snprintf(change->author, sizeof change->author, "%.*s", FL_STR_ARGS(command->actor));
    snprintf(change->address, sizeof change->address, "%.*s", FL_STR_ARGS(command->reason));
    fl_machine_answer(m, command, FL_ANS_OK);
}

const struct fl_access *fl_machine_access(const struct fl_machine *m)
{
    return m->access;
}

const struct fl_access_change *fl_machine_access_change(const struct fl_machine *m)
{
    return &m->access_change;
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
            fl_machine_answer(m, command, FL_ANS_STALE_TERM);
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
        fl_machine__acquire(m, command);
        break;
    case FL_CMD_RELEASE:
        fl_machine__release(m, command);
        break;
    case FL_CMD_RELEASE_BY_TOKEN:
        fl_machine__release_by_token(m, command);
        break;
    case FL_CMD_CANCEL:
        fl_machine__cancel(m, command);
        break;
    case FL_CMD_FORCE_RELEASE:
        fl_machine__force_release(m, command);
        break;
    case FL_CMD_RAISE_TOKEN:
        if (command->token > m->token)
            m->token = command->token;
        fl_machine_answer(m, command, FL_ANS_OK);
        break;
    case FL_CMD_SET_ACCESS:
        apply_set_access(m, command);
        break;
    case FL_CMD_SET_RULES:
        apply_set_rules(m, command);
        break;
    case FL_CMD_SET_PLACEMENT:
        fl_machine_answer(m, command, fl_machine__set_placement(m, command));
        break;
    case FL_CMD_EXTEND_LEASE:
        fl_machine__extend_lease(m, command);
        break;
    case FL_CMD_RELEASE_LEASE:
    case FL_CMD_RETURN_LEASE:
        fl_machine__release_lease(m, command);
        break;
    case FL_CMD_WITHDRAW_LEASE:
        fl_machine__withdraw_lease(m, command);
        break;
    case FL_CMD_DETACH:
        fl_machine__detach_call(m, command);
        break;
    case FL_CMD_MARK_SESSION:
    case FL_CMD_MARK_WITH_PLACE:
    case FL_CMD_UNMARK_SESSION:
        fl_machine__mark(m, command);
        break;
    case FL_CMD_SET_REDIS:
        fl_machine__set_redis(m, command);
        break;
    case FL_CMD_SET_CALLER:
        apply_set_caller(m, command);
        break;
    case FL_CMD_SET_LEASE_MAX:
        m->lease_max_ms = command->terms.lease_ms;
        if (m->has_granted_lease)
            fl_machine__note_ttl(m, m->lease_max_ms);
        fl_machine_answer(m, command, FL_ANS_OK);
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
        switch (due->kind) {
        case DUE_WAIT:
            end_wait_in_time(m, due->owner);
            break;
        case DUE_CLOSING:
            fl_lock_open(m, due->owner);
            break;
        case DUE_BLOCK:
            fl_lock_grant_waiters(m, fl_block_free(m, fl_slab_at(&m->blocks, due->owner)));
            break;
        case DUE_LEASE:
            fl_lease_due(m, m->sessions[due->owner]);
            break;
        case DUE_DETACHED:
            fl_lease_withdraw(m, m->sessions[due->owner]);
            break;
        }
    }
    m->has_deferred = false;
}

static void do_deferred(struct fl_machine *m)
{
    if (m->has_deferred)
        do_due(m);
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
    if (m->level == 1 && batch.level > 1) { /* as in a replica that has just loaded a snapshot */
        m->longest_ttl_ms = fl_machine__longest_live_ttl_ms(m);
        fl_slots_assign(m);
    }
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
    do_deferred(m);
    for (size_t i = 0; i < batch.n; i++) {
        m->command = (int32_t)i;
        apply_command(m, term, &batch.commands[i]);
        do_deferred(m);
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

bool fl_machine_has_holds(const struct fl_machine *m)
{
    return m->n_holds != 0;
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
    m->lease_max_ms = FL_TERMS_LEASE_MS_MAX;
    fl_list_init(&m->slot_tables);
    fl_list_init(&m->limit_tables);
    fl_slab_init(&m->blocks, sizeof(struct block));
    fl_list_init(&m->owned_blocks);
    m->next_block = &m->owned_blocks;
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
    fl_extras_deinit(m);
    fl_blocks_deinit(m);
    fl_slots_deinit(m);
    fl_limits_deinit(m);
    fl_claims_deinit(m);
    fl_names_deinit(m);
    fl_sessions_deinit(m);
    fl_access_free(m->access);
    fl_rules_free(m->rules);
    free(m->placed.table);
    fl_buf_deinit(&m->placed.text);
    fl_buf_deinit(&m->fast.redis);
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
                    fl_slab_memory(&m->blocks) + fl_slab_memory(&m->calls) +
                    fl_handle_set_memory(&m->calls_by_claim) +
                    (m->by_session.capacity + m->extras.capacity + m->block_owners.capacity) *
                        sizeof(struct fl_map_slot);

    for (size_t i = 0; i < TEXT_CLASSES; i++)
        memory += fl_slab_memory(&m->texts[i]);
    *ret_stats = (struct fl_machine_stats){
        .sessions = m->n_sessions - m->n_leases,
        .names = fl_handle_set_len(&m->by_name),
        .holds = m->n_holds,
        .waits = m->n_waits,
        .lease_ids = m->n_leases,
        .blocks = m->blocks.used,
        .grants = m->grants,
        .memory = memory,
    };
}
