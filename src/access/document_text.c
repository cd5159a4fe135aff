/* Writes the access document, and the difference between two versions of it. */
#include <stdlib.h>
#include <time.h>

#include "access/document.h"
#include "base/alloc.h"
#include "base/value.h"

#define HASH_MARK FL_STR(" sha256:")

/* --- Words --- */

/* Whether the reader would take the word for a pattern, a list or a keyword, or would warn. */
static bool is_special(struct fl_str word)
{
    return memchr(word.data, ',', word.len) != NULL || fl_value_prefix_doubt(word) != NULL ||
           fl_value_is(word, "anonymous serial all any everyone everybody everything none");
}

static void put_literal(struct fl_buf *text, struct fl_str word)
{
    fl_text_put_word(text, word, is_special(word));
}

static void put_rights(struct fl_buf *text, const struct fl_access_rule *rule)
{
    unsigned all = rule->prefix.len == 0 ? FL_RIGHTS_ALL : FL_RIGHTS_ON_NAME;
    const char *separator = " ";

    if (rule->rights == all) {
        fl_buf_printf(text, " all");
        return;
    }
    for (unsigned right = FL_RIGHT_ACQUIRE; right <= FL_RIGHT_ADMIN; right <<= 1) {
        if ((rule->rights & right) == 0)
            continue;
        fl_buf_printf(text, "%s%s", separator, fl_right_text((enum fl_right)right));
        separator = ",";
    }
}

static void put_expiry(struct fl_buf *text, uint64_t expires_s)
{
    time_t at = (time_t)expires_s;
    char date[32];
    struct tm utc;

    strftime(date, sizeof date, expires_s % 86400 == 0 ? "%Y-%m-%d" : "%Y-%m-%dT%H:%M:%SZ",
             gmtime_r(&at, &utc));
    fl_buf_printf(text, " expires=%s", date);
}

/* --- Lines --- */

void fl_document_put_rule(struct fl_buf *text, const struct fl_access_rule *rule)
{
    if (rule->is_who_prefix)
        fl_buf_printf(text, "%.*s*", FL_STR_ARGS(rule->who));
    else if (rule->who.len == 0)
        fl_buf_printf(text, "anonymous");
    else
        put_literal(text, rule->who);
    put_rights(text, rule);
    fl_buf_put_u8(text, ' ');
    if (rule->prefix.len == 0)
        fl_buf_put_u8(text, '*');
    else
        put_literal(text, rule->prefix);
    fl_buf_put_u8(text, '\n');
}

static void put_limit(struct fl_buf *text, const struct fl_access_item *item)
{
    fl_buf_printf(text, " %s=%llu\n", fl_team_limit_names[item->limit],
                  (unsigned long long)item->value);
}

void fl_document_put_item(struct fl_buf *text, const struct fl_access_item *item)
{
    if (item->who.len == 0)
        fl_buf_put_u8(text, '*');
    else
        put_literal(text, item->who);
    if (item->digest.len == 0) {
        fl_buf_printf(text, " limit");
        put_limit(text, item);
        return;
    }
    fl_buf_put(text, HASH_MARK.data, HASH_MARK.len);
    for (size_t i = 0; i < item->digest.len; i++) {
        fl_buf_put_u8(text, (uint8_t)"0123456789abcdef"[(uint8_t)item->digest.data[i] >> 4]);
        fl_buf_put_u8(text, (uint8_t)"0123456789abcdef"[(uint8_t)item->digest.data[i] & 15]);
    }
    if (item->value != 0)
        put_expiry(text, item->value);
    fl_buf_put_u8(text, '\n');
}

/* The limits of one identity share a line. */
static void put_item_at(struct fl_buf *text, const struct fl_access *access, size_t i)
{
    const struct fl_access_item *item = fl_access_at(access, i);

    if (i != 0 && item[-1].digest.len == 0 && fl_str_equal(item[-1].who, item->who)) {
        text->len--;
        put_limit(text, item);
    } else {
        fl_document_put_item(text, item);
    }
}

