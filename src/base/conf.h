/* Reads configuration files that consist of KEY = VALUE lines: fencelockd.conf and client.conf. */
#ifndef FL_BASE_CONF_H
#define FL_BASE_CONF_H

#include "base/text.h"

#define FL_CONF_BYTES_MAX ((size_t)1024 * 1024)
#define FL_CONF_WHY_BYTES 512

/* How the value of a key is read. */
enum fl_conf_kind {
    FL_CONF_UNKNOWN, /* the key is not a known setting */
    FL_CONF_SINGLE,
    FL_CONF_SECRET, /* a password: quotes and # are part of the value */
    FL_CONF_LIST,   /* a list, which may continue on the following lines */
    FL_CONF_PAIRS,  /* a list whose items may be NAME=VALUE, and so look like settings */
};

/* One line of the file. A list that spans several lines has one entry for each line, all with the
 * same key. */
struct fl_conf_entry {
    char *key;
    /* The value, without its comment and without any quotes that enclose all of it. */
    char *value;
    /* The value as it was typed, including any quotes and any # comment. */
    char *literal;
    bool is_quoted;
    /* Points into `literal` at a comment such as "#x", or is NULL. With no blank after the #,
     * the author may not have meant it as a comment. */
    const char *tight_comment;
    /* The number of this line, and the line number of the last [section] header (0 if there is
     * none). */
    unsigned line, section;
    /* The number of the line that has the key. It is less than `line` if this entry continues a
     * value. */
    unsigned key_line;
};

struct fl_conf {
    /* All entries, including those with unknown keys. This structure owns them and their
     * strings. */
    struct fl_conf_entry *entries;
    size_t n, capacity;
};

typedef enum fl_conf_kind fl_conf_kind_of(struct fl_str key);

/* Reads the file at `path` into `ret_conf`. On failure it returns FL_E_INVALID, and `why` names the
 * file, the cause and any line number. Call fl_conf_deinit() even after a failure. */
int fl_conf_read(const char *path, fl_conf_kind_of *kind_of, struct fl_warnings *warnings,
                 struct fl_conf *ret_conf, char *why);
void fl_conf_deinit(struct fl_conf *conf);

#endif
