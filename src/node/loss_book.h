/* A node's record of lost locks in memory, and the parts of the log for which it is complete.
 *
 * A node misses losses while it is down, and its files can lose any line. So the book keeps spans
 * of log entries: a BEGIN line opens one, and each line that directly follows extends it. If node 1
 * stops at entry 70 and returns at 90, and node 2 stops at 100, their spans overlap, and a gateway
 * knows without any clock that the list has no gap. A crash leaves no END line, so the span ends
 * before the last loss that reached the file.
 *
 * A node that omits losses also writes BEGIN lines, so that no span covers their entries. The first
 * of them repeats the entry and the time of the loss before it, unlike the BEGIN of a restart. */
#ifndef FL_NODE_LOSS_BOOK_H
#define FL_NODE_LOSS_BOOK_H

#include "base/list.h"
#include "protocol/loss_line.h"

/* About 10,000 losses. The oldest are dropped. */
#define FL_LOSS_BOOK_BYTES_MAX (2u << 20)
/* Each start of the node can add one. The oldest are dropped. */
#define FL_LOSS_SPANS_MAX 64

struct fl_loss_span {
    uint64_t after, until; /* indexes: it has the entries above `after`, up to `until` */
    uint64_t since_unix_ms;
};

struct fl_booked_loss {
    struct fl_list in_book;
    struct fl_loss_place place;
    uint64_t at_unix_ms;
    uint16_t name_len, line_len;
    char text[]; /* the name, then the line */
};

struct fl_loss_book {
    struct fl_list losses; /* oldest first */
    size_t bytes;
    uint64_t dropped_index, dropped_unix_ms; /* of the last loss that was dropped */
    uint64_t omitted_index, omitted_unix_ms; /* of the last omission's start; 0: none */
    struct fl_loss_span spans[FL_LOSS_SPANS_MAX];
    size_t n_spans;
    uint32_t checksum; /* of the last line */
    struct fl_buf line;
};

void fl_loss_book_init(struct fl_loss_book *book);
void fl_loss_book_deinit(struct fl_loss_book *book);
/* Adds the intact lines of a file, which may contain anything. */
void fl_loss_book_load(struct fl_loss_book *book, uint64_t instance, struct fl_str text);
/* Adds a new line. Returns its text, which is borrowed until the next call. */
struct fl_str fl_loss_book_write(struct fl_loss_book *book, uint64_t instance,
                                 struct fl_loss_line *line);
/* Appends a BEGIN and an END line for each span, and an OMITTED line if there was an omission. The
 * last span reaches at least `open_until`. */
void fl_loss_book_put_spans(const struct fl_loss_book *book, uint64_t instance, uint64_t open_until,
                            struct fl_buf *out);

#endif
