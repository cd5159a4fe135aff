/* The old state machine treated repeated requests differently. One different grant would shift all
 * later tokens, and then releases would miss their holds. So each command is applied on its own,
 * following these old rules:
 *
 * - A repeated acquire does not shorten the wait.
 * - Only the last call that sent a request can cancel it, whether or not other calls are open.
 * - Every call gets the remembered answer of a finished request. */
#include "recovery/convert/old_log.h"

#include "base/assert.h"
#include "base/codec.h"
#include "base/error.h"
#include "core/command.h"
#include "core/internal.h"

#define OLD_BATCH_VERSION 1

/* The old command types up to FL_CMD_RAISE_TOKEN have the same numbers as the current ones. No node
 * ever wrote type 11. */
enum { OLD_OPEN_OWNED_SESSION = 12, OLD_SET_RULES = 13 };
enum { ACQUIRE_HAS_CALL = 0x80 };
enum { CANCEL_ABANDONS = 1, CANCEL_HAS_CALL = 2 };

/* --- Decoding --- */

static uint32_t read_varint32(struct fl_reader *r)
{
    uint32_t value = 0;

    fl_codec_varint32(&(struct fl_codec){.from = r}, &value);
    return value;
}

static void read_open(struct fl_reader *r, bool has_owner, struct fl_command *c)
{
    c->type = FL_CMD_OPEN_SESSION;
    c->client = fl_reader_str(r, FL_CLIENT_MAX);
    c->ttl_ms = read_varint32(r);
    c->lock_delay_ms = read_varint32(r);
    if (has_owner)
        c->owner = fl_reader_str(r, FL_IDENTITY_MAX);
}

static void read_acquire(struct fl_reader *r, struct fl_command *c)
{
    uint8_t bits;

    c->request_id = fl_reader_u64(r);
    bits = fl_reader_u8(r);
    c->mode = (enum fl_mode)(bits & ~ACQUIRE_HAS_CALL);
    c->limit = read_varint32(r);
    c->wait_ms = read_varint32(r);
    c->name = fl_reader_str(r, FL_NAME_MAX);
    c->call_id = (bits & ACQUIRE_HAS_CALL) ? fl_reader_u16(r) : 0;
}

static void read_cancel(struct fl_reader *r, struct fl_command *c)
{
    uint8_t bits;

    c->request_id = fl_reader_u64(r);
    bits = fl_reader_u8(r);
    c->abandon = (bits & CANCEL_ABANDONS) != 0;
    c->call_id = (bits & CANCEL_HAS_CALL) ? fl_reader_u16(r) : 0;
}

static void read_fields(struct fl_reader *r, uint8_t type, struct fl_command *c)
{
    switch (type) {
    case FL_CMD_OPEN_SESSION:
    case OLD_OPEN_OWNED_SESSION:
        read_open(r, type == OLD_OPEN_OWNED_SESSION, c);
        break;
    case FL_CMD_CLOSE_SESSION:
    case FL_CMD_END_SESSION:
        break;
    case FL_CMD_EXPIRE_SESSION:
        c->term = fl_reader_varint(r);
        break;
    case FL_CMD_NOTE_SILENCE:
        c->silence_ms = read_varint32(r);
        break;
    case FL_CMD_ACQUIRE:
        read_acquire(r, c);
        break;
    case FL_CMD_RELEASE:
    case FL_CMD_FORCE_RELEASE:
        c->token = fl_reader_varint(r);
        c->name = fl_reader_str(r, FL_NAME_MAX);
        break;
    case FL_CMD_CANCEL:
        read_cancel(r, c);
        break;
    case FL_CMD_RAISE_TOKEN:
        c->token = fl_reader_varint(r);
        break;
    case OLD_SET_RULES:
        c->type = FL_CMD_SET_RULES;
        c->serial = fl_reader_varint(r);
        c->rules = fl_reader_str(r, FL_RULES_BYTES_MAX);
        break;
    default:
        r->failed = true;
    }
}

