/* Collects the options' values from the files, the environment and the command line. If an option
 * is set in several of these, only the last of them in that order counts. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/conf.h"
#include "base/error.h"
#include "base/file.h"
#include "base/value.h"
#include "daemon/option_row.h"

#define WHY_BYTES      FL_OPTIONS_WHY_BYTES
#define PLACE_BYTES    256
#define VARIABLE_BYTES 64
#define ENV_PREFIX     "FENCELOCK_"

/* The container image names its addresses in variables with this prefix. They replace the defaults,
 * so the operator's file overrides them. */
#define DEFAULT_PREFIX "FENCELOCK_DEFAULT_"
/* The image's FENCELOCK_DIR. */
#define IMAGE_DIR "/var/lib/fencelock"

enum source { DEFAULTS, FILES, ENVIRONMENT, COMMAND_LINE };

struct given {
    struct fl_option_value value; /* owns its strings */
    enum source source;
    /* The file that has the value; borrowed. This field and the following ones are used only for
     * values from files. */
    const char *path;
    unsigned line, section;
};

struct collector {
    struct fl_options *options;
    struct given *all; /* owned */
    size_t n, capacity;
    char *why;
};

static struct given *add_given(struct collector *c, enum source source, const struct row *row,
                               const char *text, const char *place)
{
    if (c->n == c->capacity) {
        c->capacity = fl_grow_capacity(c->capacity, c->n + 1, sizeof *c->all);
        c->all = fl_xrealloc(c->all, c->capacity * sizeof *c->all);
    }
    c->all[c->n] = (struct given){{row, fl_xstrdup(text), fl_xstrdup(place)}, source};
    return &c->all[c->n++];
}

/* Returns the option with this name or a similar one, or NULL. */
static const struct row *find_similar(struct fl_str typed)
{
    const struct row *row = fl_option_row_find(typed);

    for (size_t i = 0; row == NULL && fl_option_row_at(i) != NULL; i++) {
        if (fl_value_resembles(typed, fl_option_row_at(i)->name))
            row = fl_option_row_at(i);
    }
    return row;
}

/* The options that the access document has replaced. To ignore one would silently drop secrets or
 * lift a limit, so a misspelt one counts too. */
static bool is_replaced(struct fl_str typed)
{
    static const char *const names[] = {"credentials",    "client-acquires", "identity-acquires",
                                        "client-queries", "client-sessions", "client-holds",
                                        "client-waits"};

    for (size_t i = 0; i < FL_ARRAY_LEN(names); i++)
        if (fl_value_resembles(typed, names[i]))
            return true;
    return false;
}

static int refuse_replaced(struct collector *c, const char *place)
{
    snprintf(c->why, WHY_BYTES, "%.140s is no longer an option. " FL_OPTIONS_USE_DOCUMENT, place);
    return FL_E_INVALID;
}

/* --- Files --- */

static enum fl_conf_kind kind_of(struct fl_str key)
{
    const struct row *row = fl_option_row_find(key);

    if (row == NULL)
        return FL_CONF_UNKNOWN;
    if ((row->traits & LIST) != 0)
        return (row->traits & PAIRS) != 0 ? FL_CONF_PAIRS : FL_CONF_LIST;
    return (row->traits & SECRET) != 0 ? FL_CONF_SECRET : FL_CONF_SINGLE;
}

/* Decides whether a "#x" after a blank belongs to the value or starts a comment, and returns the
 * value. Names and prefixes may contain it, as in "rack #1" or "#a/, #b/". But a comment must not
 * become part of a prefix, which would then protect nothing. */
static const char *text_of(struct collector *c, const struct row *row,
                           const struct fl_conf_entry *entry, const char *place)
{
    const char *tail = entry->tight_comment;
    bool is_value;

    if (tail == NULL || (row->traits & (NAME | PREFIX)) == 0)
        return entry->value;
    is_value = strpbrk(tail, "/=0123456789") != NULL;
    for (const char *at = tail; *at != '\0'; at++)
        is_value = is_value && (!fl_is_blank(*at) || at[1] == '#' || strchr(",/", at[-1]) != NULL);
    fl_warnings_add(&c->options->warnings,
                    "%s has a # that %s: to make your intent clear, quote the value, or start the "
                    "comment with \"# \"",
                    place, is_value ? "is a part of the value" : "begins a comment");
    return is_value ? entry->literal : entry->value;
}

