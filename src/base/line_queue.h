/* A bounded queue of text lines, and a thread that writes them. A pipe, a terminal or a disk can
 * block for good, and code that renews, stops or grants must not wait for that. Lines that do not
 * fit, or cannot be written, are dropped and counted. Any thread may call any function.
 *
 * A queue must have static storage, because its thread can hang until the process ends. */
#ifndef FL_BASE_LINE_QUEUE_H
#define FL_BASE_LINE_QUEUE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/str.h"

/* About ten thousand lines. Pages that were never used take no memory. */
#define FL_LINE_QUEUE_BYTES (1024u * 1024)
#define FL_LINE_GAP_BYTES   256

/* Formats the line that stands in for `n` dropped lines, with its newline. */
typedef void fl_line_gap_fn(uint64_t n, char out[FL_LINE_GAP_BYTES]);

struct fl_line_sink {
    /* Returns the number of bytes written, which is less than `lines.len` only after a failure. */
    size_t (*write)(struct fl_str lines);
    fl_line_gap_fn *describe_gap;
    /* Whether a write would succeed at once. If no thread can be started, a flush writes the lines
     * itself while this is true. May be NULL. */
    bool (*is_ready)(void);
    /* Changes while a slow reader works: a full pipe accepts no write until a whole page is free.
     * May be NULL. */
    size_t (*backlog)(void);
    /* The most that one write takes, unless a single line is longer. 0: what suits a pipe. */
    size_t batch_bytes;
};

struct fl_line_queue {
    const struct fl_line_sink *sink;
    pthread_mutex_t mutex; /* guards all changes; never held during a write */
    pthread_cond_t filled;
    bool keeps_thread;
    bool is_torn;          /* the last write ended within a line; only the writer uses this */
    uint64_t n_unreported; /* dropped lines that no line has reported yet */
    size_t gap_at;         /* where in `text` the first of them belongs */
    /* A flush reads these without the mutex, which a crashed thread may hold. */
    atomic_bool has_writer, is_pending;
    _Atomic uint64_t n_writes, n_dropped;
    _Atomic uint64_t stalled_write; /* the number of the write on which a flush gave up, from 1 */
    size_t len;
    char text[FL_LINE_QUEUE_BYTES];
};

/* A forked child calls this again, which leaves the queued lines to its parent. */
void fl_line_queue_init(struct fl_line_queue *queue, const struct fl_line_sink *sink);
/* Starts the thread now and keeps it, so that the queue still works when the process has run out
 * of threads. Otherwise the thread runs only while lines are queued. FL_E_NOMEM. */
int fl_line_queue_keep_thread(struct fl_line_queue *queue);
/* Copies `lines`, which end with a newline. Never waits for the sink. */
void fl_line_queue_put(struct fl_line_queue *queue, struct fl_str lines);
/* Waits until all lines are written. Returns false after 2 s without progress, after a minute in
 * all, or at once if nothing was written since a flush gave up. If the queue keeps its thread, the
 * limit is 5 s in all, and a signal handler may call this. */
bool fl_line_queue_flush(struct fl_line_queue *queue);
uint64_t fl_line_queue_dropped(const struct fl_line_queue *queue);

#endif
