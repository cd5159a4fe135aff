/* Which unauthenticated connections are closed when they use too much memory together. */
#include "../test.h"

#include <netinet/in.h>
#include <sys/resource.h>

#include "net/budget.h"

#define KIB  1024u
#define MIB  (1024 * KIB)
#define MANY 1000

static struct fl_budget budget;
/* Of each host of a test. Host 0 has the address 0. */
static uint32_t addresses[MANY + 3];

static void evict(struct fl_budget_entry *entry, const char *why)
{
    assert_non_null(why);
    fl_budget_leave(&budget, entry);
}

static void enter(struct fl_budget_entry *entry, uint32_t address)
{
    const struct sockaddr_in from = {.sin_family = AF_INET, .sin_addr.s_addr = address};

    *entry = (struct fl_budget_entry){.evict = evict};
    assert_int_equal(fl_budget_enter(&budget, entry, 0, (const struct sockaddr *)&from, 0), 0);
}

/* The budget counts two addresses as one host if their hashes collide, and its key differs in each
 * run. So choose addresses that it tells apart. */
static void choose_addresses(void)
{
    bool is_taken[FL_BUDGET_HOSTS] = {false};
    struct fl_budget_entry entry;

    for (uint32_t address = 0, n = 0; n < sizeof addresses / sizeof *addresses; address++) {
        enter(&entry, address);
        if (!is_taken[entry.host])
            addresses[n++] = address;
        is_taken[entry.host] = true;
        fl_budget_leave(&budget, &entry);
    }
}

static void begin(size_t bytes_max)
{
    fl_budget_init(&budget);
    choose_addresses();
    budget.bytes_max = bytes_max;
}

/* Removes all connections, and checks that the totals are zero. */
static void end(struct fl_budget_entry *entries, size_t n)
{
    for (size_t i = 0; i < n; i++)
        fl_budget_leave(&budget, &entries[i]);
    assert_int_equal(budget.bytes + budget.waiting_bytes + budget.n_fresh + budget.n_idle, 0);
    fl_budget_deinit(&budget);
}

static void come(struct fl_budget_entry *entry, uint32_t host, size_t bytes, bool is_busy)
{
    enter(entry, addresses[host]);
    fl_budget_update(&budget, entry, bytes, is_busy, 0);
}

static unsigned count(const struct fl_budget_entry *entries, size_t n)
{
    unsigned left = 0;

    for (size_t i = 0; i < n; i++)
        left += fl_budget_has(&entries[i]);
    return left;
}

TEST(the_largest_connection_is_closed_first)
{
    static struct fl_budget_entry clients[MANY], greedy[3];

    begin(64 * MIB);
    for (unsigned i = 0; i < MANY; i++)
        come(&clients[i], i, 20 * KIB, true);
    for (unsigned i = 0; i < 3; i++)
        come(&greedy[i], MANY, 10 * MIB, true);
    fl_budget_update(&budget, &greedy[1], 30 * MIB, true, 0);
    assert_false(fl_budget_has(&greedy[1]));
    assert_true(fl_budget_has(&greedy[0]) && fl_budget_has(&greedy[2]));
    assert_int_equal(count(clients, MANY), MANY);
    assert_int_equal(budget.n_evicted, 1);
    fl_budget_leave(&budget, &greedy[0]);
    fl_budget_leave(&budget, &greedy[2]);
    end(clients, MANY);
}

/* Also if the requests on the large connections are incomplete. */
TEST(incomplete_requests_do_not_close_idle_clients)
{
    static struct fl_budget_entry clients[MANY], greedy[10];

    begin(64 * MIB);
    for (unsigned i = 0; i < MANY; i++) {
        come(&clients[i], 1, 20 * KIB, true);
        fl_budget_update(&budget, &clients[i], 20 * KIB, false, 0);
    }
    for (unsigned i = 0; i < 10; i++)
        come(&greedy[i], 1, 10 * MIB, false);
    assert_int_equal(count(clients, MANY), MANY);
    assert_int_equal(count(greedy, 10), 4);
    for (unsigned i = 0; i < 10; i++)
        fl_budget_leave(&budget, &greedy[i]);
    end(clients, MANY);
}

