/* A node's data directory: term and vote, log segments, snapshots. Formats:
 * docs/internals/storage-format.md.
 *
 * A thread of the store does all writes, so that a hung disk does not stop the node from receiving
 * messages. The store reports completed writes in order, and wakes its owner for them. All appends
 * that are queued at one time become one write and one fdatasync.
 *
 * How the store handles errors: it removes an incomplete write at the end of the log. It refuses to
 * open if other data is damaged, and says which file, where, and what to do. A failed fsync ends
 * the process, because the kernel may have dropped the data, and a second fsync would report
 * success. A full disk is a state, not an error. The checksum of every record includes its position
 * and the node's identity, so misplaced records are detected.
 *
 * All file access uses struct fl_disk (store/disk.h), so that tests can cut the power at any
 * byte. */
#ifndef FL_STORE_STORE_H
#define FL_STORE_STORE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/timing.h"
#include "net/handshake.h"
#include "store/entry.h"

#define FL_STORE_PATH_MAX 4096

struct fl_store;
struct fl_disk;
struct fl_store_identity {
    uint8_t cluster_id[16];
    uint32_t group_id;
    uint64_t node_id;
    /* Random, created with the directory. Together with the node ID it is the server ID
     * (net/handshake.h). At most 48 bits. Not included in checksums. */
    uint64_t directory;
    uint64_t instance; /* the cluster's ID; 0: none yet */
};

/* What a server's disk was last known to contain. The numbers never decrease, unless the directory
 * is restored from an older copy. */
struct fl_disk_state {
    uint64_t server;          /* 0: none */
    uint64_t starts;          /* the number of starts */
    uint64_t start;           /* the ID of the last start (struct fl_starts) */
    uint64_t term, committed; /* the last committed entry on its disk */
};
#define FL_DISK_STATES_MAX 16

/* Why the store could not be opened: the file, the offset, the reason and what to do. */
struct fl_store_fault {
    char text[512];
};
/* Appends what to do. */
void fl_store_fault_advise(struct fl_store_fault *fault, const char *advice);

/* What was read from the disk. Free it with fl_store_recovered_deinit(). */
struct fl_store_recovered {
    bool is_new;      /* no entry, no snapshot and no vote after term 1: the directory belongs to no
                         cluster yet */
    bool is_salvaged; /* a damaged end of the log was dropped */
    uint64_t term, voted_for;
    struct fl_snapshot *snapshot; /* NULL: none; content: struct fl_store_snapshot */
    uint64_t start_index;         /* the index of entries[0] */
    struct fl_entry **entries;
    unsigned n;
};
void fl_store_recovered_deinit(struct fl_store_recovered *recovered);

/* Content of a stored snapshot. */
struct fl_store_snapshot {
    char path[FL_STORE_PATH_MAX];
    uint64_t index;
};

struct fl_store_config {
    const char *directory; /* created if missing */
    struct fl_store_identity identity;
    uint64_t start;         /* a random ID of this start; 0: do not count it as a start */
    struct fl_disk *disk;   /* NULL: the real disk */
    uint64_t segment_bytes; /* 0: 16 MiB */
    uint64_t reserve_bytes; /* reserved for releases and expiries on a full disk; 0: 64 MiB */
    bool synchronous;       /* no thread: fl_store_run() does the writes (tests, simulator) */
    /* Drops a damaged end of the log, with entries that may have been acknowledged. Only for the
     * source of a restore: a node must never vote with such a log. */
    bool salvages;
    const char *remedy; /* ends the message about a damaged directory; borrowed; NULL: none */
    /* Called from the store's thread when fl_store_complete() has results. */
    void (*wake)(void *ctx);
    void *ctx;
};

/* FL_E_CORRUPT (with ret_fault); FL_E_WRONG_PEER: the directory belongs to another cluster or node;
 * FL_E_VERSION; FL_E_BUSY: another process uses it; FL_E_IO, FL_E_NOSPACE. */
int fl_store_open(const struct fl_store_config *config, struct fl_store_recovered *ret_recovered,
                  struct fl_store **ret_store, struct fl_store_fault *ret_fault);
/* Finishes queued writes. Drops appends that wait for disk space, and the writes behind them: they
 * were never reported as done. */
void fl_store_close(struct fl_store *store);

/* Queues the write, ahead of all later appends. An I/O error ends the process. The term must not
 * decrease, and a vote must not change within a term. */
void fl_store_queue_vote(struct fl_store *store, uint64_t term, uint64_t voted_for);
/* The newest one that is durable. The store wakes its owner when that changes. */
void fl_store_durable_vote(struct fl_store *store, uint64_t *ret_term, uint64_t *ret_voted_for);
/* Queues the write and waits for it: not for a node that serves. */
void fl_store_set_vote(struct fl_store *store, uint64_t term, uint64_t voted_for);

/* What the members' disks contain, needed after a restart. Queues the write. */
void fl_store_set_disk_states(struct fl_store *store,
                              const struct fl_disk_state states[FL_DISK_STATES_MAX]);
/* Queues one write and one sync that change no data, to learn whether the disk works. */
void fl_store_queue_probe(struct fl_store *store);
/* How many queued votes, disk states and probes were written since the last call. */
unsigned fl_store_complete_votes(struct fl_store *store);
const struct fl_disk_state *fl_store_disk_states(const struct fl_store *store);
/* Counts the present start once more, with the same ID. Queues the write, like disk states. */
void fl_store_repeat_start(struct fl_store *store);
/* Only those that are durable. */
struct fl_starts fl_store_starts(struct fl_store *store);

