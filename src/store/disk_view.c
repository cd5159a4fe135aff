#include "store/disk_view.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>

#include "base/error.h"

static long skip_write(struct fl_disk *view, int file, const void *data, size_t size,
                       uint64_t offset)
{
    (void)view, (void)file, (void)data, (void)offset;
    return (long)size;
}

static int skip_resize(struct fl_disk *view, int file, uint64_t size)
{
    (void)view, (void)file, (void)size;
    return FL_OK;
}

static int skip_rename(struct fl_disk *view, const char *from, const char *to)
{
    (void)view, (void)from, (void)to;
    return FL_OK;
}

static int skip_path_change(struct fl_disk *view, const char *path)
{
    (void)view, (void)path;
    return FL_OK;
}

/* Syncs are skipped too, because a read-only file system may refuse them. */
static int skip_sync(struct fl_disk *view, int file)
{
    (void)view, (void)file;
    return FL_OK;
}

/* Takes a shared lock on the directory. A copied directory may have no lock file. That is fine,
 * because a running node would have created one. */
static int lock_for_reading(struct fl_disk *view, const char *path)
{
    int file = fl_disk_lock_shared(path);

    (void)view;
    return file == FL_E_NOT_FOUND ? fl_disk_view_open_bytes("", 0) : file;
}

void fl_disk_view_init(struct fl_disk *view)
{
    *view = *fl_disk_real();
    view->open = fl_disk_view_open;
    view->write = skip_write;
    view->allocate = view->truncate = skip_resize;
    view->copies_on_write = NULL;
    view->rename = skip_rename;
    view->unlink = view->make_directory = view->sync_directory = skip_path_change;
    view->sync = skip_sync;
    view->lock = lock_for_reading;
}

int fl_disk_view_open(struct fl_disk *view, const char *path, unsigned flags)
{
    (void)view;
    if ((flags & FL_DISK_CREATE) != 0)
        return fl_disk_view_open_bytes("", 0);
    return fl_disk_real()->open(fl_disk_real(), path, FL_DISK_READ);
}

int fl_disk_view_open_bytes(const void *data, size_t size)
{
    struct fl_disk *real = fl_disk_real();
    int file = memfd_create("view", MFD_CLOEXEC), r;

    if (file < 0)
        return fl_error_from_errno(errno);
    r = fl_disk_write_all(real, file, data, size, 0);
    if (r < 0)
        real->close(real, file);
    return r < 0 ? r : file;
}
