/* `fencelock access`: shows, replaces or imports the access document as a whole. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "access/rules_file.h"
#include "base/file.h"
#include "cli/teams/change.h"

#define ANY_SERIAL UINT64_MAX

struct access_command {
    struct cli_common *common;
    struct cli_peer_port port;
    const char *path;
    uint64_t replaces; /* 0: the serial before the file's */
    bool is_dry_run;
};

static int show(const struct access_command *o)
{
    struct fl_access_info *info;
    int code = cli_read_access(o->common, &info);

    if (code == 0 && info->document[0] == '\0')
        code = cli_error_without_document();
    else if (code == 0 && info->serial == 0)
        cli_error("the cluster has no access document yet, but only these rules from a file. For a "
                  "document, add the lines of the credentials file and the limits of clients, and "
                  "run \"fencelock access apply\"");
    if (code == 0 && o->common->json)
        cli_print_json(json_pack("{s:I, s:s}", "serial", (json_int_t)info->serial, "document",
                                 info->document));
    else if (code == 0)
        fputs(info->document, stdout);
    fl_access_info_free(info);
    return code;
}

/* ---- apply ---- */

static int read_file(const struct access_command *o, struct fl_document *ret_document)
{
    bool is_input = strcmp(o->path, "-") == 0;
    struct fl_warnings warnings = {.path = is_input ? "standard input" : o->path};
    char why[FL_FILE_WHY_BYTES + FL_TEXT_WHY_BYTES];
    struct fl_buf text = FL_BUF_INIT;
    int r = fl_file_read(is_input ? NULL : o->path, FL_ACCESS_BYTES_MAX, &text, why);

    if (r < 0)
        cli_error("%s", why);
    else if ((r = fl_document_parse(fl_buf_str(&text), &warnings, ret_document, why)) < 0)
        cli_error("%s: %s", warnings.path, why);
    cli_warn(&warnings);
    fl_buf_deinit(&text);
    return r < 0 ? CLI_EXIT_USAGE : 0;
}

/* A higher serial alone would undo the changes that the file has missed. */
static int refuse_outdated(const struct access_command *o, const char *text,
                           const struct fl_error_info *error)
{
    struct fl_access_info *now;
    char advice[512];
    int code = cli_read_access(o->common, &now);

    if (code != 0)
        return code;
    cli_print_changes(stderr, now->document, text);
    snprintf(advice, sizeof advice,
             "The cluster has serial %" PRIu64 ", and your file does not follow it. It would make "
             "the changes above, which may undo another edit. Merge them: start from \"fencelock "
             "access show\", repeat your edit, and give the result serial %" PRIu64 ".",
             now->serial, now->serial + 1);
    code = cli_request_error_with_advice(o->common, error, advice);
    fl_access_info_free(now);
    return code;
}

/* Rules from a file have a serial too. 0: the cluster has no rules. */
static uint64_t serial_of(const struct fl_access_info *info)
{
    const char *number = strchr(info->document, ' ');

    return number != NULL ? strtoull(number, NULL, 10) : 0;
}

static int send_file(const struct access_command *o, const struct fl_document *file,
                     const struct fl_access_info *before)
{
    bool follows_any = o->replaces == ANY_SERIAL || (o->replaces == 0 && before->serial == 0);
    struct fl_access_request request = {.replaces = follows_any ? serial_of(before) : o->replaces,
                                        .dry_run = o->is_dry_run};
    struct cli_change change = {.before = before, .is_dry_run = o->is_dry_run};
    struct fl_buf text = FL_BUF_INIT;
    struct fl_access_info *result;
    struct fl_error_info error;
    int code;

    change.serial = file->serial > request.replaces ? file->serial : request.replaces + 1;
    fl_document_put(&text, change.serial, file->rules, file->access);
    fl_buf_put_u8(&text, 0);
    change.after = request.document = (const char *)text.data;
    if (fl_set_access(o->common->client, &request, &result, &error) == 0)
        code = cli_report_change(o->common, &o->port, &change);
    else if (cli_is_outdated(&error))
        code = refuse_outdated(o, change.after, &error);
    else
        code = cli_request_error(o->common, &error);
    fl_access_info_free(result);
    fl_buf_deinit(&text);
    return code;
}

static int apply(const struct access_command *o)
{
    struct fl_access_info *before = NULL;
    struct fl_document file = {0};
    int code = read_file(o, &file);

    if (code == 0)
        code = cli_read_access(o->common, &before);
    if (code == 0 && file.serial == 0 && o->replaces == 0 && before->serial != 0)
        code =
            cli_usage_error(o->common,
                            "the document has no serial. The cluster has %" PRIu64 ": if the file "
                            "has all its changes, add the line \"serial %" PRIu64 "\"",
                            before->serial, before->serial + 1);
    if (code == 0)
        code = send_file(o, &file, before);
    fl_access_info_free(before);
    fl_document_deinit(&file);
    return code;
}

