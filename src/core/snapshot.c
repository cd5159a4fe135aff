/* Writes and reads the state as bytes. The order of records follows from the state (IDs, names,
 * tokens, order of arrival), so equal states give equal bytes; see docs/internals/log-format.md.
 *
 * The state is written and read in pieces, so that two million locks are never in memory twice. */
#include "core/internal.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/buf.h"
#include "base/error.h"
#include "core/records.h"
#include "core/saver.h"

#define MAGIC 0x504e534cu /* "LSNP" */
/* The size of a piece; no record is longer. */
#define PIECE_BYTES (64u * 1024)
#define RECORD_MAX  (40u * 1024) /* a waiting set, or scattered slots */
/* Claims are prefetched this many records ahead. */
#define AHEAD 16u

enum record {
    RECORD_END = 0,
    RECORD_SESSION = 1,
    RECORD_NAME = 2,
    RECORD_CLAIM = 3,
    RECORD_RULE = 4,        /* comes before all other records */
    RECORD_RULES = 5,       /* comes after the rules: their serial */
    RECORD_PLACEMENT = 6,   /* comes after the rules: a part of the text */
    RECORD_PLACED = 7,      /* comes after these parts: the cluster's ID */
    RECORD_PREDECESSOR = 8, /* from level 2; comes before the sessions */
    RECORD_LEASES = 9,      /* from level 2; comes before the sessions */
    RECORD_BLOCK = 10,      /* from level 2; comes after the claims of its name */
    RECORD_NEXT_BLOCK = 11, /* the same, for the block that the digest reads next */
    RECORD_FAST = 12,       /* from level 3; comes before the sessions */

    RECORD_LONGEST_TTL = 20,     /* from level 2; if no live session has it */
    RECORD_LONGEST_SESSION = 21, /* from level 3 */
    RECORD_ACCESS =
        22, /* from level 7; after the rules: a part of the items, or empty at their end */
};
enum claim_flag {
    CLAIM_MODE = 3,
    CLAIM_WAITS = 4,
    CLAIM_HAS_EXTRA = 8,
    CLAIM_IS_STAND_IN = 16,
    CLAIM_HAS_LIMIT = 32,
};
enum session_flag {
    SESSION_IS_DEAD = 1,
    SESSION_IS_LEASE = 2,
    SESSION_HAS_DUE = 4,
    SESSION_IS_MARKED = 8,
    SESSION_HAS_CALLER = 16,
    SESSION_HAS_LIST_PLACE = 32,
    SESSION_IS_DETACHED = 64
};
enum name_flag { NAME_IS_CLOSED = 1, NAME_HAS_LIMIT = 2 };

/* --- Saving --- */

void fl_saver_flush(struct saver *s, size_t keep)
{
    if (s->error == FL_OK && s->buf.len > keep) {
        s->error = s->write(s->ctx, s->buf.data, s->buf.len);
        fl_buf_clear(&s->buf);
    }
}

static void save_call_id(struct saver *s, fl_call_id call_id)
{
    if (s->m->level >= FL_LONG_CALL_IDS_LEVEL)
        fl_buf_put_varint(&s->buf, call_id);
    else
        fl_buf_put_u16(&s->buf, fl_call_id_short(call_id));
}

static void save_finished(struct saver *s, const struct session *session)
{
    fl_buf_put_varint(&s->buf, session->n_finished);
    for (uint32_t i = 0; i < session->n_finished; i++) {
        const struct finished *f = fl_session_finished_at(session, i);

        fl_buf_put_u64(&s->buf, f->request_id);
        fl_buf_put_u64(&s->buf, f->name_hash);
        fl_buf_put_varint(&s->buf, f->token);
        fl_buf_put_varint(&s->buf, f->limit);
        fl_buf_put_u8(&s->buf, f->mode);
        fl_buf_put_u8(&s->buf, f->answer);
        fl_buf_put_u8(&s->buf, f->was_released);
        save_call_id(s, f->call_id);
    }
}

static void save_further_calls(struct saver *s, const struct session *session)
{
    fl_buf_put_varint(&s->buf, session->n_further);
    for (uint32_t i = 0; i < session->n_further; i++) {
        fl_buf_put_u64(&s->buf, session->further[i].request_id);
        save_call_id(s, session->further[i].call_id);
    }
}

void fl_save_session(struct saver *s, const struct session *session)
{
    fl_buf_put_u8(&s->buf, RECORD_SESSION);
    fl_buf_put_u64(&s->buf, session->id.high);
    fl_buf_put_u64(&s->buf, session->id.low);
    fl_buf_put_u8(&s->buf, (uint8_t)((session->is_dead ? SESSION_IS_DEAD : 0) |
                                     (session->is_lease ? SESSION_IS_LEASE : 0) |
                                     (session->due != NULL ? SESSION_HAS_DUE : 0) |
                                     (session->mark != 0 ? SESSION_IS_MARKED : 0) |
                                     (session->list_place != 0 ? SESSION_HAS_LIST_PLACE : 0) |
                                     (session->caller_len != 0 ? SESSION_HAS_CALLER : 0) |
                                     (session->detached != NULL ? SESSION_IS_DETACHED : 0)));
    fl_buf_put_u8(&s->buf, session->cause);
    fl_buf_put_varint(&s->buf, session->ttl_ms);
    fl_buf_put_varint(&s->buf, session->lock_delay_ms);
    fl_buf_put_varint(&s->buf, session->silence_ms);
    fl_buf_put_varint(&s->buf, session->opened_ms);
    fl_buf_put_str(&s->buf, fl_session_client(session));
    fl_buf_put_str(&s->buf, fl_session_owner(session));
    save_finished(s, session);
    save_further_calls(s, session);
    if (session->mark != 0)
        fl_buf_put_varint(&s->buf, session->mark);
    if (session->list_place != 0)
        fl_buf_put_u64(&s->buf, session->list_place);
    if (session->caller_len != 0)
        fl_buf_put_str(&s->buf, fl_session_caller(session));
    if (session->due != NULL)
        fl_due_save(&s->buf, session->due);
    if (session->detached != NULL)
        fl_due_save(&s->buf, session->detached);
    fl_saver_flush(s, PIECE_BYTES);
}

