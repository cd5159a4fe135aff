#include "cli/cluster/backup_series.h"

#include <dirent.h>
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/backup_verdict.h"
#include "cli/cli.h"
#include "cli/daemon.h"
#include "identity/token_line.h"

#define SUFFIX           ".flb"
#define UNCHECKED_SUFFIX ".unchecked" SUFFIX
#define NAME_FORMAT      "fencelock-%Y%m%dT%H%M%SZ" SUFFIX
#define TWO_DIGITS       "[0-9][0-9]"
#define SIX_DIGITS       TWO_DIGITS TWO_DIGITS TWO_DIGITS
#define STEM_PATTERN     "fencelock-" TWO_DIGITS SIX_DIGITS "T" SIX_DIGITS "Z"

#define MAGIC "FLBACKUP"

/* The offsets and sizes of the cluster's name and ID in a backup's header
 * (docs/internals/storage-format.md). */
enum { HEAD_SIZE = CLI_BACKUP_HEAD_SIZE, AT_NAME = 16, NAME_SIZE = 16, AT_ID = 104, ID_SIZE = 8 };

enum cli_backup_verdict cli_backup_check(const char *path)
{
    struct fl_buf output = FL_BUF_INIT, damaged = FL_BUF_INIT;
    char floor[24];
    bool is_damaged;
    int code;

    /* Pass the highest --min-token, so that a backup whose tokens are ahead of the clock still
     * counts as intact. */
    snprintf(floor, sizeof floor, "%" PRIu64, FL_TOKEN_FLOOR_MAX);
    code = cli_daemon_run_without_settings(
        (const char *[]){"--check-backup", path, "--min-token", floor, NULL}, &output);
    fl_buf_printf(&damaged, FL_BACKUP_DAMAGED_FORMAT, path);
    is_damaged =
        code == EXIT_FAILURE && fl_str_has_prefix(fl_buf_str(&output), fl_buf_str(&damaged));
    fl_buf_deinit(&output);
    fl_buf_deinit(&damaged);
    if (code == 0)
        return CLI_BACKUP_VALID;
    return is_damaged ? CLI_BACKUP_DAMAGED : CLI_BACKUP_UNCHECKED;
}

static char *path_in(const char *directory, const char *name)
{
    struct fl_buf path = FL_BUF_INIT;

    fl_buf_printf(&path, "%s/%s", directory, name);
    fl_buf_put_u8(&path, 0);
    return (char *)path.data;
}

int cli_series_lock(const char *directory)
{
    int file = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (file >= 0)
        (void)flock(file, LOCK_EX); /* ignore errors: some file systems have no locks */
    return file;
}

char *cli_series_next(const char *directory, uint64_t wall_ms)
{
    for (time_t time = (time_t)(wall_ms / 1000);; time++) {
        char name[64], *path, *unchecked;
        struct tm utc;
        bool is_free;

        (void)strftime(name, sizeof name, NAME_FORMAT, gmtime_r(&time, &utc));
        path = path_in(directory, name);
        unchecked = cli_series_unchecked_path(path);
        is_free = access(path, F_OK) != 0 && access(unchecked, F_OK) != 0;
        free(unchecked);
        if (is_free)
            return path;
        free(path);
    }
}

char *cli_series_unchecked_path(const char *path)
{
    struct fl_buf unchecked = FL_BUF_INIT;

    fl_buf_printf(&unchecked, "%.*s" UNCHECKED_SUFFIX, (int)(strlen(path) - strlen(SUFFIX)), path);
    fl_buf_put_u8(&unchecked, 0);
    return (char *)unchecked.data;
}

static bool is_unchecked(const char *name)
{
    return fnmatch(STEM_PATTERN UNCHECKED_SUFFIX, name, 0) == 0;
}

static int is_finished(const struct dirent *entry)
{
    return fnmatch(STEM_PATTERN SUFFIX, entry->d_name, 0) == 0 || is_unchecked(entry->d_name);
}

static int is_in_series(const struct dirent *entry)
{
    return is_finished(entry) ||
           fnmatch(STEM_PATTERN SUFFIX CLI_BACKUP_UNFINISHED, entry->d_name, 0) == 0;
}

static int newest_first(const struct dirent **a, const struct dirent **b)
{
    return strcmp((*b)->d_name, (*a)->d_name);
}

static void free_entries(struct dirent **entries, int n)
{
    for (int i = 0; i < n; i++)
        free(entries[i]);
    free(entries);
}

/* Reads a backup's header into `head`. Returns the number of bytes read, or -1 after an error. */
static ssize_t read_head(const char *path, uint8_t head[HEAD_SIZE])
{
    int file = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    ssize_t n = file >= 0 ? read(file, head, HEAD_SIZE) : -1;

    if (file >= 0)
        close(file);
    return n;
}

