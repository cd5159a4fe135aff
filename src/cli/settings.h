/* Reads the CLI's settings from the file client.conf, an alternative to environment variables. */
#ifndef FL_CLI_SETTINGS_H
#define FL_CLI_SETTINGS_H

#include "base/conf.h"

/* Sets the missing environment variables from the first of these files that exists:
 * $FENCELOCK_CLIENT_CONFIG, ~/.config/fencelock/client.conf, /etc/fencelock/client.conf.
 *
 * The secrets of one cluster must not be sent to another. So the file is ignored if the user has
 * set FENCELOCK_ENDPOINTS, and its secrets are left out if `endpoints` (may be NULL) has an address
 * that it does not list. FL_E_INVALID: `why` (FL_CONF_WHY_BYTES) has file, line and cause. */
int cli_read_settings(const char *endpoints, struct fl_warnings *warnings, char *why);

/* Removes the passwords that cli_read_settings() has put into the environment. Call it before the
 * command of `run` starts. A nested `fencelock` reads them from the file again. */
void cli_withhold_passwords(void);

/* If FENCELOCK_CLIENT_CONFIG names a file descriptor, points it at a copy in memory, which a nested
 * `fencelock` can read for as long as this process lives. Call it before cli_read_settings(). */
void cli_copy_piped_config(void);

/* Returns whether `path` stands for a file descriptor of this process, as /dev/stdin and the
 * shell's <(...) do. */
bool cli_is_descriptor_path(const char *path);

#define CLI_SETTINGS_FILES_MAX 9
/* Copies into memory each settings file that is given as a file descriptor (see
 * cli_is_descriptor_path()), and points its environment variable at the copy. Unlike a pipe, a copy
 * can be read by several clients. Returns the number of copies, and stores their descriptors, which
 * must stay open, in `ret_copies`. A file that cannot be copied is left for the library to
 * report. */
size_t cli_copy_piped_settings(int ret_copies[CLI_SETTINGS_FILES_MAX]);

#endif
