#include "base/duration.h"

#include <inttypes.h>
#include <stdio.h>

const char *fl_duration_format(uint64_t ms, char *out)
{
    static const struct {
        uint64_t ms;
        const char *unit;
    } units[] = {{86400000, "d"}, {3600000, "h"}, {60000, "min"}, {1000, "s"}};

    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++) {
        uint64_t whole = ms / units[i].ms;

        if (whole == 0)
            continue;
        if (i == 3 || ms % units[i].ms / units[i + 1].ms == 0)
            snprintf(out, FL_DURATION_TEXT_SIZE, "%" PRIu64 " %s", whole, units[i].unit);
        else
            snprintf(out, FL_DURATION_TEXT_SIZE, "%" PRIu64 " %s %u %s", whole, units[i].unit,
                     (uint8_t)(ms % units[i].ms / units[i + 1].ms), units[i + 1].unit);
        return out;
    }
    snprintf(out, FL_DURATION_TEXT_SIZE, "%" PRIu64 " ms", ms);
    return out;
}
