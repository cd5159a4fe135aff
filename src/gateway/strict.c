#include "gateway/strict.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/buf.h"
#include "base/prefix_search.h"
#include "protocol/message.h"

struct fl_strict {
    char *by_source[FL_STRICT_SOURCES_MAX]; /* owned; NULL: none */
    char *text;                             /* owned: all lists; `prefixes` points into it */
    const char **prefixes;                  /* owned */
    size_t n;
    struct fl_buf parts[FL_STRICT_SOURCES_MAX]; /* of lists that are not complete yet */
};

struct fl_strict *fl_strict_new(void)
{
    return fl_xcalloc(1, sizeof(struct fl_strict));
}

void fl_strict_free(struct fl_strict *strict)
{
    if (strict == NULL)
        return;
    for (size_t i = 0; i < FL_STRICT_SOURCES_MAX; i++) {
        free(strict->by_source[i]);
        fl_buf_deinit(&strict->parts[i]);
    }
    free(strict->text);
    free(strict->prefixes);
    free(strict);
}

static int compare(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Takes `text`, and sorts its prefixes without duplicates. */
static void set_prefixes(struct fl_strict *strict, char *text)
{
    const char **prefixes = fl_xcalloc(strlen(text) + 1, sizeof *prefixes);
    size_t n = 0;

    free(strict->text);
    free(strict->prefixes);
    strict->text = text;
    strict->prefixes = prefixes;
    strict->n = 0;
    for (const char *prefix; (prefix = strsep(&text, ",")) != NULL;)
        if (*prefix != '\0')
            prefixes[n++] = prefix;
    qsort(prefixes, n, sizeof *prefixes, compare);
    for (size_t i = 0; i < n; i++)
        if (i == 0 || strcmp(prefixes[i], prefixes[i - 1]) != 0)
            prefixes[strict->n++] = prefixes[i];
}

/* Returns whether the list is complete. See FL_STRICT_BYTES_MAX. */
static bool add_part(struct fl_buf *list, struct fl_str part)
{
    if (!fl_str_has_prefix(part, FL_STR(",")))
        fl_buf_clear(list);
    fl_buf_put(list, part.data, part.len);
    /* No node sends twice the limit: that only bounds our memory. */
    return part.len == 0 || part.data[part.len - 1] != ',' || list->len > 2 * FL_STRICT_BYTES_MAX;
}

void fl_strict_set(struct fl_strict *strict, unsigned source, struct fl_str prefixes)
{
    struct fl_buf all = FL_BUF_INIT;

    FL_REQUIRE(source < FL_STRICT_SOURCES_MAX);
    if (!add_part(&strict->parts[source], prefixes))
        return;
    free(strict->by_source[source]);
    fl_buf_put_u8(&strict->parts[source], '\0');
    strict->by_source[source] = (char *)fl_buf_take(&strict->parts[source], &(size_t){0});
    for (size_t i = 0; i < FL_STRICT_SOURCES_MAX; i++)
        if (strict->by_source[i] != NULL)
            fl_buf_printf(&all, "%s,", strict->by_source[i]);
    fl_buf_put_u8(&all, '\0');
    set_prefixes(strict, (char *)fl_buf_take(&all, &(size_t){0}));
}

static struct fl_str prefix_at(const void *table, unsigned row)
{
    return fl_str_from(((const char *const *)table)[row]);
}

bool fl_strict_has(const struct fl_strict *strict, struct fl_str name)
{
    struct fl_prefix_search search = {name, strict->prefixes, (unsigned)strict->n, prefix_at};

    return fl_prefix_search_next(&search, &(unsigned){0});
}

const char *const *fl_strict_prefixes(const struct fl_strict *strict, size_t *ret_n)
{
    *ret_n = strict->n;
    return strict->prefixes;
}
