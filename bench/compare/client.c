/* client: a process that locks by one of the recipes.
 *
 *     client RECIPE SERVERS TTL_MS
 *
 * reads commands, and prints one line for each:
 *
 *     acquire NAME TIMEOUT_MS     granted | held | unreachable: the last answer in this time
 *     pay NAME PAYER              paid | refused: a write that the lock should protect
 *
 *     client RECIPE SERVERS TTL_MS THREADS RATE DURATION_MS
 *
 * measures. Each thread acquires and releases its own lock. RATE is how many pairs start per
 * second, at fixed times, from which their latency counts; 0: as many as possible. Prints the pairs
 * that started in DURATION_MS, the median and the 99th percentile of their acquires in
 * microseconds, and the number of all pairs, with those of the warm-up.
 *
 *     client RECIPE SERVERS TTL_MS CLIENTS DURATION_MS
 *
 * measures waiting for one name. Prints how often the lock passed to another client, and the
 * longest wait in microseconds. */
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/histogram.h"
#include "recipe.h"

#define POLL_MS    20u
#define WARM_UP_MS 500u /* not measured */
#define WAIT_MS    10000u
#define TIMEOUT_MS 60000u

static const struct recipe *const recipes[] = {
    &redis_recipe,       &redlock_recipe,   &advisory_recipe, &row_recipe,    &etcd_recipe,
    &etcd_fenced_recipe, &zookeeper_recipe, &fast_recipe,     &strict_recipe, &fenced_recipe};

static const struct recipe *recipe;

/* Repeats the request: not every service has a queue, and connections can fail. */
static enum answer acquire_within(void *handle, const char *name, uint32_t wait_ms,
                                  uint64_t timeout_ms)
{
    uint64_t until_us = fl_monotonic_us() + timeout_ms * 1000;
    enum answer answer;

    while ((answer = recipe->acquire(handle, name, wait_ms)) != GRANTED &&
           fl_monotonic_us() < until_us)
        usleep(POLL_MS * 1000);
    return answer;
}

void acquire_or_exit(void *handle, const char *name)
{
    if (acquire_within(handle, name, WAIT_MS, TIMEOUT_MS) == GRANTED)
        return;
    fprintf(stderr, "client: %s did not grant %s\n", recipe->name, name);
    exit(EXIT_FAILURE);
}

/* --- Commands --- */

static int obey_commands(void)
{
    static const char *const answers[] = {"unreachable", "held", "granted"};
    void *handle = NULL;
    char line[256], name[64], payer[64];
    uint64_t timeout_ms;

    setvbuf(stdout, NULL, _IOLBF, 0);
    while (fgets(line, sizeof line, stdin) != NULL) {
        if (sscanf(line, "acquire %63s %" SCNu64, name, &timeout_ms) == 2) {
            handle = recipe->open();
            puts(answers[acquire_within(handle, name, 0, timeout_ms)]);
        } else if (handle != NULL && sscanf(line, "pay %63s %63s", name, payer) == 2) {
            puts(recipe->pay(handle, name, payer) ? "paid" : "refused");
        } else {
            return EXIT_FAILURE;
        }
    }
    return EXIT_SUCCESS;
}

/* --- Load --- */

struct thread {
    pthread_t id;
    void *handle;
    unsigned number;
    struct fl_histogram acquires;
    uint64_t n_all;
};

static struct {
    unsigned n_threads, rate;
    uint64_t start_us, measure_us, stop_us;
    pthread_barrier_t started; /* running threads would delay the start of the others */
} load;

static void sleep_until(uint64_t at_us)
{
    const struct timespec at = {.tv_sec = (time_t)(at_us / 1000000),
                                .tv_nsec = (long)(at_us % 1000000) * 1000};

    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &at, NULL) != 0)
        continue;
}

static void *work(void *ctx)
{
    struct thread *thread = ctx;
    uint64_t due_us;
    char name[64];

    snprintf(name, sizeof name, "worker-%u", thread->number);
    pthread_barrier_wait(&load.started);
    due_us = load.start_us;
    for (uint64_t n = thread->number; due_us < load.stop_us; n += load.n_threads) {
        due_us = load.rate == 0 ? fl_monotonic_us() : load.start_us + n * 1000000 / load.rate;
        if (load.rate != 0) /* a sleep until now would last for the timer's slack */
            sleep_until(due_us);
        acquire_or_exit(thread->handle, name);
        if (due_us >= load.measure_us && due_us < load.stop_us)
            fl_histogram_record(&thread->acquires, fl_monotonic_us() - due_us);
        recipe->release(thread->handle, name);
        thread->n_all++;
    }
    return NULL;
}

static int measure(uint64_t duration_ms)
{
    struct thread *threads = fl_xcalloc(load.n_threads, sizeof *threads);
    struct fl_histogram acquires;
    uint64_t n_all = 0;

    fl_histogram_init(&acquires);
    pthread_barrier_init(&load.started, NULL, load.n_threads + 1);
    for (unsigned i = 0; i < load.n_threads; i++) {
        threads[i].number = i;
        threads[i].handle = recipe->open();
        fl_histogram_init(&threads[i].acquires);
        if (pthread_create(&threads[i].id, NULL, work, &threads[i]) != 0)
            return EXIT_FAILURE;
    }
    load.start_us = fl_monotonic_us();
    load.measure_us = load.start_us + WARM_UP_MS * 1000;
    load.stop_us = load.measure_us + duration_ms * 1000;
    pthread_barrier_wait(&load.started);
    for (unsigned i = 0; i < load.n_threads; i++) {
        pthread_join(threads[i].id, NULL);
        fl_histogram_add(&acquires, &threads[i].acquires);
        n_all += threads[i].n_all;
    }
    printf("%" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 "\n", acquires.n,
           fl_histogram_at(&acquires, 0.5), fl_histogram_at(&acquires, 0.99), n_all);
    return EXIT_SUCCESS;
}

int main(int argc, char **argv)
{
    int status;

    for (unsigned i = 0; argc >= 4 && i < FL_ARRAY_LEN(recipes); i++)
        if (strcmp(recipes[i]->name, argv[1]) == 0)
            recipe = recipes[i];
    if (recipe == NULL || (argc != 4 && argc != 6 && argc != 7)) {
        fprintf(stderr,
                "usage: client RECIPE SERVERS TTL_MS [{THREADS RATE | CLIENTS} DURATION_MS]\n");
        return 64;
    }
    if (argc == 6)
        return measure_queue(recipe, argv[2], (uint32_t)atoi(argv[3]), (unsigned)atoi(argv[4]),
                             (uint64_t)atoi(argv[5]));
    recipe->setup(argv[2], (uint32_t)atoi(argv[3]));
    if (argc == 7) {
        load.n_threads = (unsigned)atoi(argv[4]);
        load.rate = (unsigned)atoi(argv[5]);
        status = measure((uint64_t)atoi(argv[6]));
    } else {
        status = obey_commands();
    }
    fflush(stdout);
    _exit(status); /* as in a crash, nothing is released */
}
