#include "core/internal.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"

static uint64_t hash_of_id(const struct fl_machine *m, struct fl_session_id id)
{
    uint64_t key[2] = {id.high, id.low};

    return fl_hash_siphash(m->hash_key, key, sizeof key);
}

static bool has_id(const void *value, const void *key)
{
    return fl_session_id_equal(((const struct session *)value)->id,
                               *(const struct fl_session_id *)key);
}

struct session *fl_session_find(const struct fl_machine *m, struct fl_session_id id)
{
    return fl_map_find(&m->by_session, hash_of_id(m, id), has_id, &id);
}

static uint32_t take_place(struct fl_machine *m)
{
    if (m->free_places != 0)
        return m->free_place[--m->free_places];
    if (m->n_places == m->sessions_capacity) {
        m->sessions_capacity = (uint32_t)fl_grow_capacity(m->sessions_capacity,
                                                          (size_t)m->n_places + 1, sizeof(void *));
        m->sessions = fl_xrealloc(m->sessions, m->sessions_capacity * sizeof *m->sessions);
        m->free_place = fl_xrealloc(m->free_place, m->sessions_capacity * sizeof *m->free_place);
    }
    return m->n_places++;
}

static size_t memory_of(const struct session *session)
{
    return sizeof *session + session->client_len + session->owner_len + session->caller_len + 48u +
           session->finished_capacity * sizeof *session->finished +
           session->further_capacity * sizeof *session->further;
}

struct session *fl_session_add(struct fl_machine *m, struct fl_session_id id, struct fl_str client,
                               struct fl_str owner, bool is_lease)
{
    struct session *session = fl_xcalloc(1, sizeof *session);

    FL_REQUIRE(client.len <= FL_CLIENT_MAX && owner.len <= FL_IDENTITY_MAX);
    session->id = id;
    session->is_lease = is_lease;
    session->client = fl_xalloc(client.len + owner.len);
    if (client.len != 0)
        memcpy(session->client, client.data, client.len);
    if (owner.len != 0)
        memcpy(session->client + client.len, owner.data, owner.len);
    session->client_len = (uint8_t)client.len;
    session->owner_len = (uint8_t)owner.len;
    session->place = take_place(m);
    fl_list_append(&m->live, &session->in_list);
    m->sessions[session->place] = session;
    m->n_sessions++;
    m->n_leases += is_lease;
    m->other_memory += memory_of(session);
    fl_map_insert(&m->by_session, hash_of_id(m, id), session);
    fl_usage_began(m, session);
    return session;
}

struct fl_str fl_session_client(const struct session *session)
{
    return (struct fl_str){session->client, session->client_len};
}

struct fl_str fl_session_owner(const struct session *session)
{
    return (struct fl_str){session->client + session->client_len, session->owner_len};
}

struct fl_str fl_session_caller(const struct session *session)
{
    return (struct fl_str){session->client + session->client_len,
                           (size_t)session->owner_len + session->caller_len};
}

void fl_session_set_caller(struct fl_machine *m, struct session *session, struct fl_str caller)
{
    FL_REQUIRE(session->owner_len == 0 && caller.len <= FL_IDENTITY_MAX);
    if (caller.len != 0) {
        session->client = fl_xrealloc(session->client, session->client_len + caller.len);
        memcpy(session->client + session->client_len, caller.data, caller.len);
    }
    m->other_memory = m->other_memory - session->caller_len + caller.len;
    session->caller_len = (uint8_t)caller.len;
}

bool fl_session_may_take(const struct fl_machine *m, const struct session *session,
                         struct fl_str name)
{
    return m->rules == NULL || (session->owner_len == 0 && m->level < 3) ||
           fl_rules_allow(m->rules, fl_session_caller(session), FL_RIGHT_ACQUIRE, name);
}

static void free_session(struct fl_machine *m, struct session *session)
{
    m->other_memory -= memory_of(session);
    m->sessions[session->place] = NULL;
    m->free_place[m->free_places++] = session->place;
    free(session->client);
    free(session->finished);
    free(session->further);
    free(session);
}

void fl_session_forget_if_done(struct fl_machine *m, struct session *session)
{
    if (!session->is_dead || session->holds != 0 || session->waits != 0)
        return;
    FL_ASSERT(session->n_holds == 0 && session->n_waits == 0);
    fl_list_remove(&session->in_list);
    free_session(m, session);
}

static void clear_due(struct fl_machine *m, struct due **due)
{
    if (*due != NULL)
        fl_due_free(m, *due);
    *due = NULL;
}

void fl_session_mark_dead(struct fl_machine *m, struct session *session, enum fl_cause cause)
{
    FL_ASSERT(!session->is_dead && m->n_sessions > 0);
    session->is_dead = true;
    session->cause = (uint8_t)cause;
    fl_map_remove(&m->by_session, hash_of_id(m, session->id), session);
    m->n_sessions--;
    m->n_leases -= session->is_lease;
    clear_due(m, &session->due);
    clear_due(m, &session->detached);
    fl_usage_ended(m, session);
    fl_list_remove(&session->in_list);
    fl_list_append(&m->dead, &session->in_list);
}

