/* What the log says about a node that comes and goes. The linker replaces the log. */
#include "../test.h"

#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "base/log.h"
#include "net/dialer.h"

#define PATIENCE_MS 600000
#define AT_HOST     " at 127.0.0.1:"

#define CANNOT_REACH "warn: cannot reach node 7\n"
#define NOT_USING    "warn: not using node 7\n"
#define REACHABLE    "info: node 7 is reachable again\n"

/* How a connection goes. */
enum attempt {
    END,
    FAILS,      /* the node closes it without a greeting */
    WORKS,      /* until the node closes it, which begins an outage */
    WRONG_NODE, /* we reject the node's greeting */
    TOO_EARLY,  /* we do not know our own cluster yet */
};

static const struct fl_handshake greeting = {.version = FL_HANDSHAKE_VERSION,
                                             .role = FL_SPEAKS_RAFT};
static const enum attempt *attempt;
static struct fl_dialer *dialer;
static unsigned n_accepted; /* and still open */
static char logged[1024];

void __wrap_fl_log_write(enum fl_log_level level, const char *area, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Keeps the dialer's lines, without the address and the reason. */
void __wrap_fl_log_write(enum fl_log_level level, const char *area, const char *format, ...)
{
    static const char *const levels[] = {"debug", "info", "warn", "error"};
    size_t len = strlen(logged);
    char line[512], *address;
    const char *rest;
    va_list args;

    if (strcmp(area, "dialer") != 0)
        return;
    va_start(args, format);
    vsnprintf(line, sizeof line, format, args);
    va_end(args);
    address = strstr(line, AT_HOST);
    assert_non_null(address);
    rest = address + strlen(AT_HOST);
    rest += strspn(rest, "0123456789");
    snprintf(logged + len, sizeof logged - len, "%s: %.*s%.*s\n", levels[level],
             (int)(address - line), line, (int)strcspn(rest, ":"), rest);
}

/* ---- The node ---- */

static int answer(struct fl_framed *c, void *ctx, const uint8_t *data, size_t len)
{
    struct fl_handshake theirs;

    (void)ctx;
    if (*attempt == FAILS || fl_handshake_decode(data, len, &theirs) < 0)
        return FL_E_CLOSED;
    fl_dialer_greet(c, &greeting);
    return FL_OK;
}

static void count_close(struct fl_framed *c, void *ctx, int error, const char *why)
{
    (void)c, (void)ctx, (void)error, (void)why;
    n_accepted--;
}

static void accept_dialer(struct fl_conn *conn, void *ctx)
{
    static const struct fl_framed_handler handler = {.on_frame = answer, .on_close = count_close};

    n_accepted++;
    fl_framed_accept(conn, &handler, ctx);
}

/* ---- The dialer's owner ---- */

static void introduce(void *ctx, struct fl_handshake *ours)
{
    (void)ctx;
    *ours = greeting;
}

static int meet(void *ctx, const struct fl_handshake *theirs, const char **ret_why)
{
    (void)ctx, (void)theirs;
    if (*attempt != WRONG_NODE)
        return *attempt == TOO_EARLY ? FL_E_BUSY : FL_OK;
    *ret_why = "it belongs to another cluster";
    return FL_E_WRONG_PEER;
}

static void make_node_close(void *ctx)
{
    (void)ctx;
    assert_int_equal(fl_dialer_send(dialer, "bye", 3), FL_OK);
}

static void on_down(void *ctx)
{
    (void)ctx;
    assert_int_equal(*attempt++, WORKS);
}

static void on_failed(void *ctx, int error, const char *why)
{
    (void)ctx, (void)error, (void)why;
    assert_int_not_equal(*attempt++, WORKS);
}

static const char *log_of(const enum attempt *attempts)
{
    static const struct fl_conn_handler door = {.on_open = accept_dialer};
    static const struct fl_dialer_ops ops = {.introduce = introduce,
                                             .meet = meet,
                                             .up = make_node_close,
                                             .down = on_down,
                                             .failed = on_failed};
    char address[32], why[256];
    const struct fl_dialer_config config = {.log_area = "dialer",
                                            .address = address,
                                            .node_id = 7,
                                            .connect_timeout_ms = PATIENCE_MS,
                                            .greeting_timeout_ms = PATIENCE_MS,
                                            .backoff_ms_max = 50,
                                            .output_bytes_max = 65536};
    struct fl_loop *loop = fl_loop_new();
    struct fl_conn_listener *listener;

    attempt = attempts;
    logged[0] = '\0';
    assert_int_equal(fl_conn_listen(loop, "127.0.0.1:0", &door, NULL, &listener, why), FL_OK);
    snprintf(address, sizeof address, "127.0.0.1:%u", fl_conn_listener_port(listener));
    dialer = fl_dialer_new(loop, &config, &ops, NULL);
    while (*attempt != END)
        uv_run(fl_loop_uv(loop), UV_RUN_ONCE);
    fl_dialer_free(dialer);
    fl_conn_listener_close(listener);
    while (n_accepted != 0)
        uv_run(fl_loop_uv(loop), UV_RUN_ONCE);
    fl_loop_free(loop);
    return logged;
}
#define LOG_OF(...) log_of((const enum attempt[]){__VA_ARGS__, END})

TEST(an_outage_is_logged_once_and_not_for_each_attempt)
{
    assert_string_equal(LOG_OF(FAILS, FAILS, FAILS), CANNOT_REACH);
    assert_string_equal(LOG_OF(WORKS, FAILS, FAILS), CANNOT_REACH);
}

TEST(each_outage_is_logged_and_so_is_its_end)
{
    assert_string_equal(LOG_OF(FAILS, WORKS, FAILS, WORKS),
                        CANNOT_REACH REACHABLE CANNOT_REACH REACHABLE CANNOT_REACH);
}

TEST(a_wrong_node_is_logged_once_and_hides_no_later_outage)
{
    assert_string_equal(LOG_OF(WRONG_NODE, WRONG_NODE, WORKS), NOT_USING REACHABLE CANNOT_REACH);
}

TEST(it_is_no_outage_if_we_do_not_know_our_cluster_yet)
{
    assert_string_equal(LOG_OF(TOO_EARLY, TOO_EARLY), "");
    assert_string_equal(LOG_OF(TOO_EARLY, FAILS), CANNOT_REACH);
}
