/* Since when a name has had its home in this cluster. Before that, another cluster may have granted
 * it, so the history and the watches of this cluster know nothing about that time.
 *
 * Memory is limited, so an answer may be later than the truth. It is never earlier. */
#ifndef FL_NODE_TENURE_H
#define FL_NODE_TENURE_H

#include "placement/placement.h"

/* The last tables, which tell which names of a prefix that is split by hash have kept their home.
 */
#define FL_TENURE_PERIODS_MAX 16
/* For prefixes, and again for exact names: room for all lines of a usual table, in less than 5 MiB
 * each. Beyond that, the change of an old line counts for the next shorter prefix. */
#define FL_TENURE_MARKS_MAX 8192

struct fl_tenure_start {
    uint64_t index; /* of the log; 0: the homes never changed */
    uint64_t clock_ms, log_ms;
};

struct fl_tenure_marks {
    struct fl_tenure_mark *items; /* owned; sorted by text */
    size_t n;
};

/* All 0: there is no table yet. */
struct fl_tenure {
    struct fl_tenure_marks prefixes, names;
    struct fl_tenure_start unmarked; /* of the names that no mark covers */
    struct fl_tenure_period {
        struct fl_placement *table; /* owned */
        struct fl_tenure_start start;
    } periods[FL_TENURE_PERIODS_MAX]; /* newest first */
    unsigned n_periods;
};

void fl_tenure_deinit(struct fl_tenure *tenure);
/* This valid table applies from `now` on. True: some names have another home now. */
bool fl_tenure_update(struct fl_tenure *tenure, struct fl_str table_text,
                      struct fl_tenure_start now);
/* The last change of the home of the name, or of any name with this prefix. */
struct fl_tenure_start fl_tenure_start(const struct fl_tenure *tenure, struct fl_str name,
                                       bool is_prefix);

#endif
