/* `fencelock bench`: throughput and latency.
 *
 * Closed loop: --clients workers send the next request after each answer. Open loop (--rate):
 * requests start at fixed times, and latency counts from the planned time, so that a stall delays
 * all requests that were due in it (no coordinated omission). */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/histogram.h"
#include "base/str.h"
#include "cli/cli.h"

#define CONNECTIONS_MAX 20000
/* Of a client: its event loop, its pipe for callbacks, and its sockets. */
#define DESCRIPTORS_EACH  12
#define DESCRIPTORS_SPARE 32
/* More handshakes at once would time out on a small machine. */
#define CONNECTING_MAX 16
#define READY_MAX      256
#define WARMUP_NS      UINT64_C(1000000000)
/* Limits memory if the cluster is slower than --rate. */
#define OUTSTANDING_MAX 1000000

/* One acquire and its release at a time. */
struct worker {
    struct bench *bench;
    struct fl_client *client;
    uint64_t due_ns; /* when the operation should start */
    bool is_open_loop;
    char name[80];
};

/* One thread starts all requests and runs all callbacks, which leaves more CPU time to the cluster.
 */
struct bench {
    struct cli_common *common;
    unsigned n_clients, n_connections, seconds;
    uint64_t rate, names;
    uint32_t ttl_ms;
    enum fl_lock_tier tier, granted_tier; /* without Redis, all locks are strict */
    struct fl_client **clients;           /* owned; one for each connection */
    struct fl_histogram acquires, releases;
    uint64_t answered; /* within the measured time, whenever they were due */
    uint64_t errors, not_granted;
    struct fl_error_info first_error;
    double cores; /* CPU time of this process per second of load */
    uint64_t measure_from_ns, stop_ns;
    uint64_t next_name, outstanding;
    uint64_t skipped; /* not sent: too many requests were outstanding */
    int events;       /* epoll of the clients' descriptors */
};

