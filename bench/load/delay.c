/* delay: a TCP relay that holds all data back, in each direction. Unlike netem, it needs neither
 * root nor a kernel module.
 *
 *     delay MICROSECONDS LISTEN TARGET [LISTEN TARGET]... */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/timerfd.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/clock.h"
#include "net/conn.h"

#define CONNECT_MS 2000

/* One of the two connections of a pair. Never freed, since packets may still refer to it. */
struct side {
    struct fl_conn *conn; /* NULL: closed */
    struct side *other;
    struct fl_buf early; /* was due before the connection was open */
};

struct packet {
    struct fl_list link;
    struct side *to;
    uint64_t due_us;
    size_t len; /* 0: the end of the stream */
    uint8_t data[];
};

static struct {
    struct fl_loop *loop;
    struct fl_list packets; /* oldest first */
    uint64_t delay_us;
    int timer;
} relay;

/* 0: never. Also clears an expiry. */
static void set_timer(uint64_t at_us)
{
    const struct itimerspec at = {.it_value = {.tv_sec = (time_t)(at_us / 1000000),
                                               .tv_nsec = (long)(at_us % 1000000) * 1000}};

    FL_REQUIRE(timerfd_settime(relay.timer, TFD_TIMER_ABSTIME, &at, NULL) == 0);
}

static void send_later(struct side *to, const void *data, size_t len)
{
    struct packet *packet = fl_xcalloc(1, sizeof *packet + len);

    *packet = (struct packet){.to = to, .due_us = fl_monotonic_us() + relay.delay_us, .len = len};
    memcpy(packet->data, data, len);
    if (fl_list_is_empty(&relay.packets))
        set_timer(packet->due_us);
    fl_list_append(&relay.packets, &packet->link);
}

static void deliver(const struct packet *packet)
{
    struct side *to = packet->to;

    if (to->conn == NULL)
        return;
    if (packet->len == 0)
        fl_conn_close_gently(to->conn, "the other side closed");
    else if (fl_conn_is_open(to->conn))
        FL_REQUIRE(fl_conn_write(to->conn, packet->data, packet->len) == 0);
    else
        fl_buf_put(&to->early, packet->data, packet->len);
}

static void on_timer(uv_poll_t *poll, int status, int events)
{
    uint64_t now_us = fl_monotonic_us();

    (void)poll, (void)status, (void)events;
    FL_LIST_EACH(link, &relay.packets)
    {
        struct packet *packet = FL_CONTAINER_OF(link, struct packet, link);

        if (packet->due_us > now_us) {
            set_timer(packet->due_us);
            return;
        }
        deliver(packet);
        fl_list_remove(link);
        free(packet);
    }
    set_timer(0);
}

static void on_connected(struct fl_conn *conn, void *ctx)
{
    struct side *side = ctx;

    FL_REQUIRE(fl_conn_write(conn, side->early.data, side->early.len) == 0);
}

static int on_read(struct fl_conn *conn, void *ctx, const uint8_t *data, size_t len)
{
    const struct side *side = ctx;

    (void)conn;
    send_later(side->other, data, len);
    return 0;
}

static void on_close(struct fl_conn *conn, void *ctx, int error, const char *why)
{
    struct side *side = ctx;

    (void)conn, (void)error, (void)why;
    side->conn = NULL;
    fl_buf_deinit(&side->early);
    send_later(side->other, "", 0);
}

static void on_accepted(struct fl_conn *conn, void *target)
{
    static const struct fl_conn_handler handler = {
        .on_open = on_connected, .on_read = on_read, .on_close = on_close};
    struct side *pair = fl_xcalloc(2, sizeof *pair);

    pair[0] = (struct side){.conn = conn, .other = &pair[1]};
    pair[1].other = &pair[0];
    pair[1].conn = fl_conn_connect(relay.loop, target, CONNECT_MS, &handler, &pair[1]);
    fl_conn_set_handler(conn, &handler, &pair[0]);
    fl_conn_trust(conn);
}

int main(int argc, char **argv)
{
    static const struct fl_conn_handler handler = {.on_open = on_accepted};
    struct fl_conn_listener *listener;
    uv_poll_t timer_poll;
    char why[256];

    if (argc < 4 || argc % 2 != 0) {
        fputs("usage: delay MICROSECONDS LISTEN TARGET [LISTEN TARGET]...\n", stderr);
        return 64;
    }
    signal(SIGPIPE, SIG_IGN);
    relay.delay_us = strtoull(argv[1], NULL, 10);
    relay.loop = fl_loop_new();
    relay.timer = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK);
    FL_REQUIRE(relay.loop != NULL && relay.timer >= 0);
    fl_list_init(&relay.packets);
    uv_poll_init(fl_loop_uv(relay.loop), &timer_poll, relay.timer);
    uv_poll_start(&timer_poll, UV_READABLE, on_timer);
    for (int i = 2; i < argc; i += 2) {
        if (fl_conn_listen(relay.loop, argv[i], &handler, argv[i + 1], &listener, why) < 0) {
            fprintf(stderr, "delay: %s\n", why);
            return EXIT_FAILURE;
        }
    }
    fl_loop_run(relay.loop);
    return EXIT_SUCCESS;
}
