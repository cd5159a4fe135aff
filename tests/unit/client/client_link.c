/* The time that libfencelock gives to Redis and to a slow credential file, and which credential it
 * uses. The linker replaces the clock, and the fast tier by one that grants and releases at once.
 */
#include "../test.h"

#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "client/link/clock.h"
#include "client/link/credential.h"
#include "client/rules/session.h"
#include "fake_channel.h"
#include "fast/fast.h"
#include "lock_answer.h"

/* The tests move the clock by whole hours, so the real time that passes does not matter. */
#define HOUR_MS       3600000
#define TIMEOUT_HOURS 10

static atomic_int skipped_hours;
static atomic_uint acquire_timeout_ms, release_timeout_ms, session_timeout_ms;

int __real_clock_gettime(clockid_t clock, struct timespec *ret);
int __wrap_clock_gettime(clockid_t clock, struct timespec *ret);
int __wrap_fl_fast_acquire(struct fl_fast *fast, struct fl_fast_hold *hold);
void __wrap_fl_fast_release(struct fl_fast *fast, struct fl_fast_hold *hold);
void __real_fl_session_step(struct fl_session *session, const struct fl_session_event *event);
void __wrap_fl_session_step(struct fl_session *session, const struct fl_session_event *event);

int __wrap_clock_gettime(clockid_t clock, struct timespec *ret)
{
    int r = __real_clock_gettime(clock, ret);

    if (clock == CLOCK_BOOTTIME)
        ret->tv_sec += skipped_hours * (HOUR_MS / 1000);
    return r;
}

int __wrap_fl_fast_acquire(struct fl_fast *fast, struct fl_fast_hold *hold)
{
    (void)fast;
    acquire_timeout_ms = hold->timeout_ms;
    hold->state = FL_FAST_HELD;
    hold->token = 1;
    hold->until_ms = fl_client_now_ms() + HOUR_MS;
    hold->handler->on_acquired(hold, &(struct fl_fast_why){.text = ""});
    return 0;
}

void __wrap_fl_fast_release(struct fl_fast *fast, struct fl_fast_hold *hold)
{
    (void)fast;
    release_timeout_ms = hold->timeout_ms;
    hold->state = FL_FAST_OVER;
    hold->handler->on_released(hold, &(struct fl_fast_why){.text = ""});
    hold->handler->on_done(hold);
}

void __wrap_fl_session_step(struct fl_session *session, const struct fl_session_event *event)
{
    if (event->type == FL_SESSION_EV_ACQUIRE && event->request->answer_by_ms != 0)
        session_timeout_ms = (unsigned)(event->request->answer_by_ms - event->now_ms);
    __real_fl_session_step(session, event);
}

static unsigned hours_of(unsigned ms)
{
    return (ms + HOUR_MS / 2) / HOUR_MS;
}

/* Takes and releases a fast lock. The gateway names its Redis servers only after `delay_hours`. */
static void lock_after_delay(bool has_redis, int delay_hours, uint32_t wait_hours)
{
    const struct fl_client_options options = {.timeout_ms = TIMEOUT_HOURS * HOUR_MS};
    const struct fl_acquire_options fast = {.tier = FL_FAST, .wait_ms = wait_hours * HOUR_MS};
    struct answer answer = {0};
    struct fl_client *client;

    fake_reset();
    fake.has_redis = has_redis;
    fake.leaderless_calls = 1000000;
    acquire_timeout_ms = release_timeout_ms = session_timeout_ms = 0;
    sem_init(&answer.told, 0, 0);
    assert_int_equal(fl_client_new("127.0.0.1:1", &options, &client, NULL), 0);
    assert_int_equal(fl_acquire_async(client, "L", &fast, take_answer, &answer, NULL), 0);
    while (fake.unary_calls == 0)
        usleep(1000);
    skipped_hours += delay_hours;
    fake.leaderless_calls = 0;
    sem_wait(&answer.told);
    assert_int_equal(answer.code, 0);
    assert_int_equal(fl_release(answer.lock, NULL), 0);
    fl_lock_free(answer.lock);
    fl_client_free(client);
    sem_destroy(&answer.told);
}

TEST(redis_gets_the_part_of_the_timeout_that_the_gateway_has_left)
{
    for (int delay_hours = 0; delay_hours <= 4; delay_hours += 2) {
        lock_after_delay(true, delay_hours, 0);
        assert_int_equal(hours_of(acquire_timeout_ms), TIMEOUT_HOURS - delay_hours);
    }
}

