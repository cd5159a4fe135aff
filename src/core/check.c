/* Checks the invariants I1 to I14 of core/machine.h, for tests. */
#include "core/internal.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/error.h"

struct checker {
    const struct fl_machine *m;
    char *why;
    size_t why_size;
    int result;
    uint64_t n_holds, n_waits, n_names, n_due;
    uint64_t n_many; /* holds in the index of tokens */
    uint64_t n_extras, n_calls, n_blocks, n_owned_blocks, n_stand_ins;
};

__attribute__((format(printf, 2, 3))) static void broken(struct checker *c, const char *format, ...)
{
    va_list args;

    if (c->result != FL_OK)
        return;
    va_start(args, format);
    vsnprintf(c->why, c->why_size, format, args);
    va_end(args);
    c->result = FL_E_INTERNAL;
}

/* Checks a circular list of claims: right owner, right order, and found by its request. */
static uint32_t check_ring(struct checker *c, enum ring ring, fl_handle head, uint32_t owner,
                           bool waits)
{
    uint64_t last = 0;
    uint32_t n = 0;

    for (fl_handle at = head; at != 0; at = fl_ring_next(c->m, ring, head, at)) {
        const struct claim *claim = fl_claim_at(c->m, at);
        uint64_t order = claim->is_wait ? claim->due->seq + 1 : claim->token;

        if (claim->is_wait != waits)
            broken(c, "I4: claim %u is in the wrong list", at);
        if ((ring == IN_LOCK ? claim->lock : claim->session) != owner)
            broken(c, "I4: claim %u is in the list of another session or name", at);
        if (order <= last)
            broken(c, "I3: claim %u is out of order", at);
        if (!waits && claim->token > c->m->token)
            broken(c, "I3: token %llu is above the counter", (unsigned long long)claim->token);
        if (fl_claim_is_of_set(c->m, at) && !fl_set_is_in_order(c->m, at))
            broken(c, "I10: claim %u does not fit its set", at);
        c->n_stand_ins += ring == IN_LOCK && claim->is_stand_in;
        c->n_extras += ring == IN_LOCK && claim->has_extra;
        c->n_calls += ring == IN_LOCK && claim->has_call;
        if (!(claim->has_extra && fl_extra(c->m, at)->is_follower) &&
            fl_claim_find(c->m, fl_claim_session(c->m, claim), claim->request_id) != at)
            broken(c, "I6: claim %u is missing in the index of requests", at);
        if (waits && (claim->due->owner != at || claim->due->kind != DUE_WAIT))
            broken(c, "I6: claim %u has the deadline of another claim", at);
        last = order;
        n++;
    }
    return n;
}

static void check_holders(struct checker *c, const struct lock *lock,
                          const struct lock_queue *queue, uint32_t n)
{
    enum fl_mode mode = fl_lock_mode(c->m, lock);

    for (fl_handle at = lock->holders; at != 0;
         at = fl_ring_next(c->m, IN_LOCK, lock->holders, at)) {
        const struct claim *claim = fl_claim_at(c->m, at);

        if (claim->mode != (unsigned)mode)
            broken(c, "I1: holders of different modes");
        if (mode == FL_MODE_EXCLUSIVE && !fl_claim_is_of_set(c->m, at))
            continue;
        c->n_many++;
        if (fl_claim_by_token(c->m, claim->token) != at)
            broken(c, "I6: claim %u is missing in the index of tokens", at);
    }
    if (mode == FL_MODE_EXCLUSIVE && n > 1)
        broken(c, "I1: %u exclusive holders", n);
    if (n != (queue != NULL ? queue->n_holders : n))
        broken(c, "I4: %u holders, counted as %u", n, queue->n_holders);
    if (queue == NULL && n > 1)
        broken(c, "I1: %u holders of a name without a lock_queue", n);
}

static void check_waiters(struct checker *c, const struct lock *lock,
                          const struct lock_queue *queue, uint32_t n)
{
    if (n != queue->n_waiters)
        broken(c, "I4: %u waiters, counted as %u", n, queue->n_waiters);
    if (queue->newest != 0 && (!fl_claim_at(c->m, queue->newest)->is_wait ||
                               fl_lock_at(c->m, fl_claim_at(c->m, queue->newest)->lock) != lock))
        broken(c, "I12: the newest waiter does not wait for this name");
    if (fl_lock_missed_grant(c->m, lock))
        broken(c, "I2: the first waiter could be granted");
}

