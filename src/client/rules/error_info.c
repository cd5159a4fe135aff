#include "client/rules/error_info.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/duration.h"
#include "base/str.h"

const struct fl_error_info fl_error_none;
const struct fl_error_info fl_error_nomem = {
    .code = FL_E_NOMEM, .reason = "OUT_OF_MEMORY", .message = "out of memory"};
const struct fl_error_info fl_error_closed = {
    .code = FL_E_CLOSED, .reason = "CLOSED", .message = "the client is closed"};

bool fl_error_is_unanswered(int code)
{
    return code == FL_E_UNREACHABLE || code == FL_E_NO_LEADER;
}

int fl_error_copy(struct fl_error_info *error, const struct fl_error_info *from)
{
    if (error != NULL)
        *error = *from;
    return from->code;
}

int fl_error_set(struct fl_error_info *error, int code, const char *reason, const char *format, ...)
{
    char text[1024]; /* fl_error_copy_text() truncates at a whole character */
    va_list args;

    if (error == NULL)
        return code;
    memset(error, 0, sizeof *error);
    error->code = code;
    fl_error_copy_text(error->reason, sizeof error->reason, reason);
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    fl_error_copy_text(error->message, sizeof error->message, text);
    return code;
}

int fl_error_set_invalid(struct fl_error_info *error, const char *field, const char *message)
{
    fl_error_set(error, FL_E_INVALID, "INVALID_ARGUMENT", "%s %s", field, message);
    return fl_error_set_field(error, field);
}

int fl_error_set_field(struct fl_error_info *error, const char *field)
{
    if (error != NULL)
        fl_error_copy_text(error->field, sizeof error->field, field);
    return FL_E_INVALID;
}

int fl_error_check_reserved(struct fl_error_info *error, const void *reserved, size_t size)
{
    for (size_t i = 0; i < size; i++)
        if (((const char *)reserved)[i] != 0)
            return fl_error_set_invalid(error, "reserved",
                                        "must be zero: initialize the options with {0}");
    return FL_OK;
}

int fl_error_set_nomem(struct fl_error_info *error)
{
    return fl_error_copy(error, &fl_error_nomem);
}

int fl_error_set_null(struct fl_error_info *error, const char *field)
{
    return fl_error_set_invalid(error, field, "must not be NULL");
}

void fl_error_set_held(struct fl_error_info *error, const char *name, int code,
                       const struct fl_holder *holder)
{
    const char *reason = code == FL_E_HELD ? "HELD" : "TIMED_OUT";
    const char *client = holder->client[0] != '\0' ? holder->client : "another session";
    uint64_t token = holder->token != 0 ? holder->token : holder->fast_token.value;
    char value[160], time[FL_DURATION_TEXT_SIZE];

    fl_str_escape(fl_str_from(holder->value), value, sizeof value);
    if (holder->kind == FL_HOLD_RESERVED)
        fl_error_set(error, code, reason,
                     "%s is reserved by %s, which is waiting for the other locks of its set", name,
                     client);
    else if (holder->kind == FL_HOLD_MIN_HOLD || holder->kind == FL_HOLD_LOCK_DELAY)
        fl_error_set(error, code, reason, "%s is blocked for another %s by the %s of %s", name,
                     fl_duration_format((holder->lease_left_ms + 999) / 1000 * 1000, time),
                     holder->kind == FL_HOLD_MIN_HOLD ? "minimum hold" : "lock delay", client);
    else if (token == 0) /* the refusal names no holder */
        fl_error_set(error, code, reason,
                     "%s is not free: the minimum hold or lock delay of its last holder has not "
                     "ended, or other clients are waiting",
                     name);
    else
        fl_error_set(error, code, reason, "%s has been held by %s for %s (token %" PRIu64 "%s)%s%s",
                     name, client, fl_duration_format(holder->held_for_ms, time), token,
                     holder->kind == FL_HOLD_LEASE ? ", a lease" : "", value[0] != '\0' ? ": " : "",
                     value);
    error->holder = *holder;
    if (holder->mode != FL_COUNTED)
        error->holder.slot = FL_NO_SLOT;
}

void fl_error_copy_text(char *to, size_t size, const char *from)
{
    size_t len = from != NULL ? strlen(from) : 0;

    if (len >= size) {
        len = size - 1;
        while (len > 0 && ((unsigned char)from[len] & 0xc0) == 0x80)
            len--;
    }
    if (len > 0)
        memcpy(to, from, len);
    to[len] = '\0';
}

const char *fl_strerror(int code)
{
    return fl_error_text(code);
}

static const struct {
    const char *name, *text;
} causes[] = {
    {"", "unknown cause"},
    [FL_LOST_LEASE] = {"lease", "the lease expired: no heartbeat was acknowledged in time"},
    [FL_LOST_EXPIRED] = {"expired", "the session expired"},
    [FL_LOST_SESSION_END] = {"session_end", "the session was ended by an operator"},
    [FL_LOST_FORCE_RELEASE] = {"force_release",
                               "the lock was taken by an operator or released by another process"},
    [FL_LOST_SESSION_UNKNOWN] = {"session_unknown",
                                 "the lock was lost while the client was disconnected"},
    [FL_LOST_NO_PROGRESS] = {"no_progress", "no progress was reported for max_hold_ms"},
    [FL_LOST_SECOND_HOLDER] = {"second_holder",
                               "Redis granted the lock to another client before this lease ended, "
                               "so two clients held the lock for a time"},
    [FL_LOST_STRICT_ONLY] = {"strict_only", "fast locks are no longer allowed for this name"},
    [FL_LOST_CREDENTIAL] = {"credential",
                            "the lease expired, because the credential is no longer accepted"},
    [FL_LOST_CLOSED] = {"closed", "the session was closed, or another call released the lock"},
    [FL_LOST_CLIENT_CLOSED] = {"client_closed", "the client was closed while it held the lock"},
    [FL_LOST_FORKED] = {"forked",
                        "the lock was acquired before fork(), and belongs to the parent process"},
    [FL_LOST_LEASE_ENDED] = {"lease_ended", "the lease has run out, or somebody has ended it"},
};

const char *fl_lost_cause_text(enum fl_lost_cause cause)
{
    return causes[(size_t)cause < FL_ARRAY_LEN(causes) ? cause : 0].text;
}

const char *fl_lost_cause_name(enum fl_lost_cause cause)
{
    return causes[(size_t)cause < FL_ARRAY_LEN(causes) ? cause : 0].name;
}

const char *fl_hold_kind_name(int kind)
{
    static const char *const names[] = {"session", "lease", "reserved", "min_hold", "lock_delay"};

    return (size_t)kind < FL_ARRAY_LEN(names) ? names[kind] : "";
}

struct fl_error_info fl_error_with_last(const struct fl_error_info *error,
                                        const struct fl_error_info *last)
{
    struct fl_error_info both = *error;

    if (last->code != FL_OK && strcmp(error->reason, "CANCELLED") == 0)
        fl_error_set(&both, error->code, error->reason, "%s; last error: %s", error->message,
                     last->message);
    return both;
}
