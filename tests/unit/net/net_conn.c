/* Each time limit of a connection ends it when it is due, and never after its cause has gone. */
#include "../test.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/error.h"
#include "net/address.h"
#include "net/conn.h"
#include "net/lookup.h"
#include "stepped_loop.h"

/* As in net/conn.c and net/lookup.c. */
#define CACHED_NAME_MS    300
#define STALL_MS          20000
#define GRACEFUL_CLOSE_MS 1000
#define NAMES_MAX         256

#define CONNECT_MS  7000
#define HOUR_MS     3600000
#define CHUNK_BYTES ((size_t)1024 * 1024)
#define CHUNKS      12 /* more than the kernel takes */

/* --- A name server that knows only 127.0.0.1 --- */

static atomic_int dns_error, asked_port, n_asked, n_unfreed;
static atomic_bool is_dns_silent;

int getaddrinfo(const char *node, const char *service, const struct addrinfo *hints,
                struct addrinfo **ret)
{
    struct sockaddr_in *address;
    int error;

    (void)node, (void)hints;
    asked_port = atoi(service);
    n_asked++;
    while (is_dns_silent)
        usleep(1000);
    error = dns_error;
    if (error != 0)
        return error;
    address = calloc(1, sizeof *address);
    address->sin_family = AF_INET;
    address->sin_port = htons((uint16_t)atoi(service));
    address->sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    *ret = calloc(1, sizeof **ret);
    (*ret)->ai_addr = (struct sockaddr *)address;
    (*ret)->ai_addrlen = sizeof *address;
    n_unfreed++;
    return 0;
}

void freeaddrinfo(struct addrinfo *info)
{
    n_unfreed--;
    free(info->ai_addr);
    free(info);
}

/* --- One connection --- */

static struct fl_conn *conn; /* NULL: closed */
static struct {
    int error;
    char why[256];
    size_t bytes, drains;
} seen;
static uint8_t chunk[CHUNK_BYTES];

static void on_open(struct fl_conn *c, void *ctx)
{
    (void)ctx;
    fl_conn_set_keepalive(c, 600); /* the kernel's own limit runs on the real clock */
}

static int on_read(struct fl_conn *c, void *ctx, const uint8_t *data, size_t len)
{
    (void)c, (void)ctx, (void)data;
    seen.bytes += len;
    return FL_OK;
}

static void on_drained(struct fl_conn *c, void *ctx)
{
    (void)c, (void)ctx;
    seen.drains++;
}

static void on_close(struct fl_conn *c, void *ctx, int error, const char *why)
{
    (void)c, (void)ctx;
    conn = NULL;
    seen.error = error;
    snprintf(seen.why, sizeof seen.why, "%s", why);
}

static void disconnect(void)
{
    if (conn != NULL)
        fl_conn_close(conn, FL_E_CLOSED, "done");
    RUN_UNTIL(conn == NULL);
}

static void dial(const char *host)
{
    static const struct fl_conn_handler handler = {
        .on_open = on_open, .on_read = on_read, .on_drained = on_drained, .on_close = on_close};
    char address[64];

    disconnect();
    memset(&seen, 0, sizeof seen);
    snprintf(address, sizeof address, "%s:%u", host, stepped.port);
    conn = fl_conn_connect(stepped.loop, address, CONNECT_MS, &handler, NULL);
}

static bool opens(void)
{
    RUN_UNTIL(conn == NULL || fl_conn_is_open(conn));
    if (conn != NULL)
        peer_accept();
    return conn != NULL;
}

static bool reaches(const char *host)
{
    dial(host);
    return opens();
}

static void *set_up(void)
{
    stepped_begin();
    dns_error = 0;
    assert_true(reaches("127.0.0.1"));
    return NULL;
}

static void tear_down(void *unused)
{
    (void)unused;
    is_dns_silent = false;
    disconnect();
    stepped_end();
}
FIXTURE(set_up, tear_down)

