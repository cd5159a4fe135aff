/* `fencelock placement`: the table that says which cluster grants which names (docs/placement.md).
 * placement/driver.h decides each step. */
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/endpoint.h"
#include "base/error.h"
#include "base/file.h"
#include "base/str.h"
#include "base/value.h"
#include "cli/cli.h"
#include "cli/placement_file.h"
#include "placement/driver.h"

static char *text_new(struct fl_str text)
{
    char *copy = fl_xcalloc(1, text.len + 1);

    if (text.len != 0)
        memcpy(copy, text.data, text.len);
    return copy;
}

/* ---- Requests of the driver ---- */

struct driving {
    const struct cli_common *common;
    struct link { /* one for each cluster */
        struct link *next;
        char *endpoints; /* owned */
        struct fl_client *client;
    } *links;
};

static void close_links(struct driving *driving)
{
    while (driving->links != NULL) {
        struct link *link = driving->links;

        driving->links = link->next;
        fl_client_free(link->client);
        free(link->endpoints);
        free(link);
    }
}

/* NULL: see the error. Empty endpoints are those of the command line. */
static struct fl_client *client_at(struct driving *driving, struct fl_str endpoints,
                                   struct fl_error_info *error)
{
    struct fl_client_options options = {.timeout_ms = driving->common->timeout_ms};
    struct link *link = driving->links;

    if (endpoints.len == 0)
        return driving->common->client;
    while (link != NULL && !fl_str_equal(fl_str_from(link->endpoints), endpoints))
        link = link->next;
    if (link == NULL) {
        link = fl_xcalloc(1, sizeof *link);
        link->next = driving->links;
        link->endpoints = text_new(endpoints);
        driving->links = link;
    }
    if (link->client == NULL && fl_client_new(link->endpoints, &options, &link->client, error) < 0)
        return NULL;
    return link->client;
}

/* Returns the code for the driver. */
static int fail(const struct fl_error_info *error, char *why)
{
    snprintf(why, 256, "%.255s", error->message);
    return strcmp(error->reason, "OLD_PLACEMENT") == 0 ? FL_E_STALE : error->code;
}

static int get(void *ctx, struct fl_str endpoints, struct fl_placement_copy *ret_copy, char *why)
{
    struct fl_placement_info *info;
    struct fl_error_info error;
    struct fl_client *client = client_at(ctx, endpoints, &error);

    if (client == NULL || fl_placement_get(client, &info, &error) < 0)
        return fail(&error, why);
    fl_buf_put(&ret_copy->table, info->table, strlen(info->table));
    ret_copy->instance = strtoull(info->cluster_id, NULL, 16);
    ret_copy->token = info->token;
    ret_copy->version_min = info->version_min;
    fl_placement_info_free(info);
    return FL_OK;
}

static int set(void *ctx, struct fl_str endpoints, struct fl_str table, char *why)
{
    struct fl_error_info error = {0};
    struct fl_client *client = client_at(ctx, endpoints, &error);
    char *text = text_new(table);

    if (client != NULL)
        (void)fl_placement_set(client, text, &error);
    free(text);
    return error.code < 0 ? fail(&error, why) : FL_OK;
}

static int seal(void *ctx, struct fl_str endpoints, uint64_t version, char *why)
{
    struct fl_error_info error;
    struct fl_client *client = client_at(ctx, endpoints, &error);

    return client == NULL || fl_placement_seal(client, version, &error) < 0 ? fail(&error, why)
                                                                            : FL_OK;
}

static void put_names(struct fl_buf *buf, char *const *names, size_t n)
{
    for (size_t i = 0; i < n; i++)
        fl_buf_put_str(buf, fl_str_from(names[i]));
}

