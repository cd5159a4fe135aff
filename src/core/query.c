#include "core/internal.h"

#include <stdlib.h>
#include <string.h>

static bool is_visible(const struct session *session)
{
    return session != NULL && !session->is_dead &&
           (!session->is_lease || session->n_holds + session->n_waits != 0);
}

static uint64_t lease_until_ms(const struct session *session)
{
    return session->due != NULL && session->holds != 0 ? session->due->node.key : 0;
}

static void fill_session(const struct session *session, struct fl_session_info *info)
{
    *info = (struct fl_session_info){
        .id = session->id,
        .client = fl_session_client(session),
        .owner = fl_session_owner(session),
        .ttl_ms = session->ttl_ms,
        .lock_delay_ms = session->lock_delay_ms,
        .opened_ms = session->opened_ms,
        .silence_ms = session->silence_ms,
        .mark = session->mark,
        .list_place = session->list_place,
        .holds = session->n_holds,
        .waits = session->n_waits,
        .is_lease = session->is_lease,
        .lease_until_ms = lease_until_ms(session),
    };
}

bool fl_machine_session(const struct fl_machine *m, struct fl_session_id id,
                        struct fl_session_info *ret_info)
{
    const struct session *session = fl_session_find(m, id);

    if (!is_visible(session))
        return false;
    fill_session(session, ret_info);
    return true;
}

struct fl_str fl_machine_session_client(const struct fl_machine *m, struct fl_session_id id)
{
    const struct session *session = fl_session_find(m, id);

    return session != NULL ? fl_session_client(session) : (struct fl_str){NULL, 0};
}

struct fl_str fl_machine_session_owner(const struct fl_machine *m, struct fl_session_id id)
{
    const struct session *session = fl_session_find(m, id);

    return session != NULL ? fl_session_owner(session) : FL_STR("");
}

struct fl_str fl_machine_session_caller(const struct fl_machine *m, struct fl_session_id id)
{
    const struct session *session = fl_session_find(m, id);

    return session != NULL ? fl_session_caller(session) : FL_STR("");
}

bool fl_machine_has_request(const struct fl_machine *m, struct fl_session_id id,
                            uint64_t request_id)
{
    const struct session *session = fl_session_find(m, id);

    return session != NULL && fl_claim_find(m, session, request_id) != 0;
}

bool fl_machine_has_finished(const struct fl_machine *m, struct fl_session_id id,
                             uint64_t request_id)
{
    const struct session *session = fl_session_find(m, id);

    return session != NULL && fl_session_finished(session, request_id, 0) != NULL;
}

bool fl_machine_knows_id(const struct fl_machine *m, struct fl_session_id id)
{
    return fl_session_find(m, id) != NULL;
}

static int compare_ids(const void *a, const void *b)
{
    const struct session *x = *(struct session *const *)a, *y = *(struct session *const *)b;

    if (x->id.high != y->id.high)
        return x->id.high < y->id.high ? -1 : 1;
    return (x->id.low > y->id.low) - (x->id.low < y->id.low);
}

static struct session **sort_sessions(const struct fl_machine *m, size_t *ret_n)
{
    struct session **list = fl_xalloc((size_t)m->n_places * sizeof *list);
    size_t n = 0;

    for (uint32_t i = 0; i < m->n_places; i++) {
        if (is_visible(m->sessions[i]) && !m->sessions[i]->is_lease)
            list[n++] = m->sessions[i];
    }
    if (n != 0)
        qsort(list, n, sizeof *list, compare_ids);
    *ret_n = n;
    return list;
}

void fl_machine_each_session(const struct fl_machine *m, fl_session_visitor visit, void *ctx)
{
    size_t n;
    struct session **list = sort_sessions(m, &n);

    for (size_t i = 0; i < n; i++) {
        struct fl_session_info info;

        fill_session(list[i], &info);
        visit(ctx, &info);
    }
    free(list);
}

bool fl_machine_page_sessions(const struct fl_machine *m, uint32_t max, uint32_t *place,
                              fl_session_visitor visit, void *ctx)
{
    for (; *place < m->n_places && max != 0; (*place)++, max--) {
        const struct session *session = m->sessions[*place];
        struct fl_session_info info;

        if (!is_visible(session))
            continue;
        fill_session(session, &info);
        visit(ctx, &info);
    }
    return *place < m->n_places;
}

