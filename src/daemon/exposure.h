/* The rule that keeps a cluster closed to strangers. A port beyond loopback needs TLS, and a client
 * or HTTP port also needs access rules or required client certificates. The option trusted_network
 * lifts the rule. */
#ifndef FL_DAEMON_EXPOSURE_H
#define FL_DAEMON_EXPOSURE_H

#include "daemon/options.h"

/* Checks the ports that a process with these options would open. FL_E_INVALID: `why` (512 bytes)
 * names the port, what it lacks, and both remedies. */
int fl_exposure_check(const struct fl_options *options, char *why);
/* The same for a process that started with `running`, and reloads. Its ports must be protected both
 * now and after its next start. */
int fl_exposure_check_reload(const struct fl_options *running, const struct fl_options *next,
                             char *why);
/* Whether only the access rules keep strangers out of a process that started with `running`, and
 * has now loaded `next`. */
bool fl_exposure_faces_strangers(const struct fl_options *running, const struct fl_options *next);

#endif