static int list(void *ctx, struct fl_str endpoints, uint64_t version, const struct fl_str *prefixes,
                size_t n_prefixes, struct fl_buf *ret_used, struct fl_buf *ret_idle,
                uint64_t *ret_token, char *why)
{
    char **texts = fl_xcalloc(n_prefixes + 1, sizeof *texts), *page = fl_xstrdup("");
    struct fl_error_info error = {0};
    struct fl_client *client = client_at(ctx, endpoints, &error);
    struct fl_placed_names *names;
    bool is_stale = false;

    for (size_t i = 0; i < n_prefixes; i++)
        texts[i] = text_new(prefixes[i]);
    while (client != NULL && page != NULL && !is_stale &&
           fl_list_placed_names(client, (const char *const *)texts, n_prefixes, page, &names,
                                &error) == FL_OK) {
        free(page);
        page = names->next_page[0] != '\0' ? fl_xstrdup(names->next_page) : NULL;
        put_names(ret_used, names->used, names->n_used);
        put_names(ret_idle, names->idle, names->n_idle);
        *ret_token = names->token;
        is_stale = names->version != version;
        fl_placed_names_free(names);
    }
    for (size_t i = 0; i < n_prefixes; i++)
        free(texts[i]);
    free(texts);
    free(page);
    if (is_stale)
        return FL_E_STALE;
    return error.code < 0 ? fail(&error, why) : FL_OK;
}

static void say(void *ctx, const char *text)
{
    const struct driving *driving = ctx;

    fprintf(driving->common->json ? stderr : stdout, "%s\n", text);
}

static int report(const struct cli_common *common, int code, const char *message)
{
    struct fl_error_info error = {.code = code};

    if (code == FL_E_STALE || code == FL_E_CONFLICT) /* their advice is about locks */
        error.code = FL_E_INVALID;
    snprintf(error.message, sizeof error.message, "%.*s", (int)sizeof error.message - 1, message);
    return cli_request_error(common, &error);
}

/* What the driver shall do. Without a table and a cluster, it only completes earlier changes. */
struct task {
    const struct fl_placement *wanted;
    const char *lost, *endpoints; /* `replace` */
};

/* Returns the exit code. */
static int drive(const struct cli_common *common, const struct task *task)
{
    static const struct fl_placement_ops ops = {get, set, seal, list, say};
    struct driving driving = {.common = common};
    char why[FL_PLACEMENT_WHY_BYTES] = "";
    uint64_t random = 0;
    int r;

    if (getrandom(&random, sizeof random, 0) != (ssize_t)sizeof random)
        return cli_error("cannot create an ID: %s", strerror(errno));
    r = task->lost != NULL
            ? fl_placement_replace(&ops, &driving, FL_STR(""), fl_str_from(task->lost),
                                   fl_str_from(task->endpoints), random, why)
            : fl_placement_drive(&ops, &driving, FL_STR(""), task->wanted, random, why);
    close_links(&driving);
    return r < 0 ? report(common, r, why) : 0;
}

/* ---- Reading the table ---- */

/* A cluster's copy; NULL: it has none. `ret_instance`: the cluster's ID, or NULL. */
static int read_copy(struct driving *driving, struct fl_str endpoints,
                     struct fl_placement **ret_table, uint64_t *ret_instance, char *why)
{
    struct fl_placement_copy copy = {.table = FL_BUF_INIT};
    int r = get(driving, endpoints, &copy, why);

    *ret_table = NULL;
    if (ret_instance != NULL)
        *ret_instance = copy.instance;
    if (r == FL_OK && copy.table.len != 0)
        r = fl_placement_parse((struct fl_str){(char *)copy.table.data, copy.table.len}, ret_table,
                               why);
    fl_buf_deinit(&copy.table);
    return r;
}

struct member {
    struct driving driving;
    const struct fl_placed_cluster *cluster;
    pthread_t thread;
    bool has_thread;
    uint64_t version; /* of its copy; 0: none */
    char error[256];
};

static void *read_version(void *arg)
{
    struct member *member = arg;
    uint64_t instance = member->cluster->instance, found = 0;
    struct fl_placement *table;

    if (read_copy(&member->driving, member->cluster->endpoints, &table, &found, member->error) ==
            FL_OK &&
        instance != 0 && found != instance)
        snprintf(member->error, sizeof member->error,
                 "another cluster than before: run `fencelock placement replace`");
    member->version = table != NULL ? table->version : 0;
    free(table);
    close_links(&member->driving);
    return NULL;
}