/* Live sessions first, then dead ones. Claims refer to sessions by their position in this order. */
static void save_sessions(struct saver *s, const struct fl_list *list)
{
    FL_LIST_EACH(link, list)
    {
        const struct session *session = FL_CONTAINER_OF(link, struct session, in_list);

        s->order[session->place] = s->n_saved++;
        fl_save_session(s, session);
    }
}

void fl_save_claim(struct saver *s, fl_handle handle)
{
    const struct claim *claim = fl_claim_at(s->m, handle);
    uint32_t limit = fl_claim_limit(s->m, handle);
    bool has_limit = fl_limit_is_other(s->m, claim->lock, limit);

    fl_buf_put_u8(&s->buf, RECORD_CLAIM);
    fl_buf_put_varint(&s->buf, s->order != NULL ? s->order[claim->session]
                                                : fl_claim_session(s->m, claim)->id.low);
    fl_buf_put_u64(&s->buf, claim->request_id);
    save_call_id(s, fl_claim_call(s->m, claim));
    fl_buf_put_u8(&s->buf, (uint8_t)(claim->mode | (claim->is_wait ? CLAIM_WAITS : 0u) |
                                     (claim->has_extra ? CLAIM_HAS_EXTRA : 0u) |
                                     (claim->is_stand_in ? CLAIM_IS_STAND_IN : 0u) |
                                     (has_limit ? CLAIM_HAS_LIMIT : 0u)));
    fl_buf_put_varint(&s->buf, claim->since_ms);
    if (claim->is_wait) {
        fl_buf_put_varint(&s->buf, claim->due->node.key);
        fl_buf_put_varint(&s->buf, claim->due->seq);
        fl_buf_put_varint(&s->buf, claim->due->min_hold_ms);
    } else {
        fl_buf_put_varint(&s->buf, claim->token);
    }
    if (has_limit)
        fl_buf_put_varint(&s->buf, limit);
    if (claim->has_extra)
        fl_extra_save(s->m, &s->buf, handle);
    fl_saver_flush(s, PIECE_BYTES);
}

static void save_ring(struct saver *s, fl_handle head)
{
    for (fl_handle at = head; at != 0; at = fl_ring_next(s->m, IN_LOCK, head, at))
        fl_save_claim(s, at);
}

void fl_save_name(struct saver *s, const struct lock *lock)
{
    const struct lock_queue *queue = fl_lock_queue(s->m, lock);
    bool is_closed = queue != NULL && queue->closing != NULL;
    bool has_limit = queue != NULL && queue->limit != 0;

    fl_buf_put_u8(&s->buf, RECORD_NAME);
    fl_buf_put_u8(&s->buf,
                  (uint8_t)((is_closed ? NAME_IS_CLOSED : 0) | (has_limit ? NAME_HAS_LIMIT : 0)));
    fl_buf_put_str(&s->buf, fl_name_of(s->m, lock));
    if (is_closed) {
        fl_buf_put_varint(&s->buf, queue->closing->node.key);
        fl_buf_put_varint(&s->buf, queue->closing->seq);
    }
    if (has_limit)
        fl_buf_put_varint(&s->buf, queue->limit);
}

void fl_save_header(struct saver *s)
{
    const struct fl_machine *m = s->m;

    fl_buf_put_u32(&s->buf, MAGIC);
    fl_buf_put_u16(&s->buf, m->level);
    fl_buf_put_u64(&s->buf, m->index);
    fl_buf_put_u64(&s->buf, m->now_ms);
    fl_buf_put_u64(&s->buf, m->digest);
    fl_buf_put_u64(&s->buf, m->next_read != 0 ? fl_claim_rank(fl_claim_at(m, m->next_read)) : 0);
    fl_buf_put_u64(&s->buf, m->token);
    fl_buf_put_u64(&s->buf, m->grants);
    fl_buf_put_u64(&s->buf, m->next_seq);
}

/* Locks with neighbouring names are anywhere in memory. Prefetches them together, because waiting
 * for one after the other would take most of the time. */
static void expect(const struct fl_machine *m, const fl_handle *locks, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        __builtin_prefetch(fl_lock_at(m, locks[i]));
    for (uint32_t i = 0; i < n; i++) {
        const struct lock *lock = fl_lock_at(m, locks[i]);

        __builtin_prefetch(fl_name_of(m, lock).data);
        if (lock->holders != 0)
            __builtin_prefetch(fl_claim_at(m, lock->holders));
    }
}

static void save_rules(struct saver *s)
{
    size_t n = fl_rules_count(s->m->rules);

    for (size_t i = 0; i < n; i++) {
        fl_buf_put_u8(&s->buf, RECORD_RULE);
        fl_access_rule_put(&s->buf, fl_rules_at(s->m->rules, i));
        fl_saver_flush(s, PIECE_BYTES);
    }
    if (n == 0)
        return;
    fl_buf_put_u8(&s->buf, RECORD_RULES);
    fl_buf_put_varint(&s->buf, fl_rules_serial(s->m->rules));
}