static uint64_t clock_ns(clockid_t clock)
{
    struct timespec now;

    clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static uint64_t now_ns(void)
{
    return clock_ns(CLOCK_MONOTONIC);
}

/* ---- An operation: acquire, then release ---- */

static void begin(struct worker *worker, uint64_t due_ns);

static void finish(struct worker *worker)
{
    struct bench *bench = worker->bench;

    if (!worker->is_open_loop && now_ns() < bench->stop_ns) {
        if (bench->n_clients < bench->n_connections) /* else some would stay unused */
            worker->client = bench->clients[bench->next_name % bench->n_connections];
        begin(worker, now_ns());
        return;
    }
    bench->outstanding--;
    free(worker);
}

static bool is_measured(const struct bench *bench, uint64_t at_ns)
{
    return at_ns >= bench->measure_from_ns && at_ns < bench->stop_ns;
}

static void note_answer(const struct worker *worker, struct fl_histogram *latencies, uint64_t at_ns)
{
    struct bench *bench = worker->bench;
    /* A closed loop has no other request that would show a stall from the warm-up on. */
    bool outlasts_warmup = !worker->is_open_loop && worker->due_ns < bench->measure_from_ns &&
                           at_ns >= bench->measure_from_ns;

    bench->answered += is_measured(bench, at_ns);
    if (is_measured(bench, worker->due_ns) || outlasts_warmup)
        fl_histogram_record(latencies, at_ns - worker->due_ns);
}

static void note_error(struct bench *bench, const struct fl_error_info *error)
{
    if (bench->errors++ == 0)
        bench->first_error = *error;
}

static void on_released(void *ctx, struct fl_lock *lock, int code,
                        const struct fl_error_info *error)
{
    struct worker *worker = ctx;
    struct bench *bench = worker->bench;

    fl_lock_free(lock);
    if (code < 0)
        note_error(bench, error);
    else
        note_answer(worker, &bench->releases, now_ns());
    finish(worker);
}

static void on_acquired(void *ctx, int code, struct fl_lock *lock,
                        const struct fl_error_info *error)
{
    struct worker *worker = ctx;
    struct bench *bench = worker->bench;
    uint64_t now = now_ns();

    if (code == FL_E_TIMEOUT || code == FL_E_HELD)
        bench->not_granted++;
    else if (code < 0)
        note_error(bench, error);
    if (code < 0) {
        finish(worker);
        return;
    }
    if (fl_lock_token(lock) != 0)
        bench->granted_tier = FL_STRICT;
    note_answer(worker, &bench->acquires, now);
    worker->due_ns = now; /* a release is due when its acquire is answered */
    if (fl_release_async(lock, on_released, worker) == 0)
        return;
    fl_lock_free(lock);
    finish(worker);
}

static void begin(struct worker *worker, uint64_t due_ns)
{
    struct bench *bench = worker->bench;
    uint64_t number = bench->next_name++;
    struct fl_acquire_options options = {.wait_ms = 10000, .tier = bench->tier};
    struct fl_error_info error;

    if (bench->names != 0)
        number %= bench->names;
    snprintf(worker->name, sizeof worker->name, "bench/%ld/%020" PRIu64 "/settle-an-invoice",
             (long)getpid(), number);
    worker->due_ns = due_ns;
    if (fl_acquire_async(worker->client, worker->name, &options, on_acquired, worker, &error) == 0)
        return;
    note_error(bench, &error);
    bench->outstanding--;
    free(worker);
}

static void start_worker(struct bench *bench, uint64_t number, uint64_t due_ns, bool is_open_loop)
{
    struct worker *worker = fl_xcalloc(1, sizeof *worker);

    worker->bench = bench;
    worker->client = bench->clients[number % bench->n_connections];
    worker->is_open_loop = is_open_loop;
    bench->outstanding++;
    begin(worker, due_ns);
}

/* ---- The two loops ---- */

/* Waits for callbacks until `at_ns`, and runs them. */
static void dispatch_until(struct bench *bench, uint64_t at_ns)
{
    uint64_t now = now_ns(), left = at_ns > now ? at_ns - now : 0;
    struct timespec wait = {.tv_sec = (time_t)(left / 1000000000),
                            .tv_nsec = (long)(left % 1000000000)};
    struct epoll_event ready[READY_MAX];
    int n = 0;

    /* epoll_wait() only counts milliseconds, and epoll_pwait2() needs Linux 5.11. */
    if (ppoll(&(struct pollfd){.fd = bench->events, .events = POLLIN}, 1, &wait, NULL) > 0)
        n = epoll_wait(bench->events, ready, READY_MAX, 0);
    for (int i = 0; i < n; i++)
        fl_client_dispatch(ready[i].data.ptr);
}

/* Half of the operations are acquires; each release follows its acquire. */
static void run_open_loop(struct bench *bench, uint64_t start_ns)
{
    uint64_t n = 0, due_ns;

    while ((due_ns = start_ns + n * 2000000000 / bench->rate) < bench->stop_ns) {
        do
            dispatch_until(bench, due_ns);
        while (due_ns > now_ns());
        if (bench->outstanding < OUTSTANDING_MAX)
            start_worker(bench, n, due_ns, true);
        else
            bench->skipped++;
        n++;
    }
}

static void run_closed_loop(struct bench *bench)
{
    for (unsigned i = 0; i < bench->n_clients; i++)
        start_worker(bench, i, now_ns(), false);
    while (now_ns() < bench->stop_ns)
        dispatch_until(bench, bench->stop_ns);
}

static void await_outstanding(struct bench *bench, uint64_t at_most)
{
    while (bench->outstanding > at_most) /* each ends at its timeout */
        dispatch_until(bench, UINT64_MAX);
}

/* A client connects with its first lock. Thousands need longer than the warm-up. */
static void open_sessions(struct bench *bench)
{
    for (unsigned i = 0; i < bench->n_connections && bench->errors + bench->not_granted == 0; i++) {
        start_worker(bench, i, now_ns(), true);
        await_outstanding(bench, CONNECTING_MAX);
    }
}

static void run_load(struct bench *bench)
{
    uint64_t start_ns = now_ns(), cpu_before_ns = clock_ns(CLOCK_PROCESS_CPUTIME_ID);

    bench->measure_from_ns = start_ns + WARMUP_NS;
    bench->stop_ns = bench->measure_from_ns + (uint64_t)bench->seconds * 1000000000;
    if (bench->rate != 0)
        run_open_loop(bench, start_ns);
    else
        run_closed_loop(bench);
    bench->cores = (double)(clock_ns(CLOCK_PROCESS_CPUTIME_ID) - cpu_before_ns) /
                   (double)(now_ns() - start_ns);
}

/* ---- Clients ---- */

static void ignore_loss(void *ctx, struct fl_lock *lock, enum fl_lost_cause cause, const char *by,
                        const char *reason)
{
    (void)ctx, (void)lock, (void)cause, (void)by, (void)reason;
}

static bool reserve_descriptors(struct bench *bench)
{
    unsigned needed = bench->n_connections * DESCRIPTORS_EACH + DESCRIPTORS_SPARE;
    struct rlimit limit;

    FL_REQUIRE(getrlimit(RLIMIT_NOFILE, &limit) == 0);
    limit.rlim_cur = limit.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &limit);
    if (limit.rlim_max >= needed)
        return true;
    bench->common->exit_code =
        cli_error("%u connections need %u file descriptors, and the limit is %" PRIu64
                  ": raise `ulimit -Hn`, or run several processes",
                  bench->n_connections, needed, (uint64_t)limit.rlim_max);
    return false;
}

