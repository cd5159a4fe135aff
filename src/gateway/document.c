/* The cluster's access document, as nodes push it.
 *
 * A gateway that has lost its leader may have missed the removal of a secret. It is *current* only
 * while the leader's present link has reported all of its state, and for the time of an election
 * after that. Otherwise a secret opens only the status, and keeps what its client already has. */
#include "access/document.h"
#include "base/error.h"
#include "base/log.h"
#include "gateway/internal.h"

/* --- Changes --- */

struct change {
    const struct fl_audit *audit;
    const struct fl_push *push;
};

static void audit_line(void *ctx, bool is_added, struct fl_str line)
{
    const struct change *change = ctx;

    fl_audit_access(change->audit, change->push, is_added, line);
}

/* Every process logs each change that it sees happen, so the record does not depend on the gateway
 * of the author, which may have lost the answer. A node that replays its log makes no change. */
static void audit_change(const struct fl_gateway *gateway, const struct fl_push *push,
                         const struct fl_rules *rules, const struct fl_access *access)
{
    struct fl_buf before = FL_BUF_INIT, after = FL_BUF_INIT;

    if (gateway->audit.write == NULL || push->access.address.len == 0 ||
        push->access.replaced != fl_rules_serial(gateway->rules) || !gateway->redis.is_reported)
        return;
    fl_document_put(&before, 0, gateway->rules, gateway->document.access);
    fl_document_put(&after, 0, rules, access);
    fl_document_each_change(fl_buf_str(&before), fl_buf_str(&after), audit_line,
                            &(struct change){&gateway->audit, push});
    fl_buf_deinit(&before);
    fl_buf_deinit(&after);
}

static void document_deinit(struct fl_gateway_document *document)
{
    fl_team_meter_free(document->meter);
    fl_credentials_free(document->credentials);
    fl_access_free(document->access);
}

void fl_gateway__document_deinit(struct fl_gateway *gateway)
{
    document_deinit(&gateway->document);
}

void fl_gateway__access_received(void *ctx, const struct fl_push *push)
{
    struct fl_gateway *gateway = ctx;
    struct fl_gateway_document old = gateway->document, *document = &gateway->document;
    struct fl_access *access = NULL;
    struct fl_rules *rules = NULL;
    uint64_t hash_key[2];

    if (push->access.serial <= fl_rules_serial(gateway->rules) ||
        fl_rules_new(push->access.serial, push->access.rules, &rules) < 0 ||
        fl_access_new(rules, push->access.items, &access) < 0) {
        fl_rules_free(rules);
        return;
    }
    audit_change(gateway, push, rules, access);
    fl_info("gateway", "using the access document with serial %llu",
            (unsigned long long)push->access.serial);
    if (old.meter != NULL)
        fl_team_meter_report(old.meter, fl_loop_now_ms(gateway->loop), gateway->router);
    fl_gateway__new_hash_key(hash_key);
    document->access = access;
    document->credentials = fl_credentials_from_access(access, hash_key);
    document->meter = fl_team_meter_new(access, fl_loop_now_ms(gateway->loop));
    if (gateway->fast != NULL)
        fl_fast_sessions_set_access(fl_fast_link_sessions(gateway->fast), access);
    fl_gateway__take_rules(gateway, rules);
    fl_gateway__recheck_callers(gateway);
    document_deinit(&old);
}

/* --- Whether this gateway is current --- */

void fl_gateway__document_tick(struct fl_gateway *gateway, uint64_t now_ms)
{
    if (fl_router_is_told_by_leader(gateway->router))
        gateway->document.current_until_ms = now_ms + gateway->leaderless_ms;
    if (gateway->document.meter != NULL)
        fl_team_meter_report(gateway->document.meter, now_ms, gateway->router);
}

/* A gateway without a document may have missed the first one. */
bool fl_gateway__knows_all_secrets(const struct fl_gateway *gateway, struct fl_outcome *outcome)
{
    if (fl_loop_now_ms(gateway->loop) < gateway->document.current_until_ms ||
        fl_router_is_told_by_leader(gateway->router))
        return true;
    if (fl_gateway__check_leader_heard(gateway, outcome))
        fl_outcome_set(outcome, FL_REASON_NO_LEADER);
    return false;
}

bool fl_gateway__check_document(const struct fl_gateway *gateway, struct fl_outcome *outcome)
{
    return gateway->document.access == NULL || fl_gateway__knows_all_secrets(gateway, outcome);
}

bool fl_gateway__needs_current_document(const struct fl_caller *caller,
                                        const struct fl_request *request)
{
    const struct fl_call *call = &fl_calls[request->type];

    /* A fast lock needs a session, which ends within its TTL if its secret was removed. */
    if (fl_call_has(request->type, FL_CALL_KEEPS) || call->way == FL_CALL_ANYWHERE ||
        (request->type == FL_REQ_ACQUIRE && request->tier == FL_TIER_FAST))
        return false;
    /* The leader checks the rules of all other calls, but it cannot check their secrets. */
    return caller->has_credential || request->stale_ok || request->tier == FL_TIER_FAST;
}
