/* Rewords error messages for the command line. The server and the library write their messages for
 * a program that holds the lock, whereas the user of the CLI is an operator who may have mistyped a
 * name or an ID. */
#ifndef FL_CLI_CAUSES_H
#define FL_CLI_CAUSES_H

#include "cli/cli.h"

/* The message about an invalid argument begins with the name of its field. If the error is about
 * `field`, this replaces that name with `subject`. */
void cli_name_field(struct fl_error_info *error, const char *field, const char *subject);

/* Rewords the message by the error's field and reason, so that it names the CLI's option. */
void cli_name_options(struct fl_error_info *error);

/* Replaces the message of an FL_E_SESSION_GONE error with one that suits a session ID that the user
 * typed. */
void cli_explain_unknown_session(const char *session_id, struct fl_error_info *error);

/* Replaces the message of an FL_E_STALE error from a force release. It looks the lock up on both
 * tiers, in order to explain why nothing was released, and what to do. */
void cli_explain_unknown_token(struct fl_client *client, const char *name, uint64_t token,
                               struct fl_error_info *error);

#endif
