/* Decides whether the bytes after the last valid record of the log, its tail, are an unfinished
 * write or damage. This code does no I/O.
 *
 * A write replaces zeros, and a crash leaves each sector either old or new. So an unfinished record
 * has a blank sector, which is one that has only zeros from the start of the record on. Any other
 * invalid record is damage, and may have been acknowledged. */
#ifndef FL_STORE_STORE_TAIL_H
#define FL_STORE_STORE_TAIL_H

#include <stddef.h>
#include <stdint.h>

struct fl_tail {
    const uint8_t *segment; /* borrowed; `size` bytes, all zero from `used` on */
    size_t size, used;
    uint32_t seed;       /* the checksum seed of the segment's records */
    size_t start;        /* the offset after the last valid record */
    uint64_t next_index; /* the log index that an entry at `start` would have */
};

/* Returns the offset of a record whose write began after `start`, or 0 if there is none. Such a
 * record proves that the bytes at `start` had been synced. */
size_t fl_tail__find_later_write(const struct fl_tail *tail);
/* Whether an unfinished write, or no write at all, explains the bytes at `start`. */
bool fl_tail__may_be_unfinished(const struct fl_tail *tail);
/* Whether the damage may lie in the blocks of the last write. It does not if intact writes follow
 * it in later blocks. */
bool fl_tail__is_in_last_write(const struct fl_tail *tail);

/* Whether these `len` bytes, which lie at `offset` in a segment, have only zeros within one of the
 * sectors that they touch. */
bool fl_tail__has_blank_sector(const uint8_t *bytes, size_t len, size_t offset);

#endif