static bool connect_all(struct bench *bench)
{
    struct fl_client_options options = {.name = "fencelock bench",
                                        .ttl_ms = bench->ttl_ms,
                                        .dispatch = true,
                                        .on_lost = ignore_loss};
    struct epoll_event ready = {.events = EPOLLIN};

    bench->clients = fl_xcalloc(bench->n_connections, sizeof *bench->clients);
    bench->events = epoll_create1(EPOLL_CLOEXEC);
    FL_REQUIRE(bench->events >= 0);

    for (unsigned i = 0; i < bench->n_connections; i++) {
        if (!cli_connect(bench->common, &options))
            return false;
        bench->clients[i] = bench->common->client;
        bench->common->client = NULL;
        ready.data.ptr = bench->clients[i];
        FL_REQUIRE(
            epoll_ctl(bench->events, EPOLL_CTL_ADD, fl_client_fd(bench->clients[i]), &ready) == 0);
    }
    return true;
}

static void disconnect_all(struct bench *bench)
{
    for (unsigned i = 0; i < bench->n_connections; i++)
        fl_client_free(bench->clients[i]);
    free(bench->clients);
    close(bench->events);
}

/* ---- Results ---- */

static void read_cpu_model(char *out, size_t size)
{
    FILE *from = fopen("/proc/cpuinfo", "re");
    char line[256];

    snprintf(out, size, "unknown");
    while (from != NULL && fgets(line, sizeof line, from) != NULL) {
        char *colon = strchr(line, ':');

        if (strncmp(line, "model name", 10) != 0 || colon == NULL)
            continue;
        line[strcspn(line, "\n")] = '\0';
        snprintf(out, size, "%s", colon + 2);
        break;
    }
    if (from != NULL)
        fclose(from);
}

static const struct {
    const char *key;
    double part;
} percentiles[] = {{"p50", 0.5}, {"p90", 0.9}, {"p99", 0.99}, {"p99.9", 0.999}, {"max", 1}};

static json_t *histogram_json(const struct fl_histogram *histogram)
{
    json_t *json = json_pack("{s:I, s:f}", "n", (json_int_t)histogram->n, "mean_us",
                             fl_histogram_mean(histogram) / 1000);
    char key[16];

    for (size_t i = 0; i < FL_ARRAY_LEN(percentiles); i++) {
        snprintf(key, sizeof key, "%s_us", percentiles[i].key);
        json_object_set_new(
            json, key, json_real((double)fl_histogram_at(histogram, percentiles[i].part) / 1000));
    }
    return json;
}

static void print_histogram(const char *what, const struct fl_histogram *histogram)
{
    printf("%-8s", what);
    if (histogram->n == 0) {
        puts("  none measured");
        return;
    }
    for (size_t i = 0; i < FL_ARRAY_LEN(percentiles); i++)
        printf("  %s %.3f ms", percentiles[i].key,
               (double)fl_histogram_at(histogram, percentiles[i].part) / 1e6);
    putchar('\n');
}

static double per_second(const struct bench *bench)
{
    return (double)bench->answered / bench->seconds;
}

static void print_json(const struct bench *bench, const char *cpu)
{
    json_t *json = json_pack(
        "{s:{s:s, s:i}, s:{s:s, s:s, s:i, s:i, s:i, s:I, s:I}, s:f, s:I, s:I, s:I, s:o, s:o}",
        "machine", "cpu", cpu, "cores", (int)sysconf(_SC_NPROCESSORS_ONLN), "parameters", "tier",
        bench->granted_tier == FL_FAST ? "fast" : "strict", "loop",
        bench->rate != 0 ? "open" : "closed", "clients", (int)bench->n_clients, "connections",
        (int)bench->n_connections, "seconds", (int)bench->seconds, "rate", (json_int_t)bench->rate,
        "names", (json_int_t)bench->names, "operations_per_second", per_second(bench), "errors",
        (json_int_t)bench->errors, "not_granted", (json_int_t)bench->not_granted, "skipped",
        (json_int_t)bench->skipped, "acquire", histogram_json(&bench->acquires), "release",
        histogram_json(&bench->releases));

    json_object_set_new(json, "generator_cores", json_real(bench->cores));
    if (bench->errors > 0)
        json_object_set_new(json, "first_error", json_string(bench->first_error.message));
    cli_print_json(json);
}