static bool enables_bootstrap(const struct row *row, const char *value)
{
    bool is_set;

    return strcmp(row->name, "bootstrap") == 0 && fl_value_bool(fl_str_from(value), &is_set) &&
           is_set;
}

static int collect_entry(struct collector *c, const char *path, const struct fl_conf_entry *entry)
{
    const struct row *row = fl_option_row_find(fl_str_from(entry->key));
    char place[PLACE_BYTES];
    struct given *given;

    snprintf(place, sizeof place, "\"%.30s\" in line %u of %s", entry->key, entry->line,
             FL_PATH_SHOWN(path));
    if (row == NULL && is_replaced(fl_str_from(entry->key)))
        return refuse_replaced(c, place);
    if (row == NULL) {
        row = find_similar(fl_str_from(entry->key));
        snprintf(c->why, WHY_BYTES, "%s is not a known option: see --%s", place,
                 row != NULL ? row->name : "help");
        return FL_E_INVALID;
    }
    if ((row->traits & VOUCHES) != 0) {
        snprintf(
            c->why, WHY_BYTES,
            "%s would apply to every restore: remove it, and pass --%s on the command line instead",
            place, row->name);
        return FL_E_INVALID;
    }
    given = add_given(c, FILES, row, text_of(c, row, entry, place), place);
    if (enables_bootstrap(row, given->value.text)) {
        snprintf(c->why, WHY_BYTES,
                 "%s would form a second cluster whenever the disk is missing: remove it, and "
                 "create a new cluster once with `fencelock init`. For a test, pass --bootstrap on "
                 "the command line",
                 place);
        return FL_E_INVALID;
    }
    given->value.is_quoted = entry->is_quoted;
    given->path = path;
    given->line = entry->line;
    given->section = entry->section;
    return FL_OK;
}

static int collect_file(struct collector *c, const char *path)
{
    struct fl_conf conf;
    int r = fl_conf_read(path, kind_of, &c->options->warnings, &conf, c->why);

    for (size_t i = 0; i < conf.n && r == FL_OK; i++)
        r = collect_entry(c, path, &conf.entries[i]);
    fl_conf_deinit(&conf);
    return r;
}

/* --- The environment, which also has the variables of clients and of other programs --- */

/* Returns the name of an environment entry of ours without its prefix, or an empty string. Clients
 * and Kubernetes have variables that look like misspelt options. */
static struct fl_str option_name_in(const char *entry)
{
    size_t len = strcspn(entry, "="), start = strcspn(entry, "_=") + 1;
    struct fl_str name;

    if (entry[len] != '=' || start > len || fl_value_is_service_link(entry) ||
        !fl_value_is((struct fl_str){entry, start - 1}, "fencelock fencelockd"))
        return FL_STR("");
    name = (struct fl_str){entry + start, len - start};
    return fl_value_is(name, "credential credential-file client-config lease-ms") ? FL_STR("")
                                                                                  : name;
}

static const char *variable_of(const struct row *row, char out[VARIABLE_BYTES])
{
    snprintf(out, VARIABLE_BYTES, ENV_PREFIX "%s", row->name);
    for (char *at = out; *at != '\0'; at++)
        *at = (char)(*at == '-' ? '_' : toupper(*at));
    return out;
}

/* Returns the option that the environment entry sets, or NULL. */
static const struct row *row_set_by(const char *entry)
{
    const struct row *row = fl_option_row_find(option_name_in(entry));
    char variable[VARIABLE_BYTES];

    if (row == NULL)
        return NULL;
    return fl_str_equal((struct fl_str){entry, strcspn(entry, "=")},
                        fl_str_from(variable_of(row, variable)))
               ? row
               : NULL;
}