/* Reads from all clusters at once, because one that does not answer takes the whole timeout. */
static json_t *read_versions(const struct cli_common *common, const struct fl_placement *table)
{
    struct member members[FL_PLACEMENT_CLUSTERS_MAX] = {0};
    json_t *array = json_array();

    for (unsigned i = 0; i < table->n_clusters; i++) {
        members[i].driving.common = common;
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
        json_array_append_new(array,
                              json_pack("{s:s%, s:I, s:s}", "name", name.data, name.len, "version",
                                        (json_int_t)members[i].version, "error", members[i].error));
    }
    return array;
}

json_t *cli_placement_clusters(const struct cli_common *common)
{
    struct driving driving = {.common = common};
    char why[256];
    struct fl_placement *table;
    json_t *clusters = NULL;

    if (read_copy(&driving, FL_STR(""), &table, NULL, why) == FL_OK && table != NULL)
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
    }
    putchar('\n');
}

/* ---- Commands ---- */

static void print_result(const struct cli_common *common, json_t *clusters)
{
    if (common->json)
        cli_print_json(json_pack("{s:O*}", "clusters", clusters));
    else if (clusters != NULL)
        cli_print_clusters(clusters);
    json_decref(clusters);
}

/* Frees `wanted`, which may be NULL. */
static int apply_table(const struct cli_common *common, struct fl_placement *wanted, bool is_quiet)
{
    int code = drive(common, &(struct task){.wanted = wanted});

    /* The coordinator may have the new table when another cluster does not answer. */
    if (!is_quiet && (code == 0 || (code == CLI_EXIT_UNREACHABLE && !common->json)))
        print_result(common, wanted != NULL ? read_versions(common, wanted)
                                            : cli_placement_clusters(common));
    free(wanted);
    return code;
}

int cli_apply_placement(const struct cli_common *common, const char *text, bool is_quiet)
{
    struct fl_placement *wanted = NULL;
    char why[256] = "out of memory";
    int r = text != NULL ? fl_placement_parse(fl_str_from(text), &wanted, why) : FL_OK;

    return r < 0 ? report(common, r, why) : apply_table(common, wanted, is_quiet);
}

/* Tables have no schemes: the settings of each client decide about TLS. */
static bool has_tls(void)
{
    return fl_str_from(getenv("FENCELOCK_CA")).len != 0 ||
           fl_str_from(getenv("FENCELOCK_CERT")).len != 0;
}

static int apply(struct cli_common *common, char **args, int n_args)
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
    fl_buf_deinit(&content);
    cli_warn(&warnings);
    if (r == FL_E_INVALID || r == FL_E_TOO_BIG)
        return report(common, FL_E_INVALID, why);
    return r < 0 ? cli_error("%s", why) : apply_table(common, wanted, false);
}

static int sync_all(struct cli_common *common, char **args, int n_args)
{
    (void)args, (void)n_args;
    return cli_apply_placement(common, NULL, false);
}

static int replace(struct cli_common *common, char **args, int n_args)
{
    char why[FL_ENDPOINT_WHY_BYTES] = "out of memory", *endpoints;
    bool needs_tls = false;
    int code, r = fl_endpoints_read(args[1], FL_PORT_CLIENT, &endpoints, &needs_tls, why);

    (void)n_args;
    if (r < 0)
        return report(common, r, why);
    code = needs_tls && !has_tls()
               ? report(common, FL_E_INVALID,
                        "these endpoints need TLS: set FENCELOCK_CA to a file, or to system")
               : drive(common, &(struct task){.lost = args[0], .endpoints = endpoints});
    free(endpoints);
    if (code == 0)
        print_result(common, cli_placement_clusters(common));
    return code;
}

/* The coordinator's copy, because that of another cluster may be outdated. NULL: no cluster has
 * a table, or an error was reported. */
