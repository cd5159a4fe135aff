/* Converts an option's value to its plain, normalised form. For example, 10m becomes 600000, and a
 * prefix loses its trailing star. */
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/endpoint.h"
#include "base/error.h"
#include "base/value.h"
#include "daemon/option_row.h"

#define SWITCHES "on off yes no true false none null nil enabled disabled"

static void warn_about(struct fl_options *o, const struct fl_option_value *value, const char *doubt)
{
    if (doubt != NULL)
        fl_warnings_add(&o->warnings, "%s %s", value->place, doubt);
}

/* A limit or a strict prefix that matches no real name protects nothing. So a doubt about it is an
 * error, unless quotes say that the text is meant. `doubt` may be NULL. */
static int weigh_doubt(struct fl_options *o, const struct fl_option_value *value, const char *doubt,
                       char *why)
{
    if (doubt == NULL || value->is_quoted || (value->row->traits & PROTECTS) == 0) {
        warn_about(o, value, doubt);
        return FL_OK;
    }
    snprintf(why, FL_OPTIONS_WHY_BYTES,
             "%s %s. If you mean this prefix literally, put it in quotes", value->place, doubt);
    return FL_E_INVALID;
}

/* Appends the plain form of "HOST:PORT" or "ID=HOST:PORT". Returns an error text, or NULL. */
static const char *put_endpoint(struct fl_options *o, const struct row *row, const char *item,
                                struct fl_buf *plain)
{
    const char *equals = strchr(item, '='), *address = item, *fault;
    char endpoint[FL_ENDPOINT_BYTES] = "";

    if ((row->traits & PAIRS) != 0) {
        if (equals == NULL)
            return NULL; /* `plain` stays empty, which the setter refuses */
        address = equals + 1;
    }
    fault = fl_endpoint_read(fl_str_from(address), (enum fl_port)row->max, endpoint,
                             &o->has_tls_scheme);
    /* Translate localhost here, because a listener does not resolve host names. */
    if (address == item && fl_str_has_prefix(fl_str_from(endpoint), FL_STR("localhost:")))
        fl_buf_printf(plain, "127.0.0.1%s", strchr(endpoint, ':'));
    else
        fl_buf_printf(plain, "%.*s%s", (int)(address - item), item, endpoint);
    return fault;
}

/* Returns the prefix in "PREFIX" or "PREFIX=N", as it was typed. */
static struct fl_str prefix_of(const struct row *row, const char *item)
{
    const char *equals = (row->traits & PAIRS) != 0 ? strrchr(item, '=') : NULL;

    return (struct fl_str){item, equals != NULL ? (size_t)(equals - item) : strlen(item)};
}

/* Appends the plain form of "PREFIX" or "PREFIX=N". Returns an error text, or NULL. */
static const char *put_prefix(const struct row *row, const char *item, struct fl_buf *plain)
{
    struct fl_str prefix = prefix_of(row, item);
    const char *rest = item + prefix.len, *fault;

    if (fl_str_equal(prefix, FL_STR("*")))
        return "cannot be * (all names): list the prefixes individually";
    fault = fl_value_prefix(&prefix);
    fl_buf_printf(plain, "%.*s%s", FL_STR_ARGS(prefix), rest);
    return fault;
}

/* Returns why a valid prefix is probably not meant as it is typed, or NULL. */
static const char *prefix_doubt(const struct fl_option_value *value, const char *item)
{
    struct fl_str prefix = prefix_of(value->row, item);

    if (fl_value_is(prefix, "all any everything " SWITCHES) && !value->is_quoted)
        return "is not a keyword, and matches only names that begin with these letters: list the "
               "prefixes individually, or remove the option";
    (void)fl_value_prefix(&prefix);
    return fl_value_prefix_doubt(prefix);
}

/* Whether the audit log would go to a file with a name such as "stdout". */
static bool is_mistaken_audit_log(const struct row *row, struct fl_str text)
{
    return strcmp(row->name, "audit-log") == 0 && !fl_value_is(text, "none") &&
           fl_value_is(text, "- stdout stderr console syslog journal journald " SWITCHES);
}

/* Returns a warning if a path or name looks like a keyword or a shell expansion, since it will be
 * taken literally. Otherwise it returns NULL. */
