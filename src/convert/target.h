/* The directory of the new node. While it contains the file `converting`, no node starts there, and
 * a repeated conversion may write the directory again. That file holds the random ID of the
 * conversion, which also marks the sources. Removing the file completes the conversion. */
#ifndef FL_CONVERT_TARGET_H
#define FL_CONVERT_TARGET_H

#include "raft/store_files.h"

struct fl_target {
    struct fl_store_files files;
    int file;            /* `converting`, locked; negative: not open */
    uint64_t conversion; /* 0: none has begun */
};

bool fl_target_is_unfinished(const char *directory);

/* Changes nothing. Refuses a directory with a node's data. Deinit it also after a failure. */
int fl_target_init(struct fl_target *target, const char *directory, struct fl_store_fault *fault);
void fl_target_deinit(struct fl_target *target);
/* Makes the ID of the conversion durable, and removes what an interrupted conversion wrote. */
int fl_target_begin(struct fl_target *target, struct fl_store_fault *fault);
int fl_target_finish(const struct fl_target *target, struct fl_store_fault *fault);

#endif
