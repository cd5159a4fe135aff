#include "gateway/caller.h"

#include <stdlib.h>
#include <strings.h>

#include <openssl/crypto.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "gateway/internal.h"

static const struct fl_credential *find_credential(const struct fl_gateway *gateway,
                                                   const struct fl_caller *caller)
{
    const struct fl_credentials *credentials = gateway->document.credentials;

    return credentials != NULL ? fl_credentials_find(credentials, caller->digest) : NULL;
}

/* The import of an open cluster must not shut out the clients that send a secret anyway. */
bool fl_gateway__ignores_credentials(const struct fl_gateway *gateway)
{
    if (gateway->document.access == NULL)
        return gateway->rules == NULL;
    return fl_credentials_count(gateway->document.credentials) == 0 &&
           fl_rules_allow_all(gateway->rules, FL_STR(""));
}

/* Returns the text after "Bearer"; empty: none. */
static struct fl_str secret_of(struct fl_str authorization)
{
    static const char scheme[] = "Bearer ";
    size_t len = sizeof scheme - 1;

    if (authorization.len <= len || strncasecmp(authorization.data, scheme, len) != 0)
        return (struct fl_str){NULL, 0};
    return (struct fl_str){authorization.data + len, authorization.len - len};
}

static bool identify_operator(const struct fl_gateway *gateway, struct fl_str secret,
                              struct fl_caller *caller, struct fl_outcome *outcome)
{
    caller->identity = FL_OPERATOR;
    if (secret.len == strlen(gateway->operator_secret) &&
        CRYPTO_memcmp(secret.data, gateway->operator_secret, secret.len) == 0)
        return true;
    fl_outcome_set(outcome, FL_REASON_CREDENTIAL_UNKNOWN);
    return false;
}

bool fl_gateway_identify(struct fl_gateway *gateway, const char *peer, const char *certificate,
                         struct fl_str authorization, struct fl_caller *ret_caller,
                         struct fl_outcome *outcome)
{
    const struct fl_credential *credential;

    *ret_caller = (struct fl_caller){.peer = peer, .identity = fl_str_from(certificate)};
    if (fl_client_name_fault(ret_caller->identity) != NULL)
        ret_caller->identity.len = 0; /* access rules cannot contain it */
    if (gateway->operator_secret != NULL)
        return identify_operator(gateway, secret_of(authorization), ret_caller, outcome);
    ret_caller->has_sent_secret = authorization.len != 0;
    if (authorization.len == 0 || fl_gateway__ignores_credentials(gateway))
        return true;
    fl_credential_digest(secret_of(authorization), ret_caller->digest);
    credential = find_credential(gateway, ret_caller);
    if (credential == NULL && (!fl_gateway__check_ready(gateway, outcome) ||
                               !fl_gateway__knows_all_secrets(gateway, outcome)))
        return false;
    if (credential == NULL) {
        gateway->n_unknown_credentials++;
        fl_outcome_set(outcome, FL_REASON_CREDENTIAL_UNKNOWN);
        fl_audit_refusal(&gateway->audit, fl_loop_now_ms(gateway->loop), ret_caller, "Call",
                         &outcome->status);
        return false;
    }
    ret_caller->has_credential = true;
    ret_caller->identity = credential->identity;
    return true;
}

struct fl_caller fl_caller_copy(const struct fl_caller *caller)
{
    struct fl_caller copy = *caller;

    if (caller->identity.len != 0)
        copy.identity.data = fl_xmemdup(caller->identity.data, caller->identity.len);
    return copy;
}

void fl_caller_deinit(struct fl_caller *caller)
{
    if (caller->identity.len != 0)
        free((char *)caller->identity.data);
    caller->identity = (struct fl_str){NULL, 0};
}

bool fl_gateway_has_valid_credential(const struct fl_gateway *gateway,
                                     const struct fl_caller *caller)
{
    const struct fl_credential *credential =
        caller->has_credential ? find_credential(gateway, caller) : NULL;

    return credential != NULL && fl_wall_ms() < credential->expires_ms;
}

static bool refuse_operator(struct fl_outcome *outcome)
{
    fl_outcome_set_text(outcome, FL_REASON_PERMISSION_DENIED,
                        "this gateway serves only the calls about the access document");
    return false;
}

void fl_gateway_set_faces_strangers(struct fl_gateway *gateway, bool faces_strangers)
{
    gateway->faces_strangers = faces_strangers;
}

static bool refuses_anonymous(const struct fl_gateway *gateway)
{
    return gateway->faces_strangers && gateway->document.access != NULL &&
           fl_rules_allow_all(gateway->rules, FL_STR(""));
}

bool fl_gateway__check_open(const struct fl_gateway *gateway, const struct fl_caller *caller,
                            struct fl_outcome *outcome)
{
    if (!fl_gateway__check_ready(gateway, outcome))
        return false;
    if (caller->identity.len != 0 || !refuses_anonymous(gateway))
        return true;
    if (fl_gateway__check_document(gateway, outcome)) /* or a later one may admit the caller */
        fl_outcome_set_text(
            outcome, FL_REASON_CREDENTIAL_MISSING,
            "authentication required: the rule \"anonymous all *\" in the access document counts "
            "only with trusted_network, because this process is open to the network. Send a team's "
            "secret or a client certificate. To add a team, run `fencelock team add NAME --config "
            "FILE` on a node. Or, if only trusted machines can reach the cluster, set "
            "trusted_network = yes");
    return false;
}

bool fl_gateway__check_credential(const struct fl_gateway *gateway, const struct fl_caller *caller,
                                  enum fl_request_type type, struct fl_outcome *outcome)
{
    const struct fl_credential *credential;
    bool keeps = fl_call_has(type, FL_CALL_KEEPS);
    uint64_t now_ms;

    if (fl_is_operator(caller->identity))
        return fl_call_has(type, FL_CALL_ON_ACCESS) || refuse_operator(outcome);
    /* A lease ID proves a hold, as a session ID does. Its holder must be able to learn of a loss.
     */
    if (!keeps && !(type == FL_REQ_EXTEND_LEASE ? fl_gateway__check_ready(gateway, outcome)
                                                : fl_gateway__check_open(gateway, caller, outcome)))
        return false;
    if (!caller->has_credential || fl_gateway__ignores_credentials(gateway))
        return true;
    credential = find_credential(gateway, caller);
    if (credential == NULL || !fl_str_equal(credential->identity, caller->identity)) {
        fl_outcome_set(outcome, FL_REASON_CREDENTIAL_UNKNOWN);
        return false;
    }
    now_ms = fl_wall_ms();
    if (now_ms >= credential->expires_ms &&
        (!keeps || now_ms - credential->expires_ms >= FL_CREDENTIAL_GRACE_MS)) {
        fl_outcome_set(outcome, FL_REASON_CREDENTIAL_EXPIRED);
        return false;
    }
    if (caller->peer != NULL)
        fl_team_meter_used(gateway->document.meter, fl_loop_now_ms(gateway->loop), credential->item,
                           caller->peer);
    return true;
}
