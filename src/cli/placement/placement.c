/* `fencelock placement`: the table that says which cluster grants which names
 * (docs/operations/placement.md). placement/moves/driver.h decides each step. */
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/endpoint.h"
#include "base/error.h"
#include "base/file.h"
#include "base/same_command.h"
#include "base/str.h"
#include "base/value.h"
#include "cli/cli.h"
#include "cli/placement/interruption.h"
#include "cli/placement/placement_file.h"
#include "cli/placement/placement_links.h"
#include "cli/placement/stayed.h"

/* How long `sync`, and a command that moves a prefix, wait for locks in use without --wait. */
#define DEFAULT_WAIT_MS 2000
/* How long the timer's `sync --wait 0` leaves another command's wait undisturbed. */
#define TIMER_PATIENCE_MS 60000

/* What follows `fencelock placement`. */
static char *const *arguments;

static int report(const struct cli_common *common, int code, const char *message)
{
    struct fl_error_info error = {.code = code};
    struct fl_buf full = FL_BUF_INIT;

    if (code == FL_E_STALE || code == FL_E_CONFLICT) /* their advice is about locks */
        error.code = FL_E_INVALID;
    fl_same_command_put(&full, message, "fencelock placement", arguments);
    snprintf(error.message, sizeof error.message, "%.*s", (int)sizeof error.message - 1,
             full.len <= sizeof error.message ? (const char *)full.data : message);
    fl_buf_deinit(&full);
    return cli_request_error(common, &error);
}

/* Returns the exit code. */
static int drive(const struct cli_common *common, struct fl_placement_task *task)
{
    struct cli_links links = {.common = common};
    char why[FL_PLACEMENT_WHY_BYTES] = "";
    int r, code;

    if (getrandom(&task->random, sizeof task->random, 0) != (ssize_t)sizeof task->random)
        return cli_error("cannot create an ID: %s", strerror(errno));
    cli_interruption_begin(task);
    r = fl_placement_drive(&cli_placement_ops, &links, task, why);
    cli_links_deinit(&links);
    code = r < 0 ? report(common, r, why) : 0;
    cli_interruption_end(r == FL_OK);
    return code;
}

/* ---- Reading the table ---- */

static const struct fl_placed_cluster of_command_line;

/* A cluster's copy; NULL: it has none. `ret_version_min` may be NULL. */
static int read_copy(const struct cli_common *common, const struct fl_placed_cluster *cluster,
                     struct fl_placement **ret_table, uint64_t *ret_version_min, char *why)
{
    struct fl_placement_copy copy = {.table = FL_BUF_INIT};
    struct cli_links links = {.common = common};
    int r = cli_placement_ops.get(&links, cluster, &copy, why);

    *ret_table = NULL;
    if (ret_version_min != NULL)
        *ret_version_min = copy.version_min;
    if (r == FL_OK && copy.table.len != 0)
        r = fl_placement_parse(fl_buf_str(&copy.table), ret_table, why);
    fl_buf_deinit(&copy.table);
    cli_links_deinit(&links);
    return r;
}

struct member {
    const struct cli_common *common;
    const struct fl_placed_cluster *cluster;
    pthread_t thread;
    bool has_thread, is_moving;
    uint64_t version; /* of its copy; 0: none */
    char error[256];
};

static void *read_version(void *arg)
{
    struct member *member = arg;
    struct fl_placement *table;
    uint64_t version_min;

    (void)read_copy(member->common, member->cluster, &table, &version_min, member->error);
    member->version = table != NULL ? table->version : 0;
    member->is_moving = table != NULL && fl_placement_is_moving(table);
    if (version_min > member->version)
        snprintf(member->error, sizeof member->error,
                 "`fencelock placement replace` was interrupted: repeat it");
    free(table);
    return NULL;
}

/* Reads from all clusters at once, because one that does not answer takes the whole timeout. */
static json_t *read_versions(const struct cli_common *common, const struct fl_placement *table)
{
    struct member members[FL_PLACEMENT_CLUSTERS_MAX] = {0};
    json_t *array = json_array();

    for (unsigned i = 0; i < table->n_clusters; i++) {
        members[i].common = common;
        members[i].cluster = &table->clusters[i];
        members[i].has_thread =
            pthread_create(&members[i].thread, NULL, read_version, &members[i]) == 0;
        if (!members[i].has_thread)
            read_version(&members[i]);
    }
    for (unsigned i = 0; i < table->n_clusters; i++) {
        struct fl_str name = table->clusters[i].name;

        if (members[i].has_thread)
            pthread_join(members[i].thread, NULL);
        json_array_append_new(array, json_pack("{s:s%, s:I, s:s, s:b}", "name", name.data, name.len,
                                               "version", (json_int_t)members[i].version, "error",
                                               members[i].error, "moving", members[i].is_moving));
    }
    return array;
}

