#include "gateway/audit.h"

#include <stdio.h>
#include <string.h>

#include "base/buf.h"
#include "base/log.h"

#define VALUE_BYTES 1024

/* Quotes and escapes the value, so that it cannot add fields or lines. */
static void put_text(struct fl_buf *line, const char *key, struct fl_str value)
{
    char text[VALUE_BYTES];

    fl_str_escape(value, text, sizeof text);
    fl_log_hide_secrets(text);
    fl_buf_printf(line, " %s=\"", key);
    for (const char *c = text; *c != '\0'; c++) {
        if (*c == '"' || *c == '\\')
            fl_buf_put_u8(line, '\\');
        fl_buf_put_u8(line, (uint8_t)*c);
    }
    fl_buf_put_u8(line, '"');
}

static void begin(struct fl_buf *line, const char *what, const struct fl_caller *caller)
{
    fl_buf_printf(line, "what=%s", what);
    put_text(line, "who", caller->identity);
    put_text(line, "from", fl_str_from(caller->peer));
}

static void end(const struct fl_audit *audit, struct fl_buf *line)
{
    audit->write(audit->ctx, (struct fl_str){(const char *)line->data, line->len});
    fl_buf_deinit(line);
}

/* --- Admin operations --- */

/* An order that has failed leaves its session or lease alive. */
static void put_id(struct fl_buf *line, const char *key, const char *id)
{
    char shown[FL_LOG_ID_BYTES + sizeof "..."];

    snprintf(shown, sizeof shown, "%.*s...", FL_LOG_ID_BYTES, id);
    put_text(line, key, fl_str_from(shown));
}

/* Omits fields with default values. Writes "session_id" as "session". */
static void put_field(struct fl_buf *line, const ProtobufCMessage *message,
                      const ProtobufCFieldDescriptor *field)
{
    const void *value = (const char *)message + field->offset;
    size_t len = strlen(field->name);
    char key[32];

    if (len > 3 && strcmp(field->name + len - 3, "_id") == 0)
        len -= 3;
    snprintf(key, sizeof key, "%.*s", (int)len, field->name);
    if (strcmp(field->name, "session_id") == 0)
        put_id(line, key, *(char *const *)value);
    else if (field->type == PROTOBUF_C_TYPE_STRING && **(char *const *)value != '\0')
        put_text(line, key, fl_str_from(*(char *const *)value));
    else if (field->type == PROTOBUF_C_TYPE_UINT64 && *(const uint64_t *)value != 0)
        fl_buf_printf(line, " %s=%llu", key, *(const unsigned long long *)value);
}

char *fl_audit_begin(const struct fl_audit *audit, const struct fl_caller *caller,
                     const struct fl_call *call, const ProtobufCMessage *message)
{
    struct fl_buf line = FL_BUF_INIT;

    if (audit->write == NULL || !(call->traits & FL_CALL_IS_ORDER))
        return NULL;
    begin(&line, call->name, caller);
    for (unsigned i = 0; i < call->request->n_fields; i++)
        put_field(&line, message, &call->request->fields[i]);
    fl_buf_put_u8(&line, '\0');
    return (char *)fl_buf_take(&line, &(size_t){0});
}

void fl_audit_order(const struct fl_audit *audit, const char *begun,
                    const struct fl_rpc_status *error)
{
    struct fl_buf line = FL_BUF_INIT;

    if (begun == NULL || audit->write == NULL)
        return;
    fl_buf_printf(&line, "%s outcome=%s", begun, error == NULL ? "OK" : error->reason);
    end(audit, &line);
}

/* --- Refusals --- */

void fl_audit_tick(struct fl_audit *audit, uint64_t now_ms)
{
    unsigned more = fl_log_limit_tick(&audit->refusals, now_ms);
    struct fl_buf line = FL_BUF_INIT;

    if (more == 0)
        return;
    fl_buf_printf(&line, "what=Refusals more=%u", more);
    end(audit, &line);
}

static bool may_log_refusal(struct fl_audit *audit, uint64_t now_ms)
{
    if (audit->write == NULL)
        return false;
    fl_audit_tick(audit, now_ms);
    return fl_log_limit_take(&audit->refusals);
}

void fl_audit_refused_order(struct fl_audit *audit, uint64_t now_ms, const char *begun,
                            const struct fl_rpc_status *error)
{
    if (may_log_refusal(audit, now_ms))
        fl_audit_order(audit, begun, error);
}

bool fl_audit_is_refusal(const struct fl_rpc_status *error)
{
    return error->code == FL_RPC_PERMISSION_DENIED || error->code == FL_RPC_UNAUTHENTICATED;
}

void fl_audit_refusal(struct fl_audit *audit, uint64_t now_ms, const struct fl_caller *caller,
                      const char *what, const struct fl_rpc_status *error)
{
    struct fl_buf line = FL_BUF_INIT;

    if (caller->peer != NULL && fl_log_is_enabled(FL_LOG_DEBUG))
        fl_debug("gateway", "a request from %s failed: %s", caller->peer, error->message);
    /* Without an address, the refused credential is already logged. */
    if (caller->peer == NULL || !fl_audit_is_refusal(error) || !may_log_refusal(audit, now_ms))
        return;
    begin(&line, what != NULL ? what : "Call", caller);
    fl_buf_printf(&line, " outcome=%s", error->reason);
    put_text(&line, "why", fl_str_from(error->message));
    end(audit, &line);
}

void fl_audit_access(const struct fl_audit *audit, const struct fl_push *change, bool is_added,
                     struct fl_str line)
{
    struct fl_buf out = FL_BUF_INIT;

    fl_buf_printf(&out, "what=AccessChange");
    put_text(&out, "who", change->access.author);
    put_text(&out, "from", change->access.address);
    fl_buf_printf(&out, " serial=%llu", (unsigned long long)change->access.serial);
    put_text(&out, is_added ? "added" : "removed", line);
    end(audit, &out);
}
