/* The options, and what is loaded from the files that they name. Immutable once loaded, so threads
 * can share it; each keeps a reference.
 *
 * Loaded at the start, by --check-config, and again on SIGHUP (reload.h). Do everything that can
 * fail while loading. A reload keeps the old version of each part that fails, so that a mistake in
 * the options does not hold back a revocation list. */
#ifndef FL_DAEMON_SETTINGS_H
#define FL_DAEMON_SETTINGS_H

#include <stdatomic.h>

#include "daemon/options.h"
#include "net/tls/tls.h"

enum fl_settings_part { FL_SETTINGS_OPTIONS, FL_SETTINGS_TLS, FL_SETTINGS_PARTS };

#define FL_SETTINGS_WHY_BYTES 512

struct fl_settings {
    struct fl_options options;
    struct fl_tls *tls_clients, *tls_peers, *tls_redis; /* NULL: without TLS */

    /* After a reload: the cause for each part that has failed, or an empty text. */
    char errors[FL_SETTINGS_PARTS][FL_SETTINGS_WHY_BYTES];
    struct fl_settings
        *lender;        /* a reference to the earlier settings that own the options, or NULL */
    bool has_tls_files; /* false: the TLS fields are NULL, and the files in use must stay */
    atomic_uint n_refs;
};

/* On failure `why` (512 bytes) names the error and its place, and `ret_settings` has what was read
 * up to the error: unref it in both cases. Any thread; may block on a disk. */
int fl_settings_load(const struct fl_option_sources *sources, struct fl_settings **ret_settings,
                     char *why);
/* Returns new settings, in which each part that fails is the one of `now`. So are the options if
 * `sources` is NULL. `running` has the options from the start. Any thread; may block. */
struct fl_settings *fl_settings_reload(const struct fl_option_sources *sources,
                                       const struct fl_options *running, struct fl_settings *now);
/* A bit for each part that has an error. */
unsigned fl_settings_failed_parts(const struct fl_settings *settings);
/* After a failure: logs the doubtful input, which may be the cause. */
void fl_settings_log_warnings(const struct fl_settings *settings);
/* Logs warnings about doubtful input, and about access that may be wider than intended. */
void fl_settings_warn(const struct fl_settings *settings);
/* For --check-config: prints the options, and what was found in their files. */
void fl_settings_print(const struct fl_settings *settings);
struct fl_settings *fl_settings_ref(struct fl_settings *settings);
/* May be NULL. */
void fl_settings_unref(struct fl_settings *settings);

#endif
