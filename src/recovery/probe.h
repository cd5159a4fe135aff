/* Finds out whether old nodes still run. */
#ifndef FL_RECOVERY_PROBE_H
#define FL_RECOVERY_PROBE_H

#include "store/store.h"

/* FL_E_BUSY if one of the addresses accepts a TCP connection; the list ends with NULL. Sends no
 * greeting, so it also finds a node that is frozen or rejects our certificate. */
int fl_probe_stopped(const char *const *addresses, struct fl_store_fault *fault);

#endif
