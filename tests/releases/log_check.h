/* The recorded logs of a release, COMMIT/logs.xz: entries that its state machine applied, with
 * checksums of their results. log_recorder.c writes them, and log_replay.c reads them.
 *
 *     log    varint work_per_entry, varint holder_scan_max (both 0: as in a node),
 *            str snapshot before the first entry (empty: a new machine), varint entries,
 *            the entries, u64 fl_machine_digest(), u64 checksum
 *     entry  varint index - previous index, varint term, str batch, u8 low byte of the checksum
 *
 * The checksum covers all effects and snapshots so far. It is part of the records: never change
 * what it covers. */
#ifndef FL_TESTS_RELEASES_LOG_CHECK_H
#define FL_TESTS_RELEASES_LOG_CHECK_H

#include "base/error.h"
#include "base/hash.h"
#include "core/machine.h"

static inline uint64_t checksum_text(uint64_t checksum, struct fl_str text)
{
    return fl_hash_mix64(checksum ^ fl_crc32c(1, text.data, text.len));
}

/* Without the fields that only inform, such as the position in a queue. */
static inline uint64_t checksum_effect(uint64_t checksum, const struct fl_effect *effect)
{
    const uint64_t numbers[] = {
        effect->type,         effect->answer,      effect->cause,      (uint64_t)effect->command,
        effect->session.high, effect->session.low, effect->request_id, effect->token,
        effect->mode,         effect->limit,       effect->deadline_ms};

    for (size_t i = 0; i < FL_ARRAY_LEN(numbers); i++)
        checksum = fl_hash_mix64(checksum + numbers[i] + 1);
    return checksum_text(checksum_text(checksum, effect->name), effect->value);
}

static inline int snapshot_append(void *buf, const void *data, size_t len)
{
    fl_buf_put(buf, data, len);
    return FL_OK;
}

/* Replaces the content of `buf`, and borrows it. */
static inline struct fl_str snapshot_of(const struct fl_machine *m, struct fl_buf *buf)
{
    fl_buf_clear(buf);
    (void)fl_machine_save(m, snapshot_append, buf);
    return fl_buf_str(buf);
}

#endif
