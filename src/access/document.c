/* Reads the access document. document_text.c writes it. */
#include "access/document.h"

#include <stdio.h>

#include "access/credentials.h"
#include "access/rules_file.h"
#include "base/arena.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/map.h"
#include "base/value.h"

#define LIMIT_NAMES "sessions, holds, waits, watches, acquires or queries"

enum line_kind { SERIAL, RULE, SECRET, LIMIT };

struct reader {
    struct fl_text text;
    uint64_t serial;
    struct fl_buf rules, items;
    struct fl_map seen; /* the hashes and the limits so far, as strings in `arena` */
    struct fl_arena arena;
};

/* --- Items --- */

static bool has_text(const void *value, const void *key)
{
    return fl_str_equal(*(const struct fl_str *)value, *(const struct fl_str *)key);
}

/* False: an earlier line has this hash, or this limit for this identity. */
static bool add_item(struct reader *reader, const struct fl_access_item *item)
{
    struct fl_access_item unique = {.digest = item->digest, .limit = item->limit};
    struct fl_buf bytes = FL_BUF_INIT;
    struct fl_str *key = fl_arena_alloc(&reader->arena, sizeof *key);
    uint64_t hash;

    if (item->digest.len == 0)
        unique.who = item->who;
    fl_access_item_put(&bytes, &unique);
    *key = (struct fl_str){fl_arena_text(&reader->arena, fl_buf_str(&bytes)), bytes.len};
    fl_buf_deinit(&bytes);
    hash = fl_hash_siphash((struct fl_hash_key){0}, key->data, key->len);
    if (fl_map_find(&reader->seen, hash, has_text, key) != NULL)
        return false;
    fl_map_insert(&reader->seen, hash, key);
    fl_access_item_put(&reader->items, item);
    return true;
}

static const char *read_secret(struct reader *reader)
{
    struct fl_credential credential;
    const char *fault = fl_credential_read_line(&reader->text, &credential);
    struct fl_access_item item;

    if (fault != NULL)
        return fault;
    item = fl_credential_item(&credential);
    return add_item(reader, &item) ? NULL : "has the same hash as an earlier line: remove one";
}

enum fl_team_limit fl_document_find_limit(struct fl_str name)
{
    enum fl_team_limit limit = 0;

    while (limit < FL_TEAM_LIMITS && !fl_value_is(name, fl_team_limit_names[limit]))
        limit++;
    return limit;
}

const char *fl_document_read_limit(struct fl_str text, struct fl_access_item *item)
{
    const char *equals = text.len != 0 ? memchr(text.data, '=', text.len) : NULL;
    struct fl_str name = {text.data, equals != NULL ? (size_t)(equals - text.data) : text.len};

    item->limit = (uint8_t)fl_document_find_limit(name);
    if (item->limit == FL_TEAM_LIMITS)
        return "has an unknown limit: use " LIMIT_NAMES ", as in holds=5000";
    if (equals == NULL || !fl_str_to_number((struct fl_str){equals + 1, text.len - name.len - 1},
                                            UINT32_MAX, &item->value))
        return "has a limit without a valid number: write only digits, as in holds=5000, or 0 for "
               "no limit";
    return NULL;
}

static const char *read_limits(struct reader *reader)
{
    struct fl_text_word who, keyword;
    struct fl_access_item item = {0};
    char *rest, *pair;

    (void)fl_text_word(&reader->text, &who);
    (void)fl_text_word(&reader->text, &keyword);
    if (who.is_quoted || !fl_str_equal(who.text, FL_STR("*"))) {
        item.who = who.text;
        fl_text_refuse(&reader->text, fl_identity_fault(&who));
    }
    if (!fl_text_has_word(&reader->text))
        return "has no limit: write WHO limit KEY=N, as in: payments limit holds=5000";
    rest = fl_text_rest(&reader->text);
    while ((pair = fl_value_next_item(&rest, true)) != NULL) {
        const char *fault = fl_document_read_limit(fl_str_from(pair), &item);

        if (fault != NULL)
            return fault;
        if (!add_item(reader, &item))
            return "repeats a limit of this identity: remove one";
    }
    return NULL;
}

/* --- Lines --- */

