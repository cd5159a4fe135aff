/* `fencelock backup` */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/buf.h"
#include "base/clock.h"
#include "base/writeback.h"
#include "cli/cli.h"
#include "cli/cluster/backup_series.h"
#include "cli/private_file.h"
#include "cli/sync.h"

/* At most this many bytes are being written to the disk. */
#define WRITE_OUT_SIZE (1u << 20)
/* A full volume can still show this much as free. */
#define UNUSABLE_BYTES_MAX (4u << 20)
/* For a status, after a backup has timed out. */
#define ANSWER_MS 3000

struct writing {
    const struct cli_common *common;
    struct fl_backup_info info;
    uint64_t done, writeback_bytes; /* bytes written, and of these, bytes handed to the disk */
    int file, error;                /* errno of a local failure */
    const char *path;               /* NULL: the standard output */
    const char *temporary_path;
    const char *unchecked_path; /* of a series: replaces `path` if the check gives no verdict */
    uint32_t keep;              /* 0: the file is no part of a series */
    enum cli_backup_verdict verdict;    /* only a series is checked */
    uint8_t head[CLI_BACKUP_HEAD_SIZE]; /* the first bytes, also if they could not be written */
    size_t head_len;
    bool is_stored, has_line;
    bool is_trial;        /* the backup is only checked, and not stored */
    bool is_device_fault; /* deleting files would not help */
};

static void show_progress(struct writing *w)
{
    if (w->common->json || !isatty(STDERR_FILENO))
        return;
    w->has_line = true;
    fprintf(stderr, "\r\033[K%.1f of %.1f MiB", (double)w->done / (1 << 20),
            (double)w->info.size / (1 << 20));
}

/* Returns -1. A network file system reports a full volume this late. But a failing device or an
 * exhausted thin pool gives ENOSPC too, while its file system has room. */
static int fail_writeback(struct writing *w)
{
    struct statvfs volume;

    w->error = errno;
    w->is_device_fault =
        w->error == ENOSPC && fstatvfs(w->file, &volume) == 0 &&
        (uint64_t)volume.f_bavail * volume.f_frsize > w->info.size - w->done + UNUSABLE_BYTES_MAX;
    return -1;
}

/* The log of a node may be on the same disk. Writing a whole backup at once would delay the syncs
 * of the log, and with them all grants. */
static int start_writeback(struct writing *w)
{
    if (w->done - w->writeback_bytes < WRITE_OUT_SIZE)
        return 0;
    w->writeback_bytes = w->done;
    return fl_writeback_start(w->file, 0, w->done);
}

/* Runs before the last request, which tells the cluster that this backup is good. */
static int store(struct writing *w)
{
    if (fsync(w->file) != 0 && (w->path != NULL || errno != EINVAL)) /* EINVAL: a pipe */
        return fail_writeback(w);
    /* A backup of a series displaces an older one, and nobody else looks at it. After the sync, the
     * check reads it from the disk. */
    w->verdict = w->keep != 0 ? cli_backup_check(w->temporary_path) : CLI_BACKUP_VALID;
    if (w->verdict == CLI_BACKUP_DAMAGED || w->is_trial)
        return -1;
    if (w->verdict == CLI_BACKUP_UNCHECKED)
        w->path = w->unchecked_path;
    /* A file with the final name is complete. */
    if (w->path != NULL && (rename(w->temporary_path, w->path) != 0 || !cli_sync_parent(w->path)))
        w->error = errno;
    w->is_stored = w->error == 0;
    return w->is_stored && w->verdict == CLI_BACKUP_VALID ? 0 : -1;
}

static void note_head(struct writing *w, const void *data, size_t len)
{
    size_t missing = sizeof w->head - w->head_len, n = len < missing ? len : missing;

    memcpy(w->head + w->head_len, data, n);
    w->head_len += n;
}

static int write_chunk(void *ctx, const void *data, size_t len)
{
    struct writing *w = ctx;
    const char *at = data;

    note_head(w, data, len);
    if (w->error != 0) /* the file could not be created */
        return -1;
    while (len > 0) {
        ssize_t n = write(w->file, at, len);

        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0) {
            w->error = errno;
            return -1;
        }
        at += n;
        len -= (size_t)n;
        w->done += (uint64_t)n;
    }
    if (start_writeback(w) != 0)
        return fail_writeback(w);
    show_progress(w);
    return w->done == w->info.size ? store(w) : 0;
}

