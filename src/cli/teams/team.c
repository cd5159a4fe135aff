/* `fencelock team`: reads the arguments, and changes one identity of the access document. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <fencelock/inspect.h>

#include "base/file.h"
#include "base/value.h"
#include "cli/private_file.h"
#include "cli/teams/team_edits.h"
#include "cli/teams/team_end.h"
#include "cli/teams/team_folder.h"
#include "cli/teams/team_list.h"

#define DEFAULT_RIGHTS (FL_RIGHT_ACQUIRE | FL_RIGHT_READ | FL_RIGHT_WATCH)

enum verb { ADD, LIMIT, ROTATE, REMOVE, END, LS, N_VERBS };
static const char *const verbs[N_VERBS] = {"add", "limit", "rotate", "remove", "end", "ls"};

struct team_command {
    struct cli_common *common;
    struct cli_peer_port port;
    enum verb verb;
    const char *name;
    struct cli_team_edit edit;
    struct cli_team_folder folder;
    struct cli_team_end end;
    bool is_admin, has_no_secret;
    uint64_t days;
    char default_prefix[FL_IDENTITY_MAX + 2];
};

/* ---- Arguments ---- */

static void take_prefix(struct cli_common *common, const struct cli_option *option, char *text)
{
    struct cli_team_edit *edit = option->value;

    if (text[0] == '\0')
        cli_usage_error(common, "--prefix is empty: for all names, write --prefix '*'");
    else if (edit->n_prefixes == CLI_TEAM_PREFIXES_MAX)
        cli_usage_error(common, "too many prefixes: use \"fencelock access apply\"");
    else if (cli_parse_prefix(common, text))
        edit->prefixes[edit->n_prefixes++] = fl_str_from(text);
}

static void take_rights(struct cli_common *common, const struct cli_option *option, char *text)
{
    uint8_t *rights = option->value;

    do {
        const char *word = strsep(&text, ",");
        unsigned right = FL_RIGHT_ACQUIRE;

        while (right <= FL_RIGHT_ADMIN &&
               !fl_value_is(fl_value_trim(fl_str_from(word)), fl_right_text((enum fl_right)right)))
            right <<= 1;
        if (right > FL_RIGHT_ADMIN)
            cli_usage_error(common,
                            "--rights: \"%s\" is no right: use acquire, read, watch, force or "
                            "admin, with commas",
                            word);
        *rights |= (uint8_t)right;
    } while (text != NULL && common->exit_code == -1);
}

static bool read_limit(struct team_command *o, const char *text)
{
    const char *equals = strchr(text, '=');
    struct fl_access_item item = {0};
    const char *fault = fl_document_read_limit(fl_str_from(text), &item);
    bool is_removal =
        item.limit < FL_TEAM_LIMITS && equals != NULL && strcmp(equals, "=default") == 0;

    if (fault != NULL && !is_removal)
        cli_usage_error(o->common, "\"%s\" %s", text, fault);
    else if (o->edit.limits[item.limit].change != LIMIT_KEPT)
        cli_usage_error(o->common, "the limit %s is given twice", fl_team_limit_names[item.limit]);
    else
        o->edit.limits[item.limit] =
            (struct cli_new_limit){is_removal ? LIMIT_REMOVED : LIMIT_SET, item.value};
    return o->common->exit_code == -1;
}

static bool read_name(struct team_command *o)
{
    size_t len = strlen(o->name);

    if (o->verb == LIMIT && strcmp(o->name, "*") == 0)
        return true;
    o->edit.who = fl_str_from(o->name);
    if (!cli_check_identity(o->common, o->name) || o->verb != ADD)
        return o->common->exit_code == -1;
    if (o->name[len - 1] == '*' || strcmp(o->name, "anonymous") == 0 ||
        strchr(o->name, ',') != NULL)
        cli_usage_error(o->common,
                        "\"%s\" would be a pattern or a list, and a team is one identity: for such "
                        "rules, use \"fencelock access apply\"",
                        o->name);
    else if (fl_document_read_limit(o->edit.who, &(struct fl_access_item){0}) == NULL)
        cli_usage_error(o->common, "missing argument: NAME, before the limits");
    return o->common->exit_code == -1;
}

