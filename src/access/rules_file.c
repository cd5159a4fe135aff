#include "access/rules_file.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/error.h"
#include "base/value.h"

#define IDENTITIES_MAX 1000 /* in one line */
#define NOT_A_RULE     "must be WHO RIGHTS NAMES, such as: payments acquire,read payout/"

/* The word "all", which includes admin only for all names. */
enum { EVERY_RIGHT = FL_RIGHTS_ALL + 1 };

/* Reads one line. */
struct parser {
    struct fl_text *text;
    struct fl_buf *rules;
    struct fl_access_rule identities[IDENTITIES_MAX];
    size_t n_identities;
    unsigned rights;
};

const char *fl_rules_read_serial(struct fl_text *text, uint64_t *ret_serial)
{
    struct fl_text_word keyword, number;

    if (!fl_text_word(text, &keyword) || !fl_value_is(keyword.text, "serial") ||
        !fl_text_word(text, &number) ||
        !fl_str_to_number(number.text, FL_RULES_SERIAL_MAX, ret_serial) || *ret_serial == 0 ||
        fl_text_has_word(text))
        return "must be the serial number of the rules, which is 1 or more, for example: serial 1";
    return NULL;
}

/* Removes a wildcard. A doubtful word keeps the meaning that allows less. */
static struct fl_str read_pattern(struct fl_text *text, struct fl_str word, bool is_quoted)
{
    if (!is_quoted) {
        fl_text_refuse(text, fl_value_lookalike_fault(word));
        fl_text_refuse(text, fl_value_prefix(&word));
    }
    if (!is_quoted && fl_value_is(word, "all any everyone everybody everything none"))
        fl_text_warn(text, "has a word such as \"all\" that is taken literally, as a name: write * "
                           "to match everything. If you do mean that name, quote it");
    else if (!is_quoted && memchr(word.data, ',', word.len) != NULL)
        fl_text_warn(text, "has a comma, which is read as part of a name: add a space after it if "
                           "you meant a list, or quote the name if not");
    else if (!is_quoted || (word.len != 0 && word.data[word.len - 1] == '*'))
        fl_text_warn(text, fl_value_prefix_doubt(word));
    return word;
}

static void add_identity(struct parser *parser, const struct fl_text_word *word)
{
    struct fl_text *text = parser->text;
    struct fl_access_rule rule = {.who = read_pattern(text, word->text, word->is_quoted)};

    rule.is_who_prefix = rule.who.len != word->text.len;
    if (!word->is_quoted && fl_str_equal(word->text, FL_STR("anonymous")))
        rule.who.len = 0;
    else if (fl_value_is(word->text, "anonymous"))
        fl_text_warn(text, "is read as a client's name, not as a keyword: to match unauthenticated "
                           "clients, write anonymous in lower case without quotes");
    else if (word->text.len == 0)
        fl_text_refuse(text,
                       "has an empty identity: write anonymous for clients without authentication");
    if (parser->n_identities == IDENTITIES_MAX)
        fl_text_refuse(text, "has more than 1,000 identities: split the line");
    else
        parser->identities[parser->n_identities++] = rule;
}

static unsigned right_of(struct fl_str text)
{
    for (unsigned right = FL_RIGHT_ACQUIRE; right <= FL_RIGHT_ADMIN; right <<= 1)
        if (fl_value_is(text, fl_right_text((enum fl_right)right)))
            return right;
    return fl_value_is(text, "all") ? EVERY_RIGHT : 0;
}

/* Parses rights separated by commas; 0: unknown right. */
static unsigned read_rights(struct fl_str text)
{
    unsigned rights = 0;

    for (;;) {
        const char *comma = text.len != 0 ? memchr(text.data, ',', text.len) : NULL;
        size_t len = comma != NULL ? (size_t)(comma - text.data) : text.len;
        unsigned right = right_of(fl_value_trim((struct fl_str){text.data, len}));

        if (right == 0)
            return 0;
        rights |= right;
        if (comma == NULL)
            return rights;
        text = (struct fl_str){comma + 1, text.len - len - 1};
    }
}

