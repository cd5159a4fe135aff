/* libfencelock with two clusters: names that begin with "us/" belong to the second one. */
#include "../test.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "fake_channel.h"
#include "lock_answer.h"

#include <fencelock/admin.h>
#include <fencelock/fencelock.h>

static const struct fl_acquire_options patient = {.wait_ms = 60000};

static struct fl_client *connect_with(uint32_t timeout_ms, int table_0, int table_1)
{
    const struct fl_client_options options = {.ttl_ms = 1000, .timeout_ms = timeout_ms};
    struct fl_client *client = NULL;

    fake_reset();
    fake.tables[0] = table_0;
    fake.tables[1] = table_1;
    assert_int_equal(fl_client_new("127.0.0.1:1", &options, &client, NULL), 0);
    return client;
}

static struct fl_lock *acquire(struct fl_client *client, const char *name)
{
    struct fl_lock *lock;

    assert_int_equal(fl_acquire(client, name, NULL, &lock, NULL), 0);
    return lock;
}

static void wait_for(const atomic_int *counter, int value)
{
    while (*counter < value)
        usleep(1000);
}

static void request(struct fl_client *client, const char *name, struct answer *answer)
{
    sem_init(&answer->told, 0, 0);
    assert_int_equal(fl_acquire_async(client, name, &patient, take_answer, answer, NULL), 0);
}

static int await_answer(struct answer *answer)
{
    sem_wait(&answer->told);
    sem_destroy(&answer->told);
    fl_lock_free(answer->lock);
    return answer->code;
}

static void expect_names(struct fl_client *client, const char *prefix, const char *expected)
{
    char page[64] = "", names[64] = "";
    struct fl_listing *listing;

    do {
        assert_int_equal(fl_list_names(client, prefix, page, 0, &listing, NULL), 0);
        for (size_t i = 0; i < listing->n_items; i++) {
            strcat(names, listing->items[i].name);
            strcat(names, " ");
        }
        snprintf(page, sizeof page, "%s", listing->next_page);
        fl_listing_free(listing);
    } while (page[0] != '\0');
    assert_string_equal(names, expected);
}

TEST(a_client_without_a_table_never_reads_one)
{
    struct fl_client *client = connect_with(0, FAKE_NO_TABLE, FAKE_NO_TABLE);
    const struct fl_acquire_options fast = {.tier = FL_FAST};
    struct fl_description *description;
    struct fl_lock *lock;

    fl_lock_free(acquire(client, "us/a"));
    assert_int_equal(fl_acquire(client, "us/b", &fast, &lock, NULL), 0);
    fl_lock_free(lock);
    assert_int_equal(fl_describe(client, "us/a", false, 0, &description, NULL), 0);
    fl_description_free(description);
    fl_client_free(client);
    assert_int_equal(fake.table_reads, 0);
    assert_int_equal(fake.opened, 1);
}

TEST(many_refused_names_need_one_table)
{
    struct fl_client *client = connect_with(0, FAKE_US_AT_1, FAKE_US_AT_1);
    struct answer answers[10] = {0};
    char name[16], id[40];

    fl_lock_free(acquire(client, "a"));
    assert_string_equal(fl_client_session_id(client, id), "s_fake");
    for (int i = 0; i < 10; i++) {
        snprintf(name, sizeof name, "us/%d", i);
        request(client, name, &answers[i]);
    }
    for (int i = 0; i < 10; i++)
        assert_int_equal(await_answer(&answers[i]), 0);
    assert_string_equal(fl_client_session_id(client, id), "s_us");
    fl_client_free(client);
    assert_int_equal(fake.table_reads, 1);
    assert_int_equal(fake.opened, 2);
    assert_int_equal(fake.closed, 2);
}

/* The new home does not have the table yet that the old one has. */
TEST(a_home_with_an_older_table_is_tried_again)
{
    struct fl_client *client = connect_with(0, FAKE_US_AT_1, FAKE_ALL_AT_0);
    struct answer answer = {0};

    request(client, "us/a", &answer);
    wait_for(&fake.table_reads, 3);
    fake.tables[1] = FAKE_US_AT_1;
    assert_int_equal(await_answer(&answer), 0);
    fl_client_free(client);
}

TEST(a_name_without_a_home_is_refused_after_the_timeout)
{
    struct fl_client *client = connect_with(1500, FAKE_US_AT_1, FAKE_ALL_AT_0);
    struct fl_description *description;
    struct fl_error_info error;
    struct fl_lock *lock;

    assert_int_equal(fl_acquire(client, "us/a", NULL, &lock, &error), FL_E_CONFLICT);
    assert_string_equal(error.reason, "WRONG_HOME");
    assert_int_equal(fl_describe(client, "us/a", false, 0, &description, &error), FL_E_CONFLICT);
    fl_client_free(client);
}

