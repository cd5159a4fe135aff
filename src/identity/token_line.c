#include "identity/token_line.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/error.h"

#define YEAR_2020_MS  UINT64_C(1577836800000)
#define TOKENS_PER_MS 1000
/* A clock that shows a time before 2025 is assumed never to have been set. */
#define YEAR_2025_MS UINT64_C(1735689600000)

uint64_t fl_token_line(uint64_t wall_ms)
{
    uint64_t ms = wall_ms > YEAR_2020_MS ? wall_ms - YEAR_2020_MS : 0;

    return ms < UINT64_MAX / TOKENS_PER_MS ? ms * TOKENS_PER_MS : UINT64_MAX;
}

uint64_t fl_token_first_floor(struct fl_first_tokens options, uint64_t wall_ms)
{
    uint64_t floor = options.is_for_tests ? 0 : fl_token_line(wall_ms);

    if (floor < options.min_token)
        floor = options.min_token;
    return floor < FL_TOKEN_FLOOR_MAX ? floor : FL_TOKEN_FLOOR_MAX;
}

int fl_token_floor(uint64_t wall_ms, uint64_t known, uint64_t min_token, uint64_t *ret_floor,
                   char *why, size_t why_size)
{
    uint64_t line = fl_token_line(wall_ms), floor = line > min_token ? line : min_token;

    if (wall_ms < YEAR_2025_MS && min_token == 0) {
        snprintf(why, why_size,
                 "new tokens start at the current time, but the clock of this machine is years "
                 "behind: set the clock; nothing was changed");
    } else if (floor < known) {
        snprintf(why, why_size,
                 "the old cluster's tokens may have reached %" PRIu64
                 ", but new tokens are derived from this machine's clock, and would be lower. "
                 "Check the clock, or give --min-token with a value above every token that the old "
                 "cluster issued; nothing was changed",
                 known);
    } else if (floor > FL_TOKEN_FLOOR_MAX) {
        snprintf(
            why, why_size,
            "the new cluster's first token would be above the maximum, %" PRIu64
            ", and too few tokens would be left for future locks: check %s; nothing was changed",
            FL_TOKEN_FLOOR_MAX, floor == line ? "the clock of this machine" : "--min-token");
    } else {
        *ret_floor = floor;
        return FL_OK;
    }
    return FL_E_INVALID;
}
