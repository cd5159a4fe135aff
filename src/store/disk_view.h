/* A disk that reads real files and drops all writes. Through it, the store recovers a directory
 * without changing it, and without the right to change it. */
#ifndef FL_STORE_DISK_VIEW_H
#define FL_STORE_DISK_VIEW_H

#include "store/disk.h"
#include "store/store.h"

void fl_disk_view_init(struct fl_disk *view);

/* For a view that replaces open(): the default, and a file with these bytes. */
int fl_disk_view_open(struct fl_disk *view, const char *path, unsigned flags);
int fl_disk_view_open_bytes(const void *data, size_t size);

/* Replaces the store's advice to use an empty directory, which is right only in a running cluster.
 */
void fl_disk_view_advise(struct fl_store_fault *fault, const char *advice);

#endif
