#include "daemon/reload.h"

#include <signal.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/file.h"
#include "base/log.h"
#include "daemon/changes.h"
#include "daemon/notify.h"

/* Polling also works with symbolic links and network file systems, where the kernel reports no
 * changes. */
#define LOOK_MS  250
#define QUIET_MS 1000

/* --- On a worker thread --- */

static uint64_t stamp_of_all(const struct fl_reload *reload)
{
    const struct fl_options *o = &reload->now->options;
    const char *const paths[] = {o->credentials, o->rules,      o->tls_cert,
                                 o->tls_key,     o->tls_ca,     o->tls_client_ca,
                                 o->redis_ca,    o->redis_cert, o->redis_key};
    uint64_t stamp = fl_options_stamp_files(reload->sources);

    for (size_t i = 0; i < FL_ARRAY_LEN(paths); i++)
        stamp = fl_file_stamp(stamp, paths[i]);
    return stamp;
}

static void load(struct fl_reload *reload, uint64_t access_stamp)
{
    struct fl_reload_look *look = &reload->look;

    look->next = NULL;
    (void)fl_settings_load(reload->sources, &look->next, look->why);
    if (stamp_of_all(reload) != look->seen) { /* a file has changed meanwhile: wait again */
        fl_settings_unref(look->next);
        return;
    }
    look->is_due = false;
    look->result = look->next != NULL ? FL_RELOAD_LOADED : FL_RELOAD_FAILED;
    look->tried = look->next != NULL ? look->next->access_stamp : access_stamp;
    look->failed = look->next != NULL ? 0 : look->seen;
    if (look->next != NULL)
        fl_changes_log(reload->now, look->next);
}

static void look_at_files(uv_work_t *work)
{
    struct fl_reload *reload = work->data;
    struct fl_reload_look *look = &reload->look;
    uint64_t access_stamp = fl_settings_stamp_access(&reload->now->options);
    uint64_t stamp = stamp_of_all(reload), now_ms = fl_monotonic_us() / 1000;

    look->result = FL_RELOAD_NOTHING;
    look->is_due |= access_stamp != look->tried || (look->failed != 0 && stamp != look->failed);
    if (stamp != look->seen) {
        look->seen = stamp;
        look->seen_ms = now_ms;
    }
    if (look->is_due && now_ms >= look->seen_ms + QUIET_MS)
        load(reload, access_stamp);
}

/* --- Applying new settings --- */

static void log_change(const struct fl_option_change *change)
{
    if (change->needs_restart)
        fl_warn("daemon", "%s changed from %s to %s: restart to apply", change->name,
                change->before, change->after);
    else
        fl_info("daemon", "%s changed from %s to %s", change->name, change->before, change->after);
}

/* Takes `next`. */
static void apply(struct fl_reload *reload, struct fl_settings *next)
{
    unsigned n_changes = fl_options_compare(&reload->now->options, &next->options, log_change);

    fl_settings_unref(reload->now);
    reload->now = next;
    reload->apply(reload->ctx, reload->now);
    fl_settings_warn(reload->now);
    fl_info("daemon", "reloaded the settings: %u options changed", n_changes);
}

static void log_failure(const struct fl_reload *reload)
{
    fl_error("daemon", "cannot reload the settings, keeping the old ones: %s", reload->look.why);
    if (reload->now->credentials != NULL)
        fl_warn("daemon", "until this error is corrected, removed credentials stay valid");
}

static void on_looked(uv_work_t *work, int status)
{
    struct fl_reload *reload = work->data;
    const struct fl_reload_look *look = &reload->look;

    (void)status; /* never cancelled */
    reload->is_looking = false;
    if (uv_is_closing((uv_handle_t *)&reload->signal)) {
        fl_settings_unref(look->result == FL_RELOAD_LOADED ? look->next : NULL);
        fl_settings_unref(reload->now);
        return;
    }
    if (look->result == FL_RELOAD_LOADED)
        apply(reload, look->next);
    if (look->result == FL_RELOAD_FAILED)
        log_failure(reload);
    if (look->result != FL_RELOAD_NOTHING && !reload->has_signal)
        fl_notify("READY=1"); /* with the old or the new settings */
}

static bool has_work(const struct fl_reload *reload)
{
    const struct fl_options *o = &reload->now->options;

    return reload->has_signal || reload->look.is_due || reload->look.failed != 0 ||
           o->credentials != NULL || o->rules != NULL;
}

static void on_timer(uv_timer_t *timer)
{
    struct fl_reload *reload = timer->data;

    if (reload->is_looking || !has_work(reload))
        return;
    reload->is_looking = true;
    reload->look.is_due |= reload->has_signal;
    reload->has_signal = false;
    FL_REQUIRE(uv_queue_work(timer->loop, &reload->work, look_at_files, on_looked) == 0);
}

static void on_signal(uv_signal_t *handle, int number)
{
    struct fl_reload *reload = handle->data;

    (void)number;
    reload->has_signal = true;
    fl_notify_reloading();
    on_timer(&reload->timer);
}

void fl_reload_start(struct fl_reload *reload, struct fl_loop *loop)
{
    reload->look.tried = reload->now->access_stamp;
    FL_REQUIRE(uv_signal_init(fl_loop_uv(loop), &reload->signal) == 0);
    FL_REQUIRE(uv_timer_init(fl_loop_uv(loop), &reload->timer) == 0);
    reload->signal.data = reload->timer.data = reload->work.data = reload;
    FL_REQUIRE(uv_signal_start(&reload->signal, on_signal, SIGHUP) == 0);
    FL_REQUIRE(uv_timer_start(&reload->timer, on_timer, LOOK_MS, LOOK_MS) == 0);
}

void fl_reload_stop(struct fl_reload *reload)
{
    uv_close((uv_handle_t *)&reload->signal, NULL);
    uv_close((uv_handle_t *)&reload->timer, NULL);
    if (!reload->is_looking)
        fl_settings_unref(reload->now);
}
