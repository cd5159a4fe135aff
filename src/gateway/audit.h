/* The audit log: who did what, from where, and with which result. A line
 *
 *     what=ForceRelease who="ada" from="10.1.2.3:50718" name="payout/1" token=17 reason="stuck"
 *     outcome=OK
 *
 * (in one line) for each admin operation, each change of the access document, and each request that
 * was refused for a missing right or a wrong credential. At most a few refusals a second, so that a
 * client in a loop cannot fill the disk. */
#ifndef FL_GATEWAY_AUDIT_H
#define FL_GATEWAY_AUDIT_H

#include "base/log.h"
#include "gateway/caller.h"

struct fl_audit {
    /* Gets a line without newline; borrowed. NULL: no audit log. Must not block. */
    void (*write)(void *ctx, struct fl_str line);
    void *ctx;
    struct fl_log_limit refusals;
};

/* Starts the line of an admin operation. Pass it to fl_audit_order() at the end, then free() it.
 * NULL: the call is no admin operation. */
char *fl_audit_begin(const struct fl_audit *audit, const struct fl_caller *caller,
                     const struct fl_call *call, const ProtobufCMessage *message);
/* `error` NULL: success. */
void fl_audit_order(const struct fl_audit *audit, const char *begun,
                    const struct fl_rpc_status *error);
/* The same for a caller without the right: it counts as a refusal, whatever the error is. */
void fl_audit_refused_order(struct fl_audit *audit, uint64_t now_ms, const char *begun,
                            const struct fl_rpc_status *error);
bool fl_audit_is_refusal(const struct fl_rpc_status *error);
/* Errors other than refused access go only to the debug log. */
void fl_audit_refusal(struct fl_audit *audit, uint64_t now_ms, const struct fl_caller *caller,
                      const char *what, const struct fl_rpc_status *error);
/* Logs how many refusals of the last second were not logged. */
void fl_audit_tick(struct fl_audit *audit, uint64_t now_ms);
/* A change of the access document has added or removed this line. */
void fl_audit_access(const struct fl_audit *audit, const struct fl_push *change, bool is_added,
                     struct fl_str line);

#endif