json_t *cli_placement_clusters(const struct cli_common *common)
{
    char why[256];
    struct fl_placement *table;
    json_t *clusters = NULL;

    if (read_copy(common, &of_command_line, &table, NULL, why) == FL_OK && table != NULL)
        clusters = read_versions(common, table);
    free(table);
    return clusters;
}

void cli_print_clusters(const json_t *clusters)
{
    json_int_t newest = 0;
    const json_t *cluster;
    size_t i;

    json_array_foreach(clusters, i, cluster)
    {
        json_int_t version = json_integer_value(json_object_get(cluster, "version"));

        newest = version > newest ? version : newest;
    }
    if (newest != 0)
        printf("Placement table version %" JSON_INTEGER_FORMAT ", clusters:", newest);
    else /* none answers at the table's endpoints, as through a tunnel to one node */
        printf("Placement table, clusters:");
    json_array_foreach(clusters, i, cluster)
    {
        json_int_t version = json_integer_value(json_object_get(cluster, "version"));
        struct fl_str error = fl_str_from(json_string_value(json_object_get(cluster, "error")));
        char shown[1024];

        printf("%s %s", i > 0 ? "," : "", json_string_value(json_object_get(cluster, "name")));
        if (error.len != 0)
            printf(" (%s)", fl_str_escape(error, shown, sizeof shown));
        else if (version != newest)
            printf(" (outdated: version %" JSON_INTEGER_FORMAT ")", version);
        else if (json_is_true(json_object_get(cluster, "moving")))
            printf(" (a move is unfinished: run `fencelock placement sync`)");
    }
    putchar('\n');
}

/* ---- Commands ---- */

/* Reports on the table that `asked` has. */
static void print_result(const struct cli_common *common, const struct fl_placed_cluster *asked,
                         bool with_stayed)
{
    json_t *clusters = NULL, *stayed = NULL;
    struct fl_placement *table;
    char why[256];

    if (read_copy(common, asked, &table, NULL, why) == FL_OK && table != NULL) {
        clusters = read_versions(common, table);
        stayed = with_stayed ? cli_stayed_read(common, table) : NULL;
    }
    if (common->json) {
        cli_print_json(json_pack("{s:O*, s:O*}", "clusters", clusters, "stayed", stayed));
    } else if (clusters != NULL) {
        if (stayed != NULL)
            cli_stayed_print(stayed);
        cli_print_clusters(clusters);
    }
    json_decref(clusters);
    json_decref(stayed);
    free(table);
}

/* Frees `wanted`, which may be NULL. */
static int apply_table(const struct cli_common *common, struct fl_placement_task *task,
                       struct fl_placement *wanted, bool is_quiet)
{
    struct fl_placed_cluster asked = of_command_line;
    int code;

    task->wanted = wanted;
    code = drive(common, task);
    if (wanted != NULL)
        asked.endpoints = wanted->clusters[wanted->coordinator].endpoints;
    /* The coordinator may have the new table when another cluster does not answer. */
    if (!is_quiet && (code == 0 || (code == CLI_EXIT_UNREACHABLE && !common->json)))
        print_result(common, &asked, code == 0);
    free(wanted);
    return code;
}

static int apply_text(const struct cli_common *common, struct fl_placement_task *task,
                      const char *text, bool is_quiet)
{
    struct fl_placement *wanted = NULL;
    char why[256] = "out of memory";
    int r = text != NULL ? fl_placement_parse(fl_str_from(text), &wanted, why) : FL_OK;

    return r < 0 ? report(common, r, why) : apply_table(common, task, wanted, is_quiet);
}

int cli_apply_placement(const struct cli_common *common, const char *text, bool is_quiet)
{
    return apply_text(common, &(struct fl_placement_task){0}, text, is_quiet);
}

/* Tables have no schemes: the settings of each client decide about TLS. */
static bool has_tls(void)
{
    return fl_str_from(getenv("FENCELOCK_CA")).len != 0 ||
           fl_str_from(getenv("FENCELOCK_CERT")).len != 0;
}