bool cli_backup_may_replace(const char *path)
{
    static const uint8_t zeros[HEAD_SIZE];
    uint8_t head[HEAD_SIZE];
    ssize_t n = read_head(path, head);
    bool is_unfinished = fnmatch("*" CLI_BACKUP_UNFINISHED, path, 0) == 0;

    if (n < 0)
        return access(path, F_OK) != 0;
    if (is_unfinished && memcmp(head, zeros, (size_t)n) == 0) /* as a power cut leaves it */
        return true;
    return memcmp(head, MAGIC, (size_t)n < strlen(MAGIC) ? (size_t)n : strlen(MAGIC)) == 0;
}

/* Returns whether the backup at `path` may belong to a different cluster than the header `ours`. An
 * unreadable file may, so it is protected. A file without a complete header is useless to any
 * cluster, so it is not. */
static bool is_of_other_cluster(const char *path, const uint8_t ours[HEAD_SIZE])
{
    uint8_t head[HEAD_SIZE];
    ssize_t n = read_head(path, head);

    if (n < HEAD_SIZE)
        return n < 0;
    return memcmp(head + AT_NAME, ours + AT_NAME, NAME_SIZE) != 0 ||
           memcmp(head + AT_ID, ours + AT_ID, ID_SIZE) != 0;
}

static bool has_cluster_id(const char *path, const char *cluster_id)
{
    uint8_t head[HEAD_SIZE];
    char text[2 * ID_SIZE + 1];
    uint64_t id;

    if (read_head(path, head) != HEAD_SIZE)
        return false;
    memcpy(&id, head + AT_ID, ID_SIZE);
    snprintf(text, sizeof text, "%016" PRIx64, le64toh(id));
    return strcmp(text, cluster_id) == 0;
}

/* Returns whether the backup at `path` may belong to a cluster that was restored from the one with
 * the header `ours`. A restored cluster has the same name, but a new ID. */
static bool may_be_of_successor(const char *path, const uint8_t ours[HEAD_SIZE])
{
    uint8_t head[HEAD_SIZE];
    ssize_t n = read_head(path, head);

    if (n < HEAD_SIZE)
        return n < 0;
    return memcmp(head, MAGIC, strlen(MAGIC)) == 0 &&
           memcmp(head + AT_NAME, ours + AT_NAME, NAME_SIZE) == 0;
}

/* Checks that none of the `n` newer backups may belong to a cluster that has replaced the cluster
 * of the backup `path`. Otherwise prints an error and returns false. */
static bool check_no_successor(const char *directory, struct dirent **newer, int n,
                               const char *path)
{
    uint8_t head[HEAD_SIZE] = {0};

    (void)read_head(path, head);
    for (int i = 0; i < n; i++) {
        char *other = path_in(directory, newer[i]->d_name);
        bool is_of_successor = may_be_of_successor(other, head);

        free(other);
        if (is_of_successor) {
            cli_error("refused: restore.cluster selects the backup %s, but the newer backup %s has "
                      "another cluster ID. restore.cluster may be left over from an earlier "
                      "restore. Set restore.file to the backup that you want; no node was stopped",
                      strrchr(path, '/') + 1, newer[i]->d_name);
            return false;
        }
    }
    return true;
}

char *cli_series_newest(const char *directory, const char *cluster_id)
{
    struct dirent **entries = NULL;
    int n = scandir(directory, &entries, is_finished, newest_first);
    char *path = NULL;
    int newer = 0;

    for (; newer < n; newer++) {
        path = path_in(directory, entries[newer]->d_name);
        if (has_cluster_id(path, cluster_id))
            break;
        free(path);
        path = NULL;
    }
    if (n <= 0)
        cli_error("found no backup in %s: %s", directory,
                  n < 0 ? strerror(errno) : "no file is named fencelock-TIME.flb");
    else if (path == NULL)
        cli_error("found no backup of cluster %s in %s. To restore the newest backup there, which "
                  "is from a different cluster, add --set restore.file=%s",
                  cluster_id, directory, entries[0]->d_name);
    if (path != NULL && !check_no_successor(directory, entries, newer, path)) {
        free(path);
        path = NULL;
    }
    free_entries(entries, n);
    return path;
}