static bool read_command(struct fl_reader *r, struct fl_command *c)
{
    uint8_t type = fl_reader_u8(r);
    const char *why;

    *c = (struct fl_command){.type = (enum fl_command_type)type};
    if (type <= FL_CMD_CANCEL || type == OLD_OPEN_OWNED_SESSION)
        fl_session_id_code(&(struct fl_codec){.from = r}, &c->session);
    read_fields(r, type, c);
    if (type == FL_CMD_END_SESSION || type == FL_CMD_FORCE_RELEASE) {
        c->actor = fl_reader_str(r, FL_CLIENT_MAX);
        c->reason = fl_reader_str(r, FL_REASON_MAX);
    }
    return !fl_reader_failed(r) && fl_command_fault(c, &why) == NULL;
}

/* --- The old rules --- */

static bool repeats_claim(const struct fl_machine *m, const struct fl_command *c,
                          const struct claim *claim)
{
    const struct lock *lock = fl_lock_at(m, claim->lock);
    const struct lock_queue *queue = fl_lock_queue(m, lock);

    return fl_str_equal(fl_name_of(m, lock), c->name) && claim->mode == (unsigned)c->mode &&
           (queue != NULL ? queue->limit : 0) == c->limit;
}

static void answer_every_call(struct session *session)
{
    for (uint32_t i = 0; i < session->n_finished; i++)
        session->finished[i].call_id = 0;
}

/* Applies the old rules for repeated requests. Returns whether the current state machine must still
 * apply the command. */
static bool apply_old_rules(struct fl_machine *m, struct fl_command *c)
{
    struct session *session = fl_session_find(m, c->session);
    fl_call_id call_id = c->call_id;
    fl_handle claim;

    if (session == NULL || (c->type != FL_CMD_ACQUIRE && c->type != FL_CMD_CANCEL))
        return true;
    answer_every_call(session);
    claim = fl_claim_find(m, session, c->request_id);
    if (c->type == FL_CMD_CANCEL) {
        c->call_id = 0;
        return claim == 0 || call_id == 0 || call_id == fl_claim_call(m, fl_claim_at(m, claim));
    }
    if (claim != 0 && repeats_claim(m, c, fl_claim_at(m, claim)))
        fl_claim_set_call(m, fl_claim_at(m, claim), call_id);
    return claim == 0;
}

/* --- Applying --- */

/* Applies one command as a batch of its own. If `command` is NULL, it does only the work that is
 * due, such as expiries. Each step gets what the previous one has left of the entry's work limit.
 * Due work remains only when that limit is used up, so the steps together do the same as the one
 * old entry. */
static void apply_step(struct fl_machine *m, uint64_t term, uint64_t now_ms,
                       const struct fl_command *command)
{
    struct fl_buf batch = FL_BUF_INIT;

    fl_batch_begin(&batch, 1, now_ms);
    if (command != NULL)
        fl_batch_add(&batch, command);
    FL_REQUIRE(fl_machine_apply(m, m->index + 1, term, batch.data, batch.len, NULL, NULL) == FL_OK);
    m->work_per_entry = m->work_left;
    fl_buf_deinit(&batch);
}

int fl_old_log_apply(struct fl_machine *m, uint64_t term, const void *data, size_t len)
{
    struct fl_reader r = fl_reader_from(data, len);
    uint32_t work_per_entry = m->work_per_entry;
    uint8_t version = fl_reader_u8(&r);
    uint64_t now_ms = fl_reader_u64(&r);

    if (fl_reader_failed(&r) || version != OLD_BATCH_VERSION)
        return FL_E_MALFORMED;
    apply_step(m, term, now_ms, NULL);
    while (fl_reader_left(&r) != 0) {
        struct fl_command command;

        if (!read_command(&r, &command))
            return FL_E_MALFORMED;
        if (apply_old_rules(m, &command))
            apply_step(m, term, now_ms, &command);
    }
    m->work_per_entry = work_per_entry;
    return FL_OK;
}

void fl_old_log_finish(struct fl_machine *m, uint64_t index, fl_token token)
{
    FL_REQUIRE(token >= m->token);
    for (uint32_t i = 0; i < m->n_places; i++)
        if (m->sessions[i] != NULL)
            answer_every_call(m->sessions[i]);
    m->index = index;
    m->token = token;
}