/* Idle clients and clients with a large request stay connected. */
TEST(a_flood_closes_its_own_connections)
{
    static struct fl_budget_entry clients[MANY], flood[10 * MANY];

    begin(64 * MIB);
    for (unsigned i = 0; i < MANY; i++) {
        come(&clients[i], 1, 20 * KIB, true);
        fl_budget_update(&budget, &clients[i], 20 * KIB, i % 2 == 0, 0);
    }
    fl_budget_update(&budget, &clients[0], 10 * MIB, true, 0);
    for (unsigned i = 0; i < 10 * MANY; i++)
        come(&flood[i], 1, 16 * KIB, false);
    assert_int_equal(count(clients, MANY), MANY);
    assert_true(fl_budget_has(&flood[10 * MANY - 1]));
    assert_false(fl_budget_has(&flood[0]));
    for (unsigned i = 0; i < 10 * MANY; i++)
        fl_budget_leave(&budget, &flood[i]);
    end(clients, MANY);
}

/* All connections have a request and equal size. New ones get time for their first request, even
 * from the host with most connections. */
TEST(of_equal_connections_those_of_the_largest_host_are_closed)
{
    static struct fl_budget_entry clients[MANY], flood[10 * MANY], late, fresh;

    begin(64 * MIB);
    for (unsigned i = 0; i < MANY; i++)
        come(&clients[i], 1 + i, 20 * KIB, true);
    for (unsigned i = 0; i < 10 * MANY; i++)
        come(&flood[i], MANY + 1, 16 * KIB, true);
    come(&late, MANY + 2, 20 * KIB, true);
    assert_int_equal(count(clients, MANY), MANY);
    come(&fresh, MANY + 1, 16 * KIB, false);
    assert_true(fl_budget_has(&late) && fl_budget_has(&fresh));
    for (unsigned i = 0; i < 10 * MANY; i++)
        fl_budget_leave(&budget, &flood[i]);
    fl_budget_leave(&budget, &late);
    fl_budget_leave(&budget, &fresh);
    end(clients, MANY);
}

/* Each of them has a request that never ends. */
TEST(many_small_connections_do_not_close_a_large_one)
{
    static struct fl_budget_entry flood[10 * MANY], client;

    begin(64 * MIB);
    come(&client, 1, 500 * KIB, true);
    for (unsigned i = 0; i < 10 * MANY; i++)
        come(&flood[i], 2, 20 * KIB, true);
    assert_true(budget.n_evicted > 0 && fl_budget_has(&client));
    for (unsigned i = 0; i < 10 * MANY; i++)
        fl_budget_leave(&budget, &flood[i]);
    end(&client, 1);
}

/* With a limit of 100, the reserve begins at 75. */
static void come_with_reserved_descriptor(struct fl_budget_entry *entry)
{
    const struct sockaddr_in from = {.sin_family = AF_INET};

    *entry = (struct fl_budget_entry){.evict = evict};
    assert_int_equal(fl_budget_enter(&budget, entry, 76, (const struct sockaddr *)&from, 0), 0);
}

/* Closes idle connections first. A new connection is refused only if no other can be closed: it may
 * be a health check, and without a response the node would be restarted. */
TEST(connections_are_closed_when_descriptors_run_out)
{
    const struct rlimit few = {100, 100};
    struct fl_budget_entry busy, idle, late, last;

    assert_int_equal(setrlimit(RLIMIT_NOFILE, &few), 0);
    begin(MIB);
    come_with_reserved_descriptor(&last);
    assert_false(fl_budget_has(&last));
    assert_int_equal(budget.n_refused, 1);
    come(&busy, 1, KIB, true);
    come(&idle, 1, KIB, false);
    come_with_reserved_descriptor(&late);
    assert_false(fl_budget_has(&idle));
    assert_true(fl_budget_has(&busy) && fl_budget_has(&late));
    fl_budget_update(&budget, &late, KIB, true, 0);
    come_with_reserved_descriptor(&last);
    assert_false(fl_budget_has(&late));
    assert_true(fl_budget_has(&busy) && fl_budget_has(&last));
    assert_int_equal(budget.n_evicted, 2);
    fl_budget_leave(&budget, &last);
    end(&busy, 1);
}

