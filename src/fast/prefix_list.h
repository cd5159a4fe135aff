/* A list of prefixes, "invoice/,payout/", with an index for fast matching. */
#ifndef FL_FAST_PREFIX_LIST_H
#define FL_FAST_PREFIX_LIST_H

#include "base/str.h"

struct fl_prefix_list {
    const char *text;
    unsigned n;
    struct fl_str sorted[]; /* parts of `text` */
};

/* Copies `text`. One allocation: use free(). NULL: out of memory. */
struct fl_prefix_list *fl_prefix_list_new(const char *text);
/* The same for a list that matches every name. */
struct fl_prefix_list *fl_prefix_list_of_all(void);
bool fl_prefix_list_matches(const struct fl_prefix_list *list, struct fl_str name);

#endif