void fl_session_end(struct fl_machine *m, struct session *session, enum fl_cause cause)
{
    fl_session_mark_dead(m, session, cause);
    fl_session_forget_if_done(m, session);
}

/* Removes holds first: granting their locks also removes the dead waits in the same queues. */
static void reap_one(struct fl_machine *m, struct session *session)
{
    fl_handle claim = session->holds != 0 ? session->holds : session->waits;
    fl_handle lock = fl_claim_at(m, claim)->lock;

    FL_ASSERT(session->is_dead);
    if (session->holds != 0) {
        fl_lock_end_dead(m, claim);
    } else {
        fl_machine_emit_claim(m, FL_EFF_WAIT_END, claim, (enum fl_cause)session->cause);
        fl_claim_end(m, claim, FL_ANS_ENDED, (enum fl_cause)session->cause);
    }
    fl_lock_grant_waiters(m, lock);
}

void fl_sessions_reap(struct fl_machine *m)
{
    while (m->work_left != 0 && !fl_list_is_empty(&m->dead)) {
        m->work_left--;
        reap_one(m, FL_CONTAINER_OF(fl_list_first(&m->dead), struct session, in_list));
    }
}

/* --- Finished requests --- */

const struct finished *fl_session_finished_at(const struct session *session, uint32_t i)
{
    uint32_t first = session->n_finished == FL_REQUESTS_REMEMBERED ? session->finished_at : 0;

    return &session->finished[(first + i) % FL_REQUESTS_REMEMBERED];
}

const struct finished *fl_session_finished(const struct session *session, uint64_t request_id,
                                           fl_call_id call_id)
{
    if (request_id > session->finished_id_max) /* most clients count their requests */
        return NULL;
    /* Start with the newest: late retries are usually recent. */
    for (uint32_t i = session->n_finished; i-- > 0;) {
        const struct finished *finished = fl_session_finished_at(session, i);

        if (finished->request_id == request_id &&
            (finished->call_id == 0 || finished->call_id == call_id))
            return finished;
    }
    return NULL;
}

void fl_session_remember(struct fl_machine *m, struct session *session,
                         const struct finished *finished)
{
    FL_ASSERT(!session->is_dead);
    if (finished->request_id > session->finished_id_max)
        session->finished_id_max = finished->request_id;
    if (session->n_finished < FL_REQUESTS_REMEMBERED) {
        if (session->n_finished == session->finished_capacity) {
            uint32_t capacity =
                session->finished_capacity == 0 ? 1 : session->finished_capacity * 2;
            size_t added = (capacity - session->finished_capacity) * sizeof *session->finished;

            m->other_memory += added;
            fl_usage_charge(session, (int64_t)added);
            session->finished =
                fl_xrealloc(session->finished, capacity * sizeof *session->finished);
            session->finished_capacity = capacity;
        }
        session->finished[session->n_finished++] = *finished;
        return;
    }
    session->finished[session->finished_at] = *finished;
    session->finished_at = (session->finished_at + 1) % FL_REQUESTS_REMEMBERED;
}

/* --- Further calls for a request --- */

bool fl_session_add_call(struct fl_machine *m, struct session *session, uint64_t request_id,
                         fl_call_id call_id)
{
    for (uint32_t i = 0; i < session->n_further; i++) {
        if (session->further[i].request_id == request_id && session->further[i].call_id == call_id)
            return true;
    }
    if (session->n_further == FL_FURTHER_CALLS_MAX)
        return false;
    if (session->n_further == session->further_capacity) {
        uint32_t capacity = session->further_capacity == 0 ? 2 : session->further_capacity * 2;

        m->other_memory += (capacity - session->further_capacity) * sizeof *session->further;
        session->further = fl_xrealloc(session->further, capacity * sizeof *session->further);
        session->further_capacity = capacity;
    }
    session->further[session->n_further++] = (struct further_call){request_id, call_id};
    return true;
}

fl_call_id fl_session_take_call(struct session *session, uint64_t request_id, fl_call_id call_id)
{
    for (uint32_t i = 0; i < session->n_further; i++) {
        struct further_call found = session->further[i];

        if (found.request_id != request_id || (call_id != 0 && found.call_id != call_id))
            continue;
        session->further[i] = session->further[--session->n_further];
        return found.call_id;
    }
    return 0;
}

void fl_sessions_deinit(struct fl_machine *m)
{
    for (uint32_t i = 0; i < m->n_places; i++) {
        if (m->sessions[i] != NULL)
            free_session(m, m->sessions[i]);
    }
    free(m->sessions);
    free(m->free_place);
    fl_map_deinit(&m->by_session);
    fl_usage_deinit(m);
}
