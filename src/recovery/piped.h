/* A backup on a pipe. A restore reads its source several times, so it needs a copy. */
#ifndef FL_RECOVERY_PIPED_H
#define FL_RECOVERY_PIPED_H

#include "store/store.h"

/* If *path is "-" or a pipe: copies its bytes into memory, makes that copy the standard input, and
 * points *path to it. */
int fl_piped_take(const char **path, struct fl_store_fault *fault);

#endif
