#include "cli/teams/change.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* In each round, one of the writers wins. So this many can change the document at once. */
#define ATTEMPTS_MAX 200

int cli_error_without_document(void)
{
    return cli_error(
        "this cluster has no access document yet. For a new cluster, run \"fencelock "
        "init --admin NAME\". For one that is in use, run \"fencelock access import\". "
        "It takes over the rules of nodes that run 0.13.0, and leaves an open cluster "
        "open. If it has rules from a file and no longer runs 0.13.0, run \"fencelock access "
        "apply\" (docs/operations/teams.md)");
}

int cli_read_access(const struct cli_common *common, struct fl_access_info **ret_info)
{
    struct fl_error_info error;

    return fl_get_access(common->client, ret_info, &error) < 0 ? cli_request_error(common, &error)
                                                               : 0;
}

bool cli_is_outdated(const struct fl_error_info *error)
{
    return strcmp(error->reason, "OLD_ACCESS") == 0;
}

bool cli_is_refused(const struct fl_error_info *error)
{
    /* A repetition is also outdated if the first request has succeeded. */
    return !cli_is_outdated(error) && (error->code == FL_E_INVALID || error->code == FL_E_DENIED);
}

bool cli_has_secret(const char *document, const struct cli_secret *secret)
{
    struct fl_buf line = FL_BUF_INIT;
    bool has_line;

    fl_document_put_item(&line, &secret->item);
    has_line = fl_str_contains(fl_str_from(document), fl_buf_str(&line));
    fl_buf_deinit(&line);
    return has_line;
}

/* ---- Reports ---- */

static void print_line(void *to, bool is_added, struct fl_str line)
{
    fprintf(to, "%c %.*s\n", is_added ? '+' : '-', FL_STR_ARGS(line));
}

void cli_print_changes(FILE *to, const char *before, const char *after)
{
    fl_document_each_change(fl_str_from(before), fl_str_from(after), print_line, to);
}

static void add_line(void *document, bool is_added, struct fl_str line)
{
    json_array_append_new(json_object_get(document, is_added ? "added" : "removed"),
                          json_stringn(line.data, line.len));
}

static const struct cli_secret *secret_to_print(const struct cli_change *change)
{
    return change->secret != NULL && !change->secret->is_stored ? change->secret : NULL;
}

static void print_json(const struct cli_change *change, const char *before)
{
    json_t *document =
        json_pack("{s:I, s:b, s:[], s:[], s:s*, s:s*}", "serial", (json_int_t)change->serial,
                  "dry_run", change->is_dry_run, "added", "removed", "credential",
                  secret_to_print(change) != NULL ? change->secret->text : NULL, "secret_id",
                  change->secret != NULL ? change->secret->id : NULL);

    fl_document_each_change(fl_str_from(before), fl_str_from(change->after), add_line, document);
    cli_print_json(document);
}

static void name_other_clusters(const struct cli_common *common, const struct cli_peer_port *port,
                                const struct fl_access_info *info)
{
    const char *own = port->arguments == NULL ? common->endpoints : NULL;

    for (size_t i = 0; info != NULL && i < info->n_others; i++)
        fprintf(stderr,
                "The cluster %s has a document of its own. To give it this one, run:\n"
                "  fencelock access show%s%s%s | fencelock access apply - --replaces any "
                "--endpoints '%s'\n",
                info->others[i].name, own != NULL ? " --endpoints '" : "", own != NULL ? own : "",
                own != NULL ? "'" : "", info->others[i].endpoints);
}

int cli_report_change(const struct cli_common *common, const struct cli_peer_port *port,
                      const struct cli_change *change)
{
    const char *before = change->before != NULL ? change->before->document : "";
    const struct cli_secret *secret = secret_to_print(change);
    FILE *to = secret != NULL ? stderr : stdout;
    int error;

    if (common->json) {
        print_json(change, before);
    } else {
        cli_print_changes(to, before, change->after);
        fprintf(to,
                change->is_dry_run ? "serial %" PRIu64 " would be accepted; nothing was changed\n"
                                   : "serial %" PRIu64 " is in force\n",
                change->serial);
        if (secret != NULL)
            puts(secret->text);
    }
    error = secret != NULL ? cli_secret_sync() : 0;
    if (!change->is_dry_run)
        name_other_clusters(common, port, change->before);
    if (error != 0)
        return cli_error("the change is in force, but the secret %s cannot be written to standard "
                         "output: %s. Create another with \"fencelock team rotate\"",
                         secret->id, strerror(error));
    return 0;
}

