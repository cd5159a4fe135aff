/* The book is a node's record: the tree of rows, the parts of the log that it covers, and the lines
 * that restore both after a restart. It does no I/O.
 *
 * A node misses events while it is down, and its file can lose any line. So the book keeps spans of
 * log entries for which it has counted every event. A BEGIN line opens a span, and each line that
 * directly follows extends it. Suppose that node 1 stops at entry 70 and returns at entry 90, and
 * node 2 stops at entry 100. Their spans overlap, so a gateway knows, without any clock, that the
 * combined list has no gap. A crash leaves no END line, so in that case the span ends before the
 * last row that reached the file.
 *
 * The file grows with each row, so the book rewrites it from memory, a piece at a time. Meanwhile,
 * new lines go to both the old file and the new one. The new file has the spans at its end. They
 * apply only if no line before them is missing. */
#ifndef FL_NODE_RECORD_BOOK_H
#define FL_NODE_RECORD_BOOK_H

#include "node/record_tree.h"

/* The maximum number of spans in the book. Each start of the node can add a span. Beyond the limit,
 * the oldest spans are dropped. */
#define FL_LOSS_SPANS_MAX 64

/* In `unsaved`, a line with this first byte belongs only to the new file. A REWRITE line begins
 * that file, and the line FL_RECORD_REPLACE says that it is complete. */
#define FL_RECORD_ONLY_NEW '+'
#define FL_RECORD_REWRITE  "+rewrite\t"
#define FL_RECORD_REPLACE  "=\n"

struct fl_loss_span {
    uint64_t after, until; /* The span covers the log entries with after < index <= until. */
    uint64_t since_unix_ms;
};

struct fl_record_book {
    struct fl_record_tree tree;
    struct fl_loss_span spans[FL_LOSS_SPANS_MAX];
    size_t n_spans;
    struct fl_buf unsaved; /* The lines for the file. The caller saves and clears them. */
    /* Set this if the file lacks lines. A rewrite then begins, but not right after another. */
    bool is_file_damaged;

    uint32_t checksum; /* of the last line that extended the spans */
    bool is_span_open; /* No line is missing since the last span began. */
    uint64_t n_lines;  /* The lines that were loaded, or written to the new file. */
    /* The size of the file now and after its last rewrite, and the time of that rewrite. */
    uint64_t file_bytes, rewritten_bytes, rewritten_unix_ms;
    uint64_t imported_unix_ms;  /* The time of the last line from 0.13.0 that the file has. */
    uint64_t importing_unix_ms; /* The same for the book. */
    /* What the file's first line claims for `imported_unix_ms`. It applies only with the spans. */
    uint64_t claimed_import_unix_ms;
    bool is_rewriting;
    struct fl_record_walk rewrite;
    struct fl_buf details; /* scratch */
};

void fl_record_book_init(struct fl_record_book *book, size_t bytes_max, uint64_t seed);
void fl_record_book_deinit(struct fl_record_book *book);
/* Adds a BEGIN line, an END line, or the ROW line of an event. */
void fl_record_book_write(struct fl_record_book *book, uint64_t instance,
                          struct fl_loss_line *line);

/* Adds the next lines of the saved file. `text` may contain anything: damaged lines are skipped. */
void fl_record_book_load(struct fl_record_book *book, uint64_t instance, struct fl_str text,
                         uint64_t now_unix_ms);
/* Adds the next lines of 0.13.0's list of lost locks, except those that an earlier process has
 * imported. Call this after loading the file. */
void fl_record_book_import(struct fl_record_book *book, uint64_t instance, struct fl_str text);
/* Begins or continues a rewrite, if one is due. It also drops the rows that are too old. */
void fl_record_book_rewrite(struct fl_record_book *book, uint64_t instance, uint64_t now_unix_ms);

/* Writes the book's spans to `out`, as one BEGIN line and one END line each. The last span is
 * extended to the index `open_until` if it ends earlier. Each is cut by fl_loss_span_after(). */
void fl_record_book_put_spans(const struct fl_record_book *book, uint64_t instance,
                              uint64_t open_until, uint64_t missing_unix_ms, struct fl_buf *out);

/* Returns the part of a span that follows a missing event. That event's log index is unknown, so
 * the result begins at the span's last entry, and only its time reaches further back. */
static inline struct fl_loss_span fl_loss_span_after(struct fl_loss_span span,
                                                     uint64_t missing_unix_ms)
{
    if (missing_unix_ms == 0 || missing_unix_ms + 1 < span.since_unix_ms)
        return span;
    return (struct fl_loss_span){span.until, span.until, missing_unix_ms + 1};
}

#endif
