/* The directory that a restore or a conversion writes. While it contains the marker file, no node
 * starts there, and a repeated command may write the directory again. The marker holds a random ID,
 * with which a conversion marks its sources. Removing the marker completes the command. */
#ifndef FL_RECOVERY_TARGET_H
#define FL_RECOVERY_TARGET_H

#include "store/store_files.h"

#define FL_MARKER_CONVERTING "converting"
#define FL_MARKER_RESTORING  "restoring"

struct fl_target {
    struct fl_store_files files;
    const char *marker;
    int file;    /* the marker, locked; negative: not open */
    uint64_t id; /* 0: the command has not begun */
};

bool fl_target_is_unfinished(const char *directory, const char *marker);

/* Changes nothing. Refuses the directory of a node that has belonged to a cluster. Deinit it also
 * after a failure. */
int fl_target_init(struct fl_target *target, const char *directory, const char *marker,
                   struct fl_store_fault *fault);
void fl_target_deinit(struct fl_target *target);
/* Makes the marker durable, and removes what an interrupted command or a waiting node wrote. */
int fl_target_begin(struct fl_target *target, struct fl_store_fault *fault);
int fl_target_finish(const struct fl_target *target, struct fl_store_fault *fault);

#endif
