/* libfencelock from the outside, with its real threads, over a channel without sockets. Times are
 * in real milliseconds: tests wait for what must happen, and never ask how soon it did. */
#include "../test.h"

#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "../../seeded/bugs.h"
#include "client/link/clock.h"
#include "fake_channel.h"
#include "lock_answer.h"

#include <fencelock/admin.h>
#include <fencelock/bindings.h>

/* ---- What the linker puts in the place of malloc and of the clock (see meson.build) ---- */

static long fail_at = -1; /* this many allocations from now; negative: none fails */
static atomic_long live;
static pthread_mutex_t count_mutex = PTHREAD_MUTEX_INITIALIZER;
static atomic_long wall_jump_s;
static atomic_long idle_s;               /* this time has passed, by every clock */
static _Thread_local long woken_later_s; /* than the other threads, by every clock */

void *__real_malloc(size_t size);
void *__real_calloc(size_t count, size_t size);
void *__real_realloc(void *old, size_t size);
char *__real_strdup(const char *text);
void __real_free(void *memory);
int __real_clock_gettime(clockid_t clock, struct timespec *ret);
void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_realloc(void *old, size_t size);
char *__wrap_strdup(const char *text);
void __wrap_free(void *memory);
int __wrap_clock_gettime(clockid_t clock, struct timespec *ret);

static bool fails_now(void)
{
    bool fails;

    pthread_mutex_lock(&count_mutex);
    fails = fail_at >= 0 && fail_at-- == 0;
    pthread_mutex_unlock(&count_mutex);
    return fails;
}

/* Returns how many allocations were left until the failure. */
static long fail_after(long n)
{
    long left;

    pthread_mutex_lock(&count_mutex);
    left = fail_at;
    fail_at = n;
    pthread_mutex_unlock(&count_mutex);
    return left;
}

static void *counted(void *memory)
{
    if (memory != NULL)
        atomic_fetch_add(&live, 1);
    return memory;
}

void *__wrap_malloc(size_t size)
{
    return fails_now() ? NULL : counted(__real_malloc(size));
}

void *__wrap_calloc(size_t count, size_t size)
{
    return fails_now() ? NULL : counted(__real_calloc(count, size));
}

void *__wrap_realloc(void *old, size_t size)
{
    if (fails_now())
        return NULL;
    return old == NULL ? counted(__real_realloc(NULL, size)) : __real_realloc(old, size);
}

char *__wrap_strdup(const char *text)
{
    return fails_now() ? NULL : counted(__real_strdup(text));
}

void __wrap_free(void *memory)
{
    if (memory != NULL)
        atomic_fetch_sub(&live, 1);
    __real_free(memory);
}

int __wrap_clock_gettime(clockid_t clock, struct timespec *ret)
{
    int r = __real_clock_gettime(clock, ret);

    if (clock == CLOCK_REALTIME)
        ret->tv_sec += atomic_load(&wall_jump_s);
    ret->tv_sec += atomic_load(&idle_s) + woken_later_s;
    return r;
}

/* ---- Helpers ---- */

static const struct fl_acquire_options patient = {.wait_ms = 60000};

static struct fl_client *connect_with(const struct fl_client_options *options)
{
    struct fl_client *client = NULL;
    struct fl_client_options short_ttl = {0};

    if (options != NULL)
        short_ttl = *options;
    if (short_ttl.ttl_ms == 0)
        short_ttl.ttl_ms = 1000;
    fake_reset();
    assert_int_equal(fl_client_new("127.0.0.1:1", &short_ttl, &client, NULL), 0);
    return client;
}

static void nap(void)
{
    const struct timespec ten_ms = {.tv_nsec = 10 * 1000 * 1000};

    nanosleep(&ten_ms, NULL);
}

static void wait_until_invalid(const struct fl_lock *lock)
{
    while (fl_lock_valid(lock, 0))
        nap();
}

struct losses {
    sem_t told;
    atomic_int n;
    enum fl_lost_cause cause;
};

