/* The parts of the clients' contract that the conformance suite cannot see: the order of closing,
 * calls from callbacks, NULL, and what a real node does only rarely. */
#include "../test.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fake_channel.h"
#include "lock_answer.h"

#include <fencelock/admin.h>
#include <fencelock/bindings.h>
#include <fencelock/election.h>

static struct fl_client *client;
static struct fl_lock *lock;
static struct answer answer;
static atomic_int n_losses, n_closed_at_loss;
static atomic_uint n_events, n_restarts;

static void note_loss(void *ctx, struct fl_lock *lost, enum fl_lost_cause cause, const char *by,
                      const char *reason)
{
    (void)ctx, (void)by, (void)reason;
    usleep(100000); /* time for a close that does not wait */
    n_closed_at_loss = fake.closed;
    n_losses += cause == FL_LOST_CLIENT_CLOSED && !fl_lock_valid(lost, 0);
}

static void open_client(bool dispatch)
{
    const struct fl_client_options options = {
        .ttl_ms = 600000, .timeout_ms = 60000, .on_lost = note_loss, .dispatch = dispatch};

    fake_reset();
    n_losses = n_closed_at_loss = 0;
    n_events = n_restarts = 0;
    sem_init(&answer.told, 0, 0);
    assert_int_equal(fl_client_new("127.0.0.1:1", &options, &client, NULL), 0);
}

static void *acquire(void *unused)
{
    assert_int_equal(fl_acquire(client, "L", NULL, &lock, NULL), 0);
    return unused;
}

static void note_done(void *ctx, int code, void *result, const struct fl_error_info *error)
{
    (void)ctx, (void)result;
    take_answer(&answer, code, NULL, error);
}

static void expect_answer(int code)
{
    sem_wait(&answer.told);
    assert_int_equal(answer.code, code);
}

/* ---- Closing ---- */

TEST(the_session_closes_after_the_lost_callbacks)
{
    for (int dispatch = 0; dispatch < 2; dispatch++) {
        open_client(dispatch);
        acquire(NULL);
        fl_client_close(client);
        assert_int_equal(n_losses, 1);
        assert_int_equal(n_closed_at_loss, 0);
        assert_int_equal(fake.closed, 1);
        fl_client_close(client);
        fl_client_free(client);
        assert_int_equal(fl_release(lock, NULL), FL_E_LOST);
        fl_lock_free(lock);
    }
}

/* Answers with the number of closed sessions. */
static void await_close_of_session(void *, struct fl_lock *, int, const struct fl_error_info *error)
{
    sem_post(&answer.told);
    for (int ms = 0; fake.closed == 0 && ms < 10000; ms++)
        usleep(1000);
    take_answer(&answer, fake.closed, NULL, error);
}

TEST(a_close_waits_for_no_callback_because_of_a_promised_release)
{
    open_client(false);
    fake.only_promises = true;
    acquire(NULL);
    assert_int_equal(fl_release_async(lock, await_close_of_session, NULL), 0);
    sem_wait(&answer.told);
    fl_client_close(client);
    expect_answer(1);
    fl_client_free(client);
    fl_lock_free(lock);
}

TEST(freeing_a_client_notifies_only_other_threads)
{
    struct fl_lock *own;
    pthread_t worker;

    open_client(false);
    assert_int_equal(fl_acquire(client, "own", NULL, &own, NULL), 0);
    pthread_create(&worker, NULL, acquire, NULL);
    pthread_join(worker, NULL);
    fl_client_free(client);
    assert_int_equal(n_losses, 1);
    assert_int_equal(fl_lock_lost_cause(lock), FL_LOST_CLIENT_CLOSED);
    assert_int_equal(fl_lock_lost_cause(own), 0);
    assert_false(fl_lock_valid(own, 0));
    fl_lock_free(own);
    fl_lock_free(lock);
}

static void free_everything(void *election, int code, void *result,
                            const struct fl_error_info *error)
{
    fl_client_free(client);
    fl_election_free(election);
    note_done(NULL, code, result, error);
}

