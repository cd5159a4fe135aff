#include "node/record_search.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/hash.h"

/* Parsing and copying a row takes as long as this many steps of a walk. */
#define WORK_PER_ROW 10

struct fl_found_row {
    struct fl_loss_line line; /* Its strings point into `text`. */
    bool is_from_tree;
    char text[];
};

struct fl_loss_line fl_record_row_line(const struct fl_record_row *row)
{
    struct fl_loss_line line = {.kind = FL_LOSS_LINE_ROW,
                                .place = {row->index, row->sub},
                                .at_unix_ms = row->at_unix_ms,
                                .name = {row->text, row->name_len}};

    (void)fl_loss_line_parse_details((struct fl_str){row->text + row->name_len, row->details_len},
                                     &line);
    return line;
}

void fl_record_search_init(struct fl_record_search *search, struct fl_record_tree *tree)
{
    search->found = fl_xcalloc(2 * search->max, sizeof *search->found);
    fl_record_walk_init(&search->walk, tree, &search->filter);
}

void fl_record_search_deinit(struct fl_record_search *search)
{
    while (search->n_found != 0)
        free(search->found[--search->n_found]);
    free(search->found);
    fl_record_walk_deinit(&search->walk);
}

static int newest_found_first(const void *left, const void *right)
{
    const struct fl_found_row *const *a = left, *const *b = right;
    int order = fl_loss_place_compare((*b)->line.place, (*a)->line.place);

    return order != 0 ? order : (*b)->is_from_tree - (*a)->is_from_tree;
}

/* Keeps the newest `max` rows. An event can be found twice: under its pattern and its source. */
static void cut_to_page(struct fl_record_search *search)
{
    struct fl_found_row **found = search->found;
    size_t n = 0;

    qsort(found, search->n_found, sizeof *found, newest_found_first);
    for (size_t i = 0; i < search->n_found; i++) {
        if (n < search->max &&
            (n == 0 || fl_loss_place_compare(found[i]->line.place, found[n - 1]->line.place) != 0))
            found[n++] = found[i];
        else
            free(found[i]);
    }
    search->n_found = n;
    if (n == search->max)
        search->after = found[n - 1]->line.place;
}

bool fl_record_search_wants(const struct fl_record_search *search, struct fl_loss_place place)
{
    return fl_loss_place_compare(place, search->before) < 0 &&
           fl_loss_place_compare(place, search->after) >= 0;
}

static void add_found(struct fl_record_search *search, const struct fl_loss_line *row,
                      bool is_from_tree)
{
    struct fl_buf details = FL_BUF_INIT;
    struct fl_found_row *found;

    search->work += WORK_PER_ROW;
    if ((search->filter.identity.len != 0 &&
         !fl_str_equal(row->identity, search->filter.identity)) ||
        !search->accepts(search->ctx, row))
        return;
    fl_loss_line_put_details(&details, row);
    found = fl_xalloc(sizeof *found + row->name.len + details.len);
    *found = (struct fl_found_row){*row, is_from_tree};
    found->line.name.data = memcpy(found->text, row->name.data, row->name.len);
    memcpy(found->text + row->name.len, details.data, details.len);
    (void)fl_loss_line_parse_details((struct fl_str){found->text + row->name.len, details.len},
                                     &found->line);
    fl_buf_deinit(&details);
    search->found[search->n_found++] = found;
    if (search->n_found == 2 * search->max)
        cut_to_page(search);
}

void fl_record_search_offer(struct fl_record_search *search, const struct fl_loss_line *row)
{
    if (row->at_unix_ms >= search->since_unix_ms)
        add_found(search, row, false);
}

static void visit_row(struct fl_record_search *search, const struct fl_record_row *row)
{
    struct fl_loss_place place = {row->index, row->sub};
    struct fl_str name = {row->text, row->name_len}, wanted = search->filter.name;

    if (row->at_unix_ms < search->since_unix_ms ||
        fl_loss_place_compare(place, search->after) < 0) {
        fl_record_walk_skip_rows(&search->walk);
    } else if (fl_record_search_wants(search, place) &&
               (search->filter.is_prefix ? fl_str_has_prefix(name, wanted)
                                         : fl_str_equal(name, wanted))) {
        struct fl_loss_line line = fl_record_row_line(row);

        add_found(search, &line, true);
    }
}

/* Nodes can have different first rows of a source, so its path orders the pages. */
static void visit_source(struct fl_record_search *search, const struct fl_record_branch *leaf)
{
    struct fl_record_path path = fl_record_path_of(leaf);
    struct fl_loss_place place = {};
    struct fl_loss_line line;

    fl_record_walk_skip_rows(&search->walk);
    for (size_t i = 0; i < path.n; i++)
        place.index = fl_hash_mix64(place.index ^ path.keys[i]) >> 2;
    if (leaf->counts.last_ms < search->since_unix_ms || !fl_record_search_wants(search, place))
        return;
    line = fl_record_row_line(FL_CONTAINER_OF(leaf->items.next, struct fl_record_row, in_leaf));
    line.kind = FL_LOSS_LINE_SOURCE;
    line.place = place;
    line.counts = leaf->counts;
    add_found(search, &line, true);
}

size_t fl_record_search_run(struct fl_record_search *search, size_t work_max)
{
    for (search->work = 0; search->work < work_max && search->walk.at != NULL; search->work++) {
        struct fl_record_step step = fl_record_walk_step(&search->walk);

        if (step.row != NULL && search->filter.only_sources)
            visit_source(search, step.branch);
        else if (step.row != NULL)
            visit_row(search, step.row);
    }
    if (search->walk.at == NULL)
        cut_to_page(search);
    return search->work;
}

struct fl_loss_line fl_record_search_row(const struct fl_record_search *search, size_t i)
{
    return search->found[i]->line;
}
