#include "daemon/reload.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/file.h"
#include "base/log.h"
#include "daemon/notify.h"

/* Polling also works with symbolic links and network file systems, where the kernel reports no
 * changes. */
#define LOOK_MS  250
#define QUIET_MS 1000
/* An error can pass without a change of the files, such as a lack of descriptors. */
#define RETRY_MS 1000

#define TEXT_BYTES_MAX (32u * 1024 * 1024)

/* --- On a worker thread --- */

static uint64_t stamp_named_files(uint64_t stamp, const struct fl_options *o)
{
    const char *const paths[] = {o->tls_cert, o->tls_key,    o->tls_ca,   o->tls_client_ca,
                                 o->redis_ca, o->redis_cert, o->redis_key};

    for (size_t i = 0; i < FL_ARRAY_LEN(paths); i++)
        stamp = fl_file_stamp(stamp, paths[i]);
    return stamp;
}

/* The last attempt may name other files than the settings in force. */
static uint64_t stamp_of_all(const struct fl_reload *reload)
{
    uint64_t stamp = fl_options_stamp_files(reload->sources);

    stamp = stamp_named_files(stamp, &reload->now->options);
    return stamp_named_files(stamp, &reload->look.attempt->options);
}

/* By argument. A file that cannot be read is empty. */
static struct fl_buf *read_texts(const struct fl_option_sources *sources)
{
    struct fl_buf *texts = fl_xcalloc((size_t)sources->argc, sizeof *texts);
    char why[FL_FILE_WHY_BYTES];

    for (int i = 0; i < sources->argc; i++) {
        const char *path = fl_options_file_at(sources, i);

        texts[i] = (struct fl_buf)FL_BUF_INIT;
        if (path != NULL)
            (void)fl_file_read(path, TEXT_BYTES_MAX, &texts[i], why);
    }
    return texts;
}

static void free_texts(const struct fl_option_sources *sources, struct fl_buf *texts)
{
    for (int i = 0; texts != NULL && i < sources->argc; i++)
        fl_buf_deinit(&texts[i]);
    free(texts);
}

/* Whether the last reload read only the beginning of a configuration file. Other changes of these
 * files wait for a signal. */
static bool has_text_grown(const struct fl_reload *reload)
{
    const struct fl_buf *before = reload->look.texts;
    struct fl_buf *now = read_texts(reload->sources);
    bool has_grown = false;

    for (int i = 0; i < reload->sources->argc; i++)
        has_grown |=
            now[i].len > before[i].len &&
            (before[i].len == 0 || memcmp(now[i].data, before[i].data, before[i].len) == 0);
    free_texts(reload->sources, now);
    return has_grown;
}

static void load(struct fl_reload *reload)
{
    struct fl_reload_look *look = &reload->look;
    /* A retry of another part must not apply a configuration file that is still being edited. */
    bool reads_options = look->is_due || (look->failed_parts & 1u << FL_SETTINGS_OPTIONS) != 0;
    unsigned failed_parts;

    if (reads_options) {
        free_texts(reload->sources, look->texts);
        look->texts = read_texts(reload->sources);
    }
    fl_settings_unref(look->attempt);
    look->attempt =
        fl_settings_reload(reads_options ? reload->sources : NULL, reload->running, reload->now);
    if (stamp_of_all(reload) != look->seen)
        return; /* a file has changed meanwhile, or is newly named: wait again */
    failed_parts = fl_settings_failed_parts(look->attempt);
    /* A retry that fails in the same way is silent. */
    look->has_news = look->is_due || look->has_changed || failed_parts != look->failed_parts;
    if (failed_parts != 0)
        look->load_ms = fl_monotonic_us() / 1000 + RETRY_MS;
    look->failed_parts = failed_parts;
    look->is_due = look->has_changed = false;
}

