/* Writes files and folders for other machines, and never replaces one that exists. Each function
 * that returns a bool has printed its error if it returns false, and has otherwise synced its
 * change to disk. */
#ifndef FL_CLI_NEW_FILES_H
#define FL_CLI_NEW_FILES_H

#include <limits.h>
#include <sys/types.h>

#include "base/buf.h"

/* A private folder protects its files here. The group may read a secret in it, so that a plain copy
 * to /etc/fencelock, whose files inherit the group fencelock, is readable by the service. */
#define CLI_MODE_FOLDER 0700
#define CLI_MODE_SECRET 0640
#define CLI_MODE_PUBLIC 0644

/* Returns "FOLDER/NAME". The result lives until the end of the enclosing block. */
#define CLI_PATH(folder, name) cli_join_path(folder, name, (char[PATH_MAX]){0})
const char *cli_join_path(const char *folder, const char *name, char *out);

/* Checks that nothing has this path, not even a broken link. `advice` ends the error. */
bool cli_check_unused(const char *path, const char *advice);
bool cli_create_folder(const char *path);
/* The file gets `mode` whatever the umask is. */
bool cli_create_file(const char *path, mode_t mode, struct fl_str content);
/* Reads a certificate or a key into an empty buffer, which the caller frees even after an error. */
bool cli_read_pem_file(const char *path, struct fl_buf *ret_content);

/* Returns the absolute form of a path that need not exist. The caller frees it. */
char *cli_absolute_path(const char *path);
/* Appends `text`, in quotes if it needs them. Shells, systemd and our configuration files read the
 * result alike, provided that `text` has no control character. */
void cli_put_quoted(struct fl_buf *to, const char *text);
/* Appends the line "KEY = VALUE". */
void cli_put_setting(struct fl_buf *to, const char *key, const char *value);

#endif
