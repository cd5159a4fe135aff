/* Creates the directory of a new cluster's first node from a backup, or from the directory of a
 * surviving node.
 *
 * The new cluster has one node. Other nodes start with empty directories, are added, and receive
 * the state from the first. So the backup is restored only once, and the nodes cannot differ.
 *
 * Tokens continue at the token line (identity/token_line.h), and all sessions end.
 *
 * On failure, `why` (512 bytes) contains the reason and what to do. */
#ifndef FL_RECOVERY_RESTORE_H
#define FL_RECOVERY_RESTORE_H

#include <stdint.h>

#include "recovery/restore_state.h"

bool fl_restore_reads_directory(const struct fl_restore *restore);

/* Changes nothing. After a success, the caller frees `ret_source->machine`. */
int fl_restore_read(const struct fl_restore *restore, struct fl_restore_source *ret_source,
                    char *why);

/* Finds an unusable directory or token floor, before the wait for old holders. Changes nothing. */
int fl_restore_check(const struct fl_restore *restore, const struct fl_restore_source *source,
                     struct fl_store_fault *fault);

/* Turns the source into the state of the new cluster, and writes its directory. A refusal changes
 * no file. After an interruption no node starts there, until a repeated call has completed it. */
int fl_restore_create(const struct fl_restore *restore, struct fl_restore_source *source,
                      char *why);

/* Whether the directory was restored under another cluster name. */
bool fl_restore_made_copy(const char *directory);

/* Writes the files of the new node, with this state. */
int fl_restore_fill(const struct fl_restore *restore, const struct fl_machine *machine,
                    uint64_t term, char *why);

#endif
