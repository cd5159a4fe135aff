#include "protocol/settings_report.h"

/* The report begins with a byte and with this many digests, in which 0.13.0 describes the settings
 * that the access document has replaced. We send them as unset. So a leader of 0.13.0 refuses an
 * import through our gateway if another process has one of those settings. */
#define ACCESS_SETTINGS 8

const char *const fl_setting_names[FL_SETTINGS] = {
    [FL_SETTING_NAME_ACQUIRES] = "name_acquires", [FL_SETTING_NAME_WAITS] = "name_waits",
    [FL_SETTING_PREFIX_HOLDS] = "prefix_holds",   [FL_SETTING_PREFIX_WAITS] = "prefix_waits",
    [FL_SETTING_LEASE_MAX] = "lease_max",
};

void fl_settings_report_put(struct fl_buf *buf, const struct fl_settings_report *report)
{
    fl_buf_put_u8(buf, 0);
    for (unsigned i = 0; i < ACCESS_SETTINGS; i++)
        fl_buf_put_u64(buf, FL_SETTING_UNSET);
    for (enum fl_setting setting = 0; setting < FL_SETTINGS; setting++)
        fl_buf_put_u64(buf, report->digests[setting]);
}

struct fl_settings_report fl_settings_report_read(struct fl_str bytes)
{
    struct fl_reader r = fl_reader_from(bytes.data, bytes.len);
    struct fl_settings_report report = {0};

    (void)fl_reader_u8(&r);
    for (unsigned i = 0; i < ACCESS_SETTINGS; i++) {
        uint64_t digest = fl_reader_u64(&r);

        report.has_access_settings |= digest != FL_SETTING_UNSET && digest != FL_SETTING_UNUSED;
    }
    for (enum fl_setting setting = 0; setting < FL_SETTINGS; setting++) {
        uint64_t digest = fl_reader_u64(&r);

        report.digests[setting] = fl_reader_failed(&r) ? FL_SETTING_UNUSED : digest;
    }
    return report;
}
