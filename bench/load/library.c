/* library: locks through libfencelock. LD_PRELOAD can select that of a release.
 *
 *     library strict|background|fast|gateway SERVERS LOAD
 *
 * `background` is strict, with the background release. `gateway` is fast, through the nodes. The
 * loads:
 *
 *     alone MS            acquires and releases one lock. Prints the median time of an acquire in
 *                         nanoseconds
 *     paced RATE MS       the same, RATE times a second; 0: as often as possible. Prints a line
 *                         after the first lock; then the number of locks, and the longest time of
 *                         an acquire and its release in microseconds
 *     idle CLIENTS LOCKS  prints a line when the clients hold this many locks together, and keeps
 *                         them until its input ends
 *     beside LOCKS MS     `idle 1 LOCKS`, and then `paced 0 MS` with the same client
 *     contend CLIENTS MS  the hand-overs of `make compare` (bench/compare/queue.c)
 *
 * Exit code 1: a request failed, or a lock was lost. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <fencelock/fencelock.h>

#include "base/alloc.h"
#include "base/histogram.h"
#include "recipe.h"

#define TTL_MS  10000
#define WAIT_MS 60000
/* A gateway refuses a stream's requests if too many have no answer. */
#define PENDING_MAX 200

static enum fl_lock_tier tier;
static bool releases_in_background, is_direct;
static struct fl_client *client; /* the latest */

static void require_success(int code, const struct fl_error_info *error)
{
    if (code == 0)
        return;
    fprintf(stderr, "library: %s\n", error->message);
    _exit(EXIT_FAILURE);
}

static void on_lost(void *ctx, struct fl_lock *lock, enum fl_lost_cause cause, const char *by,
                    const char *reason)
{
    (void)ctx, (void)cause, (void)by, (void)reason;
    fprintf(stderr, "library: %s was lost\n", fl_lock_name(lock));
    _exit(EXIT_FAILURE);
}

static void new_client(const char *servers, uint32_t ttl_ms)
{
    const struct fl_redis_options redis = {.servers = is_direct ? servers : "gateway"};
    const struct fl_client_options options = {.ttl_ms = ttl_ms,
                                              .background_release = releases_in_background,
                                              .redis = tier == FL_FAST ? &redis : NULL};
    struct fl_error_info error;

    require_success(fl_client_new(is_direct ? NULL : servers, &options, &client, &error), &error);
}

/* A handle is the place of a lock. */
static void *new_handle(void)
{
    return fl_xcalloc(1, sizeof(struct fl_lock *));
}

void acquire_or_exit(void *handle, const char *name)
{
    const struct fl_acquire_options options = {
        .tier = tier, .wait_ms = WAIT_MS, .on_lost = on_lost};
    struct fl_error_info error;

    require_success(fl_acquire(client, name, &options, handle, &error), &error);
}

static void release(void *handle, const char *name)
{
    struct fl_lock **lock = handle;
    struct fl_error_info error;

    (void)name;
    require_success(fl_release(*lock, &error), &error);
    fl_lock_free(*lock);
}