static int print_done(const struct writing *w, const char *path)
{
    if (w->common->json)
        cli_print_json(json_pack("{s:b, s:s, s:I, s:I, s:I}", "ok", 1, "file", path, "bytes",
                                 (json_int_t)w->done, "index", (json_int_t)w->info.index, "token",
                                 (json_int_t)w->info.token));
    else
        printf("Wrote %s: log index %" PRIu64 ", %.1f MiB\n",
               strcmp(path, "-") == 0 ? "the backup" : path, w->info.index,
               (double)w->done / (1 << 20));
    return 0;
}

static int report_write_error(const struct writing *w, const char *path)
{
    struct fl_error_info error = {.code = FL_E_INTERNAL};

    snprintf(error.message, sizeof error.message, "cannot write %.200s: %s%s", path,
             strerror(w->error),
             w->is_device_fault ? ", although the file system has room: check its disk" : "");
    return cli_request_error(w->common, &error);
}

/* A series can make room, and try again. */
static bool lacks_room_in_series(const struct writing *w)
{
    return w->keep != 0 && !w->is_device_fault && (w->error == ENOSPC || w->error == EDQUOT);
}

/* FL_E_NO_LEADER: a node answers, but no leader does. */
static int reach_leader(const struct cli_common *common)
{
    const struct fl_client_options options = {.timeout_ms = ANSWER_MS};
    struct fl_cluster_status *status = NULL;
    struct fl_client *client = NULL;
    int r = fl_client_new(common->endpoints, &options, &client, NULL);

    if (r == 0)
        r = fl_cluster_status(client, true, &status, NULL);
    if (r == 0 && cli_leader(status) == NULL)
        r = FL_E_NO_LEADER;
    fl_cluster_status_free(status);
    fl_client_free(client);
    return r;
}

/* The library reports a call that takes too long as an unreachable cluster. */
static int report_cluster_error(const struct writing *w, struct fl_error_info *error,
                                uint64_t waited_ms)
{
    int leader = FL_E_UNREACHABLE;
    char timeout[32];

    if (strncmp(error->field, "backup", 6) == 0) /* no fault of an argument that the user gave */
        error->code = FL_E_INTERNAL;
    if (error->code == FL_E_UNREACHABLE && w->info.size == 0 &&
        waited_ms >= w->common->timeout_ms / 2)
        leader = reach_leader(w->common);
    if (leader == FL_E_NO_LEADER) {
        error->code = FL_E_NO_LEADER;
        snprintf(error->message, sizeof error->message, "no leader can be reached");
    } else if (leader == FL_OK) {
        error->code = FL_E_INTERNAL;
        snprintf(error->message, sizeof error->message,
                 "the cluster answers, but its leader has not written a snapshot within %s: raise "
                 "--timeout, or check the leader's disk",
                 cli_format_duration(w->common->timeout_ms, timeout));
    } else if (w->info.size != 0 &&
               (error->code == FL_E_UNREACHABLE || error->code == FL_E_NO_LEADER)) {
        snprintf(error->message, sizeof error->message,
                 "the node that was sending the backup no longer answers: repeat the backup");
    }
    return cli_request_error(w->common, error);
}

static int receive_backup(struct writing *w)
{
    uint64_t began_ms = fl_boot_ms();
    struct fl_error_info error;
    int r = fl_backup(w->common->client, write_chunk, w, &w->info, &error);

    if (w->has_line)
        fputs("\r\033[K", stderr);
    if (w->is_stored && w->verdict == CLI_BACKUP_UNCHECKED)
        return cli_error(
            "the new backup could not be checked, and is kept as %s. Make sure that "
            "fencelockd runs on this machine, and is not older than the cluster's nodes",
            w->path);
    if (w->is_stored && r < 0)
        cli_error("warning: the backup is complete, but it could not be recorded in the cluster's "
                  "backup metric: %s",
                  error.message);
    if (w->is_stored)
        return print_done(w, w->path != NULL ? w->path : "-");
    if (w->verdict == CLI_BACKUP_DAMAGED)
        return cli_error("the new backup failed its check, and was deleted; older ones are kept");
    if (lacks_room_in_series(w))
        return CLI_EXIT_FAILED; /* write_to_series() reports it */
    if (w->error != 0)
        return report_write_error(w, w->path != NULL ? w->path : "to the standard output");
    return report_cluster_error(w, &error, fl_boot_ms() - began_ms);
}

