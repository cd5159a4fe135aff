/* A lock with a deadline instead of heartbeats. It uses unary calls, and no session.
 *
 * The client trusts a lease from the time at which it sent the call that was answered, for the time
 * in that answer, less the margin of base/lease.h. Only for the loop thread, unless noted. */
#ifndef FL_CLIENT_LEASE_H
#define FL_CLIENT_LEASE_H

#include "client/client.h"

/* Sets lock->lease, on any thread. `id` NULL: the library chooses. FL_E_NOMEM. */
int fl_lease__attach(struct fl_lock *lock, const char *id, bool takes_any_mode);
/* Acquires or finds the lease at lock->cluster. Ends with fl_lock__granted(), or with
 * fl_lock__refused() and fl_lock__ended(). */
void fl_lease__acquire(struct fl_lock *lock);
void fl_lease__cancel(struct fl_lock *lock, const struct fl_error_info *error);
/* Why the acquire does not reach the cluster; code 0: it does. */
void fl_lease__connection_error(const struct fl_lock *lock, struct fl_error_info *error);
/* Finishes `op` with the answer. */
void fl_lease__release(struct fl_lock *lock, struct fl_op *op);
/* Stops watching the deadline. The lease stays held, and its lock valid. Safe to repeat. */
void fl_lease__detach(struct fl_lock *lock);
/* The end of the client's trust. Any thread. */
uint64_t fl_lease__until_ms(const struct fl_lock *lock);

#endif
