/* idle: holds fast locks through libfencelock, so that Redis only has to renew them.
 *
 *     idle [--ttl-ms=N] [--fill-ms=N] [--prefix=TEXT] [--consecutive] REDIS CLIENTS LOCKS
 *
 * Prints a line when the clients hold this many locks together, and keeps them until its input
 * ends. Exit code 1: a request failed, or a lock was lost.
 *
 * As in a service, the locks are of all ages: they are acquired evenly during --fill-ms. The
 * clients take turns, so they all renew at the same moments. With --consecutive, each client
 * acquires all its locks before the next one starts, so they renew at different moments. */
#include <getopt.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include <fencelock/fencelock.h>

#include "base/alloc.h"

#define TTL_MS      10000
#define PENDING_MAX 200 /* acquires without an answer */

static struct {
    uint32_t ttl_ms, fill_ms;
    const char *prefix;
    bool is_consecutive;
} settings = {.ttl_ms = TTL_MS, .fill_ms = TTL_MS / 3, .prefix = "settlement/customer/"};

static void require_success(int code, const struct fl_error_info *error)
{
    if (code == 0)
        return;
    fprintf(stderr, "idle: %s\n", error->message);
    _exit(EXIT_FAILURE);
}

static void on_lost(void *ctx, struct fl_lock *lock, enum fl_lost_cause cause, const char *by,
                    const char *reason)
{
    (void)ctx, (void)cause, (void)by, (void)reason;
    fprintf(stderr, "idle: %s was lost\n", fl_lock_name(lock));
    _exit(EXIT_FAILURE);
}

static struct fl_client *new_client(const char *servers)
{
    const struct fl_redis_options redis = {.servers = servers};
    const struct fl_client_options options = {.ttl_ms = settings.ttl_ms, .redis = &redis};
    struct fl_client *client = NULL;
    struct fl_error_info error;

    require_success(fl_client_new(NULL, &options, &client, &error), &error);
    return client;
}

static uint64_t now_ns(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static void count_grant(void *ctx, int code, struct fl_lock *lock,
                        const struct fl_error_info *error)
{
    (void)lock;
    require_success(code, error);
    ++*(_Atomic unsigned *)ctx;
}

static void hold_idle(const char *servers, unsigned n_clients, unsigned n_locks)
{
    const struct fl_acquire_options options = {.tier = FL_FAST, .on_lost = on_lost};
    struct fl_client **clients = fl_xcalloc(n_clients, sizeof(struct fl_client *));
    static _Atomic unsigned n_held;
    struct fl_error_info error;
    uint64_t start_ns;

    for (unsigned i = 0; i < n_clients; i++)
        clients[i] = new_client(servers);
    start_ns = now_ns();
    for (unsigned i = 0; n_clients != 0 && i < n_locks; i++) {
        uint64_t client =
            settings.is_consecutive ? (uint64_t)i * n_clients / n_locks : i % n_clients;
        char name[256];

        while (now_ns() < start_ns + i * (settings.fill_ms * UINT64_C(1000000) / n_locks) ||
               i - n_held >= PENDING_MAX)
            usleep(100);
        snprintf(name, sizeof name, "%s%08u", settings.prefix, i);
        require_success(
            fl_acquire_async(clients[client], name, &options, count_grant, &n_held, &error),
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

static bool read_options(int argc, char **argv)
{
    static const struct option options[] = {{"ttl-ms", required_argument, NULL, 't'},
                                            {"fill-ms", required_argument, NULL, 'f'},
                                            {"prefix", required_argument, NULL, 'p'},
                                            {"consecutive", no_argument, NULL, 'c'},
                                            {0}};

    for (;;) {
        int option = getopt_long(argc, argv, "", options, NULL);

        if (option == 't')
            settings.ttl_ms = (uint32_t)strtoul(optarg, NULL, 10);
        else if (option == 'f')
            settings.fill_ms = (uint32_t)strtoul(optarg, NULL, 10);
        else if (option == 'p')
            settings.prefix = optarg;
        else if (option == 'c')
            settings.is_consecutive = true;
        else
            return option == -1;
    }
}

int main(int argc, char **argv)
{
    if (!read_options(argc, argv) || argc - optind != 3) {
        fprintf(stderr, "usage: idle [--ttl-ms=N] [--fill-ms=N] [--prefix=TEXT] [--consecutive] "
                        "REDIS CLIENTS LOCKS\n");
        return 64;
    }
    argv += optind;
    hold_idle(argv[0], (unsigned)strtoul(argv[1], NULL, 10), (unsigned)strtoul(argv[2], NULL, 10));
    _exit(EXIT_SUCCESS); /* the locks expire */
}