/* Returns the address option whose default the environment entry sets, or NULL. */
static const struct row *row_preset_by(const char *entry)
{
    struct fl_str name;

    if (!fl_str_has_prefix(fl_str_from(entry), FL_STR(DEFAULT_PREFIX)) ||
        strchr(entry, '=') == NULL)
        return NULL;
    entry += strlen(DEFAULT_PREFIX);
    name = (struct fl_str){entry, strcspn(entry, "=")};
    return fl_value_is(name, "listen peer-listen http-listen") ? fl_option_row_find(name) : NULL;
}

/* With this variable, the Debian package checks a service whatever its command line is. */
static bool asks_for_check(const char *entry)
{
    static const char start[] = ENV_PREFIX "CHECK_CONFIG=";
    bool is_set;

    return strncmp(entry, start, strlen(start)) == 0 &&
           fl_value_bool(fl_str_from(entry + strlen(start)), &is_set) && is_set;
}

static void collect_environment(struct collector *c, char **environment)
{
    for (char **e = environment; *e != NULL; e++) {
        enum source source = row_preset_by(*e) != NULL ? DEFAULTS : ENVIRONMENT;
        const struct row *row = source == DEFAULTS ? row_preset_by(*e) : row_set_by(*e);
        const char *equals = strchr(*e, '=');
        char place[PLACE_BYTES];

        c->options->check_config |= asks_for_check(*e);
        /* Ignore an empty list, because deployment templates leave unused lists empty. */
        if (row == NULL || (equals[1] == '\0' && (row->traits & COMMAS) != 0))
            continue;
        snprintf(place, sizeof place, "the environment variable %.*s", (int)(equals - *e), *e);
        add_given(c, source, row, equals + 1, place);
    }
}

static bool is_given_as(const struct collector *c, const struct row *row, const char *text)
{
    for (size_t i = 0; i < c->n; i++)
        if (fl_option_row_index(c->all[i].value.row) == fl_option_row_index(row) &&
            strcmp(c->all[i].value.text, text) == 0)
            return true;
    return false;
}

static bool is_config_file(const struct fl_option_sources *sources, const char *path)
{
    for (int i = 1; i < sources->argc; i++)
        if (fl_options_file_at(sources, i) != NULL &&
            strcmp(fl_options_file_at(sources, i), path) == 0)
            return true;
    return false;
}

/* Refuses a variable that is nearly an option, because that option would stay off. The variable is
 * harmless if a start script passes its value on, as in --tls-ca "$FENCELOCK_TLS_CA_FILE". */
static int check_spelling(struct collector *c, const struct fl_option_sources *sources,
                          const char *entry)
{
    struct fl_str name = option_name_in(entry), variable = {entry, strcspn(entry, "=")};
    const char *text = entry + variable.len + 1;
    const struct row *row;
    char meant[VARIABLE_BYTES], place[PLACE_BYTES];

    if (name.len == 0 || *text == '\0' || row_set_by(entry) != NULL)
        return FL_OK;
    if (fl_value_resembles(name, "config") && !is_config_file(sources, text)) {
        snprintf(c->why, WHY_BYTES,
                 "the environment variable %.*s is not an option of fencelockd: pass --config "
                 "FILE, or unset the variable",
                 FL_STR_ARGS(variable));
        return FL_E_INVALID;
    }
    if (is_replaced(name)) {
        snprintf(place, sizeof place, "the environment variable %.*s", FL_STR_ARGS(variable));
        return refuse_replaced(c, place);
    }
    row = find_similar(name);
    if (row == NULL || is_given_as(c, row, text))
        return FL_OK;
    snprintf(c->why, WHY_BYTES,
             "the environment variable %.*s is not an option of fencelockd: did you mean %s? "
             "Rename or unset it",
             FL_STR_ARGS(variable), variable_of(row, meant));
    return FL_E_INVALID;
}

