/* Files of KEY = VALUE: fencelockd.conf and client.conf. */
#ifndef FL_BASE_CONF_H
#define FL_BASE_CONF_H

#include "base/text.h"

#define FL_CONF_BYTES_MAX ((size_t)1024 * 1024)
#define FL_CONF_WHY_BYTES 512

/* How the value of a key is read. */
enum fl_conf_kind {
    FL_CONF_UNKNOWN, /* no such key */
    FL_CONF_SINGLE,
    FL_CONF_SECRET, /* quotes and # are a part of it */
    FL_CONF_LIST,   /* may continue in the next lines */
    FL_CONF_PAIRS,  /* a list whose items may be NAME=VALUE, and so look like settings */
};

/* One line. Each line of a continued list repeats the key. */
struct fl_conf_entry {
    char *key;
    char *value;   /* without its comment, and without quotes around all of it */
    char *literal; /* with quotes and a # comment, which release 0.1.0 took for the value */
    bool is_quoted;
    const char *
        tight_comment; /* in `literal`: "#x" without a blank, which may be no comment; NULL: none */
    unsigned line, section; /* see struct fl_text */
    unsigned key_line;      /* before `line` if this continues a value */
};

struct fl_conf {
    struct fl_conf_entry *entries; /* owned, with their strings; also those with unknown keys */
    size_t n, capacity;
};

typedef enum fl_conf_kind fl_conf_kind_of(struct fl_str key);

/* FL_E_INVALID: `why` has file, line and cause. Free the result also after a failure. */
int fl_conf_read(const char *path, fl_conf_kind_of *kind_of, struct fl_warnings *warnings,
                 struct fl_conf *ret_conf, char *why);
void fl_conf_deinit(struct fl_conf *conf);

#endif