static void count_loss(void *ctx, struct fl_lock *lock, enum fl_lost_cause cause, const char *by,
                       const char *reason)
{
    struct losses *losses = ctx;

    (void)by, (void)reason;
    if (fl_lock_valid(lock, 0))
        atomic_fetch_add(&losses->n, 100); /* told before it was invalid */
    losses->cause = cause;
    atomic_fetch_add(&losses->n, 1);
    sem_post(&losses->told);
}

/* ---- Tests ---- */

TEST(a_lock_is_acquired_valid_and_released)
{
    struct fl_client *client = connect_with(NULL);
    struct fl_lock *lock = NULL, *other = NULL;
    struct fl_error_info error;
    char id[40];

    assert_int_equal(fl_acquire(client, "L", NULL, &lock, &error), 0);
    assert_true(fl_lock_token(lock) > 0);
    assert_string_equal(fl_lock_name(lock), "L");
    assert_true(fl_lock_valid(lock, 100));
    assert_true(fl_lock_remaining_ms(lock) <= 930);
    assert_false(fl_lock_valid(lock, 5000));
    assert_string_equal(fl_client_session_id(client, id), "s_fake");
    assert_int_equal(fl_acquire(client, "L", NULL, &other, &error), FL_E_HELD);
    assert_string_equal(error.reason, "HELD");
    assert_int_equal(fl_release(lock, &error), 0);
    assert_false(fl_lock_valid(lock, 0));
    assert_int_equal(fl_release(lock, &error), 0); /* safe to repeat */
    fl_lock_free(lock);
    fl_client_free(client);
    assert_int_equal(fake.closed, 1);
}

TEST(bad_arguments_name_their_field)
{
    struct fl_client *client = NULL;
    struct fl_lock *lock;
    struct fl_error_info error;
    char longer[514];

    assert_int_equal(fl_client_new("host:port", NULL, &client, &error), FL_E_INVALID);
    assert_string_equal(error.field, "endpoints");
    assert_int_equal(
        fl_client_new("h:1", &(struct fl_client_options){.ttl_ms = 999}, &client, &error),
        FL_E_INVALID);
    assert_string_equal(error.field, "ttl_ms");
    for (int i = 0; i < 2; i++) {
        const struct fl_client_options options = {.heartbeat_ms = i == 0 ? 999 : 3334};

        assert_int_equal(fl_client_new("h:1", &options, &client, &error), FL_E_INVALID);
        assert_string_equal(error.field, "heartbeat_ms");
    }
    client = connect_with(NULL);
    memset(longer, 'x', sizeof longer - 1);
    longer[sizeof longer - 1] = '\0';
    assert_int_equal(fl_acquire(client, longer, NULL, &lock, &error), FL_E_INVALID);
    assert_string_equal(error.field, "name");
    assert_int_equal(fl_acquire(client, "a\nb", NULL, &lock, &error), FL_E_INVALID);
    assert_int_equal(
        fl_acquire(client, "L", &(struct fl_acquire_options){.mode = FL_COUNTED}, &lock, &error),
        FL_E_INVALID);
    assert_string_equal(error.field, "limit");
    fl_client_free(client);
}

/* C53. */
struct counter {
    struct fl_client *client;
    int value, inside;
};

