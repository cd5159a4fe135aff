/* Teams share the descriptors and the memory of a process. No socket is opened. */
#include "../seeded.h"

#include "base/alloc.h"
#include "net/shares.h"

#define LIMIT     1300
#define RESERVE   256
#define OTHER_FDS 44
#define POOL      (LIMIT - RESERVE - OTHER_FDS)
#define MIB       (1024 * 1024)

struct client {
    struct fl_share_entry entry;
    bool is_busy, is_closed;
};

static struct process {
    struct fl_shares shares;
    struct client clients[4 * POOL];
    size_t n_clients, client_bytes;
    int64_t free_bytes; /* without the connections */
    uint64_t now_ms;
} process;

static struct fl_room measure_memory(uint64_t)
{
    return (struct fl_room){process.free_bytes - (int64_t)process.shares.bytes, 20 * MIB};
}

static struct process *setup(void)
{
    process = (struct process){.client_bytes = 1, .free_bytes = 500 * MIB};
    fl_shares_init(&process.shares, measure_memory);
    return &process;
}

static void teardown(struct process *p)
{
    fl_shares_deinit(&p->shares);
}

FIXTURE(setup, teardown)

static bool close_client(struct fl_share_entry *entry, bool even_if_busy)
{
    struct client *client = FL_CONTAINER_OF(entry, struct client, entry);

    if (client->is_busy && !even_if_busy)
        return false;
    client->is_closed = true;
    fl_shares_socket_closed(&process.shares);
    return true;
}

static struct client *connect_as(const char *team, bool is_busy)
{
    struct client *client = &process.clients[process.n_clients++];

    assert_true(process.n_clients <= FL_ARRAY_LEN(process.clients));
    *client = (struct client){.entry.close = close_client, .is_busy = is_busy};
    fl_shares_accepted(&process.shares, OTHER_FDS + (int)process.shares.n_sockets, LIMIT, RESERVE);
    fl_shares_join(&process.shares, &client->entry, fl_str_from(team), process.now_ms);
    assert_false(client->is_closed);
    fl_shares_update(&process.shares, &client->entry, process.client_bytes, is_busy,
                     process.now_ms);
    return client;
}

static unsigned shortages_of(const char *team)
{
    return fl_shares_shortages(&process.shares, fl_str_from(team));
}

static void pass(uint64_t ms)
{
    fl_shares_tick(&process.shares, process.now_ms += ms);
}

/* Opens sessions until one is refused, and returns how many were not. */
static size_t fill(const char *team)
{
    for (size_t n = 0;; n++) {
        connect_as(team, true);
        if (shortages_of(team) != 0)
            return n;
    }
}

static size_t count_closed(void)
{
    return process.n_clients - process.shares.n;
}

TEST(a_lone_team_gets_nine_tenths_and_the_others_share_the_rest)
{
    assert_int_equal(fill("leaky"), POOL * 9 / 10);
    assert_int_equal(shortages_of("leaky"), FL_SHORT_OF_DESCRIPTORS);
    for (unsigned i = 0; i < POOL / 10 - 1; i++)
        connect_as("small", true);
    assert_int_equal(shortages_of("small"), 0);
    pass(60000);
    assert_int_equal(count_closed(), 0);
}

TEST(only_the_large_team_loses_idle_connections_and_the_oldest_go_first)
{
    struct client *small = connect_as("small", false), *session = connect_as("leaky", true);
    struct client *oldest = connect_as("leaky", false), *newest = oldest;

    for (unsigned i = 0; i < 2 * POOL; i++) {
        pass(1);
        newest = connect_as("leaky", false);
    }
    pass(FL_SHARES_IDLE_MS);
    assert_true(oldest->is_closed);
    assert_false(small->is_closed || session->is_closed || newest->is_closed);
    assert_int_equal(process.shares.n, 1 + (POOL - 1) * 9 / 10);
    assert_int_equal(shortages_of("leaky"), 0);
    assert_int_equal(fl_shares_shown_shortages(&process.shares, session->entry.team),
                     FL_SHORT_OF_DESCRIPTORS);
    assert_int_equal(fl_shares_shown_shortages(&process.shares, small->entry.team), 0);
}

TEST(a_connection_has_time_for_its_next_call)
{
    struct client *resumes, *leaves;

    fill("leaky");
    resumes = connect_as("leaky", false);
    leaves = connect_as("leaky", false);
    pass(FL_SHARES_IDLE_MS - 1);
    assert_int_equal(count_closed(), 0);
    resumes->is_busy = true; /* in this turn of the loop, so it still counts as idle */
    pass(1);
    assert_true(leaves->is_closed && !resumes->is_closed);
}

