/* The record of holds. Every node makes a row from the log when a hold ends, a lease is granted, an
 * acquire is refused or a wait fails. A gateway merges the nodes' rows (gateway/record_list.h). The
 * record is only a report: no code that grants or releases locks reads it or waits for it. */
#ifndef FL_NODE_RECORD_H
#define FL_NODE_RECORD_H

#include "node/node.h"
#include "node/record_book.h"
#include "node/record_search.h"

enum fl_record_piece {
    FL_RECORD_PIECE_PENDING, /* The disk has not answered yet. */
    FL_RECORD_PIECE_SAVED,   /* Whole lines of the record's file. */
    FL_RECORD_PIECE_OLD,     /* Whole lines of 0.13.0's list of lost locks. These come last. */
    FL_RECORD_PIECE_FAILED,  /* The rest of the record's file cannot be read. Nothing follows. */
    FL_RECORD_PIECE_END,
};

/* The record's file. None of these functions may wait for the disk. */
struct fl_record_file {
    /* Returns the next piece of what earlier processes saved. It is valid until the next call. */
    enum fl_record_piece (*read)(struct fl_str *ret_text);
    /* Saves lines, as record_book.h describes them. */
    void (*save)(struct fl_str lines);
    bool (*has_saved_all)(void);
    /* Whether a line was dropped since the last call. */
    bool (*has_failed)(void);
    /* Whether the file will soon take no more lines, unless it is rewritten. */
    bool (*is_nearly_full)(void);
    /* Tells the operator that loading has ended early, because too many lines waited for it. */
    void (*warn_of_slow_load)(void);
};

struct fl_record {
    struct fl_record_book book;
    const struct fl_record_file *file; /* NULL: the record is only in memory */
    /* Whether the node records events. It does not while it replays old entries, because it does
     * not know when they happened, or whether a client gave its lock up. */
    bool is_recording;
    uint64_t missed_index; /* The last log entry that may contain an unrecorded event. */
    uint64_t stamped_index, stamp_unix_ms; /* All events of one log entry get the same time. */

    /* The file is loaded in time slices, while the node already grants locks. New lines wait in
     * `deferred` meanwhile, and queries wait too. */
    bool is_loading;
    /* Loading has ended early. A rewrite would drop the lines that the next start can still read.
     */
    bool has_unread_lines;
    enum fl_record_piece piece;
    struct fl_str unloaded; /* The rest of that piece. */
    struct fl_buf deferred;
    size_t deferred_at; /* The offset of the first deferred line that the book lacks. */

    struct fl_list queries;
    size_t n_queries;
};

/* Makes the node load its record from the file, and save it there. Call this before the node
 * applies its first entry. It needs wall_ms() in fl_node_ops. */
void fl_node_keep_record(struct fl_node *node, const struct fl_record_file *file);

/* --- For the other files of the node --- */

struct link;

void fl_node__record_init(struct fl_node *node);
void fl_node__record_deinit(struct fl_node *node);
/* Starts recording, unless the node already does. */
void fl_node__record_resume(struct fl_node *node);
/* Notes that the node misses the events up to entry `index`, and stops recording. */
void fl_node__record_skip(struct fl_node *node, uint64_t index);
/* Saves new lines, and continues a rewrite of the file. */
void fl_node__record_tick(struct fl_node *node);
/* Continues loading, or else the queries, within the time slice. */
void fl_node__record_serve(struct fl_node *node);
bool fl_node__record_has_work(const struct fl_node *node);

/* These three need `is_recording`. The last combines the other two. */
struct fl_loss_line fl_node__record_row(struct fl_node *node, const struct fl_effect *effect,
                                        enum fl_record_outcome outcome);
void fl_node__record_add(struct fl_node *node, struct fl_loss_line *line);
void fl_node__record_event(struct fl_node *node, const struct fl_effect *effect,
                           enum fl_record_outcome outcome);
/* Records the effect if it grants a lease, refuses an acquire or ends a wait. */
void fl_node__record_request(struct fl_node *node, const struct fl_effect *effect);

/* The time of day, or 0 on a node that has no such clock. */
uint64_t fl_node__record_now(const struct fl_node *node);
/* The time before which rows are too old to be listed. */
uint64_t fl_node__record_oldest_ms(const struct fl_node *node);
/* Returns the time since which this node alone has all rows, given the newest missing one. */
uint64_t fl_node__record_complete_since(const struct fl_node *node, uint64_t missing_unix_ms);

/* record_queries.c */
void fl_node__record_serve_queries(struct fl_node *node);
/* Drops the queries of a link, or all of them if `link` is NULL. */
void fl_node__record_end_queries(struct fl_node *node, const struct link *link);

#endif