/* What a program does at first: it ignores that a client or a lock could not be created. */
TEST(null_is_an_error_and_results_are_always_set)
{
    struct fl_error_info error = {.code = 1};
    struct fl_lock *lock = (struct fl_lock *)&error;
    struct fl_description *description = (struct fl_description *)&error;
    struct fl_listing *names = (struct fl_listing *)&error;
    struct fl_cluster_status *status = (struct fl_cluster_status *)&error;
    struct fl_session_listing *sessions = (struct fl_session_listing *)&error;
    struct fl_history *history = (struct fl_history *)&error;
    struct fl_backup_info backup = {.size = 1};
    struct fl_fast_stats stats = {.grants = 1};
    char id[40] = "id";

    assert_int_equal(fl_acquire(NULL, "a", NULL, &lock, &error), FL_E_INVALID);
    assert_null(lock);
    assert_string_equal(error.field, "client");
    assert_int_equal(fl_describe(NULL, "a", false, 0, &description, NULL), FL_E_INVALID);
    assert_null(description);
    assert_int_equal(fl_list_names(NULL, "", NULL, 0, &names, NULL), FL_E_INVALID);
    assert_null(names);
    assert_int_equal(fl_cluster_status(NULL, true, &status, NULL), FL_E_INVALID);
    assert_null(status);
    assert_int_equal(fl_list_sessions(NULL, NULL, 0, &sessions, NULL), FL_E_INVALID);
    assert_null(sessions);
    assert_int_equal(fl_history(NULL, "a", 0, 0, &history, NULL), FL_E_INVALID);
    assert_null(history);
    assert_int_equal(fl_backup(NULL, NULL, NULL, &backup, NULL), FL_E_INVALID);
    assert_int_equal(backup.size, 0);
    assert_int_equal(fl_watch(NULL, "a", false, NULL, NULL, NULL), FL_E_INVALID);
    assert_int_equal(fl_client_connection_error(NULL, NULL), FL_E_INVALID);
    assert_string_equal(fl_client_session_id(NULL, id), "");
    fl_client_fast_stats(NULL, &stats);
    assert_int_equal(stats.grants, 0);
    assert_int_equal(fl_client_fd(NULL), -1);
    fl_client_dispatch(NULL);
    fl_client_cancel_waits(NULL);
    fl_client_free(NULL);

    assert_false(fl_lock_valid(NULL, 0));
    assert_int_equal(fl_lock_token(NULL), 0);
    assert_int_equal(fl_lock_fast_token(NULL).value, 0);
    assert_string_equal(fl_lock_name(NULL), "");
    fl_lock_progress(NULL);
    assert_int_equal(fl_release(NULL, &error), FL_E_INVALID);
    assert_string_equal(error.field, "lock");
    assert_int_equal(fl_release_async(NULL, NULL, NULL), FL_E_INVALID);
    fl_lock_free(NULL);
}

static void *count_up(void *arg)
{
    struct counter *counter = arg;
    struct fl_lock *lock;

    for (int i = 0; i < 200; i++) {
        if (fl_acquire(counter->client, "counter", &patient, &lock, NULL) != 0)
            return arg;
        counter->inside++;
        if (counter->inside != 1)
            return arg;
        counter->value++;
        counter->inside--;
        if (i % 2 == 0 && fl_release(lock, NULL) != 0)
            return arg;
        fl_lock_free(lock);
    }
    return NULL;
}

TEST(threads_that_share_a_client_exclude_each_other)
{
    struct counter counter = {.client = connect_with(NULL)};
    pthread_t threads[4];
    void *failed;

    for (int i = 0; i < 4; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, count_up, &counter), 0);
    for (int i = 0; i < 4; i++) {
        pthread_join(threads[i], &failed);
        assert_null(failed);
    }
    assert_int_equal(counter.value, 800);
    fl_client_free(counter.client);
}

struct eager_call {
    sem_t answered;
    struct fl_lock *lock;
    int code;
};

static void on_eager_grant(void *ctx, int code, struct fl_lock *lock,
                           const struct fl_error_info *error)
{
    struct eager_call *call = ctx;

    (void)error;
    call->code = code;
    call->lock = lock;
    sem_post(&call->answered);
}

static int acquire_eagerly(struct fl_client *client, struct fl_lock **ret_lock)
{
    struct eager_call call;
    int r;

    sem_init(&call.answered, 0, 0);
    r = fl_acquire_eagerly(client, "L", &patient, ret_lock, on_eager_grant, &call, NULL);
    if (r != 0)
        return r == FL_AT_ONCE ? 0 : r;
    sem_wait(&call.answered);
    *ret_lock = call.lock;
    return call.code;
}

static atomic_uint n_eager_grants;

static void *lock_eagerly_until_closed(void *client)
{
    struct fl_lock *lock;
    int r;

    while ((r = acquire_eagerly(client, &lock)) == 0) {
        n_eager_grants++;
        fl_lock_free(lock);
    }
    return r == FL_E_CLOSED ? NULL : client;
}

