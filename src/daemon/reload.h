/* Reloads the settings on SIGHUP, and when the credentials or rules file changes. Reads them
 * outside the event loop, because a disk may hang. Logs what changed. After an error, the old
 * settings stay in use. */
#ifndef FL_DAEMON_RELOAD_H
#define FL_DAEMON_RELOAD_H

#include <limits.h>

#include "daemon/settings.h"
#include "net/loop.h"

struct fl_reload {
    const struct fl_option_sources *sources;
    struct fl_settings *now; /* a reference */
    /* Called on the loop; `settings` is borrowed. Also called when no option changed, because the
     * content of files may have changed. */
    void (*apply)(void *ctx, struct fl_settings *settings);
    void *ctx;

    /* Private. */
    uv_signal_t signal;
    struct fl_reload_watch {
        uv_fs_poll_t poll;
        char path[PATH_MAX]; /* empty: none */
    } watches[2];            /* credentials and rules */
    uv_work_t work;
    struct fl_settings *next; /* loaded; NULL: an error, see `why` */
    char why[512];
    bool is_loading, is_requested_again;
};

/* Set the first four fields first. */
void fl_reload_start(struct fl_reload *reload, struct fl_loop *loop);
/* The loop must run on until the handle is closed. */
void fl_reload_stop(struct fl_reload *reload);

#endif