static const char *option_fault(const struct team_command *o)
{
    bool has_rule = o->edit.n_prefixes != 0 || o->edit.rights != 0;

    if (o->verb != ADD && (has_rule || o->is_admin || o->has_no_secret))
        return "--prefix, --rights, --admin and --no-secret are only for add. To change a team's "
               "rights, use \"fencelock access apply\"";
    if (o->days != 0 && (o->has_no_secret || (o->verb != ADD && o->verb != ROTATE)))
        return "--days is only for a new secret";
    if (o->edit.secret_id != NULL && o->verb != REMOVE)
        return "--secret is only for remove";
    if (o->edit.secret_id != NULL && strlen(o->edit.secret_id) != FL_SECRET_ID_SIZE - 1)
        return "--secret needs the ID of eight digits that \"fencelock team ls\" shows";
    if (o->verb != END && (o->end.reason != NULL || o->end.by != NULL || o->end.is_confirmed))
        return "--reason, --by and --yes are only for end";
    if (o->end.is_confirmed && (o->end.reason == NULL || o->end.reason[0] == '\0'))
        return "missing option: --reason, for the audit log and the team's clients";
    if (o->verb == END && o->port.arguments != NULL)
        return "end needs an administrator's secret or certificate, and not a node's settings";
    if (o->is_admin && has_rule)
        return "--admin gives all rights on all names, so it needs neither --prefix nor --rights";
    if (o->folder.path != NULL && (o->has_no_secret || (o->verb != ADD && o->verb != ROTATE)))
        return "--folder is only for a new secret";
    if (o->folder.path != NULL && o->port.arguments != NULL)
        return "--folder cannot be combined with a node's settings, which do not name the clients' "
               "endpoints";
    return cli_team_folder_fault(&o->folder);
}

static bool choose_rules(struct team_command *o)
{
    struct cli_team_edit *edit = &o->edit;

    if (o->is_admin)
        edit->rights = FL_RIGHTS_ALL;
    if (edit->rights == 0)
        edit->rights = DEFAULT_RIGHTS;
    if (edit->n_prefixes == 0) {
        edit->has_default_prefix = !o->is_admin && edit->rights != FL_RIGHT_ADMIN;
        if (edit->has_default_prefix)
            snprintf(o->default_prefix, sizeof o->default_prefix, "%s/", o->name);
        edit->prefixes[edit->n_prefixes++] = fl_str_from(o->default_prefix);
    }
    for (size_t i = 0; i < edit->n_prefixes && o->common->exit_code == -1; i++) {
        const char *fault = fl_access_rule_fault(
            &(struct fl_access_rule){edit->who, edit->prefixes[i], edit->rights});

        if (fault != NULL)
            cli_usage_error(o->common, "the team's rule %s", fault);
    }
    return o->common->exit_code == -1;
}

static bool read_arguments(struct team_command *o, int argc, char **argv)
{
    const char *verb = optind < argc ? argv[optind++] : "";
    struct cli_common *common = o->common;

    while (o->verb < N_VERBS && strcmp(verb, verbs[o->verb]) != 0)
        o->verb++;
    o->name = optind < argc ? argv[optind++] : NULL;
    if (o->verb == N_VERBS)
        cli_usage_error(common,
                        "missing or unknown command: use add, limit, rotate, remove, end or ls");
    else if (o->name == NULL && o->verb != LS)
        cli_usage_error(common, "missing argument: NAME");
    else if (o->verb == LIMIT && optind == argc)
        cli_usage_error(common, "missing argument: a limit, such as holds=5000");
    else if (option_fault(o) != NULL)
        cli_usage_error(common, "%s", option_fault(o));
    if (common->exit_code != -1 || (o->name != NULL && !read_name(o)))
        return false;
    while ((o->verb == ADD || o->verb == LIMIT) && optind < argc)
        if (!read_limit(o, argv[optind++]))
            return false;
    return cli_check_arguments(common, argc, argv, 0, NULL) && (o->verb != ADD || choose_rules(o));
}

