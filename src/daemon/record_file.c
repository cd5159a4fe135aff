#include "daemon/record_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/background_task.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/line_queue.h"
#include "base/log.h"
#include "base/system.h"
#include "node/record.h"

/* A file gets this large only if its rewrites keep failing. Nothing more is written or read. */
#define FILE_BYTES_MAX (UINT64_C(256) << 20)
/* Rewrites normally keep a file below this size. */
#define NEARLY_FULL_BYTES (UINT64_C(160) << 20)
/* The maximum size of one write. Batches should be large, because each write reopens the file in
 * case somebody has deleted it. */
#define BATCH_BYTES (128 * 1024)
/* The size of one read. No file of release 0.13.0 is larger. */
#define PIECE_BYTES (1024 * 1024)
/* A file does not grow if the disk has less free space than this, plus twice the file's size. On a
 * full disk, the store frees a reserve for releases and expiries, and we must not use that up. */
#define FREE_BYTES_MIN (UINT64_C(64) << 20)
/* How long a stop waits for a file that hangs, and how long a query waits for one read. */
#define STOP_PATIENCE_US 800000
#define READ_PATIENCE_US 2000000
#define POLL_US          1000
/* Do not block if the file is a named pipe, and do not follow a symbolic link into another file. */
#define OPEN_FLAGS (O_NONBLOCK | O_NOFOLLOW)

/* The first three are loaded, in this order. */
enum file { RECORD, OLDER_LOSSES, NEWER_LOSSES, NEW_RECORD, FILES };
static const char *const file_names[FILES] = {"record", "lost-locks.old", "lost-locks",
                                              "record.new"};
static char paths[FILES][PATH_MAX];

/* --- Writing, on the queue's thread --- */

static struct fl_line_queue queue;
static atomic_bool has_dropped_lines;
static _Atomic uint64_t record_bytes; /* at the last write */
static bool is_rewriting;

static bool has_room(int file)
{
    struct statvfs disk;
    struct stat status;

    return fstat(file, &status) != 0 || fstatvfs(file, &disk) != 0 ||
           ((uint64_t)status.st_size < FILE_BYTES_MAX &&
            (disk.f_blocks == 0 || (uint64_t)disk.f_bavail * disk.f_frsize >=
                                       FREE_BYTES_MIN + 2 * (uint64_t)status.st_size));
}

/* Returns false and sets errno on failure. */
static bool append_to(enum file which, struct fl_str text, int flags)
{
    int file = open(paths[which], O_WRONLY | O_APPEND | O_CLOEXEC | OPEN_FLAGS | flags, 0600);
    int error = ENOSPC;
    bool is_written = false;
    struct stat status;

    if (file < 0)
        return false;
    if (has_room(file)) {
        is_written = fl_system_write_all(file, text.data, text.len) == text.len;
        error = errno;
    }
    if (which == RECORD && fstat(file, &status) == 0)
        record_bytes = (uint64_t)status.st_size;
    close(file);
    errno = error;
    return is_written;
}

static void warn_about(enum file which)
{
    fl_warn("daemon",
            "cannot write %s: %s. Locks are not affected, but after a restart this node's history "
            "will have a gap",
            paths[which], errno == ENOSPC ? "the disk is nearly full" : strerror(errno));
}

/* An earlier process or a failed write may have left half a line, which a newline ends. */
static void append_to_record(struct fl_str lines)
{
    static bool has_warned, ends_with_line;
    bool is_written = (ends_with_line || append_to(RECORD, FL_STR("\n"), O_CREAT)) &&
                      append_to(RECORD, lines, O_CREAT);

    if (!is_written && !has_warned)
        warn_about(RECORD);
    if (!is_written)
        has_dropped_lines = true;
    has_warned = !is_written;
    ends_with_line = is_written;
}

static void abandon_rewrite(void)
{
    if (is_rewriting)
        (void)unlink(paths[NEW_RECORD]);
    is_rewriting = false;
    has_dropped_lines = true;
}

