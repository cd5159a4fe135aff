#include "core/command.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/codec.h"
#include "base/error.h"
#include "core/access.h"
#include "core/rules.h"
#include "placement/placement.h"

/* docs/internals/log-format.md describes these bytes; tests/golden pins them. */

/* Further encodings of some commands. */
#define ACQUIRE_WITH_TERMS   13
#define ACQUIRE_OF_LONG_CALL 26 /* always with terms */
#define CANCEL_OF_LONG_CALL  27
#define DETACH_OF_LONG_CALL  28

/* --- Ranges --- */

static const char *name_fault(struct fl_str name, const char **ret_why)
{
    *ret_why = fl_name_fault(name);
    return *ret_why != NULL ? "name" : NULL;
}

static const char *text_fault(const char *field, struct fl_str text, size_t max,
                              const char **ret_why)
{
    if (text.len > max)
        *ret_why = "is too long";
    else if (!fl_str_is_utf8(text))
        *ret_why = "is not valid UTF-8";
    else if (fl_str_has_control(text))
        *ret_why = "has a control character";
    else
        return NULL;
    return field;
}

static const char *user_fault(const struct fl_command *c, const char **ret_why)
{
    *ret_why = fl_client_name_fault(c->client);
    return *ret_why != NULL ? "client" : text_fault("owner", c->owner, FL_IDENTITY_MAX, ret_why);
}

static const char *open_fault(const struct fl_command *c, const char **ret_why)
{
    const char *field = user_fault(c, ret_why);

    if (field != NULL)
        return field;
    if (c->ttl_ms < FL_TTL_MS_MIN || c->ttl_ms > FL_TTL_MS_MAX) {
        *ret_why = "must be 1000 to 3600000";
        return "ttl_ms";
    }
    if (c->lock_delay_ms > FL_LOCK_DELAY_MS_MAX) {
        *ret_why = "must be at most 600000";
        return "lock_delay_ms";
    }
    return NULL;
}

static const char *acquire_fault(const struct fl_command *c, const char **ret_why)
{
    struct fl_part first = {c->name, c->mode, c->limit};
    const char *field = fl_terms_fault(first, c->wait_ms, &c->terms, false, ret_why);

    if (field != NULL || c->terms.lease_ms == 0)
        return field;
    *ret_why = "is not valid for a lease";
    return c->request_id != FL_LEASE_REQUEST_ID ? "request_id" : user_fault(c, ret_why);
}

static const char *lease_fault(const struct fl_command *c, const char **ret_why)
{
    bool has_length = c->terms.lease_ms != 0 || c->type == FL_CMD_SET_LEASE_MAX;

    *ret_why = has_length ? fl_lease_fault(c->terms.lease_ms) : NULL;
    return *ret_why != NULL ? "lease_ms" : user_fault(c, ret_why);
}

static const char *token_fault(fl_token token, const char **ret_why)
{
    if (token >= 1 && token <= FL_TOKEN_MAX)
        return NULL;
    *ret_why = "must be 1 to 9007199254740991";
    return "token";
}

static const char *operator_fault(const struct fl_command *c, const char **ret_why)
{
    const char *field = text_fault("by", c->actor, FL_CLIENT_MAX, ret_why);

    return field != NULL ? field : text_fault("reason", c->reason, FL_REASON_MAX, ret_why);
}

static const char *rules_fault(const struct fl_command *c, const char **ret_why)
{
    struct fl_rules *rules;

    if (fl_rules_new(c->serial, c->rules, &rules) < 0) {
        *ret_why = "are invalid, or have no serial number";
        return "rules";
    }
    fl_rules_free(rules);
    return NULL;
}

static const char *access_fault(const struct fl_command *c, const char **ret_why)
{
    struct fl_access *access;

    if (c->serial <= c->replaces || fl_access_new(NULL, c->items, &access) < 0) {
        *ret_why = "has an invalid serial, secret or limit";
        return "document";
    }
    fl_access_free(access);
    return rules_fault(c, ret_why);
}

/* The state has the table in canonical form, with a floor, and must be able to read it again. */
static const char *table_fault(struct fl_str text)
{
    struct fl_placement *table;
    struct fl_buf canonical = FL_BUF_INIT;
    const char *fault;
    char why[256];
    int r = fl_placement_parse(text, &table, why);

    FL_REQUIRE(r != FL_E_NOMEM); /* all replicas must decide the same */
    if (r < 0)
        return "is invalid";
    fault = fl_placement_missing(table);
    table->floor = FL_TOKEN_MAX;
    fl_placement_write(table, &canonical);
    if (canonical.len > FL_PLACEMENT_BYTES_MAX)
        fault = "is larger than 1 MiB";
    fl_buf_deinit(&canonical);
    free(table);
    return fault;
}

