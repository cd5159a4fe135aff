#include "cli/cli.h"

#include <getopt.h>
#include <inttypes.h>
#include <limits.h>
#include <pwd.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/duration.h"
#include "base/file.h"
#include "base/str.h"
#include "base/temporary_marker.h"
#include "base/value.h"
#include "cli/causes.h"
#include "cli/printing.h"
#include "cli/settings.h"

#define OPTIONS_MAX 32

static const char *command_name; /* for error messages */

int cli_error(const char *format, ...)
{
    char text[2048], shown[sizeof text];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    cli_print_message("fencelock %s: %s\n", command_name,
                      fl_str_escape(fl_str_from(text), shown, sizeof shown));
    return CLI_EXIT_FAILED;
}

int cli_finish(int code)
{
    if (code != 0 || !fl_output_is_lost())
        return code;
    cli_print_message(
        "fencelock: the command ran, but cannot write its result to standard output: %s\n",
        strerror(fl_output_flush()));
    return CLI_EXIT_FAILED;
}

void cli_warn(struct fl_warnings *warnings)
{
    for (size_t i = 0; i < warnings->n; i++)
        cli_error("warning: %s", warnings->lines[i]);
    fl_warnings_deinit(warnings);
}

int cli_usage_error(struct cli_common *common, const char *format, ...)
{
    const char *name = common->command->name;
    char text[2 * FL_PATH_BYTES_MAX];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    fl_hide_credentials(text);
    cli_print_message("fencelock %s: %s\nSee: fencelock %s --help\n", name, text, name);
    common->exit_code = CLI_EXIT_USAGE;
    return common->exit_code;
}

bool cli_check_arguments(struct cli_common *common, int argc, char **argv, int n, const char *names)
{
    int n_given = argc - optind;

    if (common->exit_code != -1)
        return false;
    if (n_given < n)
        cli_usage_error(common, "missing argument: %s", names);
    else if (n_given > n)
        cli_usage_error(common, "unexpected argument: %s", argv[optind + n]);
    return n_given == n;
}

void cli_warn_about_list(const char *name)
{
    if (name != NULL && strchr(name, ',') != NULL)
        cli_error("warning: \"%s\" is one name, not a list: the comma is part of the lock name",
                  name);
}

static void warn_about_prefix(struct fl_str prefix)
{
    const char *doubt = fl_value_lookalike_fault(prefix);

    if (doubt == NULL)
        doubt = fl_value_prefix_doubt(prefix);
    if (doubt == NULL && memchr(prefix.data, ',', prefix.len) != NULL)
        doubt = "has a comma, which is read as part of the prefix: run the command once for each "
                "prefix";
    if (doubt != NULL)
        cli_error("warning: the argument %s", doubt);
}

bool cli_parse_prefix(struct cli_common *common, char *text)
{
    struct fl_str prefix = fl_str_from(text);
    const char *fault = fl_value_prefix(&prefix);

    text[prefix.len] = '\0';
    if (fault != NULL)
        cli_usage_error(common, "the prefix %s", fault);
    else
        warn_about_prefix(prefix);
    return fault == NULL;
}

bool cli_parse_long_duration(const char *text, uint64_t *ret_ms)
{
    return fl_value_time(fl_str_from(text), 1000, ret_ms);
}

bool cli_parse_duration(const char *text, uint32_t *ret_ms)
{
    uint64_t ms;

    if (!cli_parse_long_duration(text, &ms) || ms > UINT32_MAX)
        return false;
    *ret_ms = (uint32_t)ms;
    return true;
}

/* ---- Options ---- */

void cli_flag(struct cli_common *common, const struct cli_option *option, char *text)
{
    if (!fl_value_bool(fl_str_from(text != NULL ? text : "yes"), option->value))
        cli_usage_error(common, "--%s: invalid value \"%s\": must be yes or no", option->name,
                        text);
}

void cli_text(struct cli_common *common, const struct cli_option *option, char *text)
{
    (void)common;
    *(const char **)option->value = text;
}

void cli_path(struct cli_common *common, const struct cli_option *option, char *text)
{
    size_t len = fl_value_path(fl_str_from(text)).len;

    text[len] = '\0';
    if (len == 0)
        cli_usage_error(common, "--%s: the path is empty", option->name);
    else if (len > FL_PATH_BYTES_MAX)
        cli_usage_error(common, "--%s: path too long: the limit is %d bytes", option->name,
                        FL_PATH_BYTES_MAX);
    cli_text(common, option, text);
}

