/* Releases a lease in a program that has stored the lease's ID but has no lock object. */
#ifndef FENCELOCK_LEASE_H
#define FENCELOCK_LEASE_H

#include <fencelock/fencelock.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Like fl_release_lease(), but releases the lease only if it has this token. If a later lease
 * has reused the ID, that lease stays held and the call returns FL_E_LOST. A token of 0 matches
 * any lease with this ID. */
FL_API int fl_release_lease_by_token(struct fl_client *client, const char *name,
                                     const char *lease_id, uint64_t token,
                                     struct fl_error_info *error);

#ifdef __cplusplus
}
#endif

#endif
