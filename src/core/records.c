#include "core/records.h"

#include "base/error.h"

void fl_due_save(struct fl_buf *buf, const struct due *due)
{
    fl_buf_put_varint(buf, due->node.key);
    fl_buf_put_varint(buf, due->seq);
}

struct due *fl_due_load(struct fl_machine *m, struct fl_reader *r, fl_handle owner,
                        enum due_kind kind)
{
    uint64_t at_ms = fl_reader_varint(r), seq = fl_reader_varint(r);

    r->failed |= seq >= m->next_seq;
    return fl_due_new(m, owner, kind, at_ms, seq);
}

/* --- Limits --- */

bool fl_limit_is_other(const struct fl_machine *m, fl_handle lock, uint32_t limit)
{
    return limit != 0 && limit != fl_lock_queue(m, fl_lock_at(m, lock))->limit;
}

uint32_t fl_limit_load(const struct fl_machine *m, struct fl_reader *r, fl_handle lock,
                       bool is_other)
{
    const struct lock_queue *queue = fl_lock_queue(m, fl_lock_at(m, lock));
    uint32_t first_limit = queue != NULL ? queue->limit : 0;
    uint64_t limit;

    if (!is_other)
        return first_limit;
    limit = fl_reader_varint(r);
    r->failed |= m->level < 4 || first_limit == 0 || limit == 0 || limit > FL_LIMIT_MAX ||
                 limit == first_limit;
    return r->failed ? first_limit : (uint32_t)limit;
}

/* --- Slots --- */

static void save_slots(struct fl_buf *buf, const struct permits *permits)
{
    struct fl_slot_ranges slots = fl_permits_slots(permits);

    for (uint32_t i = 0; i < slots.n; i++) {
        fl_buf_put_varint(buf, slots.at[i].first);
        if (permits->n > 1)
            fl_buf_put_varint(buf, slots.at[i].last);
    }
}

static void load_slots(struct fl_machine *m, struct fl_reader *r, fl_handle lock, uint32_t n,
                       uint32_t limit, struct permits *ret_permits)
{
    struct fl_slot_range ranges[FL_TERMS_RANGES_MAX];
    uint32_t n_ranges = 0;

    for (uint64_t left = n, first_min = 0; left != 0 && !r->failed; n_ranges++) {
        uint64_t first = fl_reader_varint(r), last = n > 1 ? fl_reader_varint(r) : first;

        r->failed |= n_ranges == FL_TERMS_RANGES_MAX || first < first_min || last < first ||
                     last >= FL_LIMIT_MAX || last - first >= left;
        if (r->failed)
            return;
        ranges[n_ranges] = (struct fl_slot_range){(uint32_t)first, (uint32_t)last};
        left -= last - first + 1;
        first_min = last + 2;
    }
    if (!r->failed)
        r->failed =
            !fl_permits_restore(m, fl_name_need_queue(m, lock),
                                (struct fl_slot_ranges){ranges, n_ranges}, limit, ret_permits);
}

/* --- Extras --- */

enum { SET_WHOLE, SET_BROKEN, SET_LOST_ONE_NAME };

static void save_loss(struct fl_buf *buf, const struct extra *extra)
{
    if (extra->lost_name_hash == 0) {
        fl_buf_put_u8(buf, extra->is_broken ? SET_BROKEN : SET_WHOLE);
        return;
    }
    fl_buf_put_u8(buf, SET_LOST_ONE_NAME);
    fl_buf_put_u64(buf, extra->lost_name_hash);
}

static void load_loss(const struct fl_machine *m, struct fl_reader *r, struct extra *extra)
{
    uint8_t state = fl_reader_u8(r);

    extra->is_broken = state != SET_WHOLE;
    if (state == SET_LOST_ONE_NAME && m->level >= 3)
        extra->lost_name_hash = fl_reader_u64(r);
    r->failed |= state > SET_BROKEN && extra->lost_name_hash == 0;
}

void fl_extra_save(const struct fl_machine *m, struct fl_buf *buf, fl_handle handle)
{
    const struct claim *claim = fl_claim_at(m, handle);
    const struct lock_queue *queue = fl_lock_queue(m, fl_lock_at(m, claim->lock));
    const struct extra *extra = fl_extra__find(m, handle);
    struct fl_terms terms = {
        .min_hold_ms = extra->min_hold_ms,
        .take = extra->permits.n,
        .newest_only = queue != NULL && queue->newest == handle,
        .wait_for_self = extra->waits_for_self,
        .value = fl_extra_value(extra),
        .also = fl_extra_parts(extra),
    };

    fl_terms_code(&(struct fl_codec){.to = buf}, &terms);
    fl_buf_put_varint(buf, extra->terms_hash);
    if (claim->is_wait)
        return;
    save_slots(buf, &extra->permits);
    fl_buf_put_varint(buf, extra->set_token);
    if (extra->set_token != 0) {
        fl_buf_put_u8(buf, extra->is_follower);
        save_loss(buf, extra);
    }
}

