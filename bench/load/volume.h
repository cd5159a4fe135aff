/* The bandwidth of a simulated disk. It does no I/O: the caller passes the time, and sleeps.
 *
 * A write only fills the page cache. A flush moves a file's cached bytes into the disk's one queue.
 * At 125 MiB/s, the flush of one MiB therefore ends after 8 ms, and the flush of another file that
 * starts 3 ms later waits for the remaining 5 ms. */
#ifndef BENCH_VOLUME_H
#define BENCH_VOLUME_H

#include <stdint.h>

/* With more files in the cache, the least recently written one is flushed, as by the kernel. */
#define VOLUME_FILES_MAX 32

struct volume_file {
    uint64_t inode, cached_bytes;
    uint64_t written_us, flushed_us; /* its last write, and the end of its last flush */
};

/* Set `bytes_per_s`, and leave the rest zero. */
struct volume {
    uint64_t bytes_per_s, busy_until_us;
    struct volume_file files[VOLUME_FILES_MAX];
};

void volume_write(struct volume *volume, uint64_t inode, uint64_t bytes, uint64_t now_us);
/* Returns the time at which the queue, now with the file's cached bytes, will be empty. */
uint64_t volume_flush(struct volume *volume, uint64_t inode, uint64_t now_us);
/* Returns the time at which the file's last flush ends, which may be in the past. */
uint64_t volume_flushed_us(struct volume *volume, uint64_t inode);

#endif