void fl_document_put(struct fl_buf *text, uint64_t serial, const struct fl_rules *rules,
                     const struct fl_access *access)
{
    size_t item = 0, n_items = fl_access_count(access);

    fl_buf_printf(text, "serial %llu\n", (unsigned long long)serial);
    for (size_t i = 0; i < fl_rules_count(rules); i++) {
        const struct fl_access_rule *rule = fl_rules_at(rules, i);

        while (!rule->is_who_prefix && item < n_items &&
               fl_str_compare(fl_access_at(access, item)->who, rule->who) < 0)
            put_item_at(text, access, item++);
        fl_document_put_rule(text, rule);
    }
    while (item < n_items)
        put_item_at(text, access, item++);
}

/* --- Differences --- */

struct lines {
    struct fl_str *at; /* owned */
    size_t n;
};

static int compare_lines(const void *a, const void *b)
{
    return fl_str_compare(*(const struct fl_str *)a, *(const struct fl_str *)b);
}

/* In byte order, and without the first line, which has the serial. */
static struct lines sort_lines(struct fl_str text)
{
    struct lines lines = {fl_xalloc(sizeof *lines.at), 0};
    size_t capacity = 1;

    for (size_t start = 0, end = 0; end < text.len; end++) {
        if (text.data[end] != '\n')
            continue;
        if (lines.n == capacity) {
            capacity = fl_grow_capacity(capacity, lines.n + 1, sizeof *lines.at);
            lines.at = fl_xrealloc(lines.at, capacity * sizeof *lines.at);
        }
        if (start != 0)
            lines.at[lines.n++] = (struct fl_str){text.data + start, end - start};
        start = end + 1;
    }
    qsort(lines.at, lines.n, sizeof *lines.at, compare_lines);
    return lines;
}

static void drop_common_lines(struct lines *a, struct lines *b)
{
    size_t i = 0, k = 0, n_a = 0, n_b = 0;

    while (i < a->n || k < b->n) {
        int order = i == a->n ? 1 : k == b->n ? -1 : fl_str_compare(a->at[i], b->at[k]);

        if (order < 0)
            a->at[n_a++] = a->at[i];
        if (order > 0)
            b->at[n_b++] = b->at[k];
        i += order <= 0;
        k += order >= 0;
    }
    a->n = n_a;
    b->n = n_b;
}

static struct fl_str first_word(struct fl_str line)
{
    return (struct fl_str){line.data,
                           (size_t)((const char *)memchr(line.data, ' ', line.len) - line.data)};
}

static void visit_shortened(struct fl_str line, bool is_added, fl_change_visitor *visit, void *ctx)
{
    const char *mark = memmem(line.data, line.len, HASH_MARK.data, HASH_MARK.len);
    size_t hash_at = mark != NULL ? (size_t)(mark - line.data) + HASH_MARK.len : line.len;
    size_t end = hash_at + 2 * FL_DIGEST_BYTES;
    struct fl_buf shown = FL_BUF_INIT;

    if (end > line.len) {
        visit(ctx, is_added, line);
        return;
    }
    fl_buf_printf(&shown, "%.*s...%.*s", (int)(hash_at + FL_SECRET_ID_SIZE - 1), line.data,
                  (int)(line.len - end), line.data + end);
    visit(ctx, is_added, fl_buf_str(&shown));
    fl_buf_deinit(&shown);
}

void fl_document_each_change(struct fl_str before, struct fl_str after, fl_change_visitor *visit,
                             void *ctx)
{
    struct lines removed = sort_lines(before), added = sort_lines(after);

    drop_common_lines(&removed, &added);
    /* The old lines of an identity come before its new ones. */
    for (size_t i = 0, k = 0; i < removed.n || k < added.n;) {
        bool is_added =
            i == removed.n ||
            (k < added.n && fl_str_compare(first_word(added.at[k]), first_word(removed.at[i])) < 0);

        visit_shortened(is_added ? added.at[k++] : removed.at[i++], is_added, visit, ctx);
    }
    free(removed.at);
    free(added.at);
}
