/* A bounded queue of text lines, and a thread that writes them. A pipe, a terminal or a disk can
 * block forever, and code that renews or grants locks, or stops work, must not wait for it. Lines
 * that do not fit, or cannot be written, are dropped and counted. Any thread may call any function.
 *
 * A queue must have static storage, because its thread can hang until the process ends. */
#ifndef FL_BASE_LINE_QUEUE_H
#define FL_BASE_LINE_QUEUE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "base/str.h"

/* The capacity of a queue, about ten thousand lines. Pages that were never used take no memory. */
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
    /* Returns the number of bytes that the reader has not read yet. A flush takes any change as
     * progress, because a full pipe accepts no write until a slow reader has freed a whole page.
     * May be NULL. */
    size_t (*backlog)(void);
    /* The maximum size of one write, unless a single line is longer. 0 selects a size that suits a
     * pipe. */
    size_t batch_bytes;
};

struct fl_line_queue {
    const struct fl_line_sink *sink;
    pthread_mutex_t mutex; /* guards all changes; never held during a write */
    pthread_cond_t filled;
    bool keeps_thread;
    /* The last write stopped in the middle of a line. Only the writer thread uses this. */
    bool is_torn;
    uint64_t n_unreported; /* the number of dropped lines that have not been reported yet */
    size_t gap_at;         /* the offset in `text` at which the first unreported line was dropped */
    /* A flush reads these without the mutex, which a crashed thread may hold. */
    atomic_bool has_writer, is_pending;
    _Atomic uint64_t n_writes, n_dropped;
    /* The number of the write at which a flush gave up, counted from 1. It is 0 if no flush gave
     * up. */
    _Atomic uint64_t stalled_write;
    size_t len;
    char text[FL_LINE_QUEUE_BYTES];
};

/* Initialises an empty queue. A forked child calls this again, so that only its parent writes the
 * lines that were already queued. */
void fl_line_queue_init(struct fl_line_queue *queue, const struct fl_line_sink *sink);
/* Starts the writer thread now and keeps it running, so that the queue still works when the process
 * has run out of threads. Without this call, the thread runs only while lines are queued. Returns
 * FL_E_NOMEM if the thread cannot be started. */
int fl_line_queue_keep_thread(struct fl_line_queue *queue);
/* Adds a copy of `lines`, which must end with a newline, to the queue. Never waits for the sink. */
void fl_line_queue_put(struct fl_line_queue *queue, struct fl_str lines);
/* Waits until all lines are written, and returns true. It gives up and returns false after 2 s
 * without progress, or after a minute in total. It gives up at once if an earlier flush has given
 * up and nothing was written since. After fl_line_queue_keep_thread(), the total limit is 5 s, and
 * a signal handler may call this function. */
bool fl_line_queue_flush(struct fl_line_queue *queue);
uint64_t fl_line_queue_dropped(const struct fl_line_queue *queue);

#endif
