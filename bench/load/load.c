/* load: plays many instances of services, each with its own connection and session. All run on one
 * thread, without the threads of libfencelock, to leave the processors to the servers.
 *
 *     load strict|fast SERVERS INSTANCES IDENTITIES [CERTIFICATE_DIRECTORY]
 *
 * Identity N is service-NNN, and locks names under service-NNN/. Each line of the input starts a
 * run, which ends with a line of JSON:
 *
 *     open LOCKS PER_SECOND    acquires at planned times, from which latency counts; then releases
 *     closed LOCKS IN_FLIGHT   acquires the next lock when one is released
 *     sets LOCKS IN_FLIGHT     the same with sets of 8 names; strict only
 *     hold LOCKS IN_FLIGHT     acquires, and keeps the locks */
#include "load.h"

#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/histogram.h"
#include "base/process.h"
#include "net/mailbox.h"

/* An open loop starts an acquire up to this late, which counts as latency. */
#define TICK_NS 250000
/* Further acquires wait here, which also counts. At an overloaded server they would time out. */
#define OPEN_IN_FLIGHT_MAX 512
/* To fill a cluster quickly, an instance sends this many acquires at once. */
#define HOLD_BURST     64
#define IDENTITIES_MAX 1000u

static struct {
    const struct load_tier *tier;
    struct fl_loop *loop;
    void **instances;
    unsigned n_instances, n_identities, last_name;
    int ticks; /* a timerfd: the loop's timers count milliseconds */
    uv_poll_t tick_poll;
    struct fl_turn_hook advance;
} load;

static struct run {
    bool is_open, keeps, takes_sets;
    uint64_t n_locks, pace; /* per second, or in flight */
    uint64_t n_started, n_ended, start_us;
    struct fl_histogram acquires;
} run;

void load_fail(const char *what, const char *why)
{
    fprintf(stderr, "load: %s: %s\n", what, why);
    _exit(EXIT_FAILURE);
}

static void count_end(void)
{
    run.n_ended++;
    fl_turn_hook_mark(load.loop, &load.advance);
}

bool load_granted(struct load_lock *lock)
{
    fl_histogram_record(&run.acquires, fl_monotonic_us() - lock->due_us);
    if (run.keeps)
        count_end();
    return !run.keeps;
}

void load_released(struct load_lock *lock)
{
    free(lock);
    count_end();
}

static void start_lock(uint64_t due_us)
{
    struct load_lock *lock = fl_xcalloc(1, load.tier->lock_bytes);
    unsigned number = (unsigned)(run.n_started++ / (run.keeps ? HOLD_BURST : 1) % load.n_instances);

    lock->instance = load.instances[number];
    lock->due_us = due_us;
    lock->is_set = run.takes_sets;
    snprintf(lock->name, sizeof lock->name, "service-%03u/settlement/customer/%08x/invoice/%011u",
             number % load.n_identities % IDENTITIES_MAX, (unsigned)getpid(), ++load.last_name);
    load.tier->acquire(lock);
}

static void set_ticks(long every_ns)
{
    const struct itimerspec times = {.it_interval.tv_nsec = every_ns, .it_value.tv_nsec = every_ns};

    FL_REQUIRE(timerfd_settime(load.ticks, 0, &times, NULL) == 0);
}

static void end_run(uint64_t now_us)
{
    set_ticks(0);
    printf("{\"took_us\": %" PRIu64 ", \"p50_us\": %" PRIu64 ", \"p99_us\": %" PRIu64 "}\n",
           now_us - run.start_us, fl_histogram_at(&run.acquires, 0.5),
           fl_histogram_at(&run.acquires, 0.99));
    fflush(stdout);
    fl_histogram_deinit(&run.acquires);
    run = (struct run){0};
}

static void advance(struct fl_turn_hook *hook)
{
    uint64_t now_us = fl_monotonic_us();
    uint64_t in_flight_max = run.is_open ? OPEN_IN_FLIGHT_MAX : run.pace;

    (void)hook;
    while (run.n_started < run.n_locks) {
        uint64_t due_us = run.is_open ? run.start_us + run.n_started * 1000000 / run.pace : now_us;

        if (due_us > now_us || run.n_started - run.n_ended >= in_flight_max)
            return;
        start_lock(due_us);
    }
    if (run.n_locks != 0 && run.n_ended == run.n_locks)
        end_run(now_us);
}