#define ACCESS_PART_BYTES 4096u

static void save_access(struct saver *s)
{
    struct fl_str rest, part;

    if (s->m->access == NULL)
        return;
    rest = fl_access_bytes(s->m->access);
    for (; rest.len != 0; rest = (struct fl_str){rest.data + part.len, rest.len - part.len}) {
        part =
            (struct fl_str){rest.data, rest.len < ACCESS_PART_BYTES ? rest.len : ACCESS_PART_BYTES};
        fl_buf_put_u8(&s->buf, RECORD_ACCESS);
        fl_buf_put_str(&s->buf, part);
        fl_saver_flush(s, PIECE_BYTES);
    }
    fl_buf_put_u8(&s->buf, RECORD_ACCESS);
    fl_buf_put_str(&s->buf, FL_STR(""));
}

#define PLACEMENT_PART_BYTES 4096u

static void save_placement(struct saver *s)
{
    struct fl_str text = fl_machine_placement_text(s->m);

    for (size_t at = 0; at < text.len; at += PLACEMENT_PART_BYTES) {
        size_t left = text.len - at;

        fl_buf_put_u8(&s->buf, RECORD_PLACEMENT);
        fl_buf_put_str(&s->buf,
                       (struct fl_str){text.data + at,
                                       left < PLACEMENT_PART_BYTES ? left : PLACEMENT_PART_BYTES});
        fl_saver_flush(s, PIECE_BYTES);
    }
    if (s->m->placed.hash == 0)
        return;
    fl_buf_put_u8(&s->buf, RECORD_PLACED);
    fl_buf_put_u64(&s->buf, s->m->placed.instance);
    fl_buf_put_varint(&s->buf, s->m->placed.version_min);
}

static void save_predecessors(struct saver *s)
{
    for (unsigned i = 0; i < s->m->predecessors.n; i++) {
        fl_buf_put_u8(&s->buf, RECORD_PREDECESSOR);
        fl_buf_put_u64(&s->buf, s->m->predecessors.ids[i]);
    }
}

static void save_longest_ttl(struct saver *s)
{
    if (s->m->level < 2 || s->m->longest_ttl_ms <= fl_machine__longest_live_ttl_ms(s->m))
        return;
    fl_buf_put_u8(&s->buf, RECORD_LONGEST_TTL);
    fl_buf_put_varint(&s->buf, s->m->longest_ttl_ms);
}

static void save_longest_session(struct saver *s)
{
    if (s->m->longest_session_ms == 0)
        return;
    fl_buf_put_u8(&s->buf, RECORD_LONGEST_SESSION);
    fl_buf_put_varint(&s->buf, s->m->longest_session_ms);
}

void fl_save_leases(struct saver *s)
{
    if (s->m->lease_max_ms == FL_TERMS_LEASE_MS_MAX && !s->m->has_granted_lease)
        return;
    fl_buf_put_u8(&s->buf, RECORD_LEASES);
    fl_buf_put_varint(&s->buf, s->m->lease_max_ms);
    fl_buf_put_u8(&s->buf, s->m->has_granted_lease);
}

static void save_fast(struct saver *s)
{
    if (s->m->fast.last_mark == 0 && s->m->fast.changes == 0)
        return;
    fl_buf_put_u8(&s->buf, RECORD_FAST);
    fl_buf_put_varint(&s->buf, s->m->fast.last_mark);
    fl_buf_put_varint(&s->buf, s->m->fast.changes);
    fl_buf_put_str(&s->buf, fl_machine_redis(s->m));
}

static void save_queue(struct saver *s, const struct lock_queue *queue)
{
    save_ring(s, queue->waiters);
    FL_LIST_EACH(at, &queue->blocks)
    {
        bool is_next = s->m->next_block == &fl_block_of(at)->in_machine;

        fl_buf_put_u8(&s->buf, is_next ? RECORD_NEXT_BLOCK : RECORD_BLOCK);
        fl_block_save(s->m, &s->buf, fl_block_of(at), s->order);
        fl_saver_flush(s, PIECE_BYTES);
    }
}

static void save_names(struct saver *s)
{
    const fl_handle *locks;
    uint32_t run = 0, n;

    while (s->error == FL_OK && (n = fl_order_run(s->m, &run, &locks)) != 0) {
        expect(s->m, locks, n);
        for (uint32_t i = 0; i < n; i++) {
            const struct lock *lock = fl_lock_at(s->m, locks[i]);
            const struct lock_queue *queue = fl_lock_queue(s->m, lock);

            fl_save_name(s, lock);
            save_ring(s, lock->holders);
            if (queue != NULL)
                save_queue(s, queue);
        }
    }
}

int fl_machine_save(const struct fl_machine *m, fl_machine_writer write, void *ctx)
{
    struct saver s = {.m = m, .write = write, .ctx = ctx};

    s.order = fl_xcalloc(m->n_places, sizeof *s.order);
    fl_save_header(&s);
    save_rules(&s);
    save_access(&s);
    save_placement(&s);
    save_predecessors(&s);
    save_longest_ttl(&s);
    save_longest_session(&s);
    fl_save_leases(&s);
    save_fast(&s);
    save_sessions(&s, &m->live);
    save_sessions(&s, &m->dead);
    save_names(&s);
    fl_buf_put_u8(&s.buf, RECORD_END);
    fl_saver_flush(&s, 0);
    free(s.order);
    fl_buf_deinit(&s.buf);
    return s.error;
}

