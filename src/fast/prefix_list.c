#include "fast/prefix_list.h"

#include <stdlib.h>
#include <string.h>

#include "base/prefix_search.h"

static int compare(const void *a, const void *b)
{
    return fl_str_compare(*(const struct fl_str *)a, *(const struct fl_str *)b);
}

struct fl_prefix_list *fl_prefix_list_new(const char *text)
{
    size_t size = strlen(text) + 1, n_max = 1;
    struct fl_prefix_list *list;

    for (size_t i = 0; i < size; i++)
        n_max += text[i] == ',';
    list = malloc(sizeof *list + n_max * sizeof list->sorted[0] + size);
    if (list == NULL)
        return NULL;
    list->text = memcpy(list->sorted + n_max, text, size);
    list->n = 0;
    for (size_t at = 0, len; at < size; at += len + 1) {
        len = strcspn(text + at, ",");
        if (len != 0)
            list->sorted[list->n++] = (struct fl_str){list->text + at, len};
    }
    qsort(list->sorted, list->n, sizeof list->sorted[0], compare);
    return list;
}

struct fl_prefix_list *fl_prefix_list_of_all(void)
{
    struct fl_prefix_list *list = fl_prefix_list_new("");

    if (list != NULL)
        list->sorted[list->n++] = FL_STR("");
    return list;
}

static struct fl_str prefix_at(const void *table, unsigned row)
{
    return ((const struct fl_str *)table)[row];
}

bool fl_prefix_list_matches(const struct fl_prefix_list *list, struct fl_str name)
{
    struct fl_prefix_search search = {name, list->sorted, list->n, prefix_at};

    return fl_prefix_search_next(&search, &(unsigned){0});
}