/* --- The command line --- */

static bool is_option(const char *word)
{
    struct fl_str name;

    if (strncmp(word, "--", 2) != 0)
        return false;
    name = (struct fl_str){word + 2, strcspn(word + 2, "=")};
    return fl_option_row_find(name) != NULL || fl_value_is(name, "config check-config");
}

/* Reads one argument, "--name=value" or "--name value". It advances *i if the value is the next
 * word. Error messages never quote a value, because it may be a password. */
static int collect_argument(struct collector *c, const struct fl_option_sources *sources, int *i)
{
    const char *word = sources->argv[*i], *text = NULL;
    struct fl_str option = {word, strcspn(word, "= ")};
    bool is_config = fl_value_is(option, "--config"), flag;
    const char *next = *i + 1 < sources->argc ? sources->argv[*i + 1] : NULL;
    const struct row *row = strncmp(word, "--", 2) == 0
                                ? fl_option_row_find((struct fl_str){word + 2, option.len - 2})
                                : NULL;
    char place[100];

    snprintf(place, sizeof place, "%.*s", FL_STR_ARGS(option));
    if (word[0] != '-' || word[option.len] == ' ') {
        snprintf(c->why, WHY_BYTES,
                 "argument %d is not --OPTION or --OPTION=VALUE: check its quotes, or see --help",
                 *i);
        return FL_E_INVALID;
    }
    if (row == NULL && option.len > 2 && is_replaced((struct fl_str){word + 2, option.len - 2}))
        return refuse_replaced(c, place);
    if (row == NULL && !is_config) {
        snprintf(c->why, WHY_BYTES, "unknown option \"%s\": see --help", place);
        return FL_E_INVALID;
    }
    if (word[option.len] == '=')
        text = word + option.len + 1;
    else if (!is_config && (row->traits & FLAG) != 0 && !fl_value_bool(fl_str_from(next), &flag))
        text = "yes";
    /* Do not take the next option as the value, as could happen after an empty shell variable. */
    else if (next != NULL && !is_option(next))
        text = sources->argv[++*i];
    if (text == NULL) {
        snprintf(c->why, WHY_BYTES, "%s needs a %s", place, is_config ? "path" : "value");
        return FL_E_INVALID;
    }
    if (is_config)
        return collect_file(c, text);
    add_given(c, COMMAND_LINE, row, text, place);
    return FL_OK;
}

/* Whether `next` is the value of `option`, by the same rules as in collect_argument(). `next` may
 * be NULL. */
static bool takes_next(const char *option, const char *next)
{
    const struct row *row = fl_option_row_find(fl_str_from(option + 2));
    bool flag;

    if (next == NULL || is_option(next))
        return false;
    if (row == NULL)
        return fl_value_is(fl_str_from(option), "--config");
    return (row->traits & FLAG) == 0 || fl_value_bool(fl_str_from(next), &flag);
}

int fl_options_gather_operands(const struct fl_option_sources *sources, char *why)
{
    char **words = sources->argv + 2;
    int n = 0;

    for (int i = 0; words[i] != NULL; i++) {
        char *word = words[i];

        if (is_option(word)) {
            i += takes_next(word, words[i + 1]);
        } else if (word[0] != '-' || word[1] == '\0' || (i == 0 && access(word, F_OK) == 0)) {
            memmove(&words[n + 1], &words[n], (size_t)(i - n) * sizeof *words);
            words[n++] = word;
        } else if (n == 0) {
            snprintf(why, WHY_BYTES, "unknown option \"%.*s\": see --help",
                     (int)strcspn(word, "= "), word);
            return FL_E_INVALID;
        } else {
            break; /* fl_options_read() will report the unknown option */
        }
    }
    return n;
}

const char *fl_options_file_at(const struct fl_option_sources *sources, int i)
{
    const char *word = sources->argv[i], *end = word + strcspn(word, "=");

    if (!fl_value_is((struct fl_str){word, (size_t)(end - word)}, "--config"))
        return NULL;
    return *end == '=' ? end + 1 : sources->argv[i + 1];
}

