/* Finds the prefixes of a name in a sorted table, without a look at every row. */
#ifndef FL_BASE_PREFIX_SEARCH_H
#define FL_BASE_PREFIX_SEARCH_H

#include "base/str.h"

/* The search shortens `name` and `n_rows` as it continues. */
struct fl_prefix_search {
    struct fl_str name;
    const void *table; /* borrowed; in the order of fl_str_compare() */
    unsigned n_rows;
    struct fl_str (*prefix_at)(const void *table, unsigned row);
};

/* The longest prefix comes first. False: no more. */
bool fl_prefix_search_next(struct fl_prefix_search *search, unsigned *ret_row);

#endif
