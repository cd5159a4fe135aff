/* Manages a backup series: a directory of backups that are named by their time, such as
 * fencelock-20260131T060000Z.flb. Other files in the directory are left alone, and so are the
 * backups of other clusters. A backup that could not be checked is named
 * fencelock-20260131T060000Z.unchecked.flb, so that no later run deletes a checked backup in its
 * favour. */
#ifndef FL_CLI_CLUSTER_BACKUP_SERIES_H
#define FL_CLI_CLUSTER_BACKUP_SERIES_H

#include <stdint.h>

/* The suffix that a backup's file name has while the backup is being written. */
#define CLI_BACKUP_UNFINISHED ".part"
/* The size in bytes of a backup's header, which identifies the cluster. */
#define CLI_BACKUP_HEAD_SIZE 128

enum cli_backup_verdict {
    CLI_BACKUP_VALID,
    CLI_BACKUP_DAMAGED,
    /* The check itself failed, for example because fencelockd is too old or missing. */
    CLI_BACKUP_UNCHECKED,
};

/* Checks a backup by having fencelockd load it, as a restore would. If the backup is not found
 * valid, the reason is printed to standard error. */
enum cli_backup_verdict cli_backup_check(const char *path);

/* Returns whether `path` is missing, is empty, or begins like a backup. */
bool cli_backup_may_replace(const char *path);

/* Locks the backup directory, waiting until no other backup is writing to it. Returns a file
 * descriptor, which the caller closes to unlock the directory, or a negative number if the
 * directory cannot be opened. */
int cli_series_lock(const char *directory);
/* Returns the path for a new backup, which the caller frees. It is named after `wall_ms`, or after
 * the next second for which no backup exists yet. */
char *cli_series_next(const char *directory, uint64_t wall_ms);
/* Returns the path that the backup `path` gets instead if it could not be checked. The caller frees
 * the result. */
char *cli_series_unchecked_path(const char *path);
/* Returns the path of the newest backup of the cluster `cluster_id`, which the caller frees. Prints
 * an error and returns NULL if there is no such backup, or if a newer backup may belong to a
 * cluster that has replaced this one. */
char *cli_series_newest(const char *directory, const char *cluster_id);
/* Deletes old backups so that `keep` remain: the new one at `path`, even if the clock went back,
 * and the newest other backups of its cluster. A checked backup is never deleted in favour of
 * unchecked ones. Files left by earlier, interrupted backups are deleted too. Returns the exit
 * code. */
int cli_series_prune(const char *directory, const char *path, uint32_t keep);
/* Frees at least `bytes` of disk space for the backup whose header is `head`, by deleting files of
 * the same cluster. Interrupted backups go first, along with the newest backups if they are
 * damaged. Unchecked backups go next, and then, if `may_delete_checked`, the oldest checked ones.
 * The newest backup that passes its check is always kept, and if none passes, all are kept. If all
 * this could not free enough space, the function deletes nothing and returns false. */
bool cli_series_make_room(const char *directory, const uint8_t head[CLI_BACKUP_HEAD_SIZE],
                          uint64_t bytes, bool may_delete_checked);

#endif