int cli_error_keeping_secret(const struct cli_common *common, const struct fl_error_info *error,
                             const struct cli_secret *secret)
{
    const char *text;
    int code;

    if (secret == NULL)
        return cli_request_error(common, error);
    text = secret->is_stored ? NULL : secret->text;
    code = cli_request_error_with_fields(
        common, error, json_pack("{s:s*, s:s}", "credential", text, "secret_id", secret->id));
    cli_error("the change may have taken effect, so keep its secret. It is valid if \"fencelock "
              "team ls\" shows the ID %s. Otherwise delete the secret, or empty its file, and "
              "repeat this command",
              secret->id);
    if (text != NULL && !common->json)
        puts(text);
    (void)cli_secret_sync();
    return code;
}

/* ---- Edits ---- */

/* Replaces `text` with the canonical text and a zero byte. An edit that changes nothing keeps the
 * serial, so that the cluster logs nothing. */
static int make_canonical(struct fl_buf *text, const struct fl_access_info *before)
{
    struct fl_document edited;
    char why[FL_TEXT_WHY_BYTES];

    if (fl_document_parse(fl_buf_str(text), NULL, &edited, why) < 0)
        return cli_error("the changed access document %s", why);
    fl_buf_clear(text);
    fl_document_put(text, before->serial, edited.rules, edited.access);
    if (!fl_str_equal(fl_buf_str(text), fl_str_from(before->document))) {
        fl_buf_clear(text);
        fl_document_put(text, before->serial + 1, edited.rules, edited.access);
    }
    fl_buf_put_u8(text, 0);
    fl_document_deinit(&edited);
    return 0;
}

static int write_edit(const struct fl_access_info *before, bool is_repeated, cli_edit *edit,
                      void *ctx, struct fl_buf *text)
{
    struct fl_document present;
    char why[FL_TEXT_WHY_BYTES];
    int code;

    if (fl_document_parse(fl_str_from(before->document), NULL, &present, why) < 0)
        return cli_error("cannot read the cluster's access document, which %s. Use the release "
                         "that the nodes run",
                         why);
    code = edit(ctx, &present, is_repeated, text);
    fl_document_deinit(&present);
    return code != 0 ? code : make_canonical(text, before);
}

#define AGAIN (-1)

static int fail(const struct cli_common *common, const struct fl_error_info *error,
                struct cli_secret *secret, bool may_be_in_force)
{
    if (secret != NULL)
        secret->may_be_valid = may_be_in_force;
    return cli_error_keeping_secret(common, error, may_be_in_force ? secret : NULL);
}

static int try_edit(const struct cli_common *common, const struct cli_peer_port *port,
                    const struct fl_access_info *before, struct cli_secret *secret,
                    bool is_repeated, cli_edit *edit, void *ctx)
{
    struct cli_change change = {
        .before = before, .after = before->document, .serial = before->serial, .secret = secret};
    struct fl_buf text = FL_BUF_INIT;
    struct fl_access_info *result;
    struct fl_error_info error;
    int code;

    /* The answer to the last attempt was lost, and another change has followed it. */
    if (secret != NULL && cli_has_secret(change.after, secret))
        return cli_report_change(common, port, &change);
    code = write_edit(change.before, is_repeated, edit, ctx, &text);
    change.after = (const char *)text.data;
    if (code == 0 && strcmp(change.after, change.before->document) != 0) {
        change.serial++;
        if (fl_set_access(common->client, &(struct fl_access_request){.document = change.after},
                          &result, &error) < 0)
            code = cli_is_outdated(&error) ? AGAIN
                                           : fail(common, &error, secret, !cli_is_refused(&error));
        fl_access_info_free(result);
    }
    if (code == 0)
        code = cli_report_change(common, port, &change);
    fl_buf_deinit(&text);
    return code;
}

int cli_edit_access(const struct cli_common *common, const struct cli_peer_port *port,
                    struct cli_secret *secret, cli_edit *edit, void *ctx)
{
    for (unsigned i = 0; i < ATTEMPTS_MAX; i++) {
        struct fl_access_info *before;
        struct fl_error_info error;
        int code;

        if (fl_get_access(common->client, &before, &error) < 0)
            return fail(common, &error, secret, i != 0);
        code = before->serial == 0 ? cli_error_without_document()
                                   : try_edit(common, port, before, secret, i != 0, edit, ctx);
        fl_access_info_free(before);
        if (code != AGAIN)
            return code;
    }
    return cli_error("other changes of the access document came first %d times: try again",
                     ATTEMPTS_MAX);
}
