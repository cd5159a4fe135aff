/* Preloaded into a Redis server: shifts or stops its wall clock, as the file FENCELOCK_CLOCK says.
 * (libfaketime does not work with the server's own malloc.) */
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static const volatile struct {
    int64_t offset_s;
    int64_t stopped_at_ms; /* 0: it runs */
} *setting;

__attribute__((constructor)) static void open_clock(void)
{
    int fd = open(getenv("FENCELOCK_CLOCK"), O_RDONLY | O_CLOEXEC);

    setting = mmap(NULL, sizeof *setting, PROT_READ, MAP_SHARED, fd, 0);
    if (setting == MAP_FAILED)
        abort();
    close(fd);
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
    int r = (int)syscall(SYS_clock_gettime, clock, now);
    int64_t stopped_at_ms;

    if (r != 0 || clock != CLOCK_REALTIME || setting == NULL)
        return r;
    stopped_at_ms = setting->stopped_at_ms;
    if (stopped_at_ms != 0)
        *now = (struct timespec){.tv_sec = stopped_at_ms / 1000,
                                 .tv_nsec = stopped_at_ms % 1000 * 1000000};
    now->tv_sec += setting->offset_s;
    return r;
}

int gettimeofday(struct timeval *now, void *zone)
{
    struct timespec precise;
    int r = clock_gettime(CLOCK_REALTIME, &precise);

    (void)zone;
    *now = (struct timeval){.tv_sec = precise.tv_sec, .tv_usec = precise.tv_nsec / 1000};
    return r;
}
