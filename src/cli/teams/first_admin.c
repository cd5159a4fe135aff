#include "cli/teams/first_admin.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/value.h"
#include "cli/daemon.h"
#include "cli/private_file.h"
#include "cli/teams/change.h"

/* A new leader needs a moment to learn that all nodes support the document. */
#define LEVEL_WAIT_MS 20000
#define RETRY_MS      100

#define WITH_VALUE "--admin --days"
#define FLAGS      "--no-secret"

struct first_admin {
    struct cli_common *common;
    struct cli_peer_port port;
    const char *name;
    uint64_t days;
    bool has_no_secret;
};

static bool is_own_option(const char *word)
{
    return fl_value_is((struct fl_str){word, strcspn(word, "=")}, WITH_VALUE " " FLAGS);
}

bool cli_wants_first_admin(int argc, char **argv)
{
    for (int i = 1; i < argc; i++)
        if (is_own_option(argv[i]))
            return true;
    return false;
}

/* All other arguments are for fencelockd. */
static bool read_arguments(struct first_admin *o, int argc, char **argv)
{
    const struct cli_option options[] = {{"admin", cli_text, &o->name},
                                         {"days", cli_u64, &o->days, 1, 36500},
                                         {"no-secret", cli_flag, &o->has_no_secret},
                                         {0}};
    int n_own = 1;

    cli_peer_port_add(&o->port, "--init=no"); /* there may be no other argument */
    for (int i = 1; i < argc; i++) {
        bool has_value = fl_value_is(fl_str_from(argv[i]), WITH_VALUE) && i + 1 < argc;

        if (is_own_option(argv[i]))
            argv[n_own++] = argv[i];
        else
            cli_peer_port_add(&o->port, argv[i]);
        if (has_value)
            argv[n_own++] = argv[++i];
    }
    o->common->uses_peer_port = true;
    if (!cli_parse(o->common, n_own, argv, options))
        return false;
    if (o->name == NULL)
        cli_usage_error(o->common, "--days and --no-secret need --admin NAME");
    else if (o->name[0] == '-')
        cli_usage_error(o->common, "--admin requires a name, but the option %s follows", o->name);
    else if (strcmp(o->name, "anonymous") == 0 || strpbrk(o->name, "*,") != NULL)
        cli_usage_error(o->common, "--admin needs one identity, and not a pattern or a list");
    return o->common->exit_code == -1 && cli_check_identity(o->common, o->name);
}

static int create_cluster(const struct first_admin *o)
{
    struct fl_buf output = FL_BUF_INIT;
    int code =
        cli_daemon_run((const char *const[]){"--init", NULL}, o->port.arguments + 1, &output);

    if (output.len != 0)
        fputs((const char *)output.data, stderr);
    fl_buf_deinit(&output);
    return code;
}

static int send_document(const struct first_admin *o, const char *text, struct fl_error_info *error)
{
    const struct fl_access_request request = {.document = text, .start = "new"};
    uint64_t until_ms = fl_boot_ms() + LEVEL_WAIT_MS;

    for (;; usleep(RETRY_MS * 1000)) {
        struct fl_access_info *result;
        int r = fl_set_access(o->common->client, &request, &result, error);

        fl_access_info_free(result);
        if (r == 0 || strcmp(error->field, "level") != 0 || fl_boot_ms() >= until_ms)
            return r;
    }
}

/* Decides by the document that the cluster has now, because an answer may have been lost. */
static int report(const struct first_admin *o, const struct cli_secret *secret,
                  const struct fl_error_info *refusal)
{
    struct fl_access_info *info;
    struct fl_error_info error;
    int code = 0;

    if (fl_get_access(o->common->client, &info, &error) < 0)
        return cli_error_keeping_secret(o->common, refusal != NULL ? refusal : &error, secret);
    if (info->serial == 0 && refusal != NULL)
        code =
            cli_error_keeping_secret(o->common, refusal, cli_is_refused(refusal) ? NULL : secret);
    else if (refusal == NULL || (secret != NULL && cli_has_secret(info->document, secret)))
        code = cli_report_change(o->common, &o->port,
                                 &(struct cli_change){.after = info->document,
                                                      .serial = info->serial,
                                                      .secret = secret});
    else if (secret == NULL)
        fputs("the cluster has an access document already, which was not changed\n", stderr);
    else
        code =
            cli_error("the cluster has an access document already, so no secret was created. For "
                      "a new one, run \"fencelock team rotate NAME --config FILE\" on a node");
    fl_access_info_free(info);
    return code;
}

static int create_document(const struct first_admin *o)
{
    struct fl_buf text = FL_BUF_INIT;
    struct fl_error_info error;
    struct cli_secret secret;
    int r;

    cli_secret_init(&secret, o->name, o->days);
    fl_document_put_rule(&text,
                         &(struct fl_access_rule){secret.item.who, FL_STR(""), FL_RIGHTS_ALL});
    if (!o->has_no_secret)
        fl_document_put_item(&text, &secret.item);
    fl_buf_put_u8(&text, 0);
    r = send_document(o, (const char *)text.data, &error);
    fl_buf_deinit(&text);
    return report(o, o->has_no_secret ? NULL : &secret, r < 0 ? &error : NULL);
}

int cli_init_with_admin(struct cli_common *common, int argc, char **argv)
{
    struct first_admin o = {.common = common};
    int code = read_arguments(&o, argc, argv) ? 0 : common->exit_code;

    if (code == 0 && !o.has_no_secret)
        code = cli_make_output_private();
    if (code == 0)
        code = create_cluster(&o);
    if (code == 0)
        code = cli_link_open(common, &o.port);
    if (code == 0)
        code = create_document(&o);
    cli_link_close(common, &o.port);
    return code;
}
