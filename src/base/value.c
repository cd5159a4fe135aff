#include "base/value.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"
#define SEPARATORS      "," FL_BLANKS

static struct fl_str after(struct fl_str text, size_t n)
{
    return (struct fl_str){text.data + n, text.len - n};
}

static bool contains(struct fl_str text, const char *part)
{
    return text.len != 0 && memmem(text.data, text.len, part, strlen(part)) != NULL;
}

static bool ends_in(struct fl_str text, char c)
{
    return text.len != 0 && text.data[text.len - 1] == c;
}

/* Converts a letter to lower case, and _ to -. It avoids tolower(), which depends on the
 * application's locale. */
static int fold(char c)
{
    if (c >= 'A' && c <= 'Z')
        return c - 'A' + 'a';
    return c == '_' ? '-' : c;
}

bool fl_is_blank(char c)
{
    return c != '\0' && strchr(FL_BLANKS, c) != NULL;
}

bool fl_value_is_ascii(struct fl_str text)
{
    for (size_t i = 0; i < text.len; i++) {
        if ((uint8_t)text.data[i] > '~')
            return false;
    }
    return true;
}

bool fl_value_is_text(struct fl_str text)
{
    return text.len == 0 || (fl_str_is_utf8(text) && memchr(text.data, '\0', text.len) == NULL);
}

struct fl_str fl_value_trim(struct fl_str text)
{
    while (fl_str_has_prefix(text, FL_STR(BYTE_ORDER_MARK)))
        text = after(text, strlen(BYTE_ORDER_MARK));
    while (text.len != 0 && fl_is_blank(text.data[0]))
        text = after(text, 1);
    while (text.len != 0 && fl_is_blank(text.data[text.len - 1]))
        text.len--;
    return text;
}

struct fl_str fl_value_chomp(struct fl_str text)
{
    while (ends_in(text, '\n') || ends_in(text, '\r'))
        text.len--;
    return text;
}

bool fl_value_is(struct fl_str text, const char *words)
{
    while (*words != '\0') {
        size_t len = strcspn(words, " "), same = 0;

        while (len == text.len && same < len && fold(text.data[same]) == fold(words[same]))
            same++;
        if (same == len)
            return true;
        words += len + (words[len] == ' ');
    }
    return false;
}

/* --- What editors and web pages add --- */

/* Whether `text` starts with one of the non-ASCII `characters`. A byte search is enough, because in
 * UTF-8 one character cannot match in the middle of another. */
static bool begins_with_any(struct fl_str text, const char *characters)
{
    size_t len = (uint8_t)text.data[0] >= 0xe0 ? 3 : 2;

    return (uint8_t)text.data[0] >= 0xc2 && text.len >= len &&
           memmem(characters, strlen(characters), text.data, len) != NULL;
}

const char *fl_value_lookalike_fault(struct fl_str text)
{
    for (size_t i = 0; i < text.len; i++) {
        struct fl_str rest = after(text, i);
        bool begins_word = i == 0 || strchr(SEPARATORS "=", text.data[i - 1]) != NULL;

        if (begins_with_any(rest, "\u00a0\u2007\u202f"))
            return "has a no-break space: type a plain space, or remove it";
        if (begins_with_any(rest, "\u00ad\u2002\u2003\u2009\u200a\u200b\u200e\u200f\u2028\u2060"
                                  "\ufeff"))
            return "has an invisible character, such as a zero-width space: type it again";
        /* A curly quote inside a word is an apostrophe, and is accepted. */
        if (begins_word && begins_with_any(rest, "\u2018\u2019\u201a\u201c\u201d\u201e"))
            return "has curly quotes: type straight quotes (\")";
    }
    return NULL;
}

/* --- Booleans, times and sizes --- */

bool fl_value_bool(struct fl_str text, bool *ret_value)
{
    text = fl_value_trim(text);
    *ret_value = fl_value_is(text, "yes true on 1");
    return *ret_value || fl_value_is(text, "no false off 0");
}

/* A unit of time or size, with its space-separated spellings. An array of units ends with {0}. */
struct unit {
    const char *names;
    uint64_t factor;
};

/* A number with a unit, such as "1.5h". The number is whole + fraction / scale. */
struct term {
    uint64_t whole, fraction, scale;
    struct fl_str unit;
};

static struct fl_str take_range(struct fl_str *text, char low, char high)
{
    struct fl_str taken = {text->data, 0};

    while (taken.len < text->len && fold(text->data[taken.len]) >= low &&
           fold(text->data[taken.len]) <= high)
        taken.len++;
    *text = after(*text, taken.len);
    return taken;
}

