#include "protocol/message.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/codec.h"
#include "base/error.h"

static void code_place(struct fl_codec *c, struct fl_request_place *place)
{
    fl_codec_varint(c, &place->key);
    fl_codec_varint(c, &place->rank);
    fl_codec_varint(c, &place->visited);
}

static void code_flags(struct fl_codec *c, bool *first, bool *second)
{
    unsigned flags = (*first ? 1 : 0) | (*second ? 2 : 0);

    fl_codec_enum(c, &flags, 3);
    *first = flags & 1;
    *second = flags & 2;
}

/* Whether the message has more than level 1 knows. That part comes last, unless it is empty. */
static bool has_tail(const struct fl_codec *c, bool is_needed)
{
    return c->from != NULL ? fl_reader_left(c->from) != 0 : is_needed;
}

static void code_tail(struct fl_codec *c, struct fl_str *tail)
{
    if (!has_tail(c, tail->len != 0))
        return;
    fl_codec_str(c, tail, FL_MESSAGE_STR_MAX);
    if (tail->len == 0)
        c->from->failed = true;
}

/* The encoded type of an ACQUIRE with terms beyond level 1, whose nodes refuse it by this type. */
#define ACQUIRE_WITH_TERMS (0x80 | FL_REQ_ACQUIRE)

static enum fl_request_type decoded_type(uint8_t type)
{
    return type == ACQUIRE_WITH_TERMS ? FL_REQ_ACQUIRE : (enum fl_request_type)type;
}

static uint8_t encoded_type(const struct fl_request *q)
{
    bool has_terms = q->type == FL_REQ_ACQUIRE && fl_terms_beyond_basic(&q->terms) != NULL;

    return has_terms ? ACQUIRE_WITH_TERMS : (uint8_t)q->type;
}

/* --- Requests --- */

/* The encoded fields of each type, in this order. */
enum field {
    F_SESSION = 1 << 0,
    F_REQUEST_ID = 1 << 1,
    F_NAME = 1 << 2,
    F_TOKEN = 1 << 3,
    F_MODE = 1 << 4,    /* with limit */
    F_WAIT = 1 << 5,    /* wait_ms, terms */
    F_OPTIONS = 1 << 6, /* client, ttl_ms, lock_delay_ms */
    F_FLAGS = 1 << 7,   /* abandon, is_prefix */
    F_FROM_INDEX = 1 << 8,
    F_IDENTITY = 1 << 9,
    F_RULES = 1 << 10,
    F_PLACE = 1 << 11,
    F_BODY = 1 << 12,
};

/* All other types contain their protobuf message. */
static const uint32_t own_fields[FL_REQ_LAST + 1] = {
    [FL_REQ_OPEN_SESSION] = F_SESSION | F_OPTIONS,
    [FL_REQ_RESUME_SESSION] = F_SESSION | F_PLACE,
    [FL_REQ_KEEP_ALIVE] = F_SESSION,
    [FL_REQ_CLOSE_SESSION] = F_SESSION,
    [FL_REQ_AWAIT_SESSION_END] = F_SESSION,
    [FL_REQ_ACQUIRE] = F_SESSION | F_REQUEST_ID | F_NAME | F_MODE | F_WAIT | F_IDENTITY,
    [FL_REQ_RELEASE] = F_SESSION | F_NAME | F_TOKEN,
    [FL_REQ_CANCEL] = F_SESSION | F_REQUEST_ID | F_FLAGS | F_IDENTITY,
    [FL_REQ_WATCH] = F_NAME | F_FLAGS | F_FROM_INDEX,
    [FL_REQ_UNWATCH] = F_REQUEST_ID,
    [FL_REQ_WATCH_MORE] = F_REQUEST_ID,
    [FL_REQ_SET_RULES] = F_FROM_INDEX | F_RULES,
    [FL_REQ_SET_LARGE_RULES] = F_FROM_INDEX | F_RULES,
    [FL_REQ_GET_SESSION] = F_SESSION,
    [FL_REQ_HELLO] = F_FROM_INDEX,
};

