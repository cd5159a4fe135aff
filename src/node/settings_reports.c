/* Compares the credentials and limits that the processes have in their own files
 * (protocol/settings_report.h). A process of an older release sends no report, and is left out. */
#include <stdio.h>

#include "base/alloc.h"
#include "node/internal.h"

#define NAME_SHOWN "%.200s"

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

/* False: all processes agree. Rules files may differ, because their serials decide. */
static bool describe_difference(const struct fl_node *node, enum fl_setting setting,
                                char out[FL_DIFFERENCE_BYTES])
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
    if (first == NULL || setting == FL_SETTING_RULES)
        return false;
    if (n > 1)
        snprintf(more, sizeof more, " and %u more", n - 1);
    snprintf(out, FL_DIFFERENCE_BYTES, "`%s` on " NAME_SHOWN "%s differs from " NAME_SHOWN,
             fl_setting_names[setting], first->process, more, usual->process);
    return true;
}

bool fl_node__import_is_ambiguous(const struct fl_node *node, char why[FL_DIFFERENCE_BYTES])
{
    char difference[FL_DIFFERENCE_BYTES];

    for (enum fl_setting setting = 0; fl_setting_is_in_document(setting); setting++) {
        if (!describe_difference(node, setting, difference))
            continue;
        snprintf(
            why, FL_DIFFERENCE_BYTES,
            "of the document would change somebody's access, because %.440s. Make them equal first",
            difference);
        return true;
    }
    FL_LIST_EACH(at, &node->fast.links)
    {
        if (!link_at(at)->settings.has_unapplied_edit)
            continue;
        snprintf(
            why, FL_DIFFERENCE_BYTES,
            "of the document would drop an edit of the files that is not in force on " NAME_SHOWN
            ": see `fencelock status`",
            link_at(at)->process);
        return true;
    }
    return false;
}

static void add_sentence(struct fl_arena *arena, char ***list, size_t *n, struct fl_str sentence)
{
    *list = fl_arena_grow(arena, *list, *n);
    (*list)[(*n)++] = fl_arena_text(arena, sentence);
}

static void add_ignored(const struct link *link, struct fl_arena *arena,
                        Fencelock__V1__StatusResponse__Node *status)
{
    struct fl_buf text = FL_BUF_INIT;

    for (enum fl_setting setting = 0; fl_setting_is_in_document(setting); setting++) {
        if (!uses(link, setting) || link->settings.digests[setting] == FL_SETTING_UNSET)
            continue;
        if (text.len == 0)
            fl_buf_printf(&text, "%s sets `%s`", link->process, fl_setting_names[setting]);
        else
            fl_buf_printf(&text, ", `%s`", fl_setting_names[setting]);
    }
    if (text.len != 0)
        add_sentence(arena, &status->ignored_settings, &status->n_ignored_settings,
                     fl_buf_str(&text));
    fl_buf_deinit(&text);
}

void fl_node__settings_status(const struct fl_node *node, struct fl_arena *arena,
                              Fencelock__V1__StatusResponse__Node *status)
{
    bool has_document = fl_machine_access(node->machine) != NULL;
    char difference[FL_DIFFERENCE_BYTES];

    for (enum fl_setting setting = 0; setting < FL_SETTINGS; setting++)
        if (!(has_document && fl_setting_is_in_document(setting)) &&
            describe_difference(node, setting, difference))
            add_sentence(arena, &status->other_settings, &status->n_other_settings,
                         fl_str_from(difference));
    FL_LIST_EACH(at, &node->fast.links)
    {
        if (has_document)
            add_ignored(link_at(at), arena, status);
    }
}