TEST(eager_callers_get_answers_until_the_client_closes)
{
    for (unsigned round = 0; round < 12; round++) {
        struct fl_client *client = connect_with(&(struct fl_client_options){.ttl_ms = 600000});
        unsigned n_threads = 1 + round % 3;
        pthread_t threads[3];
        void *failed;

        n_eager_grants = 0;
        for (unsigned i = 0; i < n_threads; i++)
            assert_int_equal(pthread_create(&threads[i], NULL, lock_eagerly_until_closed, client),
                             0);
        while (n_eager_grants < 100)
            nap();
        fl_client_close(client);
        for (unsigned i = 0; i < n_threads; i++) {
            pthread_join(threads[i], &failed);
            assert_null(failed);
        }
        fl_client_free(client);
    }
}

/* The lease has ended, and somebody has used its ID again. */
TEST(an_extension_that_finds_another_token_reports_the_loss)
{
    const struct fl_acquire_options existing = {.lease_id = "0123456789abcdef0123456789abcdef"};
    struct fl_client *client = connect_with(NULL);
    struct fl_lock *lock;

    fake.lease_token = 7;
    assert_int_equal(fl_acquire(client, "L", &existing, &lock, NULL), 0);
    assert_int_equal(fl_extend(lock, 600000, NULL), 0);
    fake.lease_token = 8;
    assert_int_equal(fl_extend(lock, 600000, NULL), FL_E_LOST);
    assert_false(fl_lock_valid(lock, 0));
    fl_lock_free(lock);
    fl_client_free(client);
}

TEST(silence_ends_the_lease_and_is_reported_once)
{
    struct losses losses = {0};
    struct fl_client *client;
    struct fl_lock *lock;

    sem_init(&losses.told, 0, 0);
    client = connect_with(&(struct fl_client_options){.on_lost = count_loss, .ctx = &losses});
    assert_int_equal(fl_acquire(client, "L", NULL, &lock, NULL), 0);
    fake.is_silent = true;
    wait_until_invalid(lock);
    sem_wait(&losses.told);
    assert_int_equal(losses.cause, FL_LOST_LEASE);
    assert_int_equal(fl_release(lock, NULL), FL_E_LOST);
    fl_lock_free(lock);
    fake.is_silent = false;
    assert_int_equal(fl_acquire(client, "M", NULL, &lock, NULL), 0); /* C37: a new session */
    assert_int_equal(fake.opened, 2);
    fl_lock_free(lock);
    fl_client_free(client);
    assert_int_equal(losses.n, 1);
    sem_destroy(&losses.told);
}

TEST(a_silent_endpoint_is_named)
{
    struct fl_client *client = connect_with(&(struct fl_client_options){.timeout_ms = 600});
    struct fl_error_info error;
    struct fl_lock *lock;

    fake.is_silent = true;
    assert_int_equal(fl_acquire(client, "L", NULL, &lock, &error), FL_E_UNREACHABLE);
    assert_non_null(strstr(error.message, "eu:1 did not answer for "));
    fl_client_free(client);
}

TEST(a_lost_session_is_reported_at_once)
{
    struct losses losses = {0};
    struct fl_client *client;
    struct fl_lock *lock;

    sem_init(&losses.told, 0, 0);
    client = connect_with(&(struct fl_client_options){.on_lost = count_loss, .ctx = &losses});
    assert_int_equal(fl_acquire(client, "L", NULL, &lock, NULL), 0);
    fake.is_session_gone = true;
    sem_wait(&losses.told);
    assert_int_equal(losses.cause, FL_LOST_EXPIRED);
    assert_false(fl_lock_valid(lock, 0));
    fl_lock_free(lock);
    fl_client_free(client);
    assert_int_equal(losses.n, 1);
    sem_destroy(&losses.told);
}

/* C37: the callback of one lock sits there while the heartbeats of the others go on. */
static void block(void *ctx, struct fl_lock *lock, int code, const struct fl_error_info *error)
{
    (void)lock, (void)code, (void)error;
    sem_wait(ctx);
}