/* --- Loading --- */

/* Claims are read in the order of names, but a session has them in the order of tokens and of
 * arrival. */
struct ranked_claim {
    uint64_t rank; /* the token, or seq; waits after holds */
    fl_handle claim;
};

struct loader {
    struct fl_machine *m;
    fl_machine_source read;
    void *ctx;
    uint8_t *data; /* owned; [at, len) was not parsed yet */
    size_t at, len;
    bool is_end;
    struct fl_buf rules, access, placement, reservations;
    bool has_begun;              /* rules and placement are complete */
    fl_handle lock;              /* of the last name record */
    struct ranked_claim *claims; /* owned */
    size_t n_claims, capacity;
    uint64_t next_read;          /* the rank of the claim that the digest reads next; 0: none */
    char last_name[FL_NAME_MAX]; /* names must rise */
    size_t last_name_len;
};

/* Reads input until a whole record is available, or the input ends. */
static int fill(struct loader *l)
{
    while (!l->is_end && l->len - l->at < RECORD_MAX) {
        long n;

        memmove(l->data, l->data + l->at, l->len - l->at);
        l->len -= l->at;
        l->at = 0;
        n = l->read(l->ctx, l->data + l->len, PIECE_BYTES + RECORD_MAX - l->len);
        if (n < 0)
            return (int)n;
        l->is_end = n == 0;
        l->len += (size_t)n;
    }
    return FL_OK;
}

static fl_call_id load_call_id(const struct loader *l, struct fl_reader *r)
{
    return l->m->level >= FL_LONG_CALL_IDS_LEVEL ? fl_reader_varint(r) : fl_reader_u16(r);
}

static void load_finished(struct loader *l, struct fl_reader *r, struct session *session)
{
    uint64_t n = fl_reader_varint(r);

    if (n > FL_REQUESTS_REMEMBERED)
        r->failed = true;
    for (uint64_t i = 0; i < n && !r->failed; i++) {
        struct finished f = {
            .request_id = fl_reader_u64(r),
            .name_hash = fl_reader_u64(r),
            .token = fl_reader_varint(r),
        };
        uint64_t limit = fl_reader_varint(r);
        uint8_t was_released;

        f.limit = (uint32_t)limit;
        f.mode = fl_reader_u8(r);
        f.answer = fl_reader_u8(r);
        was_released = fl_reader_u8(r);
        f.was_released = was_released == 1;
        f.call_id = load_call_id(l, r);
        if (limit > FL_LIMIT_MAX || f.mode > FL_MODE_COUNTED || f.answer > FL_ANS_LAST ||
            was_released > 1)
            r->failed = true;
        else
            fl_session_remember(l->m, session, &f);
    }
}

static void load_further_calls(struct loader *l, struct fl_reader *r, struct session *session)
{
    uint64_t n = fl_reader_varint(r);

    for (uint64_t i = 0; i < n && !r->failed; i++) {
        uint64_t request_id = fl_reader_u64(r);
        fl_call_id call_id = load_call_id(l, r);

        if (call_id == 0 || !fl_session_add_call(l->m, session, request_id, call_id) ||
            session->n_further != i + 1)
            r->failed = true;
    }
}

static bool are_session_flags(unsigned flags, uint16_t level)
{
    unsigned allowed = SESSION_IS_DEAD | (level >= 2 ? SESSION_IS_LEASE : 0);

    if ((flags & (SESSION_IS_DEAD | SESSION_IS_LEASE)) == SESSION_IS_LEASE)
        allowed |= SESSION_HAS_DUE | (level >= 3 ? SESSION_IS_DETACHED : 0);
    if ((flags & SESSION_IS_LEASE) == 0 && level >= 3)
        allowed |= SESSION_IS_MARKED | SESSION_HAS_CALLER;
    if ((flags & SESSION_IS_MARKED) != 0 && level >= 4)
        allowed |= SESSION_HAS_LIST_PLACE;
    return (flags & ~allowed) == 0;
}

static void load_caller(struct loader *l, struct fl_reader *r, struct session *session)
{
    struct fl_str caller = fl_reader_str(r, FL_IDENTITY_MAX);

    r->failed |= caller.len == 0 || session->owner_len != 0 || fl_client_name_fault(caller) != NULL;
    if (!fl_reader_failed(r))
        fl_session_set_caller(l->m, session, caller);
}

