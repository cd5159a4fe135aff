/* `fencelock init`. */
#ifndef FL_RECOVERY_INIT_H
#define FL_RECOVERY_INIT_H

#include "recovery/probe.h"

/* Waits until the cluster has a leader, and prints what is missing until then. Asks no node to form
 * the cluster before all have answered; then they continue without this process. Returns the exit
 * code. */
int fl_init_cluster(struct fl_prober prober, uint64_t min_token);

#endif
