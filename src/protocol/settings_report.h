/* The limits that are options of a process must be the same in the whole cluster. So each gateway
 * reports a digest of each such setting to the nodes, which compare them. */
#ifndef FL_PROTOCOL_SETTINGS_REPORT_H
#define FL_PROTOCOL_SETTINGS_REPORT_H

#include "base/buf.h"

/* The digests are sent in this order, so add new settings at the end. */
enum fl_setting {
    FL_SETTING_NAME_ACQUIRES,
    FL_SETTING_NAME_WAITS,
    FL_SETTING_PREFIX_HOLDS,
    FL_SETTING_PREFIX_WAITS,
    FL_SETTING_LEASE_MAX,
    FL_SETTINGS,
};
/* The names of the options. */
extern const char *const fl_setting_names[FL_SETTINGS];

/* The digests that are no hash. */
#define FL_SETTING_UNSET  0
#define FL_SETTING_UNUSED UINT64_MAX /* it would have no effect in this process */

struct fl_settings_report {
    uint64_t digests[FL_SETTINGS];
    /* The process runs 0.13.0, and has rules, credentials or limits for clients in its settings. */
    bool has_access_settings;
};

void fl_settings_report_put(struct fl_buf *buf, const struct fl_settings_report *report);
/* Ignores the settings of a later release. Those that the bytes lack are FL_SETTING_UNUSED. */
struct fl_settings_report fl_settings_report_read(struct fl_str bytes);

#endif
