/* Backups of a running cluster (store/backup.h). A client requests a backup from the leader, and
 * then reads the snapshot in pieces. Only one backup runs at a time; it is dropped when the client
 * stops reading. A read at the end of the file confirms that the client has stored it. */
#ifndef FL_RAFT_BACKUPS_H
#define FL_RAFT_BACKUPS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "node/node.h"
#include "raft/engine.h"
#include "store/store.h"

struct fl_backups {
    /* Set by the owner; borrowed. */
    const struct fl_engine *engine;
    struct fl_node *node;
    struct fl_store *store;
    uint64_t node_id;
    uint8_t cluster_id[16];
    void (*send)(void *ctx, uint64_t link, const void *data, size_t len);
    uint64_t (*wall_ms)(void *ctx);
    void *ctx;

    struct fl_backup_taking *taking; /* NULL: no backup is running */
    uint64_t last_id;
    uint64_t done_at_ms; /* wall time at which a client last confirmed a backup; 0: never */
};

/* Handles BEGIN_BACKUP and READ_BACKUP; false: another type of request. */
bool fl_backups_request(struct fl_backups *backups, uint64_t now_ms, uint64_t link,
                        const uint8_t *data, size_t len);
/* Starts the backup when a snapshot is new enough. `newest` may be NULL. */
void fl_backups_step(struct fl_backups *backups, uint64_t now_ms, struct fl_snapshot *newest);
/* Whether a backup waits for a snapshot newer than entry `index`. */
bool fl_backups_want_snapshot(const struct fl_backups *backups, uint64_t index);
/* The link is closed: its client gets no answer. */
void fl_backups_link_down(struct fl_backups *backups, uint64_t link);
/* No snapshot is to be had: a client that waits for the start of a backup gets this cause. */
void fl_backups_fail(struct fl_backups *backups, const char *step, const char *cause);
/* Drops the backup; a client that waits for its start gets an error. */
void fl_backups_drop(struct fl_backups *backups);

#endif
