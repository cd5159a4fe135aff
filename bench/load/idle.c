/* idle: holds fast locks through libfencelock, so that Redis only has to renew them.
 *
 *     idle REDIS CLIENTS LOCKS
 *
 * Prints a line when the clients hold this many locks together, and keeps them until its input
 * ends. Exit code 1: a request failed, or a lock was lost. */
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include <fencelock/fencelock.h>

#include "base/alloc.h"

#define TTL_MS      10000
#define PENDING_MAX 200 /* acquires without an answer */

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
    const struct fl_client_options options = {.ttl_ms = TTL_MS, .redis = &redis};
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

/* As in a service, the locks are of all ages: the clients get them in turns, during one renewal
 * interval. */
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
    if (argc != 4) {
        fprintf(stderr, "usage: idle REDIS CLIENTS LOCKS\n");
        return 64;
    }
    hold_idle(argv[1], (unsigned)strtoul(argv[2], NULL, 10), (unsigned)strtoul(argv[3], NULL, 10));
    _exit(EXIT_SUCCESS); /* the locks expire */
}