/* All other output goes to standard error. */
static int write_to_output(struct writing *w)
{
    if (isatty(STDOUT_FILENO))
        return cli_error("a backup is binary: redirect the output to a file or a program. With "
                         "`kubectl exec` or `docker run`, omit -t");
    if (cli_make_output_private() != 0)
        return CLI_EXIT_FAILED;
    w->file = dup(STDOUT_FILENO);
    if (w->file < 0 || dup2(STDERR_FILENO, STDOUT_FILENO) < 0)
        return cli_error("cannot use the standard output: %s", strerror(errno));
    return receive_backup(w);
}

/* Another run would mix its bytes with these. Not every file system has locks. */
static bool is_only_writer(const struct writing *w)
{
    struct stat own, named;

    if (flock(w->file, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
        return false;
    return fstat(w->file, &own) == 0 && stat(w->temporary_path, &named) == 0 &&
           own.st_ino == named.st_ino; /* else that run has just renamed it */
}

static int refuse_foreign_file(const char *path)
{
    return cli_error("%s exists, and is unreadable or not a backup: choose another name for the "
                     "backup, or delete that file first",
                     path);
}

static int write_and_rename(struct writing *w)
{
    struct stat status;
    int code;

    if (stat(w->path, &status) == 0 && !S_ISREG(status.st_mode)) {
        w->error = S_ISDIR(status.st_mode) ? EISDIR : EEXIST; /* rename() would replace it */
        return report_write_error(w, w->path);
    }
    if (!cli_backup_may_replace(w->path))
        return refuse_foreign_file(w->path);
    if (w->keep == 0 && !cli_backup_may_replace(w->temporary_path)) /* a series picks its names */
        return refuse_foreign_file(w->temporary_path);
    w->file = open(w->temporary_path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    /* A series has its own lock. On SMB, this one would keep the check from reading the file. */
    if (w->file >= 0 && w->keep == 0 && !is_only_writer(w)) {
        close(w->file);
        return cli_error("another backup is writing %s", w->path);
    }
    if (w->file < 0 || ftruncate(w->file, 0) != 0) {
        w->error = errno;
        if (!lacks_room_in_series(w)) /* else the backup's head must say whose files may go */
            return report_write_error(w, w->temporary_path);
    }
    if (w->file >= 0) /* it may have existed before. Not every file system has modes */
        (void)fchmod(w->file, 0600);
    code = receive_backup(w);
    if (!w->is_stored)
        unlink(w->temporary_path);
    if (w->file >= 0)
        close(w->file);
    return code;
}

static int write_to_file(struct writing *w, const char *path)
{
    char *temporary_path = fl_xcalloc(1, strlen(path) + sizeof CLI_BACKUP_UNFINISHED);
    int code;

    sprintf(temporary_path, "%s" CLI_BACKUP_UNFINISHED, path);
    w->path = path;
    w->temporary_path = temporary_path;
    code = write_and_rename(w);
    free(temporary_path);
    return code;
}

/* A full volume needs room before the new backup can be written and checked there. So a backup in
 * memory shows first whether the check can read what the cluster writes today. */
static bool passes_trial(const struct writing *failed)
{
    char path[32];
    struct writing w = {.common = failed->common,
                        .file = memfd_create("backup", 0), /* fencelockd inherits it */
                        .temporary_path = path,
                        .keep = failed->keep,
                        .verdict = CLI_BACKUP_UNCHECKED,
                        .is_trial = true};

    if (w.file < 0)
        return false;
    snprintf(path, sizeof path, "/proc/self/fd/%d", w.file);
    (void)!fl_backup(w.common->client, write_chunk, &w, &w.info, NULL); /* store() aborts it */
    if (w.has_line)
        fputs("\r\033[K", stderr);
    close(w.file);
    return w.verdict == CLI_BACKUP_VALID;
}

static bool make_room(const struct writing *w, const char *directory)
{
    /* Some file systems take all bytes, and report the lack of space only at the sync. */
    uint64_t missing = w->done < w->info.size ? w->info.size - w->done : 1;
    bool may_delete_checked;

    if (w->head_len != sizeof w->head)
        return false;
    may_delete_checked = passes_trial(w);
    if (!may_delete_checked)
        cli_error("the volume is full, and the new backup could not be checked: no checked backup "
                  "is deleted for it");
    return cli_series_make_room(directory, w->head, missing, may_delete_checked);
}

/* Each further attempt follows the deletion of a file, so they come to an end. */
static int write_with_room(const struct writing *settings, const char *directory, const char *path)
{
    for (;;) {
        struct writing w = *settings;
        int code = write_to_file(&w, path);

        if (w.is_stored && cli_series_prune(directory, w.path, w.keep) != 0)
            return CLI_EXIT_FAILED;
        if (!lacks_room_in_series(&w))
            return code;
        if (!make_room(&w, directory)) {
            cli_error(
                "cannot make room for the new backup without deleting the last good backup or "
                "other clusters' files: enlarge %s, or delete files there yourself",
                directory);
            return report_write_error(&w, path);
        }
    }
}

static int write_to_series(struct writing *w, const char *directory)
{
    int lock = cli_series_lock(directory);
    char *path = cli_series_next(directory, fl_wall_ms());
    char *unchecked_path = cli_series_unchecked_path(path);
    int code;

    w->unchecked_path = unchecked_path;
    code = write_with_room(w, directory, path);
    if (lock >= 0)
        close(lock);
    free(unchecked_path);
    free(path);
    return code;
}

static int backup(struct cli_common *common, int argc, char **argv)
{
    struct writing w = {.common = common, .file = -1};
    const struct cli_option options[] = {{"keep", cli_u32, &w.keep, 1, 100000}, {0}};
    bool is_output;
    int code;

    if (!cli_parse_and_connect(common, argc, argv, options, 1, "FILE"))
        return common->exit_code;
    is_output = strcmp(argv[optind], "-") == 0 || strcmp(argv[optind], "/dev/stdout") == 0;
    if (w.keep != 0 && (is_output || argv[optind][0] == '\0'))
        return cli_usage_error(common, "--keep needs a directory");
    code = cli_check_one_cluster(common);
    if (code != 0)
        return code;
    if (w.keep != 0)
        return write_to_series(&w, argv[optind]);
    return is_output ? write_to_output(&w) : write_to_file(&w, argv[optind]);
}

const struct cli_command cli_backup = {
    .name = "backup",
    .summary = "write a backup of the cluster to a file",
    .help = "Usage: fencelock backup FILE [OPTIONS]\n"
            "       fencelock backup DIRECTORY --keep N [OPTIONS]\n"
            "\n"
            "Writes the current state of the cluster to FILE while the cluster keeps running.\n"
            "FILE appears only when the backup is complete. It replaces an earlier backup,\n"
            "but no other file. If FILE is \"-\", the backup goes to standard output, and exit\n"
            "code 0 tells you that it is complete.\n"
            "\n"
            "To check a backup, run \"fencelockd --check-backup FILE\". To restore it, run\n"
            "\"fencelock restore\".\n"
            "\n"
            "Options:\n"
            "  --keep N                   write the backup to DIRECTORY/fencelock-TIME.flb,\n"
            "                             check it, and keep only the newest N backups of\n"
            "                             this cluster. If the volume is full, delete older\n"
            "                             backups early to make room. A backup that cannot be\n"
            "                             checked is kept as fencelock-TIME.unchecked.flb,\n"
            "                             and the command fails\n" CLI_COMMON_HELP "\n"
            "Examples:\n"
            "  fencelock backup /backup/fencelock-$(date +%F).flb\n"
            "  fencelock backup /backup --keep 28\n",
    .run = backup,
};
