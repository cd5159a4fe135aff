/* Processes that do not belong to libfencelock, and do what processes do: fork, cancel threads,
 * close descriptors, end while others work.
 *
 *     host_process STORY
 *
 * Endpoints come from FENCELOCK_ENDPOINTS. Exit code 0: the story went as it must. One that hangs
 * is ended by host_processes.py. The name server is ours: it never answers for silent.example. */
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include <fencelock/admin.h>
#include <fencelock/election.h>

#define PATIENCE_MS 60000
#define WORKERS     4

static int err = 2; /* descriptor 2, wherever that is now */

#define EXPECT(condition)                                                                          \
    do                                                                                             \
        if (!(condition)) {                                                                        \
            dprintf(err, "line %d: not so: %s\n", __LINE__, #condition);                           \
            _exit(1);                                                                              \
        }                                                                                          \
    while (0)

int getaddrinfo(const char *restrict node, const char *restrict service,
                const struct addrinfo *restrict hints, struct addrinfo **restrict ret)
{
    typeof(getaddrinfo) *real = (typeof(getaddrinfo) *)dlsym(RTLD_NEXT, "getaddrinfo");

    while (node != NULL && strcmp(node, "silent.example") == 0)
        pause();
    return real(node, service, hints, ret);
}

static bool is_setuid;

char *secure_getenv(const char *name)
{
    return is_setuid ? NULL : getenv(name);
}

static struct fl_client *connect_to(const char *endpoints, const struct fl_client_options *more)
{
    struct fl_client_options options = {.timeout_ms = PATIENCE_MS};
    struct fl_client *client;
    struct fl_error_info error = {0};

    if (more != NULL)
        options = *more;
    if (fl_client_new(endpoints, &options, &client, &error) != 0) {
        dprintf(err, "no client: %s\n", error.message);
        _exit(1);
    }
    return client;
}

static atomic_bool is_exiting;

/* Once exit() has ended OpenSSL, a call either blocks or fails with an error that fencelock.h
 * names. Its thread then waits here for the end of the process. */
static int unless_failed_at_exit(int result)
{
    while (is_exiting && (result == FL_E_CLOSED || result == FL_E_LOST))
        pause();
    return result;
}

static struct fl_lock *take(struct fl_client *client, const char *name)
{
    const struct fl_acquire_options options = {.wait_ms = PATIENCE_MS};
    struct fl_lock *lock;
    struct fl_error_info error = {0};

    if (unless_failed_at_exit(fl_acquire(client, name, &options, &lock, &error)) != 0) {
        dprintf(err, "%s is not granted: %s\n", name, error.message);
        _exit(1);
    }
    return lock;
}

static void look_at(struct fl_client *client, const char *name)
{
    struct fl_description *description;

    EXPECT(unless_failed_at_exit(fl_describe(client, name, false, 0, &description, NULL)) == 0);
    fl_description_free(description);
}

/* ---- Threads that are always in a call ---- */

struct worker {
    pthread_t thread;
    struct fl_client *client;
    char name[16];
};

static void free_lock(void *lock)
{
    fl_lock_free(lock);
}

static void *work(void *arg)
{
    struct worker *worker = arg;

    for (;;) {
        struct fl_lock *lock = take(worker->client, worker->name);

        pthread_cleanup_push(free_lock, lock);
        look_at(worker->client, worker->name);
        usleep(100);
        pthread_cleanup_pop(1);
    }
    return NULL;
}

static void start_workers(struct worker *workers, struct fl_client *client)
{
    for (int i = 0; i < WORKERS; i++) {
        workers[i].client = client;
        snprintf(workers[i].name, sizeof workers[i].name, "work/%d", i);
        EXPECT(pthread_create(&workers[i].thread, NULL, work, &workers[i]) == 0);
    }
}

static void cancel_workers(struct worker *workers)
{
    for (int i = 0; i < WORKERS; i++)
        EXPECT(pthread_cancel(workers[i].thread) == 0);
    for (int i = 0; i < WORKERS; i++)
        EXPECT(pthread_join(workers[i].thread, NULL) == 0);
}

/* ---- Stories ---- */

/* What a child must be able to do with what it inherited, and with a client of its own. */
static void be_a_child(struct fl_client *client, struct fl_lock *lock, struct fl_election *election)
{
    struct fl_client *own;
    struct fl_lock *other;
    struct fl_error_info error;
    char id[40];

    EXPECT(!fl_lock_valid(lock, 0));
    EXPECT(fl_release(lock, NULL) == FL_E_FORKED);
    EXPECT(fl_acquire(client, "child", NULL, &other, NULL) == FL_E_FORKED && other == NULL);
    EXPECT(fl_client_connection_error(client, &error) == FL_E_FORKED);
    EXPECT(strcmp(fl_client_session_id(client, id), "") == 0);
    EXPECT(!fl_election_is_leader(election, 0) && fl_election_token(election) == 0);
    EXPECT(fl_election_resign(election, NULL) == FL_E_FORKED);
    fl_election_progress(election);
    fl_election_free(election);
    fl_lock_free(lock);
    fl_client_free(client);
    own = connect_to(NULL, NULL);
    fl_lock_free(take(own, "child"));
    fl_client_free(own);
}

static void fork_children(void)
{
    const struct fl_election_options options = {0};
    struct fl_client *client = connect_to(NULL, NULL);
    struct fl_lock *lock = take(client, "parent");
    struct fl_election *election;
    struct worker workers[WORKERS];

    EXPECT(fl_election_new(client, "office", &options, &election, NULL) == 0);
    start_workers(workers, client);
    for (int i = 0; i < 40; i++) {
        int status = -1;
        pid_t child = fork();

        if (child == 0) {
            if (i % 2 == 0)
                be_a_child(client, lock, election);
            exit(0);
        }
        EXPECT(waitpid(child, &status, 0) == child && status == 0);
    }
    EXPECT(fl_lock_valid(lock, 0));
    cancel_workers(workers);
    fl_election_free(election);
    fl_lock_free(lock);
    fl_client_free(client);
}

/* In a child: what of ours is open there. */
static void list_descriptors(void)
{
    DIR *directory = opendir("/proc/self/fd");
    struct dirent *entry;
    char target[256];

    while ((entry = readdir(directory)) != NULL) {
        ssize_t len = readlinkat(dirfd(directory), entry->d_name, target, sizeof target - 1);

        target[len > 0 ? len : 0] = '\0';
        EXPECT(strncmp(target, "socket:", 7) != 0 && strncmp(target, "anon_inode:", 11) != 0);
    }
}

static void execute_a_program(void)
{
    struct fl_client *client =
        connect_to(NULL, &(struct fl_client_options){.dispatch = true, .timeout_ms = PATIENCE_MS});
    struct fl_lock *lock = take(client, "parent");
    int status = -1;
    pid_t child;

    look_at(client, "parent");
    child = fork();
    if (child == 0) {
        execl("/proc/self/exe", "host_process", "list_descriptors", NULL);
        _exit(1);
    }
    EXPECT(waitpid(child, &status, 0) == child && status == 0);
    fl_lock_free(lock);
    fl_client_free(client);
}

static void cancel_threads(void)
{
    struct fl_client *client = connect_to(NULL, NULL);
    struct worker workers[WORKERS];

    for (int i = 0; i < 50; i++) {
        start_workers(workers, client);
        usleep((useconds_t)i * 100);
        cancel_workers(workers);
    }
    for (int i = 0; i < WORKERS; i++) /* they left nothing behind */
        fl_lock_free(take(client, workers[i].name));
    fl_client_free(client);
}

static _Thread_local bool is_ours;
static atomic_int n_signals, n_strange;
static struct fl_lock *_Atomic watched;

static void count_signal(int number)
{
    (void)number;
    atomic_fetch_add(&n_signals, 1);
    if (!is_ours || !fl_lock_valid(watched, 0))
        atomic_fetch_add(&n_strange, 1);
}

static void get_signals(void)
{
    const struct itimerval every_ms = {.it_interval.tv_usec = 1000, .it_value.tv_usec = 1000};
    const struct sigaction interrupt = {.sa_handler = count_signal};
    struct fl_client *client = connect_to(NULL, NULL);

    is_ours = true;
    watched = take(client, "watched");
    EXPECT(sigaction(SIGALRM, &interrupt, NULL) == 0);
    EXPECT(setitimer(ITIMER_REAL, &every_ms, NULL) == 0);
    while (n_signals < 300) {
        fl_lock_free(take(client, "signals"));
        look_at(client, "signals");
    }
    EXPECT(setitimer(ITIMER_REAL, &(struct itimerval){0}, NULL) == 0);
    EXPECT(n_strange == 0);
    fl_lock_free(watched);
    fl_client_free(client);
}

static void end_well(int number)
{
    (void)number;
    _exit(0);
}

static void crash(void *ctx, int code, struct fl_lock *lock, const struct fl_error_info *error)
{
    (void)ctx, (void)code, (void)lock, (void)error;
    bool handler_ended_the_process = false;

    raise(SIGSEGV);
    EXPECT(handler_ended_the_process);
}

/* The application's own crash handler, or its language's runtime, hears of faults in callbacks. */
static void crash_in_a_callback(void)
{
    struct fl_client *client = connect_to(NULL, NULL);

    signal(SIGSEGV, end_well);
    EXPECT(fl_acquire_async(client, "crash", NULL, crash, NULL, NULL) == 0);
    for (;;)
        pause();
}

static void close_standard_descriptors(void)
{
    for (int fd = 0; fd <= 2; fd++)
        close(fd);
}

static void live_without_standard_descriptors(void)
{
    struct fl_client *client;
    struct fl_lock *lock;
    struct stat stat;

    err = fcntl(2, F_DUPFD, 3);
    close_standard_descriptors();
    client = connect_to(NULL, NULL);
    lock = take(client, "daemon");
    close_standard_descriptors();
    look_at(client, "daemon"); /* by another connection */
    for (int fd = 0; fd <= 2; fd++)
        EXPECT(fstat(fd, &stat) == 0 && S_ISCHR(stat.st_mode));
    fl_lock_free(lock);
    fl_client_free(client);
}

static void ask_a_silent_name_server(void)
{
    struct fl_client *client =
        connect_to("silent.example:1", &(struct fl_client_options){.timeout_ms = 200});
    struct fl_lock *lock;
    char endpoints[1024];

    EXPECT(fl_acquire(client, "L", NULL, &lock, NULL) == FL_E_UNREACHABLE);
    fl_client_free(client);
    snprintf(endpoints, sizeof endpoints, "silent.example:1,%s", getenv("FENCELOCK_ENDPOINTS"));
    client = connect_to(endpoints, NULL);
    lock = take(client, "L");
    look_at(client, "L");
    fl_lock_free(lock);
    fl_client_free(client);
}

/* Opening it to read does not return. */
static void let_file_hang(const char *path)
{
    char pipe[1024];

    snprintf(pipe, sizeof pipe, "%s.pipe", path);
    EXPECT(mkfifo(pipe, 0600) == 0 && rename(pipe, path) == 0);
}

/* FENCELOCK_CREDENTIAL_FILE, _CA, _CERT and _KEY are on a file system that hangs some time later.
 */
static void read_files_that_hang(void)
{
    struct fl_client *client = connect_to(NULL, NULL);
    struct fl_lock *lock = take(client, "L");
    char id[40];

    let_file_hang(getenv("FENCELOCK_CREDENTIAL_FILE"));
    let_file_hang(getenv("FENCELOCK_CERT"));
    look_at(client, "L"); /* by another connection */
    EXPECT(fl_lock_valid(lock, 0));
    EXPECT(fl_end_session(client, fl_client_session_id(client, id), "", "test", NULL) == 0);
    while (fl_lock_valid(lock, 0))
        usleep(1000);
    fl_lock_free(lock);
    fl_lock_free(take(client, "L")); /* in another session */
    fl_client_free(client);
}

static void *take_one(void *arg)
{
    static atomic_int n;
    char name[32];

    snprintf(name, sizeof name, "many/%d", atomic_fetch_add(&n, 1));
    for (int i = 0; i < 3; i++)
        fl_lock_free(take(arg, name));
    return NULL;
}

static void use_thousands_of_threads(void)
{
    enum { N = 3000 };
    static pthread_t threads[N];
    struct fl_client *client = connect_to(NULL, NULL);
    pthread_attr_t small;

    pthread_attr_init(&small);
    pthread_attr_setstacksize(&small, 64 * 1024);
    for (int i = 0; i < N; i++)
        EXPECT(pthread_create(&threads[i], &small, take_one, client) == 0);
    for (int i = 0; i < N; i++)
        EXPECT(pthread_join(threads[i], NULL) == 0);
    fl_client_free(client);
}

static void ignore_the_environment(void)
{
    struct fl_client *client;

    EXPECT(setenv("FENCELOCK_ENDPOINTS", "host:port", 1) == 0);
    EXPECT(fl_client_new(NULL, NULL, &client, NULL) == FL_E_INVALID && client == NULL);
    is_setuid = true;
    fl_client_free(connect_to(NULL, NULL));
}

static struct worker last_workers[WORKERS];

/* As the destructor of a static object in C++ does. */
static void free_client_late(void)
{
    usleep(100000);
    fl_client_free(last_workers[0].client);
}

/* exit() ends OpenSSL first, since the application began with it before us. */
static void exit_at_work(void)
{
    EXPECT(atexit(free_client_late) == 0);
    EXPECT(OPENSSL_init_ssl(0, NULL) == 1);
    start_workers(last_workers, connect_to(NULL, NULL));
    usleep(20000);
    is_exiting = true;
    exit(0);
}

static struct fl_client *late_client;
static struct fl_lock *late_lock;

static void call_late(void)
{
    struct fl_error_info error = {0};
    struct fl_lock *lock;

    EXPECT(fl_acquire(late_client, "late", NULL, &lock, &error) == FL_E_CLOSED);
    EXPECT(strstr(error.message, "the process is exiting") != NULL);
    EXPECT(fl_client_state(late_client, NULL) == FL_CLIENT_CLOSED);
    EXPECT(fl_lock_lost_cause(late_lock) == FL_LOST_CLIENT_CLOSED);
}

static void call_during_exit(void)
{
    EXPECT(atexit(call_late) == 0);
    EXPECT(OPENSSL_init_ssl(0, NULL) == 1);
    late_client = connect_to(NULL, NULL);
    late_lock = take(late_client, "call_during_exit");
    exit(0);
}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        void (*run)(void);
    } stories[] = {
        {"fork_children", fork_children},
        {"list_descriptors", list_descriptors},
        {"execute_a_program", execute_a_program},
        {"cancel_threads", cancel_threads},
        {"get_signals", get_signals},
        {"crash_in_a_callback", crash_in_a_callback},
        {"live_without_standard_descriptors", live_without_standard_descriptors},
        {"ask_a_silent_name_server", ask_a_silent_name_server},
        {"read_files_that_hang", read_files_that_hang},
        {"use_thousands_of_threads", use_thousands_of_threads},
        {"ignore_the_environment", ignore_the_environment},
        {"exit_at_work", exit_at_work},
        {"call_during_exit", call_during_exit},
    };

    for (size_t i = 0; argc == 2 && i < sizeof stories / sizeof stories[0]; i++)
        if (strcmp(argv[1], stories[i].name) == 0) {
            stories[i].run();
            return 0;
        }
    return 2;
}
