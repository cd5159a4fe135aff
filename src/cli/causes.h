/* Errors in the terms of the command line. The server and the library write their messages for a
 * program that holds the lock, whereas an operator may have mistyped a name or an ID. */
#ifndef FL_CLI_CAUSES_H
#define FL_CLI_CAUSES_H

#include "cli/cli.h"

/* Replaces the API's field names and values in the message with options. */
void cli_name_options(struct fl_error_info *error);

/* After FL_E_SESSION_GONE for an ID that the user gave. */
void cli_explain_unknown_session(const char *session_id, struct fl_error_info *error);

/* After FL_E_STALE from a force release. Looks at the lock on both tiers. */
void cli_explain_unknown_token(struct fl_client *client, const char *name, uint64_t token,
                               struct fl_error_info *error);

#endif
