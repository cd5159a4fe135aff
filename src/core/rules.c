#include "core/rules.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/error.h"
#include "base/hash.h"

enum { WHO_IS_PREFIX = 1 };

struct fl_rules {
    uint64_t serial;
    struct fl_buf bytes; /* the rules' strings borrow from it */
    struct fl_access_rule
        *rules; /* owned; sorted by identity, rules for prefixes of identities first */
    size_t n, n_prefixes;
};

const char *fl_right_text(enum fl_right right)
{
    switch (right) {
    case FL_RIGHT_ACQUIRE:
        return "acquire";
    case FL_RIGHT_READ:
        return "read";
    case FL_RIGHT_WATCH:
        return "watch";
    case FL_RIGHT_FORCE:
        return "force";
    case FL_RIGHT_ADMIN:
        return "admin";
    case FL_RIGHTS_ALL:
        break;
    }
    return "all";
}

/* Suggests a rule for all names with the same first path element. */
static struct fl_str family_of(struct fl_str name)
{
    const char *slash = memchr(name.data, '/', name.len);

    return slash != NULL ? (struct fl_str){name.data, (size_t)(slash - name.data) + 1} : name;
}

void fl_missing_rule(struct fl_str identity, enum fl_right right, struct fl_str name,
                     char ret_text[FL_MISSING_RULE_BYTES])
{
    char who[FL_IDENTITY_MAX + 8], what[160], family[120];
    const char *verb = fl_right_text(right);
    bool is_for_any_name = right != FL_RIGHT_ADMIN && name.len == 0;

    if (name.len == 0)
        name = FL_STR("*");
    fl_str_escape(identity, who, sizeof who);
    fl_str_escape(name, what, sizeof what);
    fl_str_escape(family_of(name), family, sizeof family);
    if (identity.len == 0 && right == FL_RIGHTS_ALL)
        snprintf(ret_text, FL_MISSING_RULE_BYTES,
                 "authentication required: send a credential or a client certificate");
    else if (identity.len == 0)
        snprintf(ret_text, FL_MISSING_RULE_BYTES,
                 "the right \"%s\" on \"%s\" requires authentication: send a credential or a "
                 "client certificate",
                 verb, what);
    else if (right == FL_RIGHTS_ALL)
        snprintf(ret_text, FL_MISSING_RULE_BYTES, "no access rule gives \"%s\" any right", who);
    else if (is_for_any_name) /* a rule for "*" would give far more than it needs */
        snprintf(ret_text, FL_MISSING_RULE_BYTES,
                 "no access rule gives \"%s\" the right \"%s\" on any name; add a rule like: "
                 "%s %s PREFIX/",
                 who, verb, who, verb);
    else
        snprintf(
            ret_text, FL_MISSING_RULE_BYTES,
            "no access rule gives \"%s\" the right \"%s\" on \"%s\"; add a rule like: %s %s %s",
            who, verb, what, who, verb, family);
}

/* --- One rule --- */

const char *fl_access_rule_fault(const struct fl_access_rule *rule)
{
    if (rule->rights == 0 || rule->rights > FL_RIGHTS_ALL)
        return "has no valid right";
    if (rule->who.len > FL_IDENTITY_MAX || rule->prefix.len > FL_NAME_MAX)
        return "is too long: identities have at most 128 bytes, names at most 512";
    if (!fl_str_is_utf8(rule->who) || !fl_str_is_utf8(rule->prefix))
        return "is not valid UTF-8";
    if (fl_str_has_control(rule->who) || fl_str_has_control(rule->prefix))
        return "has a control character";
    if ((rule->rights & FL_RIGHT_ADMIN) != 0 && rule->prefix.len != 0)
        return "limits the right \"admin\" to a prefix: that right applies to the whole cluster, "
               "so the prefix must be *";
    return NULL;
}

void fl_access_rule_put(struct fl_buf *buf, const struct fl_access_rule *rule)
{
    fl_buf_put_u8(buf, rule->rights);
    fl_buf_put_u8(buf, rule->is_who_prefix ? WHO_IS_PREFIX : 0);
    fl_buf_put_str(buf, rule->who);
    fl_buf_put_str(buf, rule->prefix);
}

struct fl_access_rule fl_access_rule_read(struct fl_reader *r)
{
    struct fl_access_rule rule = {.rights = fl_reader_u8(r)};
    uint8_t flags = fl_reader_u8(r);

    if (flags > WHO_IS_PREFIX)
        r->failed = true;
    rule.is_who_prefix = flags != 0;
    rule.who = fl_reader_str(r, FL_IDENTITY_MAX);
    rule.prefix = fl_reader_str(r, FL_NAME_MAX);
    return rule;
}

/* --- All of them --- */

static int compare_rules(const void *a, const void *b)
{
    const struct fl_access_rule *x = a, *y = b;
    int order;

    if (x->is_who_prefix != y->is_who_prefix)
        return x->is_who_prefix ? -1 : 1;
    order = fl_str_compare(x->who, y->who);
    if (order == 0)
        order = fl_str_compare(x->prefix, y->prefix);
    return order != 0 ? order : x->rights - y->rights;
}

