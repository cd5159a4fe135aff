#include "node/tenure.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/error.h"

struct overlap {
    struct fl_str prefix;
    bool is_found;
};

static void note_overlap(void *ctx, struct fl_str text, bool is_prefix, uint32_t old_clusters)
{
    struct overlap *overlap = ctx;

    (void)old_clusters;
    if (fl_str_has_prefix(text, overlap->prefix) ||
        (is_prefix && fl_str_has_prefix(overlap->prefix, text)))
        overlap->is_found = true;
}

static bool has_other_home(const struct fl_placement *before, const struct fl_placement *after,
                           struct fl_str name, bool is_prefix)
{
    struct overlap overlap = {.prefix = name};

    if (!is_prefix)
        return before->clusters[fl_placement_home(&before->now, name)].instance !=
               after->clusters[fl_placement_home(&after->now, name)].instance;
    fl_placement_compare(before, &before->now, after, &after->now, note_overlap, &overlap);
    return overlap.is_found || (fl_placement_replaced(before, after) &
                                fl_placement_homes_of_prefix(&before->now, name)) != 0;
}

void fl_tenure_deinit(struct fl_tenure *tenure)
{
    while (tenure->n != 0)
        free(tenure->periods[--tenure->n].table);
}

bool fl_tenure_update(struct fl_tenure *tenure, const struct fl_machine *machine, uint64_t clock_ms)
{
    const struct fl_placement *table = fl_machine_placement(machine);
    struct fl_tenure_period *newest = tenure->periods;
    char why[256];

    if (table == NULL ||
        (tenure->n != 0 && !has_other_home(newest->table, table, FL_STR(""), true)))
        return false;
    if (tenure->n == FL_TENURE_PERIODS_MAX)
        free(tenure->periods[--tenure->n].table);
    memmove(newest + 1, newest, tenure->n++ * sizeof *newest);
    newest->start =
        (struct fl_tenure_start){fl_machine_index(machine), clock_ms, fl_machine_now_ms(machine)};
    FL_REQUIRE(fl_placement_parse(fl_machine_placement_text(machine), &newest->table, why) ==
               FL_OK);
    return true;
}

struct fl_tenure_start fl_tenure_start(const struct fl_tenure *tenure, struct fl_str name,
                                       bool is_prefix)
{
    unsigned i = 0;

    while (i + 1 < tenure->n &&
           !has_other_home(tenure->periods[i + 1].table, tenure->periods[i].table, name, is_prefix))
        i++;
    return tenure->periods[i].start;
}
