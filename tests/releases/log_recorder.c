/* Linked into a test program of a release with --wrap=fl_machine_apply, it records all that the
 * program's state machines apply (log_check.h). At exit, or after $RECORD_ENTRIES entries, it
 * appends the logs to the file $RECORD_TO. */
#include <stdio.h>
#include <stdlib.h>

#include "../model/reload.h"
#include "base/alloc.h"
#include "base/assert.h"
#include "core/internal.h"
#include "log_check.h"

/* Each entry costs a snapshot, so larger states are not recorded. */
#define CLAIMS_MAX 4000

struct log {
    struct log *older;
    struct fl_buf head, entries;
    struct fl_buf state; /* the snapshot after the last entry */
    uint32_t work_per_entry, holder_scan_max;
    uint64_t n_entries, digest, checksum;
    fl_machine_sink sink; /* of the program, during an entry */
    void *ctx;
};

static struct log *newest;

int apply(struct fl_machine *m, uint64_t index, uint64_t term, const void *data, size_t len,
          fl_machine_sink sink, void *ctx) __asm__("__real_fl_machine_apply");
int apply_and_record(struct fl_machine *m, uint64_t index, uint64_t term, const void *data,
                     size_t len, fl_machine_sink sink,
                     void *ctx) __asm__("__wrap_fl_machine_apply");

static struct log *log_new(const struct fl_machine *m, struct fl_str state)
{
    struct log *log = fl_xcalloc(1, sizeof *log);
    struct fl_machine *empty = fl_machine_new((uint64_t[2]){1, 2});
    bool is_usual =
        m->work_per_entry == empty->work_per_entry && m->holder_scan_max == empty->holder_scan_max;

    log->work_per_entry = m->work_per_entry;
    log->holder_scan_max = m->holder_scan_max;
    fl_buf_put_varint(&log->head, is_usual ? 0 : m->work_per_entry);
    fl_buf_put_varint(&log->head, is_usual ? 0 : m->holder_scan_max);
    fl_buf_put_str(&log->head,
                   fl_str_equal(state, snapshot_of(empty, &log->state)) ? FL_STR("") : state);
    fl_machine_free(empty);
    log->older = newest;
    newest = log;
    return log;
}

/* A log continues by its state, also in a machine that was loaded from a snapshot. NULL: a test has
 * damaged this machine on purpose. */
static struct log *log_of(const struct fl_machine *m)
{
    static struct fl_buf buf;
    struct fl_str state = snapshot_of(m, &buf);
    struct fl_machine *loaded;

    for (struct log *log = newest; log != NULL; log = log->older)
        if (log->work_per_entry == m->work_per_entry &&
            log->holder_scan_max == m->holder_scan_max &&
            fl_str_equal(fl_buf_str(&log->state), state))
            return log;
    loaded = reload(m, (uint64_t[2]){1, 2});
    if (loaded == NULL)
        return NULL;
    fl_machine_free(loaded);
    return log_new(m, state);
}

static void on_effect(void *ctx, const struct fl_effect *effect)
{
    struct log *log = ctx;

    log->checksum = checksum_effect(log->checksum, effect);
    if (log->sink != NULL)
        log->sink(log->ctx, effect);
}

static bool is_later_level(const void *data, size_t len)
{
    struct fl_batch batch;
    int r = fl_batch_decode(data, len, &batch);

    if (r == FL_OK)
        fl_batch_deinit(&batch);
    return r == FL_E_VERSION;
}

int apply_and_record(struct fl_machine *m, uint64_t index, uint64_t term, const void *data,
                     size_t len, fl_machine_sink sink, void *ctx)
{
    static uint64_t recorded;
    struct log *log;
    int r;

    if (m->n_holds + m->n_waits > CLAIMS_MAX || is_later_level(data, len))
        return apply(m, index, term, data, len, sink, ctx);
    log = log_of(m);
    if (log == NULL)
        return apply(m, index, term, data, len, sink, ctx);
    log->sink = sink;
    log->ctx = ctx;
    fl_buf_put_varint(&log->entries, index - fl_machine_index(m));
    fl_buf_put_varint(&log->entries, term);
    fl_buf_put_str(&log->entries, (struct fl_str){data, len});
    r = apply(m, index, term, data, len, on_effect, log);
    log->checksum = checksum_text(log->checksum, snapshot_of(m, &log->state));
    log->digest = fl_machine_digest(m);
    log->n_entries++;
    fl_buf_put_u8(&log->entries, (uint8_t)log->checksum);
    if (++recorded == strtoull(getenv("RECORD_ENTRIES"), NULL, 10))
        exit(0);
    return r;
}

__attribute__((destructor)) static void write_logs(void)
{
    FILE *file = fopen(getenv("RECORD_TO"), "ab");
    struct fl_buf all = FL_BUF_INIT;

    for (const struct log *log = newest; log != NULL; log = log->older) {
        fl_buf_put(&all, log->head.data, log->head.len);
        fl_buf_put_varint(&all, log->n_entries);
        fl_buf_put(&all, log->entries.data, log->entries.len);
        fl_buf_put_u64(&all, log->digest);
        fl_buf_put_u64(&all, log->checksum);
    }
    FL_REQUIRE(file != NULL && fwrite(all.data, all.len, 1, file) == 1 && fclose(file) == 0);
}
