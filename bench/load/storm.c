/* storm: clients of libfencelock that ask for their first lock, AT_ONCE at a time.
 *
 *     storm ENDPOINTS CLIENTS AT_ONCE [TTL_MS]
 *
 * Creates the clients, and prints the CPU seconds that this took. After a line of input, each
 * client acquires a lock of its own, and tries again if that fails. When all have their locks, or
 * after two TTLs, it prints the CPU seconds of that, the grants, the failed acquires, and the
 * seconds until half and until all had a lock. When its input ends, it prints the lost locks. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include <fencelock/fencelock.h>

#include "base/alloc.h"

struct member {
    struct fl_client *client;
    struct fl_lock *_Atomic lock;
};

static _Atomic unsigned n_requests, n_granted, n_failed;
static struct fl_client_options options = {.ttl_ms = 10000};

static double seconds(clockid_t clock)
{
    struct timespec now;

    clock_gettime(clock, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void fail(const char *why)
{
    fprintf(stderr, "storm: %s\n", why);
    _exit(EXIT_FAILURE);
}

static void acquire(struct member *member);

static void on_result(void *ctx, int code, struct fl_lock *lock, const struct fl_error_info *error)
{
    struct member *member = ctx;

    if (code == 0) {
        member->lock = lock;
        n_granted++;
        return;
    }
    if (n_failed++ == 0)
        fprintf(stderr, "storm: the first failed acquire: %s\n", error->message);
    acquire(member);
}

static void acquire(struct member *member)
{
    struct fl_error_info error;
    char name[64];

    snprintf(name, sizeof name, "storm/%d/%u", (int)getpid(), n_requests++);
    if (fl_acquire_async(member->client, name, NULL, on_result, member, &error) != 0)
        fail(error.message);
}

static double await_grants(unsigned n, double began_s)
{
    while (n_granted < n) {
        if (seconds(CLOCK_MONOTONIC) > began_s + 2 * options.ttl_ms / 1e3)
            return INFINITY;
        usleep(5000);
    }
    return seconds(CLOCK_MONOTONIC) - began_s;
}

static void acquire_all(struct member *members, unsigned n, unsigned at_once)
{
    double began_s = seconds(CLOCK_MONOTONIC), cpu_s = seconds(CLOCK_PROCESS_CPUTIME_ID);
    double half_s, all_s;

    for (unsigned i = 0; i < n; i++) {
        if (i >= at_once)
            (void)await_grants(i - at_once + 1, began_s);
        acquire(&members[i]);
    }
    half_s = await_grants(n / 2, began_s);
    all_s = await_grants(n, began_s);
    printf("%f %u %u %f %f\n", seconds(CLOCK_PROCESS_CPUTIME_ID) - cpu_s, n_granted, n_failed,
           half_s, all_s);
}

int main(int argc, char **argv)
{
    unsigned n, n_lost = 0;
    struct member *members;
    struct fl_error_info error;

    if (argc != 4 && argc != 5)
        fail("usage: storm ENDPOINTS CLIENTS AT_ONCE [TTL_MS]");
    if (argc == 5)
        options.ttl_ms = (uint32_t)strtoul(argv[4], NULL, 10);
    setlinebuf(stdout);
    n = (unsigned)strtoul(argv[2], NULL, 10);
    members = fl_xcalloc(n + 1, sizeof *members);
    for (unsigned i = 0; i < n; i++)
        if (fl_client_new(argv[1], &options, &members[i].client, &error) != 0)
            fail(error.message);
    printf("%f\n", seconds(CLOCK_PROCESS_CPUTIME_ID));
    (void)getchar();
    acquire_all(members, n, (unsigned)strtoul(argv[3], NULL, 10));
    while (getchar() != EOF)
        continue;
    for (unsigned i = 0; i < n; i++)
        n_lost += members[i].lock != NULL && !fl_lock_valid(members[i].lock, 0);
    printf("%u\n", n_lost);
    _exit(EXIT_SUCCESS); /* the locks expire */
}
