/* Reads the cluster's record of holds for `fencelock history`, and prints its two tables: the
 * events of some names, and the sources of a team. */
#ifndef FL_CLI_SHOW_EVENTS_H
#define FL_CLI_SHOW_EVENTS_H

#include "cli/show/report.h"

/* Returns a document with the newest `max` "events", and the fields that say what is missing.
 * Returns NULL on failure. */
json_t *cli_read_events(struct fl_client *client, const struct fl_record_query *query, size_t max,
                        struct fl_error_info *error);
/* Prints the table of events. A row without an "outcome" is a loss. */
void cli_print_events(const json_t *events, bool has_names);
/* Prints the lines that follow the table: since when it is complete, and which nodes are missing.
 */
void cli_print_record_gaps(const json_t *document);
void cli_print_missing_nodes(const json_t *document);
/* Formats the time since which a list is complete, or returns JSON null for UINT64_MAX. The time
 * is rounded up to a second, so that it never claims more than is known. */
json_t *cli_complete_since_json(uint64_t unix_ms);
/* Adds the nodes to a JSON array, unless it already has them. */
void cli_add_missing_nodes(json_t *nodes, const struct fl_missing_node *missing, size_t n);

/* Shows the events or the sources that the query asks for. Returns the exit code. */
int cli_show_events(const struct cli_common *common, const struct fl_record_query *query,
                    size_t max);

#endif
