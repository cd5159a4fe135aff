#include "../test.h"

#include "base/alloc.h"
#include "base/buf.h"
#include "base/line_queue.h"

#define LINE_BYTES 100

static size_t n_writes, longest_write;

static size_t count_write(struct fl_str lines)
{
    n_writes++;
    if (lines.len > longest_write)
        longest_write = lines.len;
    return lines.len;
}

static void write_1000_lines(struct fl_line_queue *queue, const struct fl_line_sink *sink)
{
    struct fl_buf lines = FL_BUF_INIT;

    for (unsigned i = 0; i < 1000; i++)
        fl_buf_printf(&lines, "%*u\n", LINE_BYTES - 1, i);
    n_writes = longest_write = 0;
    fl_line_queue_init(queue, sink);
    fl_line_queue_put(queue, fl_buf_str(&lines));
    fl_buf_deinit(&lines);
    assert_true(fl_line_queue_flush(queue));
}

TEST(a_write_has_as_many_whole_lines_as_its_sink_takes)
{
    static const struct {
        struct fl_line_sink sink;
        size_t n_writes, lines_each;
    } cases[] = {
        {{.write = count_write}, 25, 40},
        {{.write = count_write, .batch_bytes = 65536}, 2, 655},
        {{.write = count_write, .batch_bytes = LINE_BYTES - 1}, 1000, 1},
    };
    static struct fl_line_queue queues[FL_ARRAY_LEN(cases)];

    for (size_t i = 0; i < FL_ARRAY_LEN(cases); i++) {
        write_1000_lines(&queues[i], &cases[i].sink);
        assert_int_equal(n_writes, cases[i].n_writes);
        assert_int_equal(longest_write, cases[i].lines_each * LINE_BYTES);
    }
}