TEST(a_wait_for_the_home_can_be_cancelled)
{
    struct fl_client *client = connect_with(0, FAKE_US_AT_1, FAKE_ALL_AT_0);
    struct answer answers[3] = {0};

    for (int i = 0; i < 3; i++)
        request(client, "us/a", &answers[i]);
    wait_for(&fake.table_reads, 3);
    fl_cancel(client, &answers[0]);
    assert_int_equal(await_answer(&answers[0]), FL_E_CLOSED);
    fl_client_cancel_waits(client);
    assert_int_equal(await_answer(&answers[1]), FL_E_CLOSED);
    assert_int_equal(await_answer(&answers[2]), FL_E_CLOSED);
    request(client, "us/a", &answers[0]);
    wait_for(&fake.table_reads, fake.table_reads + 1);
    fl_client_free(client);
    assert_int_equal(await_answer(&answers[0]), FL_E_CLOSED);
}

/* The refusal can arrive when the client is being freed. */
TEST(a_refused_name_is_answered_when_the_client_is_freed)
{
    for (int i = 0; i < 20; i++) {
        struct fl_client *client = connect_with(0, FAKE_US_AT_1, FAKE_ALL_AT_0);
        struct answer answer = {0};

        fl_lock_free(acquire(client, "a"));
        request(client, "us/a", &answer);
        fl_client_free(client);
        assert_int_equal(await_answer(&answer), FL_E_CLOSED);
    }
}

/* The application frees the lock at once. */
TEST(a_refusal_without_a_request_ends_the_lock)
{
    struct fl_client *client = connect_with(0, FAKE_NO_TABLE, FAKE_NO_TABLE);
    struct fl_lock *lock;

    fake.is_busy = true;
    for (int i = 0; i < 100; i++)
        assert_int_equal(fl_acquire(client, "a", NULL, &lock, NULL), FL_E_CONFLICT);
    fl_client_free(client);
}

TEST(a_cluster_with_new_endpoints_is_found)
{
    struct fl_client *client = connect_with(0, FAKE_US_AT_1, FAKE_US_AT_1);
    struct fl_description *description;

    fl_lock_free(acquire(client, "us/a"));
    fake.tables[0] = FAKE_US_MOVED;
    assert_int_equal(fl_describe(client, "us/a", false, 0, &description, NULL), 0);
    fl_description_free(description);
    fl_client_free(client);
}

/* Redis grants every name, so the client cannot wait for a refusal. */
TEST(the_home_of_a_fast_lock_is_found_first)
{
    struct fl_client *client = connect_with(0, FAKE_US_AT_1, FAKE_US_AT_1);
    const struct fl_acquire_options options = {.tier = FL_FAST};
    struct fl_lock *lock;
    char id[40];

    fake.leaderless_calls = 1; /* the client asks again */
    assert_int_equal(fl_acquire(client, "us/a", &options, &lock, NULL), 0);
    assert_string_equal(fl_client_session_id(client, id), "s_us");
    assert_int_equal(fake.opened, 1);
    fl_lock_free(lock);
    fl_client_free(client);
}

static void count_loss(void *ctx, struct fl_lock *lock, enum fl_lost_cause cause, const char *by,
                       const char *reason)
{
    (void)lock, (void)cause, (void)by, (void)reason;
    atomic_fetch_add((atomic_int *)ctx, 1);
}

TEST(a_lost_session_ends_only_the_locks_of_its_cluster)
{
    struct fl_client *client = connect_with(0, FAKE_US_AT_1, FAKE_US_AT_1);
    atomic_int losses = 0;
    const struct fl_acquire_options options = {.on_lost = count_loss, .ctx = &losses};
    struct fl_lock *lock, *us_lock;
    int before;

    assert_int_equal(fl_acquire(client, "a", &options, &lock, NULL), 0);
    assert_int_equal(fl_acquire(client, "us/a", &options, &us_lock, NULL), 0);
    fake.gone_at = 1;
    fake.is_session_gone = true;
    wait_for(&losses, 1);
    assert_false(fl_lock_valid(us_lock, 0));
    before = fake.heartbeats;
    wait_for(&fake.heartbeats, before + 5);
    assert_true(fl_lock_valid(lock, 0));
    assert_int_equal(fl_release(us_lock, NULL), FL_E_LOST);
    assert_int_equal(fl_release(lock, NULL), 0);
    fl_lock_free(lock);
    fl_lock_free(us_lock);
    fl_client_free(client);
    assert_int_equal(losses, 1);
}

TEST(calls_about_a_name_go_to_its_home)
{
    struct fl_client *client = connect_with(0, FAKE_US_AT_1, FAKE_US_AT_1);
    struct fl_description *description;

    assert_int_equal(fl_describe(client, "us/a", false, 0, &description, NULL), 0);
    assert_int_equal(description->log_index, 1); /* the fake puts the cluster there */
    fl_description_free(description);
    assert_int_equal(fl_describe(client, "a", false, 0, &description, NULL), 0);
    assert_int_equal(description->log_index, 0);
    fl_description_free(description);
    fl_client_free(client);
}