/* One rule for each identity of the line. */
static void add_rules(struct parser *parser, struct fl_str prefix)
{
    unsigned rights = parser->rights & FL_RIGHTS_ALL;
    char fault[80];

    if ((parser->rights & EVERY_RIGHT) != 0)
        rights |= prefix.len == 0 ? FL_RIGHTS_ALL : FL_RIGHTS_ALL & ~FL_RIGHT_ADMIN;
    for (size_t i = 0; i < parser->n_identities && parser->rules->len <= FL_RULES_BYTES_MAX; i++) {
        struct fl_access_rule rule = parser->identities[i];

        rule.prefix = prefix;
        rule.rights = (uint8_t)rights;
        fl_text_refuse(parser->text, fl_access_rule_fault(&rule));
        fl_access_rule_put(parser->rules, &rule);
    }
    if (parser->rules->len > FL_RULES_BYTES_MAX) {
        snprintf(fault, sizeof fault, "exceeds the limit: the rules are larger than %u KiB",
                 (unsigned)(FL_RULES_BYTES_MAX / 1024));
        fl_text_refuse(parser->text, fault);
    }
}

static bool ends_like_prefix(struct fl_str text)
{
    return text.len > 1 && strchr("/*:", text.data[text.len - 1]) != NULL;
}

/* "a/,b/" are two prefixes, but "a,b/" is one. */
static void add_prefixes(struct parser *parser, const struct fl_text_word *word)
{
    struct fl_str part = {word->text.data, 0};

    if (word->text.len == 0) /* as a template leaves an unset variable */
        fl_text_refuse(parser->text, "has an empty prefix, which would match all names: write the "
                                     "prefix, or * if you mean all names");
    for (size_t i = 0; i < word->text.len; i++) {
        if (!word->is_quoted && word->text.data[i] == ',' && i + 1 < word->text.len &&
            ends_like_prefix(part)) {
            add_rules(parser, read_pattern(parser->text, part, false));
            part = (struct fl_str){word->text.data + i + 1, 0};
        } else {
            part.len++;
        }
    }
    add_rules(parser, read_pattern(parser->text, part, word->is_quoted));
}

static bool is_foreign_comment(const char *at)
{
    at += strspn(at, FL_BLANKS);
    return strncmp(at, "//", 2) == 0 || (strncmp(at, "/*", 2) == 0 && strstr(at, "*/") != NULL);
}

/* `word` is the first. Blanks alone separate only evident prefixes: a misspelt right, or half of a
 * name with a blank, must not give access. */
static void read_prefixes(struct parser *parser, struct fl_text_word word)
{
    struct fl_text *text = parser->text;
    bool is_after_blank = false, has_more;

    do {
        bool is_before_blank;

        has_more = fl_text_has_word(text);
        is_before_blank = has_more && !word.has_comma;
        if ((is_after_blank || is_before_blank) && !word.is_quoted && !ends_like_prefix(word.text))
            fl_text_refuse(text,
                           NOT_A_RULE "; quote a name with blanks, or put commas between prefixes");
        if (!has_more && word.has_comma && !word.is_quoted && !ends_like_prefix(word.text) &&
            word.text.data[word.text.len] == ',')
            word.text.len++; /* no list: the prefix ends in a comma */
        add_prefixes(parser, &word);
        is_after_blank = is_before_blank;
        if (has_more && is_foreign_comment(text->at))
            fl_text_refuse(
                text,
                "has // or /* after a prefix: begin a comment with # or ;, or quote the prefix");
    } while (has_more && fl_text_word(text, &word));
}

/* Returns NULL, or the error. */
static const char *read_rule(struct parser *parser)
{
    struct fl_text *text = parser->text;
    struct fl_text_word word = {.has_comma = true};
    bool needs_right = true;

    parser->n_identities = 0;
    parser->rights = 0;
    while (word.has_comma && fl_text_word(text, &word))
        add_identity(parser, &word);
    if (fl_value_is(word.text, "serial") && strspn(text->at, "0123456789") != 0)
        return "repeats the serial number: remove this line, and raise the number in the first "
               "serial line";
    while (fl_text_word(text, &word)) {
        unsigned rights = read_rights(word.text);

        if (!needs_right && (rights == 0 || word.is_quoted || !fl_text_has_word(text))) {
            read_prefixes(parser, word);
            return NULL;
        }
        if (rights == 0)
            return "has an unknown right: use acquire, read, watch, force, admin or all";
        if (!needs_right && word.has_comma)
            return "has a word that could be either an access right or a prefix: put commas "
                   "between all rights, or quote the prefix";
        parser->rights |= rights;
        needs_right = word.has_comma;
    }
    return NOT_A_RULE;
}

const char *fl_rules_read_line(struct fl_text *text, struct fl_buf *rules)
{
    struct parser *parser = fl_xalloc(sizeof *parser);
    const char *fault;

    parser->text = text;
    parser->rules = rules;
    fault = read_rule(parser);
    free(parser);
    return fault;
}