static const char *placement_fault(const struct fl_command *c, const char **ret_why)
{
    if (c->placement.len == 0 || c->serial != 0) {
        *ret_why = "must be 1 to 2^52, and cannot be combined with a table";
        return c->placement.len == 0 && c->serial != 0 && c->serial <= FL_TOKEN_MAX / 2 + 1
                   ? NULL
                   : "version_min";
    }
    *ret_why = c->instance == 0 ? "cannot be set yet, because this cluster has no ID yet"
                                : table_fault(c->placement);
    return *ret_why != NULL ? "table" : NULL;
}

static bool has_session(enum fl_command_type type)
{
    return type < FL_CMD_FORCE_RELEASE || type == FL_CMD_EXTEND_LEASE ||
           type == FL_CMD_RELEASE_LEASE || type == FL_CMD_DETACH || type == FL_CMD_MARK_SESSION ||
           type == FL_CMD_UNMARK_SESSION || type == FL_CMD_WITHDRAW_LEASE ||
           type == FL_CMD_SET_CALLER || type == FL_CMD_MARK_WITH_PLACE ||
           type == FL_CMD_RETURN_LEASE;
}

const char *fl_command_fault(const struct fl_command *c, const char **ret_why)
{
    const char *field;

    if (has_session(c->type) && fl_session_id_is_none(c->session)) {
        *ret_why = "is missing";
        return "session_id";
    }
    switch (c->type) {
    case FL_CMD_OPEN_SESSION:
        return open_fault(c, ret_why);
    case FL_CMD_END_SESSION:
        return operator_fault(c, ret_why);
    case FL_CMD_ACQUIRE:
        return acquire_fault(c, ret_why);
    case FL_CMD_RELEASE:
        field = name_fault(c->name, ret_why);
        return field != NULL ? field : token_fault(c->token, ret_why);
    case FL_CMD_RELEASE_BY_TOKEN:
        field = name_fault(c->name, ret_why);
        if (field == NULL)
            field = token_fault(c->token, ret_why);
        return field != NULL ? field : user_fault(c, ret_why);
    case FL_CMD_FORCE_RELEASE:
        field = name_fault(c->name, ret_why);
        if (field == NULL)
            field = token_fault(c->token, ret_why);
        return field != NULL ? field : operator_fault(c, ret_why);
    case FL_CMD_RAISE_TOKEN:
        return token_fault(c->token, ret_why);
    case FL_CMD_SET_RULES:
        return rules_fault(c, ret_why);
    case FL_CMD_SET_ACCESS:
        field = operator_fault(c, ret_why);
        return field != NULL ? field : access_fault(c, ret_why);
    case FL_CMD_SET_PLACEMENT:
        return placement_fault(c, ret_why);
    case FL_CMD_EXTEND_LEASE:
    case FL_CMD_RELEASE_LEASE:
    case FL_CMD_RETURN_LEASE:
    case FL_CMD_WITHDRAW_LEASE:
    case FL_CMD_SET_LEASE_MAX:
        return lease_fault(c, ret_why);
    case FL_CMD_SET_REDIS:
        return text_fault("redis", c->redis, FL_REDIS_SETTING_MAX, ret_why);
    case FL_CMD_SET_CALLER:
        return text_fault("owner", c->owner, FL_IDENTITY_MAX, ret_why);
    case FL_CMD_MARK_WITH_PLACE:
        *ret_why = "is missing";
        return c->list_place == 0 ? "list_place" : NULL;
    case FL_CMD_MARK_SESSION:
    case FL_CMD_UNMARK_SESSION:
    case FL_CMD_CLOSE_SESSION:
    case FL_CMD_EXPIRE_SESSION:
    case FL_CMD_NOTE_SILENCE:
    case FL_CMD_CANCEL:
    case FL_CMD_DETACH:
        return NULL;
    }
    *ret_why = "is unknown";
    return "type";
}

static bool needs_level_3(const struct fl_command *c)
{
    return c->type == FL_CMD_WITHDRAW_LEASE || c->wait_ms > FL_TERMS_BASIC_WAIT_MS_MAX ||
           fl_terms_take_several(&c->terms) || c->terms.resume || c->terms.replaces_fast ||
           c->terms.wait_for_self;
}

/* --- Bytes --- */

static uint8_t encoded_type(const struct fl_command *c)
{
    bool has_terms = c->type == FL_CMD_ACQUIRE && fl_terms_beyond_basic(&c->terms) != NULL;

    if (c->call_id != fl_call_id_short(c->call_id)) {
        if (c->type == FL_CMD_ACQUIRE)
            return ACQUIRE_OF_LONG_CALL;
        return c->type == FL_CMD_CANCEL ? CANCEL_OF_LONG_CALL : DETACH_OF_LONG_CALL;
    }
    return has_terms ? ACQUIRE_WITH_TERMS : (uint8_t)c->type;
}

