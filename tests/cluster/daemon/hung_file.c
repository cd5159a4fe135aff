/* A library for LD_PRELOAD. Opening a file whose path contains HUNG_FILE never returns.
 * Opening one whose path contains UNREADABLE_FILE for reading fails, and with SLOW_FILE it takes
 * half a second. */
#undef _FORTIFY_SOURCE /* it would define open() */
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

__attribute__((visibility("default"))) int open(const char *path, int flags, ...)
{
    const char *hung = getenv("HUNG_FILE"), *unreadable = getenv("UNREADABLE_FILE");
    const char *slow = getenv("SLOW_FILE");
    va_list arguments;
    mode_t mode;

    va_start(arguments, flags);
    mode = (flags & O_CREAT) != 0 ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    while (hung != NULL && strstr(path, hung) != NULL)
        pause();
    if (slow != NULL && strstr(path, slow) != NULL && (flags & O_ACCMODE) == O_RDONLY)
        usleep(500000);
    if (unreadable != NULL && strstr(path, unreadable) != NULL && (flags & O_ACCMODE) == O_RDONLY) {
        errno = EIO;
        return -1;
    }
    return openat(AT_FDCWD, path, flags, mode);
}
