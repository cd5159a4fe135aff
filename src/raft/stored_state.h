/* The state machine in a stored snapshot. Both functions are slow: the daemon writes in a forked
 * child and loads on a thread. */
#ifndef FL_RAFT_STORED_STATE_H
#define FL_RAFT_STORED_STATE_H

#include "core/machine.h"
#include "store/store.h"

/* Writes a durable temporary file and sets `ret_path` (FL_STORE_PATH_MAX bytes), for
 * fl_snapshot_file_commit(). */
int fl_stored_state_write(struct fl_store *store, const struct fl_machine *machine,
                          const struct fl_snapshot *snapshot, char *ret_path);
/* Loads the machine from a snapshot of the entries up to `index`. FL_E_CORRUPT or another code,
 * with `why` (512 bytes). */
int fl_stored_state_load(struct fl_store *store, const char *path, uint64_t index,
                         const uint64_t hash_key[2], struct fl_machine **ret_machine, char *why);

#endif