static int load_session(struct loader *l, struct fl_reader *r)
{
    struct fl_session_id id = {fl_reader_u64(r), fl_reader_u64(r)};
    uint8_t flags = fl_reader_u8(r), cause = fl_reader_u8(r);
    bool is_dead = (flags & SESSION_IS_DEAD) != 0, is_lease = (flags & SESSION_IS_LEASE) != 0;
    uint64_t ttl_ms = fl_reader_varint(r), lock_delay_ms = fl_reader_varint(r);
    uint64_t silence_ms = fl_reader_varint(r), opened_ms = fl_reader_varint(r);
    struct fl_str client = fl_reader_str(r, FL_CLIENT_MAX);
    struct fl_str owner = fl_reader_str(r, FL_IDENTITY_MAX);
    struct session *session;

    if (fl_reader_failed(r) || !are_session_flags(flags, l->m->level) || cause > FL_CAUSE_LAST ||
        ttl_ms > (is_lease ? FL_TERMS_LEASE_MS_MAX : FL_TTL_MS_MAX) ||
        lock_delay_ms > FL_LOCK_DELAY_MS_MAX || silence_ms > UINT32_MAX || l->lock != 0 ||
        fl_session_id_is_none(id) || fl_client_name_fault(client) != NULL ||
        fl_client_name_fault(owner) != NULL)
        return FL_E_MALFORMED;
    if (is_dead != (cause != FL_CAUSE_NONE))
        return FL_E_MALFORMED;
    if (!is_dead && (!fl_list_is_empty(&l->m->dead) || fl_session_find(l->m, id) != NULL))
        return FL_E_MALFORMED;
    session = fl_session_add(l->m, id, client, owner, is_lease);
    session->ttl_ms = (uint32_t)ttl_ms;
    fl_machine__note_ttl(l->m, is_dead || is_lease ? 0 : session->ttl_ms);
    session->lock_delay_ms = (uint32_t)lock_delay_ms;
    session->silence_ms = (uint32_t)silence_ms;
    session->opened_ms = opened_ms;
    load_finished(l, r, session);
    load_further_calls(l, r, session);
    if (flags & SESSION_IS_MARKED) {
        session->mark = fl_reader_varint(r);
        r->failed |= session->mark == 0 || session->mark > l->m->fast.last_mark;
    }
    if (flags & SESSION_HAS_LIST_PLACE) {
        session->list_place = fl_reader_u64(r);
        r->failed |= session->list_place == 0;
    }
    if (flags & SESSION_HAS_CALLER)
        load_caller(l, r, session);
    if (flags & SESSION_HAS_DUE)
        session->due = fl_due_load(l->m, r, session->place, DUE_LEASE);
    if (flags & SESSION_IS_DETACHED)
        session->detached = fl_due_load(l->m, r, session->place, DUE_DETACHED);
    if (is_dead)
        fl_session_mark_dead(l->m, session, (enum fl_cause)cause);
    return fl_reader_failed(r) ? FL_E_MALFORMED : FL_OK;
}

static int load_rule(struct loader *l, struct fl_reader *r)
{
    struct fl_access_rule rule = fl_access_rule_read(r);

    if (fl_reader_failed(r) || l->has_begun || l->m->rules != NULL ||
        l->rules.len > FL_RULES_BYTES_MAX)
        return FL_E_MALFORMED;
    fl_access_rule_put(&l->rules, &rule);
    return FL_OK;
}

static int load_rules(struct loader *l, struct fl_reader *r)
{
    uint64_t serial = fl_reader_varint(r);
    struct fl_str bytes = {(const char *)l->rules.data, l->rules.len};
    int result;

    if (fl_reader_failed(r) || l->has_begun || l->m->rules != NULL)
        return FL_E_MALFORMED;
    result = fl_rules_new(serial, bytes, &l->m->rules);
    if (result == FL_OK && !fl_str_equal(fl_rules_bytes(l->m->rules), bytes))
        return FL_E_MALFORMED; /* not in canonical order */
    return result;
}

static int load_access(struct loader *l, struct fl_reader *r)
{
    struct fl_str part = fl_reader_str(r, ACCESS_PART_BYTES);
    int result;

    /* Only the last part is short. */
    if (fl_reader_failed(r) || l->has_begun || l->m->level < FL_ACCESS_LEVEL ||
        l->m->rules == NULL || l->m->access != NULL || l->access.len > FL_ACCESS_BYTES_MAX ||
        (part.len != 0 && l->access.len % ACCESS_PART_BYTES != 0))
        return FL_E_MALFORMED;
    fl_buf_put(&l->access, part.data, part.len);
    if (part.len != 0)
        return FL_OK;
    result = fl_access_new(l->m->rules, fl_buf_str(&l->access), &l->m->access);
    if (result == FL_OK && !fl_str_equal(fl_access_bytes(l->m->access), fl_buf_str(&l->access)))
        return FL_E_MALFORMED; /* not in canonical order */
    return result;
}

static int load_placement(struct loader *l, struct fl_reader *r)
{
    struct fl_str part = fl_reader_str(r, PLACEMENT_PART_BYTES);

    if (fl_reader_failed(r) || l->has_begun || l->placement.len > FL_PLACEMENT_BYTES_MAX)
        return FL_E_MALFORMED;
    fl_buf_put(&l->placement, part.data, part.len);
    return FL_OK;
}

static int load_placed(struct loader *l, struct fl_reader *r)
{
    struct fl_str text = {(const char *)l->placement.data, l->placement.len};
    uint64_t instance = fl_reader_u64(r), version_min = fl_reader_varint(r);
    struct fl_placement *table = NULL;
    char why[256];
    int result = text.len != 0 ? fl_placement_parse(text, &table, why) : FL_OK;

    FL_REQUIRE(result != FL_E_NOMEM);
    if (result < 0)
        return FL_E_MALFORMED;
    if (fl_reader_failed(r) || l->has_begun || l->m->placed.hash != 0) {
        free(table);
        return FL_E_MALFORMED;
    }
    fl_machine__place(l->m, table, instance, version_min);
    return (table == NULL || fl_placement_missing(table) == NULL) &&
                   fl_str_equal(fl_machine_placement_text(l->m), text)
               ? FL_OK
               : FL_E_MALFORMED; /* not in canonical form */
}

static int load_predecessor(struct loader *l, struct fl_reader *r)
{
    struct fl_predecessors *known = &l->m->predecessors;
    uint64_t instance = fl_reader_u64(r);

    if (fl_reader_failed(r) || l->has_begun || l->m->level < 2 || instance == 0 ||
        known->n == FL_PREDECESSORS_MAX)
        return FL_E_MALFORMED;
    known->ids[known->n++] = instance;
    return FL_OK;
}

