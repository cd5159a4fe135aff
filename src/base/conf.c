#include "base/conf.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/error.h"
#include "base/file.h"
#include "base/value.h"

#define CONTINUES      "continues the list above: if you meant it as a new setting, write KEY = VALUE"
#define DIGITS         "0123456789"
#define KEY_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_-" DIGITS

struct conf_reader {
    struct fl_text text;
    struct fl_conf *conf;
    fl_conf_kind_of *kind_of;

    /* These fields describe the setting that was read last. */
    struct fl_str key;
    enum fl_conf_kind kind;
    unsigned key_line;
    size_t indent;
    bool is_empty;
    bool is_open; /* The setting is a list whose last line ends in a comma or a backslash. */
};

static bool is_list(enum fl_conf_kind kind)
{
    return kind == FL_CONF_LIST || kind == FL_CONF_PAIRS;
}

static void drop_last_entry(struct fl_conf *conf)
{
    struct fl_conf_entry *entry = &conf->entries[--conf->n];

    free(entry->key);
    free(entry->value);
    free(entry->literal);
}

/* --- Values --- */

/* Returns the text at `at`, without surrounding blanks and without a ; comment. Such a comment
 * starts at a semicolon that follows a blank. */
static struct fl_str literal_at(const char *at)
{
    size_t len = 0;

    while (at[len] != '\0' && !(fl_is_blank(at[len]) && at[len + 1] == ';'))
        len++;
    return fl_value_trim((struct fl_str){at, len});
}

/* Returns the first # that follows a blank, or NULL if there is none. */
static const char *find_hash(const char *literal)
{
    for (const char *c = literal; *c != '\0'; c++) {
        if (fl_is_blank(c[0]) && c[1] == '#')
            return c + 1;
    }
    return NULL;
}

/* Returns a warning if a password contains what looks like quotes or a comment, and otherwise NULL.
 * Those characters are kept, because any text can be a password. */
static const char *secret_doubt(const char *secret)
{
    if (fl_value_quoted_len(secret) != 0)
        return "has quotes, which are treated as part of the password: remove them unless the "
               "password contains them";
    if (find_hash(secret) != NULL)
        return "has a #, which is treated as part of the password: to add a comment on this line, "
               "use ; instead";
    return NULL;
}

static const char *read_value(struct conf_reader *reader, struct fl_conf_entry *entry)
{
    const char *literal = entry->literal, *hash = find_hash(literal);
    char *value;
    size_t len;

    reader->is_open = false;
    if (reader->kind == FL_CONF_SECRET) {
        fl_text_warn(&reader->text, secret_doubt(literal));
        return literal;
    }
    if (literal[0] == '\0' || (literal[0] == '#' && fl_is_blank(literal[1])))
        return "";
    if (hash != NULL && fl_value_quoted_len(literal) == 0 && strchr(FL_BLANKS "#", hash[1]) == NULL)
        entry->tight_comment = hash;
    value = fl_text_rest(&reader->text);
    len = strlen(value);
    if (is_list(reader->kind) && len > 1) {
        bool has_backslash = value[len - 1] == '\\' && strchr(", \t", value[len - 2]) != NULL;

        reader->is_open = has_backslash || value[len - 1] == ',';
        value[len - has_backslash] = '\0';
    }
    entry->is_quoted = fl_value_unquote_whole(value);
    return value;
}

static void add_entry(struct conf_reader *reader)
{
    struct fl_conf *conf = reader->conf;
    struct fl_conf_entry entry = {.key = fl_xstr(reader->key),
                                  .literal = fl_xstr(literal_at(reader->text.at)),
                                  .line = reader->text.line,
                                  .key_line = reader->key_line,
                                  .section = reader->text.section};

    entry.value = fl_xstrdup(read_value(reader, &entry));
    reader->is_empty = entry.value[0] == '\0';
    if (conf->n == conf->capacity) {
        conf->capacity = fl_grow_capacity(conf->capacity, conf->n + 1, sizeof entry);
        conf->entries = fl_xrealloc(conf->entries, conf->capacity * sizeof entry);
    }
    conf->entries[conf->n++] = entry;
}

