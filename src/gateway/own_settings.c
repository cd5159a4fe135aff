/* Takes the credentials and limits of this process's own files, and reports their digests to the
 * nodes, which compare them (protocol/settings_report.h). */
#include <stdio.h>

#include "gateway/internal.h"

/* Digests of lists are sums, so that the order of a list does not matter. */
static uint64_t digest_of(struct fl_str text, uint64_t number)
{
    return fl_hash_siphash((struct fl_hash_key){number, 0}, text.data, text.len);
}

void fl_gateway_set_credentials(struct fl_gateway *gateway,
                                const struct fl_credentials *credentials)
{
    uint64_t *digest = &gateway->own.digests[FL_SETTING_CREDENTIALS];
    const struct fl_credential *one;
    size_t cursor = 0;

    *digest = FL_SETTING_UNSET;
    while ((one = fl_credentials_next(credentials, &cursor)) != NULL)
        *digest += digest_of((struct fl_str){(const char *)one->digest, FL_DIGEST_BYTES},
                             digest_of(one->identity, one->expires_ms));
    gateway->own.credentials = credentials;
    fl_gateway__use_credentials(gateway);
}

void fl_gateway_set_rates(struct fl_gateway *gateway, const struct fl_rates_config *rates)
{
    uint64_t *digests = gateway->own.digests;

    digests[FL_SETTING_CLIENT_ACQUIRES] = rates->per_s[FL_RATE_CLIENT];
    digests[FL_SETTING_CLIENT_QUERIES] = rates->per_s[FL_RATE_PEER];
    digests[FL_SETTING_NAME_ACQUIRES] = rates->per_s[FL_RATE_NAME];
    digests[FL_SETTING_IDENTITY_ACQUIRES] = FL_SETTING_UNSET;
    for (size_t i = 0; i < rates->n_identities; i++)
        digests[FL_SETTING_IDENTITY_ACQUIRES] +=
            digest_of(fl_str_from(rates->identities[i].identity), rates->identities[i].per_s);
    fl_rates_configure(gateway->rates, rates);
}

void fl_gateway_set_quotas(struct fl_gateway *gateway, const struct fl_quotas *quotas)
{
    uint64_t *digests = gateway->own.digests;

    digests[FL_SETTING_CLIENT_SESSIONS] = quotas->client_sessions;
    digests[FL_SETTING_CLIENT_HOLDS] = quotas->client_holds;
    digests[FL_SETTING_CLIENT_WAITS] = quotas->client_waits;
    digests[FL_SETTING_NAME_WAITS] = quotas->name_waits;
    digests[FL_SETTING_LEASE_MAX] =
        quotas->lease_max_ms != FL_TERMS_LEASE_MS_MAX ? quotas->lease_max_ms : FL_SETTING_UNSET;
    digests[FL_SETTING_PREFIX_HOLDS] = digests[FL_SETTING_PREFIX_WAITS] = FL_SETTING_UNSET;
    for (const struct fl_quota_prefix *at = quotas->prefixes;
         at != quotas->prefixes + quotas->n_prefixes; at++) {
        if (at->holds != 0)
            digests[FL_SETTING_PREFIX_HOLDS] += digest_of(fl_str_from(at->prefix), at->holds);
        if (at->waits != 0)
            digests[FL_SETTING_PREFIX_WAITS] += digest_of(fl_str_from(at->prefix), at->waits);
    }
    if (gateway->fast != NULL)
        fl_fast_sessions_set_quotas(fl_fast_link_sessions(gateway->fast), quotas);
}

/* --- The report --- */

static bool has_effect(const struct fl_gateway *gateway, enum fl_setting setting)
{
    switch (setting) {
    case FL_SETTING_CREDENTIALS:
    case FL_SETTING_CLIENT_ACQUIRES:
    case FL_SETTING_IDENTITY_ACQUIRES:
    case FL_SETTING_CLIENT_QUERIES: /* an operator's gateway may import these four */
        return gateway->operator_secret == NULL || gateway->document.access == NULL;
    case FL_SETTING_RULES:
    case FL_SETTING_NAME_ACQUIRES:
        return gateway->operator_secret == NULL;
    case FL_SETTING_CLIENT_SESSIONS:
    case FL_SETTING_LEASE_MAX:
        return fl_gateway__has_node(gateway);
    default: /* a separate gateway has quotas only for fast locks */
        return fl_gateway__has_node(gateway) || gateway->fast != NULL;
    }
}

static void put_report(const struct fl_gateway *gateway, struct fl_buf *bytes)
{
    const struct fl_unapplied *unapplied = gateway->unapplied;
    struct fl_settings_report report = {
        .has_unapplied_edit = unapplied != NULL && (unapplied->has[FL_UNAPPLIED_SETTINGS] ||
                                                    unapplied->has[FL_UNAPPLIED_RULES])};

    memcpy(report.digests, gateway->own.digests, sizeof report.digests);
    report.digests[FL_SETTING_RULES] = gateway->offer.rules != NULL;
    for (enum fl_setting setting = 0; setting < FL_SETTINGS; setting++)
        if (!has_effect(gateway, setting))
            report.digests[setting] = FL_SETTING_UNUSED;
    fl_settings_report_put(bytes, &report);
}

void fl_gateway__report_settings(struct fl_gateway *gateway, bool has_new_link)
{
    struct fl_request request = {.type = FL_REQ_REPORT_SETTINGS};
    char name[FL_GATEWAY_NAME_BYTES] = "this command's configuration";
    struct fl_buf bytes = FL_BUF_INIT;

    put_report(gateway, &bytes);
    if (has_new_link || !fl_str_equal(fl_buf_str(&bytes), fl_buf_str(&gateway->own.report))) {
        if (gateway->operator_secret == NULL)
            fl_gateway__write_name(gateway, name);
        request.settings.process = fl_str_from(name);
        request.settings.digests = fl_buf_str(&bytes);
        fl_router_tell_all(gateway->router, &request);
    }
    fl_buf_deinit(&gateway->own.report);
    gateway->own.report = bytes;
}
