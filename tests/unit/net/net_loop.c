/* Event loop: no wake from another thread is lost, and no connection blocks the others. */
#include "../test.h"

#include <netinet/in.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "net/conn.h"
#include "net/loop.h"

#define THREADS 4
#define ROUNDS  20000

/* A thread and the loop wake each other in turn: a lost wake would block the test. */
struct pair {
    struct fl_wake wake;
    pthread_t thread;
    pthread_mutex_t mutex;
    pthread_cond_t answered;
    unsigned n_sent, n_seen;
    bool is_closed;
};

static void on_wake(struct fl_wake *wake)
{
    struct pair *pair = FL_CONTAINER_OF(wake, struct pair, wake);

    pthread_mutex_lock(&pair->mutex);
    assert_false(pair->is_closed);
    pair->n_seen = pair->n_sent;
    pthread_cond_signal(&pair->answered);
    if (pair->n_seen == ROUNDS)
        fl_wake_close(wake, NULL);
    pair->is_closed = pair->n_seen == ROUNDS;
    pthread_mutex_unlock(&pair->mutex);
}

static void *send_all(void *ctx)
{
    struct pair *pair = ctx;

    pthread_mutex_lock(&pair->mutex);
    while (pair->n_sent < ROUNDS) {
        pair->n_sent++;
        pthread_mutex_unlock(&pair->mutex);
        fl_wake_send(&pair->wake);
        pthread_mutex_lock(&pair->mutex);
        while (pair->n_seen < pair->n_sent)
            pthread_cond_wait(&pair->answered, &pair->mutex);
    }
    pthread_mutex_unlock(&pair->mutex);
    return NULL;
}

static void read_sleep_ms(uv_handle_t *handle, void *ret_ms)
{
    if (handle->type == UV_TIMER)
        *(uint64_t *)ret_ms = uv_timer_get_due_in((uv_timer_t *)handle);
}

/* The client reads the clock itself, so a turn can set a timer without asking for the loop's time.
 */
TEST(the_time_that_a_loop_has_slept_does_not_delay_its_next_timer)
{
    const uint64_t hour_ms = 3600000;
    struct fl_loop *loop = fl_loop_new();
    struct fl_timer timer = FL_TIMER_INIT(NULL);
    struct fl_wake keeps_running;
    uint64_t sleep_ms = 0;

    fl_wake_open(loop, &keeps_running, NULL);
    uv_run(fl_loop_uv(loop), UV_RUN_NOWAIT);
    usleep(100000);
    assert_int_equal(fl_timer_set(loop, &timer, fl_boot_ms() + hour_ms), 0);
    uv_run(fl_loop_uv(loop), UV_RUN_NOWAIT);
    uv_walk(fl_loop_uv(loop), read_sleep_ms, &sleep_ms);
    assert_in_range(sleep_ms, 1, hour_ms);
    fl_timer_clear(loop, &timer);
    fl_wake_close(&keeps_running, NULL);
    fl_loop_free(loop);
}

TEST(no_wake_is_lost)
{
    struct fl_loop *loop = fl_loop_new();
    struct pair pairs[THREADS] = {0};

    assert_non_null(loop);
    for (size_t i = 0; i < THREADS; i++) {
        pthread_mutex_init(&pairs[i].mutex, NULL);
        pthread_cond_init(&pairs[i].answered, NULL);
        fl_wake_open(loop, &pairs[i].wake, on_wake);
    }
    for (size_t i = 0; i < THREADS; i++)
        assert_int_equal(pthread_create(&pairs[i].thread, NULL, send_all, &pairs[i]), 0);
    fl_loop_run(loop); /* ends when all wakes are closed */
    for (size_t i = 0; i < THREADS; i++) {
        pthread_join(pairs[i].thread, NULL);
        assert_int_equal(pairs[i].n_seen, ROUNDS);
        pthread_mutex_destroy(&pairs[i].mutex);
        pthread_cond_destroy(&pairs[i].answered);
    }
    fl_loop_free(loop);
}

struct ticks {
    struct fl_timer timer;
    struct fl_loop *loop;
    unsigned n_left;
};

static void on_tick(struct fl_timer *timer, uint64_t now_ms)
{
    struct ticks *ticks = FL_CONTAINER_OF(timer, struct ticks, timer);

    if (--ticks->n_left > 0)
        fl_timer_set(ticks->loop, timer, now_ms + 1);
}

TEST(a_timer_that_is_set_again_keeps_the_loop_running)
{
    struct ticks ticks = {FL_TIMER_INIT(on_tick), fl_loop_new(), 3};

    assert_non_null(ticks.loop);
    fl_timer_set(ticks.loop, &ticks.timer, 0);
    fl_loop_run(ticks.loop);
    assert_int_equal(ticks.n_left, 0);
    fl_loop_free(ticks.loop);
}

