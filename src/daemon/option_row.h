/* The table of fencelockd's options (options.c), shared with the files that read and check the
 * options. */
#ifndef FL_DAEMON_OPTION_ROW_H
#define FL_DAEMON_OPTION_ROW_H

#include "daemon/options.h"

#define FL_OPTIONS_WHY_BYTES 512

/* For the settings that the access document has replaced. */
#define FL_OPTIONS_USE_DOCUMENT                                                                    \
    "Rules, secrets and the limits of clients are in the access document. To upgrade, do not "     \
    "just delete the settings. While 0.13.0 still runs, run `fencelock access import` without "    \
    "--config, set rules = cluster, remove credentials, identity_acquires and the client_* "       \
    "limits, and reload. For a new cluster or old data, see docs/operations/teams.md"

enum trait {
    FLAG = 1 << 0,    /* needs no value on the command line */
    LIST = 1 << 1,    /* has several items, and may be given several times */
    COMMAS = 1 << 2,  /* a list that may be empty, and in which every blank separates items */
    PAIRS = 1 << 3,   /* items may be KEY=VALUE */
    SECRET = 1 << 4,  /* the value must never be printed */
    RELOADS = 1 << 5, /* a reload applies a new value; other options need a restart */

    /* The following traits say how a value is parsed (base/value.h). */
    NAME = 1 << 6, /* free text */
    KEYWORD = 1 << 7,
    PATH = 1 << 8,
    TIME = 1 << 9,
    SIZE = 1 << 10,
    PREFIX = 1 << 11,
    ENDPOINT = 1 << 12, /* an address; the row's `max` is its enum fl_port */
    SECONDS = 1 << 13,  /* a TIME in which a bare number means seconds, as in the CLI */

    /* The option states a fact about one restore. It is refused in a file, where it would
     * disable a safety check for all later restores. */
    VOUCHES = 1 << 14,
    /* A TIME that is normally seconds or longer. A number without a unit is refused, because the
     * user may have meant seconds. */
    LONG = 1 << 15,
    PROTECTS = 1 << 16, /* a PREFIX whose names get a protection or a limit */
};

/* Describes one option: its name, its valid values, and the field that stores it. */
struct row {
    /* The name as on the command line, with dashes. A file uses underscores, and the environment
     * uses upper case too. */
    const char *name;
    /* Stores the value, and returns false if it is invalid. */
    bool (*set)(struct fl_options *options, const struct row *row, const char *value);
    /* The field's offset in struct fl_options, or 0 if `set` knows the field. */
    size_t at;
    uint64_t min, max;    /* the valid range of a number */
    unsigned traits;      /* a combination of enum trait */
    const char *argument; /* the value's name in --help, or NULL for a flag */
    const char *preset;   /* the default value, or NULL */
    const char *form;     /* completes the error message "... must be " */
    const char *help;
};

/* These two return NULL if there is no such option. */
const struct row *fl_option_row_at(size_t i);
const struct row *fl_option_row_find(struct fl_str name);
/* Returns the index of the row's option. Rows with the same setter and field are aliases of one
 * option, and all get the index of the first of them. */
size_t fl_option_row_index(const struct row *row);
/* Sets the option to a value that is already normalised, or adds that value to the option's list.
 * Returns false if it is invalid. */
bool fl_option_row_set(struct fl_options *options, const struct row *row, const char *value);

/* An option's value as the user typed it. */
struct fl_option_value {
    const struct row *row;
    char *text;
    /* Where the value comes from, for messages: "--dir", or "the environment variable
     * FENCELOCK_DIR". */
    char *place;
    bool is_quoted;
};

/* Parses the value and stores it in `options`. It edits the value's text in place. On failure it
 * returns FL_E_INVALID, with a message in `why`. */
int fl_option_value_read(struct fl_options *options, const struct fl_option_value *value,
                         char *why);
/* Checks the rules that involve several options, and normalises the Redis settings. */
int fl_options_check(struct fl_options *options, char *why);

#endif
