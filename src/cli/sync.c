#include "cli/sync.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

bool cli_sync_directory(const char *directory)
{
    int file = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC), error;

    if (file < 0)
        return errno == EACCES || errno == EPERM;
    error = fsync(file) == 0 ? 0 : errno;
    close(file);
    errno = error;
    return error == 0 || error == EINVAL || error == EBADF || error == ENOTSUP;
}

bool cli_sync_parent(const char *path)
{
    char copy[PATH_MAX];

    snprintf(copy, sizeof copy, "%s", path);
    return cli_sync_directory(dirname(copy));
}