/* As a garbage collector may do. */
TEST(a_callback_can_free_a_closed_client_and_then_its_election)
{
    for (unsigned i = 0; i < 100; i++) {
        struct fl_election *election;

        open_client(false);
        assert_int_equal(fl_election_new(client, "L", NULL, &election, NULL), 0);
        usleep(i * 20);
        assert_int_equal(fl_client_close_async(client, free_everything, election), 0);
        expect_answer(0);
    }
}

static bool close_in_watch(void *ctx, const struct fl_watch_event *event)
{
    (void)ctx, (void)event;
    fl_client_close(client);
    return true;
}

TEST(closing_ends_a_blocking_watch)
{
    open_client(false);
    fake.watch_ms = 600000;
    assert_int_equal(fl_watch(client, "L", false, close_in_watch, NULL, NULL), FL_E_CLOSED);
    fl_client_free(client);
}

/* ---- Waits and watches ---- */

TEST(a_wait_without_a_limit_outlasts_the_limit_of_a_request)
{
    struct fl_acquire_options options = {.wait_ms = 86400000};

    open_client(false);
    fake.timed_out_waits = 3;
    assert_int_equal(fl_acquire(client, "L", &options, &lock, NULL), FL_E_TIMEOUT);
    options.wait_ms = FL_WAIT_FOREVER;
    assert_int_equal(fl_acquire(client, "L", &options, &lock, NULL), 0);
    assert_int_equal(fake.timed_out_waits, 0);
    fl_lock_free(lock);
    fl_client_free(client);
}

TEST(a_wait_can_be_cancelled_between_two_requests)
{
    const struct fl_acquire_options options = {.wait_ms = FL_WAIT_FOREVER};

    open_client(false);
    fake.timed_out_waits = 100000;
    assert_int_equal(fl_acquire_async(client, "L", &options, take_answer, &answer, NULL), 0);
    while (fake.timed_out_waits == 100000)
        usleep(5000);
    fl_cancel(client, &answer);
    expect_answer(FL_E_CLOSED);
    fl_client_free(client);
}

static void count_event(void *ctx, const struct fl_watch_event *event)
{
    if (ctx != NULL && n_events == 0)
        fl_watch_pause(client, ctx, true);
    n_restarts += event->kind == FL_WATCH_RESTARTED;
    n_events++;
}

TEST(a_watch_says_when_it_has_missed_events)
{
    open_client(false);
    fake.tables[0] = fake.tables[1] = FAKE_US_AT_1;
    fake.watch_ms = 20;
    fake.is_interrupted = true;
    assert_int_equal(fl_watch_async(client, "", true, count_event, note_done, NULL, NULL), 0);
    while (n_restarts == 0)
        usleep(1000);
    fl_cancel(client, NULL);
    expect_answer(FL_E_CLOSED);
    fl_client_free(client);
}

static char grants[128];

static bool note_grant(void *ctx, const struct fl_watch_event *event)
{
    size_t len = strlen(grants);

    (void)ctx;
    if (event->kind != FL_WATCH_GRANTED)
        return true;
    snprintf(grants + len, sizeof grants - len, "%s%u%s", len != 0 ? " " : "",
             (unsigned)event->index, event->name);
    return strcmp(event->name, "z") != 0;
}

/* The grants that a watch delivers, up to "z". See fake.watch_script. */
static const char *grants_of(const char *const *script)
{
    open_client(false);
    grants[0] = '\0';
    fake.watch_script = script;
    assert_int_equal(fl_watch(client, "", true, note_grant, NULL, NULL), 0);
    fl_client_free(client);
    return grants;
}
#define GRANTS_OF(...) grants_of((const char *const[]){__VA_ARGS__, NULL})

TEST(a_resumed_watch_repeats_no_event)
{
    assert_string_equal(GRANTS_OF("1 2a 3b 3c", "2a 3b 3c 4z"), "2a 3b 3c 4z");
}

TEST(a_watch_that_broke_within_an_entry_gets_the_rest_of_it)
{
    assert_string_equal(GRANTS_OF("1 2a", "2a 2b", "2a 2b 2c 3z"), "2a 2b 2c 3z");
}