static uint32_t fields_of(enum fl_request_type type)
{
    return own_fields[type] != 0 ? own_fields[type] : F_BODY;
}

bool fl_request_has_body(enum fl_request_type type)
{
    return fields_of(type) == F_BODY;
}

static void code_fields(struct fl_codec *c, struct fl_request *q, uint8_t type)
{
    uint32_t fields = fields_of(q->type);

    if (fields & F_SESSION)
        fl_session_id_code(c, &q->session);
    if (fields & F_REQUEST_ID)
        fl_codec_varint(c, &q->request_id);
    if (fields & F_NAME)
        fl_codec_str(c, &q->name, FL_MESSAGE_STR_MAX);
    if (fields & F_TOKEN)
        fl_codec_varint(c, &q->token);
    if (fields & F_MODE) {
        fl_codec_enum(c, &q->mode, UINT8_MAX);
        fl_codec_varint32(c, &q->limit);
    }
    if (fields & F_WAIT) {
        fl_codec_varint32(c, &q->wait_ms);
        if (type == ACQUIRE_WITH_TERMS)
            fl_terms_code(c, &q->terms);
        else
            fl_codec_varint32(c, &q->terms.min_hold_ms);
        if (q->terms.lease_ms != 0)
            fl_codec_str(c, &q->client, FL_MESSAGE_STR_MAX);
    }
    if (fields & F_OPTIONS) {
        fl_codec_str(c, &q->client, FL_MESSAGE_STR_MAX);
        fl_codec_varint32(c, &q->ttl_ms);
        fl_codec_varint32(c, &q->lock_delay_ms);
    }
    if (fields & F_FLAGS)
        code_flags(c, &q->abandon, &q->is_prefix);
    if (fields & F_FROM_INDEX)
        fl_codec_varint(c, &q->from_index);
    if (fields & F_IDENTITY)
        fl_codec_u16(c, &q->call_id);
    if (fields & F_RULES)
        fl_codec_str(c, &q->rules, FL_RULES_BYTES_MAX);
    if (fields & F_PLACE)
        code_place(c, &q->place);
    if (fields & F_BODY)
        fl_codec_str(c, &q->body, SIZE_MAX);
}

void fl_request_encode(struct fl_buf *buf, const struct fl_request *request)
{
    struct fl_codec c = {.to = buf};
    struct fl_request q = *request;
    uint8_t type = encoded_type(request);

    FL_REQUIRE(q.type >= FL_REQ_OPEN_SESSION && q.type <= FL_REQ_LAST);
    fl_buf_put_u8(buf, type);
    fl_buf_put_varint(buf, q.tag);
    fl_buf_put_str(buf, q.identity);
    code_fields(&c, &q, type);
}

int fl_request_decode(const void *data, size_t len, struct fl_request *ret_request)
{
    struct fl_reader r = fl_reader_from(data, len);
    struct fl_codec c = {.from = &r};
    struct fl_request q = {.frame = {data, len}};
    uint8_t type = fl_reader_u8(&r);
    int result;

    q.type = decoded_type(type);
    q.tag = fl_reader_varint(&r);
    q.identity = fl_reader_str(&r, FL_IDENTITY_MAX);
    if (fl_reader_failed(&r) || q.type == 0)
        return FL_E_MALFORMED;
    if (q.type > FL_REQ_LAST) {
        *ret_request = q;
        return FL_E_VERSION;
    }
    code_fields(&c, &q, type);
    result = type == encoded_type(&q) ? fl_reader_end(&r) : FL_E_MALFORMED;
    if (result < 0 && type == ACQUIRE_WITH_TERMS) /* an option of a later release */
        result = FL_E_VERSION;
    if (result != FL_E_MALFORMED)
        *ret_request = q;
    return result;
}

/* --- Replies: a header, then the reason of a refusal, or the answer's fields --- */

/* Minimum size of one element: a count that exceeds the message is refused before memory is
 * allocated. */
#define REQUEST_BYTES_MIN 4

