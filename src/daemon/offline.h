/* Commands that work on files instead of serving. Each prints its result, and returns the exit
 * code. */
#ifndef FL_DAEMON_OFFLINE_H
#define FL_DAEMON_OFFLINE_H

#include "daemon/options.h"
#include "recovery/probe.h"

int fl_offline_check_backup(const struct fl_options *options);
int fl_offline_restore(const struct fl_options *options, struct fl_prober *prober);
/* `sources` ends with NULL. */
int fl_offline_convert(const struct fl_options *options, const char *const *sources);

#endif
