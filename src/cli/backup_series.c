#include "cli/backup_series.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cli/cli.h"
#include "cli/daemon.h"

#define NAME_FORMAT  "fencelock-%Y%m%dT%H%M%SZ.flb"
#define TWO_DIGITS   "[0-9][0-9]"
#define SIX_DIGITS   TWO_DIGITS TWO_DIGITS TWO_DIGITS
#define NAME_PATTERN "fencelock-" TWO_DIGITS SIX_DIGITS "T" SIX_DIGITS "Z.flb"

bool cli_backup_is_valid(const char *path)
{
    struct fl_buf output = FL_BUF_INIT;
    bool is_valid = cli_daemon_run((const char *[]){"--check-backup", path, NULL}, NULL, &output);

    fl_buf_deinit(&output);
    return is_valid;
}

static char *path_in(const char *directory, const char *name)
{
    struct fl_buf path = FL_BUF_INIT;

    fl_buf_printf(&path, "%s/%s", directory, name);
    fl_buf_put_u8(&path, 0);
    return (char *)path.data;
}

char *cli_series_next(const char *directory, uint64_t wall_ms)
{
    time_t now = (time_t)(wall_ms / 1000);
    char name[64];
    struct tm utc;

    (void)strftime(name, sizeof name, NAME_FORMAT, gmtime_r(&now, &utc));
    return path_in(directory, name);
}

static int is_finished(const struct dirent *entry)
{
    return fnmatch(NAME_PATTERN, entry->d_name, 0) == 0;
}

static int is_in_series(const struct dirent *entry)
{
    return is_finished(entry) || fnmatch(NAME_PATTERN CLI_BACKUP_UNFINISHED, entry->d_name, 0) == 0;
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

char *cli_series_newest(const char *directory)
{
    struct dirent **entries = NULL;
    int n = scandir(directory, &entries, is_finished, newest_first);
    char *path = n > 0 ? path_in(directory, entries[0]->d_name) : NULL;

    if (path == NULL)
        cli_error("found no backup in %s: %s", directory,
                  n < 0 ? strerror(errno) : "no file is named fencelock-TIME.flb");
    free_entries(entries, n);
    return path;
}

int cli_series_prune(const char *directory, const char *path, uint32_t keep)
{
    struct dirent **entries = NULL;
    int n = scandir(directory, &entries, is_in_series, newest_first), code = 0;
    uint32_t kept = 1;

    if (n < 0)
        return cli_error("cannot list the backups in %s: %s", directory, strerror(errno));
    for (int i = 0; i < n; i++) {
        char *other = path_in(directory, entries[i]->d_name);
        int order = strcmp(other, path);
        bool is_surplus = is_finished(entries[i]) ? order != 0 && ++kept > keep : order < 0;

        if (is_surplus && unlink(other) != 0 && errno != ENOENT)
            code = cli_error("cannot delete the old backup %s: %s", other, strerror(errno));
        free(other);
    }
    free_entries(entries, n);
    return code;
}