void cli_time(struct cli_common *common, const struct cli_option *option, char *text)
{
    uint64_t max_h = (option->max != 0 ? option->max : UINT32_MAX) / 3600000;

    if (!cli_parse_duration(text, option->value))
        cli_usage_error(common,
                        "--%s: invalid value \"%s\": must be a time up to %" PRIu64
                        "%s, such as 500ms, 1.5m or 2m30s",
                        option->name, text, max_h < 24 ? max_h : max_h / 24,
                        max_h < 24 ? "h" : "d");
}

void cli_u64(struct cli_common *common, const struct cli_option *option, char *text)
{
    uint64_t *value = option->value;

    if (!fl_str_to_number(fl_value_trim(fl_str_from(text)), option->max, value) ||
        *value < option->min)
        cli_usage_error(
            common, "--%s: invalid value \"%s\": must be a number between %" PRIu64 " and %" PRIu64,
            option->name, text, option->min, option->max);
}

void cli_u32(struct cli_common *common, const struct cli_option *option, char *text)
{
    uint64_t value = 0;

    cli_u64(common, &(struct cli_option){option->name, .value = &value, option->min, option->max},
            text);
    *(uint32_t *)option->value = (uint32_t)value;
}

void cli_tier(struct cli_common *common, const struct cli_option *option, char *text)
{
    bool is_fast = fl_value_is(fl_str_from(text), "fast");

    if (!is_fast && !fl_value_is(fl_str_from(text), "strict"))
        cli_usage_error(common, "--tier: invalid value \"%s\": must be strict or fast", text);
    *(enum fl_lock_tier *)option->value = is_fast ? FL_FAST : FL_STRICT;
}

static void set_mode(struct cli_common *common, struct fl_acquire_options *acquire,
                     enum fl_lock_mode mode)
{
    if (acquire->mode != 0 && acquire->mode != mode)
        cli_usage_error(common, "--shared and --limit cannot be combined");
    acquire->mode = mode;
}

void cli_shared(struct cli_common *common, const struct cli_option *option, char *text)
{
    bool is_shared;

    cli_flag(common, &(struct cli_option){option->name, .value = &is_shared}, text);
    if (is_shared)
        set_mode(common, option->value, FL_SHARED);
}

void cli_limit(struct cli_common *common, const struct cli_option *option, char *text)
{
    struct fl_acquire_options *acquire = option->value;
    struct cli_option limit = *option;

    set_mode(common, acquire, FL_COUNTED);
    limit.value = &acquire->limit;
    cli_u32(common, &limit, text);
}

static void print_help(struct cli_common *common, const struct cli_option *option, char *text)
{
    (void)option, (void)text;
    fputs(common->command->help, stdout);
    common->exit_code = 0;
}

/* Appends options for getopt_long(). Returns the new number of options. */
static int add_options(const struct cli_option *from, const struct cli_option **rows,
                       struct option *names, int n)
{
    for (; from->name != NULL; from++, n++) {
        bool is_alone =
            from->take == cli_flag || from->take == cli_shared || from->take == print_help;

        FL_REQUIRE(n < OPTIONS_MAX);
        rows[n] = from;
        names[n] =
            (struct option){from->name, is_alone ? optional_argument : required_argument, NULL, 1};
    }
    return n;
}

/* The packages have other words for some of our options. NULL: this command has no such option. */
static const char *option_meant_by(struct fl_str typed, const struct option *names)
{
    static const struct {
        const char *words, *name, *usage;
    } habits[] = {
        {"--permits", "limit", "--limit N"},
        {"--min-hold --min_hold --minhold", "at-least", "--at-least TIME"},
        {"--fast", "tier", "--tier fast"},
    };

    for (size_t i = 0; i < FL_ARRAY_LEN(habits); i++)
        for (const struct option *option = names; option->name != NULL; option++)
            if (fl_value_is(typed, habits[i].words) && strcmp(option->name, habits[i].name) == 0)
                return habits[i].usage;
    return NULL;
}