static int apply(struct cli_common *common, struct fl_placement_task *task, char **args, int n_args)
{
    const char *path = strcmp(args[0], "-") != 0 ? args[0] : NULL;
    struct fl_warnings warnings = {.path = path != NULL ? path : "standard input"};
    char fault[FL_TEXT_WHY_BYTES] = "out of memory", why[FL_PLACEMENT_WHY_BYTES];
    struct fl_buf content = FL_BUF_INIT;
    struct fl_placement *wanted = NULL;
    int r = fl_file_read(path, FL_PLACEMENT_BYTES_MAX, &content, why);

    (void)n_args;
    if (r == FL_OK) {
        r = cli_placement_file_read(fl_buf_str(&content), has_tls(), &warnings, &wanted, fault);
        snprintf(why, sizeof why, "%s: %s", FL_PATH_SHOWN(warnings.path), fault);
    }
    if (r == FL_OK)
        task->base_checksum = cli_placement_file_checksum(fl_buf_str(&content));
    fl_buf_deinit(&content);
    cli_warn(&warnings);
    if (r == FL_E_INVALID || r == FL_E_TOO_BIG)
        return report(common, FL_E_INVALID, why);
    return r < 0 ? cli_error("%s", why) : apply_table(common, task, wanted, false);
}

static int sync_all(struct cli_common *common, struct fl_placement_task *task, char **args,
                    int n_args)
{
    (void)args, (void)n_args;
    return apply_table(common, task, NULL, false);
}

/* Returns the exit code. */
static int read_endpoints(const struct cli_common *common, const char *text, char **ret_endpoints)
{
    char why[FL_ENDPOINT_WHY_BYTES] = "out of memory";
    bool needs_tls = false;
    int r = fl_endpoints_read(text, FL_PORT_CLIENT, ret_endpoints, &needs_tls, why);

    if (r < 0)
        return report(common, r, why);
    if (strlen(*ret_endpoints) > FL_PLACEMENT_ENDPOINTS_MAX)
        return report(common, FL_E_INVALID,
                      "a cluster has more than 512 bytes of endpoints: list fewer");
    if (needs_tls && !has_tls())
        return report(common, FL_E_INVALID,
                      "these endpoints need TLS: set FENCELOCK_CA to a file, or to \"system\"");
    return 0;
}

static int replace(struct cli_common *common, struct fl_placement_task *task, char **args,
                   int n_args)
{
    struct fl_placed_cluster clusters[FL_PLACEMENT_CLUSTERS_MAX];
    char *endpoints[FL_PLACEMENT_CLUSTERS_MAX] = {0};
    int code = 0;

    if (n_args % 2 != 0)
        return cli_usage_error(
            common, "each CLUSTER needs its ENDPOINTS: write CLUSTER HOST:PORT,HOST:PORT");
    task->replacements = clusters;
    task->n_replacements = (unsigned)n_args / 2;
    for (size_t i = 0; i < task->n_replacements && code == 0; i++) {
        code = read_endpoints(common, args[2 * i + 1], &endpoints[i]);
        clusters[i] = (struct fl_placed_cluster){.name = fl_str_from(args[2 * i]),
                                                 .endpoints = fl_str_from(endpoints[i])};
    }
    if (code == 0)
        code = drive(common, task);
    task->replacements = NULL;
    for (size_t i = 0; i < task->n_replacements; i++)
        free(endpoints[i]);
    if (code == 0)
        print_result(common, &of_command_line, false);
    return code;
}

/* The coordinator's copy, because that of another cluster may be outdated. NULL: no cluster has
 * a table, or an error was reported. */
static struct fl_placement *read_newest(const struct cli_common *common, int *ret_code)
{
    struct fl_placement *table, *newest = NULL;
    char why[256];
    int r = read_copy(common, &of_command_line, &table, NULL, why);

    *ret_code = r < 0 ? report(common, r, why) : 0;
    if (table != NULL &&
        read_copy(common, &table->clusters[table->coordinator], &newest, NULL, why) < 0)
        cli_error("this table may be outdated, because the coordinator does not answer: %s", why);
    if (newest == NULL)
        return table;
    free(table);
    return newest;
}