static bool survives(unsigned ms)
{
    stepped_advance(ms);
    return conn != NULL;
}

/* A forgotten timer may set itself again before it does harm. */
static void expect_no_limit(void)
{
    for (int i = 0; i < 3; i++)
        assert_true(survives(HOUR_MS));
}

static void expect_end_after(unsigned ms, int error, const char *why)
{
    assert_true(survives(ms - 1));
    assert_false(survives(1));
    assert_int_equal(seen.error, error);
    assert_string_equal(seen.why, why);
}

/* --- Output --- */

static void block_output(void)
{
    for (int i = 0; i < CHUNKS; i++)
        assert_int_equal(fl_conn_write(conn, memset(chunk, i, sizeof chunk), sizeof chunk), FL_OK);
    stepped_advance(0);
    assert_true(fl_conn_queued(conn) >= CHUNK_BYTES);
}

static void read_chunks(int first, int end)
{
    for (int i = first; i < end; i++) {
        assert_int_equal(peer_read(chunk, sizeof chunk), sizeof chunk);
        assert_true(chunk[0] == i && chunk[sizeof chunk - 1] == i);
    }
}

TEST(a_quiet_connection_stays_open)
{
    expect_no_limit();
}

TEST(a_slow_reader_keeps_its_connection_also_after_it_has_caught_up)
{
    block_output();
    for (int i = 0; i < CHUNKS; i += 4) {
        read_chunks(i, i + 4);
        assert_true(survives(STALL_MS));
    }
    assert_int_equal(seen.drains, 1);
    assert_int_equal(fl_conn_queued(conn), 0);
    expect_no_limit();
}

TEST(a_peer_that_stops_reading_is_dropped)
{
    block_output();
    read_chunks(0, 4);
    /* The kernel may take a little more in the first periods. */
    for (int i = 0; i < 10 && conn != NULL; i++) {
        assert_true(survives(STALL_MS - 1));
        stepped_advance(1);
    }
    assert_string_equal(seen.why, "the peer does not read");
    assert_int_equal(seen.error, FL_E_TIMEOUT);
}

TEST(a_gentle_close_sends_all_earlier_output)
{
    block_output();
    assert_int_equal(fl_conn_write(conn, "end", 3), FL_OK);
    fl_conn_close_gently(conn, "goodbye");
    assert_false(fl_conn_is_open(conn));
    assert_int_equal(fl_conn_write(conn, "late", 4), FL_E_CLOSED);
    read_chunks(0, CHUNKS);
    assert_int_equal(peer_read(chunk, sizeof chunk), 3);
}

TEST(a_gentle_close_has_one_limit_whatever_happens_meanwhile)
{
    block_output();
    fl_conn_set_idle_timeout(conn, 10);
    fl_conn_close_gently(conn, "goodbye");
    read_chunks(0, 2);
    assert_true(survives(100));
    fl_conn_close_gently(conn, "again");
    expect_end_after(GRACEFUL_CLOSE_MS - 100, FL_E_CLOSED, "goodbye");
}

/* --- Input --- */

static void receive_after(unsigned ms)
{
    assert_true(survives(ms));
    peer_write("x", 1);
    RUN_UNTIL(seen.bytes == 1);
}

TEST(input_restarts_the_idle_timeout)
{
    fl_conn_set_idle_timeout(conn, 5000);
    receive_after(4999);
    expect_end_after(5000, FL_E_TIMEOUT, "idle timeout");
}

TEST(input_does_not_move_a_deadline)
{
    fl_conn_set_idle_timeout(conn, 3000);
    fl_conn_set_deadline(conn, 5000);
    receive_after(4000);
    expect_end_after(1000, FL_E_TIMEOUT, "handshake timeout");
}

TEST(a_deadline_can_be_lifted)
{
    fl_conn_set_deadline(conn, 5000);
    fl_conn_set_idle_timeout(conn, 0);
    expect_no_limit();
}