/* Takes `append`; queues its truncation and its entries. */
void fl_store_append(struct fl_store *store, struct fl_append *append);
/* Returns the next durable append, in the order of the queue, or NULL. The caller owns it. */
struct fl_append *fl_store_complete(struct fl_store *store);
/* Performs queued writes; only for a synchronous store. */
void fl_store_run(struct fl_store *store);

/* Removes segments that contain only entries below `first`, except those that the older of the two
 * snapshots needs. With fewer than two snapshots it removes none. */
void fl_store_compact(struct fl_store *store, uint64_t first);
/* Empties the log after an installed snapshot; the next entry has the index `next_index`. Call
 * fl_snapshot_file_commit() first: if a crash then leaves the old log, the next start empties it.
 * Queued appends are reported as done, even if not written, because their entries are obsolete. */
void fl_store_queue_reset(struct fl_store *store, uint64_t next_index);
/* The same, and waits until it is durable: not for a node that serves. */
void fl_store_reset(struct fl_store *store, uint64_t next_index);

/* Whether new locks must be refused: the free space is below the reserve, or a write waits for
 * space. Ends without intervention when there is space again. */
bool fl_store_is_full(const struct fl_store *store);
/* The time until each group of entries was durable, and the total bytes, since the start. */
void fl_store_written(const struct fl_store *store, struct fl_timing *ret_time,
                      uint64_t *ret_bytes);

/* The server ID of this directory. */
uint64_t fl_store_server(const struct fl_store *store);
/* The instance of a directory that must not be used again. */
#define FL_INSTANCE_RETIRED UINT64_MAX
/* Assigns the directory to a cluster. Durable when it returns. */
void fl_store_set_instance(struct fl_store *store, uint64_t instance);
uint64_t fl_store_instance(const struct fl_store *store);

/* --- Snapshot files are written under a temporary name, then renamed, and then the directory is
 * synced. The last two are kept. --- */

struct fl_snapshot_writer;
/* Creates the file. Takes no locks, so a forked child can use it. */
int fl_snapshot_writer_new(struct fl_store *store, const struct fl_snapshot *meta,
                           struct fl_snapshot_writer **ret_writer);
/* The same without a disk call: the functions below create the file, on any one thread. */
int fl_snapshot_writer_prepare(struct fl_store *store, const struct fl_snapshot *meta,
                               struct fl_snapshot_writer **ret_writer);
int fl_snapshot_writer_write(struct fl_snapshot_writer *writer, const void *data, size_t len);
/* Writes the checksum and syncs the file, which still has a temporary name. Always frees the
 * writer. `ret_path` must have FL_STORE_PATH_MAX bytes. */
int fl_snapshot_writer_finish(struct fl_snapshot_writer *writer, char *ret_path);
void fl_snapshot_writer_abort(struct fl_snapshot_writer *writer); /* also removes the file */
/* Removes the file of a writer whose process has died, on the store's thread. */
void fl_snapshot_writer_clean_up(struct fl_store *store, uint64_t index, long process);
/* Gives the file its final name, removes all but the last two snapshots, and sets meta's
 * content. */
int fl_snapshot_file_commit(struct fl_store *store, const char *temporary_path,
                            struct fl_snapshot *meta);

/* fl_snapshot_file_commit() on the store's thread. The store borrows the structure, the path and
 * `meta` until `is_done`, or until it is closed, and wakes its owner. */
struct fl_snapshot_commit {
    const char *path;
    struct fl_snapshot *meta;
    int result;
    _Atomic bool is_done;
};
void fl_store_queue_commit(struct fl_store *store, struct fl_snapshot_commit *commit);
/* Removes a finished file that is not needed, on the store's thread. */
void fl_store_queue_unlink(struct fl_store *store, const char *temporary_path);

/* Any other disk calls, on the store's thread, behind the writes that are queued. The store borrows
 * the task until `run` begins, and wakes its owner afterwards. */
struct fl_store_task {
    void (*run)(struct fl_store_task *task);
};
void fl_store_queue_task(struct fl_store *store, struct fl_store_task *task);

struct fl_snapshot_reader;
/* Opens a file and checks all of it. After two newer snapshots the file is removed, even while it
 * is being read; reading then fails with FL_E_CORRUPT, and the caller must use a newer one. */
int fl_snapshot_reader_new(struct fl_store *store, const char *path,
                           struct fl_snapshot_reader **ret_reader,
                           struct fl_store_fault *ret_fault);
/* The same, but checks each chunk only when it is read. */
int fl_snapshot_reader_new_unchecked(struct fl_store *store, const char *path,
                                     struct fl_snapshot_reader **ret_reader,
                                     struct fl_store_fault *ret_fault);
/* The same without a disk call: the first read opens the file, on any one thread. This reader
 * keeps the file from being removed. Free it before the store is closed. */
struct fl_snapshot_reader *fl_snapshot_reader_prepare(struct fl_store *store,
                                                      const struct fl_store_snapshot *stored);
/* Returns the number of bytes, 0 at the end, or a negative code. Can be used as an
 * fl_machine_source. */
long fl_snapshot_reader_read(void *reader, void *data, size_t size);
void fl_snapshot_reader_free(struct fl_snapshot_reader *reader);

/* --- For tests --- */

/* Frees the store as a crash would: nothing more is written, and queued appends are lost. */
void fl_store__free(struct fl_store *store);
/* Whether no write is pending. */
bool fl_store__is_idle(const struct fl_store *store);
/* Whether the log ends with a marker, which makes damage to earlier records detectable. */
bool fl_store__is_marked(const struct fl_store *store);

#endif
