/* A disk that reads real files and discards all writes. It lets the store recover a directory
 * without changing it, and without needing write permission. */
#ifndef FL_STORE_DISK_VIEW_H
#define FL_STORE_DISK_VIEW_H

#include "store/disk.h"
#include "store/store.h"

void fl_disk_view_init(struct fl_disk *view);

/* Helpers for a view that has its own open(). The first opens a file as the default view does. The
 * second opens a file in memory with the given content. */
int fl_disk_view_open(struct fl_disk *view, const char *path, unsigned flags);
int fl_disk_view_open_bytes(const void *data, size_t size);

#endif