static int read_rules(struct fl_str bytes, struct fl_rules *rules)
{
    struct fl_reader r = fl_reader_from(bytes.data, bytes.len);
    size_t capacity = 0;

    while (fl_reader_left(&r) != 0) {
        struct fl_access_rule rule = fl_access_rule_read(&r);

        if (fl_reader_failed(&r) || fl_access_rule_fault(&rule) != NULL)
            return FL_E_MALFORMED;
        if (rules->n == capacity) {
            capacity = fl_grow_capacity(capacity, rules->n + 1, sizeof *rules->rules);
            rules->rules = fl_xrealloc(rules->rules, capacity * sizeof *rules->rules);
        }
        rules->rules[rules->n++] = rule;
        rules->n_prefixes += rule.is_who_prefix;
    }
    return rules->n == 0 ? FL_E_MALFORMED : FL_OK;
}

/* Copies the strings into own memory, in search order. */
static void settle(struct fl_rules *rules, size_t size)
{
    struct fl_reader r;

    qsort(rules->rules, rules->n, sizeof *rules->rules, compare_rules);
    fl_buf_reserve(&rules->bytes, size);
    for (size_t i = 0; i < rules->n; i++)
        fl_access_rule_put(&rules->bytes, &rules->rules[i]);
    r = fl_reader_from(rules->bytes.data, rules->bytes.len);
    for (size_t i = 0; i < rules->n; i++)
        rules->rules[i] = fl_access_rule_read(&r);
}

int fl_rules_new(uint64_t serial, struct fl_str bytes, struct fl_rules **ret_rules)
{
    struct fl_rules *rules;
    int r;

    if (serial == 0 || bytes.len > FL_RULES_BYTES_MAX)
        return FL_E_MALFORMED;
    rules = fl_xcalloc(1, sizeof *rules);
    rules->serial = serial;
    r = read_rules(bytes, rules);
    if (r < 0) {
        fl_rules_free(rules);
        return r;
    }
    settle(rules, bytes.len);
    *ret_rules = rules;
    return FL_OK;
}

void fl_rules_free(struct fl_rules *rules)
{
    if (rules == NULL)
        return;
    fl_buf_deinit(&rules->bytes);
    free(rules->rules);
    free(rules);
}

uint64_t fl_rules_serial(const struct fl_rules *rules)
{
    return rules != NULL ? rules->serial : 0;
}

int fl_rules_compare(const struct fl_rules *present, const struct fl_rules *rules)
{
    if (rules->serial > fl_rules_serial(present))
        return 1;
    if (rules->serial < present->serial ||
        !fl_str_equal(fl_rules_bytes(rules), fl_rules_bytes(present)))
        return FL_E_STALE;
    return 0;
}