TEST(the_host_with_most_descriptors_closes_no_idle_client_of_others)
{
    const struct rlimit few = {100, 100};
    static struct fl_budget_entry crowd[50], idle, last;

    assert_int_equal(setrlimit(RLIMIT_NOFILE, &few), 0);
    begin(MIB);
    come(&idle, 1, KIB, false);
    for (unsigned i = 0; i < 50; i++)
        come(&crowd[i], 0, KIB, true);
    come_with_reserved_descriptor(&last);
    assert_true(fl_budget_has(&idle) && fl_budget_has(&last));
    assert_int_equal(count(crowd, 50), 49);
    for (unsigned i = 0; i < 50; i++)
        fl_budget_leave(&budget, &crowd[i]);
    fl_budget_leave(&budget, &last);
    end(&idle, 1);
}

TEST(idle_connections_never_use_up_the_reserved_descriptors)
{
    const struct rlimit few = {100, 100};
    const struct sockaddr_in from = {.sin_family = AF_INET};
    static struct fl_budget_entry by_fd[100];

    assert_int_equal(setrlimit(RLIMIT_NOFILE, &few), 0);
    begin(MIB);
    for (unsigned i = 0; i < MANY; i++) {
        int fd = 0;

        while (fl_budget_has(&by_fd[fd]))
            fd++;
        assert_in_range(fd, 0, 75);
        by_fd[fd] = (struct fl_budget_entry){.evict = evict};
        assert_int_equal(
            fl_budget_enter(&budget, &by_fd[fd], fd, (const struct sockaddr *)&from, 0), 0);
        assert_true(fl_budget_has(&by_fd[fd]));
    }
    assert_int_equal(count(by_fd, 100), 75);
    end(by_fd, 100);
}

/* Two clients connect at a time, and each one that is admitted authenticates. */
TEST(authenticated_clients_leave_most_of_the_reserved_descriptors)
{
    const struct rlimit few = {100, 100};
    const struct sockaddr_in from = {.sin_family = AF_INET};
    static struct fl_budget_entry by_fd[100];
    bool is_trusted[100] = {false};
    int n_trusted = 0;

    assert_int_equal(setrlimit(RLIMIT_NOFILE, &few), 0);
    begin(MIB);
    for (unsigned i = 0; i < 400; i++) {
        int fd = 0;

        while (is_trusted[fd] || fl_budget_has(&by_fd[fd]))
            fd++;
        assert_in_range(fd, 0, 81);
        by_fd[fd] = (struct fl_budget_entry){.evict = evict};
        assert_int_equal(
            fl_budget_enter(&budget, &by_fd[fd], fd, (const struct sockaddr *)&from, 0), 0);
        for (int other = 0; i % 2 == 0 && other < 100; other++) {
            n_trusted += fl_budget_has(&by_fd[other]);
            is_trusted[other] |= fl_budget_has(&by_fd[other]);
            fl_budget_leave(&budget, &by_fd[other]);
        }
    }
    assert_in_range(n_trusted, 75, 81);
    end(by_fd, 100);
}

/* After the loss of a node, more clients arrive than the reserve has room for. */
TEST(a_refused_client_does_not_close_a_newcomer_for_which_a_team_will_make_room)
{
    const struct rlimit few = {100, 100};
    const struct sockaddr_in from = {.sin_family = AF_INET};
    const struct sockaddr *host = (const struct sockaddr *)&from;
    struct fl_budget_entry first = {.evict = evict, .may_displace = true}, later = first;

    assert_int_equal(setrlimit(RLIMIT_NOFILE, &few), 0);
    begin(MIB);
    assert_int_equal(fl_budget_enter(&budget, &first, 76, host, 5000), 0);
    assert_int_equal(fl_budget_enter(&budget, &later, 88, host, 6999), 0);
    assert_true(fl_budget_has(&first) && !fl_budget_has(&later));
    assert_int_equal(fl_budget_enter(&budget, &later, 88, host, 7000), 0);
    assert_false(fl_budget_has(&first)); /* it has had its time to authenticate */
    end(&first, 1);
}

TEST(a_refused_client_gets_the_descriptor_of_a_stranger_at_its_next_attempt)
{
    const struct rlimit few = {100, 100};
    const struct sockaddr_in from = {.sin_family = AF_INET};
    struct fl_budget_entry stranger, client = {.evict = evict};

    assert_int_equal(setrlimit(RLIMIT_NOFILE, &few), 0);
    begin(MIB);
    come(&stranger, 1, KIB, false);
    assert_int_equal(fl_budget_enter(&budget, &client, 88, (const struct sockaddr *)&from, 0), 0);
    assert_false(fl_budget_has(&client) || fl_budget_has(&stranger));
    assert_int_equal(budget.n_refused, 1);
    end(&stranger, 1);
}
