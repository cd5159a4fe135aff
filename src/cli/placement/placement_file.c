#include "cli/placement/placement_file.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/endpoint.h"
#include "base/error.h"
#include "base/value.h"
#include "base/words.h"
#include "placement/moves/driver.h"

/* The word that introduces the checksum in a placement file. It is inside a comment, so that every
 * release can read the file. */
#define CHECKSUM_WORD "checksum"

/* The kinds of lines in a placement file. Each kind before CLUSTER may appear only once. */
enum line_kind { TABLE, VERSION, FLOOR, COORDINATOR, CLUSTER, PREFIX, NAME, N_KINDS };
static const char *const keywords[N_KINDS] = {"table",   "version", "floor", "coordinator",
                                              "cluster", "prefix",  "name"};

struct translation {
    struct fl_text text;
    /* The translated text. Each line keeps the line number that it has in the file. */
    struct fl_buf stored;
    bool has_line[CLUSTER];
    bool has_tls;
};

static void put_word(struct translation *t, struct fl_str word, bool is_quoted)
{
    fl_buf_put_u8(&t->stored, ' ');
    fl_text_put_word(&t->stored, word, is_quoted);
}

/* Removes the next item from `word`, in which commas or blanks separate items, and returns it.
 * Returns an empty string if no item is left. */
static struct fl_str next_part(struct fl_str *word)
{
    struct fl_str part = {word->data, 0};

    for (; word->len != 0; word->data++, word->len--) {
        if (*word->data != ',' && !fl_is_blank(*word->data))
            part.len++;
        else if (part.len == 0)
            part.data++;
        else
            break;
    }
    return part;
}

static bool next_optional(struct translation *t, struct fl_text_word *ret_word)
{
    return fl_text_has_word(&t->text) && fl_text_word(&t->text, ret_word);
}

static void add_endpoints(struct translation *t, struct fl_str word, struct fl_buf *endpoints)
{
    for (struct fl_str part = next_part(&word); part.len != 0; part = next_part(&word)) {
        char endpoint[FL_ENDPOINT_BYTES] = "";
        bool needs_tls = false;

        fl_text_refuse(&t->text, fl_endpoint_read(part, FL_PORT_CLIENT, endpoint, &needs_tls));
        if (needs_tls && !t->has_tls)
            fl_text_refuse(
                &t->text,
                "has an endpoint that needs TLS: set FENCELOCK_CA to a file, or to \"system\"");
        fl_buf_printf(endpoints, "%s%s", endpoints->len != 0 ? "," : "", endpoint);
    }
}

static bool begins_with(struct fl_str word, const char *start)
{
    return word.len >= strlen(start) &&
           fl_value_is((struct fl_str){word.data, strlen(start)}, start);
}

/* Translates the rest of a `cluster` line, which has the form ENDPOINTS [URL] [id=ID]. After the
 * first endpoint, a word that begins with http:// or https:// is the URL, unless a comma precedes
 * it. */
static void translate_cluster(struct translation *t)
{
    struct fl_buf endpoints = FL_BUF_INIT;
    struct fl_text_word word;
    bool has_word = next_optional(t, &word), is_open = true;

    while (
        has_word && !begins_with(word.text, "id=") &&
        (is_open || !(begins_with(word.text, "http://") || begins_with(word.text, "https://")))) {
        add_endpoints(t, word.text, &endpoints);
        is_open = word.has_comma;
        has_word = next_optional(t, &word);
    }
    if (endpoints.len > FL_PLACEMENT_ENDPOINTS_MAX)
        fl_text_refuse(&t->text,
                       "has more than 512 bytes of endpoints: list fewer, or use shorter names");
    put_word(t, fl_buf_str(&endpoints), false);
    fl_buf_deinit(&endpoints);
    for (; has_word; has_word = next_optional(t, &word)) {
        put_word(t, word.text, true);
    }
}

/* Translates the word that follows a line's keyword, such as the prefix or the cluster's name. */
static void translate_subject(struct translation *t, enum line_kind kind, struct fl_text_word word)
{
    bool is_name = kind == PREFIX || kind == NAME;

    if (!word.is_quoted)
        fl_text_refuse(&t->text, fl_value_lookalike_fault(word.text));
    /* A line has only one name or prefix, so a trailing comma is part of it, and not a
     * separator. */
    if (is_name && !word.is_quoted && word.text.data[word.text.len] == ',')
        word.text.len++;
    if (kind == PREFIX && !word.is_quoted) {
        fl_text_refuse(&t->text, fl_value_prefix(&word.text));
        if (memchr(word.text.data, ',', word.text.len) != NULL)
            fl_text_warn(
                &t->text,
                "has a comma, which is read as part of the prefix: each prefix needs its own line");
    }
    if (kind == PREFIX)
        fl_text_warn(&t->text, fl_value_prefix_doubt(word.text));
    put_word(t, word.text, word.is_quoted);
}

