/* Stands in for a release that is too old: it announces a format level below the lowest that nodes
 * accept. Linked in place of core/level.c. */
#include "core/command.h"

const uint16_t fl_format_level = FL_FORMAT_LEVEL_MIN - 1;