TEST(a_slow_callback_holds_up_no_heartbeat)
{
    struct fl_client *client = connect_with(NULL);
    struct fl_lock *kept, *released;
    sem_t go_on;
    int before;

    sem_init(&go_on, 0, 0);
    assert_int_equal(fl_acquire(client, "kept", NULL, &kept, NULL), 0);
    assert_int_equal(fl_acquire(client, "released", NULL, &released, NULL), 0);
    assert_int_equal(fl_release_async(released, block, &go_on), 0);
    before = fake.heartbeats;
    while (fake.heartbeats < before + 5)
        nap();
    assert_true(fl_lock_valid(kept, 0));
    sem_post(&go_on);
    fl_client_free(client);
    fl_lock_free(kept);
    fl_lock_free(released);
    sem_destroy(&go_on);
}

/* T8, C50. */
TEST(the_wall_clock_does_not_count)
{
    struct fl_client *client = connect_with(&(struct fl_client_options){.ttl_ms = 60000});
    struct fl_lock *lock;

    assert_int_equal(fl_acquire(client, "L", NULL, &lock, NULL), 0);
    atomic_store(&wall_jump_s, 86400);
    assert_true(fl_lock_valid(lock, 0));
    atomic_store(&wall_jump_s, -86400);
    assert_false(fl_lock_valid(lock, 61000));
    atomic_store(&wall_jump_s, 0);
    fl_lock_free(lock);
    fl_client_free(client);
}

TEST(a_forked_child_holds_nothing)
{
    struct fl_client *client = connect_with(NULL);
    struct fl_lock *lock, *other;
    struct fl_error_info error;
    int status;
    pid_t pid;

    assert_int_equal(fl_acquire(client, "L", NULL, &lock, NULL), 0);
    pid = fork();
    if (pid == 0) {
        bool right = !fl_lock_valid(lock, 0) && fl_release(lock, &error) == FL_E_FORKED &&
                     fl_acquire(client, "M", NULL, &other, &error) == FL_E_FORKED;

        fl_lock_free(lock);
        fl_client_free(client);
        _exit(right ? 0 : 1);
    }
    waitpid(pid, &status, 0);
    assert_int_equal(status, 0);
    assert_true(fl_lock_valid(lock, 0));
    fl_lock_free(lock);
    fl_client_free(client);
}

TEST(locks_may_outlive_their_client)
{
    struct fl_client *client = connect_with(NULL);
    struct fl_lock *lock;

    assert_int_equal(fl_acquire(client, "L", NULL, &lock, NULL), 0);
    fl_client_free(client);
    assert_false(fl_lock_valid(lock, 0));
    assert_int_equal(fl_release(lock, NULL), FL_E_CLOSED);
    fl_lock_free(lock);
}

TEST(an_unreachable_cluster_is_said_so)
{
    struct fl_client *client = connect_with(&(struct fl_client_options){.timeout_ms = 300});
    struct fl_description *description;
    struct fl_lock *lock;
    struct fl_error_info error;

    fake.is_down = true;
    assert_int_equal(fl_acquire(client, "L", NULL, &lock, &error), FL_E_UNREACHABLE);
    assert_int_equal(fl_describe(client, "L", false, 0, &description, &error), FL_E_UNREACHABLE);
    fake.is_down = false;
    assert_int_equal(fl_describe(client, "L", false, 0, &description, &error), 0);
    assert_int_equal(description->waiter_count, 5);
    fl_description_free(description);
    fl_client_free(client);
}

static bool is_third(void *ctx, const struct fl_watch_event *event)
{
    int *n_caught_up = ctx;

    *n_caught_up += event->kind == FL_WATCH_CAUGHT_UP;
    return *n_caught_up < 3;
}

/* However long nothing had happened when its connection broke. */
TEST(a_quiet_watch_resumes_after_a_disconnect)
{
    struct fl_client *client = connect_with(&(struct fl_client_options){.timeout_ms = 100});
    int n_caught_up = 0;

    fake.watch_ms = 300;
    assert_int_equal(fl_watch(client, "L", false, is_third, &n_caught_up, NULL), 0);
    fl_client_free(client);
}

#define EVENTS_AHEAD 1000u /* as in client/api/watch.c */

static bool is_last_of_many(void *ctx, const struct fl_watch_event *event)
{
    unsigned *n = ctx;

    (void)event;
    while (*n == 0 && fake.told < EVENTS_AHEAD)
        usleep(1000);
    assert_true(fake.told <= ++*n + EVENTS_AHEAD);
    return *n < 5000;
}

