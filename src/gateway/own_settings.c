/* Takes the limits that are options of this process, and reports their digests to the
 * nodes, which compare them (protocol/settings_report.h). */
#include "gateway/internal.h"

/* Digests of lists are sums, so that the order of a list does not matter. */
static uint64_t digest_of(struct fl_str text, uint64_t number)
{
    return fl_hash_siphash((struct fl_hash_key){number, 0}, text.data, text.len);
}

void fl_gateway_set_name_rate(struct fl_gateway *gateway, uint32_t per_s)
{
    gateway->own.digests[FL_SETTING_NAME_ACQUIRES] = gateway->name_rate = per_s;
}

void fl_gateway_set_quotas(struct fl_gateway *gateway, const struct fl_quotas *quotas)
{
    uint64_t *digests = gateway->own.digests;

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
    case FL_SETTING_NAME_ACQUIRES:
        return gateway->operator_secret == NULL;
    case FL_SETTING_LEASE_MAX:
        return fl_gateway__has_node(gateway);
    default: /* a separate gateway has quotas only for fast locks */
        return fl_gateway__has_node(gateway) || gateway->fast != NULL;
    }
}

static void put_report(const struct fl_gateway *gateway, struct fl_buf *bytes)
{
    struct fl_settings_report report = {0};

    for (enum fl_setting setting = 0; setting < FL_SETTINGS; setting++)
        report.digests[setting] =
            has_effect(gateway, setting) ? gateway->own.digests[setting] : FL_SETTING_UNUSED;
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