/* `move PREFIX CLUSTER...` is an `apply` of the table with this line. */
/* `homes` are words such as "eu" and "us*3". Returns the exit code. */
static int check_homes(const struct cli_common *common, const struct fl_placement *table,
                       struct fl_str homes)
{
    char why[FL_PLACEMENT_WHY_BYTES];

    for (size_t at = 0; at < homes.len; at++) {
        struct fl_str name = {homes.data + at, 0};

        if (at != 0 && homes.data[at - 1] != ' ')
            continue;
        while (at + name.len < homes.len && strchr("* ", name.data[name.len]) == NULL)
            name.len++;
        if (name.len != 0 && fl_placement_find_name(table, name) < 0) {
            snprintf(why, sizeof why, "unknown cluster \"%.*s\": see `fencelock placement show`",
                     FL_STR_ARGS(name));
            return report(common, FL_E_INVALID, why);
        }
    }
    return 0;
}

static int move(struct cli_common *common, struct fl_placement_task *task, char **args, int n_args)
{
    struct fl_buf text = FL_BUF_INIT, homes = FL_BUF_INIT;
    struct fl_placement *table;
    int code;

    if (!cli_parse_prefix(common, args[0]))
        return common->exit_code;
    for (int i = 1; i < n_args; i++) {
        for (char *rest = args[i], *home; (home = fl_value_next_item(&rest, false)) != NULL;)
            fl_buf_printf(&homes, "%s ", home);
    }
    table = read_newest(common, &code);
    if (table != NULL)
        code = check_homes(common, table, fl_buf_str(&homes));
    if (table != NULL && code == 0) {
        fl_placement_write_changed(table, fl_str_from(args[0]),
                                   (struct fl_str){(char *)homes.data, homes.len}, &text);
        fl_buf_put_u8(&text, 0);
        task->base_checksum = fl_placement_checksum(table);
        code = apply_text(common, task, (char *)text.data, false);
    } else if (code == 0) {
        code = report(common, FL_E_INVALID,
                      "there is no placement table: create one with `fencelock placement apply`");
    }
    free(table);
    fl_buf_deinit(&text);
    fl_buf_deinit(&homes);
    return code;
}

static void print_table(const struct cli_common *common, const struct fl_placement *table)
{
    struct fl_buf text = FL_BUF_INIT;

    if (table != NULL)
        cli_placement_file_write(table, &text);
    else
        fputs("There is no placement table: this cluster grants all names.\n", stderr);
    if (common->json)
        cli_print_json(
            json_pack("{s:s%}", "table", text.len != 0 ? (char *)text.data : "", text.len));
    else
        fwrite(text.data, 1, text.len, stdout);
    fl_buf_deinit(&text);
}

static int show(struct cli_common *common, struct fl_placement_task *task, char **args, int n_args)
{
    int code;
    struct fl_placement *table = read_newest(common, &code);

    (void)task, (void)args, (void)n_args;
    if (code == 0)
        print_table(common, table);
    free(table);
    return code;
}

static const struct verb {
    const char *name, *arguments;
    int n_min, n_max;
    int (*run)(struct cli_common *common, struct fl_placement_task *task, char **args, int n_args);
} verbs[] = {{"show", "", 0, 0, show},
             {"apply", "FILE", 1, 1, apply},
             {"move", "PREFIX CLUSTER", 2, 1 + FL_PLACEMENT_CLUSTERS_MAX, move},
             {"replace", "CLUSTER ENDPOINTS", 2, 2 * FL_PLACEMENT_CLUSTERS_MAX, replace},
             {"sync", "", 0, 0, sync_all}};

