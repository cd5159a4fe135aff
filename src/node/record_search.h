/* Finds one page of rows in the record's tree. A search runs in slices, between which the tree may
 * change, so it copies what it finds. It does no I/O. */
#ifndef FL_NODE_RECORD_SEARCH_H
#define FL_NODE_RECORD_SEARCH_H

#include "node/record_tree.h"

struct fl_record_search {
    /* The caller fills in this group of fields, and zeroes all others. The strings are borrowed. */
    struct fl_record_filter filter;
    struct fl_loss_place before; /* The search finds the `max` newest rows before this place. */
    uint64_t since_unix_ms;
    size_t max;
    bool (*accepts)(void *ctx, const struct fl_loss_line *row);
    void *ctx;

    struct fl_record_walk walk; /* `walk.at` is NULL once the search has ended. */
    struct fl_found_row **found;
    size_t n_found;
    struct fl_loss_place after; /* Enough newer rows have been found. */
    size_t work;
};

void fl_record_search_init(struct fl_record_search *search, struct fl_record_tree *tree);
void fl_record_search_deinit(struct fl_record_search *search);
/* Whether a row with this place could still get onto the page. */
bool fl_record_search_wants(const struct fl_record_search *search, struct fl_loss_place place);
/* Adds a row from outside the tree. The tree's row wins if both have the same place. */
void fl_record_search_offer(struct fl_record_search *search, const struct fl_loss_line *row);
/* Continues for about `work_max` steps, and returns how many it took. */
size_t fl_record_search_run(struct fl_record_search *search, size_t work_max);
/* Returns a row of an ended search, newest first. With `only_sources`, it is a SOURCE line, whose
 * place is a number that all nodes give to that source. */
struct fl_loss_line fl_record_search_row(const struct fl_record_search *search, size_t i);

/* Returns a row of the tree as a line that borrows its strings. */
struct fl_loss_line fl_record_row_line(const struct fl_record_row *row);

#endif
