#include "raft/stored_state.h"

#include <stdio.h>

#include "base/error.h"

#define WHY_BYTES 512

static int write_piece(void *writer, const void *data, size_t len)
{
    return fl_snapshot_writer_write(writer, data, len);
}

int fl_stored_state_write(struct fl_store *store, const struct fl_machine *machine,
                          const struct fl_snapshot *snapshot, char *ret_path)
{
    struct fl_snapshot_writer *writer;
    int r = fl_snapshot_writer_new(store, snapshot, &writer);

    if (r < 0)
        return r;
    r = fl_machine_save(machine, write_piece, writer);
    if (r < 0) {
        fl_snapshot_writer_abort(writer);
        return r;
    }
    return fl_snapshot_writer_finish(writer, ret_path);
}

int fl_stored_state_load(struct fl_store *store, const char *path, uint64_t index,
                         const uint64_t hash_key[2], struct fl_machine **ret_machine, char *why)
{
    struct fl_store_fault fault = {{0}};
    struct fl_snapshot_reader *reader;
    int r = fl_snapshot_reader_new(store, path, &reader, &fault);

    if (r < 0) {
        snprintf(why, WHY_BYTES, "%.480s", fault.text);
        return r;
    }
    r = fl_machine_load(hash_key, fl_snapshot_reader_read, reader, ret_machine);
    fl_snapshot_reader_free(reader);
    if (r == FL_E_VERSION) {
        snprintf(why, WHY_BYTES, "%.400s was written by a later release: start that release", path);
        return r;
    }
    if (r < 0) {
        snprintf(why, WHY_BYTES, "%.400s contains no valid lock state (%s)", path,
                 fl_error_text(r));
        return r;
    }
    if (fl_machine_index(*ret_machine) <= index)
        return FL_OK;
    /* The log would apply the same entries again. */
    snprintf(why, WHY_BYTES, "%.400s is damaged: its state is newer than its header", path);
    fl_machine_free(*ret_machine);
    *ret_machine = NULL;
    return FL_E_CORRUPT;
}