static void translate_line(struct translation *t)
{
    struct fl_text_word word;
    enum line_kind kind = TABLE;

    if (fl_text_word(&t->text, &word) && fl_value_is(word.text, "next") &&
        fl_text_word(&t->text, &word))
        fl_buf_printf(&t->stored, "next ");
    while (kind < N_KINDS && !fl_value_is(word.text, keywords[kind]))
        kind++;
    if (kind == N_KINDS) {
        fl_text_refuse(&t->text, "is unknown: use version, coordinator, cluster or prefix");
        return;
    }
    fl_buf_printf(&t->stored, "%s", keywords[kind]);
    if (fl_text_word(&t->text, &word))
        translate_subject(t, kind, word);
    if (kind < CLUSTER) {
        if (t->has_line[kind])
            fl_text_refuse(&t->text, "repeats a setting of an earlier line: remove one");
        if (word.text.len == 0 || fl_text_has_word(&t->text))
            fl_text_refuse(&t->text, "must be a keyword and one value, such as: version 1");
        t->has_line[kind] = true;
    }
    if (kind == CLUSTER)
        translate_cluster(t);
    while (next_optional(t, &word)) {
        for (struct fl_str home = next_part(&word.text); home.len != 0;
             home = next_part(&word.text))
            put_word(t, home, false);
    }
}

int cli_placement_file_read(struct fl_str content, bool has_tls, struct fl_warnings *warnings,
                            struct fl_placement **ret_table, char *why)
{
    struct translation t = {.has_tls = has_tls};
    unsigned line = 1;
    int r;

    fl_text_init(&t.text, content, warnings);
    while (fl_text_next_line(&t.text)) {
        for (; line < t.text.line; line++)
            fl_buf_put_u8(&t.stored, '\n');
        translate_line(&t);
    }
    r = fl_text_finish(&t.text, why);
    if (r == FL_OK)
        r = fl_placement_parse(fl_buf_str(&t.stored), ret_table, why);
    fl_buf_deinit(&t.stored);
    return r;
}

/* Returns the digits of the checksum if the comment that starts at this '#' has one, and otherwise
 * an empty string. It never reads past the next '#'. */
static struct fl_str checksum_after(const char *comment)
{
    static const char spaces[] = " \t\n\v\f\r";
    const char *at = comment + 1 + strspn(comment + 1, spaces);

    if (strncmp(at, CHECKSUM_WORD, strlen(CHECKSUM_WORD)) != 0)
        return FL_STR("");
    at += strlen(CHECKSUM_WORD);
    at += strspn(at, spaces);
    return (struct fl_str){at, strspn(at, "0123456789")};
}

uint64_t cli_placement_file_checksum(struct fl_str content)
{
    char *text = memcpy(fl_xcalloc(content.len + 1, 1), content.data, content.len);
    struct fl_str digits = FL_STR("");
    uint64_t checksum;

    for (const char *at = text; *at != '\0' && digits.len == 0; at++)
        if (*at == '#')
            digits = checksum_after(at);
    if (!fl_str_to_number(digits, UINT64_MAX, &checksum))
        checksum = 0;
    free(text);
    return checksum;
}

static const char *write_line(void *file, const struct fl_word *words, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        struct fl_str prefix = words[i].text;

        fl_text_put_word(file, words[i].text,
                         words[i].is_quoted || fl_value_prefix(&prefix) != NULL);
        fl_buf_put_u8(file, i + 1 < n ? ' ' : '\n');
    }
    return NULL;
}

void cli_placement_file_write(const struct fl_placement *table, struct fl_buf *file)
{
    struct fl_buf stored = FL_BUF_INIT;
    char why[FL_TEXT_WHY_BYTES];

    fl_placement_write(table, &stored);
    FL_REQUIRE(fl_words_each_line((char *)stored.data, stored.len, write_line, file, why) == FL_OK);
    if (table->now.names.n != 0)
        fl_buf_printf(file, "# " CHECKSUM_WORD " %" PRIu64 "\n", fl_placement_checksum(table));
    fl_buf_deinit(&stored);
}
