/* holders: clients of libfencelock that each want to hold one lock at all times.
 *
 *     holders ENDPOINTS CLIENTS [strict|fast [TTL_MS]]
 *
 * A client that loses its lock, or fails to get it, asks for a new name, which no earlier session
 * can still hold. Each line of input is answered with the number of locks that are held now, and
 * the number lost so far. The line "start MS" first starts the clients, this many milliseconds
 * apart. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <fencelock/fencelock.h>

#include "base/alloc.h"

static _Atomic unsigned n_requests, n_held, n_lost;
static enum fl_lock_tier tier = FL_STRICT;

static void fail(const char *why)
{
    fprintf(stderr, "holders: %s\n", why);
    _exit(EXIT_FAILURE);
}

static void acquire(struct fl_client *client);

static void on_lost(void *client, struct fl_lock *lock, enum fl_lost_cause cause, const char *by,
                    const char *reason)
{
    (void)cause, (void)by, (void)reason;
    n_held--;
    n_lost++;
    fl_lock_free(lock);
    acquire(client);
}

/* Instead of a line on standard error for each client. */
static void ignore_wait_error(void *client, const struct fl_error_info *error)
{
    (void)client, (void)error;
}

static void on_result(void *client, int code, struct fl_lock *lock,
                      const struct fl_error_info *error)
{
    (void)lock, (void)error;
    if (code == 0) {
        n_held++;
        return;
    }
    sleep(1); /* each client has its own thread for callbacks */
    acquire(client);
}

static void acquire(struct fl_client *client)
{
    const struct fl_acquire_options options = {.tier = tier,
                                               .wait_ms = FL_WAIT_FOREVER,
                                               .on_lost = on_lost,
                                               .on_wait_error = ignore_wait_error,
                                               .ctx = client};
    struct fl_error_info error;
    char name[64];

    snprintf(name, sizeof name, "storm/%d/%u", (int)getpid(), n_requests++);
    if (fl_acquire_async(client, name, &options, on_result, client, &error) != 0)
        fail(error.message);
}

static void start(struct fl_client **clients, size_t n, unsigned long gap_ms)
{
    for (size_t i = 0; i < n; i++) {
        acquire(clients[i]);
        if (gap_ms != 0)
            usleep((useconds_t)gap_ms * 1000);
    }
}

int main(int argc, char **argv)
{
    struct fl_client_options options = {0};
    struct fl_client **clients;
    struct fl_error_info error;
    char line[64];
    size_t n;

    if (argc < 3 || argc > 5 ||
        (argc > 3 && strcmp(argv[3], "strict") != 0 && strcmp(argv[3], "fast") != 0))
        fail("usage: holders ENDPOINTS CLIENTS [strict|fast [TTL_MS]]");
    if (argc > 3 && strcmp(argv[3], "fast") == 0)
        tier = FL_FAST;
    if (argc > 4)
        options.ttl_ms = (uint32_t)strtoul(argv[4], NULL, 10);
    setlinebuf(stdout);
    n = strtoul(argv[2], NULL, 10);
    clients = fl_xcalloc(n + 1, sizeof(struct fl_client *));
    for (size_t i = 0; i < n; i++)
        if (fl_client_new(argv[1], &options, &clients[i], &error) != 0)
            fail(error.message);
    while (fgets(line, sizeof line, stdin) != NULL) {
        if (strncmp(line, "start ", strlen("start ")) == 0)
            start(clients, n, strtoul(line + strlen("start "), NULL, 10));
        printf("%u %u\n", n_held, n_lost);
    }
    _exit(EXIT_SUCCESS); /* the locks expire */
}