static void refuse_option(struct cli_common *common, const char *word, const struct option *names)
{
    struct fl_str typed = {word, strcspn(word, "=")};
    const char *meant = option_meant_by(typed, names);

    cli_usage_error(common, "unknown option: %.*s%s%s", FL_STR_ARGS(typed),
                    meant != NULL ? ": use " : "", meant != NULL ? meant : "");
}

/* Like getopt_long(), this also accepts the start of an option's name. */
static bool is_option(const char *word, const struct option *names)
{
    size_t len = strncmp(word, "--", 2) == 0 ? strcspn(word + 2, "=") : 0;

    for (; len != 0 && names->name != NULL; names++)
        if (strncmp(names->name, word + 2, len) == 0)
            return true;
    return false;
}

/* After an empty shell variable, as in --value $NOTE --at-least=5m, getopt_long() takes the next
 * option for the value, and that option would have no effect. */
static void refuse_missing_value(struct cli_common *common, const char *name, const char *next)
{
    cli_usage_error(common,
                    "--%s requires a value, but the option %s follows. If that is the value, write "
                    "--%s=%s",
                    name, next, name, next);
}

static void read_settings(struct cli_common *common)
{
    struct fl_warnings warnings = {0};
    char why[FL_CONF_WHY_BYTES];
    int copies[CLI_SETTINGS_FILES_MAX]; /* open until the exit */

    if (common->command->keeps_locks)
        cli_copy_piped_config();
    if (cli_read_settings(common->endpoints, &warnings, why) < 0) {
        cli_error("%s", why);
        common->exit_code = CLI_EXIT_USAGE;
    } else if (!common->command->keeps_locks) { /* their children would not inherit the copies */
        (void)cli_copy_piped_settings(copies);
    }
    cli_warn(&warnings);
}

bool cli_parse(struct cli_common *common, int argc, char **argv, const struct cli_option *options)
{
    const struct cli_option common_options[] = {{"endpoints", cli_text, &common->endpoints},
                                                {"timeout", cli_time, &common->timeout_ms},
                                                {"json", cli_flag, &common->json},
                                                {"help", print_help},
                                                {0}};
    const struct cli_option *rows[OPTIONS_MAX];
    struct option names[OPTIONS_MAX + 1] = {0};
    int option, i = 0;

    add_options(common_options, rows, names, add_options(options, rows, names, 0));
    command_name = common->command->name;
    if (common->command->keeps_locks)
        cli_queue_messages();
    optind = 0; /* resets getopt of the GNU library */
    opterr = 0;
    while (common->exit_code == -1 && (option = getopt_long(argc, argv, ":", names, &i)) != -1) {
        if (option == ':')
            cli_usage_error(common, "%s requires a value", argv[optind - 1]);
        else if (option == '?' && optopt != 0) /* within "-wait", optind has not moved yet */
            cli_usage_error(common, "unknown option: -%c: options begin with two dashes",
                            optopt > ' ' && optopt <= '~' ? optopt : '?');
        else if (option == '?')
            refuse_option(common, argv[optind - 1], names);
        else if (optarg == argv[optind - 1] && is_option(optarg, names))
            refuse_missing_value(common, rows[i]->name, optarg);
        else
            rows[i]->take(common, rows[i], optarg);
    }
    if (common->exit_code == -1 && common->timeout_ms == 0)
        cli_usage_error(common, "--timeout must be greater than 0");
    if (common->exit_code == -1 && !common->command->is_local && !common->uses_peer_port)
        read_settings(common);
    return common->exit_code == -1;
}

bool cli_parse_and_connect(struct cli_common *common, int argc, char **argv,
                           const struct cli_option *options, int n, const char *names)
{
    return cli_parse(common, argc, argv, options) &&
           cli_check_arguments(common, argc, argv, n, names) && cli_connect(common, NULL);
}

/* ---- Output ---- */

const char *cli_format_duration(uint64_t ms, char *out)
{
    return fl_duration_format(ms, out);
}

const char *cli_mode_text(int mode)
{
    switch (mode) {
    case FL_EXCLUSIVE:
        return "exclusive";
    case FL_SHARED:
        return "shared";
    case FL_COUNTED:
        return "counted";
    default:
        return "free";
    }
}

json_t *cli_slot_json(int32_t slot)
{
    return slot != FL_NO_SLOT ? json_integer(slot) : NULL;
}

