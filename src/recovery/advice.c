#include "recovery/advice.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/error.h"

static const char *parent_of(const char *path, char out[PATH_MAX])
{
    const char *slash = strrchr(path, '/');

    snprintf(out, PATH_MAX, "%.*s.", slash != NULL ? (int)(slash + 1 - path) : 0, path);
    return out;
}

static bool is_read_only(const char *path)
{
    char parent[PATH_MAX];
    struct statvfs system;

    return (statvfs(path, &system) == 0 || statvfs(parent_of(path, parent), &system) == 0) &&
           (system.f_flag & ST_RDONLY) != 0;
}

/* Looks for a more specific cause than the store's error code can express. Returns NULL if there is
 * none. */
static const char *hidden_cause(const char *path, int code)
{
    char parent[PATH_MAX];
    struct stat status;
    bool is_file = stat(path, &status) == 0 ? !S_ISDIR(status.st_mode) : errno == ENOTDIR;

    if (code == FL_E_NOT_FOUND && access(parent_of(path, parent), F_OK) != 0)
        return "the parent directory does not exist. Create or mount it first";
    if (code == FL_E_IO && is_file)
        return "not a directory";
    return code == FL_E_IO && is_read_only(path) ? "the file system is read-only" : NULL;
}

void fl_advise_on_path(const char *path, int code, char *why, size_t size)
{
    const char *text = fl_error_text(code), *cause;
    size_t len = strlen(why), at = len - strlen(text);
    unsigned user = geteuid();

    if (len < strlen(text) || strcmp(why + at, text) != 0 ||
        strncmp(why, path, strlen(path)) != 0 || why[strlen(path)] != '/')
        return;
    cause = hidden_cause(path, code);
    if (cause != NULL)
        snprintf(why + at, size - at, "%s", cause);
    else if (code == FL_E_DENIED && access(path, F_OK) == 0)
        snprintf(
            why + at, size - at,
            "permission denied for user %u. If another user owns the files, run: chown -R %u %s",
            user, user, path);
    else if (code == FL_E_DENIED)
        snprintf(why + at, size - at,
                 "permission denied for user %u. Create the directory for this user, and check the "
                 "permissions of its parents",
                 user);
}

const char *fl_advice_on_damage(size_t n_peers)
{
    if (n_peers >= 3) /* the others are a majority */
        return "move the data directory away, start the node with an empty one, and run `fencelock "
               "node replace`. If most nodes are damaged, use `fencelock restore` instead";
    return "keep the damaged directory, because too few other nodes are configured to "
           "rebuild this node. If the cluster has more nodes, list them all in `peer`, and "
           "start again. Otherwise run `fencelock restore` on this directory if it passes "
           "`fencelockd --check-backup`, or else on a backup";
}
