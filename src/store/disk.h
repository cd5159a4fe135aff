/* The file operations that the store uses, as a table. So a test can replace the disk by one that
 * loses power, tears writes, fills up and fails.
 *
 * The store relies only on these guarantees: after sync() the bytes and the size of a file are
 * durable; after sync_directory() so are the names in the directory; a rename is atomic. After a
 * power cut each 512-byte sector that was not synced may be old or new. A failed write to the
 * device is reported only once, by write_out() or sync(), and no later sync repeats that write.
 *
 * Functions return 0, a count or a handle, or a negative FL_E_* code. read() and write() may
 * process fewer bytes than requested. */
#ifndef FL_STORE_DISK_H
#define FL_STORE_DISK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    FL_DISK_READ = 1,
    FL_DISK_WRITE = 2,
    FL_DISK_CREATE = 4,    /* empties an existing file */
    FL_DISK_DIRECT = 8,    /* writes bypass the cache */
    FL_DISK_IN_PLACE = 16, /* with FL_DISK_CREATE: allocated bytes stay writable on a full disk */
    /* Reads get what is on the disk or still on its way there. After a failed sync, the cache keeps
     * bytes that are neither, and shows them even to the next process. */
    FL_DISK_UNCACHED = 32,
};

struct fl_disk {
    /* With FL_DISK_DIRECT, offsets, sizes and addresses are multiples of this. FL_E_INVALID: the
     * file system needs more, or has no such writes. 0: do not use that flag. */
    uint32_t block_bytes;
    int (*open)(struct fl_disk *disk, const char *path, unsigned flags);
    void (*close)(struct fl_disk *disk, int file);
    long (*read)(struct fl_disk *disk, int file, void *data, size_t size, uint64_t offset);
    long (*write)(struct fl_disk *disk, int file, const void *data, size_t size, uint64_t offset);
    /* Allocates space for `size` bytes and extends the file to this size; new bytes are 0. */
    int (*allocate)(struct fl_disk *disk, int file, uint64_t size);
    int (*truncate)(struct fl_disk *disk, int file, uint64_t size);
    int64_t (*size)(struct fl_disk *disk, int file);
    int (*sync)(struct fl_disk *disk, int file);
    /* Starts writing the cached data of this range to the disk, and waits for writes there that
     * were started before. This guarantees nothing, but it keeps the sync of a large file short,
     * and so also concurrent syncs of other files. */
    int (*write_out)(struct fl_disk *disk, int file, uint64_t offset, uint64_t size);
    /* Starts to read a range into the cache, without waiting. May be NULL. */
    void (*read_ahead)(struct fl_disk *disk, int file, uint64_t offset, uint64_t size);
    /* Whether the file lacks FL_DISK_IN_PLACE, on a file system that needs it. May be NULL. */
    bool (*copies_on_write)(struct fl_disk *disk, int file);
    int (*rename)(struct fl_disk *disk, const char *from, const char *to);
    int (*unlink)(struct fl_disk *disk, const char *path);
    int (*make_directory)(struct fl_disk *disk, const char *path); /* FL_E_EXISTS */
    int (*sync_directory)(struct fl_disk *disk, const char *path);
    /* Calls `each` for every name in the directory, in no particular order. */
    int (*list)(struct fl_disk *disk, const char *path, void (*each)(void *ctx, const char *name),
                void *ctx);
    /* Returns a handle that locks out all other processes until it is closed; FL_E_BUSY. */
    int (*lock)(struct fl_disk *disk, const char *path);
    /* The disk can no longer be trusted: logs the reason and ends the process. */
    void (*fail)(struct fl_disk *disk, const char *why) __attribute__((noreturn));
};

/* The real disk. Stateless: can be used from any thread. */
struct fl_disk *fl_disk_real(void);
/* Like lock() of the real disk, but needs no write access, and does not lock out other readers.
 * FL_E_NOT_FOUND: the file does not exist. */
int fl_disk_lock_shared(const char *path);

/* Repeats until all bytes are processed. FL_E_CORRUPT: read past the end of the file. */
int fl_disk_read_all(struct fl_disk *disk, int file, void *data, size_t size, uint64_t offset);
int fl_disk_write_all(struct fl_disk *disk, int file, const void *data, size_t size,
                      uint64_t offset);

#endif