/* However slow it is: the server is read no further ahead than that. */
TEST(a_caller_sets_the_pace_of_its_watch)
{
    struct fl_client *client = connect_with(&(struct fl_client_options){0});
    unsigned n = 0;

    fake.watch_ms = 60000;
    fake.watch_events = 5000;
    assert_int_equal(fl_watch(client, "L", false, is_last_of_many, &n, NULL), 0);
    /* Each costs a round trip to the loop's thread, so half of the backlog lies between two. */
    assert_in_range(fake.unpauses, 1, n / (EVENTS_AHEAD / 2));
    fl_client_free(client);
}

TEST(waits_can_be_cancelled)
{
    struct fl_client *client = connect_with(NULL);
    struct answer answer = {0};
    struct fl_lock *lock;

    sem_init(&answer.told, 0, 0);
    assert_int_equal(fl_acquire(client, "L", NULL, &lock, NULL), 0);
    assert_int_equal(fl_acquire_async(client, "L", &patient, take_answer, &answer, NULL), 0);
    fl_client_cancel_waits(client);
    sem_wait(&answer.told);
    assert_int_equal(answer.code, FL_E_CLOSED);
    assert_null(answer.lock);
    assert_int_equal(fl_release(lock, NULL), 0);
    fl_lock_free(lock);
    assert_int_equal(fl_acquire(client, "L", NULL, &lock, NULL), 0); /* nobody was left behind */
    fl_lock_free(lock);
    fl_client_free(client);
    sem_destroy(&answer.told);
}

TEST(one_of_two_waits_can_be_cancelled)
{
    struct fl_client *client = connect_with(NULL);
    struct answer first = {0}, second = {0};
    struct fl_lock *lock;

    sem_init(&first.told, 0, 0);
    sem_init(&second.told, 0, 0);
    assert_int_equal(fl_acquire(client, "L", NULL, &lock, NULL), 0);
    assert_int_equal(fl_acquire_async(client, "L", &patient, take_answer, &first, NULL), 0);
    assert_int_equal(fl_acquire_async(client, "L", &patient, take_answer, &second, NULL), 0);
    fl_cancel(client, &first);
    sem_wait(&first.told);
    assert_int_equal(first.code, FL_E_CLOSED);
    fl_lock_free(lock);
    sem_wait(&second.told);
    assert_int_equal(second.code, 0);
    fl_lock_free(second.lock);
    fl_client_free(client);
    sem_destroy(&first.told);
    sem_destroy(&second.told);
}

/* T10: the process was stopped when the loop's thread had the grant and the caller's had not. */
TEST(a_grant_that_expired_before_the_caller_ran_fails)
{
    struct losses losses = {0};
    struct fl_client *client;
    struct fl_lock *lock = NULL;
    struct fl_error_info error;

    sem_init(&losses.told, 0, 0);
    client = connect_with(&(struct fl_client_options){.on_lost = count_loss, .ctx = &losses});
    woken_later_s = 5;
    assert_int_equal(fl_acquire(client, "L", NULL, &lock, &error), FL_E_LOST);
    woken_later_s = 0;
    assert_null(lock);
    assert_string_equal(error.reason, "LOST");
    assert_int_equal(fl_acquire(client, "L", NULL, &lock, &error), 0); /* it was given back */
    fl_lock_free(lock);
    fl_client_free(client);
    assert_int_equal(losses.n, 0); /* who was told of no grant is told of no loss */
    sem_destroy(&losses.told);
}

TEST(a_grant_that_expired_before_its_callback_ran_fails)
{
    struct losses losses = {0};
    struct answer answer = {0};
    struct fl_client *client;
    struct pollfd news = {.events = POLLIN};
    struct fl_lock *lock;

    sem_init(&losses.told, 0, 0);
    sem_init(&answer.told, 0, 0);
    client = connect_with(
        &(struct fl_client_options){.on_lost = count_loss, .ctx = &losses, .dispatch = true});
    assert_int_equal(fl_acquire_async(client, "L", &patient, take_answer, &answer, NULL), 0);
    news.fd = fl_client_fd(client);
    assert_int_equal(poll(&news, 1, -1), 1);
    woken_later_s = 5;
    fl_client_dispatch(client);
    woken_later_s = 0;
    sem_wait(&answer.told);
    assert_int_equal(answer.code, FL_E_LOST);
    assert_null(answer.lock);
    assert_int_equal(fl_acquire(client, "L", NULL, &lock, NULL), 0);
    fl_lock_free(lock);
    fl_client_free(client);
    assert_int_equal(losses.n, 0);
    sem_destroy(&answer.told);
    sem_destroy(&losses.told);
}