static void append_to_new_record(struct fl_buf *lines)
{
    if (is_rewriting && lines->len != 0 && !append_to(NEW_RECORD, fl_buf_str(lines), 0)) {
        warn_about(NEW_RECORD);
        abandon_rewrite();
    }
    fl_buf_clear(lines);
}

static void begin_rewrite(void)
{
    (void)unlink(paths[NEW_RECORD]);
    is_rewriting = true;
    if (!append_to(NEW_RECORD, FL_STR(""), O_CREAT | O_EXCL))
        abandon_rewrite();
}

static void replace_record(void)
{
    if (!is_rewriting || rename(paths[NEW_RECORD], paths[RECORD]) != 0)
        abandon_rewrite();
    is_rewriting = false;
}

/* This line is only for people who read the file. A node detects the gap from the checksums. */
static void describe_gap(uint64_t n, char out[FL_LINE_GAP_BYTES])
{
    abandon_rewrite();
    snprintf(out, FL_LINE_GAP_BYTES, "%llu lines were dropped\n", (unsigned long long)n);
}

struct sorted_lines {
    struct fl_buf present, new;
};

static void write_sorted(struct sorted_lines *sorted)
{
    if (sorted->present.len != 0)
        append_to_record(fl_buf_str(&sorted->present));
    fl_buf_clear(&sorted->present);
    append_to_new_record(&sorted->new);
}

static void sort_line(struct sorted_lines *sorted, struct fl_str line)
{
    bool is_only_new = line.data[0] == FL_RECORD_ONLY_NEW;

    if (fl_str_equal(line, FL_STR(FL_RECORD_REPLACE))) {
        write_sorted(sorted);
        replace_record();
        return;
    }
    if (fl_str_has_prefix(line, FL_STR(FL_RECORD_REWRITE))) {
        write_sorted(sorted);
        begin_rewrite();
    }
    if (!is_only_new)
        fl_buf_put(&sorted->present, line.data, line.len);
    if (is_rewriting)
        fl_buf_put(&sorted->new, line.data + is_only_new, line.len - is_only_new);
}

/* Reports no failure to the queue, because a full file must not end the rewrite that shrinks it. */
static size_t write_lines(struct fl_str lines)
{
    struct sorted_lines sorted = {FL_BUF_INIT, FL_BUF_INIT};

    for (size_t start = 0, i = 0; i < lines.len; i++) {
        if (lines.data[i] == '\n') {
            sort_line(&sorted, (struct fl_str){lines.data + start, i + 1 - start});
            start = i + 1;
        }
    }
    write_sorted(&sorted);
    fl_buf_deinit(&sorted.present);
    fl_buf_deinit(&sorted.new);
    return lines.len;
}

/* --- Saving, on the node's thread --- */

static void save_lines(struct fl_str lines)
{
    fl_line_queue_put(&queue, lines);
}

static bool has_saved_all(void)
{
    return !queue.is_pending;
}

static bool has_failed(void)
{
    return atomic_exchange(&has_dropped_lines, false);
}

static void warn_of_slow_load(void)
{
    fl_warn("node", "loading the record takes too long: this node's earlier history is "
                    "incomplete until its next start");
}

static bool is_nearly_full(void)
{
    return record_bytes >= NEARLY_FULL_BYTES;
}

/* Waits briefly for the queued lines. fl_line_queue_flush() is not used, because it could wait for
 * several seconds. */
static void await_writes(void)
{
    uint64_t until_us = fl_monotonic_us() + STOP_PATIENCE_US;

    while (queue.is_pending && fl_monotonic_us() < until_us)
        usleep(POLL_US);
}

/* --- Reading --- */

/* One piece of a file. The task's thread fills in the fields from `is_read` on. */
struct reading {
    struct fl_background_task task;
    enum file file;
    uint64_t offset, started_us;
    bool is_delivered;
    atomic_bool is_read;
    bool has_more;
    int error; /* an errno, or 0 */
    size_t len;
    char text[PIECE_BYTES];
};

