/* A backup's file: as it is, and with good checksums around any head and any state; and what a
 * restore makes of it. */
#include "fuzz.h"

#include "base/error.h"
#include "recovery/restore.h"
#include "states.h"
#include "store/backup.h"

static void restore(const struct fl_buf *file)
{
    const struct fl_restore from = {.backup = fuzz_file(file->data, file->len),
                                    .cluster = "fuzz",
                                    .address = "n1:1",
                                    .now_ms = UINT64_C(1800000000000)};
    struct fl_restore_source source;
    char why[512];

    if (fl_restore_read(&from, &source, why) != FL_OK)
        return;
    if (source.term % 2 == 0)
        fl_handshake_cluster_id(from.cluster, source.cluster_id);
    if (fl_restore_prepare(&from, &source, why) == FL_OK) {
        FL_REQUIRE(fl_machine_check(source.machine, why, sizeof why) == FL_OK);
        source.machine = states_reload(source.machine, 7);
    }
    fl_machine_free(source.machine);
}

/* Numbers of the head, then the state. */
static void seal(const uint8_t *data, size_t size, struct fl_buf *out)
{
    struct fl_reader r = fl_reader_from(data, size);
    struct fl_backup_head head = {.node_id = 1,
                                  .index = fl_reader_u64(&r),
                                  .term = fl_reader_u64(&r),
                                  .made_at_ms = fl_reader_u64(&r)};
    uint8_t bytes[FL_BACKUP_HEAD_SIZE];
    size_t len = fl_reader_left(&r);

    head.size = len;
    fl_backup_head_encode(&head, bytes);
    fl_buf_put(out, bytes, sizeof bytes);
    if (len != 0)
        fl_backup_put_chunk(out, fl_backup_seed(bytes), out->len, fl_reader_bytes(&r, len),
                            (uint32_t)len);
    fl_backup_put_end(out, fl_backup_seed(bytes), out->len, len);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fl_buf file = FL_BUF_INIT;

    fl_buf_put(&file, data, size);
    restore(&file);
    fl_buf_clear(&file);
    seal(data, size, &file);
    restore(&file);
    fl_buf_deinit(&file);
    return 0;
}

void fuzz_seeds(void)
{
    struct fl_buf whole = fuzz_golden("backup"), state = fuzz_golden("machine-snapshot");
    struct fl_buf sealed = FL_BUF_INIT;

    fl_buf_put_u64(&sealed, 1000);
    fl_buf_put_u64(&sealed, 5);
    fl_buf_put_u64(&sealed, UINT64_C(1700000000000));
    fl_buf_put(&sealed, state.data, state.len);
    fuzz_seed_buf(&whole);
    fuzz_seed_buf(&sealed);
    fl_buf_deinit(&state);
}
