/* `fencelock backup` */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/buf.h"
#include "cli/cli.h"

/* At most this many bytes are being written to the disk. */
#define WRITE_OUT_SIZE (1u << 20)

struct writing {
    const struct cli_common *common;
    struct fl_backup_info info;
    uint64_t done, writeback_bytes; /* bytes written, and of these, bytes handed to the disk */
    int file, error;                /* errno of a local failure */
    bool has_line;
};

static void show_progress(struct writing *w)
{
    if (w->common->json || !isatty(STDERR_FILENO))
        return;
    w->has_line = true;
    fprintf(stderr, "\r\033[K%.1f of %.1f MiB", (double)w->done / (1 << 20),
            (double)w->info.size / (1 << 20));
}

/* The log of a node may be on the same disk. Writing a whole backup at once would delay the syncs
 * of the log, and with them all grants. */
static void start_writeback(struct writing *w)
{
    uint64_t from = w->writeback_bytes;

    if (w->done - from < WRITE_OUT_SIZE)
        return;
    /* fsync() at the end reports errors. */
    (void)sync_file_range(w->file, 0, (off_t)from, SYNC_FILE_RANGE_WAIT_BEFORE);
    (void)sync_file_range(w->file, (off_t)from, (off_t)(w->done - from), SYNC_FILE_RANGE_WRITE);
    w->writeback_bytes = w->done;
}

static int write_chunk(void *ctx, const void *data, size_t len)
{
    struct writing *w = ctx;
    const char *at = data;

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
    start_writeback(w);
    show_progress(w);
    return 0;
}

/* A file with the final name is complete. */
static int sync_and_rename(struct writing *w, const char *temporary_path, const char *path)
{
    char *directory = fl_xstrdup(path), *slash = strrchr(directory, '/');
    int file;

    if (fsync(w->file) != 0 || rename(temporary_path, path) != 0) {
        w->error = errno;
        free(directory);
        return -1;
    }
    if (slash != NULL)
        slash[slash == directory ? 1 : 0] = '\0';
    file = open(slash != NULL ? directory : ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (file >= 0) {
        fsync(file);
        close(file);
    }
    free(directory);
    return 0;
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

    snprintf(error.message, sizeof error.message, "cannot write %.200s: %s", path,
             strerror(w->error));
    return cli_request_error(w->common, &error);
}

static int receive_backup(struct writing *w, struct fl_error_info *error)
{
    int r = fl_backup(w->common->client, write_chunk, w, &w->info, error);

    if (w->has_line)
        fputs("\r\033[K", stderr);
    return r;
}

/* All other output goes to standard error. */
static int write_to_output(struct writing *w)
{
    struct fl_error_info error;
    int r;

    if (isatty(STDOUT_FILENO))
        return cli_error("a backup is binary: redirect the output to a file or a program. With "
                         "`kubectl exec` or `docker run`, do not give -t");
    w->file = dup(STDOUT_FILENO);
    if (w->file < 0 || dup2(STDERR_FILENO, STDOUT_FILENO) < 0)
        return cli_error("cannot use the standard output: %s", strerror(errno));
    r = receive_backup(w, &error);
    if (r == 0 && fsync(w->file) != 0 && errno != EINVAL) /* EINVAL: a pipe */
        w->error = errno;
    if (w->error != 0)
        return report_write_error(w, "to the standard output");
    return r == 0 ? print_done(w, "-") : cli_request_error(w->common, &error);
}

static int run_backup(struct writing *w, const char *path, const char *temporary_path)
{
    struct stat status;
    struct fl_error_info error;
    int r;

    if (stat(path, &status) == 0 && !S_ISREG(status.st_mode)) {
        w->error = S_ISDIR(status.st_mode) ? EISDIR : EEXIST; /* rename() would replace it */
        return report_write_error(w, path);
    }
    w->file = open(temporary_path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (w->file < 0) {
        w->error = errno;
        return report_write_error(w, temporary_path);
    }
    r = receive_backup(w, &error);
    if (r == 0)
        sync_and_rename(w, temporary_path, path);
    close(w->file);
    if (r == 0 && w->error == 0)
        return print_done(w, path);
    unlink(temporary_path);
    return w->error != 0 ? report_write_error(w, path) : cli_request_error(w->common, &error);
}

static int backup(struct cli_common *common, int argc, char **argv)
{
    static const struct cli_option none = {0};
    struct writing w = {.common = common, .file = -1};
    char *temporary_path;
    int code;

    if (!cli_parse_and_connect(common, argc, argv, &none, 1, "FILE"))
        return common->exit_code;
    code = cli_check_one_cluster(common);
    if (code != 0)
        return code;
    if (strcmp(argv[optind], "-") == 0 || strcmp(argv[optind], "/dev/stdout") == 0)
        return write_to_output(&w);
    temporary_path = fl_xcalloc(1, strlen(argv[optind]) + 6);
    sprintf(temporary_path, "%s.part", argv[optind]);
    code = run_backup(&w, argv[optind], temporary_path);
    free(temporary_path);
    return code;
}

const struct cli_command cli_backup = {
    .name = "backup",
    .summary = "write a backup of the cluster to a file",
    .help = "Usage: fencelock backup FILE [OPTIONS]\n"
            "\n"
            "Writes the current state of the cluster to FILE. The cluster keeps running. FILE\n"
            "appears only when it is complete. With - as FILE, the backup goes to the standard\n"
            "output: it is complete if the exit code is 0.\n"
            "\n"
            "Check a backup with \"fencelockd --check-backup FILE\". Restore it with \"fencelock\n"
            "restore\".\n"
            "\n"
            "Options:\n" CLI_COMMON_HELP "\n"
            "Example:\n"
            "  fencelock backup /backup/fencelock-$(date +%F).flb\n",
    .run = backup,
};