static int placement(struct cli_common *common, int argc, char **argv)
{
    struct fl_placement_task task = {.wait_ms = UINT32_MAX, .old_ttl.ms = UINT32_MAX};
    const struct cli_option options[] = {
        {"wait", cli_time, &task.wait_ms},
        {"protection-may-differ", cli_flag, &task.may_protection_differ},
        {"old-is-stopped", cli_flag, &task.is_old_stopped},
        {"old-ttl", cli_time, &task.old_ttl.ms},
        {"leases-ended", cli_flag, &task.old_ttl.have_leases_ended},
        {"min-token", cli_u64, &task.min_token, 1, UINT64_MAX},
        {0}};
    const struct verb *verb = NULL;
    int n;

    arguments = argv + 1;
    if (!cli_parse(common, argc, argv, options))
        return common->exit_code;
    for (size_t i = 0; i < FL_ARRAY_LEN(verbs) && optind < argc; i++)
        if (strcmp(argv[optind], verbs[i].name) == 0)
            verb = &verbs[i];
    if (verb == NULL)
        return cli_usage_error(
            common, "missing or unknown command: use show, apply, move, replace or sync");
    if (verb->run != replace && (task.is_old_stopped || task.min_token != 0))
        return cli_usage_error(common, "--old-is-stopped and --min-token are only for replace");
    task.old_ttl.is_given = task.old_ttl.ms != UINT32_MAX;
    if ((task.old_ttl.is_given || task.old_ttl.have_leases_ended) && verb->run != replace &&
        verb->run != apply)
        return cli_usage_error(common,
                               "--old-ttl and --leases-ended are only for replace and apply");
    if (verb->run == sync_all && task.wait_ms == 0)
        task.patience_ms = TIMER_PATIENCE_MS;
    if (task.wait_ms == UINT32_MAX) {
        task.wait_ms = verb->run == sync_all ? DEFAULT_WAIT_MS : 0;
        task.wait_after_move_ms = DEFAULT_WAIT_MS;
    }
    n = argc - ++optind;
    n = n < verb->n_min ? verb->n_min : n > verb->n_max ? verb->n_max : n;
    if (!cli_check_arguments(common, argc, argv, n, verb->arguments) || !cli_connect(common, NULL))
        return common->exit_code;
    return verb->run(common, &task, argv + optind, n);
}

const struct cli_command cli_placement = {
    .name = "placement",
    .summary = "show or change which cluster grants which locks",
    .help = "Usage: fencelock placement show\n"
            "       fencelock placement apply FILE\n"
            "       fencelock placement move PREFIX CLUSTER...\n"
            "       fencelock placement replace CLUSTER ENDPOINTS [CLUSTER ENDPOINTS]...\n"
            "       fencelock placement sync\n"
            "\n"
            "Several clusters can form one lock service. The placement table assigns each\n"
            "lock name to one of these clusters.\n"
            "\n"
            "Commands:\n"
            "  show     print the table\n"
            "  apply    replace the table with the one in FILE (\"-\" reads standard input)\n"
            "  move     assign the names that begin with PREFIX to CLUSTER. If you list\n"
            "           several clusters, the names are spread across them\n"
            "  replace  put a restored or empty cluster in the place of a lost one\n"
            "  sync     finish an interrupted change, and move the locks that could not move\n"
            "           earlier because they were in use\n"
            "\n"
            "To change the table, save the output of \"show\", edit it, and pass it to \"apply\".\n"
            "\"apply\" connects to the endpoints in that file, and all clusters must answer.\n"
            "\n"
            "Before you run \"replace\", stop all nodes of the lost cluster. ENDPOINTS are the\n"
            "addresses of the new cluster. Point --endpoints at one of the surviving\n"
            "clusters.\n"
            "\n"
            "Options:\n"
            "  --wait TIME                how long to wait for busy locks to be released, so\n"
            "                             that they can move too (default 2s for \"sync\"\n"
            "                             and after a prefix has moved, otherwise 0). These\n"
            "                             locks may admit no new holders meanwhile\n"
            "  --protection-may-differ    continue even if the cluster that takes over the\n"
            "                             locks has other access rules, allows fast locks\n"
            "                             for other names, or was restored from another\n"
            "                             cluster's backup\n"
            "  --old-is-stopped           with \"replace\": confirm that the old nodes which do\n"
            "                             not answer are permanently stopped\n"
            "  --old-ttl TIME             with \"replace\": how long to wait for the old\n"
            "                             cluster's locks to expire (default 10s). If a\n"
            "                             longer TTL is on record, the wait is that long. Use\n"
            "                             0 only if all old locks have expired\n"
            "  --leases-ended             with \"replace\": confirm that no client still relies\n"
            "                             on a lease from the old cluster. Without it, the\n"
            "                             command waits for that cluster's lease_max, or\n"
            "                             fails if that is unknown or exceeds an hour\n"
            "  --min-token N              with \"replace\": confirm that the old cluster issued\n"
            "                             no fencing token above N\n" CLI_COMMON_HELP "\n"
            "Examples:\n"
            "  fencelock placement show > table\n"
            "  fencelock placement apply table\n"
            "  fencelock placement move us/ us\n",
    .run = placement,
};