static void check_blocks(struct checker *c, const struct lock *lock, const struct lock_queue *queue)
{
    enum fl_mode mode = fl_lock_mode(c->m, lock);
    uint32_t n = 0;

    FL_LIST_EACH(at, &queue->blocks)
    {
        const struct block *block = fl_block_of(at);

        if (block->mode != mode || fl_lock_at(c->m, block->lock) != lock)
            broken(c, "I1: a block has another mode or name");
        if (block->owner == NULL && !fl_claim_is_of_set(c->m, block->wait))
            broken(c, "I10: a name is reserved for no set");
        c->n_owned_blocks += block->owner != NULL;
        n++;
    }
    if (n != queue->n_blocks)
        broken(c, "I4: %u blocks, counted as %u", n, queue->n_blocks);
    if (mode == FL_MODE_EXCLUSIVE && n + queue->n_holders > 1)
        broken(c, "I1: %u blocks beside %u holders", n, queue->n_holders);
    c->n_blocks += n;
}

static void widen(uint32_t *smallest, uint32_t *largest, uint32_t limit)
{
    *smallest = limit < *smallest ? limit : *smallest;
    *largest = limit > *largest ? limit : *largest;
}

/* Returns the largest limit of the holders and blocks; 0: there are none. */
static uint32_t check_limits(struct checker *c, const struct lock *lock,
                             const struct lock_queue *queue)
{
    uint32_t smallest = UINT32_MAX, largest = 0;

    for (fl_handle at = lock->holders; at != 0; at = fl_ring_next(c->m, IN_LOCK, lock->holders, at))
        widen(&smallest, &largest, fl_claim_limit(c->m, at));
    FL_LIST_EACH(at, &queue->blocks)
    {
        widen(&smallest, &largest, fl_block_of(at)->permits.limit);
    }
    if (fl_permits_taken(queue) > smallest)
        broken(c, "I1: %u of %u permits are taken", fl_permits_taken(queue), smallest);
    if (largest != 0 ? smallest != fl_limit_in_force(c->m, queue) : queue->other_limits != NULL)
        broken(c, "I4: the smallest limit is %u, counted as %u", smallest,
               fl_limit_in_force(c->m, queue));
    return largest;
}

static void mark_slots(struct checker *c, bool *is_taken, const struct permits *permits)
{
    struct fl_slot_ranges ranges = fl_permits_slots(permits);
    uint32_t n = 0, limit = permits->limit;

    for (uint32_t i = 0; i < ranges.n; i++) {
        for (uint32_t slot = ranges.at[i].first; slot <= ranges.at[i].last; slot++, n++) {
            if (slot >= limit || is_taken[slot])
                broken(c, "I11: slot %u of %u is invalid, or taken twice", slot, limit);
            else
                is_taken[slot] = true;
        }
    }
    if (n != permits->n || ranges.n > FL_TERMS_RANGES_MAX)
        broken(c, "I11: %u permits have %u slots in %u ranges", permits->n, n, ranges.n);
}

static void check_slots(struct checker *c, const struct lock *lock, const struct lock_queue *queue,
                        uint32_t largest_limit)
{
    bool *is_taken = fl_xcalloc(largest_limit + 1, sizeof *is_taken);
    uint32_t n = 0, n_reserved = 0;

    for (fl_handle at = lock->holders; at != 0;
         at = fl_ring_next(c->m, IN_LOCK, lock->holders, at)) {
        const struct extra *extra = fl_extra(c->m, at);

        mark_slots(c, is_taken, extra != NULL ? &extra->permits : &ONE_PERMIT);
        n += fl_claim_permits(c->m, at);
    }
    FL_LIST_EACH(at, &queue->blocks)
    {
        const struct block *block = fl_block_of(at);

        if (block->owner != NULL)
            mark_slots(c, is_taken, &block->permits);
        *(block->owner != NULL ? &n : &n_reserved) += block->permits.n;
    }
    if (n != fl_slots_taken(queue))
        broken(c, "I11: %u slots in use, %u marked", n, fl_slots_taken(queue));
    if (n + n_reserved != fl_permits_taken(queue))
        broken(c, "I4: %u permits, counted as %u", n + n_reserved, fl_permits_taken(queue));
    free(is_taken);
}

