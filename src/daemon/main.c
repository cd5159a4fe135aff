#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/output.h"
#include "base/process.h"
#include "base/value.h"
#include "daemon/certificates.h"
#include "daemon/exposure.h"
#include "daemon/option_row.h"
#include "daemon/outputs.h"
#include "daemon/process.h"
#include "daemon/reload.h"
#include "daemon/settings.h"
#include "recovery/commands.h"
#include "recovery/convert/convert.h"
#include "recovery/durability.h"
#include "recovery/init.h"

#define WHY_BYTES 512

/* The same exit code as the command-line tool's (sysexits.h, EX_USAGE). */
#define EXIT_USAGE 64

static void configure_log(const struct fl_options *options)
{
    char name[32] = "gateway";

    if (options->node_id != 0)
        snprintf(name, sizeof name, "n%llu", (unsigned long long)options->node_id);
    fl_log_set_name(name);
    fl_log_set_level((enum fl_log_level)options->log_level);
    fl_log_set_json(options->log_json);
}

static int check_directory(const struct fl_options *options, struct fl_store_fault *fault)
{
    int r = fl_convert_check_directory(options->directory, fault);

    return r < 0 || options->bootstrap ? r : fl_durability_check_start(options->directory, fault);
}

static int serve(struct fl_settings *settings, const struct fl_option_sources *sources)
{
    const struct fl_options *options = &settings->options;
    struct fl_store_fault fault;

    configure_log(options);
    fl_outputs_start();
    if (options->node_id != 0 && check_directory(options, &fault) < 0) {
        fl_error("daemon", "%s", fault.text);
        return EXIT_FAILURE;
    }
    fl_reload_defer();
    return fl_process_run(settings, sources);
}

static struct fl_restore describe_node(const struct fl_options *o, const char *backup)
{
    return (struct fl_restore){
        .backup = backup,
        .directory = o->directory,
        .cluster = o->cluster,
        .has_default_name = strcmp(o->cluster, fl_option_row_find(FL_STR("cluster"))->preset) == 0,
        .node_id = o->node_id,
        .address = fl_options_peer(o, o->node_id),
        .peers = o->peers,
        .n_peers = o->n_peers,
        .access = o->restored_access,
        .needs_document = o->has_cluster_rules,
        .token_floor = o->min_token,
        .now_ms = fl_wall_ms(),
        .old_ttl = o->old_ttl,
        .is_old_stopped = o->old_cluster_stopped,
        .needs_table = o->require_placement,
        .has_redis = o->redis != NULL,
        .lease_max_ms = o->quotas.lease_max_ms,
    };
}

static int refuse_usage(const char *why)
{
    fprintf(stderr, "%s: %s\n", fl_recovery_command_name(), why);
    return EXIT_USAGE;
}

static int convert(const struct fl_options *options, const char *const *sources)
{
    struct fl_restore node = describe_node(options, NULL);

    if (options->gateway || options->init || options->restore != NULL ||
        options->check_backup != NULL)
        return refuse_usage("--convert cannot be combined with --gateway, --init, --restore or "
                            "--check-backup");
    if (node.address == NULL)
        return refuse_usage("--peer is missing for this node: give the address at which other "
                            "nodes reach it");
    return fl_recovery_convert(node, sources);
}

/* Lets `fencelock restore` and `convert` have options before their arguments, like other commands.
 * Returns what is wrong, or NULL. */
static const char *order_arguments(const struct fl_option_sources *sources, char *why)
{
    const char *command = sources->argc > 1 ? sources->argv[1] : "";
    bool is_restore = strcmp(command, "--restore") == 0;
    int n;

    if (!is_restore && strcmp(command, "--convert") != 0)
        return NULL;
    if (sources->argc > 2 && fl_value_is(fl_str_from(sources->argv[2]), "--help --version"))
        return NULL;
    n = fl_options_gather_operands(sources, why);
    if (n < 0)
        return why;
    if (n == 0)
        return is_restore
                   ? "missing argument: the backup file, or the data directory of an old node"
                   : "missing argument: the old directories. See `fencelock convert --help`";
    return is_restore && n > 1 ? "too many arguments: give only one backup file or directory"
                               : NULL;
}