/* The position of the first rule that is not before this one. */
static size_t find_rule(const struct fl_rules *rules, const struct fl_access_rule *rule)
{
    size_t low = 0, high = rules->n;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (compare_rules(&rules->rules[middle], rule) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

bool fl_rules_contain(const struct fl_rules *rules, const struct fl_access_rule *rule)
{
    size_t at = find_rule(rules, rule);

    return at < rules->n && compare_rules(&rules->rules[at], rule) == 0;
}

/* Whether `rules` have this rule with a longer prefix. */
static bool finishes_prefix(const struct fl_rules *rules, const struct fl_access_rule *cut)
{
    for (size_t at = find_rule(rules, cut); at < rules->n; at++) {
        const struct fl_access_rule *rule = &rules->rules[at];

        if (rule->is_who_prefix != cut->is_who_prefix || !fl_str_equal(rule->who, cut->who) ||
            !fl_str_has_prefix(rule->prefix, cut->prefix))
            break;
        if (rule->rights == cut->rights)
            return true;
    }
    return false;
}

bool fl_rules_continue(const struct fl_rules *present, const struct fl_rules *rules)
{
    const struct fl_str *cut = NULL;

    if (rules->serial != fl_rules_serial(present) || rules->bytes.len <= present->bytes.len)
        return false;
    for (const struct fl_access_rule *at = present->rules; at < present->rules + present->n; at++) {
        if (fl_rules_contain(rules, at))
            continue;
        if ((cut != NULL && !fl_str_equal(*cut, at->prefix)) || !finishes_prefix(rules, at))
            return false;
        cut = &at->prefix;
    }
    return true;
}

struct fl_str fl_rules_bytes(const struct fl_rules *rules)
{
    return (struct fl_str){(const char *)rules->bytes.data, rules->bytes.len};
}

size_t fl_rules_count(const struct fl_rules *rules)
{
    return rules != NULL ? rules->n : 0;
}

const struct fl_access_rule *fl_rules_at(const struct fl_rules *rules, size_t i)
{
    return &rules->rules[i];
}

/* --- Authorizing --- */

/* An unauthenticated client matches no prefix. */
static bool is_about(const struct fl_access_rule *rule, struct fl_str identity)
{
    if (!rule->is_who_prefix)
        return fl_str_equal(rule->who, identity);
    return identity.len != 0 && fl_str_has_prefix(identity, rule->who);
}

/* The first rule for exactly this identity, or the position where it would be. */
static size_t first_exact(const struct fl_rules *rules, struct fl_str identity)
{
    size_t low = rules->n_prefixes, high = rules->n;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (fl_str_compare(rules->rules[middle].who, identity) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* The next rule that gives the identity this right. Start with *at = 0. NULL: no more. */
static const struct fl_access_rule *next_rule(const struct fl_rules *rules, struct fl_str identity,
                                              enum fl_right right, size_t *at)
{
    while (*at < rules->n) {
        const struct fl_access_rule *rule = &rules->rules[*at];
        bool is_exact = *at >= rules->n_prefixes;

        if (is_exact && !is_about(rule, identity))
            return NULL;
        if (++*at == rules->n_prefixes)
            *at = first_exact(rules, identity);
        if (is_about(rule, identity) && (rule->rights & right) != 0)
            return rule;
    }
    return NULL;
}

static size_t first_place(const struct fl_rules *rules, struct fl_str identity)
{
    return rules->n_prefixes != 0 ? 0 : first_exact(rules, identity);
}

bool fl_rules_allow(const struct fl_rules *rules, struct fl_str identity, enum fl_right right,
                    struct fl_str name)
{
    const struct fl_access_rule *rule;
    size_t at;

    if (rules == NULL)
        return true;
    at = first_place(rules, identity);
    while ((rule = next_rule(rules, identity, right, &at)) != NULL) {
        if (fl_str_has_prefix(name, rule->prefix))
            return true;
    }
    return false;
}

bool fl_rules_allow_all(const struct fl_rules *rules, struct fl_str identity)
{
    for (unsigned right = FL_RIGHT_ACQUIRE; right <= FL_RIGHT_ADMIN; right <<= 1)
        if (!fl_rules_allow(rules, identity, (enum fl_right)right, FL_STR("")))
            return false;
    return true;
}

bool fl_rules_allow_everybody_all(const struct fl_rules *rules)
{
    /* No identity has a zero byte, so only the pattern "*" matches this one. */
    return fl_rules_allow_all(rules, (struct fl_str){"", 1});
}

bool fl_rules_name(const struct fl_rules *rules, struct fl_str identity)
{
    const struct fl_access_rule *rule;
    size_t at = first_place(rules, identity);

    while ((rule = next_rule(rules, identity, FL_RIGHTS_ALL, &at)) != NULL)
        if (rule->who.len != 0)
            return true;
    return false;
}

bool fl_rules_know(const struct fl_rules *rules, struct fl_str identity, enum fl_right right)
{
    size_t at;

    if (rules == NULL)
        return true;
    at = first_place(rules, identity);
    return next_rule(rules, identity, right, &at) != NULL;
}

static int compare_prefixes(const void *a, const void *b)
{
    return fl_str_compare(*(const struct fl_str *)a, *(const struct fl_str *)b);
}

void fl_rules_each_prefix(const struct fl_rules *rules, struct fl_str identity, enum fl_right right,
                          struct fl_str prefix, fl_prefix_visitor visit, void *ctx)
{
    const struct fl_access_rule *rule;
    struct fl_str *found, last = {NULL, 0};
    size_t at, n = 0;

    if (fl_rules_allow(rules, identity, right, prefix)) {
        (void)visit(ctx, prefix);
        return;
    }
    found = fl_xcalloc(rules->n, sizeof *found);
    at = first_place(rules, identity);
    while ((rule = next_rule(rules, identity, right, &at)) != NULL) {
        if (fl_str_has_prefix(rule->prefix, prefix))
            found[n++] = rule->prefix;
    }
    if (n != 0)
        qsort(found, n, sizeof *found, compare_prefixes);
    for (size_t i = 0; i < n; i++) {
        if (i != 0 && fl_str_has_prefix(found[i], last))
            continue;
        last = found[i];
        if (!visit(ctx, last))
            break;
    }
    free(found);
}

static bool note_prefix(void *ctx, struct fl_str prefix)
{
    (void)prefix;
    *(bool *)ctx = true;
    return false;
}

bool fl_rules_allow_some(const struct fl_rules *rules, struct fl_str identity, enum fl_right right,
                         struct fl_str prefix)
{
    bool is_allowed = false;

    fl_rules_each_prefix(rules, identity, right, prefix, note_prefix, &is_allowed);
    return is_allowed;
}

uint64_t fl_rules_digest(const struct fl_rules *rules, struct fl_str prefix)
{
    uint64_t digest = 0;

    for (size_t i = 0; i < fl_rules_count(rules); i++) {
        const struct fl_access_rule *rule = fl_rules_at(rules, i);
        struct fl_str names = fl_str_has_prefix(prefix, rule->prefix) ? prefix : rule->prefix;
        uint64_t rights = rule->rights & ~(unsigned)FL_RIGHT_ADMIN;
        uint64_t who = fl_hash_siphash((struct fl_hash_key){rights, rule->is_who_prefix},
                                       rule->who.data, rule->who.len);

        if (rights != 0 && fl_str_has_prefix(names, prefix))
            digest += fl_hash_siphash((struct fl_hash_key){who, 0}, names.data, names.len);
    }
    return digest;
}
