/* How `fencelockd --check-backup FILE` tells `fencelock backup --keep` that it may delete FILE.
 * The exit code cannot say so: a read error and a later format also give 1. */
#ifndef FL_BASE_BACKUP_VERDICT_H
#define FL_BASE_BACKUP_VERDICT_H

/* The whole standard output, with the path. The two programs may be of different releases. */
#define FL_BACKUP_DAMAGED_FORMAT "%s is damaged\n"

#endif
