#include "raft/effect_log.h"

#include <inttypes.h>

#include "base/log.h"
#include "protocol/wire.h"

static const char *cause_of(const struct fl_effect *effect)
{
    const ProtobufCEnumValue *cause = protobuf_c_enum_descriptor_get_value(
        &fencelock__v1__cause__descriptor, (int)fl_wire_cause(effect->cause));

    return cause != NULL ? cause->name : "unknown";
}

void fl_effect_log(const struct fl_effect *effect)
{
    const char *kind = effect->is_lease ? "lease" : "session";
    char id[FL_SESSION_ID_TEXT_SIZE];

    fl_session_id_format(effect->session, id);
    id[FL_LOG_ID_BYTES] = '\0';
    switch (effect->type) {
    case FL_EFF_SESSION_OPEN:
        fl_debug("locks", "%s %s... began", kind, id);
        break;
    case FL_EFF_SESSION_END:
        fl_debug("locks", "%s %s... ended: %s", kind, id, cause_of(effect));
        break;
    case FL_EFF_ENQUEUE:
        fl_debug("locks", "%s %s... waits for lock %.*s", kind, id, FL_STR_ARGS(effect->name));
        break;
    case FL_EFF_WAIT_END:
        fl_debug("locks", "%s %s... stopped waiting for lock %.*s after %" PRIu64 " ms: %s", kind,
                 id, FL_STR_ARGS(effect->name), effect->for_ms, cause_of(effect));
        break;
    case FL_EFF_GRANT:
        fl_debug("locks", "%s %s... acquired lock %.*s (token %" PRIu64 ")", kind, id,
                 FL_STR_ARGS(effect->name), effect->token);
        break;
    case FL_EFF_HOLD_END:
        fl_debug("locks",
                 "%s %s... of client %.*s held lock %.*s (token %" PRIu64 ") for %" PRIu64
                 " ms: %s",
                 kind, id, FL_STR_ARGS(effect->client), FL_STR_ARGS(effect->name), effect->token,
                 effect->for_ms, cause_of(effect));
        break;
    case FL_EFF_ANSWER:
        break;
    }
}
