/* Since when a name has had its home in this cluster. Before that, another cluster may have granted
 * it, so the history and the watches of this cluster know nothing about that time. */
#ifndef FL_NODE_TENURE_H
#define FL_NODE_TENURE_H

#include "core/machine.h"

/* Of older changes, only the time of the last one is kept: it then counts for all names. */
#define FL_TENURE_PERIODS_MAX 16

struct fl_tenure_start {
    uint64_t index; /* of the log; 0: the homes never changed */
    uint64_t clock_ms, log_ms;
};

struct fl_tenure {
    struct fl_tenure_period {
        struct fl_placement *table; /* owned */
        struct fl_tenure_start start;
    } periods[FL_TENURE_PERIODS_MAX]; /* newest first */
    unsigned n;
};

void fl_tenure_deinit(struct fl_tenure *tenure);
/* The machine has a new table. True: some names have another home now. */
bool fl_tenure_update(struct fl_tenure *tenure, const struct fl_machine *machine,
                      uint64_t clock_ms);
/* The last change of the home of the name, or of any name with this prefix. */
struct fl_tenure_start fl_tenure_start(const struct fl_tenure *tenure, struct fl_str name,
                                       bool is_prefix);

#endif