static void check_pool(struct checker *c, const struct lock *lock, const struct lock_queue *queue)
{
    uint32_t largest_limit = check_limits(c, lock, queue);

    if (c->m->level >= 2)
        check_slots(c, lock, queue, largest_limit);
}

static void check_name(struct checker *c, fl_handle handle)
{
    const struct lock *lock = fl_lock_at(c->m, handle);
    const struct lock_queue *queue = fl_lock_queue(c->m, lock);
    uint32_t n_holders = check_ring(c, IN_LOCK, lock->holders, handle, false), n_waiters = 0;
    struct fl_name_info info;

    if (fl_name_find(c->m, fl_name_of(c->m, lock)) != handle)
        broken(c, "I6: a name is missing in the index of names");
    check_holders(c, lock, queue, n_holders);
    if (queue != NULL) {
        n_waiters = check_ring(c, IN_LOCK, queue->waiters, handle, true);
        check_waiters(c, lock, queue, n_waiters);
        check_blocks(c, lock, queue);
        if (queue->limit != 0)
            check_pool(c, lock, queue);
        c->n_due += queue->closing != NULL;
        if (queue->closing != NULL &&
            (queue->closing->owner != handle || queue->closing->kind != DUE_CLOSING))
            broken(c, "I6: a closed name has the deadline of another name");
    }
    if (n_holders == 0 && n_waiters == 0 &&
        (queue == NULL || (queue->closing == NULL && queue->n_blocks == 0)))
        broken(c, "I5: an idle name was not deleted");
    c->n_holds += n_holders;
    c->n_waits += n_waiters;
    c->n_due += n_waiters;
    fl_machine_describe(c->m, fl_name_of(c->m, lock), &info);
    if (info.holders + info.waiters != 0 && c->m->placed.self >= 0 &&
        fl_machine_is_elsewhere(c->m, info.name))
        broken(c, "I9: a name is in use, and its home is another cluster");
    c->n_names++;
}

static void check_names(struct checker *c)
{
    struct fl_str last = {NULL, 0};
    const char *fault = fl_order__fault(c->m);

    if (fault != NULL)
        broken(c, "I6: %s", fault);

    for (fl_handle at = fl_order_seek(c->m, last, false); at != 0 && c->result == FL_OK;
         at = fl_order_next(c->m, at)) {
        struct fl_str name = fl_name_of(c->m, fl_lock_at(c->m, at));
        fl_handle next = fl_order_next(c->m, at);

        if (fl_str_compare(name, last) <= 0)
            broken(c, "I6: names are out of order");
        if (fl_order_seek(c->m, name, false) != at || fl_order_seek(c->m, name, true) != next)
            broken(c, "I6: searching for a name finds another position");
        check_name(c, at);
        last = name;
    }
    if (c->n_names != fl_handle_set_len(&c->m->by_name))
        broken(c, "I6: %llu names in the ordered index, %zu in the hash table",
               (unsigned long long)c->n_names, fl_handle_set_len(&c->m->by_name));
}

static void check_sessions(struct checker *c)
{
    const struct fl_machine *m = c->m;
    uint64_t n_holds = 0, n_waits = 0, n_live = 0;

    for (uint32_t i = 0; i < m->n_places; i++) {
        const struct session *session = m->sessions[i];

        if (session == NULL)
            continue;
        if (session->n_holds != check_ring(c, IN_SESSION, session->holds, i, false) ||
            session->n_waits != check_ring(c, IN_SESSION, session->waits, i, true))
            broken(c, "I4: wrong number of claims in a session");
        if (session->is_dead ? session->holds == 0 && session->waits == 0
                             : fl_session_find(m, session->id) != session)
            broken(c, "I7: a dead session without claims was not deleted, or a live session is "
                      "missing in the index");
        if (session->is_lease && !fl_lease_is_valid(m, session))
            broken(c, "I13, I14: a lease lacks its deadline, or has the wrong number of requests");
        if ((session->is_dead || !session->is_lease) &&
            (session->due != NULL || session->detached != NULL))
            broken(c, "I13, I14: a session that is no live lease has a deadline");
        c->n_due += session->due != NULL;
        c->n_due += session->detached != NULL;
        n_holds += session->n_holds;
        n_waits += session->n_waits;
        n_live += !session->is_dead;
    }
    if (c->n_stand_ins != m->fast.n_stand_ins)
        broken(c, "I6: wrong number of stand-ins");
    if (n_live != m->n_sessions || n_live != m->by_session.len)
        broken(c, "I6: wrong number of sessions");
    if (n_holds != m->n_holds || n_holds != c->n_holds || n_waits != m->n_waits ||
        n_waits != c->n_waits)
        broken(c, "I4: wrong number of holds or waits");
    if (n_holds + n_waits != fl_handle_set_len(&m->by_request))
        broken(c, "I6: wrong number of requests");
    if (c->n_many != fl_handle_set_len(&m->by_token))
        broken(c, "I6: wrong number of tokens");
    if (c->n_calls != m->calls.used)
        broken(c, "I6: wrong number of calls");
    if (c->n_extras != m->extras.len || c->n_blocks != m->blocks.used)
        broken(c, "I6: wrong number of extras or blocks");
    if (c->n_due + c->n_owned_blocks != m->due.len)
        broken(c, "I6: wrong number of deadlines");
}

