/* The `fencelock` tool: what its subcommands share.
 *
 * Each subcommand has a file and a row of the table in main.c, and returns its exit code. Results
 * go to standard output, errors to standard error. */
#ifndef FL_CLI_CLI_H
#define FL_CLI_CLI_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>
#include <unistd.h> /* optind */

#include <fencelock/admin.h>

#include "base/alloc.h"
#include "base/output.h"
#include "base/text.h"

/* From sysexits.h where possible. `run` returns the exit code of its command. */
enum cli_exit {
    CLI_EXIT_USAGE = 64,
    CLI_EXIT_UNREACHABLE = 69, /* no endpoint answers, or the cluster has no leader */
    CLI_EXIT_FAILED = 70,      /* anything else */
    CLI_EXIT_NOT_GRANTED = 75, /* another client holds the lock */
    CLI_EXIT_LOST = 76,        /* the lock was lost */
    CLI_EXIT_DENIED = 77,
    CLI_EXIT_NOT_EXECUTABLE = 126, /* as in shells */
    CLI_EXIT_NO_COMMAND = 127,
    CLI_EXIT_SIGNAL = 128, /* + its number */
};

struct cli_common;

struct cli_command {
    const char *name, *summary;
    const char *help; /* all of --help */
    int (*run)(struct cli_common *common, int argc, char **argv);
    bool is_local;    /* uses no existing cluster, and so no client.conf */
    bool keeps_locks; /* or releases them, and so never waits for standard error (printing.h) */
};
extern const struct cli_command cli_run, cli_acquire, cli_extend, cli_release, cli_describe,
    cli_history, cli_ls, cli_sessions, cli_waits, cli_holds, cli_status, cli_watch,
    cli_force_release, cli_end_session, cli_transfer_leader, cli_top, cli_bench, cli_dev,
    cli_test_node, cli_node, cli_backup, cli_restore, cli_convert, cli_setup, cli_init, cli_cert,
    cli_credential, cli_team, cli_access, cli_placement, cli_fence, cli_kubernetes;

/* Created by main(), which also frees the client. */
struct cli_common {
    const struct cli_command *command;
    const char *endpoints; /* NULL: FENCELOCK_ENDPOINTS, or the default */
    uint32_t timeout_ms;
    bool json;
    bool uses_peer_port; /* instead of client.conf and the client port */
    int exit_code;       /* -1: continue; else the command returns this code */
    struct fl_client *client;
};
#define CLI_COMMON_INIT(command) {(command), .timeout_ms = 5000, .exit_code = -1}

/* ---- Options ---- */

struct cli_option;
/* Checks the text of an option and sets the option's `value`. */
typedef void cli_parse_value(struct cli_common *common, const struct cli_option *option,
                             char *text);

/* An array of these ends with {0}. */
struct cli_option {
    const char *name;      /* without the dashes */
    cli_parse_value *take; /* one of the functions below, or of the command */
    void *value;
    uint64_t min, max; /* of a number. Of a time, `max` is only named in an error; 0: none */
};

cli_parse_value cli_flag; /* bool; has a text only as --flag=no */
cli_parse_value cli_text; /* const char * */
cli_parse_value cli_path; /* const char *, without final slashes */
cli_parse_value cli_time; /* uint32_t, in milliseconds */
cli_parse_value cli_u32;
cli_parse_value cli_u64;
cli_parse_value cli_tier;              /* enum fl_lock_tier */
cli_parse_value cli_shared, cli_limit; /* struct fl_acquire_options */

/* Parses the options of the command and the common ones, and reads client.conf. True: the arguments
 * begin at argv[optind]. False: common->exit_code is set. */
bool cli_parse(struct cli_common *common, int argc, char **argv, const struct cli_option *options);
/* False: not exactly `n` arguments are left, which is reported. `names` ("NAME") are those that are
 * required; NULL: none. */
bool cli_check_arguments(struct cli_common *common, int argc, char **argv, int n,
                         const char *names);
/* cli_parse(), cli_check_arguments() and cli_connect(). */
bool cli_parse_and_connect(struct cli_common *common, int argc, char **argv,
                           const struct cli_option *options, int n, const char *names);
