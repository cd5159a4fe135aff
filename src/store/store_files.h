/* Access to the files in the store's directory, and the small files: identity, vote and reserve. */
#ifndef FL_STORE_STORE_FILES_H
#define FL_STORE_STORE_FILES_H

#include <stdbool.h>

#include "store/disk.h"
#include "store/store_format.h"

struct fl_store_files {
    struct fl_disk *disk; /* borrowed */
    char directory[FL_STORE_PATH_MAX - 80];
    struct fl_store_identity identity;
    uint32_t seed;
    const char *remedy; /* see struct fl_store_config */
};

/* For a directory on the real disk, without a store. FL_E_INVALID: the path is too long. */
int fl_store__files_init(struct fl_store_files *files, const char *directory,
                         struct fl_store_fault *fault);

/* Writes the path of a file in the directory to `out` (FL_STORE_PATH_MAX bytes), and returns it. */
char *fl_store__path(const struct fl_store_files *files, const char *name, char *out);

/* Sets the text of `fault` (which may be NULL) and returns `code`. */
int fl_store__refuse(struct fl_store_fault *fault, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The same for a damaged directory: adds the remedy, and returns FL_E_CORRUPT. */
int fl_store__refuse_damage(const struct fl_store_files *files, struct fl_store_fault *fault,
                            const char *format, ...) __attribute__((format(printf, 3, 4)));
/* The same for a file that a later release wrote: FL_E_VERSION. */
int fl_store__refuse_later(const struct fl_store_files *files, struct fl_store_fault *fault);
/* The same for a failed disk operation on `name`. */
int fl_store__refuse_io(const struct fl_store_files *files, struct fl_store_fault *fault, int code,
                        const char *operation, const char *name);

/* For a failed `operation` on `name` after the store was opened: ends the process. */
__attribute__((noreturn)) void fl_store__fail(const struct fl_store_files *files,
                                              const char *operation, const char *name, int code);

/* Operations of fl_disk on a file in the directory. */
int fl_store__open_file(const struct fl_store_files *files, const char *name, unsigned flags);
int fl_store__rename(const struct fl_store_files *files, const char *from, const char *to);
/* Succeeds if the file does not exist. */
int fl_store__unlink(const struct fl_store_files *files, const char *name);
int fl_store__sync_directory(const struct fl_store_files *files);

/* Replaces a small file: writes a temporary file, syncs and renames it. Does not sync the
 * directory. */
int fl_store__replace_file(const struct fl_store_files *files, const char *name, const void *data,
                           size_t size);

/* Parses the number in a name such as "log-00000000000000000007"; false for other names. */
bool fl_store__parse_name(const char *name, const char *prefix, uint64_t *ret_number);

/* --- Identity: the owner of the directory. It is written last, so a directory without it is new or
 * damaged. --- */

/* 0: the directory is ours, and `files` has its complete identity. FL_E_NOT_FOUND (sets no fault),
 * FL_E_WRONG_PEER, FL_E_CORRUPT, FL_E_VERSION, or a read error. */
int fl_store__identity_check(struct fl_store_files *files, struct fl_store_fault *fault);
/* Durable when it returns, like the names of the other files in the directory. */
int fl_store__identity_write(const struct fl_store_files *files, struct fl_store_fault *fault);

/* --- Vote: term and vote, in two slots with the same content. Slot 1 is written when slot 0 is
 * durable. So after an incomplete write, or later damage to one slot, the other is intact. --- */

struct fl_vote_file {
    int file;
    struct fl_vote vote;
};

/* Creates a file with term 0. */
int fl_vote_file__create(const struct fl_store_files *files);
/* Repairs a damaged slot from the other one. FL_E_CORRUPT: both are damaged. */
int fl_vote_file__open(const struct fl_store_files *files, struct fl_vote_file *ret_file,
                       struct fl_store_fault *fault);
void fl_vote_file__close(const struct fl_store_files *files, struct fl_vote_file *file);
/* Durable when it returns; an error ends the process. */
void fl_vote_file__set(const struct fl_store_files *files, struct fl_vote_file *file, uint64_t term,
                       uint64_t voted_for);
/* Writes one slot again, unchanged. An I/O error ends the process. */
void fl_vote_file__probe(const struct fl_store_files *files, const struct fl_vote_file *file);
/* Writes the file again, with the current durable end of the log. Returns errors. */
int fl_vote_file__bind(const struct fl_store_files *files, struct fl_vote_file *file,
                       uint64_t log_segment, uint64_t log_end);

/* --- Reserve: a file that reserves space for releases and expiries on a full disk. It is released
 * in parts, and allocated again when there is space. --- */

struct fl_reserve {
    int file;
    uint64_t size, held;
};

/* FL_E_NOSPACE: the reserve is smaller than requested, but can be used. */
int fl_reserve__open(const struct fl_store_files *files, struct fl_reserve *ret_reserve,
                     uint64_t size);
void fl_reserve__close(const struct fl_store_files *files, struct fl_reserve *reserve);
/* Releases up to `size` bytes to the file system; false: nothing is left. */
bool fl_reserve__release(const struct fl_store_files *files, struct fl_reserve *reserve,
                         uint64_t size);
/* Allocates the whole reserve again; false: the disk is full. */
bool fl_reserve__refill(const struct fl_store_files *files, struct fl_reserve *reserve);

#endif
