/* One line of a node's record of lost locks. A node writes these lines to its files, and sends them
 * to a gateway that asks for the list. Tabs separate the fields, and the last field is a
 * checksum. */
#ifndef FL_PROTOCOL_LOSS_LINE_H
#define FL_PROTOCOL_LOSS_LINE_H

#include "base/buf.h"
#include "base/str.h"

/* Why a lock was lost. If nodes record different causes for one loss, the cause that comes later in
 * this list wins. */
enum fl_loss_cause {
    FL_LOSS_UNKNOWN,
    FL_LOSS_OUTAGE,
    FL_LOSS_SILENT,
    FL_LOSS_GAVE_UP,
    FL_LOSS_NO_PROGRESS,
    FL_LOSS_FORCE_RELEASE,
    FL_LOSS_SESSION_END,
    FL_LOSS_CAUSES,
};
extern const char *const fl_loss_cause_names[FL_LOSS_CAUSES];

/* The position in the log of the effect that ended a hold: the entry's index, and the effect's
 * number within the entry. It is the same on all nodes, so it identifies and orders losses. */
struct fl_loss_place {
    uint64_t index, sub;
};
/* The highest number that a line may contain. As the index of an END line, it means that the node
 * is up to date. */
#define FL_LOSS_PRESENT ((uint64_t)INT64_MAX)

/* When a session ends, at most this many of its locks are recorded. More would push the losses of
 * all other clients out of the record. The manual and the CLI mention this number. */
#define FL_LOSS_SESSION_LINES_MAX 2000

enum fl_loss_line_kind {
    FL_LOSS_LINE_BEGIN, /* the node records all losses after the entry `place.index` */
    FL_LOSS_LINE_LOST,
    FL_LOSS_LINE_END, /* the node has recorded all losses up to and including `place.index` */
    /* The next two kinds appear only in a node's answer, and never in a file. */
    /* The last entry and time at which a session lost more locks than FL_LOSS_SESSION_LINES_MAX. */
    FL_LOSS_LINE_OMITTED,
    /* Sessions may still expire because of an outage until this line's time, unless that is 0. */
    FL_LOSS_LINE_EXPIRING,
};

struct fl_loss_line {
    enum fl_loss_line_kind kind;
    /* The checksums of this line and of the line before it. The second one reveals a gap. */
    uint32_t checksum, previous;
    struct fl_loss_place place;
    uint64_t at_unix_ms;

    /* The remaining fields are used only in LOST lines. The strings are borrowed. */
    enum fl_loss_cause cause;
    uint64_t token, ttl_ms;
    uint64_t outage_ms; /* the longest recent period in which this node saw no working leader */
    uint64_t stall_ms;  /* like `outage_ms`, but also counting the time that its log was stuck */
    uint64_t voters;    /* the cluster's number of voters, or 0 if this node was not a voter */
    bool is_after_restart, is_from_leader;
    struct fl_str name, client, identity, by, reason;
};

/* Appends the line, and sets its checksum. The checksum covers the cluster's ID, so the lines of
 * another cluster count as damaged. */
void fl_loss_line_put(struct fl_buf *out, uint64_t instance, struct fl_loss_line *line);
/* Parses the next intact line of `text`, and advances `text` past it. Damaged lines are skipped.
 * Returns false if no line is left. */
bool fl_loss_line_next(struct fl_str *text, uint64_t instance, struct fl_loss_line *ret_line);

int fl_loss_place_compare(struct fl_loss_place a, struct fl_loss_place b);
/* Parses a page token, which is "INDEX.SUB", or empty for the first page. The page lists the losses
 * before that place. Returns false if the token is invalid. */
bool fl_loss_place_parse(const char *page_token, struct fl_loss_place *ret_place);

#endif