static const char *word_doubt(const struct row *row, struct fl_str text)
{
    bool is_path = (row->traits & PATH) != 0;

    if ((row->traits & (FLAG | KEYWORD | SECRET)) != 0 || text.len == 0)
        return NULL;
    if (is_path &&
        (text.data[0] == '~' || text.data[0] == '$' || fl_str_contains(text, FL_STR("${"))))
        return "has ~ or $, which is not expanded here: write the full path";
    if (fl_value_is(text, SWITCHES) && !(is_path && fl_value_is(text, "none")))
        return "is not a keyword, and is taken literally: to turn the option off, remove the "
               "option";
    return NULL;
}

/* Appends the plain form of one item, and returns an error text or NULL. It does not catch every
 * invalid value, because the option's setter checks the rest. */
static const char *put_plain(struct fl_options *o, const struct fl_option_value *value,
                             const char *item, struct fl_buf *plain)
{
    unsigned traits = value->row->traits;
    struct fl_str text = fl_str_from(item);
    uint64_t number;

    if ((traits & PATH) == 0 && !fl_str_is_utf8(text))
        return "is not valid UTF-8";
    if ((traits & ENDPOINT) != 0)
        return put_endpoint(o, value->row, item, plain);
    if ((traits & PREFIX) != 0)
        return put_prefix(value->row, item, plain);
    if ((traits & LONG) != 0 && fl_value_lacks_unit(text))
        return "needs a unit: add ms, s, m, h or d to the number";
    if (((traits & TIME) != 0 &&
         fl_value_time(text, (traits & SECONDS) != 0 ? 1000 : 1, &number)) ||
        ((traits & SIZE) != 0 && fl_value_size(text, &number))) {
        fl_buf_printf(plain, "%" PRIu64, number);
        return NULL;
    }
    text = (traits & (PATH | NAME | SECRET)) != 0 ? fl_value_chomp(text) : fl_value_trim(text);
    if (is_mistaken_audit_log(value->row, text))
        return "is not a keyword: write \"log\" to use the normal log, \"none\" to turn the audit "
               "log off, or the path of a file";
    warn_about(o, value, word_doubt(value->row, text));
    if ((traits & PATH) != 0 && fl_value_is(text, "log none system"))
        traits |= KEYWORD;
    if ((traits & PATH) != 0)
        text = fl_value_path(text);
    for (size_t i = 0; i < text.len; i++)
        fl_buf_put_u8(plain, (uint8_t)((traits & KEYWORD) != 0 ? tolower((uint8_t)text.data[i])
                                                               : text.data[i]));
    return NULL;
}

/* Whether the first entry of `list` with the same KEY= as `item` has a different value. */
static bool contradicts_list(const char *list, const char *item)
{
    const char *equals = strrchr(item, '=');

    if (equals != NULL && memmem(item, (size_t)(equals - item), "://", 3) != NULL)
        return false; /* this = is part of a URL */
    while (equals != NULL && list != NULL && *list != '\0') {
        struct fl_str earlier = {list, strcspn(list, ",")};

        if (fl_str_has_prefix(earlier, (struct fl_str){item, (size_t)(equals - item) + 1}))
            return !fl_str_equal(earlier, fl_str_from(item));
        list += earlier.len + (list[earlier.len] == ',');
    }
    return false;
}

static int read_item(struct fl_options *o, const struct fl_option_value *value, const char *item,
                     char *why)
{
    const struct row *row = value->row;
    struct fl_buf plain = FL_BUF_INIT;
    const char *fault = put_plain(o, value, item, &plain);
    const char *doubt = (row->traits & PREFIX) != 0 ? prefix_doubt(value, item) : NULL;
    int r = FL_E_INVALID;

    fl_buf_put_u8(&plain, 0);
    item = (const char *)plain.data;
    if (fault == NULL && (row->traits & PAIRS) != 0 &&
        contradicts_list(o->texts[fl_option_row_index(row)], item)) {
        if ((row->traits & PREFIX) != 0)
            warn_about(o, value, "repeats a prefix: only the last limit for that prefix is used");
        else
            fault = "gives one ID twice, with different values: remove one";
    }
    if (fault != NULL) {
        snprintf(why, FL_OPTIONS_WHY_BYTES, "%s %s", value->place, fault);
    } else if (!fl_option_row_set(o, row, item)) {
        bool may_be_unicode = (row->traits & (NAME | PATH | SECRET | PREFIX)) != 0;

        snprintf(why, FL_OPTIONS_WHY_BYTES, "%s must be %s%s", value->place, row->form,
                 may_be_unicode || fl_value_is_ascii(fl_str_from(item))
                     ? ""
                     : ", but has a character that is not ASCII");
    } else {
        r = weigh_doubt(o, value, doubt, why);
    }
    fl_buf_deinit(&plain);
    return r;
}