TEST(when_nothing_is_left_a_newcomer_displaces_the_newest_of_the_largest_team)
{
    struct client *small = connect_as("small", true), *oldest = connect_as("leaky", true);
    struct client *last = oldest;

    while (process.shares.n < POOL)
        last = connect_as("leaky", true);
    pass(FL_SHARES_NEW_MS);
    assert_int_equal(count_closed(), 0);
    connect_as("leaky", true);
    assert_true(last->is_closed);
    for (unsigned i = 0; i < 100; i++)
        connect_as("other", true);
    assert_int_equal(process.shares.n, POOL);
    assert_int_equal(oldest->entry.team->n, POOL - 101);
    assert_false(small->is_closed || oldest->is_closed);
}

static void fill_process(void)
{
    while (process.shares.n < POOL)
        connect_as("leaky", true);
    pass(FL_SHARES_NEW_MS);
}

TEST(a_newcomer_has_time_to_resume_before_it_is_displaced)
{
    struct client *resuming, *between_calls;

    fill_process();
    resuming = connect_as("leaky", true);
    between_calls = connect_as("leaky", false);
    for (unsigned i = 0; i < POOL - 2; i++)
        connect_as("leaky", true);
    assert_false(resuming->is_closed || between_calls->is_closed);
    connect_as("leaky", true); /* all are new, so they take turns */
    assert_true(resuming->is_closed);
    assert_int_equal(process.shares.n, POOL);
}

TEST(sessions_without_locks_are_displaced_first)
{
    struct client *holder;

    fill_process();
    for (unsigned i = 0; i < 10; i++)
        process.clients[i].entry.is_unused = true;
    holder = connect_as("leaky", true);
    for (unsigned i = 0; i < 100; i++) {
        pass(100);
        connect_as("leaky", true)->entry.is_unused = true;
    }
    assert_false(holder->is_closed);
    for (unsigned i = 0; i < POOL; i++)
        assert_int_equal(process.clients[i].is_closed, i < 10);
}

TEST(an_idle_newcomer_is_displaced_before_a_connection_for_unary_heartbeats)
{
    struct client *refused;

    fill_process();
    refused = connect_as("leaky", false);
    for (size_t i = 0; i < POOL; i++)
        process.clients[i].entry.keeps_session = true;
    connect_as("leaky", false);
    assert_true(refused->is_closed);
}

TEST(a_team_that_was_let_in_last_can_open_sessions_in_a_full_process)
{
    while (process.shares.n < POOL)
        connect_as("leaky", true);
    connect_as("small", true);
    assert_int_equal(shortages_of("small"), 0);
    assert_int_equal(shortages_of("leaky"), FL_SHORT_OF_DESCRIPTORS);
    assert_int_equal(fill("second"), (LIMIT - RESERVE) / 8 - 1);
}

TEST(no_session_is_displaced_if_all_teams_are_small)
{
    for (unsigned i = 0; i < POOL + 1; i++)
        connect_as((char[]){(char)('a' + i % 20), '\0'}, true);
    assert_int_equal(count_closed(), 0);
    assert_false(fl_shares_accepted(&process.shares, OTHER_FDS + POOL + 1, LIMIT, RESERVE));
}

TEST(memory_is_shared_in_the_same_way)
{
    process.client_bytes = MIB;
    assert_int_equal(fill("leaky"), 450);
    assert_int_equal(shortages_of("leaky"), FL_SHORT_OF_MEMORY);
    for (unsigned i = 0; i < 200; i++)
        connect_as("leaky", true);
    assert_int_equal(process.shares.bytes, 510 * MIB);
}

TEST(a_shortage_of_memory_with_another_cause_spares_the_smaller_teams)
{
    process.client_bytes = MIB;
    for (unsigned i = 0; i < 15; i++)
        connect_as("medium", false);
    connect_as("small", false);
    process.free_bytes = 16 * MIB; /* only the spare part is left */
    pass(1000);
    assert_int_equal(count_closed(), 0);
    process.free_bytes = -100 * MIB;
    pass(1000);
    connect_as("small", true);
    assert_int_equal(shortages_of("small"), 0);
    assert_int_equal(process.shares.n, 2 + FL_SHARES_LITTLE_BYTES / MIB - 1);
}

SEEDED_BUGS(FL_BUG_SHARE_OF_ALL_TEAMS, FL_BUG_SHARE_KEEPS_IDLE, FL_BUG_SHARE_CLOSES_BUSY,
            FL_BUG_SHARE_CLOSES_AT_ONCE, FL_BUG_SHARE_NEVER_DISPLACES, FL_BUG_SHARE_IGNORES_MEMORY,
            FL_BUG_SHARE_DISPLACES_NEWCOMER, FL_BUG_SHARE_DISPLACES_HOLDER)