static bool terms_fit(const struct fl_machine *m, const struct claim *claim, uint32_t limit,
                      struct fl_terms terms)
{
    const struct lock *lock = fl_lock_at(m, claim->lock);
    struct fl_part first = {fl_name_of(m, lock), FL_MODE_EXCLUSIVE, 0};
    const char *why;

    if (fl_terms_take_several(&terms) && m->level < 3)
        return false;
    /* `take` belongs to this claim's name, which need not be the first name of its set. */
    if (terms.take != 0 && (claim->mode != FL_MODE_COUNTED || terms.take > limit))
        return false;
    if (terms.replaces_fast || (terms.wait_for_self && (m->level < 3 || terms.also.len == 0)))
        return false;
    if (terms.also.len != 0 &&
        (!claim->is_wait || !fl_part_next(&terms.also, &first) || terms.also.len == 0))
        return false;
    if (terms.newest_only && (!claim->is_wait || fl_lock_queue_at(m, lock->queue)->newest != 0))
        return false;
    terms.take = first.take;
    return terms.lease_ms == 0 && fl_terms_fault(first, 0, &terms, false, &why) == NULL;
}

int fl_extra_load(struct fl_machine *m, struct fl_reader *r, fl_handle handle, uint32_t limit)
{
    const struct claim *claim = fl_claim_at(m, handle);
    struct fl_codec codec = {.from = r};
    struct fl_terms terms = {0};
    struct extra *extra;
    fl_token set_token;

    fl_terms_code(&codec, &terms);
    if (fl_reader_failed(r) || !terms_fit(m, claim, limit, terms))
        return FL_E_MALFORMED;
    extra = fl_extra_add(m, handle, terms.value, terms.also);
    extra->min_hold_ms = terms.min_hold_ms;
    extra->waits_for_self = terms.wait_for_self;
    extra->permits.n = terms.take != 0 ? terms.take : 1;
    extra->terms_hash = fl_reader_varint(r);
    if (terms.newest_only)
        fl_name_need_queue(m, claim->lock)->newest = handle;
    if (claim->is_wait)
        return fl_reader_failed(r) || extra->terms_hash == 0 ? FL_E_MALFORMED : FL_OK;
    if (claim->mode == FL_MODE_COUNTED)
        load_slots(m, r, claim->lock, extra->permits.n, limit, &extra->permits);
    set_token = fl_reader_varint(r);
    if (set_token != 0) {
        /* Set `is_follower` directly below, because the requests are not indexed yet. */
        fl_claim_join_set(m, handle, set_token, false);
        fl_codec_bool(&codec, &extra->is_follower);
        load_loss(m, r, extra);
    }
    return fl_reader_failed(r) ? FL_E_MALFORMED : FL_OK;
}

/* --- Blocks --- */

enum { MODE_HAS_PERMITS = 8, MODE_HAS_LIMIT = 16 };

static void save_owner(struct fl_buf *buf, const struct block_owner *owner)
{
    const struct client_usage *user = owner->client_usage;

    fl_buf_put_u64(buf, owner->id.high);
    fl_buf_put_u64(buf, owner->id.low);
    fl_buf_put_str(buf, (struct fl_str){owner->client, owner->client_len});
    fl_buf_put_str(buf, (struct fl_str){user->name, user->is_proven ? user->name_len : 0});
}

void fl_block_save(const struct fl_machine *m, struct fl_buf *buf, const struct block *block,
                   const uint32_t *order)
{
    bool has_limit = fl_limit_is_other(m, block->lock, block->permits.limit);

    fl_buf_put_u8(buf, block->kind);
    fl_buf_put_u8(buf, (uint8_t)(block->mode | (block->permits.n > 1 ? MODE_HAS_PERMITS : 0) |
                                 (has_limit ? MODE_HAS_LIMIT : 0)));
    if (has_limit)
        fl_buf_put_varint(buf, block->permits.limit);
    if (block->permits.n > 1)
        fl_buf_put_varint(buf, block->permits.n);
    if (block->kind == FL_BLOCK_RESERVED) {
        fl_buf_put_varint(buf, order != NULL ? order[fl_claim_at(m, block->wait)->session] : 0);
        fl_buf_put_u64(buf, fl_claim_at(m, block->wait)->request_id);
        return;
    }
    save_owner(buf, block->owner);
    fl_buf_put_varint(buf, block->token);
    fl_due_save(buf, block->due);
    save_slots(buf, &block->permits);
}

