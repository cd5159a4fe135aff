/* Computes the digest of the state (R2 in ARCHITECTURE.md). Each log entry adds another part of the
 * state to a running hash. Nodes therefore find out when their states differ, without ever pausing
 * to read the whole state. */
#include "base/error.h"
#include "core/records.h"
#include "core/saver.h"

/* READ_PER_MS is how many bytes of the state the digest reads per millisecond of log time, so it
 * costs a small and constant share of a CPU under any load. READ_MAX limits the bytes for one
 * entry, because clients wait while an entry is applied. */
#define READ_PER_MS 256u
#define READ_MAX    1024u

static int digest(void *ctx, const void *data, size_t len)
{
    uint64_t *sum = ctx;

    *sum = fl_hash_siphash((struct fl_hash_key){*sum, 0}, data, len);
    return FL_OK;
}

static void read_block(struct saver *s, const struct block *block)
{
    fl_save_name(s, fl_lock_at(s->m, block->lock));
    fl_block_save(s->m, &s->buf, block, NULL);
}

static void read_reservations(struct saver *s, fl_handle claim)
{
    if (!fl_claim_at(s->m, claim)->is_wait || !fl_claim_is_of_set(s->m, claim))
        return;
    FL_LIST_EACH(at, &fl_extra__find(s->m, claim)->reserved)
    {
        read_block(s, FL_CONTAINER_OF(at, struct block, in_owner));
    }
}

/* Reads the next blocks that holds have left. These blocks outlast their sessions, so the digest
 * cycles through them separately. */
static void read_owned_blocks(struct fl_machine *m, struct saver *s, size_t max)
{
    if (m->next_block == &m->owned_blocks)
        m->next_block = m->owned_blocks.next;
    for (; m->next_block != &m->owned_blocks && s->buf.len < max;
         m->next_block = m->next_block->next)
        read_block(s, FL_CONTAINER_OF(m->next_block, struct block, in_machine));
}

/* Reads the next record into the digest. Each session is followed by all its claims. */
static void read_next(struct fl_machine *m, struct saver *s)
{
    struct session *session;

    if (m->next_read != 0) {
        fl_save_name(s, fl_lock_at(m, fl_claim_at(m, m->next_read)->lock));
        fl_save_claim(s, m->next_read);
        read_reservations(s, m->next_read);
        m->next_read = fl_claim_next(m, m->next_read);
        return;
    }
    session = FL_CONTAINER_OF(fl_list_first(&m->live), struct session, in_list);
    fl_list_remove(&session->in_list);
    fl_list_append(&m->live, &session->in_list);
    fl_save_session(s, session);
    m->next_read = session->holds != 0 ? session->holds : session->waits;
}

void fl_machine_update_digest(struct fl_machine *m, uint64_t passed_ms)
{
    struct saver s = {.m = m, .write = digest, .ctx = &m->digest};
    size_t n_rules = fl_rules_count(m->rules), n_items = fl_access_count(m->access);
    size_t max = passed_ms < READ_MAX / READ_PER_MS ? passed_ms * READ_PER_MS : READ_MAX;

    fl_buf_reserve(&s.buf, 2 * READ_MAX);
    fl_save_header(&s);
    fl_buf_put_u64(&s.buf, fl_machine_next_due(m));
    fl_buf_put_u64(&s.buf, fl_rules_serial(m->rules));
    if (m->placed.hash != 0)
        fl_buf_put_u64(&s.buf, m->placed.hash);
    fl_save_leases(&s);
    if (m->fast.last_mark != 0 || m->fast.changes != 0)
        fl_buf_put_u64(&s.buf, m->fast.last_mark + m->fast.changes);
    if (m->blocks.used != 0)
        fl_buf_put_u32(&s.buf, m->blocks.used);
    if (n_rules != 0)
        fl_access_rule_put(&s.buf, fl_rules_at(m->rules, m->index % n_rules));
    if (n_items != 0)
        fl_access_item_put(&s.buf, fl_access_at(m->access, m->index % n_items));
    /* Read at most one full cycle. Dead sessions are skipped, because their claims end soon. */
    for (uint64_t n = m->n_sessions != 0 ? m->n_sessions + m->n_holds + m->n_waits : 0;
         n != 0 && s.buf.len < max; n--)
        read_next(m, &s);
    read_owned_blocks(m, &s, s.buf.len + max);
    fl_saver_flush(&s, 0);
    fl_buf_deinit(&s.buf);
}
