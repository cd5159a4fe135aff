#include "recovery/durability.h"

#include <libgen.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/error.h"
#include "base/temporary_marker.h"
#include "recovery/restore.h"
#include "store/store_files.h"

/* A directory that does not exist yet will be on the file system of its nearest ancestor. */
static bool is_in_memory(const char *directory)
{
    char *copy = fl_xstrdup(directory), *path = copy;
    struct statfs system;
    int r;

    while ((r = statfs(path, &system)) != 0 && strcmp(path, ".") != 0 &&
           path[strspn(path, "/")] != '\0')
        path = dirname(path);
    free(copy);
    return r == 0 && (system.f_type == TMPFS_MAGIC || (uint32_t)system.f_type == RAMFS_MAGIC);
}

static bool has_file(const char *directory, const char *name)
{
    struct fl_store_files files;
    char path[FL_STORE_PATH_MAX];

    return fl_store__files_init(&files, directory, NULL) == FL_OK &&
           access(fl_store__path(&files, name, path), F_OK) == 0;
}

bool fl_durability_is_lacking(const char *directory)
{
    return is_in_memory(directory) && !has_file(directory, FL_TEMPORARY_MARKER) &&
           !fl_restore_made_copy(directory);
}

static int refuse_memory(const char *directory, const char *for_tests, struct fl_store_fault *fault)
{
    return fl_store__refuse(fault, FL_E_INVALID,
                            "the data directory %.200s is in memory (tmpfs or ramfs), so a reboot "
                            "would erase the record of all locks: set \"dir\" to a directory on a "
                            "disk%s; nothing was changed",
                            directory, for_tests);
}

int fl_durability_check(const char *directory, struct fl_store_fault *fault)
{
    return fl_durability_is_lacking(directory) ? refuse_memory(directory, "", fault) : FL_OK;
}

int fl_durability_check_start(const char *directory, struct fl_store_fault *fault)
{
    if (has_file(directory, "identity") || !fl_durability_is_lacking(directory))
        return FL_OK;
    return refuse_memory(directory, ", or pass --bootstrap if this node is only for a test", fault);
}
