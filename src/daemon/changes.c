#include "daemon/changes.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/buf.h"
#include "base/clock.h"
#include "base/log.h"

#define NAMED_MAX 5

/* A list of identities that is being built for a warning. */
struct names {
    struct fl_buf text;
    struct fl_str last;
    size_t n;
};

/* Adds a name to the list. A duplicate is skipped only if it directly follows the same name. */
static void add_name(struct names *names, struct fl_str name, const char *suffix)
{
    if (names->n != 0 && fl_str_equal(name, names->last))
        return;
    names->last = name;
    if (names->n < NAMED_MAX)
        fl_buf_printf(&names->text, "%s%.*s%s", names->n != 0 ? ", " : "", FL_STR_ARGS(name),
                      suffix);
    else if (names->n == NAMED_MAX)
        fl_buf_printf(&names->text, " and others");
    names->n++;
}

/* --- Credentials --- */

static size_t count_missing(const struct fl_credentials *of, const struct fl_credentials *in)
{
    size_t cursor = 0, n = 0;

    for (const struct fl_credential *one; (one = fl_credentials_next(of, &cursor)) != NULL;) {
        const struct fl_credential *other =
            in != NULL ? fl_credentials_find(in, one->digest) : NULL;

        n += other == NULL || other->expires_ms != one->expires_ms ||
             !fl_str_equal(other->identity, one->identity);
    }
    return n;
}

static int compare_names(const void *a, const void *b)
{
    return fl_str_compare(*(const struct fl_str *)a, *(const struct fl_str *)b);
}

/* The identities of the credentials that are valid now, sorted. The caller frees the list. */
static struct fl_str *valid_identities(const struct fl_credentials *credentials, size_t *ret_n)
{
    struct fl_str *list = fl_xcalloc(fl_credentials_count(credentials) + 1, sizeof *list);
    uint64_t now_ms = fl_wall_ms();
    size_t cursor = 0, n = 0;

    for (const struct fl_credential *at; (at = fl_credentials_next(credentials, &cursor)) != NULL;)
        if (now_ms < at->expires_ms)
            list[n++] = at->identity;
    qsort(list, n, sizeof *list, compare_names);
    *ret_n = n;
    return list;
}

static void log_credentials(const struct fl_credentials *before, const struct fl_credentials *after)
{
    size_t added = count_missing(after, before), removed = count_missing(before, after);
    struct names locked_out = {.text = FL_BUF_INIT};
    struct fl_str *were_valid, *are_valid;
    size_t n_before, n_after;

    if (added == 0 && removed == 0)
        return;
    fl_info("daemon", "the credentials changed: %zu added, %zu removed", added, removed);
    were_valid = valid_identities(before, &n_before);
    are_valid = valid_identities(after, &n_after);
    for (size_t i = 0; i < n_before; i++)
        if (bsearch(&were_valid[i], are_valid, n_after, sizeof *are_valid, compare_names) == NULL)
            add_name(&locked_out, were_valid[i], "");
    if (locked_out.n != 0)
        fl_warn("daemon",
                "no valid credential is left for %.*s: these clients are refused, and will lose "
                "their locks",
                FL_STR_ARGS(fl_buf_str(&locked_out.text)));
    fl_buf_deinit(&locked_out.text);
    free(were_valid);
    free(are_valid);
}

/* --- Rules --- */

/* The most removed rules that are checked for lost rights. Each check searches all rules of an
 * identity, which can be many. */
#define CHECKED_RULES_MAX 1000

/* Whether `rules` still allow everything that `rule` allowed. */
static bool is_covered(const struct fl_rules *rules, const struct fl_access_rule *rule)
{
    char who[FL_IDENTITY_MAX + 1] = "";
    struct fl_str identity = {who, rule->who.len};

    if (rule->who.len != 0)
        memcpy(who, rule->who.data, rule->who.len);
    /* For a rule about a prefix of identities, append a zero byte. Only rules for prefixes can
     * match such an identity. */
    identity.len += rule->is_who_prefix;
    for (unsigned right = FL_RIGHT_ACQUIRE; right <= FL_RIGHT_ADMIN; right <<= 1)
        if ((rule->rights & right) != 0 &&
            !fl_rules_allow(rules, identity, (enum fl_right)right, rule->prefix))
            return false;
    return true;
}

static void log_later_rules(const struct fl_rules *before, const struct fl_rules *after)
{
    struct names losers = {.text = FL_BUF_INIT};
    size_t removed = 0, added = 0;

    for (size_t i = 0; i < fl_rules_count(after); i++)
        added += !fl_rules_contain(before, fl_rules_at(after, i));
    for (size_t i = 0; i < fl_rules_count(before); i++) {
        const struct fl_access_rule *rule = fl_rules_at(before, i);
        bool is_anonymous = rule->who.len == 0 && !rule->is_who_prefix;

        if (!fl_rules_contain(after, rule) && ++removed <= CHECKED_RULES_MAX &&
            !is_covered(after, rule))
            add_name(&losers, is_anonymous ? FL_STR("anonymous") : rule->who,
                     rule->is_who_prefix ? "*" : "");
    }
    fl_info("daemon", "the rules file changed to serial %llu: %zu rules added, %zu removed",
            (unsigned long long)fl_rules_serial(after), added, removed);
    if (losers.n != 0)
        fl_warn(
            "daemon",
            "the new rules take rights from %.*s: requests that need those rights are now refused",
            FL_STR_ARGS(fl_buf_str(&losers.text)));
    fl_buf_deinit(&losers.text);
}

/* Logs what changes in the rules file. Whether the cluster accepts the file is logged by the
 * gateway. */
static void log_rules(const struct fl_rules *before, const struct fl_rules *after)
{
    if (before != NULL && after == NULL)
        fl_warn("daemon", "the cluster keeps its access rules even without a rules file: to turn "
                          "them off, see docs/operations/security.md");
    else if (before == NULL && after != NULL && !fl_rules_know(after, FL_STR(""), FL_RIGHTS_ALL))
        fl_warn("daemon",
                "the new rules file turns on access rules: clients without a credential "
                "or certificate are refused. To admit them, add a rule for \"anonymous\"");
    else if (before != NULL &&
             (fl_rules_compare(before, after) > 0 || fl_rules_continue(before, after)))
        log_later_rules(before, after);
}

void fl_changes_log(const struct fl_settings *before, const struct fl_settings *after,
                    bool are_files_replaced)
{
    if (!are_files_replaced) {
        log_credentials(before->credentials, after->credentials);
        log_rules(before->rules, after->rules);
    } else if (after->credentials != NULL || after->rules != NULL) {
        fl_warn("daemon", "ignoring the files of rules and credentials, because the cluster has an "
                          "access document: nobody's access has changed. Use `fencelock team`, and "
                          "remove these files from the settings");
    }
}
