/* Creates the directory of a new cluster's first node from a backup.
 *
 * The new cluster has one node. Other nodes start with empty directories, are added, and receive
 * the state from the first. So the backup is restored only once, and the nodes cannot differ.
 *
 * The token counter jumps above all tokens that were granted after the backup was taken, by the old
 * cluster or by an earlier restore. All sessions of the backup end: their clients had no contact
 * for so long that none relies on its lease. */
#ifndef FL_RAFT_RESTORE_H
#define FL_RAFT_RESTORE_H

#include <stdint.h>

#include "core/machine.h"

/* Far above the old cluster's indexes, so that a client's watch cannot continue by mistake. */
#define FL_RESTORE_INDEX_JUMP (UINT64_C(1) << 32)

struct fl_restore {
    const char *backup, *directory, *cluster;
    uint64_t node_id;
    const char *address;  /* the address of its peer port for other nodes */
    uint64_t token_floor; /* a lower limit for new tokens; 0: none */
    uint64_t now_ms;      /* wall clock */
    /* Reads the backup's state; NULL: fl_machine_load(). */
    int (*load)(const uint64_t hash_key[2], fl_machine_source read, void *ctx,
                struct fl_machine **ret_machine);
};

/* The directory must be missing or empty. It is created completely or not at all. New tokens are
 * above *ret_token. On failure nothing changes, and `why` (512 bytes) contains the reason and what
 * to do. */
int fl_restore_run(const struct fl_restore *restore, uint64_t *ret_token, char *why);

/* The first half of fl_restore_run(), without a directory: creates the state of the new cluster,
 * and the term of its entries. */
int fl_restore_prepare(const struct fl_restore *restore, struct fl_machine **ret_machine,
                       uint64_t *ret_term, char *why);

/* FL_E_INVALID: no token above `floor` is left. */
int fl_restore_check_floor(uint64_t floor, char *why);

/* Writes the files of the new node, with this state, into `directory`. */
int fl_restore_fill(const struct fl_restore *restore, const char *directory,
                    const struct fl_machine *machine, uint64_t term, char *why);

#endif