static void visit_claim(const struct fl_machine *m, fl_handle handle, fl_request_visitor visit,
                        void *ctx)
{
    const struct claim *claim = fl_claim_at(m, handle);
    const struct session *session = fl_claim_session(m, claim);
    const struct extra *extra = fl_extra(m, handle);
    struct fl_request_info info = {
        .session = session->id,
        .client = fl_session_client(session),
        .name = fl_name_of(m, fl_lock_at(m, claim->lock)),
        .request_id = claim->request_id,
        .call_id = fl_claim_call(m, claim),
        .mode = (enum fl_mode)claim->mode,
        .token = fl_claim_token(m, handle),
        .since_ms = claim->since_ms,
        .deadline_ms = claim->is_wait ? claim->due->node.key : 0,
        .has_slot = extra != NULL && extra->permits.n_ranges != 0,
        .value = fl_extra_value(extra),
        .lease_until_ms = lease_until_ms(session),
    };

    if (claim->mode == FL_MODE_COUNTED) {
        info.limit = fl_claim_limit(m, handle);
        info.take = extra != NULL ? extra->permits.n : 1;
    }
    if (info.has_slot) {
        info.slots = fl_permits_slots(&extra->permits);
        info.slot = info.slots.at[0].first;
    }
    visit(ctx, &info);
}

void fl_machine_each_request(const struct fl_machine *m, struct fl_session_id id,
                             fl_request_visitor visit, void *ctx)
{
    const struct session *session = fl_session_find(m, id);

    if (session == NULL)
        return;
    for (fl_handle at = session->holds; at != 0;
         at = fl_ring_next(m, IN_SESSION, session->holds, at))
        visit_claim(m, at, visit, ctx);
    for (fl_handle at = session->waits; at != 0;
         at = fl_ring_next(m, IN_SESSION, session->waits, at))
        visit_claim(m, at, visit, ctx);
}

void fl_machine_each_hold(const struct fl_machine *m, struct fl_session_id id, uint64_t request_id,
                          fl_request_visitor visit, void *ctx)
{
    const struct session *session = fl_session_find(m, id);
    fl_handle at = session != NULL ? fl_claim_find(m, session, request_id) : 0;

    for (; at != 0 && !fl_claim_at(m, at)->is_wait; at = fl_claim_follower(m, at))
        visit_claim(m, at, visit, ctx);
}

/* --- Pages of claims --- */

/* Maximum checked claims per visited claim: dead claims are skipped, as are claims that earlier
 * pages contained. */
#define LOOKS_PER_VISIT 16

bool fl_machine_has_stand_ins(const struct fl_machine *m)
{
    return m->fast.n_stand_ins != 0;
}

/* A place is the last checked handle, with this bit once the waits are done. */
#define AMONG_HOLDS (UINT64_C(1) << 63)

void fl_machine_page_stand_ins(const struct fl_machine *m, size_t max, uint64_t *place,
                               fl_request_visitor visit, void *ctx)
{
    for (size_t looks = max * LOOKS_PER_VISIT; looks != 0 && max != 0; looks--) {
        fl_handle at = (fl_handle)++ * place;
        bool seeks_waits = (*place & AMONG_HOLDS) == 0;
        const struct claim *claim;

        if (at > fl_slab_last_handle(&m->claims)) {
            *place = seeks_waits ? AMONG_HOLDS : 0;
            return;
        }
        claim = fl_slab_is_readable(&m->claims, at) ? fl_claim_at(m, at) : NULL;
        if (claim != NULL && claim->lock != 0 && claim->is_stand_in &&
            claim->is_wait == seeks_waits && !fl_claim_is_dead(m, claim)) {
            visit_claim(m, at, visit, ctx);
            max--;
        }
    }
}

/* Of a session, or of a name: those that `which` says (0: of a session). */
static fl_handle next_claim(const struct fl_machine *m, unsigned which, fl_handle at)
{
    const struct claim *claim = fl_claim_at(m, at);
    const struct lock *lock = fl_lock_at(m, claim->lock);
    fl_handle next;

    if (which == 0)
        return fl_claim_next(m, at);
    if (claim->is_wait)
        return fl_ring_next(m, IN_LOCK, fl_lock_queue(m, lock)->waiters, at);
    next = fl_ring_next(m, IN_LOCK, lock->holders, at);
    return next == 0 && (which & FL_WAITERS) && lock->queue != 0 ? fl_lock_queue(m, lock)->waiters
                                                                 : next;
}

/* Visits claims from `at` that come after the place. True: there are more. */
static bool page(const struct fl_machine *m, unsigned which, fl_handle at, size_t max,
                 struct fl_request_place *place, fl_request_visitor visit, void *ctx)
{
    for (size_t looks = LOOKS_PER_VISIT * max + m->holder_scan_max;
         at != 0 && max != 0 && looks != 0; looks--) {
        const struct claim *claim = fl_claim_at(m, at);
        uint64_t rank = fl_claim_rank(claim);

        if (rank > place->visited && !fl_claim_is_dead(m, claim)) {
            visit_claim(m, at, visit, ctx);
            max--;
        }
        place->key = which == 0 ? claim->request_id : at;
        place->rank = rank;
        if (which != 0 && !claim->is_wait) /* watches compare it with tokens */
            rank = fl_claim_token(m, at);
        place->visited = rank > place->visited ? rank : place->visited;
        at = next_claim(m, which, at);
    }
    return at != 0;
}

