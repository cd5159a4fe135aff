#include "cli/teams/team_edits.h"

#include <string.h>
#include <strings.h>

static bool is_own_rule(const struct cli_team_edit *edit, const struct fl_access_rule *rule)
{
    return !rule->is_who_prefix && fl_str_equal(rule->who, edit->who);
}

static bool is_removed_secret(const struct cli_team_edit *edit, const struct fl_access_item *item)
{
    char id[FL_SECRET_ID_SIZE];

    return edit->secret_id != NULL && item->digest.len != 0 &&
           strcasecmp(fl_secret_id(item, id), edit->secret_id) == 0;
}

static bool is_replaced(const struct cli_team_edit *edit, const struct fl_access_item *item)
{
    return item->digest.len != 0 ? is_removed_secret(edit, item)
                                 : edit->limits[item->limit].change != LIMIT_KEPT;
}

/* Writes the present document with the edit's secrets and limits, or without the team. */
static void put_edited(struct fl_buf *text, const struct cli_team_edit *edit,
                       const struct fl_document *present, bool keeps_team)
{
    for (size_t i = 0; i < fl_rules_count(present->rules); i++)
        if (keeps_team || !is_own_rule(edit, fl_rules_at(present->rules, i)))
            fl_document_put_rule(text, fl_rules_at(present->rules, i));
    for (size_t i = 0; i < fl_access_count(present->access); i++) {
        const struct fl_access_item *item = fl_access_at(present->access, i);

        if (!fl_str_equal(item->who, edit->who) || (keeps_team && !is_replaced(edit, item)))
            fl_document_put_item(text, item);
    }
    for (enum fl_team_limit limit = 0; limit < FL_TEAM_LIMITS; limit++)
        if (edit->limits[limit].change == LIMIT_SET)
            fl_document_put_item(text,
                                 &(struct fl_access_item){.who = edit->who,
                                                          .limit = (uint8_t)limit,
                                                          .value = edit->limits[limit].value});
    if (edit->secret != NULL)
        fl_document_put_item(text, &edit->secret->item);
}

/* A misspelt name must not get a limit or a secret. A pattern that matches every identity proves
 * nothing. */
static int check_known(const struct cli_team_edit *edit, const struct fl_document *present)
{
    if (edit->who.len == 0 || fl_access_team(present->access, edit->who) != NULL ||
        fl_rules_name(present->rules, edit->who))
        return 0;
    return cli_error(
        "the access document has no team \"%.*s\": see \"fencelock team ls\", or add it",
        FL_STR_ARGS(edit->who));
}

static int check_default_prefix(const struct cli_team_edit *edit, const struct fl_document *present)
{
    for (size_t i = 0; edit->has_default_prefix && i < fl_rules_count(present->rules); i++) {
        const struct fl_access_rule *rule = fl_rules_at(present->rules, i);

        if (rule->prefix.len != 0 && (rule->rights & FL_RIGHT_ACQUIRE) != 0 &&
            (fl_str_has_prefix(rule->prefix, edit->prefixes[0]) ||
             fl_str_has_prefix(edit->prefixes[0], rule->prefix)))
            return cli_error("the prefix %.*s overlaps %.*s, whose locks \"%.*s%s\" takes. Choose "
                             "another with --prefix, or pass this one if they should share locks",
                             FL_STR_ARGS(edit->prefixes[0]), FL_STR_ARGS(rule->prefix),
                             FL_STR_ARGS(rule->who), rule->is_who_prefix ? "*" : "");
    }
    return 0;
}

static bool is_admin(const struct cli_team_edit *edit)
{
    return edit->rights == FL_RIGHTS_ALL; /* which is valid only for all names */
}

int cli_add_team(void *ctx, const struct fl_document *present, bool is_repeated,
                 struct fl_buf *text)
{
    struct cli_team_edit *edit = ctx;

    (void)is_repeated;
    if (fl_access_team(present->access, edit->who) != NULL)
        return cli_error("the team \"%.*s\" exists already. For a new secret, use \"fencelock team "
                         "rotate\". For other rights, use \"fencelock access apply\"",
                         FL_STR_ARGS(edit->who));
    edit->has_more_rights = fl_rules_allow_all(present->rules, edit->who) && !is_admin(edit);
    if (edit->has_more_rights && fl_rules_allow_everybody_all(present->rules) &&
        !fl_rules_allow_all(present->rules, FL_STR("")))
        return cli_error(
            "the rule \"* all *\" would make \"%.*s\" an administrator, like every other "
            "team. Remove that rule with \"fencelock access apply\" first",
            FL_STR_ARGS(edit->who));
    put_edited(text, edit, present, true);
    for (size_t i = 0; i < edit->n_prefixes; i++)
        fl_document_put_rule(text,
                             &(struct fl_access_rule){edit->who, edit->prefixes[i], edit->rights});
    return check_default_prefix(edit, present);
}

int cli_change_team(void *ctx, const struct fl_document *present, bool is_repeated,
                    struct fl_buf *text)
{
    (void)is_repeated;
    put_edited(text, ctx, present, true);
    return check_known(ctx, present);
}

static int check_secret(const struct cli_team_edit *edit, const struct fl_team *team)
{
    size_t n = 0;

    for (size_t i = 0; i < team->n_secrets; i++)
        n += is_removed_secret(edit, &team->secrets[i]);
    if (n == 1)
        return 0;
    return cli_error(n == 0 ? "\"%.*s\" has no secret with the ID %s: see \"fencelock team ls\""
                            : "\"%.*s\" has several secrets with the ID %s: remove its line with "
                              "\"fencelock access apply\"",
                     FL_STR_ARGS(edit->who), edit->secret_id);
}

int cli_remove_team(void *ctx, const struct fl_document *present, bool is_repeated,
                    struct fl_buf *text)
{
    struct cli_team_edit *edit = ctx;
    const struct fl_team *team = fl_access_team(present->access, edit->who);

    put_edited(text, edit, present, edit->secret_id != NULL);
    edit->has_more_rights = false;
    for (size_t i = 0; i < fl_rules_count(present->rules); i++) {
        const struct fl_access_rule *rule = fl_rules_at(present->rules, i);

        edit->has_more_rights |= rule->is_who_prefix && fl_str_has_prefix(edit->who, rule->who);
    }
    if (is_repeated) /* the first attempt has found it, and may have removed it */
        return 0;
    if (team == NULL)
        return cli_error("the access document has no team \"%.*s\": see \"fencelock team ls\"",
                         FL_STR_ARGS(edit->who));
    return edit->secret_id != NULL ? check_secret(edit, team) : 0;
}
