/* The rules in an access document. Each line has identities, their rights, and prefixes of names:
 *
 *     payments   acquire,read,watch   payout/
 *     team-*     read                 "shared things/"
 *     anonymous  read                 status/
 *     ops        all                  *
 *
 * `team-*` means all identities with this prefix, `*` all identities, `anonymous` clients without
 * authentication. */
#ifndef FL_ACCESS_RULES_FILE_H
#define FL_ACCESS_RULES_FILE_H

#include "base/text.h"
#include "core/rules.h"

#define FL_RULES_SERIAL_MAX UINT64_C(999999999999999999)

/* These two read the current line, and return NULL or the rest of a sentence about it. The second
 * appends the line's rules in their encoded form. */
const char *fl_rules_read_serial(struct fl_text *text, uint64_t *ret_serial);
const char *fl_rules_read_line(struct fl_text *text, struct fl_buf *rules);

#endif