/* Whether the text is a single prefix that contains a blank. "shared things/" is one prefix, but
 * "a/ b/" is two. */
static bool has_blank_within_prefix(const char *text)
{
    const char *blank = strchr(text, ' ');

    if (fl_value_quoted_len(text) != 0 || strchr(text, ',') != NULL)
        return false;
    for (; blank != NULL; blank = strchr(blank + 1, ' ')) {
        if (blank != text && strchr("/* \"'", blank[-1]) == NULL)
            return true;
    }
    return false;
}

/* Whether a list item looks like a setting. That happens when two lines were joined by mistake, as
 * in "a/ zone=eu-1a". */
static bool is_setting(const char *item)
{
    struct fl_str key = {item, strcspn(item, "=")};

    return item[key.len] == '=' && fl_option_row_find(key) != NULL;
}

static bool ends_like_prefix(const char *text)
{
    return text[0] != '\0' && strchr("/*:", text[strlen(text) - 1]) != NULL;
}

/* `text` is one prefix that has a blank. "shared things/" is evidently that, but "payout invoice"
 * is probably a list. */
static int read_prefix_with_blank(struct fl_options *o, const struct fl_option_value *value,
                                  const char *text, char *why)
{
    const char *doubt = "is one prefix with a blank in it: if you meant several prefixes, separate "
                        "them with commas";

    if (value->is_quoted && (value->row->traits & COMMAS) == 0)
        doubt = NULL;
    if (ends_like_prefix(text))
        warn_about(o, value, doubt);
    else if (weigh_doubt(o, value, doubt, why) < 0)
        return FL_E_INVALID;
    return read_item(o, value, text, why);
}

static int read_list(struct fl_options *o, const struct fl_option_value *list, char *why)
{
    static const char joined[] = "has a prefix that looks like KEY=VALUE: if you meant a setting, "
                                 "put it on its own line";
    unsigned traits = list->row->traits;
    char *rest = list->text;
    int r = FL_OK;

    while (r == FL_OK) {
        struct fl_option_value value = *list;
        const char *item;

        value.is_quoted |= fl_value_quoted_len(rest + strspn(rest, "," FL_BLANKS)) != 0;
        item = fl_value_next_item(&rest, (traits & PAIRS) != 0);
        if (item == NULL)
            break;
        if ((traits & (PREFIX | PAIRS)) == PREFIX && item != list->text && is_setting(item)) {
            if (ends_like_prefix(item))
                warn_about(o, &value, joined);
            else if (weigh_doubt(o, &value, joined, why) < 0)
                return FL_E_INVALID;
        }
        r = read_item(o, &value, item, why);
    }
    return r;
}

int fl_option_value_read(struct fl_options *o, const struct fl_option_value *given, char *why)
{
    struct fl_option_value value = *given;
    unsigned traits = value.row->traits;

    /* Remove enclosing quotes, because `docker --env-file` passes them on as part of the value. */
    if (!value.is_quoted && (traits & (PATH | NAME | SECRET)) == 0)
        value.is_quoted = fl_value_unquote_whole(value.text);
    if ((traits & LIST) == 0 || (*value.text == '\0' && (traits & COMMAS) == 0))
        return read_item(o, &value, value.text, why);
    if ((traits & (PREFIX | PAIRS)) == PREFIX && (value.is_quoted || (traits & COMMAS) == 0) &&
        has_blank_within_prefix(value.text))
        return read_prefix_with_blank(o, &value, value.text, why);
    return read_list(o, &value, why);
}