static enum fl_command_type decoded_type(uint8_t type)
{
    switch (type) {
    case ACQUIRE_WITH_TERMS:
    case ACQUIRE_OF_LONG_CALL:
        return FL_CMD_ACQUIRE;
    case CANCEL_OF_LONG_CALL:
        return FL_CMD_CANCEL;
    case DETACH_OF_LONG_CALL:
        return FL_CMD_DETACH;
    default:
        return (enum fl_command_type)type;
    }
}

static void code_call_id(struct fl_codec *codec, struct fl_command *c, uint8_t type)
{
    uint16_t short_id = fl_call_id_short(c->call_id);

    if (type >= ACQUIRE_OF_LONG_CALL) {
        fl_codec_u64(codec, &c->call_id);
    } else {
        fl_codec_u16(codec, &short_id);
        c->call_id = short_id;
    }
}

static void code_acquire(struct fl_codec *codec, struct fl_command *c, uint8_t type)
{
    fl_codec_u64(codec, &c->request_id);
    code_call_id(codec, c, type);
    fl_codec_enum(codec, &c->mode, FL_MODE_COUNTED);
    fl_codec_varint32(codec, &c->limit);
    fl_codec_varint32(codec, &c->wait_ms);
    if (type != FL_CMD_ACQUIRE)
        fl_terms_code(codec, &c->terms);
    else
        fl_codec_varint32(codec, &c->terms.min_hold_ms);
    fl_codec_str(codec, &c->name, FL_NAME_MAX);
    if (c->terms.lease_ms != 0) {
        fl_codec_str(codec, &c->client, FL_CLIENT_MAX);
        fl_codec_str(codec, &c->owner, FL_IDENTITY_MAX);
    }
}

static void code_command(struct fl_codec *codec, struct fl_command *c, uint8_t type)
{
    if (has_session(c->type))
        fl_session_id_code(codec, &c->session);
    switch (c->type) {
    case FL_CMD_OPEN_SESSION:
        fl_codec_str(codec, &c->client, FL_CLIENT_MAX);
        fl_codec_varint32(codec, &c->ttl_ms);
        fl_codec_varint32(codec, &c->lock_delay_ms);
        fl_codec_str(codec, &c->owner, FL_IDENTITY_MAX);
        break;
    case FL_CMD_CLOSE_SESSION:
        break;
    case FL_CMD_EXPIRE_SESSION:
        fl_codec_varint(codec, &c->term);
        break;
    case FL_CMD_END_SESSION:
        fl_codec_str(codec, &c->actor, FL_CLIENT_MAX);
        fl_codec_str(codec, &c->reason, FL_REASON_MAX);
        break;
    case FL_CMD_NOTE_SILENCE:
        fl_codec_varint32(codec, &c->silence_ms);
        break;
    case FL_CMD_ACQUIRE:
        code_acquire(codec, c, type);
        break;
    case FL_CMD_RELEASE:
        fl_codec_varint(codec, &c->token);
        fl_codec_str(codec, &c->name, FL_NAME_MAX);
        break;
    case FL_CMD_RELEASE_BY_TOKEN:
        fl_codec_varint(codec, &c->token);
        fl_codec_str(codec, &c->name, FL_NAME_MAX);
        fl_codec_str(codec, &c->owner, FL_IDENTITY_MAX);
        break;
    case FL_CMD_CANCEL:
        fl_codec_u64(codec, &c->request_id);
        code_call_id(codec, c, type);
        fl_codec_bool(codec, &c->abandon);
        break;
    case FL_CMD_FORCE_RELEASE:
        fl_codec_varint(codec, &c->token);
        fl_codec_str(codec, &c->name, FL_NAME_MAX);
        fl_codec_str(codec, &c->actor, FL_CLIENT_MAX);
        fl_codec_str(codec, &c->reason, FL_REASON_MAX);
        break;
    case FL_CMD_RAISE_TOKEN:
        fl_codec_varint(codec, &c->token);
        break;
    case FL_CMD_SET_RULES:
        fl_codec_varint(codec, &c->serial);
        fl_codec_str(codec, &c->rules, FL_RULES_BYTES_MAX);
        break;
    case FL_CMD_SET_ACCESS:
        fl_codec_varint(codec, &c->serial);
        fl_codec_varint(codec, &c->replaces);
        fl_codec_str(codec, &c->rules, FL_RULES_BYTES_MAX);
        fl_codec_str(codec, &c->items, FL_ACCESS_BYTES_MAX);
        fl_codec_str(codec, &c->actor, FL_CLIENT_MAX);
        fl_codec_str(codec, &c->reason, FL_REASON_MAX);
        break;
    case FL_CMD_SET_PLACEMENT:
        fl_codec_u64(codec, &c->instance);
        fl_codec_varint(codec, &c->serial);
        fl_codec_str(codec, &c->placement, FL_PLACEMENT_BYTES_MAX);
        break;
    case FL_CMD_EXTEND_LEASE:
        fl_codec_varint32(codec, &c->terms.lease_ms);
        fl_codec_str(codec, &c->owner, FL_IDENTITY_MAX);
        break;
    case FL_CMD_RELEASE_LEASE:
    case FL_CMD_RETURN_LEASE:
        fl_codec_varint(codec, &c->token);
        fl_codec_str(codec, &c->owner, FL_IDENTITY_MAX);
        break;
    case FL_CMD_SET_LEASE_MAX:
        fl_codec_varint32(codec, &c->terms.lease_ms);
        break;
    case FL_CMD_WITHDRAW_LEASE:
        fl_codec_str(codec, &c->owner, FL_IDENTITY_MAX);
        break;
    case FL_CMD_DETACH:
        code_call_id(codec, c, type);
        break;
    case FL_CMD_MARK_SESSION:
    case FL_CMD_UNMARK_SESSION:
        fl_codec_varint(codec, &c->serial);
        break;
    case FL_CMD_MARK_WITH_PLACE:
        fl_codec_varint(codec, &c->serial);
        fl_codec_u64(codec, &c->list_place);
        break;
    case FL_CMD_SET_REDIS:
        fl_codec_varint(codec, &c->serial);
        fl_codec_str(codec, &c->redis, FL_REDIS_SETTING_MAX);
        break;
    case FL_CMD_SET_CALLER:
        fl_codec_str(codec, &c->owner, FL_IDENTITY_MAX);
        break;
    }
}

