/* One line of a node's record of holds. A node writes these lines to its file, and sends them to a
 * gateway that asks. Tabs separate the fields, and the last field is a checksum. */
#ifndef FL_PROTOCOL_LOSS_LINE_H
#define FL_PROTOCOL_LOSS_LINE_H

#include "base/arena.h"
#include "base/buf.h"
#include "base/str.h"

/* Why a lock was lost. If nodes record different causes for one loss, the cause that comes later in
 * this list wins. */
enum fl_loss_cause {
    FL_LOSS_UNKNOWN,
    FL_LOSS_OUTAGE,
    FL_LOSS_SILENT,
    FL_LOSS_CREDENTIAL,
    FL_LOSS_GAVE_UP,
    FL_LOSS_NO_PROGRESS,
    FL_LOSS_FORCE_RELEASE,
    FL_LOSS_SESSION_END,
    FL_LOSS_CAUSES,
};
extern const char *const fl_loss_cause_names[FL_LOSS_CAUSES];

/* The position in the log of the effect that a row describes: the entry's index, and the effect's
 * number within the entry. It is the same on all nodes, so it identifies and orders rows. */
struct fl_loss_place {
    uint64_t index, sub;
};
/* The highest number that a line may contain. As the index of an END line, it means that the node
 * is up to date. */
#define FL_LOSS_PRESENT ((uint64_t)INT64_MAX)

/* What happened. The numbers are part of saved paths. */
enum fl_record_outcome {
    FL_RECORD_LOST,
    FL_RECORD_RELEASED, /* any other end of a hold */
    FL_RECORD_LEASED,
    FL_RECORD_REFUSED,
    FL_RECORD_WAIT_FAILED,
    FL_RECORD_OUTCOMES,
};
extern const char *const fl_record_outcome_names[FL_RECORD_OUTCOMES];

/* The kinds of events for which the record says separately since when it is complete. */
enum fl_record_gap {
    FL_RECORD_GAP_LOSSES,
    FL_RECORD_GAP_RELEASES,
    FL_RECORD_GAP_REQUESTS,
    FL_RECORD_GAP_FLOOD, /* the events of any kind that were only counted */
    FL_RECORD_GAPS,
};

static inline enum fl_record_gap fl_record_gap_of(enum fl_record_outcome outcome)
{
    return outcome == FL_RECORD_LOST       ? FL_RECORD_GAP_LOSSES
           : outcome == FL_RECORD_RELEASED ? FL_RECORD_GAP_RELEASES
                                           : FL_RECORD_GAP_REQUESTS;
}

/* The keys from the root of the record's tree to a branch (node/record_tree.h). */
#define FL_RECORD_DEPTH_MAX 15
struct fl_record_path {
    size_t n;
    uint64_t keys[FL_RECORD_DEPTH_MAX];
};

/* What a branch of that tree has counted. All times are Unix times, and 0 means never. */
struct fl_record_counts {
    uint64_t missing_ms; /* The newest event that belongs here and has no row. */
    /* The same for an event that was not sorted by its key, so that it may belong to any child. */
    uint64_t unsorted_missing_ms;
    /* The newest event of a pattern that was only counted. For a source, the time until which an
     * earlier process may have counted events without saving them. */
    uint64_t flood_ms;
    uint64_t events, first_ms, last_ms;   /* All events of a source. */
    uint32_t hour, in_hour, in_last_hour; /* The events of a pattern, or the rows of an identity. */
};

enum fl_loss_line_kind {
    FL_LOSS_LINE_BEGIN, /* the node records all events after the entry `place.index` */
    FL_LOSS_LINE_LOST,  /* a loss, in the form of release 0.13.0 */
    FL_LOSS_LINE_END,   /* the node has recorded all events up to and including `place.index` */
    FL_LOSS_LINE_ROW,

    /* The next kinds appear only in a file (node/record_book.h). */
    FL_LOSS_LINE_COUNTS,
    /* The first line of a rewritten file. `place.index` is the time of the last imported line. */
    FL_LOSS_LINE_REWRITE,
    /* The span from `place.index` to `place.sub`, which applies if `token` lines precede it. */
    FL_LOSS_LINE_SPAN,

    /* The next kinds appear only in a node's answer. */
    /* Sessions may still expire because of an outage until this line's time, unless that is 0. */
    FL_LOSS_LINE_EXPIRING,
    /* The time of the newest missing event of the kind `place.index`, an enum fl_record_gap. */
    FL_LOSS_LINE_MISSING,
    FL_LOSS_LINE_SOURCE, /* a source's oldest row, and its counts */
};

struct fl_loss_line {
    enum fl_loss_line_kind kind;
    /* The checksums of this line and of the line before it. The second one reveals a gap. */
    uint32_t checksum, previous;
    struct fl_loss_place place;
    uint64_t at_unix_ms;

    /* The remaining fields are used in the lines that describe an event. The strings are borrowed.
     */
    enum fl_loss_cause cause;
    uint64_t token, ttl_ms;
    uint64_t outage_ms; /* the longest recent period in which this node saw no working leader */
    uint64_t stall_ms;  /* like `outage_ms`, but also counting the time that its log was stuck */
    uint64_t voters;    /* the cluster's number of voters, or 0 if this node was not a voter */
    bool is_after_restart, is_from_leader;
    struct fl_str name, client, identity, by, reason;

    /* A LOST line lacks the following fields. */
    enum fl_record_outcome outcome;
    uint8_t end, mode; /* an enum fl_cause and an enum fl_mode */
    bool may_be_longer;
    uint64_t for_ms;               /* how long the hold or the wait lasted */
    struct fl_str holder;          /* of a refusal: the client that held `token` */
    struct fl_str address, secret; /* a host and a secret's ID; empty if unknown */
    struct fl_str value;           /* read it with fl_loss_line_value() */
    struct fl_record_path path;    /* only in a file */
    struct fl_record_counts counts;
};

/* Appends the line, and sets its checksum. The checksum covers the cluster's ID, so the lines of
 * another cluster count as damaged. */
void fl_loss_line_put(struct fl_buf *out, uint64_t instance, struct fl_loss_line *line);
/* Parses the next intact line of `text`, and advances `text` past it. Damaged lines are skipped.
 * Returns false if no line is left. */
bool fl_loss_line_next(struct fl_str *text, uint64_t instance, struct fl_loss_line *ret_line);

/* Appends the fields of a row that follow its name. The record's tree stores them in this form. */
void fl_loss_line_put_details(struct fl_buf *out, const struct fl_loss_line *row);
/* Reads those fields into `row`. Returns false if they are damaged. */
bool fl_loss_line_parse_details(struct fl_str details, struct fl_loss_line *row);
/* Returns a copy of the value of a parsed row. */
char *fl_loss_line_value(struct fl_arena *arena, const struct fl_loss_line *row);

int fl_loss_place_compare(struct fl_loss_place a, struct fl_loss_place b);
/* Parses a page token, which is "INDEX.SUB", or empty for the first page. The page lists the rows
 * before that place. Returns false if the token is invalid. */
bool fl_loss_place_parse(const char *page_token, struct fl_loss_place *ret_place);

#endif
