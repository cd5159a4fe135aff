/* Log entries and snapshots: immutable once shared, reference counted, never owned by libraft.
 * Reference counts are not atomic: an object belongs to one thread. The store's thread gets copies
 * of the bytes. */
#ifndef FL_STORE_ENTRY_H
#define FL_STORE_ENTRY_H

#include <stddef.h>
#include <stdint.h>

/* Numbers are part of the log format. */
enum fl_entry_type {
    FL_ENTRY_COMMAND = 1, /* a batch of core/command.h */
    FL_ENTRY_BARRIER = 2, /* first entry of a term, without content */
    FL_ENTRY_CHANGE = 3,  /* a configuration change */
};

struct fl_entry {
    unsigned refs;
    uint8_t type;
    uint64_t term;
    uint32_t len;
    uint8_t data[];
};

/* The caller owns the reference. The engine sets `term` of entries that it submits. */
struct fl_entry *fl_entry_new(uint8_t type, uint64_t term, const void *data, uint32_t len);
struct fl_entry *fl_entry_ref(struct fl_entry *entry);
void fl_entry_unref(struct fl_entry *entry); /* accepts NULL */

/* Entries to write: truncate the log at `index` first, then append them. */
struct fl_append {
    uint64_t index;
    unsigned n;
    struct fl_entry **entries; /* owned, n references */
    uint64_t epoch;            /* private to the engine */
};
void fl_append_free(struct fl_append *append);

/* The metadata of a snapshot. The engine does not use the content. */
struct fl_snapshot {
    unsigned refs;
    uint64_t index, term; /* of the last entry it covers */
    uint64_t configuration_index;
    uint8_t *configuration; /* owned: raft_configuration_encode() bytes */
    uint32_t configuration_len;
    uint64_t size; /* bytes of machine state; 0: no content yet */
    void *content; /* owned; freed with free_content */
    void (*free_content)(void *content);
};

struct fl_snapshot *fl_snapshot_new(uint64_t index, uint64_t term, uint64_t configuration_index,
                                    const void *configuration, uint32_t configuration_len);
struct fl_snapshot *fl_snapshot_ref(struct fl_snapshot *snapshot);
void fl_snapshot_unref(struct fl_snapshot *snapshot);

#endif
