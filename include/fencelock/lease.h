/* For programs that store a lease, and have no lock object for it. */
#ifndef FENCELOCK_LEASE_H
#define FENCELOCK_LEASE_H

#include <fencelock/fencelock.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Like fl_release_lease(), but a later lease with the same ID stays, and the result is FL_E_LOST.
 * `token` 0: any lease with this ID. */
FL_API int fl_release_lease_by_token(struct fl_client *client, const char *name,
                                     const char *lease_id, uint64_t token,
                                     struct fl_error_info *error);

#ifdef __cplusplus
}
#endif

#endif
