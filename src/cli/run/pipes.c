#include "cli/run/pipes.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/resource.h>
#include <unistd.h>

#define PIPES_MAX 256

/* Static, because a stop must not depend on an allocation. */
static struct {
    uintmax_t inode;
    int fd;
} held[PIPES_MAX];
static size_t n_held;

/* Most descriptors must stay free, because each signal needs some. */
static bool has_room(void)
{
    struct rlimit files;

    return n_held < PIPES_MAX && getrlimit(RLIMIT_NOFILE, &files) == 0 &&
           n_held < files.rlim_cur / 4;
}

static bool is_held(uintmax_t inode)
{
    for (size_t i = 0; i < n_held; i++)
        if (held[i].inode == inode)
            return true;
    return false;
}

void pipes_hold_input(pid_t pid)
{
    char path[32], target[32] = "";
    uintmax_t inode;

    snprintf(path, sizeof path, "/proc/%d/fd/0", (int)pid);
    /* Not stat(), which would hang if the input is a file on a dead network file system. */
    if (readlink(path, target, sizeof target - 1) < 0 ||
        sscanf(target, "pipe:[%ju]", &inode) != 1 || is_held(inode) || !has_room())
        return;
    held[n_held].inode = inode;
    held[n_held].fd = open(path, O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (held[n_held].fd >= 0)
        n_held++;
}

void pipes_release(void)
{
    while (n_held > 0)
        close(held[--n_held].fd);
}