static int load_longest_ttl(struct loader *l, struct fl_reader *r)
{
    uint64_t ttl_ms = fl_reader_varint(r);

    if (fl_reader_failed(r) || l->has_begun || l->m->level < 2 || ttl_ms > UINT32_MAX)
        return FL_E_MALFORMED;
    fl_machine__note_ttl(l->m, (uint32_t)ttl_ms);
    return FL_OK;
}

static int load_longest_session(struct loader *l, struct fl_reader *r)
{
    uint64_t ttl_ms = fl_reader_varint(r);

    if (fl_reader_failed(r) || l->has_begun || l->m->level < 3 || ttl_ms > UINT32_MAX)
        return FL_E_MALFORMED;
    fl_machine__note_session(l->m, (uint32_t)ttl_ms);
    return FL_OK;
}

static int load_leases(struct loader *l, struct fl_reader *r)
{
    struct fl_codec codec = {.from = r};

    fl_codec_varint32(&codec, &l->m->lease_max_ms);
    fl_codec_bool(&codec, &l->m->has_granted_lease);
    if (fl_reader_failed(r) || l->has_begun || l->m->level < 2 ||
        fl_lease_fault(l->m->lease_max_ms) != NULL)
        return FL_E_MALFORMED;
    return FL_OK;
}

static int load_fast(struct loader *l, struct fl_reader *r)
{
    struct fl_command command = {.type = FL_CMD_SET_REDIS};
    uint64_t last_mark = fl_reader_varint(r), changes = fl_reader_varint(r);
    const char *why;

    command.redis = fl_reader_str(r, FL_REDIS_SETTING_MAX);
    if (fl_reader_failed(r) || l->has_begun || l->m->level < 3 || (last_mark | changes) == 0 ||
        (l->m->fast.last_mark | l->m->fast.changes) != 0 ||
        fl_command_fault(&command, &why) != NULL)
        return FL_E_MALFORMED;
    l->m->fast.last_mark = last_mark;
    l->m->fast.changes = changes;
    fl_buf_put(&l->m->fast.redis, command.redis.data, command.redis.len);
    return FL_OK;
}

/* A name record ends the previous name, which must have a holder, a waiter or a lock-delay. */
static bool last_name_is_valid(const struct loader *l)
{
    const struct lock_queue *queue;
    const struct lock *lock;

    if (l->lock == 0)
        return true;
    lock = fl_lock_at(l->m, l->lock);
    queue = fl_lock_queue(l->m, lock);
    if (lock->holders == 0 &&
        (queue == NULL || (queue->n_waiters + queue->n_blocks == 0 && queue->closing == NULL)))
        return false;
    if (queue != NULL && queue->limit != 0 &&
        fl_permits_taken(queue) > fl_limit_in_force(l->m, queue))
        return false;
    return !fl_lock_missed_grant(l->m, lock);
}

static int load_name(struct loader *l, struct fl_reader *r)
{
    uint8_t flags = fl_reader_u8(r);
    struct fl_str name = fl_reader_str(r, FL_NAME_MAX);
    struct fl_str last = {l->last_name, l->last_name_len};
    uint64_t closed_ms = 0, closed_seq = 0, limit = 0;

    if (flags & NAME_IS_CLOSED) {
        closed_ms = fl_reader_varint(r);
        closed_seq = fl_reader_varint(r);
    }
    if (flags & NAME_HAS_LIMIT)
        limit = fl_reader_varint(r);
    if (fl_reader_failed(r) || flags > (NAME_IS_CLOSED | NAME_HAS_LIMIT) || limit > FL_LIMIT_MAX ||
        ((flags & NAME_HAS_LIMIT) != 0 && limit == 0) ||
        ((flags & NAME_IS_CLOSED) != 0 && closed_seq >= l->m->next_seq) ||
        fl_name_fault(name) != NULL || fl_str_compare(name, last) <= 0 || !last_name_is_valid(l))
        return FL_E_MALFORMED;
    memcpy(l->last_name, name.data, name.len);
    l->last_name_len = name.len;
    l->lock = fl_name_restore(l->m, name, l->lock);
    if (flags != 0)
        fl_name_need_queue(l->m, l->lock)->limit = (uint32_t)limit;
    if (flags & NAME_IS_CLOSED)
        fl_lock_close(l->m, l->lock, closed_ms, closed_seq);
    return FL_OK;
}

/* Whether the claim is valid after the claims of the same name that were read before. */
static bool fits(const struct loader *l, const struct claim *claim, uint64_t seq)
{
    const struct fl_machine *m = l->m;
    const struct lock *lock = fl_lock_at(m, l->lock);
    const struct lock_queue *queue = fl_lock_queue(m, lock);
    fl_handle waiters = queue != NULL ? queue->waiters : 0;
    bool is_counted = claim->mode == FL_MODE_COUNTED;

    if (is_counted != (queue != NULL && queue->limit != 0) ||
        (queue != NULL && queue->n_blocks != 0))
        return false;
    if (claim->is_wait)
        return waiters == 0 || fl_claim_at(m, fl_claim_at(m, waiters)->lock_prev)->due->seq < seq;
    if (waiters != 0)
        return false;
    if (lock->holders == 0)
        return true;
    return fl_lock_mode(m, lock) == (enum fl_mode)claim->mode && claim->mode != FL_MODE_EXCLUSIVE &&
           fl_claim_at(m, fl_claim_at(m, lock->holders)->lock_prev)->token < claim->token;
}