/* ---- After a removal ---- */

/* False: unknown, as through the peer port. */
static bool count_leases(const struct team_command *o, size_t *ret_n)
{
    struct fl_session_listing *listing;
    char *page = fl_xstrdup("");
    bool is_known = true;

    *ret_n = 0;
    do {
        is_known = fl_search_sessions(o->common->client, o->name, page, 1000, &listing, NULL) == 0;
        for (size_t i = 0; is_known && i < listing->n_items; i++)
            *ret_n +=
                listing->items[i].is_lease && strcmp(listing->items[i].identity, o->name) == 0;
        free(page);
        page = fl_xstrdup(is_known ? listing->next_page : "");
        fl_session_listing_free(listing);
    } while (page[0] != '\0');
    free(page);
    return is_known;
}

static void report_remains(const struct team_command *o)
{
    size_t n_leases;
    bool has_redis;

    fl_output_flush();
    if (o->port.arguments != NULL || !count_leases(o, &n_leases))
        cli_error("any leases of the team stay until they end: see \"fencelock sessions\"");
    else if (n_leases != 0)
        cli_error("the team still has %zu lease%s. A lease stays until it ends: see \"fencelock "
                  "sessions\", and free it with \"fencelock force-release\" or \"fencelock team "
                  "end\"",
                  n_leases, n_leases == 1 ? "" : "s");
    if (o->edit.has_more_rights)
        cli_error("a pattern in the rules still matches \"%s\", so a certificate with that name "
                  "keeps those rights: see \"fencelock access show\"",
                  o->name);
    if (fl_cluster_has_redis(o->common->client, &has_redis, NULL) == 0 && has_redis)
        cli_error("if the team has a user in Redis, remove that too");
}

/* ---- The command ---- */

static int run_verb(struct team_command *o)
{
    bool has_secret = o->verb == ROTATE || (o->verb == ADD && !o->has_no_secret);
    struct cli_secret secret = {0};
    int code = has_secret && o->folder.path == NULL ? cli_make_output_private() : 0;

    if (code == 0)
        code = cli_link_open(o->common, &o->port);
    if (code != 0)
        return code;
    if (o->verb == LS)
        return cli_list_teams(o->common, o->name);
    if (o->verb == END)
        return cli_end_team(o->common, o->name, &o->end);
    if (has_secret) {
        cli_secret_init(&secret, o->name, o->days);
        secret.is_stored = o->folder.path != NULL;
        /* Before the change, so that a folder that cannot be written costs no secret. */
        if (secret.is_stored && !cli_team_folder_create(&o->folder, o->common, &secret))
            return CLI_EXIT_FAILED;
        o->edit.secret = &secret;
    }
    code = cli_edit_access(o->common, &o->port, has_secret ? &secret : NULL,
                           o->verb == ADD      ? cli_add_team
                           : o->verb == REMOVE ? cli_remove_team
                                               : cli_change_team,
                           &o->edit);
    o->edit.secret = NULL;
    if (code != 0 && o->folder.path != NULL && secret.may_be_valid)
        cli_error("the secret is kept in %s", o->folder.path);
    else if (code != 0 && o->folder.path != NULL)
        cli_team_folder_remove(&o->folder);
    if (code == 0 && o->folder.path != NULL && !o->common->json)
        printf("wrote the secret and the application's settings to %s\n", o->folder.path);
    if (code == 0 && o->verb == ADD && o->edit.has_more_rights)
        cli_error(
            "the team's rights are not yet in force, because a rule such as \"* all *\" gives it "
            "all rights. When all clients have their secrets, remove that rule, and any "
            "\"anonymous all *\", with \"fencelock access apply\"");
    if (code == 0 && o->verb == REMOVE && o->edit.secret_id == NULL)
        report_remains(o);
    return code;
}

