#include "cli/new_files.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/file.h"
#include "cli/cli.h"
#include "cli/sync.h"

#define PEM_BYTES_MAX    ((size_t)64 * 1024 * 1024) /* with revocation lists */
#define PLAIN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._/:,@+=[]"

const char *cli_join_path(const char *folder, const char *name, char *out)
{
    snprintf(out, PATH_MAX, "%s/%s", folder, name);
    return out;
}

static bool report_errno(const char *path)
{
    cli_error("cannot create %s: %s", FL_PATH_SHOWN(path), strerror(errno));
    return false;
}

bool cli_check_unused(const char *path, const char *advice)
{
    struct stat status;

    if (lstat(path, &status) < 0)
        return errno == ENOENT || report_errno(path);
    cli_error("%s exists already, so nothing was changed. %s", FL_PATH_SHOWN(path), advice);
    return false;
}

bool cli_create_folder(const char *path)
{
    return (mkdir(path, CLI_MODE_FOLDER) == 0 && cli_sync_parent(path)) || report_errno(path);
}

bool cli_create_file(const char *path, mode_t mode, struct fl_str content)
{
    FILE *file;
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
    bool is_written;

    if (fd < 0 || (file = fdopen(fd, "w")) == NULL)
        return report_errno(path);
    (void)fchmod(fd, mode); /* some file systems have no modes */
    is_written = (content.len == 0 || fwrite(content.data, content.len, 1, file) == 1) &&
                 fflush(file) == 0 && (fsync(fd) == 0 || errno == EINVAL);
    return (fclose(file) == 0 && is_written && cli_sync_parent(path)) || report_errno(path);
}

bool cli_read_pem_file(const char *path, struct fl_buf *ret_content)
{
    char why[FL_FILE_WHY_BYTES];

    if (fl_file_read(path, PEM_BYTES_MAX, ret_content, why) == FL_OK)
        return true;
    cli_error("%s", why);
    return false;
}

char *cli_absolute_path(const char *path)
{
    struct fl_buf absolute = FL_BUF_INIT;
    char here[PATH_MAX];

    if (path[0] == '/' || getcwd(here, sizeof here) == NULL)
        return fl_xstrdup(path);
    fl_buf_printf(&absolute, "%s/%s", strcmp(here, "/") == 0 ? "" : here, path);
    fl_buf_put_u8(&absolute, 0);
    return (char *)absolute.data;
}

void cli_put_quoted(struct fl_buf *to, const char *text)
{
    if (text[strspn(text, PLAIN_CHARACTERS)] == '\0') {
        fl_buf_printf(to, "%s", text);
        return;
    }
    fl_buf_put_u8(to, '"');
    for (; *text != '\0'; text++)
        fl_buf_printf(to, "%s%c", strchr("\"\\$`", *text) != NULL ? "\\" : "", *text);
    fl_buf_put_u8(to, '"');
}

void cli_put_setting(struct fl_buf *to, const char *key, const char *value)
{
    fl_buf_printf(to, "%s = ", key);
    cli_put_quoted(to, value);
    fl_buf_put_u8(to, '\n');
}