static bool take_term(struct fl_str *text, struct term *ret_term)
{
    *ret_term = (struct term){.scale = 1};
    if (text->len == 0 || (text->data[0] != '.' && !fl_str_to_number(take_range(text, '0', '9'),
                                                                     UINT64_MAX, &ret_term->whole)))
        return false;
    if (fl_str_has_prefix(*text, FL_STR("."))) {
        struct fl_str digits;

        *text = after(*text, 1);
        digits = take_range(text, '0', '9');
        if (digits.len > 6 || !fl_str_to_number(digits, UINT64_MAX, &ret_term->fraction))
            return false;
        for (size_t i = 0; i < digits.len; i++)
            ret_term->scale *= 10;
    }
    *text = fl_value_trim(*text);
    ret_term->unit = take_range(text, 'a', 'z');
    *text = fl_value_trim(*text);
    return true;
}

/* Returns the factor of the unit with this name, or 0 if the unit is unknown. */
static uint64_t factor_of(struct fl_str name, const struct unit *units)
{
    while (units->names != NULL && !fl_value_is(name, units->names))
        units++;
    return units->factor;
}

/* Adds the term, multiplied by `factor`, to `sum`, and returns false if it is invalid or overflows.
 * It rounds up, because a result of 0 often means "off". A fraction of the smallest unit is
 * refused, because "1.000" may mean a thousand. */
static bool add_term(const struct term *term, uint64_t factor, uint64_t *sum)
{
    uint64_t whole, part = (term->fraction * factor + term->scale - 1) / term->scale;

    return factor != 0 && (factor > 1 || term->scale == 1) &&
           !__builtin_mul_overflow(term->whole, factor, &whole) &&
           !__builtin_add_overflow(*sum, whole, sum) && !__builtin_add_overflow(*sum, part, sum);
}

bool fl_value_lacks_unit(struct fl_str text)
{
    struct term term;
    uint64_t ms = 0;

    text = fl_value_trim(text);
    return take_term(&text, &term) && term.unit.len == 0 && text.len == 0 &&
           (!add_term(&term, 1000, &ms) || ms != 0);
}

bool fl_value_time(struct fl_str text, uint64_t bare_ms, uint64_t *ret_ms)
{
    static const struct unit units[] = {
        {"ms msec millisecond milliseconds", 1},
        {"s sec secs second seconds", 1000},
        {"m min mins minute minutes", 60000},
        {"h hr hrs hour hours", 3600000},
        {"d day days", 86400000},
        {0},
    };
    uint64_t previous = UINT64_MAX;

    *ret_ms = 0;
    text = fl_value_trim(text);
    do {
        struct term term;
        uint64_t factor;

        /* The unit "M" is refused as ambiguous, because systemd reads it as months. */
        if (!take_term(&text, &term) || fl_str_equal(term.unit, FL_STR("M")))
            return false;
        if (term.unit.len == 0)
            return previous == UINT64_MAX && text.len == 0 && add_term(&term, bare_ms, ret_ms);
        factor = factor_of(term.unit, units);
        if (factor >= previous || !add_term(&term, factor, ret_ms))
            return false;
        previous = factor;
    } while (text.len != 0);
    return true;
}

bool fl_value_size(struct fl_str text, uint64_t *ret_bytes)
{
    static const struct unit units[] = {
        {"b byte bytes", 1},
        {"kb", 1000},
        {"k ki kib", UINT64_C(1) << 10},
        {"mb", 1000000},
        {"m mi mib", UINT64_C(1) << 20},
        {"gb", 1000000000},
        {"g gi gib", UINT64_C(1) << 30},
        {"tb", 1000000000000},
        {"t ti tib", UINT64_C(1) << 40},
        {0},
    };
    struct term term;

    *ret_bytes = 0;
    text = fl_value_trim(text);
    return take_term(&text, &term) && text.len == 0 &&
           add_term(&term, term.unit.len != 0 ? factor_of(term.unit, units) : 1, ret_bytes);
}

/* --- Paths and prefixes --- */

struct fl_str fl_value_path(struct fl_str path)
{
    while (path.len > 1 && ends_in(path, '/'))
        path.len--;
    return path;
}

const char *fl_value_prefix(struct fl_str *prefix)
{
    if (contains(*prefix, "**"))
        return "has **: a prefix already matches names of any depth, so write payout/ or payout/*";
    prefix->len -= ends_in(*prefix, '*');
    return NULL;
}

