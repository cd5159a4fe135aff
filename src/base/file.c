#include "base/file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/error.h"

#define MIB               ((size_t)1024 * 1024)
#define CREDENTIAL_PREFIX "fencelock_"

/* Returns 0, or an errno value. */
static int read_all(int fd, size_t bytes_max, struct fl_buf *content)
{
    struct stat file;
    char part[4096];
    ssize_t n;

    if (fstat(fd, &file) == 0 && S_ISREG(file.st_mode) && (uint64_t)file.st_size > bytes_max)
        return EFBIG;
    while ((n = TEMP_FAILURE_RETRY(read(fd, part, sizeof part))) > 0) {
        if (content->len + (size_t)n > bytes_max)
            return EFBIG;
        if (fl_buf_try_put(content, part, (size_t)n) < 0)
            return ENOMEM;
    }
    if (n < 0)
        return errno;
    if (fl_buf_try_put(content, "", 1) < 0)
        return ENOMEM;
    content->len--;
    return 0;
}

int fl_file_read(const char *path, size_t bytes_max, struct fl_buf *ret_content, char *why)
{
    const char *name = path != NULL ? FL_PATH_SHOWN(path) : "standard input";
    int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : STDIN_FILENO;
    int error = fd >= 0 ? read_all(fd, bytes_max, ret_content) : errno;

    if (path != NULL && fd >= 0)
        close(fd);
    if (error == 0)
        return FL_OK;
    if (error == EFBIG) {
        snprintf(why, FL_FILE_WHY_BYTES, "cannot read %s: the file is larger than %zu MiB", name,
                 bytes_max / MIB);
        return FL_E_TOO_BIG;
    }
    snprintf(why, FL_FILE_WHY_BYTES, "cannot read %s: %s", name, strerror(error));
    return fl_error_from_errno(error);
}

static bool is_secret(const char *path)
{
    const char *credential = strstr(path, CREDENTIAL_PREFIX);

    return strstr(path, "-----BEGIN") != NULL ||
           (credential != NULL &&
            strspn(credential + strlen(CREDENTIAL_PREFIX), "0123456789abcdef") >= 32);
}

const char *fl_path_shown(const char *path, char out[FL_PATH_SHOWN_BYTES])
{
    size_t len = strlen(path);

    if (is_secret(path))
        return "(hidden: the content of a file in place of its path)";
    if (len < FL_PATH_SHOWN_BYTES)
        return path;
    path += len - (FL_PATH_SHOWN_BYTES - sizeof "...");
    while ((*path & 0xc0) == 0x80) /* within a character */
        path++;
    snprintf(out, FL_PATH_SHOWN_BYTES, "...%s", path);
    return out;
}
