/* Keeps a node's data off file systems that a reboot erases, such as /tmp on Debian 13. */
#ifndef FL_RECOVERY_DURABILITY_H
#define FL_RECOVERY_DURABILITY_H

#include "store/store.h"

/* Whether the directory is in memory, or would be if it were created. A directory that is marked as
 * temporary (base/temporary_marker.h) or holds a test copy does not count. */
bool fl_durability_is_lacking(const char *directory);

/* For a command that is about to write the data of a new node: FL_E_INVALID if
 * fl_durability_is_lacking(). */
int fl_durability_check(const char *directory, struct fl_store_fault *fault);

/* For a node that starts. It accepts a directory that already has a node's data, because a refusal
 * would cause the very loss that it is meant to prevent. */
int fl_durability_check_start(const char *directory, struct fl_store_fault *fault);

#endif
