/* stalled_renewal strict|fast|lease N: the library's thread stalls beyond the lock's deadline, just
 * after its Nth look at the clock. Prints "lost" if the release reports that loss, "revived"
 * if it does not, and "idle" if the thread has not looked that often. */
#include <fencelock/fencelock.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define TTL_MS 3000

static struct fl_lock *_Atomic watched;
static atomic_long looks_left, skipped_ms;
static atomic_bool has_stalled;
static thread_local bool is_own_look;

[[gnu::visibility("default")]] int clock_gettime(clockid_t clock, struct timespec *now)
{
    int r = (int)syscall(SYS_clock_gettime, clock, now);
    long ns;

    if (r != 0 || clock != CLOCK_BOOTTIME)
        return r;
    ns = now->tv_nsec + skipped_ms * 1'000'000;
    now->tv_sec += ns / 1'000'000'000;
    now->tv_nsec = ns % 1'000'000'000;
    if (!is_own_look && watched != nullptr && --looks_left == 0) {
        is_own_look = true;
        skipped_ms = (long)fl_lock_remaining_ms(watched) + 1;
        has_stalled = !fl_lock_valid(watched, 0);
        is_own_look = false;
    }
    return 0;
}

int main(int argc, char **argv)
{
    struct fl_acquire_options options = {.wait_ms = 60'000};
    struct fl_error_info error;
    struct fl_client *client;
    struct fl_lock *lock;
    bool is_stalled;
    char name[64];

    if (argc != 3)
        return 64;
    is_own_look = true;
    options.tier = strcmp(argv[1], "fast") == 0 ? FL_FAST : FL_STRICT;
    options.lease_ms = strcmp(argv[1], "lease") == 0 ? TTL_MS : 0;
    snprintf(name, sizeof name, "app/stalled/%s/%s", argv[1], argv[2]);
    if (fl_client_new(nullptr, &(struct fl_client_options){.ttl_ms = TTL_MS, .timeout_ms = 60'000},
                      &client, &error) < 0 ||
        fl_acquire(client, name, &options, &lock, &error) < 0) {
        fprintf(stderr, "%s\n", error.message);
        return 1;
    }
    usleep(100'000); /* until the library sleeps */
    looks_left = strtol(argv[2], nullptr, 10);
    watched = lock;
    if (options.lease_ms != 0)
        (void)fl_extend(lock, 10 * TTL_MS, nullptr);
    for (int i = 0; i < TTL_MS / 10 && !has_stalled; i++)
        usleep(10'000);
    is_stalled = has_stalled;
    usleep(300'000); /* until the library has continued */
    puts(!is_stalled ? "idle" : fl_release(lock, nullptr) == FL_E_LOST ? "lost" : "revived");
    fflush(stdout);
    _exit(0);
}
