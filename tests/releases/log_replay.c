/* Applies the recorded logs of a release (log_check.h), read from standard input. Each entry must
 * have the effects, and leave the state, that it had in that release. */
#include <inttypes.h>
#include <stdio.h>

#include "../model/reload.h"
#include "../model/trace.h"
#include "core/internal.h"
#include "log_check.h"

struct replay {
    struct fl_machine *m;
    uint64_t checksum;
    struct fl_buf effects; /* of the last entry, as text */
    struct fl_buf state;
};

/* What the logs contain. */
static uint64_t entries, commands[FL_CMD_LAST + 1], answers[FL_ANS_LAST + 1];

static void on_effect(void *ctx, const struct fl_effect *effect)
{
    struct replay *replay = ctx;

    replay->checksum = checksum_effect(replay->checksum, effect);
    trace_effect(&replay->effects, effect);
    answers[effect->answer]++;
}

/* NULL: the snapshot does not open. */
static struct fl_machine *read_first_state(struct fl_reader *r)
{
    static const uint64_t hash_key[2] = {3, 5};
    uint32_t work_per_entry = (uint32_t)fl_reader_varint(r);
    uint32_t holder_scan_max = (uint32_t)fl_reader_varint(r);
    struct fl_str bytes = fl_reader_str(r, SIZE_MAX);
    struct fl_reader snapshot = fl_reader_from(bytes.data, bytes.len);
    struct fl_machine *m = NULL;

    if (bytes.len == 0)
        m = fl_machine_new(hash_key);
    else if (fl_machine_load(hash_key, reload_take, &snapshot, &m) < 0)
        return NULL;
    if (work_per_entry != 0)
        fl_machine__set_work(m, work_per_entry, holder_scan_max);
    return m;
}

static void print_entry(const struct replay *replay, const struct fl_batch *batch)
{
    struct fl_buf text = FL_BUF_INIT;

    for (size_t i = 0; i < batch->n; i++) {
        trace_command(&text, &batch->commands[i]);
        fl_buf_printf(&text, "\n");
    }
    fl_buf_printf(&text, "--- its effects now:\n");
    fl_buf_put(&text, replay->effects.data, replay->effects.len);
    printf("entry %" PRIu64 ", of level %u, has another result than in the release:\n%.*s",
           fl_machine_index(replay->m), batch->level, (int)text.len, (const char *)text.data);
    fl_buf_deinit(&text);
}

static bool replay_entry(struct replay *replay, struct fl_reader *r)
{
    uint64_t index = fl_machine_index(replay->m) + fl_reader_varint(r);
    uint64_t term = fl_reader_varint(r);
    struct fl_str bytes = fl_reader_str(r, SIZE_MAX);
    uint8_t expected = fl_reader_u8(r);
    struct fl_batch batch = {0};

    if (fl_reader_failed(r))
        return false;
    fl_buf_clear(&replay->effects);
    /* Malformed entries are recorded too: they must change nothing but the index. */
    (void)fl_machine_apply(replay->m, index, term, bytes.data, bytes.len, on_effect, replay);
    (void)fl_batch_decode(bytes.data, bytes.len, &batch);
    replay->checksum = checksum_text(replay->checksum, snapshot_of(replay->m, &replay->state));
    entries++;
    for (size_t i = 0; i < batch.n; i++)
        commands[batch.commands[i].type]++;
    if ((uint8_t)replay->checksum != expected)
        print_entry(replay, &batch);
    fl_batch_deinit(&batch);
    return (uint8_t)replay->checksum == expected;
}

static bool replay_log(struct fl_reader *r)
{
    struct replay replay = {.m = read_first_state(r)};
    bool is_same = replay.m != NULL;

    for (uint64_t left = fl_reader_varint(r); is_same && left != 0; left--)
        is_same = replay_entry(&replay, r);
    is_same = is_same && fl_reader_u64(r) == fl_machine_digest(replay.m);
    is_same = is_same && fl_reader_u64(r) == replay.checksum;
    fl_machine_free(replay.m);
    fl_buf_deinit(&replay.effects);
    fl_buf_deinit(&replay.state);
    return is_same;
}

static unsigned count_kinds(const uint64_t *counts, size_t n)
{
    unsigned kinds = 0;

    for (size_t i = 0; i < n; i++)
        kinds += counts[i] != 0;
    return kinds;
}

int main(void)
{
    struct fl_buf input = FL_BUF_INIT;
    struct fl_reader r;
    unsigned logs = 0;
    bool is_same = true;

    while (!feof(stdin) && !ferror(stdin))
        fl_buf_commit(&input, fread(fl_buf_reserve(&input, BUFSIZ), 1, BUFSIZ, stdin));
    r = fl_reader_from(input.data, input.len);
    for (; is_same && fl_reader_left(&r) != 0; logs++)
        is_same = replay_log(&r);
    if (is_same)
        printf("%u logs, %" PRIu64 " entries, %u types of commands, %u different answers\n", logs,
               entries, count_kinds(commands, FL_ARRAY_LEN(commands)),
               count_kinds(answers, FL_ARRAY_LEN(answers)));
    else
        printf("log %u does not reach the state that it reached in the release. A changed effect "
               "needs a new format level: see docs/internals/extending.md\n",
               logs);
    fl_buf_deinit(&input);
    return is_same ? 0 : 1;
}