TEST(a_watch_may_break_again_while_the_server_repeats_events)
{
    assert_string_equal(GRANTS_OF("1 2a 2b", "2a", "2a 2b 2c 3z"), "2a 2b 2c 3z");
}

/* The list of present holders has already covered these grants. */
TEST(a_resumed_watch_skips_the_entry_at_which_it_had_caught_up)
{
    assert_string_equal(GRANTS_OF("2", "2a 2b 3c 4z"), "3c 4z");
}

TEST(a_paused_watch_reads_no_further)
{
    open_client(false);
    fake.watch_ms = 600000;
    fake.watch_events = 5000;
    assert_int_equal(fl_watch_async(client, "L", false, count_event, note_done, &answer, NULL), 0);
    do
        usleep(200000);
    while (n_events == 0);
    assert_true(n_events < 2000);
    fl_watch_pause(client, &answer, false);
    while (n_events < 5000)
        usleep(1000);
    fl_client_free(client);
    expect_answer(FL_E_CLOSED);
}

/* ---- Misuse ---- */

TEST(objects_say_that_they_belong_to_the_parent)
{
    int status = -1;

    open_client(false);
    acquire(NULL);
    if (fork() == 0)
        _exit(fl_client_state(client, NULL) != FL_CLIENT_FORKED ||
              fl_lock_lost_cause(lock) != FL_LOST_FORKED ||
              fl_history_async(client, "L", 0, 0, note_done, NULL, NULL) != FL_E_FORKED ||
              fl_client_close_async(client, note_done, NULL) != FL_E_FORKED);
    wait(&status);
    assert_int_equal(status, 0);
    assert_int_equal(fl_client_state(client, NULL), FL_CLIENT_CONNECTED);
    fl_lock_free(lock);
    fl_client_free(client);
}

#define ASSERT_NAMES(argument, call)                                                               \
    do {                                                                                           \
        assert_int_equal(call, FL_E_INVALID);                                                      \
        assert_string_equal(error.field, argument);                                                \
    } while (0)

TEST(an_argument_that_is_null_is_named)
{
    struct fl_election *election;
    struct fl_error_info error;
    char key[8];

    open_client(false);
    ASSERT_NAMES("ret_client", fl_client_new("127.0.0.1:1", NULL, NULL, &error));
    ASSERT_NAMES("name", fl_acquire(client, NULL, NULL, &lock, &error));
    ASSERT_NAMES("ret_lock", fl_acquire(client, "L", NULL, NULL, &error));
    ASSERT_NAMES("done", fl_acquire_async(client, "L", NULL, NULL, NULL, &error));
    ASSERT_NAMES("name", fl_election_new(client, NULL, NULL, &election, &error));
    ASSERT_NAMES("ret_election", fl_election_new(client, "L", NULL, NULL, &error));
    ASSERT_NAMES("ret", fl_describe(client, "L", false, 0, NULL, &error));
    ASSERT_NAMES("ret", fl_list_names(client, NULL, NULL, 0, NULL, &error));
    ASSERT_NAMES("ret", fl_cluster_status(client, false, NULL, &error));
    ASSERT_NAMES("done", fl_history_async(client, NULL, 0, 0, NULL, NULL, &error));
    ASSERT_NAMES("client", fl_describe_async(NULL, NULL, FL_STRICT, 0, note_done, NULL, &error));
    ASSERT_NAMES("on_event", fl_watch(client, "L", false, NULL, NULL, &error));
    ASSERT_NAMES("on_leader", fl_observe_leader(client, "L", NULL, NULL, &error));
    assert_int_equal(fl_idempotency_key(NULL, "a", key, sizeof key), FL_E_INVALID);
    assert_string_equal(fl_lost_cause_name((enum fl_lost_cause)99), "");
    fl_client_free(client);
}

static void ignore_waiter(void *ctx, struct fl_lock *held)
{
    (void)ctx, (void)held;
}