struct chain {
    struct fl_wake first, second;
    unsigned n_first, n_second, n_closed;
};

static void on_chain_closed(struct fl_wake *wake)
{
    FL_CONTAINER_OF(wake, struct chain, first)->n_closed++;
}

static void on_first(struct fl_wake *wake)
{
    struct chain *chain = FL_CONTAINER_OF(wake, struct chain, first);

    chain->n_first++;
    fl_wake_send(&chain->second); /* from the loop's own thread, which must not sleep then */
    fl_wake_send(&chain->first);
    fl_wake_close(&chain->first, on_chain_closed);
}

static void on_second(struct fl_wake *wake)
{
    FL_CONTAINER_OF(wake, struct chain, second)->n_second++;
    fl_wake_close(wake, NULL);
}

TEST(a_closed_wake_does_not_run_and_others_do)
{
    struct fl_loop *loop = fl_loop_new();
    struct chain chain = {0};

    fl_wake_open(loop, &chain.first, on_first);
    fl_wake_open(loop, &chain.second, on_second);
    fl_wake_send(&chain.first);
    fl_loop_run(loop);
    assert_int_equal(chain.n_first, 1);
    assert_int_equal(chain.n_second, 1);
    assert_int_equal(chain.n_closed, 1);
    fl_loop_free(loop);
}

/* --- Fair turns --- */

#define FLOOD_SIZE (4u * 1024 * 1024)

struct flooded {
    struct fl_loop *loop;
    size_t taken, most_in_turn, in_turn;
    uint64_t turn;
    unsigned n_closed;
};

static int take(struct fl_conn *c, void *ctx, const uint8_t *data, size_t len)
{
    struct flooded *flooded = ctx;

    (void)data;
    if (fl_loop_turn(flooded->loop) != flooded->turn)
        flooded->in_turn = 0;
    flooded->turn = fl_loop_turn(flooded->loop);
    flooded->in_turn += len;
    if (flooded->in_turn > flooded->most_in_turn)
        flooded->most_in_turn = flooded->in_turn;
    flooded->taken += len;
    if (flooded->taken == FLOOD_SIZE)
        fl_conn_close(c, 0, "all came");
    return 0;
}

static void flood(struct fl_conn *c, void *ctx)
{
    uint8_t *data = calloc(1, FLOOD_SIZE);

    (void)ctx;
    assert_non_null(data);
    assert_int_equal(fl_conn_write(c, data, FLOOD_SIZE), 0);
    free(data);
}

static void hear_open(struct fl_conn *c, void *ctx)
{
    (void)c, (void)ctx;
}

static int take_nothing(struct fl_conn *c, void *ctx, const uint8_t *data, size_t len)
{
    (void)c, (void)ctx, (void)data, (void)len;
    return 0;
}

static void note_close(struct fl_conn *c, void *ctx, int error, const char *why)
{
    (void)c, (void)error, (void)why;
    ((struct flooded *)ctx)->n_closed++;
}

static void open_with_small_reads(struct fl_conn *c, void *ctx)
{
    fl_conn_set_read_max(c, 4096);
    hear_open(c, ctx);
}

/* Returns the most that the server has read in one turn. */
static size_t read_flood(void (*on_open)(struct fl_conn *c, void *ctx))
{
    const struct fl_conn_handler server = {
        .on_open = on_open, .on_read = take, .on_close = note_close};
    static const struct fl_conn_handler client = {
        .on_open = flood, .on_read = take_nothing, .on_close = note_close};
    struct fl_loop *loop = fl_loop_new();
    struct flooded flooded = {.loop = loop};
    struct fl_conn_listener *listener;
    char address[32], why[256];
    size_t one_read;

    fl_loop_read_buffer(loop, &one_read);
    assert_int_equal(fl_conn_listen(loop, "127.0.0.1:0", &server, &flooded, &listener, why), 0);
    snprintf(address, sizeof address, "127.0.0.1:%u", fl_conn_listener_port(listener));
    assert_non_null(fl_conn_connect(loop, address, 5000, &client, &flooded));
    while (flooded.n_closed < 2)
        uv_run(fl_loop_uv(loop), UV_RUN_ONCE);
    assert_int_equal(flooded.taken, FLOOD_SIZE);
    assert_true(flooded.most_in_turn <= one_read);
    fl_conn_listener_close(listener);
    fl_loop_free(loop);
    return flooded.most_in_turn;
}

TEST(each_connection_gets_one_read_per_turn)
{
    read_flood(hear_open);
}

TEST(a_connection_can_have_smaller_reads)
{
    assert_int_equal(read_flood(open_with_small_reads), 4096);
}

/* --- Many connections at once --- */

