#include "recovery/convert/old_directory.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/error.h"
#include "recovery/convert/old_log.h"
#include "recovery/convert/old_state.h"
#include "store/disk_view.h"

/* --- The read-only view --- */

static int view_open(struct fl_disk *view, const char *path, unsigned flags)
{
    const struct fl_old_directory *old = FL_CONTAINER_OF(view, struct fl_old_directory, view);
    const char *name = path + strlen(old->path) + 1;
    uint8_t data[FL_VOTE_FILE_SIZE] = {0};

    if (strcmp(name, "identity") == 0) {
        fl_format_identity_encode(&old->files.identity, data);
    } else if (strcmp(name, "vote") == 0) {
        for (unsigned slot = 0; slot < 2; slot++)
            fl_format_vote_encode(fl_format_seed(&old->files.identity), slot, &old->files.vote,
                                  data + (size_t)slot * FL_VOTE_SLOT_SPACING);
    } else {
        return fl_disk_view_open(view, path, flags);
    }
    return fl_disk_view_open_bytes(data, sizeof data);
}

/* --- Opening --- */

static void find_log_end(struct fl_old_directory *old)
{
    const struct fl_snapshot *snapshot = old->found.snapshot;

    if (snapshot != NULL) {
        old->last_index = snapshot->index;
        old->last_term = snapshot->term;
        old->configuration =
            (struct fl_str){(const char *)snapshot->configuration, snapshot->configuration_len};
    }
    for (uint64_t i = old->last_index + 1 - old->found.start_index; i < old->found.n; i++) {
        const struct fl_entry *entry = old->found.entries[i];

        old->last_index++;
        old->last_term = entry->term;
        if (entry->type == FL_ENTRY_CHANGE)
            old->configuration = (struct fl_str){(const char *)entry->data, entry->len};
    }
}

static int open_store(struct fl_old_directory *old, struct fl_store_fault *fault)
{
    struct fl_store_config config = {.directory = old->path,
                                     .identity = old->files.identity,
                                     .disk = &old->view,
                                     .synchronous = true};
    int r;

    fl_disk_view_init(&old->view);
    old->view.open = view_open;
    /* Take an exclusive lock, because only one conversion may mark the directory. */
    old->view.lock = fl_disk_real()->lock;
    r = fl_store_open(&config, &old->found, &old->store, fault);
    if (r == FL_E_BUSY)
        return fl_store__refuse(fault, r, "%s is in use by another process: stop all nodes first",
                                old->path);
    if (r < 0)
        return r;
    find_log_end(old);
    /* Read the small files again, because another conversion may have marked the directory before
     * we locked it. */
    fl_old_files_deinit(&old->files);
    return fl_old_files_read(old->path, &old->files, fault);
}

int fl_old_directory_init(struct fl_old_directory *old, const char *path,
                          struct fl_store_fault *fault)
{
    int r;

    *old = (struct fl_old_directory){.path = path};
    r = fl_old_files_read(path, &old->files, fault);
    if (r == FL_OK)
        r = open_store(old, fault);
    if (r == FL_E_CORRUPT)
        fl_store_fault_advise(fault,
                              "convert without this directory if the remaining ones come from "
                              "a majority of the nodes, or restore a backup");
    return r;
}

void fl_old_directory_deinit(struct fl_old_directory *old)
{
    fl_store_recovered_deinit(&old->found);
    fl_store_close(old->store);
    fl_old_files_deinit(&old->files);
}

/* --- The state --- */

static int load_old_snapshot(const struct fl_old_directory *old, const uint64_t hash_key[2],
                             struct fl_machine **ret_machine, struct fl_store_fault *fault)
{
    const struct fl_store_snapshot *content = old->found.snapshot->content;
    struct fl_snapshot_reader *reader;
    int r = fl_snapshot_reader_new_unchecked(old->store, content->path, &reader, fault);

    if (r < 0)
        return r;
    r = fl_old_state_load(hash_key, fl_snapshot_reader_read, reader, ret_machine);
    fl_snapshot_reader_free(reader);
    if (r < 0)
        return fl_store__refuse(fault, r, "%s contains no lock state of a5448a7 (%s)",
                                content->path, fl_error_text(r));
    return FL_OK;
}

int fl_old_directory_load(const struct fl_old_directory *old, const uint64_t hash_key[2],
                          struct fl_machine **ret_machine, struct fl_store_fault *fault)
{
    const struct fl_store_recovered *found = &old->found;
    uint64_t index = found->snapshot != NULL ? found->snapshot->index : 0;
    int r = FL_OK;

    if (found->snapshot != NULL)
        r = load_old_snapshot(old, hash_key, ret_machine, fault);
    else
        *ret_machine = fl_machine_new(hash_key);
    if (r < 0)
        return r;
    while (r == FL_OK && index < old->last_index) {
        const struct fl_entry *entry = found->entries[++index - found->start_index];

        if (entry->type == FL_ENTRY_COMMAND && entry->len != 0)
            r = fl_old_log_apply(*ret_machine, entry->term, entry->data, entry->len);
    }
    if (r == FL_OK)
        return FL_OK;
    fl_machine_free(*ret_machine);
    return fl_store__refuse(fault, r, "%s: entry %" PRIu64 " is not in the format of a5448a7",
                            old->path, index);
}
