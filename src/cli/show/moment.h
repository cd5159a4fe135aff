/* Parses a point in time as people type it, mostly in the forms that `journalctl --since`
 * accepts. */
#ifndef FL_CLI_SHOW_MOMENT_H
#define FL_CLI_SHOW_MOMENT_H

#include <stdint.h>

/* Reads an age ("90m", "-1h", "1w", "2 days ago"), a day and a time ("02:00", "yesterday 23:30",
 * "2027-01-02T02:00:00Z", "2027-01-02 02:00:00 +01:00"), "now" or "@SECONDS". Without a zone, the
 * time is local. The result may be in the future, and is 0 for anything before 1970. */
bool cli_parse_moment(const char *text, uint64_t now_unix_ms, uint64_t *ret_unix_ms);

#endif