/* `fencelock convert` runs `fencelockd --convert DIR... OPTION...`. Leaves only the options in
 * `sources`, and returns the directories, which end with NULL. NULL: another command. */
static const char *const *take_old_directories(struct fl_option_sources *sources)
{
    char **argv = sources->argv, *program = argv[0];
    int n = 0;

    if (sources->argc < 2 || strcmp(argv[1], "--convert") != 0)
        return NULL;
    for (; n + 2 < sources->argc && argv[n + 2][0] != '-'; n++)
        argv[n] = argv[n + 2];
    argv[n] = NULL;
    argv[n + 1] = program;
    sources->argv += n + 1;
    sources->argc -= n + 1;
    return (const char *const *)argv;
}

/* Whether the process would open its ports, or checks the settings of a process that does. */
static bool is_for_serving(const struct fl_options *o)
{
    return !o->help && !o->version && !o->init && !o->probe && o->restore == NULL &&
           o->check_backup == NULL;
}

static void end_process(int number)
{
    _exit(128 + number);
}

/* A peer may close a connection while we write to it.
 *
 * Process 1 of a container never gets signals without a handler. So it could not be stopped while
 * it loads its state, or waits for other nodes in `fencelock init`. */
static void handle_early_signals(void)
{
    signal(SIGPIPE, SIG_IGN);
    if (getpid() != 1)
        return;
    signal(SIGTERM, end_process);
    signal(SIGINT, end_process);
}

static int check_output(int code)
{
    if (code != EXIT_SUCCESS || !fl_output_is_lost())
        return code;
    fprintf(stderr,
            "fencelockd: the command ran, but cannot write its result to standard output: %s\n",
            strerror(fl_output_flush()));
    return EXIT_FAILURE;
}

int main(int argc, char **argv)
{
    struct fl_option_sources sources = {argc, argv, environ};
    const char *const *old_directories;
    const char *fault;
    struct fl_settings *settings;
    const struct fl_options *options;
    struct fl_certificates certificates;
    struct fl_prober prober;
    char why[WHY_BYTES];
    int code = EXIT_SUCCESS;

    fl_open_standard_descriptors();
    handle_early_signals();
    fault = order_arguments(&sources, why);
    if (fault != NULL)
        return refuse_usage(fault);
    old_directories = take_old_directories(&sources);
    if (fl_settings_load(&sources, &settings, why) < 0 ||
        (old_directories == NULL && is_for_serving(&settings->options) &&
         fl_exposure_check(&settings->options, why) < 0)) {
        fl_settings_log_warnings(settings);
        fl_settings_unref(settings);
        return refuse_usage(why);
    }
    options = &settings->options;
    fl_certificates_init(&certificates, settings);
    prober = (struct fl_prober){options->cluster, fl_certificates_peers(&certificates),
                                options->peers, options->n_peers};
    if (options->help) {
        fl_options_print_help();
    } else if (options->version) {
        printf("fencelockd %s\n", FL_VERSION);
    } else if (options->check_config && options->restore != NULL) {
        code = fl_recovery_check_restore(describe_node(options, options->restore), argv);
    } else if (options->check_config) {
        fl_certificates_warn(&certificates);
        fl_settings_warn(settings);
        fl_settings_print(settings);
        printf("fencelockd: the configuration is valid\n");
    } else if (options->probe) {
        fl_probe_print(&prober);
    } else if (old_directories != NULL) {
        code = convert(options, old_directories);
    } else if (options->init) {
        code = fl_init_cluster(prober, options->min_token);
    } else if (options->check_backup != NULL) {
        code = fl_recovery_check_backup(describe_node(options, options->check_backup));
    } else if (options->restore != NULL) {
        code = fl_recovery_restore(describe_node(options, options->restore), &prober, argv);
    } else {
        code = serve(settings, &sources);
        fl_outputs_flush();
    }
    fl_settings_unref(settings);
    return check_output(code);
}