const char *fl_value_prefix_doubt(struct fl_str prefix)
{
    if (contains(prefix, "*"))
        return "has a star that is matched literally: to use * as a wildcard, put it last and "
               "outside quotes";
    if (contains(prefix, "/;") || contains(prefix, "/#"))
        return "has # or ; as a part of a prefix: to start a comment, put a space before it";
    if (prefix.len != 0 && prefix.data[0] == '!')
        return "has a !, which is matched literally: a prefix cannot exclude names";
    if (contains(prefix, "${") || contains(prefix, "{{"))
        return "has a variable, which is not expanded: the text is matched literally";
    if ((prefix.len != 0 && strchr("^[{$`\"'", prefix.data[0]) != NULL) || contains(prefix, "/%") ||
        (ends_in(prefix, '.') && contains(prefix, "/.")))
        return "has a prefix that looks like a pattern or list: it is matched literally";
    return NULL;
}

/* --- Quotes and lists --- */

size_t fl_value_quoted_len(const char *text)
{
    if (text[0] != '"' && text[0] != '\'')
        return 0;
    for (size_t i = 1; text[i] != '\0'; i++) {
        /* A single quote closes only at the end of a word. In 'n'roll, both quotes are
         * apostrophes. */
        if (text[i] == text[0])
            return text[0] == '"' || strchr(SEPARATORS "=#;", text[i + 1]) != NULL ? i + 1 : 0;
        if (text[0] == '"' && text[i] == '\\' && text[i + 1] != '\0')
            i++;
    }
    return 0;
}

size_t fl_value_unquote(const char *text, char *out)
{
    size_t len = fl_value_quoted_len(text), n = 0;
    bool has_escapes = text[0] == '"';

    for (size_t i = 1; i + 1 < len; i++) {
        i += has_escapes && text[i] == '\\';
        out[n++] = text[i];
    }
    return n;
}

bool fl_value_unquote_whole(char *text)
{
    size_t len = fl_value_quoted_len(text);

    if (len == 0 || text[len] != '\0')
        return false;
    text[fl_value_unquote(text, text)] = '\0';
    return true;
}

char *fl_value_next_item(char **list, bool has_pairs)
{
    char *item = *list + strspn(*list, SEPARATORS), *at = item, *out = item;

    if (*at == '\0')
        return NULL;
    for (;;) {
        size_t len = fl_value_quoted_len(at);

        out += fl_value_unquote(at, out);
        at += len;
        len = strcspn(at, has_pairs ? SEPARATORS "=" : SEPARATORS);
        memmove(out, at, len);
        out += len;
        at += len;
        len = strspn(at, FL_BLANKS);
        if (!has_pairs || at[len] != '=')
            break;
        at += len + 1;
        at += strspn(at, FL_BLANKS);
        *out++ = '=';
    }
    *list = at + (*at != '\0');
    *out = '\0';
    return item;
}

/* --- Misspelt names --- */

/* Whether at most `n_edits` edits turn `a` into `b`. An edit adds, removes or changes one letter,
 * or swaps two adjacent letters. */
static bool is_within_edits(struct fl_str a, struct fl_str b, size_t n_edits)
{
    while (a.len != 0 && b.len != 0 && fold(a.data[0]) == fold(b.data[0])) {
        a = after(a, 1);
        b = after(b, 1);
    }
    if (a.len == 0 || b.len == 0 || n_edits == 0)
        return a.len + b.len <= n_edits;
    n_edits--;
    if (a.len > 1 && b.len > 1 && fold(a.data[0]) == fold(b.data[1]) &&
        fold(a.data[1]) == fold(b.data[0]) && is_within_edits(after(a, 2), after(b, 2), n_edits))
        return true;
    return is_within_edits(after(a, 1), b, n_edits) || is_within_edits(a, after(b, 1), n_edits) ||
           is_within_edits(after(a, 1), after(b, 1), n_edits);
}

bool fl_value_is_service_link(const char *variable)
{
    return strstr(variable, "_PORT=tcp://") != NULL || strstr(variable, "_PORT=udp://") != NULL ||
           strstr(variable, "_PORT=sctp://") != NULL;
}

bool fl_value_resembles(struct fl_str typed, const char *name)
{
    /* Other programs add these words before or after the names of similar settings, so users may
     * add them out of habit. */
    static const char heads[] = "access auth client data ssl tls";
    static const char tails[] = "addr address bundle cert file ms name path url";
    struct fl_str wanted = fl_str_from(name);
    size_t n_edits = wanted.len < 7 ? 1 : 2;

    if (typed.len <= 2) /* CI is no misspelling of CA */
        return is_within_edits(typed, wanted, 0);
    for (size_t i = 0; i < typed.len; i++) {
        bool is_separated = fold(typed.data[i]) == '-'; /* match both CA_CERT and CACERT */
        struct fl_str head = {typed.data, i}, tail = after(typed, i + is_separated);

        if ((fl_value_is(head, heads) && is_within_edits(tail, wanted, is_separated)) ||
            (fl_value_is(tail, tails) && is_within_edits(head, wanted, is_separated)))
            return true;
    }
    return is_within_edits(typed, wanted, n_edits);
}
