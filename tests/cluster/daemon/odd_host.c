/* Preloaded into a node. Files in the directory $ODD_HOST change what the kernel seems to do:
 *
 *     no-ipv6   it was booted with ipv6.disable=1
 *     days      the boot clock is ahead by one day for each byte
 *     ms        the boot clock stands still, at one millisecond for each byte
 *     kill      a forked child is killed at its sync
 *     hang      a forked child hangs at its sync
 *     main      the event loop of the first thread renames this file to "stuck", and hangs while
 *               that exists
 *     gateway   the same for the event loop of the other thread
 */
#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define REPLACED __attribute__((visibility("default")))

static pid_t node;

__attribute__((constructor)) static void note_node(void)
{
    node = getpid();
}

/* -1: no such file. */
static off_t size_of(const char *name)
{
    char path[PATH_MAX];
    struct stat file;
    int old_errno = errno, r;

    snprintf(path, sizeof path, "%s/%s", getenv("ODD_HOST"), name);
    r = stat(path, &file);
    errno = old_errno;
    return r == 0 ? file.st_size : -1;
}

REPLACED int socket(int family, int type, int protocol)
{
    if (family != AF_INET6 || size_of("no-ipv6") < 0)
        return (int)syscall(SYS_socket, family, type, protocol);
    errno = EAFNOSUPPORT;
    return -1;
}

REPLACED int clock_gettime(clockid_t clock, struct timespec *now)
{
    off_t days = clock == CLOCK_BOOTTIME ? size_of("days") : 0;
    off_t ms = clock == CLOCK_BOOTTIME ? size_of("ms") : 0;
    int r = (int)syscall(SYS_clock_gettime, clock, now);

    if (ms > 0)
        *now = (struct timespec){ms / 1000, ms % 1000 * 1000000};
    now->tv_sec += days > 0 ? days * 86400 : 0;
    return r;
}

REPLACED int fdatasync(int file)
{
    if (getpid() != node && size_of("kill") >= 0)
        raise(SIGKILL);
    if (getpid() != node && size_of("hang") >= 0)
        pause();
    return (int)syscall(SYS_fdatasync, file);
}

static void hang_if_told(void)
{
    char order[PATH_MAX], stuck[PATH_MAX];
    int old_errno = errno;

    snprintf(order, sizeof order, "%s/%s", getenv("ODD_HOST"),
             syscall(SYS_gettid) == node ? "main" : "gateway");
    snprintf(stuck, sizeof stuck, "%s/stuck", getenv("ODD_HOST"));
    if (rename(order, stuck) == 0) {
        while (size_of("stuck") >= 0)
            usleep(1000);
    }
    errno = old_errno;
}

REPLACED int epoll_pwait(int poll, struct epoll_event *events, int n, int timeout_ms,
                         const sigset_t *mask)
{
    hang_if_told();
    return (int)syscall(SYS_epoll_pwait, poll, events, n, timeout_ms, mask, _NSIG / 8);
}

REPLACED int epoll_wait(int poll, struct epoll_event *events, int n, int timeout_ms)
{
    return epoll_pwait(poll, events, n, timeout_ms, NULL);
}
