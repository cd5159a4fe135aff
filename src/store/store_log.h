/* The log on disk: a sequence of segments, of which only the last one grows.
 *
 * Nothing is ever overwritten: a truncation record deletes old entries, and the new ones follow it.
 * Each write starts only when everything before it is durable, and its records store where it
 * started (group_start). With this and the bytes themselves (store_tail.h), recovery distinguishes
 * an incomplete write from damage. A segment gets its final name when its header, its first records
 * and the previous segment are durable. */
#ifndef FL_STORE_STORE_LOG_H
#define FL_STORE_STORE_LOG_H

#include <stdbool.h>

#include "store/store_direct.h"
#include "store/store_files.h"

/* The next segment, prepared in small steps so that no append waits for it. Its space is allocated
 * and filled with zeros: the first write to allocated space costs a journal commit, which would
 * delay the fdatasync of an append. */
struct fl_spare {
    int file; /* -1: none */
    uint64_t size, ready;
};

/* Obsolete files, removed in small steps: the kernel needs 50 ms to unlink 300 MiB, and appends
 * would wait. Files are renamed first, so that the next start does not read a partly removed
 * file. */
struct fl_trash {
    char (*names)[64]; /* owned; the first one is being removed */
    unsigned n, capacity;
    int file; /* the open first file; -1: not open */
    uint64_t size;
};

struct fl_segment {
    uint64_t number, size;
    uint64_t index_max; /* the highest index it ever contained; 0: none */
};

struct fl_log {
    const struct fl_store_files *files; /* borrowed */
    uint64_t segment_bytes;             /* for new segments */
    struct fl_segment *segments;        /* owned; oldest first */
    unsigned n, capacity;
    int file; /* the last segment; -1: none */
    struct fl_direct direct;
    uint32_t seed, tail;
    uint64_t next_index;
    bool is_marked; /* the last record is a marker, or there is no record */
    bool is_dirty;  /* a write failed on a full disk: only the same records may be written again */
    bool owes_mark; /* that write was a marker */
    bool needs_proof; /* a write had a blank sector, so damage to it would look like a crash */
    bool has_rotated; /* a segment was begun since the start */
    bool salvages, is_salvaged; /* see struct fl_store_config and struct fl_store_recovered */
    struct fl_spare spare;
    struct fl_trash trash; /* old segments and snapshots */
};

#define FL_SEGMENT_PREFIX "log-"

void fl_log__init(struct fl_log *log, const struct fl_store_files *files, uint64_t segment_bytes);
void fl_log__deinit(struct fl_log *log);

/* The number of the last segment. */
uint64_t fl_log__number(const struct fl_log *log);
/* Writes records from fl_format_record_put(), and syncs. Returns how many bytes are durable: fewer
 * than `len` if the disk is full. Other errors end the process. */
size_t fl_log__write(struct fl_log *log, uint8_t *records, size_t len);
/* Writes a marker, which makes damage to earlier records detectable. */
void fl_log__mark(struct fl_log *log);
/* Removes the oldest segments, as long as all their entries are below `first`. */
void fl_log__compact(struct fl_log *log, uint64_t first);
/* Drops all entries and continues with `next_index` in a new segment. FL_E_NOSPACE: nothing
 * changed. */
int fl_log__reset(struct fl_log *log, uint64_t next_index);
/* Does a part of the preparation of the spare segment. Returns 1 if there is more to do;
 * FL_E_NOSPACE. */
int fl_log__prepare(struct fl_log *log);

/* --- Recovery: reads all segments, removes an incomplete last write, and detects damage --- */

struct fl_log_content {
    uint64_t start_index;
    struct fl_entry **entries; /* owned */
    unsigned n, capacity;
};

void fl_log_content__clear(struct fl_log_content *content); /* frees the entries */

/* `numbers` lists the existing segments in rising order; at least one. `vote` contains the durable
 * end of the log. Afterwards the log is writable, and everything that was read is durable. */
int fl_log__recover(struct fl_log *log, const struct fl_vote *vote, const uint64_t *numbers,
                    unsigned n, struct fl_log_content *ret_content, struct fl_store_fault *fault);

/* --- Spare segment and trash --- */

/* Allocates a spare segment, unless there is one with at least `size` bytes. FL_E_NOSPACE: there is
 * no spare segment. */
int fl_spare__begin(const struct fl_store_files *files, struct fl_spare *spare, uint64_t size);
/* Renames the file; does not sync the directory. */
int fl_trash__add(const struct fl_store_files *files, struct fl_trash *trash, const char *name);
/* Removes a part of the files; true: there are more. The next start removes files for which this
 * failed. */
bool fl_trash__step(const struct fl_store_files *files, struct fl_trash *trash);

#endif
