#include "daemon/reload.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "base/log.h"
#include "daemon/notify.h"

static void load(uv_work_t *work)
{
    struct fl_reload *reload = work->data;

    if (fl_settings_load(reload->sources, &reload->next, reload->why) < 0)
        reload->next = NULL;
}

static void log_change(const struct fl_option_change *change)
{
    if (change->needs_restart)
        fl_warn("daemon", "%s changed from %s to %s: restart to apply", change->name,
                change->before, change->after);
    else
        fl_info("daemon", "%s changed from %s to %s", change->name, change->before, change->after);
}

/* --- Files that change --- */

/* Polling also works with symbolic links and network file systems, where the kernel reports no
 * changes. */
#define LOOK_MS 1000

static void start_reload(struct fl_reload *reload);

static void on_changed(uv_fs_poll_t *poll, int status, const uv_stat_t *before,
                       const uv_stat_t *after)
{
    (void)before;
    (void)after;
    if (status == 0) /* else the file is being replaced, and will be back */
        start_reload(poll->data);
}

static void watch_files(struct fl_reload *reload)
{
    const char *const paths[FL_ARRAY_LEN(reload->watches)] = {reload->now->options.credentials,
                                                              reload->now->options.rules};

    for (size_t i = 0; i < FL_ARRAY_LEN(reload->watches); i++) {
        struct fl_reload_watch *watch = &reload->watches[i];
        const char *path = paths[i] != NULL ? paths[i] : "";

        if (strcmp(path, watch->path) == 0)
            continue;
        uv_fs_poll_stop(&watch->poll);
        snprintf(watch->path, sizeof watch->path, "%s", path);
        if (watch->path[0] != '\0')
            FL_REQUIRE(uv_fs_poll_start(&watch->poll, on_changed, watch->path, LOOK_MS) == 0);
    }
}

/* --- Applying new settings --- */

static void apply_next(struct fl_reload *reload)
{
    unsigned n_changes;

    if (reload->next == NULL) {
        fl_error("daemon", "cannot reload the settings, keeping the old ones: %s", reload->why);
        if (reload->now->credentials != NULL)
            fl_warn("daemon", "until this error is corrected, removed credentials stay valid");
        return;
    }
    n_changes = fl_options_compare(&reload->now->options, &reload->next->options, log_change);
    if (reload->now->rules != NULL && reload->next->rules == NULL)
        fl_warn("daemon", "the cluster keeps its access rules: to turn them off, see "
                          "docs/operations/security.md");
    fl_settings_unref(reload->now);
    reload->now = reload->next;
    reload->next = NULL;
    watch_files(reload);
    reload->apply(reload->ctx, reload->now);
    fl_settings_warn(reload->now);
    fl_info("daemon", "reloaded the settings: %u changed", n_changes);
}

static void on_loaded(uv_work_t *work, int status)
{
    struct fl_reload *reload = work->data;

    (void)status; /* never cancelled */
    reload->is_loading = false;
    if (uv_is_closing((uv_handle_t *)&reload->signal)) {
        fl_settings_unref(reload->next);
        fl_settings_unref(reload->now);
        return;
    }
    apply_next(reload);
    fl_notify("READY=1"); /* with the old or the new settings */
    if (reload->is_requested_again)
        start_reload(reload);
}

static void start_reload(struct fl_reload *reload)
{
    reload->is_requested_again = reload->is_loading;
    if (reload->is_loading)
        return;
    reload->is_loading = true;
    fl_notify_reloading();
    FL_REQUIRE(uv_queue_work(reload->signal.loop, &reload->work, load, on_loaded) == 0);
}

static void on_signal(uv_signal_t *handle, int number)
{
    (void)number;
    start_reload(handle->data);
}

void fl_reload_start(struct fl_reload *reload, struct fl_loop *loop)
{
    FL_REQUIRE(uv_signal_init(fl_loop_uv(loop), &reload->signal) == 0);
    reload->signal.data = reload->work.data = reload;
    FL_REQUIRE(uv_signal_start(&reload->signal, on_signal, SIGHUP) == 0);
    for (size_t i = 0; i < FL_ARRAY_LEN(reload->watches); i++) {
        FL_REQUIRE(uv_fs_poll_init(fl_loop_uv(loop), &reload->watches[i].poll) == 0);
        reload->watches[i].poll.data = reload;
    }
    watch_files(reload);
}

void fl_reload_stop(struct fl_reload *reload)
{
    uv_close((uv_handle_t *)&reload->signal, NULL);
    for (size_t i = 0; i < FL_ARRAY_LEN(reload->watches); i++)
        uv_close((uv_handle_t *)&reload->watches[i].poll, NULL);
    if (!reload->is_loading)
        fl_settings_unref(reload->now);
}