bool fl_machine_page_requests(const struct fl_machine *m, struct fl_session_id id, size_t max,
                              struct fl_request_place *place, fl_request_visitor visit, void *ctx)
{
    const struct session *session = fl_session_find(m, id);
    fl_handle at;

    if (session == NULL)
        return false;
    at = fl_claim_find(m, session, place->key);
    while (at != 0 && fl_claim_rank(fl_claim_at(m, at)) != place->rank)
        at = fl_claim_follower(m, at);
    if (at != 0)
        at = fl_claim_next(m, at);
    else
        at = session->holds != 0 ? session->holds : session->waits;
    return page(m, 0, at, max, place, visit, ctx);
}

void fl_machine_each_wait(const struct fl_machine *m, size_t max, fl_request_visitor visit,
                          void *ctx)
{
    for (uint32_t i = 0; i < m->n_places && max != 0; i++) {
        const struct session *session = m->sessions[i];

        if (session == NULL || session->is_dead)
            continue;
        for (fl_handle at = session->waits; at != 0 && max != 0;
             at = fl_ring_next(m, IN_SESSION, session->waits, at), max--)
            visit_claim(m, at, visit, ctx);
    }
}

void fl_machine_page_first_waits(const struct fl_machine *m, size_t max, size_t *place,
                                 fl_request_visitor visit, void *ctx)
{
    for (size_t i = 0; i < max && i < m->due.len && m->n_waits != 0; i++) {
        const struct due *due;
        fl_handle first;

        *place = (*place + 1) % m->due.len;
        due = FL_CONTAINER_OF(m->due.nodes[*place], struct due, node);
        if (due->kind != DUE_WAIT)
            continue;
        first = fl_lock_queue(m, fl_lock_at(m, fl_claim_at(m, due->owner)->lock))->waiters;
        if (!fl_claim_is_dead(m, fl_claim_at(m, first)))
            visit_claim(m, first, visit, ctx);
    }
}

/* Maximum claims of a name that are checked for dead sessions. Later claims count as live until
 * their locks are released: a query must not check 50,000 readers. */
#define COUNT_LOOKS 1000

/* Counts the claims of live sessions; uses the known count if no session is dead. */
static uint32_t count_live(const struct fl_machine *m, fl_handle head, uint32_t n)
{
    fl_handle at = head;

    if (fl_list_is_empty(&m->dead))
        return n;
    for (unsigned looks = COUNT_LOOKS; at != 0 && looks != 0; looks--) {
        n -= fl_claim_is_dead(m, fl_claim_at(m, at));
        at = fl_ring_next(m, IN_LOCK, head, at);
    }
    return n;
}

/* Until when minimum holds and lock-delays keep a name from being granted in every mode. */
static uint64_t blocked_until_ms(const struct fl_machine *m, const struct lock *lock)
{
    const struct lock_queue *queue = fl_lock_queue(m, lock);
    uint32_t looks = COUNT_LOOKS;
    uint64_t until_ms = 0;

    if (lock->holders != 0 && fl_lock_mode(m, lock) == FL_MODE_EXCLUSIVE) {
        const struct extra *extra = fl_extra(m, lock->holders);

        return extra != NULL
                   ? (uint64_t)fl_claim_at(m, lock->holders)->since_ms + extra->min_hold_ms
                   : 0;
    }
    if (queue == NULL || fl_permits_taken(queue) < fl_limit_in_force(m, queue))
        return 0;
    FL_LIST_EACH(at, &queue->blocks)
    {
        const struct due *due = fl_block_of(at)->due;

        if (looks-- == 0)
            break;
        /* One permit is enough, but a writer waits for all readers. */
        if (due != NULL && (until_ms == 0 || (due->node.key < until_ms) == (queue->limit != 0)))
            until_ms = due->node.key;
    }
    return until_ms;
}

static void fill_name(const struct fl_machine *m, const struct lock *lock,
                      struct fl_name_info *info)
{
    const struct lock_queue *queue = fl_lock_queue(m, lock);
    uint32_t n_holders = queue != NULL ? queue->n_holders : lock->holders != 0;
    uint64_t until_ms = blocked_until_ms(m, lock);

