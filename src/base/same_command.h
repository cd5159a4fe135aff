/* Advice to run the same command with more options, in a form that can be pasted into a shell. */
#ifndef FL_BASE_SAME_COMMAND_H
#define FL_BASE_SAME_COMMAND_H

#include "base/buf.h"

/* Stands for the command in a message. The options to add follow it. */
#define FL_SAME_COMMAND "fencelock ..."

/* Appends `message` and a zero byte, with `program` and `arguments` (which end with NULL) in place
 * of FL_SAME_COMMAND. The dots stay if an argument may contain a password: messages end up in logs.
 */
void fl_same_command_put(struct fl_buf *out, const char *message, const char *program,
                         char *const *arguments);

#endif
