/* Reloads the settings on SIGHUP. It first waits
 * until no file of the settings has changed for a second, because another program may be writing
 * it. Reads outside the event loop, because a disk may hang. Logs what changed. A part with an
 * error keeps its old version (settings.h), and it retries until it succeeds. If a configuration
 * file grows after a reload, its writer had only paused: it is read again. */
#ifndef FL_DAEMON_RELOAD_H
#define FL_DAEMON_RELOAD_H

#include "base/buf.h"
#include "daemon/settings.h"
#include "net/loop.h"
#include "protocol/unapplied.h"

struct fl_reload {
    const struct fl_option_sources *sources;
    const struct fl_options *running; /* from the start */
    struct fl_settings *now;          /* a reference */
    /* Called on the loop; `settings` is borrowed. Also called when no option changed, because the
     * content of files may have changed. */
    void (*apply)(void *ctx, struct fl_settings *settings);
    void *ctx;

    /* Private. */
    struct fl_unapplied *unapplied;
    uv_signal_t signal;
    uv_timer_t timer;
    uv_work_t work;
    bool is_looking; /* the worker has `look` */
    bool has_signal; /* since the last look began */
    struct fl_reload_look {
        bool is_due;
        bool has_changed;            /* a file, since the last reload */
        struct fl_settings *attempt; /* a reference: the last that were read, even if invalid */
        unsigned failed_parts;       /* of the last reload */
        uint64_t seen;               /* the stamp of all files */
        uint64_t load_ms;            /* the earliest time for the next attempt */
        struct fl_buf *texts; /* by argument: the configuration files at the last reload; or NULL */
        bool has_news;        /* `attempt` must be applied */
    } look;
};

/* Makes a SIGHUP wait for fl_reload_start(). Call it before any thread is started. */
void fl_reload_defer(void);
/* Set the first five fields first. Keeps `unapplied` up to date. */
void fl_reload_start(struct fl_reload *reload, struct fl_loop *loop,
                     struct fl_unapplied *unapplied);
/* The loop must run on until the handle is closed. */
void fl_reload_stop(struct fl_reload *reload);

#endif