uint64_t fl_options_stamp_files(const struct fl_option_sources *sources)
{
    uint64_t stamp = 0;

    for (int i = 1; i < sources->argc; i++)
        if (fl_options_file_at(sources, i) != NULL)
            stamp = fl_file_stamp(stamp, fl_options_file_at(sources, i));
    return stamp;
}

/* --- Applying the values --- */

/* Quotes say that an unusual character is meant. */
static const char *unquoted_lookalike_fault(const char *text)
{
    const char *fault = NULL;

    for (size_t len; *text != '\0' && fault == NULL; text += len + strspn(text + len, ", \t")) {
        len = fl_value_quoted_len(text);
        if (len == 0) {
            len = strcspn(text, ", \t");
            fault = fl_value_lookalike_fault((struct fl_str){text, len});
        }
    }
    return fault;
}

/* Checks prefixes for lookalike characters, and any value for being set twice in one
 * file. `earlier` is the previous value of the same option, or NULL. */
static int check_given(struct collector *c, const struct given *given, const struct given *earlier)
{
    unsigned traits = given->value.row->traits;
    const char *fault = NULL;

    /* A zone or a data directory with such a character would silently be another one. These can be
     * quoted only in a file. */
    if ((traits & (PREFIX | (given->source == FILES ? NAME | PATH : 0))) != 0 &&
        !given->value.is_quoted)
        fault = unquoted_lookalike_fault(given->value.text);
    if (given->source == FILES && earlier != NULL && earlier->path == given->path &&
        (traits & LIST) == 0) {
        if (earlier->section != given->section)
            fault = "is also set in another section: a file describes only one node";
        else
            fl_warnings_add(&c->options->warnings, "%s replaces line %u", given->value.place,
                            earlier->line);
    }
    if (fault == NULL)
        return FL_OK;
    snprintf(c->why, WHY_BYTES, "%s %s", given->value.place, fault);
    return FL_E_INVALID;
}

static void note_origin(struct fl_buf *origin, const struct given *given,
                        const struct given *earlier)
{
    bool is_added = earlier != NULL && (given->value.row->traits & LIST) != 0;

    if (is_added && given->source != COMMAND_LINE)
        fl_buf_printf(origin, ", ");
    else
        fl_buf_clear(origin);
    if (given->source != FILES)
        fl_buf_printf(origin, "%s",
                      given->source == COMMAND_LINE ? "the command line" : given->value.place);
    else if (is_added && earlier->path == given->path)
        fl_buf_printf(origin, "%u", given->line);
    else
        fl_buf_printf(origin, "%s, line %u", FL_PATH_SHOWN(given->path), given->line);
}

/* In a container, the operator may not know that the image's variable overrides the file, and the
 * data would miss its volume. To prefer the file instead could take a node away from its data. */
static int check_overridden_dir(struct collector *c, const struct given *loser,
                                const struct given *winner)
{
    if (strcmp(loser->value.row->name, "dir") != 0 || loser->source != FILES ||
        winner->source != ENVIRONMENT || strcmp(winner->value.text, IMAGE_DIR) != 0 ||
        fl_str_equal(fl_value_path(fl_str_from(loser->value.text)), FL_STR(IMAGE_DIR)))
        return FL_OK;
    snprintf(c->why, WHY_BYTES,
             "%s contradicts FENCELOCK_DIR=" IMAGE_DIR ", which the container image sets. Remove "
             "that line and mount the volume at " IMAGE_DIR
             ", or set FENCELOCK_DIR to the directory that you want",
             loser->value.place);
    return FL_E_INVALID;
}