TEST(a_client_that_cannot_reach_the_gateways_loopback_redis_is_told_what_to_set)
{
    struct fl_client *client = connect_with(&(struct fl_client_options){.timeout_ms = 1500});
    const struct fl_acquire_options options = {.tier = FL_FAST};
    struct fl_error_info error;
    struct fl_lock *lock;

    fake.has_redis = true;
    assert_int_equal(fl_acquire(client, "L", &options, &lock, &error), FL_E_UNREACHABLE);
    fl_client_free(client);
    assert_non_null(strstr(error.message, "FENCELOCK_REDIS=gateway"));
}

/* Redis grants every name, also one whose home has changed. */
TEST(a_fast_lock_after_a_long_pause_is_at_its_new_home)
{
    struct fl_client *client = connect_with(&(struct fl_client_options){.timeout_ms = 1500});
    const struct fl_acquire_options options = {.tier = FL_FAST};
    struct fl_error_info error;
    struct fl_lock *lock;

    fake.has_redis = true;
    assert_int_equal(fl_acquire(client, "us/L", &options, &lock, &error), FL_E_UNREACHABLE);
    assert_string_equal(error.reason, "REDIS_UNREACHABLE");
    fake.tables[0] = fake.tables[1] = FAKE_US_AT_1;
    atomic_fetch_add(&idle_s, 61);
    fake.leaderless_calls = 1000; /* the client keeps the old table */
    assert_int_equal(fl_acquire(client, "us/L", &options, &lock, &error), FL_E_UNREACHABLE);
    assert_string_equal(error.reason, "REDIS_UNREACHABLE");
    fake.leaderless_calls = 0;
    atomic_fetch_add(&idle_s, 61);
    assert_int_equal(fl_acquire(client, "us/L", &options, &lock, &error), 0);
    fl_lock_free(lock);
    fl_client_free(client);
}

/* As Node.js does, which has no function for polling a descriptor. */
TEST(an_event_loop_can_read_the_descriptor_instead_of_polling_it)
{
    struct fl_client *client = connect_with(&(struct fl_client_options){.dispatch = true});
    struct pollfd news = {.fd = fl_client_fd(client), .events = POLLIN};
    struct answer answer = {0};
    struct stat what;
    char bytes[64];

    sem_init(&answer.told, 0, 0);
    assert_int_equal(fstat(news.fd, &what), 0);
    assert_true(S_ISFIFO(what.st_mode));
    assert_int_equal(fl_acquire_async(client, "L", &patient, take_answer, &answer, NULL), 0);
    assert_int_equal(poll(&news, 1, -1), 1);
    assert_true(read(news.fd, bytes, sizeof bytes) > 0);
    fl_client_dispatch(client);
    sem_wait(&answer.told);
    assert_int_equal(answer.code, 0);
    fl_lock_free(answer.lock);
    fl_client_free(client);
    sem_destroy(&answer.told);
}

/* Whatever fails, it is said or made up for, and all memory comes back. */
static int use_with_failing_allocation(long n, bool dispatch)
{
    struct fl_client_options options = {
        .ttl_ms = 1000, .timeout_ms = 300, .on_lost = count_loss, .dispatch = dispatch};
    struct fl_description *description = NULL;
    struct fl_client *client = NULL;
    struct fl_lock *lock = NULL;
    int r;

    fake_reset();
    fail_at = n;
    r = fl_client_new("127.0.0.1:1", &options, &client, NULL);
    if (r == 0)
        r = fl_acquire(client, "L", NULL, &lock, NULL);
    if (r == 0)
        r = fl_describe(client, "L", false, 3, &description, NULL);
    if (r == 0)
        r = fl_release(lock, NULL);
    fl_description_free(description);
    fl_lock_free(lock);
    fl_client_free(client);
    return r;
}