static void load_owner(struct fl_machine *m, struct fl_reader *r, struct block *block)
{
    uint64_t high = fl_reader_u64(r), low = fl_reader_u64(r);
    struct fl_str client = fl_reader_str(r, FL_CLIENT_MAX);
    struct fl_str identity = fl_reader_str(r, FL_IDENTITY_MAX);

    r->failed |= fl_client_name_fault(client) != NULL || fl_client_name_fault(identity) != NULL;
    if (!r->failed)
        fl_block_own(m, block, (struct fl_session_id){high, low}, client, identity);
}

int fl_block_load(struct fl_machine *m, struct fl_reader *r, fl_handle lock,
                  struct fl_buf *reservations)
{
    uint8_t kind = fl_reader_u8(r), mode = fl_reader_u8(r);
    uint32_t n_permits = 1, limit;
    struct lock_queue *queue;
    struct block *block;

    if (lock == 0)
        return FL_E_MALFORMED;
    queue = fl_name_need_queue(m, lock);
    limit = fl_limit_load(m, r, lock, (mode & MODE_HAS_LIMIT) != 0);
    mode &= (uint8_t)~MODE_HAS_LIMIT;
    if (mode == (FL_MODE_COUNTED | MODE_HAS_PERMITS) && m->level >= 3) {
        mode = FL_MODE_COUNTED;
        fl_codec_varint32(&(struct fl_codec){.from = r}, &n_permits);
        if (n_permits < 2 || n_permits > FL_LIMIT_MAX)
            return FL_E_MALFORMED;
    }
    if (m->level < 2 || kind == 0 || kind > FL_BLOCK_RESERVED || mode == FL_MODE_NONE ||
        mode > FL_MODE_COUNTED || (mode == FL_MODE_COUNTED) != (limit != 0) ||
        !fl_lock_has_room(m, fl_lock_at(m, lock), (struct fl_part){.mode = mode, .limit = limit}))
        return FL_E_MALFORMED;
    if (mode == FL_MODE_COUNTED && fl_permits_taken(queue) + n_permits > limit)
        return FL_E_MALFORMED;
    block = fl_block_new(m, lock, kind, mode);
    if (kind == FL_BLOCK_RESERVED) {
        block->permits = fl_permits_reserve(m, queue, n_permits, limit);
        fl_buf_put_u32(reservations, block->self);
        fl_buf_put_u64(reservations, fl_reader_varint(r));
        fl_buf_put_u64(reservations, fl_reader_u64(r));
    } else {
        load_owner(m, r, block);
        block->token = fl_reader_varint(r);
        block->due = fl_due_load(m, r, block->self, DUE_BLOCK);
        if (mode == FL_MODE_COUNTED)
            load_slots(m, r, lock, n_permits, limit, &block->permits);
    }
    return fl_reader_failed(r) ? FL_E_MALFORMED : FL_OK;
}

/* --- After the last record --- */

static bool link_reservation(struct fl_machine *m, struct fl_reader *r)
{
    struct block *block = fl_slab_at(&m->blocks, fl_reader_u32(r));
    uint64_t place = fl_reader_u64(r), request_id = fl_reader_u64(r);

    block->wait = place < m->n_places ? fl_claim_find(m, m->sessions[place], request_id) : 0;
    if (block->wait == 0 || fl_extra_parts(fl_extra(m, block->wait)).len == 0)
        return false;
    fl_list_append(&fl_extra__find(m, block->wait)->reserved, &block->in_owner);
    return true;
}

bool fl_records_link(struct fl_machine *m, const struct fl_buf *reservations)
{
    struct fl_reader r = fl_reader_from(reservations->data, reservations->len);
    size_t cursor = 0;

    while (fl_reader_left(&r) != 0)
        if (!link_reservation(m, &r))
            return false;
    for (const struct extra *extra; (extra = fl_map_next(&m->extras, &cursor)) != NULL;) {
        if (fl_claim_is_of_set(m, extra->claim) && !fl_set_is_in_order(m, extra->claim))
            return false;
        if (extra->parts_len != 0)
            fl_usage_count_set(m, extra->claim, 1);
    }
    for (uint32_t i = 0; i < m->n_places; i++)
        if (m->sessions[i]->is_lease && !fl_lease_is_valid(m, m->sessions[i]))
            return false;
    return true;
}