static void rank(struct loader *l, fl_handle claim, uint64_t rank)
{
    if (l->n_claims == l->capacity) {
        l->capacity = fl_grow_capacity(l->capacity, l->n_claims + 1, sizeof *l->claims);
        l->claims = fl_xrealloc(l->claims, l->capacity * sizeof *l->claims);
    }
    l->claims[l->n_claims++] = (struct ranked_claim){rank, claim};
}

static unsigned claim_flags_of(uint16_t level)
{
    return CLAIM_MODE | CLAIM_WAITS | (level >= 2 ? CLAIM_HAS_EXTRA : 0u) |
           (level >= 3 ? CLAIM_IS_STAND_IN : 0u) | (level >= 4 ? CLAIM_HAS_LIMIT : 0u);
}

static int load_claim(struct loader *l, struct fl_reader *r)
{
    uint64_t place = fl_reader_varint(r), request_id = fl_reader_u64(r);
    fl_call_id call_id = load_call_id(l, r);
    uint8_t bits = fl_reader_u8(r);
    bool is_wait = (bits & CLAIM_WAITS) != 0;
    uint64_t since_ms = fl_reader_varint(r), number = fl_reader_varint(r), seq = 0;
    uint64_t min_hold_ms = 0;
    uint32_t limit;
    fl_handle handle;
    unsigned mode = bits & CLAIM_MODE;
    struct claim claim = {
        .request_id = request_id,
        .since_ms = since_ms & SINCE_MS_MAX,
        .mode = mode & 3,
        .is_wait = is_wait,
        .lock = l->lock,
        .session = place & SESSION_PLACE_MAX,
    };

    if (is_wait) {
        seq = fl_reader_varint(r);
        min_hold_ms = fl_reader_varint(r);
    } else {
        claim.token = number;
    }
    if (l->lock == 0)
        return FL_E_MALFORMED;
    limit = fl_limit_load(l->m, r, l->lock, (bits & CLAIM_HAS_LIMIT) != 0);
    if (fl_reader_failed(r) || place >= l->m->n_places || bits > claim_flags_of(l->m->level) ||
        mode == FL_MODE_NONE || since_ms > SINCE_MS_MAX ||
        (is_wait ? seq >= l->m->next_seq : number == 0 || number > l->m->token) ||
        min_hold_ms > FL_TERMS_LEASE_MS_MAX || !fits(l, &claim, seq))
        return FL_E_MALFORMED;
    handle = fl_claim_restore(l->m, &claim, number, seq);
    fl_claim_set_call(l->m, fl_claim_at(l->m, handle), call_id);
    if (is_wait) {
        fl_claim_at(l->m, handle)->due->min_hold_ms = (uint32_t)min_hold_ms;
        fl_claim_at(l->m, handle)->due->limit = limit;
    }
    if (bits & CLAIM_IS_STAND_IN)
        fl_claim_make_stand_in(l->m, handle);
    rank(l, handle, is_wait ? seq | FL_RANK_WAITS : number);
    if (bits & CLAIM_HAS_EXTRA)
        return fl_extra_load(l->m, r, handle, limit);
    return mode == FL_MODE_COUNTED && !is_wait && l->m->level >= 2 ? FL_E_MALFORMED /* no slot */
                                                                   : FL_OK;
}

static int load_next_block(struct loader *l, struct fl_reader *r)
{
    struct fl_machine *m = l->m;
    const struct fl_list *last = m->owned_blocks.prev;

    if (fl_block_load(m, r, l->lock, &l->reservations) < 0 || m->owned_blocks.prev == last ||
        m->next_block != &m->owned_blocks)
        return FL_E_MALFORMED;
    m->next_block = m->owned_blocks.prev;
    return FL_OK;
}

static int load_record(struct loader *l, bool *ret_end)
{
    struct fl_reader r = fl_reader_from(l->data + l->at, l->len - l->at);
    uint8_t type = fl_reader_u8(&r);
    int result;

    if (type < RECORD_RULE && !l->has_begun) {
        if ((l->rules.len != 0 && l->m->rules == NULL) ||
            (l->access.len != 0 && l->m->access == NULL) ||
            (l->placement.len != 0 && l->m->placed.table == NULL))
            return FL_E_MALFORMED; /* rules, items or a table without their last record */
        l->has_begun = true;
    }
    switch (type) {
    case RECORD_RULE:
        result = load_rule(l, &r);
        break;
    case RECORD_RULES:
        result = load_rules(l, &r);
        break;
    case RECORD_ACCESS:
        result = load_access(l, &r);
        break;
    case RECORD_PLACEMENT:
        result = load_placement(l, &r);
        break;
    case RECORD_PLACED:
        result = load_placed(l, &r);
        break;
    case RECORD_PREDECESSOR:
        result = load_predecessor(l, &r);
        break;
    case RECORD_LONGEST_TTL:
        result = load_longest_ttl(l, &r);
        break;
    case RECORD_LONGEST_SESSION:
        result = load_longest_session(l, &r);
        break;
    case RECORD_LEASES:
        result = load_leases(l, &r);
        break;
    case RECORD_FAST:
        result = load_fast(l, &r);
        break;
    case RECORD_BLOCK:
        result = fl_block_load(l->m, &r, l->lock, &l->reservations);
        break;
    case RECORD_NEXT_BLOCK:
        result = load_next_block(l, &r);
        break;
    case RECORD_SESSION:
        result = load_session(l, &r);
        break;
    case RECORD_NAME:
        result = load_name(l, &r);
        break;
    case RECORD_CLAIM:
        result = load_claim(l, &r);
        break;
    case RECORD_END:
        *ret_end = true;
        result = fl_reader_failed(&r) || fl_reader_left(&r) != 0 || !last_name_is_valid(l)
                     ? FL_E_MALFORMED
                     : FL_OK;
        break;
    default:
        return FL_E_MALFORMED;
    }
    l->at += r.at;
    return result;
}