TEST(a_wait_and_its_timeout_end_no_later_after_a_slow_gateway)
{
    lock_after_delay(true, 3, 20);
    assert_int_equal(hours_of(acquire_timeout_ms), TIMEOUT_HOURS - 3);
}

TEST(a_release_at_redis_has_the_whole_timeout)
{
    lock_after_delay(true, 4, 0);
    assert_int_equal(hours_of(release_timeout_ms), TIMEOUT_HOURS);
}

TEST(the_session_gets_only_the_rest_too_if_the_gateway_names_no_redis)
{
    lock_after_delay(false, 4, 0);
    assert_int_equal(hours_of(session_timeout_ms), TIMEOUT_HOURS - 4);
}

/* A source whose file is still being read. Nothing looks into that read. */
static struct fl_credential_source slow_source(void)
{
    static char read;

    return (struct fl_credential_source){.reading = (struct fl_reread *)&read};
}

TEST(a_file_that_hangs_withholds_a_refusal_for_2_s)
{
    struct fl_credential_source source = slow_source();

    assert_true(fl_credential_is_pending(&source, 5000));
    assert_true(fl_credential_is_pending(&source, 6999));
    assert_false(fl_credential_is_pending(&source, 7000));
    assert_false(fl_credential_is_pending(&source, 14999));
}

/* The server refuses the secret once, and accepts it again until the next rotation. */
TEST(an_old_refusal_takes_no_time_from_the_next_rotation)
{
    struct fl_credential_source source = slow_source();

    assert_true(fl_credential_is_pending(&source, 5000));
    assert_true(fl_credential_is_pending(&source, 15000));
    assert_true(fl_credential_is_pending(&source, 16999));
    assert_false(fl_credential_is_pending(&source, 17000));
}

/* The four places of a credential. Each has another secret. */
enum { OPTION = 1, OPTION_FILE = 2, VARIABLE = 4, VARIABLE_FILE = 8 };

static void write_secret(char *template, const char *secret)
{
    int fd = mkstemp(template);

    assert_true(fd >= 0);
    assert_int_equal(write(fd, secret, strlen(secret)), strlen(secret));
    close(fd);
}

static void set_variable(const char *name, const char *value)
{
    assert_int_equal(value != NULL ? setenv(name, value, 1) : unsetenv(name), 0);
}

static const char *header_with(unsigned places)
{
    static char header[64];
    char option_path[] = "/tmp/fl-secret-XXXXXX", variable_path[] = "/tmp/fl-secret-XXXXXX";
    const struct fl_client_options options = {.credential = places & OPTION ? "option" : NULL,
                                              .credential_file =
                                                  places & OPTION_FILE ? option_path : NULL};
    struct fl_credential_source source = {0};
    struct fl_error_info error;
    int r;

    write_secret(option_path, "option-file");
    write_secret(variable_path, "variable-file");
    set_variable("FENCELOCK_CREDENTIAL", places & VARIABLE ? "variable" : NULL);
    set_variable("FENCELOCK_CREDENTIAL_FILE", places & VARIABLE_FILE ? variable_path : NULL);
    r = fl_credential_init(&source, &options, &error);
    snprintf(header, sizeof header, "%s", source.header != NULL ? source.header : "none");
    fl_credential_deinit(&source);
    set_variable("FENCELOCK_CREDENTIAL", NULL);
    set_variable("FENCELOCK_CREDENTIAL_FILE", NULL);
    unlink(option_path);
    unlink(variable_path);
    assert_int_equal(r, FL_OK);
    return header;
}

TEST(a_credential_in_the_options_overrides_the_environment)
{
    const unsigned environments[] = {0, VARIABLE, VARIABLE_FILE, VARIABLE | VARIABLE_FILE};

    for (size_t i = 0; i < sizeof environments / sizeof environments[0]; i++) {
        assert_string_equal(header_with(OPTION | environments[i]), "Bearer option");
        assert_string_equal(header_with(OPTION_FILE | environments[i]), "Bearer option-file");
        assert_string_equal(header_with(OPTION | OPTION_FILE | environments[i]), "Bearer option");
    }
}

TEST(without_options_the_credential_comes_from_the_environment)
{
    assert_string_equal(header_with(0), "none");
    assert_string_equal(header_with(VARIABLE), "Bearer variable");
    assert_string_equal(header_with(VARIABLE_FILE), "Bearer variable-file");
    assert_string_equal(header_with(VARIABLE | VARIABLE_FILE), "Bearer variable");
}