/* The client is closed: the request warns, whatever a server would answer. */
static void expect_warnings(uint32_t lock_delay_ms, struct fl_acquire_options options,
                            const char *expected)
{
    const struct fl_client_options delayed = {.lock_delay_ms = lock_delay_ms};
    int saved = dup(STDERR_FILENO), codes[2];
    FILE *log = tmpfile();
    char text[512] = "";

    fake_reset();
    assert_int_equal(fl_client_new("127.0.0.1:1", &delayed, &client, NULL), 0);
    fl_client_close(client);
    dup2(fileno(log), STDERR_FILENO);
    for (int i = 0; i < 2; i++)
        codes[i] = fl_acquire(client, "L", &options, &lock, NULL);
    fl_client_free(client); /* waits for the warnings */
    dup2(saved, STDERR_FILENO);
    assert_true(pread(fileno(log), text, sizeof text - 1, 0) >= 0);
    close(saved);
    fclose(log);
    assert_true(codes[0] == FL_E_CLOSED && codes[1] == FL_E_CLOSED);
    assert_string_equal(text, expected);
}

TEST(a_wait_that_is_not_shorter_than_its_minimum_hold_warns_once)
{
    struct fl_acquire_options options = {.min_hold_ms = 5000, .wait_ms = 4999};

    expect_warnings(0, options, "");
    options.wait_ms = FL_WAIT_FOREVER;
    expect_warnings(0, options, "");
    options.wait_ms = 5000;
    expect_warnings(
        0, options,
        "fencelock: warning: the wait for L is at least as long as the lock's minimum hold, so "
        "each waiting client can get the lock in turn and repeat the job. To run a job "
        "once, make the wait far shorter "
        "(in the CLI: --at-least 5m --wait 1m)\n");
}

TEST(an_option_without_effect_warns_once)
{
    struct fl_acquire_options all = {.on_waiter = ignore_waiter,
                                     .value = "v",
                                     .min_hold_ms = 2,
                                     .newest_only = true,
                                     .wait_ms = 1};

    expect_warnings(1, all, "");
    /* A cluster without Redis would grant a strict lock. */
    expect_warnings(1, (struct fl_acquire_options){.tier = FL_FAST, .on_waiter = ignore_waiter},
                    "");
    expect_warnings(0,
                    (struct fl_acquire_options){
                        .lease_ms = 1000, .on_waiter = ignore_waiter, .is_waiter_optional = true},
                    "");
    all.lease_ms = 1000;
    expect_warnings(1, all,
                    "libfencelock: on_waiter has no effect on a lease\n"
                    "libfencelock: lock_delay_ms has no effect on a lease\n");
    all.lease_ms = 0;
    all.lease_id = "0123456789abcdef0123456789abcdef";
    expect_warnings(1, all,
                    "libfencelock: value has no effect on an existing lease\n"
                    "libfencelock: min_hold_ms has no effect on an existing lease\n"
                    "libfencelock: newest_only has no effect on an existing lease\n");
}

/* ---- Eager calls ---- */

static void note_release(void *ctx, struct fl_lock *released, int code,
                         const struct fl_error_info *error)
{
    take_answer(ctx, code, released, error);
}

/* On a busy machine, any answer can be too late for the caller. */
static bool expect_eager_answer(int result, int code)
{
    if (result == 0)
        expect_answer(code);
    else
        assert_int_equal(result, code == 0 ? FL_AT_ONCE : code);
    return result != 0;
}

TEST(an_eager_call_answers_once_by_its_result_or_its_callback)
{
    unsigned n_at_once = 0;

    open_client(false);
    for (unsigned i = 0; i < 50; i++) {
        struct fl_lock *second;

        if (!expect_eager_answer(
                fl_acquire_eagerly(client, "L", NULL, &lock, take_answer, &answer, NULL), 0))
            lock = answer.lock;
        assert_true(fl_lock_valid(lock, 0));
        expect_eager_answer(
            fl_acquire_eagerly(client, "L", NULL, &second, take_answer, &answer, NULL), FL_E_HELD);
        assert_null(second);
        n_at_once += expect_eager_answer(fl_release_eagerly(lock, note_release, &answer, NULL), 0);
        fl_lock_free(lock);
    }
    fl_client_free(client);
    assert_true(n_at_once > 0);
    assert_int_equal(sem_trywait(&answer.told), -1);
}

