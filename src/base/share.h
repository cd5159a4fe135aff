/* The rule by which teams share a resource that has no configured limit, such as memory.
 *
 * A team may take more while it has at most nine times what is still free. So a team that is
 * alone gets nine tenths, and a team that leaks stops while a tenth is left. As the others take
 * from that tenth, the bound falls, and the largest of them is the next to reach it. Nobody needs
 * to know how many teams there are, or to compare them. */
#ifndef FL_BASE_SHARE_H
#define FL_BASE_SHARE_H

#include <stdint.h>

/* What is left of a resource. */
struct fl_room {
    int64_t free; /* negative while the spare part is in use */
    /* Lies beyond the free part. It keeps small teams going when the free part is gone, as
     * memory can be for reasons that no team causes. A team may use it while the team has less than
     * all that is left. */
    int64_t spare;
};

static inline bool fl_share_is_used_up(uint64_t own, struct fl_room room)
{
    return (room.free <= 0 || (int64_t)own > 9 * room.free) &&
           (int64_t)own >= room.free + room.spare;
}

#endif
