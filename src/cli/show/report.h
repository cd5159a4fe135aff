/* What the commands for engineers on call share: the verdict, claims, and the gaps of a list. Each
 * builds its JSON first, and prints text from that, so that both say the same. */
#ifndef FL_CLI_SHOW_REPORT_H
#define FL_CLI_SHOW_REPORT_H

#include <fencelock/inspect.h>

#include "cli/cli.h"

/* The most waits that one request examines. */
#define CLI_WAITS_MAX 1000

/* As cli_leader(), but NULL also if the verdict finds that it has lost its majority. */
const struct fl_node_status *cli_working_leader(const struct fl_cluster_status *status);
/* `status` NULL: no node has answered. */
json_t *cli_verdict_json(const struct fl_cluster_status *status);
/* "Warning: " */
const char *cli_problem_label(const json_t *problem);
void cli_print_verdict(const json_t *verdict);
/* As monitoring plugins: 0 ok, 1 warning, 2 critical, 3 unknown. */
int cli_verdict_exit_code(const json_t *verdict);

/* In UTC, as in the logs, so that people can search for it. */
json_t *cli_time_json(uint64_t unix_ms);
json_t *cli_claim_json(const struct fl_claim_item *item);
/* 0: the object is NULL, or has no such number. */
json_int_t cli_number_of(const json_t *object, const char *key);
void cli_add_to_number(json_t *object, const char *key, json_int_t n);
/* Adds the row to at most `max` rows in the order of their number `key`. Takes the row. */
void cli_rank_row(json_t *rows, json_t *row, const char *key, bool is_descending, size_t max);

/* Says in the document's "incomplete" why one of its lists is not complete. */
void cli_add_gap(json_t *document, const char *list, const char *why);
json_t *cli_other_homes_json(const struct fl_other_homes *homes);
/* Says on standard error which clusters the document's "other_homes" has, if any. */
void cli_note_other_homes(const json_t *document);
/* For a list of the strict tier: sets "omits_fast_locks", also if the cluster does not say. */
void cli_mark_fast_locks(struct fl_client *client, json_t *document);
/* Says on standard error if the document has that mark. */
void cli_note_fast_locks(const json_t *document);
/* Prints a text of the object, escaped for a terminal, between two plain ones. */
void cli_print_field(const char *before, const json_t *object, const char *key, const char *after);

#endif
