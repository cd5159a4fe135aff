/* Functions that sync directories. Syncing a file is not enough to make it survive a power cut,
 * because its name is stored in the directory. */
#ifndef FL_CLI_SYNC_H
#define FL_CLI_SYNC_H

/* Syncs a directory to disk. Returns false and sets errno on failure. It is not an error if we may
 * not read the directory, or if its file system cannot sync directories. */
bool cli_sync_directory(const char *directory);
/* Syncs the directory that contains `path`, like cli_sync_directory(). */
bool cli_sync_parent(const char *path);

#endif