static void make_requests(struct fl_reader *r, uint64_t n, struct fl_reply *reply)
{
    if (n > fl_reader_left(r) / REQUEST_BYTES_MIN)
        r->failed = true;
    if (r->failed || n == 0)
        return;
    reply->requests = fl_xcalloc(n, sizeof *reply->requests);
    reply->n_requests = n;
}

static void code_requests(struct fl_codec *c, struct fl_reply *reply)
{
    uint64_t n = reply->n_requests;

    fl_codec_varint(c, &n);
    if (c->from != NULL)
        make_requests(c->from, n, reply);
    for (size_t i = 0; i < reply->n_requests; i++) {
        struct fl_reply_request *q = &reply->requests[i];

        fl_codec_str(c, &q->name, FL_MESSAGE_STR_MAX);
        fl_codec_varint(c, &q->request_id);
        fl_codec_enum(c, &q->mode, FL_MODE_COUNTED);
        fl_codec_varint(c, &q->token);
    }
}

static bool has_slots(const struct fl_reply *reply)
{
    for (size_t i = 0; i < reply->n_requests; i++)
        if (reply->requests[i].has_slot)
            return true;
    return false;
}

static void code_slots(struct fl_codec *c, struct fl_reply *reply)
{
    if (!has_tail(c, has_slots(reply)))
        return;
    for (size_t i = 0; i < reply->n_requests; i++) {
        fl_codec_bool(c, &reply->requests[i].has_slot);
        if (reply->requests[i].has_slot)
            fl_codec_varint32(c, &reply->requests[i].slot);
    }
    if (!has_slots(reply))
        c->from->failed = true;
}

static void code_acquired(struct fl_codec *c, struct fl_reply *reply)
{
    fl_session_id_code(c, &reply->session);
    fl_codec_varint(c, &reply->request_id);
    fl_codec_varint(c, &reply->token);
    fl_codec_enum(c, &reply->mode, FL_MODE_COUNTED);
    fl_codec_varint32(c, &reply->limit);
    fl_codec_varint32(c, &reply->ttl_ms);
    fl_codec_str(c, &reply->holder_client, FL_MESSAGE_STR_MAX);
    fl_codec_varint(c, &reply->holder_token);
    fl_codec_varint32(c, &reply->holder_for_ms);
    code_tail(c, reply->answer == FL_ANS_SET_SPLIT ? &reply->text : &reply->body);
}

static void code_answer(struct fl_codec *c, struct fl_reply *reply)
{
    fl_codec_enum(c, &reply->answer, FL_ANS_LAST);
    fl_codec_varint(c, &reply->index);
    switch (reply->request_type) {
    case FL_REQ_OPEN_SESSION:
    case FL_REQ_KEEP_ALIVE:
    case FL_REQ_RESUME_SESSION:
        fl_session_id_code(c, &reply->session);
        fl_codec_varint32(c, &reply->ttl_ms);
        if (reply->request_type == FL_REQ_RESUME_SESSION) {
            code_requests(c, reply);
            fl_codec_bool(c, &reply->more);
            code_place(c, &reply->place);
            code_slots(c, reply);
        } else if (reply->request_type == FL_REQ_KEEP_ALIVE && has_tail(c, reply->must_resume)) {
            fl_codec_bool(c, &reply->must_resume);
            if (!reply->must_resume)
                c->from->failed = true;
        }
        break;
    case FL_REQ_ACQUIRE:
        code_acquired(c, reply);
        break;
    case FL_REQ_GET_SESSION:
        fl_codec_varint32(c, &reply->ttl_ms);
        fl_codec_str(c, &reply->holder_client, FL_MESSAGE_STR_MAX);
        fl_codec_str(c, &reply->text, FL_MESSAGE_STR_MAX);
        break;
    case FL_REQ_PING:
        fl_codec_varint(c, &reply->leader_id);
        fl_codec_varint(c, &reply->term);
        break;
    default:
        fl_codec_varint(c, &reply->token);
        if (fl_request_has_body(reply->request_type))
            fl_codec_str(c, &reply->body, SIZE_MAX);
    }
}