static void print_text(const struct bench *bench, const char *cpu)
{
    char error[sizeof bench->first_error.message];

    printf("machine  %s, %ld cores\n", cpu, sysconf(_SC_NPROCESSORS_ONLN));
    printf("tier     %s\n", bench->granted_tier == FL_FAST ? "fast" : "strict");
    if (bench->rate != 0)
        printf("load     open loop, %" PRIu64 " operations/s", bench->rate);
    else
        printf("load     closed loop, %u in flight", bench->n_clients);
    printf(" over %u connections for %u s, ", bench->n_connections, bench->seconds);
    if (bench->names != 0)
        printf("%" PRIu64 " names\n", bench->names);
    else
        puts("a new name each time");
    printf("rate     %.0f operations/s (acquires and releases)\n", per_second(bench));
    print_histogram("acquire", &bench->acquires);
    print_histogram("release", &bench->releases);
    printf("cpu      %.2f cores for this load generator\n", bench->cores);
    if (bench->not_granted > 0)
        printf("not granted within 10 s: %" PRIu64 "\n", bench->not_granted);
    if (bench->skipped > 0)
        printf("requests skipped because %d were already unanswered: %" PRIu64 "\n",
               OUTSTANDING_MAX, bench->skipped);
    if (bench->errors > 0)
        printf("errors   %" PRIu64 ", first: %s\n", bench->errors,
               fl_str_escape(fl_str_from(bench->first_error.message), error, sizeof error));
}

static int report(const struct bench *bench)
{
    char cpu[200];

    if (bench->granted_tier != bench->tier)
        cli_error("warning: measured strict locks, because the cluster has no Redis");
    read_cpu_model(cpu, sizeof cpu);
    if (bench->common->json)
        print_json(bench, cpu);
    else
        print_text(bench, cpu);
    return bench->errors > 0 ? CLI_EXIT_FAILED : 0;
}

static void measure(struct bench *bench)
{
    bench->granted_tier = bench->tier;
    fl_histogram_init(&bench->acquires);
    fl_histogram_init(&bench->releases);
    if (connect_all(bench)) {
        open_sessions(bench);
        if (bench->errors == 0)
            run_load(bench);
        await_outstanding(bench, 0);
        bench->common->exit_code = report(bench);
    }
    disconnect_all(bench);
    fl_histogram_deinit(&bench->acquires);
    fl_histogram_deinit(&bench->releases);
}

static int run_bench(struct cli_common *common, int argc, char **argv)
{
    struct bench *bench = fl_xcalloc(1, sizeof *bench);
    const struct cli_option options[] = {
        {"clients", cli_u32, &bench->n_clients, 1, OUTSTANDING_MAX},
        {"connections", cli_u32, &bench->n_connections, 1, CONNECTIONS_MAX},
        {"seconds", cli_u32, &bench->seconds, 1, 86400},
        {"rate", cli_u64, &bench->rate, 1, 100000000},
        {"names", cli_u64, &bench->names, 0, UINT64_C(1) << 40},
        {"ttl", cli_time, &bench->ttl_ms, 0, CLI_TTL_MS_MAX},
        {"tier", cli_tier, &bench->tier},
        {0}};

    *bench = (struct bench){
        .common = common, .n_clients = 64, .n_connections = 4, .seconds = 10, .ttl_ms = 10000};
    if (cli_parse(common, argc, argv, options) &&
        cli_check_arguments(common, argc, argv, 0, NULL) && reserve_descriptors(bench))
        measure(bench);
    free(bench);
    return common->exit_code;
}

const struct cli_command cli_bench = {
    .name = "bench",
    .summary = "measure throughput and latency",
    .help = "Usage: fencelock bench [OPTIONS]\n"
            "\n"
            "Acquires and releases locks, and prints the throughput and the latency. The\n"
            "first second is not measured.\n"
            "\n"
            "By default, each client sends its next request as soon as the previous one is\n"
            "answered (closed loop). With --rate, requests follow a fixed schedule, and\n"
            "latency is measured from each request's scheduled time (open loop).\n"
            "\n"
            "Options:\n"
            "  --clients N                number of concurrent clients (default 64)\n"
            "  --rate N                   requests per second: half acquires, half releases\n"
            "  --connections N            number of connections, each with its own session,\n"
            "                             up to 20000 (default 4)\n"
            "  --seconds N                duration of the measurement (default 10)\n"
            "  --names N                  number of different locks to use. The default, 0,\n"
            "                             uses a new lock for each acquire\n"
            "  --ttl TIME                 TTL of the sessions (default 10s)\n"
            "  --tier strict|fast         measure strict locks (default), or fast locks in\n"
            "                             Redis\n" CLI_COMMON_HELP "\n"
            "Examples:\n"
            "  fencelock bench --clients 256\n"
            "  fencelock bench --rate 5400 --connections 1200 --seconds 30 --json\n",
    .run = run_bench,
};
