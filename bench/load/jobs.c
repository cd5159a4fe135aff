/* jobs: workers on libfencelock that run short jobs under locks, for the scenario `split`.
 *
 *     jobs ENDPOINTS WAIT_MS TTL_MS
 *
 * Each line of input is answered with a JSON object. For each kind of job, it has the number of
 * jobs and of failures since the last line, and the longest acquire. If a name has two holders or
 * its token falls, the program ends. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <fencelock/fencelock.h>

#include "base/alloc.h"
#include "base/clock.h"

#define NAMES_MAX  1000
#define SET_MAX    2
#define JOB_MS_MAX 100

static struct kind {
    const char *title, *prefix;
    unsigned n_workers, n_names, n_per_job;
    _Atomic unsigned n_jobs, n_failures, longest_ms;
    _Atomic uint64_t tokens[NAMES_MAX];
} kinds[] = {{"single locks", "busy/order/", 16, NAMES_MAX, 1},
             {"sets", "busy/account/", 16, 100, SET_MAX},
             {"a contended name", "busy/ledger/", 3, 1, 1},
             {"another prefix", "other/", 1, NAMES_MAX, 1}};

struct worker {
    struct kind *kind;
    struct fl_client *client;
    unsigned seed;
};

static struct fl_acquire_options options;

static void fail(const char *why)
{
    fprintf(stderr, "jobs: %s\n", why);
    _exit(EXIT_FAILURE);
}

static unsigned draw(struct worker *worker, unsigned n)
{
    return (unsigned)rand_r(&worker->seed) % n;
}

static void note_wait(struct kind *kind, unsigned ms)
{
    unsigned longest_ms = kind->longest_ms;

    while (ms > longest_ms && !atomic_compare_exchange_weak(&kind->longest_ms, &longest_ms, ms))
        continue;
}

static void use_names(struct worker *worker, const unsigned *numbers, unsigned n, uint64_t token)
{
    for (unsigned i = 0; i < n; i++)
        if (atomic_exchange(&worker->kind->tokens[numbers[i]], token) >= token)
            fail("a token did not rise");
    usleep(1000 * draw(worker, JOB_MS_MAX));
    for (unsigned i = 0; i < n; i++)
        if (worker->kind->tokens[numbers[i]] != token)
            fail("a name had two holders");
}

static void run_job(struct worker *worker)
{
    struct kind *kind = worker->kind;
    struct fl_set_member members[SET_MAX] = {0};
    unsigned numbers[SET_MAX], n = kind->n_per_job;
    char names[SET_MAX][32];
    uint64_t began_ms = fl_boot_ms();
    struct fl_error_info error;
    struct fl_lock *lock = NULL;
    int r;

    for (unsigned i = 0; i < n; i++) {
        do
            numbers[i] = draw(worker, kind->n_names);
        while (i != 0 && numbers[i] == numbers[0]);
        snprintf(names[i], sizeof names[i], "%s%u", kind->prefix, numbers[i]);
        members[i].name = names[i];
    }
    r = n == 1 ? fl_acquire(worker->client, names[0], &options, &lock, &error)
               : fl_acquire_all(worker->client, members, n, &options, &lock, &error);
    note_wait(kind, (unsigned)(fl_boot_ms() - began_ms));
    if (r == 0) {
        use_names(worker, numbers, n, fl_lock_token(lock));
        r = fl_release(lock, &error);
    }
    fl_lock_free(lock);
    kind->n_jobs++;
    if (r != 0 && kind->n_failures++ == 0)
        fprintf(stderr, "jobs: %s: %s\n", kind->title, error.message);
}

static void *work(void *worker)
{
    for (;;)
        run_job(worker);
    return NULL;
}

static void start_workers(struct kind *kind, const char *endpoints, uint32_t ttl_ms)
{
    const struct fl_client_options client_options = {.ttl_ms = ttl_ms};

    for (unsigned i = 0; i < kind->n_workers; i++) {
        struct worker *worker = fl_xalloc(sizeof *worker);
        struct fl_error_info error;
        pthread_t thread;

        *worker = (struct worker){.kind = kind, .seed = i};
        if (fl_client_new(endpoints, &client_options, &worker->client, &error) != 0)
            fail(error.message);
        if (pthread_create(&thread, NULL, work, worker) != 0)
            fail("cannot start a thread");
    }
}

static void report(void)
{
    for (struct kind *kind = kinds; kind != kinds + FL_ARRAY_LEN(kinds); kind++)
        printf("%s\"%s\": {\"jobs\": %u, \"failures\": %u, \"longest ms\": %u}",
               kind == kinds ? "{" : ", ", kind->title, atomic_exchange(&kind->n_jobs, 0),
               atomic_exchange(&kind->n_failures, 0), atomic_exchange(&kind->longest_ms, 0));
    puts("}");
}

int main(int argc, char **argv)
{
    char line[64];

    if (argc != 4)
        fail("usage: jobs ENDPOINTS WAIT_MS TTL_MS");
    options.wait_ms = (uint32_t)strtoul(argv[2], NULL, 10);
    setlinebuf(stdout);
    for (size_t i = 0; i < FL_ARRAY_LEN(kinds); i++)
        start_workers(&kinds[i], argv[1], (uint32_t)strtoul(argv[3], NULL, 10));
    while (fgets(line, sizeof line, stdin) != NULL)
        report();
    _exit(EXIT_SUCCESS); /* the locks expire */
}