/* ---- import ---- */

static int import(const struct access_command *o)
{
    struct fl_access_request request = {.start = "import", .dry_run = true};
    struct fl_access_info *planned, *result = NULL;
    struct fl_error_info error;
    int code, r = fl_set_access(o->common->client, &request, &planned, &error);

    request.dry_run = false;
    if (r == 0 && !o->is_dry_run)
        r = fl_set_access(o->common->client, &request, &result, &error);
    if (r < 0) {
        fl_access_info_free(planned);
        return cli_request_error(o->common, &error);
    }
    code = cli_report_change(o->common, &o->port,
                             &(struct cli_change){.after = planned->document,
                                                  .serial = planned->serial,
                                                  .is_dry_run = o->is_dry_run});
    fl_output_flush();
    if (strstr(planned->document, "\nanonymous all *\n") != NULL)
        cli_error(
            "warning: this document gives every client full access. Add an administrator with "
            "\"fencelock team add NAME --admin\" and your teams, and then remove the rules "
            "for * and anonymous with \"fencelock access apply\". Until then, keep "
            "trusted_network set. If you remove it and set rules = cluster, ports beyond loopback "
            "refuse clients that have no secret or certificate");
    fputs(o->is_dry_run
              ? "The import begins format level 7, which ends the roll-back to 0.12.0.\n"
              : "The cluster now has format level 7, so it cannot be rolled back to 0.12.0.\n"
                "Take a new backup. Then set \"rules = cluster\" on each node and gateway, remove\n"
                "the settings that \"fencelock status\" names, and reload.\n",
          stderr);
    fl_access_info_free(planned);
    fl_access_info_free(result);
    return code;
}

/* ---- The command ---- */

static void take_replaces(struct cli_common *common, const struct cli_option *option, char *text)
{
    if (strcmp(text, "any") == 0)
        *(uint64_t *)option->value = ANY_SERIAL;
    else
        cli_u64(common, option, text);
}

static int run_verb(struct access_command *o, int argc, char **argv)
{
    const char *name = optind < argc ? argv[optind++] : "";
    int (*verb)(const struct access_command *o) = strcmp(name, "show") == 0     ? show
                                                  : strcmp(name, "apply") == 0  ? apply
                                                  : strcmp(name, "import") == 0 ? import
                                                                                : NULL;
    int code;

    if (verb == NULL)
        return cli_usage_error(o->common, "missing or unknown command: use show, apply or import");
    if (!cli_check_arguments(o->common, argc, argv, verb == apply, "FILE"))
        return o->common->exit_code;
    if (o->replaces != 0 && verb != apply)
        return cli_usage_error(o->common, "--replaces is only for apply");
    o->path = argv[optind];
    code = cli_link_open(o->common, &o->port);
    return code != 0 ? code : verb(o);
}

static int run_access(struct cli_common *common, int argc, char **argv)
{
    struct access_command o = {.common = common};
    const struct cli_option options[] = {
        {"dry-run", cli_flag, &o.is_dry_run},
        {"replaces", take_replaces, &o.replaces, 1, FL_RULES_SERIAL_MAX - 1},
        CLI_PEER_PORT_OPTIONS(&o.port),
        {0}};
    int code =
        cli_parse(common, argc, argv, options) ? run_verb(&o, argc, argv) : common->exit_code;

    cli_link_close(common, &o.port);
    return code;
}

const struct cli_command cli_access = {
    .name = "access",
    .summary = "show or replace all rights, secrets and limits",
    .help =
        "Usage: fencelock access show [OPTIONS]\n"
        "       fencelock access apply FILE [OPTIONS]\n"
        "       fencelock access import [OPTIONS]\n"
        "\n"
        "The access document has the rights of all identities, the hashes of their\n"
        "secrets, and their limits. A change takes effect on all nodes and gateways. To\n"
        "change one team, use \"fencelock team\".\n"
        "\n"
        "  show      prints the document\n"
        "  apply     replaces it with FILE, or with standard input if FILE is \"-\", and\n"
        "            prints the difference. FILE must have the next serial, unless it is\n"
        "            the cluster's first document\n"
        "  import    creates the first document of an open cluster, which still allows\n"
        "            everybody everything. On nodes that run 0.13.0, it also takes over\n"
        "            the rules, credentials and limits of their settings\n"
        "\n"
        "Changes need the rule \"all *\", and must leave it to their author.\n"
        "\n"
        "Options:\n"
        "  --dry-run                  check and print the change, but do not make it\n"
        "  --replaces SERIAL          apply: replace the document with this serial,\n"
        "                             whatever serial FILE has. \"any\" overwrites the\n"
        "                             changes of others\n" CLI_PEER_PORT_HELP CLI_COMMON_HELP "\n"
        "Examples:\n"
        "  fencelock access show > access    # then edit it, and raise its serial\n"
        "  fencelock access apply access --dry-run\n",
    .run = run_access,
};