static void on_tick(uv_poll_t *poll, int status, int events)
{
    uint64_t count;

    (void)poll, (void)status, (void)events;
    (void)!read(load.ticks, &count, sizeof count);
    fl_turn_hook_mark(load.loop, &load.advance);
}

static void begin_run(void *ctx, const uint8_t *data, size_t len)
{
    const char *line = (const char *)data;
    char *rest;

    (void)ctx, (void)len;
    if (run.n_locks != 0)
        load_fail(line, "the previous run has not ended");
    run.is_open = strncmp(line, "open ", 5) == 0;
    run.keeps = strncmp(line, "hold ", 5) == 0;
    run.takes_sets = strncmp(line, "sets ", 5) == 0 && load.tier == &load_strict;
    run.n_locks = strtoull(line + strcspn(line, " "), &rest, 10);
    run.pace = strtoull(rest, NULL, 10);
    if (!(run.is_open || run.keeps || run.takes_sets || strncmp(line, "closed ", 7) == 0) ||
        run.n_locks == 0 || run.pace == 0)
        load_fail(line, "expected open, closed, sets or hold, and two numbers above 0");
    fl_histogram_init(&run.acquires);
    run.start_us = fl_monotonic_us();
    set_ticks(run.is_open ? TICK_NS : 0);
    fl_turn_hook_mark(load.loop, &load.advance);
}

static void *read_input(void *mailbox)
{
    char line[128];

    while (fgets(line, sizeof line, stdin) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        fl_mailbox_send(mailbox, line, strlen(line) + 1);
    }
    _exit(EXIT_SUCCESS);
}

static struct fl_tls *read_certificate(const char *directory, unsigned identity)
{
    char cert[PATH_MAX], key[PATH_MAX], ca[PATH_MAX], why[FL_TLS_WHY_BYTES];
    struct fl_tls *tls;

    snprintf(cert, sizeof cert, "%s/service-%03u.crt", directory, identity);
    snprintf(key, sizeof key, "%s/service-%03u.key", directory, identity);
    snprintf(ca, sizeof ca, "%s/ca.crt", directory);
    if (fl_tls_new(&(struct fl_tls_files){.cert = cert, .key = key, .ca = ca}, &tls, why) < 0)
        load_fail("TLS", why);
    return tls;
}

static void open_instances(const char *servers, const char *directory)
{
    load.instances = (void **)fl_xcalloc(load.n_instances, sizeof *load.instances);
    for (unsigned identity = 0; identity < load.n_identities; identity++) {
        struct fl_tls *tls = directory != NULL ? read_certificate(directory, identity) : NULL;

        for (unsigned i = identity; i < load.n_instances; i += load.n_identities)
            load.instances[i] = load.tier->open(load.loop, servers, tls, i);
    }
}

static bool read_arguments(int argc, char **argv)
{
    if (argc < 5 || argc > 6 || (strcmp(argv[1], "strict") != 0 && strcmp(argv[1], "fast") != 0))
        return false;
    load.tier = strcmp(argv[1], "fast") == 0 ? &load_fast : &load_strict;
    load.n_instances = (unsigned)strtoul(argv[3], NULL, 10);
    load.n_identities = (unsigned)strtoul(argv[4], NULL, 10);
    return load.n_instances > 0 && load.n_identities > 0 && load.n_identities <= IDENTITIES_MAX;
}

int main(int argc, char **argv)
{
    pthread_t reader;

    if (!read_arguments(argc, argv))
        load_fail("usage", "load strict|fast SERVERS INSTANCES IDENTITIES [CERTIFICATE_DIRECTORY]");
    signal(SIGPIPE, SIG_IGN);
    load.loop = fl_loop_new();
    load.advance = FL_TURN_HOOK_INIT(advance);
    load.ticks = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK);
    FL_REQUIRE(load.loop != NULL && load.ticks >= 0);
    uv_poll_init(fl_loop_uv(load.loop), &load.tick_poll, load.ticks);
    uv_poll_start(&load.tick_poll, UV_READABLE, on_tick);
    open_instances(argv[2], argv[5]);
    FL_REQUIRE(fl_thread_start(&reader, read_input, fl_mailbox_new(load.loop, begin_run, NULL)) ==
               0);
    fl_loop_run(load.loop);
    return EXIT_FAILURE;
}
