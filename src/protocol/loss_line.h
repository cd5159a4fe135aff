/* One line of a node's record of lost locks. A node writes these lines to its files, and sends them
 * to a gateway that asks for the list. Tabs separate the fields, and the last is a checksum. */
#ifndef FL_PROTOCOL_LOSS_LINE_H
#define FL_PROTOCOL_LOSS_LINE_H

#include "base/buf.h"
#include "base/str.h"

/* If nodes record different causes for a loss, the later one in this list counts. */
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

/* The effect that ended a hold. It is the same on all nodes, so it identifies and orders losses. */
struct fl_loss_place {
    uint64_t index, sub;
};
/* The highest number in a line. As the index of an END, it means that the node is up to date. */
#define FL_LOSS_PRESENT ((uint64_t)INT64_MAX)

/* A session that ends gets lines for at most this many locks. More would push the losses of all
 * other clients out of the book. The manual and the CLI name this number. */
#define FL_LOSS_SESSION_LINES_MAX 2000

enum fl_loss_line_kind {
    FL_LOSS_LINE_BEGIN, /* the node records all losses after the entry `place.index` */
    FL_LOSS_LINE_LOST,
    FL_LOSS_LINE_END, /* it has done so up to and including the entry `place.index` */
    /* Remarks in an answer, never in a file. A gateway of release 0.10.0 skips them. */
    FL_LOSS_LINE_OMITTED,  /* the last entry and time at which a session reached its limit */
    FL_LOSS_LINE_EXPIRING, /* until this time, sessions may expire because of an outage; 0: none */
};

struct fl_loss_line {
    enum fl_loss_line_kind kind;
    uint32_t checksum, previous; /* of this line and the one before it, which reveals a gap */
    struct fl_loss_place place;
    uint64_t at_unix_ms;

    /* Only for LOST. The strings are borrowed. */
    enum fl_loss_cause cause;
    uint64_t token, ttl_ms;
    uint64_t outage_ms; /* the longest recent time in which this node saw no working leader */
    uint64_t stall_ms;  /* the same, but including the times in which its log was stuck */
    uint64_t voters;    /* of the cluster; 0: this node was not one of them */
    bool is_after_restart, is_from_leader;
    struct fl_str name, client, identity, by, reason;
};

/* Appends the line, and sets its checksum. The checksum covers the cluster's ID, so the lines of
 * another cluster count as damaged. */
void fl_loss_line_put(struct fl_buf *out, uint64_t instance, struct fl_loss_line *line);
/* Takes the next intact line from `text`, and skips damaged ones. False: none is left. */
bool fl_loss_line_next(struct fl_str *text, uint64_t instance, struct fl_loss_line *ret_line);

int fl_loss_place_compare(struct fl_loss_place a, struct fl_loss_place b);
/* A page token is "INDEX.SUB", and the page has the losses before that place. It is empty for the
 * first page. */
bool fl_loss_place_parse(const char *page_token, struct fl_loss_place *ret_place);

#endif
