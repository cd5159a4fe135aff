/* Adds advice to the error about a data directory that cannot be used. The store reports what
 * failed, but it knows neither the size of the cluster nor who owns the files. */
#ifndef FL_RECOVERY_ADVICE_H
#define FL_RECOVERY_ADVICE_H

#include <stddef.h>

/* If `why` reports a failed system call on `path`, adds the cause and what to do. */
void fl_advise_on_path(const char *path, int code, char *why, size_t size);

/* What to do with the damaged directory of a node that has this many peers, including itself. */
const char *fl_advice_on_damage(size_t n_peers);

#endif