static int team(struct cli_common *common, int argc, char **argv)
{
    struct team_command o = {.common = common};
    const struct cli_option options[] = {{"prefix", take_prefix, &o.edit},
                                         {"rights", take_rights, &o.edit.rights},
                                         {"admin", cli_flag, &o.is_admin},
                                         {"no-secret", cli_flag, &o.has_no_secret},
                                         {"days", cli_u64, &o.days, 1, 36500},
                                         {"secret", cli_text, &o.edit.secret_id},
                                         {"folder", cli_path, &o.folder.path},
                                         {"deployed-at", cli_path, &o.folder.deployed_at},
                                         {"reason", cli_text, &o.end.reason},
                                         {"by", cli_text, &o.end.by},
                                         {"yes", cli_flag, &o.end.is_confirmed},
                                         CLI_PEER_PORT_OPTIONS(&o.port),
                                         {0}};
    int code = cli_parse(common, argc, argv, options) && read_arguments(&o, argc, argv)
                   ? run_verb(&o)
                   : common->exit_code;

    cli_link_close(common, &o.port);
    return code;
}

const struct cli_command cli_team = {
    .name = "team",
    .summary = "add, limit, list or remove teams, and rotate their secrets",
    .help = "Usage: fencelock team add NAME [LIMIT...] [OPTIONS]\n"
            "       fencelock team limit NAME LIMIT... [OPTIONS]\n"
            "       fencelock team rotate NAME [OPTIONS]\n"
            "       fencelock team remove NAME [OPTIONS]\n"
            "       fencelock team end NAME [--reason TEXT --yes] [OPTIONS]\n"
            "       fencelock team ls [NAME] [OPTIONS]\n"
            "\n"
            "A team is an identity with its rights, secrets and limits. A change takes effect\n"
            "on all nodes and gateways, and needs the rule \"all *\".\n"
            "\n"
            "  add       lets NAME use the locks under NAME/, and prints its secret once\n"
            "  limit     changes limits. The NAME '*' is the default of each client\n"
            "  rotate    prints another secret. The old ones work until you remove them\n"
            "  remove    removes the team, or one secret. Jobs that use it lose their locks\n"
            "  end       counts the team's sessions and leases. With --yes, ends them all and\n"
            "            releases their locks. The holders of leases are not notified\n"
            "  ls        shows what each team uses and is short of, and each secret's expiry\n"
            "            and last use\n"
            "\n"
            "LIMIT is KEY=N. The keys are sessions, holds, waits and watches, and acquires\n"
            "and queries per second at each gateway. 0 means no limit, and KEY=default\n"
            "removes the team's own limit.\n"
            "\n"
            "Options:\n"
            "  --prefix PREFIX            add: the team's locks, instead of NAME/. You can\n"
            "                             repeat it. '*' means all names\n"
            "  --rights RIGHT,...         add: any of acquire, read, watch, force and admin\n"
            "                             (default acquire,read,watch)\n"
            "  --admin                    add: all rights on all names\n"
            "  --no-secret                add: the team has a client certificate instead\n"
            "  --days N                   add, rotate: the secret expires after N days\n"
            "                             (default: never)\n"
            "  --folder DIR               add, rotate: write the secret to a new folder, with\n"
            "                             the CA, the variables (fencelock.env) and a\n"
            "                             client.conf for the team's application\n"
            "  --deployed-at PATH         with --folder: where the application will find the\n"
            "                             folder, if you copy it elsewhere\n"
            "  --secret ID                remove: only this secret\n"
            "  --yes                      end: end them, instead of only counting them\n"
            "  --reason TEXT              end: for the audit log and the team's clients\n"
            "  --by TEXT                  end: your name (default "
            "USER@HOST)\n" CLI_PEER_PORT_HELP CLI_COMMON_HELP "\n"
            "Examples:\n"
            "  fencelock team add payments holds=5000 --days 90 > payments.secret\n"
            "  fencelock team add reports --folder reports --deployed-at /etc/reports\n"
            "  fencelock team limit '*' holds=10000\n"
            "  fencelock team remove payments --secret 9f86d081\n"
            "  fencelock team end payments --reason 'leaks leases' --yes\n",
    .run = team,
};