static struct reading *reading;

static void read_piece(struct fl_background_task *task)
{
    struct reading *piece = FL_CONTAINER_OF(task, struct reading, task);
    int file = open(paths[piece->file], O_RDONLY | O_CLOEXEC | OPEN_FLAGS);
    ssize_t len = file >= 0 ? pread(file, piece->text, PIECE_BYTES, (off_t)piece->offset) : -1;
    size_t whole = len > 0 ? (size_t)len : 0;

    /* A path that is missing, or is not a regular file, has no lines that could be lost. */
    if (len < 0 && errno != ENOENT && errno != ELOOP && errno != ESPIPE && errno != EISDIR)
        piece->error = errno;
    while (whole != 0 && piece->text[whole - 1] != '\n')
        whole--;
    piece->has_more = len == PIECE_BYTES && piece->offset < FILE_BYTES_MAX;
    piece->len = whole == 0 && piece->has_more ? PIECE_BYTES : whole;
    if (file >= 0)
        close(file);
    piece->is_read = true;
}

static void free_reading(struct fl_background_task *task)
{
    free(FL_CONTAINER_OF(task, struct reading, task));
}

static void end_reading(void)
{
    if (reading != NULL)
        fl_background_task_abandon(&reading->task);
    reading = NULL;
}

static void start_reading(enum file file, uint64_t offset)
{
    end_reading();
    if (file == NEW_RECORD)
        return;
    reading = fl_xcalloc(1, sizeof *reading);
    reading->task.work = read_piece;
    reading->task.free = free_reading;
    reading->file = file;
    reading->offset = offset;
    reading->started_us = fl_monotonic_us();
    (void)fl_background_task_start(&reading->task); /* a failure looks like a read that hangs */
}

static enum fl_record_piece give_up_reading(void)
{
    bool is_record = reading->file == RECORD;

    end_reading();
    return is_record ? FL_RECORD_PIECE_FAILED : FL_RECORD_PIECE_END;
}

static enum fl_record_piece read_next(struct fl_str *ret_text)
{
    if (reading != NULL && reading->is_delivered)
        start_reading(reading->file + !reading->has_more,
                      reading->has_more ? reading->offset + reading->len : 0);
    if (reading == NULL)
        return FL_RECORD_PIECE_END;
    if (reading->is_read) {
        if (reading->error != 0) {
            fl_warn("daemon",
                    "cannot read %s: %s. This node's earlier history is incomplete until its next "
                    "start",
                    paths[reading->file], strerror(reading->error));
            return give_up_reading();
        }
        reading->is_delivered = true;
        *ret_text = (struct fl_str){reading->text, reading->len};
        return reading->file == RECORD ? FL_RECORD_PIECE_SAVED : FL_RECORD_PIECE_OLD;
    }
    if (fl_monotonic_us() < reading->started_us + READ_PATIENCE_US)
        return FL_RECORD_PIECE_PENDING;
    fl_warn("daemon", "cannot read %s in time: continuing without this node's earlier history",
            paths[reading->file]);
    return give_up_reading();
}

void fl_record_file_attach(const char *directory, struct fl_node *node)
{
    static const struct fl_line_sink sink = {
        .write = write_lines, .describe_gap = describe_gap, .batch_bytes = BATCH_BYTES};
    static const struct fl_record_file file = {read_next,  save_lines,     has_saved_all,
                                               has_failed, is_nearly_full, warn_of_slow_load};

    for (enum file i = 0; i < FILES; i++)
        snprintf(paths[i], sizeof paths[i], "%s/%s", directory, file_names[i]);
    fl_line_queue_init(&queue, &sink);
    (void)fl_line_queue_keep_thread(&queue); /* without it, each line starts a thread */
    start_reading(RECORD, 0);
    fl_node_keep_record(node, &file);
    (void)atexit(await_writes);
}
