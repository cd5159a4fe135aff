/* The operations on files, pipes and the environment that differ between operating systems.
 * system.c implements them for Unix, and packaging/dist/compat/windows for Windows. Paths and
 * variables are in UTF-8. */
#ifndef FL_BASE_SYSTEM_H
#define FL_BASE_SYSTEM_H

#include <stddef.h>
#include <stdint.h>

/* Identifies one version of a file. It changes when the file is written or replaced. */
struct fl_file_version {
    uint64_t device, inode, size, modified_s, modified_ns, changed_s, changed_ns;
};

/* Returns a descriptor for reading, or -1 with errno. */
int fl_system_open_file(const char *path);
/* Makes `path` absolute, without resolving its symbolic links. The caller frees the result. On
 * failure it returns NULL and sets errno. */
char *fl_system_absolute_path(const char *path);
/* Returns false if the file is missing or inaccessible. */
bool fl_system_file_version(const char *path, struct fl_file_version *ret_version);
/* Discards the content of a non-blocking pipe that an event loop has polled. */
void fl_system_drain_pipe(int fd);
/* Writes all of `data`, and waits as long as that takes even if `fd` is non-blocking. Returns the
 * number of bytes written. If that is less than `len`, errno says why. */
size_t fl_system_write_all(int fd, const char *data, size_t len);
/* Whether `fd` has a reader, and room for a short write. */
bool fl_system_is_writable(int fd);
/* Returns the number of unread bytes in the pipe `fd`, or 0 if that is unknown. The result is
 * meaningless if `fd` is not a pipe. */
size_t fl_system_pipe_backlog(int fd);
/* Calls `visit` for each environment variable. `entry` is NAME=VALUE, and is valid only during that
 * call. */
void fl_system_each_variable(void (*visit)(void *ctx, const char *entry), void *ctx);

#endif