enum { CROWD = 200 };

struct crowd {
    struct fl_loop *loop;
    struct fl_conn_listener *listener;
    int sockets[CROWD];
    uint64_t turn;
    size_t n_open, n_open_in_turn, most_open_in_turn;
    size_t taken, taken_in_turn, most_taken_in_turn;
};

static void begin_turn(struct crowd *crowd)
{
    if (crowd->turn == fl_loop_turn(crowd->loop))
        return;
    crowd->turn = fl_loop_turn(crowd->loop);
    crowd->n_open_in_turn = crowd->taken_in_turn = 0;
}

static void crowd_on_open(struct fl_conn *c, void *ctx)
{
    struct crowd *crowd = ctx;

    (void)c;
    begin_turn(crowd);
    crowd->n_open++;
    if (++crowd->n_open_in_turn > crowd->most_open_in_turn)
        crowd->most_open_in_turn = crowd->n_open_in_turn;
}

static int crowd_on_read(struct fl_conn *c, void *ctx, const uint8_t *data, size_t len)
{
    struct crowd *crowd = ctx;

    (void)c, (void)data;
    begin_turn(crowd);
    crowd->taken += len;
    crowd->taken_in_turn += len;
    if (crowd->taken_in_turn > crowd->most_taken_in_turn)
        crowd->most_taken_in_turn = crowd->taken_in_turn;
    return 0;
}

static int failures; /* of uv_tcp_init() */
int __real_uv_tcp_init(uv_loop_t *loop, uv_tcp_t *tcp);
int __wrap_uv_tcp_init(uv_loop_t *loop, uv_tcp_t *tcp);

int __wrap_uv_tcp_init(uv_loop_t *loop, uv_tcp_t *tcp)
{
    return failures-- > 0 ? UV_ENOMEM : __real_uv_tcp_init(loop, tcp);
}

/* libuv accepts no other connection before this one. */
TEST(a_connection_that_finds_no_memory_is_accepted_later)
{
    static const struct fl_conn_handler server = {.on_open = crowd_on_open,
                                                  .on_read = crowd_on_read};
    struct crowd crowd = {.loop = fl_loop_new()};
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int client = socket(AF_INET, SOCK_STREAM, 0);
    char why[256];

    assert_int_equal(
        fl_conn_listen(crowd.loop, "127.0.0.1:0", &server, &crowd, &crowd.listener, why), 0);
    to.sin_port = htons((uint16_t)fl_conn_listener_port(crowd.listener));
    failures = 2;
    assert_int_equal(connect(client, (struct sockaddr *)&to, sizeof to), 0);
    while (crowd.n_open == 0)
        uv_run(fl_loop_uv(crowd.loop), UV_RUN_ONCE);
    assert_true(failures < 0);
    close(client);
    fl_conn_listener_close(crowd.listener);
    fl_loop_free(crowd.loop);
}

/* Fills the socket buffer. */
static size_t fill(int fd)
{
    static const uint8_t data[64 * 1024];
    size_t sent = 0;
    ssize_t n;

    while ((n = send(fd, data, sizeof data, MSG_DONTWAIT)) > 0)
        sent += (size_t)n;
    return sent;
}

/* Other connections are delayed by a few milliseconds at most. */
TEST(a_turn_is_short_however_many_connect_and_send)
{
    static const struct fl_conn_handler server = {.on_open = crowd_on_open,
                                                  .on_read = crowd_on_read};
    struct crowd crowd = {.loop = fl_loop_new()};
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    size_t sent = 0;
    char why[256];

    assert_int_equal(
        fl_conn_listen(crowd.loop, "127.0.0.1:0", &server, &crowd, &crowd.listener, why), 0);
    to.sin_port = htons((uint16_t)fl_conn_listener_port(crowd.listener));
    for (int i = 0; i < CROWD; i++) {
        crowd.sockets[i] = socket(AF_INET, SOCK_STREAM, 0);
        assert_int_equal(connect(crowd.sockets[i], (struct sockaddr *)&to, sizeof to), 0);
    }
    while (crowd.n_open < CROWD)
        uv_run(fl_loop_uv(crowd.loop), UV_RUN_ONCE);
    assert_true(crowd.most_open_in_turn < CROWD / 2);
    for (int i = 0; i < CROWD; i++)
        sent += fill(crowd.sockets[i]);
    while (crowd.taken < sent)
        uv_run(fl_loop_uv(crowd.loop), UV_RUN_ONCE);
    assert_true(crowd.most_taken_in_turn < 4 * 1024 * 1024);
    for (int i = 0; i < CROWD; i++)
        close(crowd.sockets[i]);
    fl_conn_listener_close(crowd.listener);
    fl_loop_free(crowd.loop);
}
