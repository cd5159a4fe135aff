/* A restored node is a cluster by itself. If a backup was restored on several nodes, as other
 * systems require, each would grant the same locks. */
#ifndef FL_DAEMON_RIVALS_H
#define FL_DAEMON_RIVALS_H

#include "daemon/settings.h"

/* For the only member of the cluster `instance`. FL_E_BUSY: a --peer belongs to another cluster of
 * the same name, or hangs; see `why` (512 bytes). Blocks for some seconds at most.
 *
 * Call it after the peer port is open, and before the node serves. Of two nodes that start at once,
 * at least one then finds the other. */
int fl_rivals_check(const struct fl_settings *settings, uint64_t instance, char *why);

#endif