int cli_series_prune(const char *directory, const char *path, uint32_t keep)
{
    struct dirent **entries = NULL;
    bool is_new_checked = !is_unchecked(strrchr(path, '/') + 1);
    uint32_t n_backups = 1, n_checked = 1, n_foreign = 0;
    uint8_t head[HEAD_SIZE];
    int n, code = 0;

    if (read_head(path, head) != HEAD_SIZE)
        return cli_error("cannot read the new backup %s; older ones are kept", path);
    n = scandir(directory, &entries, is_in_series, newest_first);
    if (n < 0)
        return cli_error("cannot list the backups in %s: %s", directory, strerror(errno));
    for (int i = 0; i < n; i++) {
        char *other = path_in(directory, entries[i]->d_name);
        int order = strcmp(other, path);
        bool is_foreign = is_of_other_cluster(other, head);
        bool is_surplus = false;

        if (is_foreign) {
            n_foreign++;
        } else if (!is_finished(entries[i])) {
            is_surplus = order < 0;
        } else if (order != 0 && is_unchecked(entries[i]->d_name)) {
            is_surplus = ++n_backups > keep;
        } else if (order != 0) {
            n_backups++;
            is_surplus = is_new_checked && ++n_checked > keep;
        }
        if (is_surplus && unlink(other) != 0 && errno != ENOENT)
            code = cli_error("cannot delete the old backup %s: %s", other, strerror(errno));
        free(other);
    }
    free_entries(entries, n);
    if (n_foreign != 0)
        cli_error("note: %u backups in %s were not deleted, because they come from another cluster "
                  "or from before a restore",
                  (unsigned)n_foreign, directory);
    return code;
}

enum worth { UNFINISHED_OR_DAMAGED, UNCHECKED, CHECKED };

static enum worth worth_by_name(const struct dirent *entry)
{
    if (!is_finished(entry))
        return UNFINISHED_OR_DAMAGED;
    return is_unchecked(entry->d_name) ? UNCHECKED : CHECKED;
}

/* A file that may be deleted to make room. */
struct expendable {
    char *path;
    uint64_t bytes;
    enum worth worth;
};

/* Returns the disk space that a file takes, including the unused end of its last block. */
static uint64_t bytes_of(const struct stat *status)
{
    uint64_t allocated = (uint64_t)status->st_blocks * 512, size = (uint64_t)status->st_size;

    return allocated > size ? allocated : size;
}

/* Finds the files that may be deleted to make room, stores them in `out`, and returns their number.
 * A backup that fails its check is included only if another backup passes, because otherwise the
 * check itself may be at fault. */
static int find_expendable(const char *directory, struct dirent **entries, int n,
                           const uint8_t head[HEAD_SIZE], struct expendable *out)
{
    bool has_good_one = false;
    int found = 0, kept = 0;

    for (int i = 0; i < n; i++) {
        char *path = path_in(directory, entries[i]->d_name);
        struct stat status;
        bool is_ours = !is_of_other_cluster(path, head) && lstat(path, &status) == 0;
        enum worth worth = worth_by_name(entries[i]);
        bool is_expendable = is_ours;

        if (is_ours && is_finished(entries[i]) && !has_good_one) {
            enum cli_backup_verdict verdict = cli_backup_check(path);

            has_good_one = verdict == CLI_BACKUP_VALID;
            if (verdict == CLI_BACKUP_DAMAGED)
                worth = UNFINISHED_OR_DAMAGED;
            is_expendable = !has_good_one && worth != CHECKED;
        }
        if (is_expendable)
            out[found++] = (struct expendable){path, bytes_of(&status), worth};
        else
            free(path);
    }
    for (int i = 0; i < found; i++) {
        if (has_good_one || fnmatch("*" CLI_BACKUP_UNFINISHED, out[i].path, 0) == 0)
            out[kept++] = out[i];
        else
            free(out[i].path);
    }
    return kept;
}

/* Sorts files in the order in which they are deleted: least valuable first, and then oldest
 * first. */
static int by_worth(const void *a, const void *b)
{
    const struct expendable *first = a, *second = b;
    int order = (int)first->worth - (int)second->worth;

    return order != 0 ? order : strcmp(first->path, second->path);
}

bool cli_series_make_room(const char *directory, const uint8_t head[HEAD_SIZE], uint64_t bytes,
                          bool may_delete_checked)
{
    struct dirent **entries = NULL;
    int n = scandir(directory, &entries, is_in_series, newest_first);
    struct expendable *files = fl_xcalloc(n > 0 ? (size_t)n : 1, sizeof *files);
    int n_files = find_expendable(directory, entries, n, head, files);
    uint64_t possible = 0, freed = 0;

    qsort(files, (size_t)n_files, sizeof *files, by_worth);
    for (int i = 0; i < n_files; i++)
        possible += files[i].worth != CHECKED || may_delete_checked ? files[i].bytes : 0;
    for (int i = 0; i < n_files; i++) {
        bool may_delete = files[i].worth != CHECKED || may_delete_checked;

        if (may_delete && possible >= bytes && freed < bytes && unlink(files[i].path) == 0) {
            cli_error("warning: the volume is full: deleted %s to make room", files[i].path);
            freed += files[i].bytes;
        }
        free(files[i].path);
    }
    free(files);
    free_entries(entries, n);
    return freed >= bytes;
}