TEST(a_list_has_the_names_of_all_homes)
{
    struct fl_client *client = connect_with(0, FAKE_NO_TABLE, FAKE_US_AT_1);

    expect_names(client, "", "a b ");
    fake.tables[0] = FAKE_US_AT_1;
    expect_names(client, "", "a b us/a us/b ");
    expect_names(client, "us/", "us/a us/b ");
    fl_client_free(client);
}

TEST(a_list_waits_for_the_table)
{
    struct fl_client *client = connect_with(1500, FAKE_US_AT_1, FAKE_US_AT_1);
    struct fl_listing *listing;

    fake.leaderless_calls = 1000;
    assert_int_equal(fl_list_names(client, "", "", 0, &listing, NULL), FL_E_NO_LEADER);
    fake.leaderless_calls = 1;
    expect_names(client, "", "a b us/a us/b ");
    fl_client_free(client);
}

TEST(a_session_is_found_although_a_cluster_does_not_answer)
{
    struct fl_client *client = connect_with(1500, FAKE_US_AT_1, FAKE_US_AT_1);

    fl_lock_free(acquire(client, "us/a"));
    fake.leaderless_calls = 1000;
    assert_int_equal(fl_close_session(client, "s_us", NULL), 0);
    assert_int_equal(fl_close_session(client, "s_other", NULL), FL_E_NO_LEADER);
    fake.leaderless_calls = 0;
    assert_int_equal(fl_close_session(client, "s_fake", NULL), 0);
    assert_int_equal(fl_close_session(client, "s_other", NULL), FL_E_SESSION_GONE);
    fl_client_free(client);
}

/* Another process can continue a list. */
TEST(a_page_names_the_next_cluster)
{
    struct fl_client *client = connect_with(0, FAKE_US_AT_1, FAKE_US_AT_1);
    struct fl_listing *listing;
    struct fl_error_info error;

    assert_int_equal(fl_list_names(client, "", "00000000000000aa/a1", 0, &listing, NULL), 0);
    assert_string_equal(listing->items[0].name, "b");
    assert_string_equal(listing->next_page, "00000000000000bb.00000000000000aa/");
    fl_listing_free(listing);
    assert_int_equal(fl_list_names(client, "", "00000000000000ab/", 0, &listing, &error),
                     FL_E_INVALID);
    assert_string_equal(error.field, "page");
    fl_client_free(client);
}

TEST(a_list_continues_when_its_prefix_has_left_a_cluster)
{
    struct fl_client *client = connect_with(0, FAKE_US_AT_1, FAKE_US_AT_1);
    struct fl_listing *listing;

    assert_int_equal(fl_list_names(client, "us/", "00000000000000aa/a1", 0, &listing, NULL), 0);
    assert_int_equal(listing->n_items, 1);
    assert_memory_equal(listing->items[0].name, "us/", 3);
    fl_listing_free(listing);
    assert_int_equal(
        fl_list_names(client, "us/", "00000000000000aa.00000000000000bb/", 0, &listing, NULL), 0);
    assert_int_equal(listing->n_items, 0);
    assert_string_equal(listing->next_page, "");
    fl_listing_free(listing);
    fl_client_free(client);
}

struct events {
    int n, n_caught_up, until;
};

static bool count_event(void *ctx, const struct fl_watch_event *event)
{
    struct events *events = ctx;

    events->n_caught_up += event->kind == FL_WATCH_CAUGHT_UP;
    return ++events->n < events->until;
}

TEST(a_watch_on_a_prefix_merges_all_homes)
{
    struct fl_client *client = connect_with(0, FAKE_US_AT_1, FAKE_US_AT_1);
    struct events events = {.until = 5}; /* two grants at each cluster */

    fake.watch_ms = 60000;
    fake.watch_events = 2;
    fake.leaderless_calls = 1; /* the client reads the table again */
    assert_int_equal(fl_watch(client, "", true, count_event, &events, NULL), 0);
    assert_int_equal(events.n_caught_up, 1);
    fl_client_free(client);
}

static bool is_from_0(void *ctx, const struct fl_watch_event *event)
{
    (void)ctx;
    fake.tables[0] = FAKE_US_AT_1;
    return event->index == 7; /* the fake adds the cluster */
}

TEST(an_interrupted_watch_on_a_prefix_finds_new_homes)
{
    struct fl_client *client = connect_with(0, FAKE_NO_TABLE, FAKE_US_AT_1);

    fake.watch_ms = 10;
    fake.watch_events = 1;
    fake.is_interrupted = true;
    assert_int_equal(fl_watch(client, "", true, is_from_0, NULL, NULL), 0);
    fl_client_free(client);
}

TEST(a_watch_on_a_name_is_at_its_home)
{
    struct fl_client *client = connect_with(0, FAKE_US_AT_1, FAKE_US_AT_1);
    struct events events = {.until = 1};

    fake.watch_ms = 60000;
    assert_int_equal(fl_watch(client, "us/a", false, count_event, &events, NULL), 0);
    assert_int_equal(events.n_caught_up, 1);
    fl_client_free(client);
}
