#include "protocol/settings_report.h"

const char *const fl_setting_names[FL_SETTINGS] = {
    [FL_SETTING_RULES] = "rules",
    [FL_SETTING_CREDENTIALS] = "credentials",
    [FL_SETTING_CLIENT_ACQUIRES] = "client_acquires",
    [FL_SETTING_IDENTITY_ACQUIRES] = "identity_acquires",
    [FL_SETTING_CLIENT_QUERIES] = "client_queries",
    [FL_SETTING_CLIENT_SESSIONS] = "client_sessions",
    [FL_SETTING_CLIENT_HOLDS] = "client_holds",
    [FL_SETTING_CLIENT_WAITS] = "client_waits",
    [FL_SETTING_NAME_ACQUIRES] = "name_acquires",
    [FL_SETTING_NAME_WAITS] = "name_waits",
    [FL_SETTING_PREFIX_HOLDS] = "prefix_holds",
    [FL_SETTING_PREFIX_WAITS] = "prefix_waits",
    [FL_SETTING_LEASE_MAX] = "lease_max",
};

void fl_settings_report_put(struct fl_buf *buf, const struct fl_settings_report *report)
{
    fl_buf_put_u8(buf, report->has_unapplied_edit);
    for (enum fl_setting setting = 0; setting < FL_SETTINGS; setting++)
        fl_buf_put_u64(buf, report->digests[setting]);
}

struct fl_settings_report fl_settings_report_read(struct fl_str bytes)
{
    struct fl_reader r = fl_reader_from(bytes.data, bytes.len);
    struct fl_settings_report report = {.has_unapplied_edit = fl_reader_u8(&r) != 0};

    for (enum fl_setting setting = 0; setting < FL_SETTINGS; setting++) {
        uint64_t digest = fl_reader_u64(&r);

        report.digests[setting] = fl_reader_failed(&r) ? FL_SETTING_UNUSED : digest;
    }
    return report;
}