static void code_by_status(struct fl_codec *c, struct fl_reply *reply)
{
    switch (reply->status) {
    case FL_REPLY_ANSWER:
        code_answer(c, reply);
        break;
    case FL_REPLY_NOT_LEADER:
        fl_codec_varint(c, &reply->leader_id);
        fl_codec_varint(c, &reply->term);
        break;
    case FL_REPLY_INVALID:
    case FL_REPLY_DENIED:
    case FL_REPLY_UNAUTHENTICATED:
        fl_codec_str(c, &reply->field, FL_MESSAGE_STR_MAX);
        fl_codec_str(c, &reply->text, FL_MESSAGE_STR_MAX);
        break;
    case FL_REPLY_BUSY:
    case FL_REPLY_DISK_FULL:
    case FL_REPLY_MEMORY_FULL:
    case FL_REPLY_STATES_DIFFER:
    case FL_REPLY_NOT_READY:
    case FL_REPLY_CHANGING:
        fl_codec_varint32(c, &reply->retry_ms);
        break;
    case FL_REPLY_OVER_QUOTA:
        fl_codec_str(c, &reply->text, FL_MESSAGE_STR_MAX);
        fl_codec_varint32(c, &reply->retry_ms);
        break;
    case FL_REPLY_WRONG_HOME:
        fl_codec_str(c, &reply->home.name, FL_MESSAGE_STR_MAX);
        fl_codec_str(c, &reply->home.endpoints, FL_MESSAGE_STR_MAX);
        fl_codec_str(c, &reply->home.url, FL_MESSAGE_STR_MAX);
        break;
    case FL_REPLY_STRICT_ONLY:
    case FL_REPLY_FAST_FAILED:
        FL_UNREACHABLE(); /* above FL_REPLY_LAST: never encoded */
    }
}

void fl_reply_encode(struct fl_buf *buf, const struct fl_reply *reply)
{
    struct fl_codec c = {.to = buf};
    struct fl_reply copy = *reply;

    fl_buf_put_u8(buf, (uint8_t)copy.request_type);
    fl_buf_put_u8(buf, (uint8_t)copy.status);
    fl_buf_put_varint(buf, copy.tag);
    code_by_status(&c, &copy);
}

int fl_reply_decode(const void *data, size_t len, struct fl_reply *ret_reply)
{
    struct fl_reader r = fl_reader_from(data, len);
    struct fl_codec c = {.from = &r};
    struct fl_reply reply = {0};
    enum fl_request_type type = decoded_type(fl_reader_u8(&r));
    uint8_t status = fl_reader_u8(&r);
    int result;

    if (fl_reader_failed(&r) || type == 0)
        return FL_E_MALFORMED;
    if (type > FL_REQ_LAST || status > FL_REPLY_LAST)
        return FL_E_VERSION;
    reply.request_type = type;
    reply.status = (enum fl_reply_status)status;
    reply.tag = fl_reader_varint(&r);
    code_by_status(&c, &reply);
    result = fl_reader_end(&r);
    if (result == FL_OK)
        *ret_reply = reply;
    else
        fl_reply_deinit(&reply);
    return result;
}

void fl_reply_deinit(struct fl_reply *reply)
{
    if (reply == NULL)
        return;
    free(reply->requests);
    *reply = (struct fl_reply){0};
}

/* --- Pushes --- */

enum push_field {
    P_LEADER = 1 << 0, /* leader_id, term */
    P_TAG = 1 << 1,
    P_INDEX = 1 << 2,
    P_SESSION = 1 << 3,
    P_REQUEST_ID = 1 << 4,
    P_NAME = 1 << 5, /* with token */
    P_CAUSE = 1 << 6,
    P_WAITERS = 1 << 7,
    P_HOLDER = 1 << 8, /* client, mode, granted, present, value; comes last */
    P_WHO = 1 << 9,    /* actor, reason */
    P_TEXT = 1 << 10,
    P_LONG_TEXT = 1 << 11,
};