TEST(an_eager_call_without_an_answer_returns_and_can_be_cancelled)
{
    const struct fl_acquire_options options = {.wait_ms = 600000};
    struct fl_lock *second;

    open_client(false);
    acquire(NULL);
    assert_int_equal(fl_acquire_eagerly(client, "L", &options, &second, take_answer, &answer, NULL),
                     0);
    fl_cancel(client, &answer);
    expect_answer(FL_E_CLOSED);
    fl_lock_free(lock);
    fl_client_free(client);
}

/* ---- Offered answers ---- */

static int offers[2];

static void open_client_and_pipe(void)
{
    open_client(false);
    assert_int_equal(pipe(offers), 0);
    assert_int_equal(fcntl(offers[1], F_SETFL, O_NONBLOCK), 0);
}

static void close_client_and_pipe(void)
{
    fl_client_free(client);
    close(offers[0]);
    close(offers[1]);
    assert_int_equal(sem_trywait(&answer.told), -1);
}

static void request_offer(void)
{
    assert_int_equal(fl_acquire_offered(client, "L", NULL, offers[1], take_answer, &answer, NULL),
                     0);
}

static void *next_offer(void)
{
    void *ctx;

    assert_int_equal(read(offers[0], &ctx, sizeof ctx), sizeof ctx);
    return ctx;
}

TEST(an_offered_answer_that_is_taken_has_no_callback)
{
    unsigned n_taken = 0;

    open_client_and_pipe();
    for (unsigned i = 0; i < 50; i++) {
        request_offer();
        if (!expect_eager_answer(fl_take_offer(client, next_offer(), &lock, NULL), 0))
            lock = answer.lock;
        request_offer();
        expect_eager_answer(fl_take_offer(client, next_offer(), &lock, NULL), FL_E_HELD);
        assert_true(fl_lock_valid(lock, 0));
        assert_int_equal(fl_release_offered(lock, offers[1], note_release, &answer, NULL), 0);
        n_taken += expect_eager_answer(fl_take_offer(client, next_offer(), &lock, NULL), 0);
        fl_lock_free(lock);
    }
    close_client_and_pipe();
    assert_true(n_taken > 0);
}

TEST(offers_that_nobody_takes_go_to_their_callbacks)
{
    struct answer later;

    open_client_and_pipe();
    sem_init(&later.told, 0, 0);
    request_offer();
    assert_ptr_equal(next_offer(), &answer);
    usleep(20000); /* so that the offers end at different times */
    assert_int_equal(fl_acquire_offered(client, "L", NULL, offers[1], take_answer, &later, NULL),
                     0);
    expect_answer(0);
    sem_wait(&later.told);
    assert_int_equal(later.code, FL_E_HELD);
    assert_int_equal(fl_take_offer(client, &answer, &lock, NULL), 0);
    fl_lock_free(answer.lock);
    close_client_and_pipe();
}

TEST(a_full_pipe_loses_no_answer)
{
    open_client_and_pipe();
    while (write(offers[1], "12345678", 8) > 0)
        continue;
    request_offer();
    expect_answer(0);
    fl_lock_free(answer.lock);
    close_client_and_pipe();
}

TEST(a_cancel_or_a_close_withdraws_an_offer)
{
    for (int closes = 0; closes < 2; closes++) {
        open_client_and_pipe();
        acquire(NULL);
        request_offer();
        assert_ptr_equal(next_offer(), &answer);
        if (closes)
            fl_client_close(client);
        else
            fl_cancel(client, &answer);
        assert_int_equal(fl_take_offer(client, &answer, &lock, NULL), 0);
        expect_answer(FL_E_HELD);
        fl_lock_free(lock);
        close_client_and_pipe();
    }
}

TEST(an_offer_needs_a_pipe_and_a_callback)
{
    open_client_and_pipe();
    assert_int_equal(fl_acquire_offered(client, "L", NULL, -1, take_answer, &answer, NULL),
                     FL_E_INVALID);
    assert_int_equal(fl_acquire_offered(client, "L", NULL, offers[1], NULL, &answer, NULL),
                     FL_E_INVALID);
    assert_int_equal(fl_take_offer(client, &answer, NULL, NULL), FL_E_INVALID);
    close_client_and_pipe();
}
