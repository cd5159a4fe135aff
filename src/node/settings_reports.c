/* Compares the limits that are options of the processes (protocol/settings_report.h). */
#include <stdio.h>

#include "base/alloc.h"
#include "node/internal.h"

#define NAME_SHOWN       "%.200s"
#define DIFFERENCE_BYTES 600

static const struct link *link_at(const struct fl_list *at)
{
    return FL_CONTAINER_OF(at, struct link, in_node);
}

FL_SERVE(report_settings)
{
    (void)node;
    link->settings = fl_settings_report_read(request->settings.digests);
    fl_str_escape(request->settings.process, link->process, sizeof link->process);
}

static bool uses(const struct link *link, enum fl_setting setting)
{
    return link->process[0] != '\0' && link->settings.digests[setting] != FL_SETTING_UNUSED;
}

/* Returns a process with the value that more than half of them have, if there is one. */
static const struct link *find_usual(const struct fl_node *node, enum fl_setting setting)
{
    const struct link *usual = NULL;
    unsigned lead = 0;

    FL_LIST_EACH(at, &node->fast.links)
    {
        if (!uses(link_at(at), setting))
            continue;
        if (lead == 0)
            usual = link_at(at);
        if (link_at(at)->settings.digests[setting] == usual->settings.digests[setting])
            lead++;
        else
            lead--;
    }
    return usual;
}

/* False: all processes agree. */
static bool describe_difference(const struct fl_node *node, enum fl_setting setting,
                                char out[DIFFERENCE_BYTES])
{
    const struct link *usual = find_usual(node, setting), *first = NULL;
    unsigned n = 0;
    char more[32] = "";

    FL_LIST_EACH(at, &node->fast.links)
    {
        if (uses(link_at(at), setting) &&
            link_at(at)->settings.digests[setting] != usual->settings.digests[setting] && n++ == 0)
            first = link_at(at);
    }
    if (first == NULL)
        return false;
    if (n > 1)
        snprintf(more, sizeof more, " and %u more", n - 1);
    snprintf(out, DIFFERENCE_BYTES, "`%s` on " NAME_SHOWN "%s differs from " NAME_SHOWN,
             fl_setting_names[setting], first->process, more, usual->process);
    return true;
}

bool fl_node__has_access_settings(const struct fl_node *node)
{
    FL_LIST_EACH(at, &node->fast.links)
    {
        if (link_at(at)->settings.has_access_settings)
            return true;
    }
    return false;
}

void fl_node__settings_status(const struct fl_node *node, struct fl_arena *arena,
                              Fencelock__V1__StatusResponse__Node *status)
{
    char difference[DIFFERENCE_BYTES];

    for (enum fl_setting setting = 0; setting < FL_SETTINGS; setting++) {
        if (!describe_difference(node, setting, difference))
            continue;
        status->other_settings =
            fl_arena_grow(arena, status->other_settings, status->n_other_settings);
        status->other_settings[status->n_other_settings++] =
            fl_arena_text(arena, fl_str_from(difference));
    }
}