static const uint32_t push_fields[FL_PUSH_LAST + 1] = {
    [FL_PUSH_LEADER] = P_LEADER,
    [FL_PUSH_LOST] = P_INDEX | P_SESSION | P_REQUEST_ID | P_NAME | P_CAUSE | P_WHO,
    [FL_PUSH_SESSION_END] = P_INDEX | P_SESSION | P_CAUSE | P_WHO,
    [FL_PUSH_CONTENDED] = P_INDEX | P_SESSION | P_NAME | P_WAITERS,
    [FL_PUSH_WATCH] = P_TAG | P_INDEX | P_SESSION | P_NAME | P_CAUSE | P_HOLDER,
    [FL_PUSH_WATCH_END] = P_TAG | P_TEXT,
    [FL_PUSH_CAUGHT_UP] = P_TAG | P_INDEX,
    [FL_PUSH_MEMBERS] = P_INDEX | P_TEXT,
    [FL_PUSH_RULES] = P_INDEX | P_LONG_TEXT,
    [FL_PUSH_STRICT] = P_TEXT,
    [FL_PUSH_PLACEMENT] = P_TAG | P_LONG_TEXT,
    [FL_PUSH_LARGE_PLACEMENT] = P_TAG | P_LONG_TEXT,
    [FL_PUSH_LARGE_RULES] = P_INDEX | P_LONG_TEXT,
};

static void code_push(struct fl_codec *c, struct fl_push *p)
{
    uint32_t fields = push_fields[p->type];

    if (fields & P_LEADER) {
        fl_codec_varint(c, &p->leader_id);
        fl_codec_varint(c, &p->term);
    }
    if (fields & P_TAG)
        fl_codec_varint(c, &p->tag);
    if (fields & P_INDEX)
        fl_codec_varint(c, &p->index);
    if (fields & P_SESSION)
        fl_session_id_code(c, &p->session);
    if (fields & P_REQUEST_ID)
        fl_codec_varint(c, &p->request_id);
    if (fields & P_NAME) {
        fl_codec_str(c, &p->name, FL_MESSAGE_STR_MAX);
        fl_codec_varint(c, &p->token);
    }
    if (fields & P_CAUSE)
        fl_codec_enum(c, &p->cause, FL_CAUSE_LAST);
    if (fields & P_WAITERS)
        fl_codec_varint32(c, &p->waiters);
    if (fields & P_HOLDER) {
        fl_codec_str(c, &p->client, FL_MESSAGE_STR_MAX);
        fl_codec_enum(c, &p->mode, FL_MODE_COUNTED);
        code_flags(c, &p->granted, &p->present);
        code_tail(c, &p->value);
    }
    if (fields & P_WHO) {
        fl_codec_str(c, &p->actor, FL_MESSAGE_STR_MAX);
        fl_codec_str(c, &p->reason, FL_MESSAGE_STR_MAX);
    }
    if (fields & P_TEXT)
        fl_codec_str(c, &p->text, FL_MESSAGE_STR_MAX);
    if (fields & P_LONG_TEXT)
        fl_codec_str(c, &p->text,
                     p->type == FL_PUSH_PLACEMENT || p->type == FL_PUSH_LARGE_PLACEMENT
                         ? FL_PLACEMENT_BYTES_MAX
                         : FL_RULES_BYTES_MAX);
}

void fl_push_encode(struct fl_buf *buf, const struct fl_push *push)
{
    struct fl_codec c = {.to = buf};
    struct fl_push p = *push;

    FL_REQUIRE(p.type >= FL_PUSH_LEADER && p.type <= FL_PUSH_LAST);
    fl_buf_put_u8(buf, (uint8_t)p.type);
    code_push(&c, &p);
}

int fl_push_decode(const void *data, size_t len, struct fl_push *ret_push)
{
    struct fl_reader r = fl_reader_from(data, len);
    struct fl_codec c = {.from = &r};
    struct fl_push p = {.type = (enum fl_push_type)fl_reader_u8(&r)};
    int result;

    if (fl_reader_failed(&r) || p.type == 0)
        return FL_E_MALFORMED;
    if (p.type > FL_PUSH_LAST)
        return FL_E_VERSION;
    code_push(&c, &p);
    result = fl_reader_end(&r);
    if (result == FL_OK)
        *ret_push = p;
    return result;
}
