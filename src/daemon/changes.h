/* Logs what a reload changes in the credentials file and the rules file, and which clients lose
 * access as a result. */
#ifndef FL_DAEMON_CHANGES_H
#define FL_DAEMON_CHANGES_H

#include "daemon/settings.h"

/* Any thread may call this. It can be slow if the files are large. */
void fl_changes_log(const struct fl_settings *before, const struct fl_settings *after,
                    bool are_files_replaced);

#endif
