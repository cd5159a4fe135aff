/* A separate file, so that tests of upgrades can link another value. */
#include "core/command.h"

const uint16_t fl_format_level = 7;
