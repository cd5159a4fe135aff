#include "base/text.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/error.h"
#include "base/file.h"
#include "base/value.h"

#define NOT_CLOSED "has a quote that is not closed"

/* --- Errors and warnings --- */

void fl_warnings_add(struct fl_warnings *warnings, const char *format, ...)
{
    char line[512] = "further warnings are omitted";
    va_list args;

    if (warnings->n == FL_ARRAY_LEN(warnings->lines))
        return;
    va_start(args, format);
    if (warnings->n + 1 < FL_ARRAY_LEN(warnings->lines))
        vsnprintf(line, sizeof line, format, args);
    va_end(args);
    if (warnings->n == 0 || strcmp(line, warnings->lines[warnings->n - 1]) != 0)
        warnings->lines[warnings->n++] = fl_xstrdup(line);
}

void fl_warnings_deinit(struct fl_warnings *warnings)
{
    while (warnings->n != 0)
        free(warnings->lines[--warnings->n]);
}

static bool has_failed(const struct fl_text *text)
{
    return text->why[0] != '\0';
}

void fl_text_refuse(struct fl_text *text, const char *fault)
{
    if (fault != NULL && !has_failed(text))
        snprintf(text->why, sizeof text->why, "line %u %s", text->line, fault);
}

void fl_text_warn(struct fl_text *text, const char *doubt)
{
    if (doubt != NULL && text->warnings != NULL)
        fl_warnings_add(text->warnings, "%s: line %u %s", FL_PATH_SHOWN(text->warnings->path),
                        text->line, doubt);
}

/* --- Lines --- */

void fl_text_init(struct fl_text *text, struct fl_str content, struct fl_warnings *warnings)
{
    char *copy = fl_xstr(content);

    *text = (struct fl_text){
        .at = copy, .copy = copy, .next = copy, .end = copy + content.len, .warnings = warnings};
}

int fl_text_finish(struct fl_text *text, char *why)
{
    free(text->copy);
    if (!has_failed(text))
        return FL_OK;
    memcpy(why, text->why, sizeof text->why);
    return FL_E_INVALID;
}

static bool is_end_or_comment(const char *at)
{
    at += strspn(at, FL_BLANKS);
    return *at == '\0' || *at == '#' || *at == ';';
}

/* Whether the line is a [section] header. An address such as [::1] and a list in brackets are not
 * headers. */
static bool is_section_header(const char *line)
{
    size_t len = strcspn(line, "]:,/=");

    return line[0] == '[' && line[len] == ']' && is_end_or_comment(line + len + 1);
}

/* Advances to the next line of the file, and trims it. A byte order mark is removed from any line,
 * not only the first, because files get concatenated. */
static void cut_line(struct fl_text *text)
{
    char *begin = text->next, *end = begin;
    struct fl_str line;

    while (end < text->end && *end != '\n' && *end != '\r')
        end++;
    text->next = end + (end[0] == '\r' && end[1] == '\n' ? 2 : 1);
    text->line++;
    line = fl_value_trim((struct fl_str){begin, (size_t)(end - begin)});
    if (!fl_value_is_text(line))
        fl_text_refuse(text, FL_VALUE_NOT_TEXT);
    text->at = begin + (line.data - begin);
    text->at[line.len] = '\0';
    text->indent = 0;
    for (const char *c = begin; c < text->at; c++)
        text->indent += *c == '\t' ? 8 : fl_is_blank(*c);
}

bool fl_text_next_line(struct fl_text *text)
{
    bool is_first = text->line == 0;

    while (!has_failed(text) && text->next < text->end) {
        cut_line(text);
        if (is_section_header(text->at) && text->indent != 0 && !is_first)
            fl_text_warn(
                text,
                "is read as a section header: if you meant it as a list item, put it in quotes");
        if (is_section_header(text->at))
            text->section = text->line;
        else if (strncmp(text->at, "//", 2) == 0)
            fl_text_refuse(text, "begins with //: a comment begins with # or ;");
        else if (fl_text_has_word(text))
            return true;
    }
    return false;
}

/* --- Words --- */

bool fl_text_has_word(const struct fl_text *text)
{
    return !has_failed(text) && !is_end_or_comment(text->at);
}

/* Returns the length of the unquoted word at `at`, not counting a comma at its end. */
static size_t plain_len(const char *at)
{
    size_t len = strcspn(at, FL_BLANKS "\"");
    const char *quote = memmem(at, len, ",'", 2);

    if (quote != NULL && fl_value_quoted_len(quote + 1) != 0)
        len = (size_t)(quote - at) + 1;
    return len > 1 && at[len - 1] == ',' ? len - 1 : len;
}

bool fl_text_word(struct fl_text *text, struct fl_text_word *ret_word)
{
    char *at = text->at + strspn(text->at, FL_BLANKS), *next;
    size_t len = fl_value_quoted_len(at);

    *ret_word = (struct fl_text_word){.text = {at, 0}, .is_quoted = len != 0};
    if (*at == '\0' || *at == '#' || (*at == ';' && fl_is_blank(at[1])))
        return false;
    if (ret_word->is_quoted) {
        ret_word->text.len = fl_value_unquote(at, at);
    } else {
        ret_word->text.len = len = plain_len(at);
        if (len == 0)
            fl_text_refuse(text, NOT_CLOSED);
    }
    at += len;
    next = at + strspn(at, FL_BLANKS);
    ret_word->has_comma = *next == ',' && (next == at || fl_is_blank(next[1]));
    if (next == at && !ret_word->has_comma && !is_end_or_comment(at))
        fl_text_refuse(text, "has a quote inside a word: quote the whole word");
    text->at = next + ret_word->has_comma;
    return !has_failed(text);
}

char *fl_text_rest(struct fl_text *text)
{
    char *rest = text->at + strspn(text->at, FL_BLANKS), *end = rest;

    do {
        char *word = end + strspn(end, FL_BLANKS);
        size_t len = fl_value_quoted_len(word);

        if (len == 0) {
            len = strcspn(word, FL_BLANKS);
            if (*word == '"')
                fl_text_refuse(text, NOT_CLOSED);
        }
        end = word + len;
    } while (!is_end_or_comment(end) && !has_failed(text));
    *end = '\0';
    text->at = end;
    return rest;
}

static bool needs_quotes(struct fl_str word)
{
    if (word.len == 0 || strchr(";,", word.data[0]) != NULL || word.data[word.len - 1] == ',' ||
        fl_str_has_prefix(word, FL_STR("//")))
        return true;
    for (size_t i = 0; i < word.len; i++) {
        if (strchr(FL_BLANKS "\"'\\#", word.data[i]) != NULL)
            return true;
    }
    return fl_value_lookalike_fault(word) != NULL;
}

void fl_text_put_word(struct fl_buf *buf, struct fl_str word, bool is_quoted)
{
    if (!is_quoted && !needs_quotes(word)) {
        fl_buf_put(buf, word.data, word.len);
        return;
    }
    fl_buf_put_u8(buf, '"');
    for (size_t i = 0; i < word.len; i++) {
        if (word.data[i] == '"' || word.data[i] == '\\')
            fl_buf_put_u8(buf, '\\');
        fl_buf_put_u8(buf, (uint8_t)word.data[i]);
    }
    fl_buf_put_u8(buf, '"');
}