static void look_at_files(uv_work_t *work)
{
    struct fl_reload *reload = work->data;
    struct fl_reload_look *look = &reload->look;
    uint64_t stamp = stamp_of_all(reload), now_ms = fl_monotonic_us() / 1000;

    look->has_news = false;
    if (stamp != look->seen) {
        look->seen = stamp;
        look->load_ms = now_ms + QUIET_MS;
        look->has_changed = true;
        look->is_due |= look->texts != NULL && has_text_grown(reload);
    }
    if ((look->is_due || look->failed_parts != 0) && now_ms >= look->load_ms)
        load(reload);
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

static void log_failures(const struct fl_settings *settings)
{
    static const char *const names[FL_SETTINGS_PARTS] = {
        [FL_SETTINGS_OPTIONS] = "options",
        [FL_SETTINGS_TLS] = "TLS files",
    };

    for (unsigned part = 0; part < FL_SETTINGS_PARTS; part++)
        if (settings->errors[part][0] != '\0')
            fl_error("daemon", "cannot reload the settings, keeping the old %s: %s", names[part],
                     settings->errors[part]);
}

/* Takes `next`. */
static void apply(struct fl_reload *reload, struct fl_settings *next)
{
    unsigned n_changes = fl_options_compare(&reload->now->options, &next->options, log_change);

    fl_settings_unref(reload->now);
    reload->now = next;
    reload->apply(reload->ctx, reload->now);
    fl_settings_warn(reload->now);
    if (fl_settings_failed_parts(next) != 0)
        log_failures(next);
    else
        fl_info("daemon", "reloaded the settings: %u options changed", n_changes);
}

static void release(struct fl_reload *reload)
{
    fl_settings_unref(reload->now);
    fl_settings_unref(reload->look.attempt);
    free_texts(reload->sources, reload->look.texts);
}

static void on_looked(uv_work_t *work, int status)
{
    struct fl_reload *reload = work->data;
    const struct fl_reload_look *look = &reload->look;

    (void)status; /* never cancelled */
    reload->is_looking = false;
    if (uv_is_closing((uv_handle_t *)&reload->signal)) {
        release(reload);
        return;
    }
    reload->unapplied->has[FL_UNAPPLIED_SETTINGS] = look->failed_parts != 0;
    if (look->has_news)
        apply(reload, fl_settings_ref(look->attempt));
    if (look->has_news && !reload->has_signal)
        fl_notify("READY=1"); /* with the old or the new settings */
}

static bool has_work(const struct fl_reload *reload)
{
    return reload->has_signal || reload->look.is_due || reload->look.texts != NULL;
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

static void mask_signal(int how)
{
    sigset_t set;

    sigemptyset(&set);
    sigaddset(&set, SIGHUP);
    pthread_sigmask(how, &set, NULL);
}

void fl_reload_defer(void)
{
    mask_signal(SIG_BLOCK);
}

void fl_reload_start(struct fl_reload *reload, struct fl_loop *loop, struct fl_unapplied *unapplied)
{
    reload->unapplied = unapplied;
    reload->look.attempt = fl_settings_ref(reload->now);
    FL_REQUIRE(uv_signal_init(fl_loop_uv(loop), &reload->signal) == 0);
    FL_REQUIRE(uv_timer_init(fl_loop_uv(loop), &reload->timer) == 0);
    reload->signal.data = reload->timer.data = reload->work.data = reload;
    FL_REQUIRE(uv_signal_start(&reload->signal, on_signal, SIGHUP) == 0);
    mask_signal(SIG_UNBLOCK);
    FL_REQUIRE(uv_timer_start(&reload->timer, on_timer, LOOK_MS, LOOK_MS) == 0);
}

void fl_reload_stop(struct fl_reload *reload)
{
    uv_close((uv_handle_t *)&reload->signal, NULL);
    signal(SIGHUP, SIG_IGN); /* libuv has restored the default, which ends the process */
    uv_close((uv_handle_t *)&reload->timer, NULL);
    if (!reload->is_looking)
        release(reload);
}
