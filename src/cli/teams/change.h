/* Reads the cluster's access document, replaces it, and tells the operator what has changed.
 * Functions that return an int return the exit code, and have printed any error. */
#ifndef FL_CLI_TEAMS_CHANGE_H
#define FL_CLI_TEAMS_CHANGE_H

#include <fencelock/teams.h>

#include "access/document.h"
#include "cli/teams/link.h"
#include "cli/teams/secret.h"

/* Says that the cluster has no document, and how to create one. */
int cli_error_without_document(void);
/* The caller frees the result. Its serial is 0 if the cluster has no document. */
int cli_read_access(const struct cli_common *common, struct fl_access_info **ret_info);
/* Whether another change came first. */
bool cli_is_outdated(const struct fl_error_info *error);
/* Prints the lines in which two canonical texts differ, each after "-" or "+". */
void cli_print_changes(FILE *to, const char *before, const char *after);

struct cli_change {
    const struct fl_access_info *before; /* NULL: this is the first document */
    const char *after;                   /* canonical text */
    uint64_t serial;
    bool is_dry_run;
    const struct cli_secret *secret; /* a new one, or NULL */
};
/* With a secret, standard output gets nothing else, apart from --json. */
int cli_report_change(const struct cli_common *common, const struct cli_peer_port *port,
                      const struct cli_change *change);

/* Whether the cluster has refused a change. After any other error, the change may be in force. */
bool cli_is_refused(const struct fl_error_info *error);
/* Reports such an error. Also prints the secret of that change, unless it is NULL or stored. */
int cli_error_keeping_secret(const struct cli_common *common, const struct fl_error_info *error,
                             const struct cli_secret *secret);

/* Writes the lines of the new document, without a serial. Is called again if another change came
 * first, or if the answer to an attempt was lost. */
typedef int cli_edit(void *ctx, const struct fl_document *present, bool is_repeated,
                     struct fl_buf *text);
/* Changes the document by `edit`, and reports it. `secret` may be NULL. It is also printed after a
 * failure, if it may be valid. */
int cli_edit_access(const struct cli_common *common, const struct cli_peer_port *port,
                    struct cli_secret *secret, cli_edit *edit, void *ctx);
bool cli_has_secret(const char *document, const struct cli_secret *secret);

#endif