    memset(info, 0, sizeof *info);
    info->name = fl_name_of(m, lock);
    info->holders = count_live(m, lock->holders, n_holders);
    info->waiters = queue != NULL ? count_live(m, queue->waiters, queue->n_waiters) : 0;
    info->blocks = queue != NULL ? queue->n_blocks : 0;
    info->mode = info->holders + info->blocks != 0 ? fl_lock_mode(m, lock) : FL_MODE_NONE;
    info->held_since_ms = info->holders != 0 ? fl_claim_at(m, lock->holders)->since_ms : 0;
    info->limit = queue != NULL && info->mode == FL_MODE_COUNTED ? fl_limit_in_force(m, queue) : 0;
    if (info->limit != 0)
        info->permits_taken = info->holders + queue->n_blocks + queue->n_surplus;
    if (queue != NULL && queue->closing != NULL && queue->closing->node.key > until_ms)
        until_ms = queue->closing->node.key;
    info->closed_until_ms = until_ms > m->now_ms ? until_ms : 0;
}

void fl_machine_describe(const struct fl_machine *m, struct fl_str name,
                         struct fl_name_info *ret_info)
{
    fl_handle handle = fl_name_find(m, name);

    memset(ret_info, 0, sizeof *ret_info);
    if (handle != 0)
        fill_name(m, fl_lock_at(m, handle), ret_info);
}

static fl_handle first_claim(const struct fl_machine *m, unsigned which, const struct lock *lock)
{
    if ((which & FL_HOLDERS) && lock->holders != 0)
        return lock->holders;
    return (which & FL_WAITERS) && lock->queue != 0 ? fl_lock_queue(m, lock)->waiters : 0;
}

bool fl_machine_page_claims(const struct fl_machine *m, struct fl_str name, unsigned which,
                            size_t max, struct fl_request_place *place, fl_request_visitor visit,
                            void *ctx)
{
    struct fl_request_place none = {0};
    fl_handle handle = fl_name_find(m, name), at;

    if (handle == 0)
        return false;
    place = place != NULL ? place : &none;
    /* A client brings it, perhaps from another replica: it may name anything. */
    at = fl_slab_is_readable(&m->claims, place->key) ? (fl_handle)place->key : 0;
    if (at != 0 && fl_claim_at(m, at)->lock == handle &&
        fl_claim_rank(fl_claim_at(m, at)) == place->rank)
        at = next_claim(m, which, at);
    else
        at = first_claim(m, which, fl_lock_at(m, handle));
    return page(m, which, at, max, place, visit, ctx);
}

static struct fl_block_info info_of_block(const struct fl_machine *m, const struct block *block)
{
    struct fl_block_info info = {
        .kind = block->kind,
        .mode = block->mode,
        .token = block->token,
        .limit = block->permits.limit,
        .take = block->mode == FL_MODE_COUNTED ? block->permits.n : 0,
        .has_slot = block->permits.n_ranges != 0,
        .slots = fl_permits_slots(&block->permits),
    };

    if (info.has_slot)
        info.slot = info.slots.at[0].first;
    if (block->owner != NULL) {
        info.session = block->owner->id;
        info.client = (struct fl_str){block->owner->client, block->owner->client_len};
        info.until_ms = block->due->node.key;
    } else {
        const struct claim *wait = fl_claim_at(m, block->wait);

        info.session = fl_claim_session(m, wait)->id;
        info.client = fl_session_client(fl_claim_session(m, wait));
        info.until_ms = wait->due->node.key;
        info.since_ms = wait->since_ms;
        info.waits_for = fl_name_of(m, fl_lock_at(m, wait->lock));
    }
    return info;
}

void fl_machine_each_block(const struct fl_machine *m, struct fl_str name, size_t max,
                           void (*visit)(void *ctx, const struct fl_block_info *info), void *ctx)
{
    fl_handle lock = m->blocks.used != 0 ? fl_name_find(m, name) : 0;
    const struct lock_queue *queue = lock != 0 ? fl_lock_queue(m, fl_lock_at(m, lock)) : NULL;

    if (queue == NULL)
        return;
    for (const struct fl_list *at = queue->blocks.next; at != &queue->blocks && max != 0;
         at = at->next, max--) {
        struct fl_block_info info = info_of_block(m, fl_block_of(at));

        visit(ctx, &info);
    }
}

void fl_machine_list(const struct fl_machine *m, struct fl_str prefix, struct fl_str after,
                     fl_name_visitor visit, void *ctx)
{
    bool goes_on = fl_str_compare(after, prefix) >= 0 && after.len != 0;
    fl_handle at = fl_order_seek(m, goes_on ? after : prefix, goes_on);

    while (at != 0) {
        struct fl_name_info info;

        fill_name(m, fl_lock_at(m, at), &info);
        if (!fl_str_has_prefix(info.name, prefix) || !visit(ctx, &info))
            break;
        at = fl_order_next(m, at);
    }
}
