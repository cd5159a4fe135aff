/* The empty file by which `fencelock dev` and the chart's Job tell fencelockd that a data directory
 * need not survive a reboot, and may therefore be in memory. */
#ifndef FL_BASE_TEMPORARY_MARKER_H
#define FL_BASE_TEMPORARY_MARKER_H

#define FL_TEMPORARY_MARKER "temporary"

#endif