void fl_batch_begin(struct fl_buf *buf, uint16_t level, uint64_t now_ms)
{
    fl_buf_put_u16(buf, level);
    fl_buf_put_u64(buf, now_ms);
}

void fl_batch_add(struct fl_buf *buf, const struct fl_command *command)
{
    struct fl_codec codec = {.to = buf};
    struct fl_command c = *command;
    uint8_t type = encoded_type(command);

    fl_buf_put_u8(buf, type);
    code_command(&codec, &c, type);
}

static unsigned last_type_of(uint16_t level)
{
    if (level >= FL_ACCESS_LEVEL)
        return FL_CMD_SET_ACCESS;
    if (level >= FL_LONG_CALL_IDS_LEVEL)
        return DETACH_OF_LONG_CALL;
    if (level == 5)
        return FL_CMD_RETURN_LEASE;
    if (level == 4)
        return FL_CMD_MARK_WITH_PLACE;
    if (level == 3)
        return FL_CMD_SET_CALLER;
    return level == 2 ? FL_CMD_SET_LEASE_MAX : FL_CMD_SET_PLACEMENT;
}

static int read_commands(struct fl_reader *r, struct fl_batch *batch)
{
    struct fl_codec codec = {.from = r};
    size_t capacity = 0;

    while (fl_reader_left(r) != 0) {
        struct fl_command *c;
        const char *why;
        uint8_t type = fl_reader_u8(r);

        if (type < FL_CMD_OPEN_SESSION)
            return FL_E_MALFORMED;
        if (type > last_type_of(batch->level))
            return FL_E_VERSION;
        if (batch->n == capacity) {
            capacity = fl_grow_capacity(capacity, batch->n + 1, sizeof *batch->commands);
            batch->commands = fl_xrealloc(batch->commands, capacity * sizeof *batch->commands);
        }
        c = &batch->commands[batch->n];
        memset(c, 0, sizeof *c);
        c->type = decoded_type(type);
        code_command(&codec, c, type);
        if (fl_reader_failed(r) || fl_command_fault(c, &why) != NULL || encoded_type(c) != type ||
            (batch->level < 3 && needs_level_3(c)))
            return FL_E_MALFORMED;
        batch->n++;
    }
    return fl_reader_end(r);
}

int fl_batch_decode(const void *data, size_t len, struct fl_batch *ret_batch)
{
    struct fl_reader r = fl_reader_from(data, len);
    struct fl_batch batch = {.level = fl_reader_u16(&r)};
    int result;

    if (fl_reader_failed(&r) || batch.level == 0)
        return FL_E_MALFORMED;
    if (batch.level > fl_format_level)
        return FL_E_VERSION;
    batch.now_ms = fl_reader_u64(&r);
    result = fl_reader_failed(&r) ? FL_E_MALFORMED : read_commands(&r, &batch);
    if (result < 0) {
        fl_batch_deinit(&batch);
        return result;
    }
    *ret_batch = batch;
    return FL_OK;
}

void fl_batch_deinit(struct fl_batch *batch)
{
    free(batch->commands);
    memset(batch, 0, sizeof *batch);
}