static bool is_pattern(const struct fl_text_word *who)
{
    return !who->is_quoted && (fl_str_equal(who->text, FL_STR("anonymous")) ||
                               (who->text.len != 0 && who->text.data[who->text.len - 1] == '*'));
}

static enum line_kind kind_of(const struct fl_text_word *who, const struct fl_text_word *next)
{
    struct fl_str scheme = {next->text.data, next->text.len < 7 ? next->text.len : 7};

    if (fl_value_is(scheme, "sha256:"))
        return SECRET;
    if (fl_value_is(next->text, "limit"))
        return LIMIT;
    if (!who->is_quoted && fl_value_is(who->text, "serial") &&
        (next->text.len == 0 || strspn(next->text.data, "0123456789") != 0))
        return SERIAL;
    return RULE;
}

/* Looks at a copy of the line, because reading a word removes its quotes. Only a rule may be about
 * several identities. */
static enum line_kind peek_kind(struct fl_text *text)
{
    struct fl_text_word who = {0}, next = {0};
    char why[FL_TEXT_WHY_BYTES];
    struct fl_text copy;
    enum line_kind kind;
    unsigned n = 0;

    fl_text_init(&copy, fl_str_from(text->at), NULL);
    (void)fl_text_next_line(&copy);
    while (fl_text_word(&copy, &who) && ++n != 0 && who.has_comma)
        continue;
    (void)fl_text_word(&copy, &next);
    kind = kind_of(&who, &next);
    if (kind == SECRET && (n > 1 || is_pattern(&who)))
        fl_text_refuse(text, "gives a secret to a list or a pattern: a secret belongs to one "
                             "identity. If you mean that name, quote it");
    if (kind == LIMIT && (n > 1 || (is_pattern(&who) && !fl_str_equal(who.text, FL_STR("*")))))
        fl_text_refuse(text, "sets a limit for a list or a pattern: name one identity, or write * "
                             "for the default of each client");
    (void)fl_text_finish(&copy, why);
    return kind;
}

static const char *read_line(struct reader *reader)
{
    switch (peek_kind(&reader->text)) {
    case SERIAL:
        return reader->serial != 0 ? "repeats the serial number: remove one"
                                   : fl_rules_read_serial(&reader->text, &reader->serial);
    case SECRET:
        return read_secret(reader);
    case LIMIT:
        return read_limits(reader);
    default:
        return fl_rules_read_line(&reader->text, &reader->rules);
    }
}

static int make_document(const struct reader *reader, struct fl_document *ret_document, char *why)
{
    struct fl_document document = {.serial = reader->serial};

    if (fl_rules_new(reader->serial != 0 ? reader->serial : 1, fl_buf_str(&reader->rules),
                     &document.rules) < 0) {
        snprintf(why, FL_TEXT_WHY_BYTES, "has no rule, so no client would have access");
        return FL_E_INVALID;
    }
    if (fl_access_new(document.rules, fl_buf_str(&reader->items), &document.access) < 0) {
        fl_document_deinit(&document);
        snprintf(why, FL_TEXT_WHY_BYTES, "has more than 4 MiB of secrets and limits");
        return FL_E_INVALID;
    }
    *ret_document = document;
    return FL_OK;
}

int fl_document_parse(struct fl_str text, struct fl_warnings *warnings,
                      struct fl_document *ret_document, char *why)
{
    struct reader reader = {0};
    int r;

    if (text.len > FL_ACCESS_BYTES_MAX) {
        snprintf(why, FL_TEXT_WHY_BYTES, "is larger than the limit of 4 MiB");
        return FL_E_INVALID;
    }
    fl_arena_init(&reader.arena);
    fl_text_init(&reader.text, text, warnings);
    while (fl_text_next_line(&reader.text))
        fl_text_refuse(&reader.text, read_line(&reader));
    r = fl_text_finish(&reader.text, why);
    if (r == FL_OK)
        r = make_document(&reader, ret_document, why);
    fl_buf_deinit(&reader.rules);
    fl_buf_deinit(&reader.items);
    fl_map_deinit(&reader.seen);
    fl_arena_deinit(&reader.arena);
    return r;
}

void fl_document_deinit(struct fl_document *document)
{
    fl_access_free(document->access);
    fl_rules_free(document->rules);
    *document = (struct fl_document){0};
}
