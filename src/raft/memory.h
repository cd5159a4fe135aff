/* Detects that little memory is left for this process. */
#ifndef FL_RAFT_MEMORY_H
#define FL_RAFT_MEMORY_H

#include <stdbool.h>
#include <stdint.h>

#include "base/share.h"

/* Whether the state must not grow any more. A restart, or a child process that writes a snapshot,
 * temporarily needs more memory than a running node. Checks the free memory of the machine, and the
 * limits of the process and its control group (v2). Reads a few small files. */
bool fl_memory_is_short(void);
/* How much is free until then. Half of the reserve is spare, for teams that use little. A result
 * with at least `enough` free may be too low, because an exact one is slow to compute. */
struct fl_room fl_memory_room_of_node(uint64_t enough);
/* The same for a separate gateway, which needs no reserve for snapshots. */
struct fl_room fl_memory_room_of_gateway(uint64_t enough);

/* Logs each of those limits that is below what the manual plans for a node without locks. */
void fl_memory_warn_of_low_limits(uint64_t snapshot_bytes);

#endif