static uint64_t now_ns(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static void measure_alone(const char *servers, uint64_t duration_ms)
{
    uint64_t end_ns = now_ns() + duration_ms * 1000000, start_ns;
    struct fl_histogram acquires;
    struct fl_lock *lock;

    new_client(servers, TTL_MS);
    fl_histogram_init(&acquires);
    while ((start_ns = now_ns()) < end_ns) {
        acquire_or_exit(&lock, "alone");
        fl_histogram_record(&acquires, now_ns() - start_ns);
        release(&lock, "alone");
    }
    printf("%" PRIu64 "\n", fl_histogram_at(&acquires, 0.5));
}

static void measure_paced(const char *servers, unsigned rate, uint64_t duration_ms)
{
    uint64_t first_ns, start_ns, longest_ns = 0, n = 0;
    struct fl_lock *lock;
    char name[32];

    snprintf(name, sizeof name, "paced-%d", (int)getpid());
    if (client == NULL)
        new_client(servers, TTL_MS);
    acquire_or_exit(&lock, name);
    release(&lock, name);
    puts("started");
    fflush(stdout);
    first_ns = now_ns();
    while ((start_ns = now_ns()) < first_ns + duration_ms * 1000000) {
        uint64_t end_ns, next_ns = rate != 0 ? first_ns + (n + 1) * 1000000000 / rate : 0;

        acquire_or_exit(&lock, name);
        release(&lock, name);
        n++;
        end_ns = now_ns();
        if (end_ns - start_ns > longest_ns)
            longest_ns = end_ns - start_ns;
        if (end_ns < next_ns)
            usleep((useconds_t)((next_ns - end_ns) / 1000));
    }
    printf("%" PRIu64 " %" PRIu64 "\n", n, longest_ns / 1000);
}

static void count_grant(void *ctx, int code, struct fl_lock *lock,
                        const struct fl_error_info *error)
{
    (void)lock;
    require_success(code, error);
    ++*(_Atomic unsigned *)ctx;
}

/* As in a service, the locks are of all ages: the clients get them in turns, during one renewal
 * interval. */
static void hold_idle(const char *servers, unsigned n_clients, unsigned n_locks)
{
    const struct fl_acquire_options options = {.tier = tier, .on_lost = on_lost};
    struct fl_client **clients = fl_xcalloc(n_clients, sizeof(struct fl_client *));
    static _Atomic unsigned n_held;
    struct fl_error_info error;
    uint64_t start_ns;

    for (unsigned i = 0; i < n_clients; i++) {
        new_client(servers, TTL_MS);
        clients[i] = client;
    }
    start_ns = now_ns();
    for (unsigned i = 0; n_clients != 0 && i < n_locks; i++) {
        char name[64];

        while (now_ns() < start_ns + i * (TTL_MS * UINT64_C(1000000) / 3 / n_locks) ||
               i - n_held >= PENDING_MAX)
            usleep(100);
        snprintf(name, sizeof name, "settlement/customer/%08u", i);
        require_success(
            fl_acquire_async(clients[i % n_clients], name, &options, count_grant, &n_held, &error),
            &error);
    }
    while (n_held < n_locks)
        usleep(1000);
    free(clients);
    puts("held");
    fflush(stdout);
    while (getchar() != EOF)
        continue;
}

int main(int argc, char **argv)
{
    static const struct recipe recipe = {
        .setup = new_client, .open = new_handle, .release = release};
    const char *kind = argc >= 5 ? argv[1] : "";
    const char *load = argc >= 5 ? argv[3] : "";
    unsigned first = argc >= 5 ? (unsigned)strtoul(argv[4], NULL, 10) : 0;
    unsigned second = argc == 6 ? (unsigned)strtoul(argv[5], NULL, 10) : 0;

    is_direct = strcmp(kind, "fast") == 0;
    tier = is_direct || strcmp(kind, "gateway") == 0 ? FL_FAST : FL_STRICT;
    releases_in_background = strcmp(kind, "background") == 0;
    if (argc == 6 && strcmp(load, "contend") == 0)
        return measure_queue(&recipe, argv[2], WAIT_MS, first, second);
    if (argc == 5 && strcmp(load, "alone") == 0) {
        measure_alone(argv[2], first);
    } else if (argc == 6 && strcmp(load, "paced") == 0) {
        measure_paced(argv[2], first, second);
    } else if (argc == 6 && strcmp(load, "idle") == 0) {
        hold_idle(argv[2], first, second);
    } else if (argc == 6 && strcmp(load, "beside") == 0) {
        hold_idle(argv[2], 1, first);
        measure_paced(argv[2], 0, second);
    } else {
        fprintf(stderr, "usage: library strict|background|fast|gateway SERVERS "
                        "{alone MS | paced RATE MS | idle CLIENTS LOCKS | beside LOCKS MS | "
                        "contend CLIENTS MS}\n");
        return 64;
    }
    fflush(stdout);
    _exit(EXIT_SUCCESS); /* the locks expire */
}