uint64_t cli_lease_until_ms(const struct fl_lock *lock)
{
    /* Read first: if the process is stopped in between, the result is too early, never too late. */
    uint64_t now_ms = fl_boot_ms();
    uint64_t left_ms = fl_lock_remaining_ms(lock);

    return left_ms != 0 ? now_ms + left_ms : 0;
}

bool cli_connect(struct cli_common *common, const struct fl_client_options *options)
{
    struct fl_client_options with_timeout = {0};
    struct fl_error_info error;

    if (options != NULL)
        with_timeout = *options;
    with_timeout.timeout_ms = common->timeout_ms;
    if (fl_client_new(common->endpoints, &with_timeout, &common->client, &error) < 0) {
        cli_name_field(&error, "name", "--client-name");
        common->exit_code = cli_request_error(common, &error);
    }
    return common->client != NULL;
}

static int exit_code_of(int code)
{
    switch (code) {
    case 0:
        return 0;
    case FL_E_INVALID:
        return CLI_EXIT_USAGE;
    case FL_E_UNREACHABLE:
    case FL_E_NO_LEADER:
    case FL_E_PROTOCOL:
    case FL_E_TLS:
        return CLI_EXIT_UNREACHABLE;
    case FL_E_HELD:
    case FL_E_TIMEOUT:
    case FL_E_SUPERSEDED:
        return CLI_EXIT_NOT_GRANTED;
    case FL_E_LOST:
    case FL_E_STALE:
    case FL_E_SESSION_GONE:
        return CLI_EXIT_LOST;
    case FL_E_DENIED:
    case FL_E_CREDENTIAL:
        return CLI_EXIT_DENIED;
    default:
        return CLI_EXIT_FAILED;
    }
}

/* What the user can do; "": the message says it. */
static const char *advice_for(const struct cli_common *common, const struct fl_error_info *error)
{
    if (strncmp(error->reason, "REDIS_", 6) == 0 ||
        strcmp(error->reason, "FAST_TIER_FAILED") == 0 ||
        strcmp(error->reason, "NODE_STARTING") == 0)
        return "";
    if (strcmp(error->reason, "SET_SPLIT") == 0)
        return "To see which cluster grants which names, run fencelock placement show.";
    if (strcmp(error->reason, "NAME_MOVING") == 0)
        return "To complete an unfinished move, run fencelock placement sync.";
    if (strcmp(error->reason, "STRICT_ONLY") == 0)
        return "Use this lock without --tier fast.";
    if (strcmp(error->reason, "WRONG_CLUSTER") == 0)
        return "To see whether a lost cluster still needs to be replaced, run fencelock status.";
    if (strcmp(error->reason, "WRONG_HOME") == 0) /* of a name's own home */
        return "The cluster that is responsible for this lock refuses to grant it. To see why, run "
               "fencelock status.";
    if (error->code == FL_E_UNREACHABLE && common->uses_peer_port)
        return "Most of the nodes in the `peer` list must be running. After a restore, the cluster "
               "has only one node, so name it with --peer ID=HOST:PORT.";
    switch (error->code) {
    case FL_E_UNREACHABLE:
        return "Check that the cluster is running, and that --endpoints or FENCELOCK_ENDPOINTS "
               "has its client ports. If it is only slow, raise --timeout.";
    case FL_E_NO_LEADER:
        return "A majority of the voters must be running and connected: see fencelock status.";
    case FL_E_HELD:
        return strcmp(error->reason, "CANCELLED") != 0 ? "To wait for the lock, use --wait 30s."
                                                       : "";
    case FL_E_STALE:
        return "To see the current holder, run fencelock describe NAME.";
    case FL_E_CONFLICT:
        return strcmp(error->reason, "REQUEST_REUSED") == 0
                   ? "Repeat the command with the options that you used the first time."
                   : "To see the current mode and limit, run fencelock describe NAME. If the mode "
                     "differs from yours, --wait does not help.";
    case FL_E_CREDENTIAL:
        return strcmp(error->reason, "CREDENTIAL_MISSING") == 0
                   ? "Set FENCELOCK_CREDENTIAL_FILE, or credential_file in client.conf, to the "
                     "file with your credential. If FENCELOCK_ENDPOINTS is set, client.conf is not "
                     "read."
                   : "Check the credential in FENCELOCK_CREDENTIAL, in the file "
                     "FENCELOCK_CREDENTIAL_FILE, or in credential_file of client.conf.";
    case FL_E_TLS:
        return "Check the files named by FENCELOCK_CA, FENCELOCK_CERT and FENCELOCK_KEY (in "
               "client.conf: ca, cert and key).";
    case FL_E_UNSUPPORTED:
        return "The server does not support this request: check its version, and that the endpoint "
               "is its client port.";
    case FL_E_PROTOCOL:
        return "Check that the endpoint is a client port (3362), not a peer port (3363).";
    default:
        return "";
    }
}

