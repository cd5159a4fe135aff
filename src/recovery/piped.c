#include "recovery/piped.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/error.h"
#include "store/store_files.h"

static int copy_all(int from, int to)
{
    char piece[65536];
    uint64_t offset = 0;
    int r = FL_OK;

    while (r == FL_OK) {
        ssize_t n = read(from, piece, sizeof piece);

        if (n == 0)
            break;
        if (n < 0)
            return fl_error_from_errno(errno);
        r = fl_disk_write_all(fl_disk_real(), to, piece, (size_t)n, offset);
        offset += (uint64_t)n;
    }
    return r;
}

static int replace_input(int from)
{
    int copy = memfd_create("backup", MFD_CLOEXEC);
    int r = copy < 0 ? fl_error_from_errno(errno) : copy_all(from, copy);

    if (r == FL_OK && dup2(copy, STDIN_FILENO) < 0)
        r = fl_error_from_errno(errno);
    if (copy >= 0)
        close(copy);
    return r;
}

int fl_piped_take(const char **path, struct fl_store_fault *fault)
{
    bool is_input = strcmp(*path, "-") == 0 || strcmp(*path, "/dev/stdin") == 0;
    struct stat status;
    int from, r;

    if (!is_input && (stat(*path, &status) != 0 || !S_ISFIFO(status.st_mode)))
        return FL_OK;
    if (is_input && isatty(STDIN_FILENO))
        return fl_store__refuse(fault, FL_E_INVALID,
                                "the standard input is a terminal: redirect it from a backup. With "
                                "`kubectl exec` or `docker run`, give -i, but not -t");
    from = is_input ? STDIN_FILENO : open(*path, O_RDONLY | O_CLOEXEC);
    r = from < 0 ? fl_error_from_errno(errno) : replace_input(from);
    if (from > STDIN_FILENO)
        close(from);
    if (r < 0)
        return fl_store__refuse(fault, r, "cannot read the backup from %s: %s", *path,
                                fl_error_text(r));
    *path = "/dev/stdin";
    return FL_OK;
}
