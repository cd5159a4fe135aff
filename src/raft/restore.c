#include "raft/restore.h"

#include <errno.h>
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
#include "raft/backup.h"
#include "raft/restore_state.h"

#define WHY_BYTES 512
/* No cluster ever reaches this many entries or elections. */
#define NUMBER_MAX (UINT64_C(1) << 62)

/* --- The directory --- */

int fl_restore_fill(const struct fl_restore *restore, const char *directory,
                    const struct fl_machine *machine, uint64_t term, char *why)
{
    struct fl_store_config config = {
        .directory = directory,
        .identity = {.node_id = restore->node_id},
        .synchronous = true,
    };

    fl_handshake_cluster_id(restore->cluster, config.identity.cluster_id);
    FL_REQUIRE(getrandom(&config.identity.directory, FL_DIRECTORY_ID_BYTES, 0) ==
               FL_DIRECTORY_ID_BYTES);
    return fl_restore_write(&config, restore->address, machine, term, why);
}

/* Writes to a temporary directory and renames it, so that the result is complete or missing. */
static int make_directory(const struct fl_restore *restore, const struct fl_machine *machine,
                          uint64_t term, char *why)
{
    char temporary[FL_STORE_PATH_MAX];
    int r;

    snprintf(temporary, sizeof temporary, "%s.restoring", restore->directory);
    if (rmdir(restore->directory) != 0 && errno != ENOENT) {
        snprintf(
            why, WHY_BYTES,
            "cannot restore into %s (%s): give a new or an empty directory; nothing was changed",
            restore->directory, strerror(errno));
        return FL_E_EXISTS;
    }
    if (access(temporary, F_OK) == 0) {
        snprintf(why, WHY_BYTES,
                 "%.400s is left over from an interrupted restore: remove it, then try again",
                 temporary);
        return FL_E_EXISTS;
    }
    r = fl_restore_fill(restore, temporary, machine, term, why);
    if (r < 0)
        return r;
    if (rename(temporary, restore->directory) != 0) {
        r = fl_error_from_errno(errno);
        snprintf(why, WHY_BYTES, "cannot rename %.200s to %.200s: %s", temporary,
                 restore->directory, strerror(errno));
    }
    return r;
}

/* --- The whole restore --- */

static int load(const struct fl_restore *restore, struct fl_backup **ret_backup,
                struct fl_machine **ret_machine, char *why)
{
    const char *path = restore->backup;
    const struct fl_backup_head *head;
    uint64_t hash_key[2];
    int r = fl_backup_open(path, ret_backup, why);

    if (r < 0)
        return r;
    FL_REQUIRE(getrandom(hash_key, sizeof hash_key, 0) == sizeof hash_key);
    r = (restore->load != NULL ? restore->load : fl_machine_load)(hash_key, fl_backup_read,
                                                                  *ret_backup, ret_machine);
    if (r < 0) {
        if (r == FL_E_VERSION)
            snprintf(why, WHY_BYTES,
                     "%.300s was made by a later release: restore it with that release", path);
        else
            snprintf(why, WHY_BYTES,
                     "%.300s contains no valid lock state (%s); nothing was changed", path,
                     fl_error_text(r));
        fl_backup_close(*ret_backup);
        return r;
    }
    head = fl_backup_head(*ret_backup);
    if (fl_machine_index(*ret_machine) <= head->index && head->index <= NUMBER_MAX &&
        head->term <= NUMBER_MAX)
        return FL_OK;
    snprintf(why, WHY_BYTES,
             "%.300s is damaged: its header does not match its lock state; nothing was changed",
             path);
    fl_machine_free(*ret_machine);
    fl_backup_close(*ret_backup);
    return FL_E_CORRUPT;
}

int fl_restore_check_floor(uint64_t floor, char *why)
{
    if (floor < FL_TOKEN_MAX)
        return FL_OK;
    snprintf(why, WHY_BYTES,
             "the first token would be above the maximum, %llu; nothing was changed",
             (unsigned long long)FL_TOKEN_MAX);
    return FL_E_INVALID;
}

int fl_restore_prepare(const struct fl_restore *restore, struct fl_machine **ret_machine,
                       uint64_t *ret_term, char *why)
{
    struct fl_backup *backup;
    struct fl_machine *machine;
    struct fl_backup_head head;
    uint64_t term, floor;
    int r = load(restore, &backup, &machine, why);

    if (r < 0)
        return r;
    head = *fl_backup_head(backup);
    fl_backup_close(backup);
    term = fl_restore_term(head.term);
    floor =
        fl_machine_token(machine) +
        fl_restore_jump(restore->now_ms > head.made_at_ms ? restore->now_ms - head.made_at_ms : 0);
    if (floor < restore->token_floor)
        floor = restore->token_floor;
    r = fl_restore_check_floor(floor, why);
    if (r < 0) {
        fl_machine_free(machine);
        return r;
    }
    fl_restore_state(machine, head.index + FL_RESTORE_INDEX_JUMP, term, floor);
    *ret_machine = machine;
    *ret_term = term;
    return FL_OK;
}

int fl_restore_run(const struct fl_restore *restore, uint64_t *ret_token, char *why)
{
    struct fl_machine *machine;
    uint64_t term;
    int r = fl_restore_prepare(restore, &machine, &term, why);

    if (r < 0)
        return r;
    *ret_token = fl_machine_token(machine);
    r = make_directory(restore, machine, term, why);
    fl_machine_free(machine);
    return r;
}