TEST(input_and_its_end_wait_during_a_pause)
{
    fl_conn_pause_reading(conn, true);
    assert_false(fl_conn_has_disconnected(conn));
    peer_write("x", 1);
    peer_close();
    expect_no_limit();
    assert_int_equal(seen.bytes, 0);
    fl_conn_pause_reading(conn, false);
    RUN_UNTIL(conn == NULL);
    assert_int_equal(seen.bytes, 1);
    assert_int_equal(seen.error, FL_E_CLOSED);
}

/* --- Host names. The cache outlives a test, so each has its own. --- */

TEST(a_first_lookup_gets_the_whole_timeout)
{
    is_dns_silent = true;
    dial("first.test");
    expect_end_after(CONNECT_MS, FL_E_TIMEOUT, "DNS lookup timeout");
    dial("first.test");
    assert_true(survives(CONNECT_MS - 1));
    is_dns_silent = false;
    assert_true(opens());
    expect_no_limit();
}

TEST(a_cached_name_waits_briefly_for_a_newer_answer)
{
    assert_true(reaches("cached.test"));
    is_dns_silent = true;
    dial("cached.test");
    assert_true(survives(CACHED_NAME_MS - 1));
    assert_false(fl_conn_has_connected(conn));
    stepped_advance(1);
    assert_true(opens());
    is_dns_silent = false;
    assert_true(reaches("cached.test"));
}

TEST(only_a_denial_of_the_name_removes_its_addresses)
{
    static const int errors[] = {EAI_AGAIN,  EAI_FAIL,   EAI_SYSTEM,
                                 EAI_MEMORY, EAI_NONAME, EAI_NODATA};

    for (size_t i = 0; i < FL_ARRAY_LEN(errors); i++) {
        dns_error = 0;
        assert_true(reaches("outage.test"));
        dns_error = errors[i];
        assert_int_equal(reaches("outage.test"),
                         errors[i] != EAI_NONAME && errors[i] != EAI_NODATA);
        assert_false(reaches("unknown.test"));
        assert_int_equal(seen.error, FL_E_UNREACHABLE);
    }
}

TEST(a_name_can_be_looked_up_in_advance)
{
    n_asked = 0;
    dns_error = EAI_AGAIN;
    fl_lookup_prepare("early.test:1");
    RUN_UNTIL(n_asked == 1);
}

/* The thread of the parent's lookup does not exist in the child. */
TEST(a_child_that_is_forked_during_a_lookup_starts_its_own)
{
    pid_t child;
    int status;

    n_asked = 0;
    is_dns_silent = true;
    dial("forked.test");
    RUN_UNTIL(n_asked == 1);
    child = fork();
    if (child == 0) {
        char endpoint[32];

        snprintf(endpoint, sizeof endpoint, "forked.test:%d", asked_port);
        fl_lookup_prepare(endpoint);
        for (int ms = 0; ms < 10000 && n_asked == 1; ms++)
            usleep(1000);
        _exit(n_asked == 2 ? 0 : 1);
    }
    is_dns_silent = false;
    assert_true(opens());
    assert_true(child > 0);
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

TEST(a_full_cache_frees_its_oldest_names)
{
    char host[32];

    for (int i = 0; i < NAMES_MAX + 10; i++) {
        snprintf(host, sizeof host, "n%d.test", i);
        assert_true(reaches(host));
    }
    assert_in_range(n_unfreed, NAMES_MAX - 1, NAMES_MAX);
    dns_error = EAI_AGAIN;
    assert_true(reaches("n20.test"));
    assert_false(reaches("n0.test"));
}

TEST(an_ipv4_client_of_a_dual_stack_port_has_its_plain_address)
{
    struct sockaddr_in6 peer = {.sin6_family = AF_INET6, .sin6_port = htons(7)};
    char text[64];

    assert_int_equal(inet_pton(AF_INET6, "::ffff:10.4.0.5", &peer.sin6_addr), 1);
    assert_string_equal(fl_address_format((struct sockaddr *)&peer, text, sizeof text),
                        "10.4.0.5:7");
}
