/* Which statements fence a lock. The headers fence_*.h send them. */
#include <inttypes.h>
#include <stdio.h>

#include "base/terms.h"
#include "client/error_info.h"

/* No lock name has a control character. A slot thus sorts directly after its name. */
#define SLOT_SEPARATOR "\x1f"
#define RESOURCE_SIZE  (FL_TERMS_NAME_MAX + 16)

int fl_lock_fence(const struct fl_lock *lock,
                  int (*step)(void *ctx, const char *resource, uint64_t token, bool is_shared,
                              struct fl_error_info *error),
                  void *ctx, struct fl_error_info *error)
{
    uint64_t token = fl_lock_token(lock);
    const struct fl_set_member *member;
    int r = FL_OK;

    if (lock == NULL || step == NULL)
        return fl_error_set_null(error, lock == NULL ? "lock" : "step");
    if (token == 0)
        return fl_error_set_invalid(error, "lock", "has no fencing token: use the strict tier");
    if (!fl_lock_valid(lock, 0))
        return fl_error_set(error, FL_E_LOST, "LOST", "%s was lost or released",
                            fl_lock_name(lock));
    for (size_t i = 0; r == FL_OK && (member = fl_lock_member(lock, i)) != NULL; i++) {
        char resource[RESOURCE_SIZE];

        r = step(ctx, member->name, token, member->mode != FL_EXCLUSIVE, error);
        if (r != FL_OK || member->mode != FL_COUNTED)
            continue;
        if (member->slot == FL_NO_SLOT)
            return fl_error_set(error, FL_E_UNSUPPORTED, "UNSUPPORTED",
                                "%s has no slot: upgrade all nodes and gateways", member->name);
        snprintf(resource, sizeof resource, "%s" SLOT_SEPARATOR "%" PRId32, member->name,
                 member->slot);
        r = step(ctx, resource, token, false, error);
    }
    return r;
}
