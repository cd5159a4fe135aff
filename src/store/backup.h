/* A backup: the state of the cluster at one entry, in one self-contained file
 * (docs/internals/storage-format.md). Checksums bind each chunk to the header, and the header to
 * the cluster, the node and the entry. So a chunk from another backup or another position is
 * rejected. */
#ifndef FL_STORE_BACKUP_H
#define FL_STORE_BACKUP_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"

#define FL_BACKUP_VERSION     2u
#define FL_BACKUP_HEAD_SIZE   128u
#define FL_BACKUP_CHUNK_SIZE  (256u * 1024)
#define FL_BACKUP_CHUNK_EXTRA 8u /* length and checksum before the data */

struct fl_backup_head {
    uint8_t cluster_id[16];
    uint32_t group_id;
    uint64_t node_id; /* the node that created it */
    uint64_t index, term;
    uint64_t made_at_ms; /* wall clock */
    uint64_t token;      /* the token counter */
    uint64_t sessions, names, holds;
    uint64_t size; /* bytes of state */
    /* The cluster's ID. With it, the file has version 2, and its first chunk lists the members.
     * 0: the file has version 1. */
    uint64_t instance;
};

/* The size of a backup file for a state of `state_size` bytes, without the chunk of members. */
uint64_t fl_backup_file_size(uint64_t state_size);

void fl_backup_head_encode(const struct fl_backup_head *head, uint8_t out[FL_BACKUP_HEAD_SIZE]);
/* The seed of the chunks' checksums. */
uint32_t fl_backup_seed(const uint8_t head[FL_BACKUP_HEAD_SIZE]);
/* Appends a chunk for the position `offset` in the file. */
void fl_backup_put_chunk(struct fl_buf *buf, uint32_t seed, uint64_t offset, const void *data,
                         uint32_t len);
void fl_backup_put_end(struct fl_buf *buf, uint32_t seed, uint64_t offset, uint64_t state_size);

/* --- Reading: the whole file is checked before any data is used. --- */

struct fl_backup;

/* FL_E_CORRUPT, FL_E_VERSION, or an error of the disk. `why` (512 bytes) then contains the file,
 * the offset and what to do. */
int fl_backup_open(const char *path, struct fl_backup **ret_backup, char *why);
void fl_backup_close(struct fl_backup *backup);
const struct fl_backup_head *fl_backup_head(const struct fl_backup *backup);
/* "ID=HOST:PORT,..."; empty in version 1. */
const char *fl_backup_members(const struct fl_backup *backup);
/* Returns bytes of state, 0 at the end, or a negative code. Can be used as an fl_machine_source. */
long fl_backup_read(void *backup, void *data, size_t size);

#endif
