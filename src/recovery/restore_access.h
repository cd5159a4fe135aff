/* Chooses the access document of a restored cluster. A backup may have secrets and rights that were
 * removed since, so they return only if the operator says so. */
#ifndef FL_RECOVERY_RESTORE_ACCESS_H
#define FL_RECOVERY_RESTORE_ACCESS_H

#include "recovery/restore_state.h"

/* Applies --access to the state of `source`, or refuses. `why` has 512 bytes. */
int fl_restore_access(const struct fl_restore *restore, struct fl_restore_source *source,
                      char *why);

#endif
