/* What a lock asks for: the arguments of an acquire, checked and copied. */
#ifndef FL_CLIENT_REQUEST_H
#define FL_CLIENT_REQUEST_H

#include "client/client.h"

/* Allocates a lock in which only `name`, `request` and `lease` are set. NULL: *ret_code is
 * FL_E_INVALID or FL_E_NOMEM. */
struct fl_lock *fl_request__new_lock(const struct fl_set_member *members, size_t n_members,
                                     const struct fl_acquire_options *options, int *ret_code,
                                     struct fl_error_info *error);
void fl_request__free_lock(struct fl_lock *lock);
/* Replaces the lock's members with a copy of `parts`, which include its name. FL_E_NOMEM. */
int fl_request__set_members(struct fl_lock *lock, const struct fl_part *parts, unsigned n);

#endif
