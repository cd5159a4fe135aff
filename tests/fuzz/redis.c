/* What a Redis server, or one that is taken for one, answers to the fast tier: on any of its
 * connections, in any order. */
#include "fuzz.h"

#include "base/alloc.h"
#include "base/error.h"
#include "fast/fast.h"
#include "wires.h"

#define LINES_MAX 16

static struct {
    struct fl_conn *lines[LINES_MAX];
    unsigned n_lines;
    bool is_held, is_done, is_freed;
} seen;

static void on_acquired(struct fl_fast_hold *hold, const struct fl_fast_why *why)
{
    (void)hold;
    seen.is_held = why->code == 0;
}

static void on_released(struct fl_fast_hold *hold, const struct fl_fast_why *why)
{
    (void)hold, (void)why;
    seen.is_held = false;
}

static void on_lost(struct fl_fast_hold *hold, enum fl_fast_loss loss)
{
    (void)hold, (void)loss;
    seen.is_held = false;
}

static void on_done(struct fl_fast_hold *hold)
{
    (void)hold;
    seen.is_done = true;
}

static void on_freed(void *ctx)
{
    (void)ctx;
    seen.is_freed = true;
}

/* As open sockets do, it keeps the loop turning. */
static void idle(uv_idle_t *handle)
{
    (void)handle;
}

static void turn(struct fl_loop *loop)
{
    struct fl_conn *line;

    uv_run(fl_loop_uv(loop), UV_RUN_NOWAIT);
    while (seen.n_lines < LINES_MAX && (line = wires_answer()) != NULL)
        seen.lines[seen.n_lines++] = line;
    wires_settle();
}

/* The first byte of a piece says on which line it comes, and whether the lock is given back. */
static void hear(struct fl_fast *fast, struct fl_fast_hold *hold, const uint8_t *piece, size_t len)
{
    if (len == 0 || seen.n_lines == 0)
        return;
    wires_feed(seen.lines[(piece[0] & 0x7f) % seen.n_lines], piece + 1, len - 1);
    if (seen.is_held && piece[0] >= 0x80)
        fl_fast_release(fast, hold);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct fl_fast_handler handler = {.on_acquired = on_acquired,
                                                   .on_released = on_released,
                                                   .on_lost = on_lost,
                                                   .on_done = on_done};
    const struct fl_fast_config config = {.servers = size % 2 == 0 ? "a:1" : "main",
                                          .sentinels = size % 2 == 0 ? NULL : "s:1"};
    struct fl_fast_hold hold = {.name = "n",
                                .owner = "me",
                                .client = "c",
                                .request = 1,
                                .ttl_ms = 10000,
                                .wait_ms = 60000,
                                .timeout_ms = 5000,
                                .handler = &handler};
    struct fl_reader input = fl_reader_from(data, size);
    struct fl_loop *loop = fl_loop_new();
    struct fl_fast *fast;
    uv_idle_t busy;
    const uint8_t *piece;
    char why[256];
    size_t len;

    uv_idle_init(fl_loop_uv(loop), &busy);
    uv_idle_start(&busy, idle);
    seen.n_lines = 0;
    seen.is_held = seen.is_done = seen.is_freed = false;
    FL_REQUIRE(fl_fast_new(loop, &config, &fast, why) == FL_OK);
    FL_REQUIRE(fl_fast_acquire(fast, &hold) == FL_OK);
    turn(loop);
    while (!seen.is_done && fuzz_piece(&input, &piece, &len)) {
        hear(fast, &hold, piece, len);
        turn(loop);
    }
    fl_fast_free(fast, 0, on_freed, NULL);
    while (!seen.is_freed)
        turn(loop);
    FL_REQUIRE(seen.is_done);
    wires_cut();
    uv_close((uv_handle_t *)&busy, NULL);
    fl_loop_free(loop);
    return 0;
}

static void put(struct fl_buf *input, uint8_t line, const char *text)
{
    struct fl_buf piece = FL_BUF_INIT;

    fl_buf_put_u8(&piece, line);
    fl_buf_put(&piece, text, strlen(text));
    fuzz_put_piece(input, piece.data, piece.len);
    fl_buf_deinit(&piece);
}

#define GREET "*2\r\n$4\r\nrole\r\n$6\r\nmaster\r\n$11\r\nmaxmemory:0\r\n"

void fuzz_seeds(void)
{
    static const char *const answers[] = {
        "*2\r\n:1\r\n:7\r\n", "*6\r\n:2\r\n:900\r\n:7\r\n:5\r\n$1\r\no\r\n$1\r\nc\r\n",
        "*1\r\n:3\r\n", "-NOSCRIPT no\r\n", "-READONLY it is a replica\r\n"};

    for (size_t i = 0; i < FL_ARRAY_LEN(answers); i++) {
        struct fl_buf input = FL_BUF_INIT;

        put(&input, 0, GREET);
        put(&input, 0x80, answers[i]);
        put(&input, 0, "*2\r\n:1\r\n:7\r\n");
        put(&input, 1, "+PONG\r\n*3\r\n$7\r\nmessage\r\n$1\r\nn\r\n$1\r\n1\r\n");
        if (input.len % 2 != 0)
            fl_buf_put_u8(&input, 0);
        fuzz_seed_buf(&input);
    }
}