/* Reports a usage error. Sets common->exit_code to CLI_EXIT_USAGE and returns it. */
int cli_usage_error(struct cli_common *common, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Prints an error with the name of the command. Returns CLI_EXIT_FAILED. */
int cli_error(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Returns the exit code of a command that has ended with `code`: it fails if its output was lost.
 */
int cli_finish(int code);
/* Prints and frees them. */
void cli_warn(struct fl_warnings *warnings);

#define CLI_COMMON_HELP                                                                            \
    "  --endpoints HOST:PORT,...  nodes to connect to (default $FENCELOCK_ENDPOINTS)\n"            \
    "  --timeout TIME             how long to wait for an answer (default 5s)\n"                   \
    "  --json                     print the result as JSON\n"                                      \
    "  --help                     show this help\n"                                                \
    "\n"                                                                                           \
    "TIME is a number with a unit: 500ms, 30s, 1.5m, 1h30m or 2d.\n"

/* ---- Values ---- */

/* As fl_value_time(), with seconds without a unit. False: invalid, or too long. */
bool cli_parse_duration(const char *text, uint32_t *ret_ms);
bool cli_parse_long_duration(const char *text, uint64_t *ret_ms);
/* A comma is valid in a name, but may have been meant to separate several. */
void cli_warn_about_list(const char *name);
/* Removes the last star of a prefix. False: a usage error was reported. */
bool cli_parse_prefix(struct cli_common *common, char *text);
#define CLI_TTL_MS_MAX 3600000u
#define CLI_TOKEN_MAX  ((UINT64_C(1) << 53) - 1)
/* "2 d 3 h", "12 s", "340 ms"; `out` has 32 bytes. */
const char *cli_format_duration(uint64_t ms, char *out);
const char *cli_mode_text(int mode);
/* NULL for FL_NO_SLOT. */
json_t *cli_slot_json(int32_t slot);

/* ---- Talking to the cluster ---- */

/* Creates common->client. False: common->exit_code is set. `options` may be NULL. */
bool cli_connect(struct cli_common *common, const struct fl_client_options *options);
/* When the lease ends, in fl_boot_ms(); 0: it has ended. */
uint64_t cli_lease_until_ms(const struct fl_lock *lock);
/* Prints the error and what to do. Returns the exit code. */
int cli_request_error(const struct cli_common *common, const struct fl_error_info *error);
/* For a command that knows better what to do. "": the message says it. */
int cli_request_error_with_advice(const struct cli_common *common,
                                  const struct fl_error_info *error, const char *advice);
/* With --json, the error's document also has the fields of this object, which it takes. */
int cli_request_error_with_fields(const struct cli_common *common,
                                  const struct fl_error_info *error, json_t *fields);
bool cli_is_unreachable(const struct fl_error_info *error);
/* "USER@HOST", for the audit log. */
const char *cli_operator_name(char *out, size_t size);

/* From a pipe, which delivers a long message in pieces. False: it ended before `size` bytes. */
bool cli_read_whole(int fd, void *out, size_t size);

/* fencelockd in the directory of this program, else in PATH. For execvp(); `out` has PATH_MAX
 * bytes. */
void cli_find_daemon(char *out);
/* Creates a node's data directory if necessary, and marks it so that fencelockd accepts it on
 * tmpfs. After a failure, fencelockd itself reports what is wrong with the directory. */
void cli_mark_temporary(const char *directory);

/* The leader of the highest term; NULL: none. */
const struct fl_node_status *cli_leader(const struct fl_cluster_status *cluster);
/* The status of all nodes. Skips endpoints of nodes that are empty, or cut off from the leader. */
int cli_cluster_status(const struct cli_common *common, struct fl_cluster_status **ret,
                       struct fl_error_info *error);
json_t *cli_member_json(const struct fl_member_status *member);
#define CLI_JSON_FLAGS (JSON_COMPACT | JSON_SORT_KEYS | JSON_REAL_PRECISION(9))
/* Prints and frees `document`. */
void cli_print_json(json_t *document);

/* ---- Placement ---- */

/* Changes the placement table of all clusters. `text` NULL: only completes earlier changes.
 * `is_quiet`: prints only errors. Returns the exit code. */
int cli_apply_placement(const struct cli_common *common, const char *text, bool is_quiet);
/* The clusters of the service, and the versions of their tables. NULL: there is no table. */
json_t *cli_placement_clusters(const struct cli_common *common);
/* Prints them in one line. */
void cli_print_clusters(const json_t *clusters);
/* For commands about one cluster: the endpoints must not reach several, unless FENCELOCK_CLUSTER_ID
 * chooses one. Returns the exit code. */
int cli_check_one_cluster(struct cli_common *common);

/* ---- Tables ---- */

struct cli_column {
    const char *head, *key;
};

/* Marks a row whose time of holding or waiting may omit an outage. A table then says "at least".
 * Returns `row`. */
json_t *cli_mark_longer(json_t *row, bool may_be_longer);

/* Prints an array of objects, one per row. The key decides the format of a cell: "_ms" is a
 * duration,
 * "_bytes" are MiB, "holders" shows "permits_taken" and "limit" too, a list of numbers is ranges,
 * "token" may be "fast_token". The row of an object with an "error" shows only its first cell and
 * the error. */
void cli_print_table(const json_t *rows, const struct cli_column *columns, size_t n_columns);
#define CLI_PRINT_TABLE(rows, columns) cli_print_table(rows, columns, FL_ARRAY_LEN(columns))
/* After the first `n_fixed` columns, leaves out those whose key no row has. */
void cli_print_sparse_table(const json_t *rows, const struct cli_column *columns, size_t n_columns,
                            size_t n_fixed);

/* The rows of a list that is too long to keep as JSON, which needs over a kilobyte for each row. */
struct cli_rows {
    size_t n;
    json_t *(*row_new)(const void *list, size_t i); /* may be called several times for a row */
    const void *list;
};
void cli_print_sparse_rows(const struct cli_rows *rows, const struct cli_column *columns,
                           size_t n_columns, size_t n_fixed);

#endif