static void add_usage(struct fl_usage *sum, const struct fl_usage *usage)
{
    sum->sessions += usage->sessions;
    sum->holds += usage->holds;
    sum->waits += usage->waits;
}

static void check_accounts(struct checker *c)
{
    const struct fl_machine *m = c->m;
    struct fl_usage counted = {0}, seen = {.holds = c->n_owned_blocks};
    size_t cursor = 0;
    const struct client_usage *client_usage;

    while ((client_usage = fl_map_next(&m->client_usages, &cursor)) != NULL)
        add_usage(&counted, &client_usage->usage);
    for (uint32_t i = 0; i < m->n_places; i++) {
        const struct session *session = m->sessions[i];

        if (session == NULL)
            continue;
        if (session->is_dead != (session->client_usage == NULL))
            broken(c,
                   "I8: a live session is missing in the usage figures, or a dead one is included");
        if (!session->is_dead)
            add_usage(&seen,
                      &(struct fl_usage){!session->is_lease, session->n_holds + session->n_promised,
                                         session->n_waits});
    }
    if (memcmp(&seen, &counted, sizeof seen) != 0)
        broken(c, "I8: wrong usage of clients");
}

/* The names with the prefix that waiting sets have not reached. */
static uint64_t count_ahead(const struct fl_machine *m, struct fl_str prefix)
{
    size_t cursor = 0;
    uint64_t n = 0;

    for (const struct extra *extra; (extra = fl_map_next(&m->extras, &cursor)) != NULL;) {
        struct fl_str reached = fl_name_of(m, fl_lock_at(m, fl_claim_at(m, extra->claim)->lock));
        struct fl_str parts = fl_extra_parts(extra);

        for (struct fl_part part; fl_part_next(&parts, &part);)
            n += fl_str_compare(part.name, reached) > 0 && fl_str_has_prefix(part.name, prefix);
    }
    return n;
}

static void check_prefixes(struct checker *c)
{
    const struct fl_machine *m = c->m;

    for (unsigned i = 0; i < m->prefixes.n && !m->prefixes.is_counting; i++) {
        const struct prefix_usage *counted = &m->prefixes.list[i];
        struct fl_str prefix = {counted->prefix, counted->prefix_len};
        struct fl_usage seen = {.holds = count_ahead(m, prefix)};

        for (fl_handle at = fl_order_seek(m, prefix, false); at != 0; at = fl_order_next(m, at)) {
            struct fl_str name = fl_name_of(m, fl_lock_at(m, at));
            struct fl_usage of_name;

            if (!fl_str_has_prefix(name, prefix))
                break;
            fl_machine_name_usage(m, name, &of_name);
            add_usage(&seen, &of_name);
        }
        if (memcmp(&seen, &counted->usage, sizeof seen) != 0)
            broken(c, "I8: wrong usage of prefix %.*s", FL_STR_ARGS(prefix));
    }
}

int fl_machine_check(const struct fl_machine *m, char *why, size_t why_size)
{
    struct checker c = {.m = m, .why = why, .why_size = why_size};

    check_names(&c);
    check_sessions(&c);
    check_accounts(&c);
    check_prefixes(&c);
    return c.result;
}