static int apply_all(struct collector *c)
{
    struct fl_options *o = c->options, overridden = {0};
    const struct given *winner[FL_OPTIONS_MAX] = {0}, *last[FL_OPTIONS_MAX] = {0};
    struct fl_buf origins[FL_OPTIONS_MAX] = {0};
    int r = FL_OK;

    for (size_t i = 0; i < c->n; i++) {
        const struct given **best = &winner[fl_option_row_index(c->all[i].value.row)];

        if (*best == NULL || (*best)->source < c->all[i].source)
            *best = &c->all[i];
    }
    for (size_t i = 0; i < c->n && r == FL_OK; i++) {
        const struct given *given = &c->all[i];
        size_t option = fl_option_row_index(given->value.row);

        if (given->source < winner[option]->source) {
            /* A value that is overridden must still be valid. */
            r = fl_option_value_read(&overridden, &given->value, c->why);
            fl_options_deinit(&overridden);
            if (r == FL_OK)
                r = check_overridden_dir(c, given, winner[option]);
            if ((given->value.row->traits & LIST) != 0)
                fl_warnings_add(&o->warnings,
                                "%s overrides the list that is set in %s. The two lists are not "
                                "merged: to use both, put all items in one place",
                                winner[option]->value.place,
                                given->source == FILES ? FL_PATH_SHOWN(given->path)
                                                       : given->value.place);
            else if (given->source != DEFAULTS && winner[option]->value.text[0] == '\0' &&
                     given->value.text[0] != '\0')
                fl_warnings_add(
                    &o->warnings,
                    "%s is empty, which turns off %s: to use that setting, remove the empty one",
                    winner[option]->value.place, given->value.place);
            continue;
        }
        r = check_given(c, given, last[option]);
        if (r == FL_OK)
            r = fl_option_value_read(o, &given->value, c->why);
        note_origin(&origins[option], given, last[option]);
        last[option] = given;
    }
    for (size_t i = 0; i < FL_OPTIONS_MAX; i++) {
        if (last[i] != NULL)
            o->origins[i] = fl_xstr(fl_buf_str(&origins[i]));
        fl_buf_deinit(&origins[i]);
    }
    return r;
}

static void given_deinit(struct given *given)
{
    free(given->value.text);
    free(given->value.place);
}

/* With --check-backup, ignores the environment variables for Redis and the cluster ID. A backup is
 * checked where it was taken, which is in a client's environment, and a client's values need not be
 * valid for a node. */
static void drop_variables_unused_by_check(struct collector *c)
{
    bool checks_backup = false;
    size_t n_kept = 0;

    for (size_t i = 0; i < c->n; i++)
        checks_backup |= strcmp(c->all[i].value.row->name, "check-backup") == 0;
    for (size_t i = 0; i < c->n; i++) {
        const char *name = c->all[i].value.row->name;

        if (checks_backup && c->all[i].source == ENVIRONMENT &&
            (fl_str_has_prefix(fl_str_from(name), FL_STR("redis")) ||
             strcmp(name, "cluster-id") == 0))
            given_deinit(&c->all[i]);
        else
            c->all[n_kept++] = c->all[i];
    }
    c->n = n_kept;
}

int fl_options_read(struct fl_options *o, const struct fl_option_sources *sources, char *why)
{
    struct collector c = {.options = o, .why = why};
    int r = FL_OK;

    for (int i = 1; i < sources->argc; i++) {
        o->help = o->help || strcmp(sources->argv[i], "--help") == 0;
        o->version = o->version || strcmp(sources->argv[i], "--version") == 0;
    }
    if (o->help || o->version)
        return FL_OK;
    collect_environment(&c, sources->environment);
    for (int i = 1; i < sources->argc && r == FL_OK; i++) {
        if (strcmp(sources->argv[i], "--check-config") == 0)
            o->check_config = true;
        else
            r = collect_argument(&c, sources, &i);
    }
    for (char **e = sources->environment; *e != NULL && r == FL_OK; e++)
        r = check_spelling(&c, sources, *e);
    drop_variables_unused_by_check(&c);
    if (r == FL_OK)
        r = apply_all(&c);
    for (size_t i = 0; i < c.n; i++)
        given_deinit(&c.all[i]);
    free(c.all);
    return r == FL_OK ? fl_options_check(o, why) : r;
}