static int lowest_free_descriptor(void)
{
    int fd = dup(STDIN_FILENO);

    close(fd);
    return fd;
}

static void run_out_of_memory(bool dispatch)
{
    long before = atomic_load(&live);
    int descriptor = lowest_free_descriptor();

    for (long n = 0; n < 1000; n++) {
        int r = use_with_failing_allocation(n, dispatch);

        assert_true(r == 0 || r == FL_E_NOMEM || r == FL_E_UNREACHABLE || r == FL_E_HELD ||
                    r == FL_E_PROTOCOL);
        assert_int_equal(atomic_load(&live), before);
        assert_int_equal(lowest_free_descriptor(), descriptor);
        if (fail_at >= 0) { /* there were fewer allocations than that */
            fail_at = -1;
            assert_int_equal(r, 0);
            return;
        }
    }
    fail();
}

TEST(memory_that_runs_out_is_said_and_nothing_is_leaked)
{
    run_out_of_memory(false);
    run_out_of_memory(true);
}

/* The client may retry; then this takes up to a second. */
TEST(memory_that_runs_out_on_the_way_to_another_cluster_is_said)
{
    long before = atomic_load(&live);
    bool was_enough = false;

    for (long n = 0; !was_enough; n++) {
        struct fl_client *client = connect_with(&(struct fl_client_options){.timeout_ms = 1500});
        struct fl_lock *lock = NULL;
        int r;

        fake.tables[0] = fake.tables[1] = FAKE_US_AT_1;
        assert_int_equal(fl_acquire(client, "L", NULL, &lock, NULL), 0);
        fl_lock_free(lock);
        (void)fail_after(n);
        r = fl_acquire(client, "us/L", NULL, &lock, NULL);
        was_enough = fail_after(-1) >= 0;
        assert_true(r == 0 || r == FL_E_NOMEM || r == FL_E_UNREACHABLE || r == FL_E_PROTOCOL);
        fl_lock_free(lock);
        fl_client_free(client);
        assert_int_equal(atomic_load(&live), before);
    }
}

/* No cluster refuses these requests. */
static bool use_second_cluster(long n, bool is_list)
{
    struct fl_client *client = connect_with(&(struct fl_client_options){.timeout_ms = 1500});
    const struct fl_acquire_options fast = {.tier = FL_FAST};
    struct fl_listing *listing = NULL;
    struct fl_lock *lock = NULL;
    struct fl_error_info error;
    bool was_enough;
    int r;

    fake.has_redis = true;
    fake.tables[0] = fake.tables[1] = FAKE_US_AT_1;
    (void)fail_after(n);
    r = is_list ? fl_list_names(client, "us/", "", 0, &listing, &error)
                : fl_acquire(client, "us/L", &fast, &lock, &error);
    was_enough = fail_after(-1) >= 0;
    if (listing != NULL)
        assert_string_equal(listing->items[0].name, "us/a");
    assert_string_not_equal(error.reason, "REDIS_UNREACHABLE"); /* that is the first cluster's */
    assert_true(r == 0 ? listing != NULL || lock != NULL : r == error.code);
    fl_listing_free(listing);
    fl_lock_free(lock);
    fl_client_free(client);
    return was_enough;
}

TEST(without_memory_for_the_table_no_wrong_cluster_is_used)
{
    for (long n = 0; !use_second_cluster(n, true); n++)
        ;
    for (long n = 0; !use_second_cluster(n, false); n++)
        ;
}

#ifdef FL_BUGS
static bool is_seen(enum fl_bug bug, const char *tests)
{
    fl_bug_on = bug;
    cmocka_set_test_filter(tests);
    return fl_test_run(fl_bug_names[bug]) != 0;
}

int main(void)
{
    return !is_seen(FL_BUG_CLIENT_WALL_CLOCK, "the_wall_clock*") ||
           !is_seen(FL_BUG_HOLD_EXTENDS_LATER_LEASE, "an_extension_that_finds*");
}
#endif