static int load_header(struct loader *l)
{
    struct fl_reader r = fl_reader_from(l->data + l->at, l->len - l->at);
    struct fl_machine *m = l->m;
    if (fl_reader_u32(&r) != MAGIC)
        return FL_E_MALFORMED;
    m->level = fl_reader_u16(&r);
    if (fl_reader_failed(&r) || m->level == 0)
        return FL_E_MALFORMED;
    if (m->level > fl_format_level)
        return FL_E_VERSION;
    m->index = fl_reader_u64(&r);
    m->now_ms = fl_reader_u64(&r);
    m->digest = fl_reader_u64(&r);
    l->next_read = fl_reader_u64(&r);
    m->token = fl_reader_u64(&r);
    m->grants = fl_reader_u64(&r);
    m->next_seq = fl_reader_u64(&r);
    l->at += r.at;
    return fl_reader_failed(&r) || m->token > FL_TOKEN_MAX ? FL_E_MALFORMED : FL_OK;
}

static int compare_ranks(const void *a, const void *b)
{
    const struct ranked_claim *x = a, *y = b;

    return (x->rank > y->rank) - (x->rank < y->rank);
}

static int compare_dues(const void *a, const void *b)
{
    const struct due *x = FL_CONTAINER_OF(*(struct fl_heap_node *const *)a, struct due, node);
    const struct due *y = FL_CONTAINER_OF(*(struct fl_heap_node *const *)b, struct due, node);

    return (x->seq > y->seq) - (x->seq < y->seq);
}

static void order_block(struct fl_machine *m, const struct due *due)
{
    struct block *block;

    if (due->kind != DUE_BLOCK)
        return;
    block = fl_slab_at(&m->blocks, due->owner);
    fl_list_remove(&block->in_machine);
    fl_list_append(&m->owned_blocks, &block->in_machine);
}

/* Events that are due at the same time happen in the order of arrival, also on a replica that was
 * restored from a snapshot. Two events with the same number are invalid, because their order would
 * be unknown. */
static int order_dues(struct fl_machine *m)
{
    struct fl_heap ordered = FL_HEAP_INIT;
    size_t n = m->due.len;
    int result = FL_OK;

    if (n == 0)
        return FL_OK;
    qsort(m->due.nodes, n, sizeof *m->due.nodes, compare_dues);
    for (size_t i = 0; i < n; i++) {
        if (i != 0 && compare_dues(&m->due.nodes[i - 1], &m->due.nodes[i]) == 0)
            result = FL_E_MALFORMED;
    }
    for (size_t i = 0; i < n; i++) {
        order_block(m, FL_CONTAINER_OF(m->due.nodes[i], struct due, node));
        m->due.nodes[i]->place = 0;
        fl_heap_set(&ordered, m->due.nodes[i], m->due.nodes[i]->key);
    }
    fl_heap_deinit(&m->due);
    m->due = ordered;
    return result;
}

static int link_claims(struct loader *l)
{
    fl_names_restored(l->m);
    if (!fl_claims_restored(l->m))
        return FL_E_MALFORMED;
    if (l->n_claims != 0)
        qsort(l->claims, l->n_claims, sizeof *l->claims, compare_ranks);
    for (size_t i = 0; i < l->n_claims; i++) {
        if (i != 0 && l->claims[i - 1].rank == l->claims[i].rank)
            return FL_E_MALFORMED; /* two holders with the same token */
        if (i + AHEAD < l->n_claims)
            __builtin_prefetch(fl_claim_at(l->m, l->claims[i + AHEAD].claim), 1);
        fl_claim_join_session(l->m, l->claims[i].claim);
        if (l->claims[i].rank == l->next_read)
            l->m->next_read = l->claims[i].claim;
    }
    if (l->next_read != 0 && l->m->next_read == 0)
        return FL_E_MALFORMED;
    FL_LIST_EACH(link, &l->m->dead)
    {
        const struct session *session = FL_CONTAINER_OF(link, struct session, in_list);

        if (session->holds == 0 && session->waits == 0)
            return FL_E_MALFORMED;
    }
    return fl_records_link(l->m, &l->reservations) ? order_dues(l->m) : FL_E_MALFORMED;
}

static int load_all(struct loader *l)
{
    bool is_end = false;
    int r = fill(l);

    if (r == FL_OK)
        r = load_header(l);
    while (r == FL_OK && !is_end) {
        r = fill(l);
        if (r == FL_OK)
            r = load_record(l, &is_end);
    }
    return r == FL_OK ? link_claims(l) : r;
}

int fl_machine_load(const uint64_t hash_key[2], fl_machine_source read, void *ctx,
                    struct fl_machine **ret_machine)
{
    struct loader l = {.m = fl_machine_new(hash_key), .read = read, .ctx = ctx};
    int r;

    l.data = fl_xalloc(PIECE_BYTES + RECORD_MAX);
    r = load_all(&l);
    free(l.data);
    free(l.claims);
    fl_buf_deinit(&l.rules);
    fl_buf_deinit(&l.access);
    fl_buf_deinit(&l.placement);
    fl_buf_deinit(&l.reservations);
    if (r < 0) {
        fl_machine_free(l.m);
        return r;
    }
    *ret_machine = l.m;
    return FL_OK;
}
