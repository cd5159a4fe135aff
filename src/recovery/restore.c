#include "recovery/restore.h"

#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "core/machine.h"
#include "net/handshake.h"
#include "recovery/durability.h"
#include "recovery/survivor.h"
#include "recovery/target.h"
#include "store/backup.h"
#include "store/disk_view.h"

#define WHY_BYTES 512
/* No cluster ever reaches this many entries or elections. */
#define NUMBER_MAX (UINT64_C(1) << 62)
/* An empty file in the directory of a test copy. */
#define COPY_MARKER "restored-copy"

/* --- The directory --- */

int fl_restore_fill(const struct fl_restore *restore, const struct fl_machine *machine,
                    uint64_t term, char *why)
{
    struct fl_store_config config = {
        .directory = restore->directory,
        .identity = {.node_id = restore->node_id},
        .synchronous = true,
    };

    fl_handshake_cluster_id(restore->cluster, config.identity.cluster_id);
    FL_REQUIRE(getrandom(&config.identity.directory, FL_DIRECTORY_ID_BYTES, 0) ==
               FL_DIRECTORY_ID_BYTES);
    return fl_restore_write(&config, restore->address, machine, term, why);
}

int fl_restore_check(const struct fl_restore *restore, const struct fl_restore_source *source,
                     struct fl_store_fault *fault)
{
    struct fl_target target;
    uint64_t floor;
    int r = fl_target_init(&target, restore->directory, FL_MARKER_RESTORING, fault);

    fl_target_deinit(&target);
    if (r == FL_OK && !fl_restore_is_copy(restore, source))
        r = fl_durability_check(restore->directory, fault);
    return r < 0 ? r
                 : fl_restore_floor(restore, source->machine, source->made_at_ms, &floor,
                                    fault->text);
}

/* An interrupted restore may have had another cluster name. */
static int mark_copy(const struct fl_store_files *files, bool is_copy, struct fl_store_fault *fault)
{
    struct fl_disk *disk = files->disk;
    char path[FL_STORE_PATH_MAX];
    int r = is_copy ? disk->open(disk, fl_store__path(files, COPY_MARKER, path),
                                 FL_DISK_WRITE | FL_DISK_CREATE)
                    : fl_store__unlink(files, COPY_MARKER);

    if (r < 0)
        return fl_store__refuse_io(files, fault, r, "writing", COPY_MARKER);
    if (is_copy)
        disk->close(disk, r);
    return FL_OK;
}

bool fl_restore_made_copy(const char *directory)
{
    struct fl_store_files files;
    char path[FL_STORE_PATH_MAX];

    return fl_store__files_init(&files, directory, NULL) == FL_OK &&
           access(fl_store__path(&files, COPY_MARKER, path), F_OK) == 0;
}

int fl_restore_create(const struct fl_restore *restore, struct fl_restore_source *source, char *why)
{
    struct fl_store_fault fault;
    struct fl_target target;
    int r = fl_target_init(&target, restore->directory, FL_MARKER_RESTORING, &fault);

    if (r == FL_OK)
        r = fl_restore_prepare(restore, source, fault.text);
    if (r == FL_OK)
        r = fl_target_begin(&target, &fault);
    if (r == FL_OK)
        r = mark_copy(&target.files, fl_restore_is_copy(restore, source), &fault);
    if (r == FL_OK)
        r = fl_restore_fill(restore, source->machine, source->term, fault.text);
    if (r == FL_OK)
        r = fl_target_finish(&target, &fault);
    fl_target_deinit(&target);
    if (r < 0)
        snprintf(why, WHY_BYTES, "%s", fault.text);
    return r;
}

/* --- The source --- */

static int read_backup(const struct fl_restore *restore, const uint64_t hash_key[2],
                       struct fl_restore_source *source, char *why)
{
    const char *path = restore->backup;
    const struct fl_backup_head *head;
    struct fl_backup *backup;
    int r = fl_backup_open(path, &backup, why);

    if (r < 0)
        return r;
    head = fl_backup_head(backup);
    source->index = head->index;
    source->term = head->term;
    source->made_at_ms = head->made_at_ms;
    source->instance = head->instance;
    memcpy(source->cluster_id, head->cluster_id, sizeof source->cluster_id);
    snprintf(source->members, sizeof source->members, "%s", fl_backup_members(backup));
    r = (restore->load != NULL ? restore->load : fl_machine_load)(hash_key, fl_backup_read, backup,
                                                                  &source->machine);
    fl_backup_close(backup);
    if (r == FL_E_VERSION)
        snprintf(why, WHY_BYTES, "%.300s was made by a later release: restore it with that release",
                 path);
    else if (r < 0)
        snprintf(why, WHY_BYTES, "%.300s contains no valid lock state (%s); nothing was changed",
                 path, fl_error_text(r));
    return r;
}

bool fl_restore_reads_directory(const struct fl_restore *restore)
{
    struct stat status;

    return stat(restore->backup, &status) == 0 && S_ISDIR(status.st_mode);
}

int fl_restore_read(const struct fl_restore *restore, struct fl_restore_source *ret_source,
                    char *why)
{
    uint64_t hash_key[2];
    int r;

    *ret_source = (struct fl_restore_source){.made_at_ms = restore->now_ms};
    FL_REQUIRE(getrandom(hash_key, sizeof hash_key, 0) == sizeof hash_key);
    if (fl_restore_reads_directory(restore)) {
        struct fl_store_fault fault = {{0}};
        struct fl_disk view;

        fl_disk_view_init(&view);
        r = fl_survivor_read(&view, restore->backup, hash_key, ret_source, &fault);
        if (r == FL_E_CORRUPT)
            fl_store_fault_advise(&fault, "restore another directory, or a backup");
        snprintf(why, WHY_BYTES, "%s", fault.text);
    } else {
        r = read_backup(restore, hash_key, ret_source, why);
    }
    if (r < 0 || (fl_machine_index(ret_source->machine) <= ret_source->index &&
                  ret_source->index <= NUMBER_MAX && ret_source->term <= NUMBER_MAX))
        return r;
    snprintf(why, WHY_BYTES,
             "%.300s is damaged: its header does not match its lock state; nothing was changed",
             restore->backup);
    fl_machine_free(ret_source->machine);
    return FL_E_CORRUPT;
}