static struct fl_placement *read_newest(const struct cli_common *common, int *ret_code)
{
    struct driving driving = {.common = common};
    struct fl_placement *table, *newest = NULL;
    char why[256];
    int r = read_copy(&driving, FL_STR(""), &table, NULL, why);

    *ret_code = r < 0 ? report(common, r, why) : 0;
    if (table != NULL &&
        read_copy(&driving, table->clusters[table->coordinator].endpoints, &newest, NULL, why) < 0)
        cli_error("this table may be outdated, because the coordinator does not answer: %s", why);
    close_links(&driving);
    if (newest == NULL)
        return table;
    free(table);
    return newest;
}

/* `move PREFIX CLUSTER...` is an `apply` of the table with this line. */
static int move(struct cli_common *common, char **args, int n_args)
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
    if (table != NULL) {
        fl_placement_write_changed(table, fl_str_from(args[0]),
                                   (struct fl_str){(char *)homes.data, homes.len}, &text);
        fl_buf_put_u8(&text, 0);
        code = cli_apply_placement(common, (char *)text.data, false);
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

static int show(struct cli_common *common, char **args, int n_args)
{
    int code;
    struct fl_placement *table = read_newest(common, &code);

    (void)args, (void)n_args;
    if (code == 0)
        print_table(common, table);
    free(table);
    return code;
}

static const struct verb {
    const char *name, *arguments;
    int n_min, n_max;
    int (*run)(struct cli_common *common, char **args, int n_args);
} verbs[] = {{"show", "", 0, 0, show},
             {"apply", "FILE", 1, 1, apply},
             {"move", "PREFIX CLUSTER", 2, 1 + FL_PLACEMENT_CLUSTERS_MAX, move},
             {"replace", "CLUSTER ENDPOINTS", 2, 2, replace},
             {"sync", "", 0, 0, sync_all}};

static int placement(struct cli_common *common, int argc, char **argv)
{
    const struct cli_option none[] = {{0}};
    const struct verb *verb = NULL;
    int n;

    if (!cli_parse(common, argc, argv, none))
        return common->exit_code;
    for (size_t i = 0; i < FL_ARRAY_LEN(verbs) && optind < argc; i++)
        if (strcmp(argv[optind], verbs[i].name) == 0)
            verb = &verbs[i];
    if (verb == NULL)
        return cli_usage_error(
            common, "missing or unknown command: use show, apply, move, replace or sync");
    n = argc - ++optind;
    n = n < verb->n_min ? verb->n_min : n > verb->n_max ? verb->n_max : n;
    if (!cli_check_arguments(common, argc, argv, n, verb->arguments) || !cli_connect(common, NULL))
        return common->exit_code;
    return verb->run(common, argv + optind, n);
}

const struct cli_command cli_placement = {
    .name = "placement",
    .summary = "show or change which cluster grants which names",
    .help = "Usage: fencelock placement show\n"
            "       fencelock placement apply FILE\n"
            "       fencelock placement move PREFIX CLUSTER...\n"
            "       fencelock placement replace CLUSTER ENDPOINTS\n"
            "       fencelock placement sync\n"
            "\n"
            "Several clusters can form one lock service. The placement table says which of\n"
            "them grants which names.\n"
            "\n"
            "Commands:\n"
            "  show     print the table\n"
            "  apply    change the table to that in FILE (-: standard input)\n"
            "  move     let another cluster grant the names with a prefix; several clusters\n"
            "           share them\n"
            "  replace  after the data of a cluster was lost: enter the cluster that takes its\n"
            "           place, restored from a backup or empty. Give the endpoints of another\n"
            "           cluster in --endpoints\n"
            "  sync     complete an interrupted change, and move names that were in use\n"
            "\n"
            "To change the table, edit the output of show and apply it. All clusters must\n"
            "answer. apply connects to the endpoints in the file.\n"
            "\n"
            "Options:\n" CLI_COMMON_HELP "\n"
            "Examples:\n"
            "  fencelock placement show > table\n"
            "  fencelock placement apply table\n"
            "  fencelock placement move us/ us\n",
    .run = placement,
};
