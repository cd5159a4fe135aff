/* A directory of backups that are named by their time: fencelock-20260131T060000Z.flb. Other files
 * in it are left alone, and so are the backups of other clusters. A backup that could not be
 * checked has its own name, fencelock-20260131T060000Z.unchecked.flb, so that no later run lets it
 * displace a checked one. */
#ifndef FL_CLI_CLUSTER_BACKUP_SERIES_H
#define FL_CLI_CLUSTER_BACKUP_SERIES_H

#include <stdbool.h>
#include <stdint.h>

/* Added to the name of a backup while it is written. */
#define CLI_BACKUP_UNFINISHED ".part"
/* The header of a backup, which names its cluster. */
#define CLI_BACKUP_HEAD_SIZE 128

enum cli_backup_verdict {
    CLI_BACKUP_VALID,
    CLI_BACKUP_DAMAGED,
    CLI_BACKUP_UNCHECKED, /* any other failure, such as a fencelockd that is too old or missing */
};

/* Loads the file as a restore does. Unless it is valid, the standard error says why. */
enum cli_backup_verdict cli_backup_check(const char *path);

/* Waits until no other backup writes to the directory. Closing the result lets the next one begin.
 * Negative: the directory cannot be opened. */
int cli_series_lock(const char *directory);
/* The path of a new backup, with the first second that no other backup has. The caller frees it. */
char *cli_series_next(const char *directory, uint64_t wall_ms);
/* Where the backup for `path` is kept if it could not be checked. The caller frees it. */
char *cli_series_unchecked_path(const char *path);
/* The path of the newest backup of that cluster. The caller frees it. NULL: the directory has no
 * backup of that cluster, or a newer one that may be of its successor. An error was printed. */
char *cli_series_newest(const char *directory, const char *cluster_id);
/* Keeps `keep` backups: the one at `path`, even if the clock went back, and the newest others of
 * its cluster. Only checked backups count against a checked one. Also deletes what earlier,
 * interrupted backups left. Returns the exit code. */
int cli_series_prune(const char *directory, const char *path, uint32_t keep);
/* Frees at least `bytes` for the backup that begins with `head`: deletes what interrupted backups
 * of its cluster left and its newest backups if they are damaged, then unchecked ones, then its
 * oldest ones if `may_delete_checked`. The newest one that passes its check stays, and all stay if
 * none does. False: that would not be enough, and no backup was deleted. */
bool cli_series_make_room(const char *directory, const uint8_t head[CLI_BACKUP_HEAD_SIZE],
                          uint64_t bytes, bool may_delete_checked);

#endif