/* --- Lines --- */

/* Decides whether a line "word=..." below a list is another item of the list (true) or a new
 * setting (false). Both look alike, so this mostly depends on whether the word is a known key. */
static bool is_pair_an_item(struct conf_reader *reader, bool is_key)
{
    bool has_pairs = reader->kind == FL_CONF_PAIRS;
    bool is_item = !is_key || (has_pairs && (reader->is_open || reader->is_empty));

    if (is_key == has_pairs)
        fl_text_warn(&reader->text, is_item ? CONTINUES
                                            : "is read as a setting: to continue the list above, "
                                              "end the previous line with a comma");
    return is_item;
}

/* Whether the current line continues the value of the previous setting. `word` is the first word of
 * the line, and `sign` points to the first non-blank character after that word. */
static bool continues_value(struct conf_reader *reader, struct fl_str word, const char *sign)
{
    bool is_key = reader->kind_of(word) != FL_CONF_UNKNOWN;
    bool is_indented = reader->text.indent > reader->indent;
    bool has_blank_before = sign != word.data + word.len;

    if (!(is_list(reader->kind) || reader->is_empty) || !(is_indented || reader->is_open))
        return false;
    if (strspn(word.data, DIGITS) == word.len || *sign == '\0')
        return true;
    if (*sign != '=' && *sign != ':')
        return !(is_key && has_blank_before);
    if (has_blank_before || fl_is_blank(sign[1]) || (is_key && !is_indented))
        return false;
    if (*sign == '=')
        return is_pair_an_item(reader, is_key);
    /* The line continues the list even if it starts with a key: "redis:6379" is an address, and
     * "zone:eu:" is a prefix. Warn unless it is clearly an address. */
    if (is_key && strchr(DIGITS, sign[1]) == NULL && strncmp(sign, "://", 3) != 0)
        fl_text_warn(&reader->text, CONTINUES);
    return true;
}

static void read_line(struct conf_reader *reader)
{
    struct fl_text *text = &reader->text;
    struct fl_str word = {text->at, strspn(text->at, KEY_CHARACTERS)};
    char *sign = text->at + word.len + strspn(text->at + word.len, FL_BLANKS);

    if (continues_value(reader, word, sign)) {
        if (reader->is_empty)
            drop_last_entry(reader->conf);
    } else if (reader->kind == FL_CONF_SECRET && reader->is_empty &&
               reader->kind_of(word) == FL_CONF_UNKNOWN) {
        fl_text_refuse(text, "is not a known setting: if it is the password for the setting above, "
                             "put both on the same line");
        return;
    } else if (word.len != 0 && (*sign == '=' || *sign == ':')) {
        reader->key = word;
        reader->key_line = text->line;
        reader->kind = reader->kind_of(word);
        reader->indent = text->indent;
        text->at = sign + 1;
    } else {
        fl_text_refuse(text, "is not KEY = VALUE");
        return;
    }
    add_entry(reader);
}

int fl_conf_read(const char *path, fl_conf_kind_of *kind_of, struct fl_warnings *warnings,
                 struct fl_conf *ret_conf, char *why)
{
    struct conf_reader reader = {.conf = ret_conf, .kind_of = kind_of};
    struct fl_buf content = FL_BUF_INIT;
    char fault[FL_TEXT_WHY_BYTES];
    int r = fl_file_read(path, FL_CONF_BYTES_MAX, &content, why);

    *ret_conf = (struct fl_conf){0};
    if (r == FL_OK) {
        warnings->path = path;
        fl_text_init(&reader.text, fl_buf_str(&content), warnings);
        while (fl_text_next_line(&reader.text))
            read_line(&reader);
        r = fl_text_finish(&reader.text, fault);
        if (r < 0)
            snprintf(why, FL_CONF_WHY_BYTES, "%s: %s", FL_PATH_SHOWN(path), fault);
    }
    fl_buf_deinit(&content);
    return r < 0 ? FL_E_INVALID : FL_OK;
}

void fl_conf_deinit(struct fl_conf *conf)
{
    while (conf->n != 0)
        drop_last_entry(conf);
    free(conf->entries);
}
