/* Logs what a reload changes in the files of credentials and rules, and whom that locks out. */
#ifndef FL_DAEMON_CHANGES_H
#define FL_DAEMON_CHANGES_H

#include "daemon/settings.h"

/* Any thread. Large files take their time. */
void fl_changes_log(const struct fl_settings *before, const struct fl_settings *after);

#endif