bool cli_is_unreachable(const struct fl_error_info *error)
{
    return exit_code_of(error->code) == CLI_EXIT_UNREACHABLE;
}

static int print_error(const struct cli_common *common, const struct fl_error_info *error,
                       json_t *fields, const char *advice)
{
    struct fl_error_info shown = *error;

    if (common->json) {
        char escaped[2 * sizeof error->message];
        const char *message = fl_str_as_utf8(error->message, escaped, sizeof escaped);
        json_t *document =
            json_pack("{s:{s:s, s:s, s:s, s:s, s:i}}", "error", "code", fl_strerror(error->code),
                      "reason", error->reason, "field", error->field, "message", message,
                      "retry_after_ms", (int)error->retry_after_ms);

        if (error->holder.token != 0 || error->holder.fast_token.value != 0)
            json_object_set_new(document, "holder",
                                json_pack("{s:s, s:s*, s:I, s:I, s:I}", "client",
                                          error->holder.client, "value", error->holder.value,
                                          "token", (json_int_t)error->holder.token, "fast_token",
                                          (json_int_t)error->holder.fast_token.value, "held_for_ms",
                                          (json_int_t)error->holder.held_for_ms));
        if (fields != NULL)
            json_object_update(document, fields);
        cli_print_json(document);
    }
    cli_name_options(&shown);
    cli_error("%s", shown.message[0] != '\0' ? shown.message : fl_strerror(error->code));
    if (advice[0] != '\0')
        cli_print_message("%s\n", advice);
    return exit_code_of(error->code);
}

int cli_request_error(const struct cli_common *common, const struct fl_error_info *error)
{
    return print_error(common, error, NULL, advice_for(common, error));
}

int cli_request_error_with_advice(const struct cli_common *common,
                                  const struct fl_error_info *error, const char *advice)
{
    return print_error(common, error, NULL, advice);
}

int cli_request_error_with_fields(const struct cli_common *common,
                                  const struct fl_error_info *error, json_t *fields)
{
    int code = print_error(common, error, fields, advice_for(common, error));

    json_decref(fields);
    return code;
}

bool cli_read_whole(int fd, void *out, size_t size)
{
    for (size_t at = 0; at < size;) {
        ssize_t n = read(fd, (char *)out + at, size - at);

        if (n <= 0)
            return false;
        at += (size_t)n;
    }
    return true;
}

const char *cli_operator_name(char *out, size_t size)
{
    const struct passwd *user = getpwuid(getuid());
    char host[65] = "";

    gethostname(host, sizeof host - 1);
    if (user != NULL)
        snprintf(out, size, "%s@%s", user->pw_name, host);
    else
        snprintf(out, size, "%ld@%s", (long)getuid(), host);
    return out;
}

void cli_find_daemon(char *out)
{
    static const char name[] = "fencelockd";
    char path[PATH_MAX];
    ssize_t n = readlink("/proc/self/exe", path, sizeof path - sizeof name);
    char *slash;

    path[n > 0 ? n : 0] = '\0';
    slash = strrchr(path, '/');
    if (slash != NULL)
        strcpy(slash + 1, name);
    strcpy(out, slash != NULL && access(path, X_OK) == 0 ? path : name);
}

void cli_mark_temporary(const char *directory)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path, "%s/" FL_TEMPORARY_MARKER, directory);
    (void)mkdir(directory, 0700);
    (void)mknod(path, S_IFREG | 0600, 0);
}

void cli_print_json(json_t *document)
{
    cli_result_begin();
    json_dumpf(document, stdout, CLI_JSON_FLAGS);
    putchar('\n');
    cli_result_end();
    json_decref(document);
}
