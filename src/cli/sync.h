/* Syncing a file does not make its name survive a power cut: the name is part of the directory. */
#ifndef FL_CLI_SYNC_H
#define FL_CLI_SYNC_H

#include <stdbool.h>

/* False: errno says why. A directory that we may not read, or whose file system has no such sync,
 * is no error. */
bool cli_sync_directory(const char *directory);
/* The same for the directory that contains `path`. */
bool cli_sync_parent(const char *path);

#endif
