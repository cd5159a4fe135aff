#include "base/process.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <unistd.h>
#ifdef __linux__
#include <sys/syscall.h>
#endif

#include "base/alloc.h"
#include "base/error.h"

/* Callbacks run interpreters and virtual machines. musl would give them 128 KiB, macOS 512 KiB. */
#define STACK_BYTES_MIN ((size_t)2 << 20)

static atomic_uint generation;
static atomic_bool is_exiting;

static int start_thread(pthread_t *ret_thread, void *(*run)(void *), void *arg, bool is_small)
{
    static const int faults[] = {SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP};
    sigset_t blocked, old;
    pthread_attr_t attributes;
    size_t stack_bytes;
    int r;

    if (pthread_attr_init(&attributes) != 0)
        return FL_E_NOMEM;
    if (is_small || (pthread_attr_getstacksize(&attributes, &stack_bytes) == 0 &&
                     stack_bytes < STACK_BYTES_MIN))
        pthread_attr_setstacksize(&attributes, STACK_BYTES_MIN);
    sigfillset(&blocked);
    for (size_t i = 0; i < FL_ARRAY_LEN(faults); i++)
        sigdelset(&blocked, faults[i]);
    pthread_sigmask(SIG_SETMASK, &blocked, &old);
    r = pthread_create(ret_thread, &attributes, run, arg);
    pthread_sigmask(SIG_SETMASK, &old, NULL);
    pthread_attr_destroy(&attributes);
    return r == 0 ? FL_OK : FL_E_NOMEM;
}

int fl_thread_start(pthread_t *ret_thread, void *(*run)(void *), void *arg)
{
    return start_thread(ret_thread, run, arg, false);
}

int fl_thread_start_small(pthread_t *ret_thread, void *(*run)(void *), void *arg)
{
    return start_thread(ret_thread, run, arg, true);
}

int fl_cancel_disable(void)
{
    int state;

    pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &state);
    return state;
}

void fl_cancel_restore(const int *state)
{
    pthread_setcancelstate(*state, NULL);
}

void fl_process_begin_exit(void)
{
    atomic_store(&is_exiting, true);
    atomic_fetch_add(&generation, 1);
}

bool fl_process_is_exiting(void)
{
    return atomic_load(&is_exiting);
}

static void begin_child(void)
{
    atomic_store(&is_exiting, false);
    atomic_fetch_add(&generation, 1);
}

__attribute__((constructor)) static void watch_forks(void)
{
    pthread_atfork(NULL, NULL, begin_child);
}

unsigned fl_process_generation(void)
{
    return atomic_load_explicit(&generation, memory_order_relaxed);
}

void fl_open_standard_descriptors(void)
{
    int fd;

    do
        fd = open("/dev/null", O_RDWR);
    while (fd >= 0 && fd <= 2);
    close(fd);
}

static void close_from(int first)
{
    const struct dirent *entry;
    DIR *all;

#ifdef SYS_close_range /* Linux 5.9 */
    if (syscall(SYS_close_range, first, ~0U, 0) == 0)
        return;
#endif
    all = opendir("/proc/self/fd");
    if (all == NULL) { /* the last resort: the limit can be a billion */
        for (long fd = sysconf(_SC_OPEN_MAX) - 1; fd >= first; fd--)
            close((int)fd);
        return;
    }
    while ((entry = readdir(all)) != NULL) {
        int fd = atoi(entry->d_name);

        if (fd >= first && fd != dirfd(all))
            close(fd);
    }
    closedir(all);
}

void fl_close_other_descriptors(const int *kept, size_t n)
{
    int last = STDERR_FILENO;

    for (size_t i = 0; i < n; i++)
        last = kept[i] > last ? kept[i] : last;
    for (int fd = STDERR_FILENO + 1; fd < last; fd++) {
        bool is_kept = false;

        for (size_t i = 0; i < n; i++)
            is_kept |= kept[i] == fd;
        if (!is_kept)
            close(fd);
    }
    close_from(last + 1);
}
