/* An earlier release, as far as formats go: it knows one level less. Linked in place of
 * core/level.c. */
#include "core/command.h"

const uint16_t fl_format_level = 6;
