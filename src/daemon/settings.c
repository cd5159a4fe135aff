#include "daemon/settings.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "access/rules_file.h"
#include "base/alloc.h"
#include "base/assert.h"
#include "base/buf.h"
#include "base/error.h"
#include "base/file.h"
#include "base/log.h"
#include "daemon/exposure.h"
#include "recovery/durability.h"

#define WHY_BYTES FL_SETTINGS_WHY_BYTES
/* 100,000 credentials need half of this. */
#define FILE_BYTES_MAX (32u * 1024 * 1024)

/* --- Files that options name --- */

/* Rules give these words a meaning, but here they are plain names. */
static void warn_of_patterns(struct fl_settings *settings)
{
    const struct fl_credential *at;
    size_t cursor = 0;

    while ((at = fl_credentials_next(settings->credentials, &cursor)) != NULL)
        if (at->identity.data[at->identity.len - 1] == '*' ||
            fl_str_equal(at->identity, FL_STR("anonymous")))
            fl_warnings_add(
                &settings->options.warnings,
                "%s: the identity \"%.*s\" is taken literally: a credential belongs to a single "
                "name. Lists, * and anonymous have a special meaning only in the rules file",
                FL_PATH_SHOWN(settings->options.credentials), FL_STR_ARGS(at->identity));
}

static int parse_credentials(struct fl_settings *settings, struct fl_str text, char *why)
{
    uint64_t hash_key[2];
    int r;

    FL_REQUIRE(getrandom(hash_key, sizeof hash_key, 0) == (ssize_t)sizeof hash_key);
    r = fl_credentials_parse(text, hash_key, &settings->credentials, why);
    if (r == FL_OK)
        warn_of_patterns(settings);
    return r;
}

static int parse_rules(struct fl_settings *settings, struct fl_str text, char *why)
{
    settings->options.warnings.path = settings->options.rules;
    return fl_rules_parse_and_warn(text, &settings->options.warnings, &settings->rules, why);
}

/* `path` may be NULL: no such file. */
static int load_file(struct fl_settings *settings, const char *path,
                     int (*parse)(struct fl_settings *settings, struct fl_str text, char *why),
                     char *why)
{
    struct fl_buf text = FL_BUF_INIT;
    char fault[256];
    int r;

    if (path == NULL)
        return FL_OK;
    r = fl_file_read(path, FILE_BYTES_MAX, &text, why);
    if (r == FL_OK) {
        r = parse(settings, fl_buf_str(&text), fault);
        if (r < 0)
            snprintf(why, WHY_BYTES, "%s: %s", FL_PATH_SHOWN(path), fault);
    }
    fl_buf_deinit(&text);
    return r;
}

static int load_redis_certificates(struct fl_settings *settings, char *why)
{
    const struct fl_options *o = &settings->options;
    bool is_system = o->redis_ca == NULL || strcmp(o->redis_ca, "system") == 0;
    const struct fl_tls_files files = {
        .cert = o->redis_cert, .key = o->redis_key, .ca = is_system ? NULL : o->redis_ca};

    return o->fast.needs_tls || o->redis_ca != NULL || o->redis_cert != NULL
               ? fl_tls_new(&files, &settings->tls_redis, why)
               : FL_OK;
}

/* All ports use the same certificate; clients may have another CA than nodes. */
static int load_certificates(struct fl_settings *settings, char *why)
{
    const struct fl_options *o = &settings->options;
    struct fl_tls_files files = {.cert = o->tls_cert, .key = o->tls_key, .ca = o->tls_ca};
    int r;

    if (o->tls_cert == NULL)
        return FL_OK;
    r = fl_tls_new(&files, &settings->tls_peers, why);
    if (o->tls_client_ca != NULL)
        files.ca = o->tls_client_ca;
    return r == FL_OK ? fl_tls_new(&files, &settings->tls_clients, why) : r;
}

static void free_tls(struct fl_settings *settings)
{
    fl_tls_free(settings->tls_clients);
    fl_tls_free(settings->tls_peers);
    fl_tls_free(settings->tls_redis);
    settings->tls_clients = settings->tls_peers = settings->tls_redis = NULL;
}

/* The TLS files are one group, because a certificate, its key and its CA must fit together. */
static int load_tls(struct fl_settings *settings, char *why)
{
    int r = load_certificates(settings, why);

    if (r == FL_OK)
        r = load_redis_certificates(settings, why);
    if (r < 0)
        free_tls(settings);
    settings->has_tls_files = r == FL_OK;
    return r;
}

/* --- All settings --- */

void fl_settings_log_warnings(const struct fl_settings *settings)
{
    const struct fl_warnings *warnings = &settings->options.warnings;

    for (size_t i = 0; i < warnings->n; i++)
        fl_warn("daemon", "%s", warnings->lines[i]);
}

uint64_t fl_settings_stamp_access(const struct fl_options *options)
{
    return fl_file_stamp(fl_file_stamp(0, options->credentials), options->rules);
}

static struct fl_settings *settings_new(void)
{
    struct fl_settings *settings = fl_xcalloc(1, sizeof *settings);

    atomic_init(&settings->n_refs, 1);
    fl_options_init(&settings->options);
    return settings;
}

int fl_settings_load(const struct fl_option_sources *sources, struct fl_settings **ret_settings,
                     char *why)
{
    struct fl_settings *settings = settings_new();
    int r = fl_options_read(&settings->options, sources, why);

    settings->access_stamp = fl_settings_stamp_access(&settings->options);
    if (r == FL_OK)
        r = load_tls(settings, why);
    if (r == FL_OK)
        r = load_file(settings, settings->options.credentials, parse_credentials, why);
    if (r == FL_OK)
        r = load_file(settings, settings->options.rules, parse_rules, why);
    *ret_settings = settings;
    return r;
}

/* Notes that a part has failed. It refers to the part's owner rather than to `now`, so that a
 * lasting error does not keep every version of the other parts in memory. */
static void borrow_part(struct fl_settings *settings, struct fl_settings *now,
                        enum fl_settings_part part, const char *why)
{
    snprintf(settings->errors[part], WHY_BYTES, "%s", why);
    settings->lenders[part] =
        fl_settings_ref(now->lenders[part] != NULL ? now->lenders[part] : now);
}

/* The warnings remain our own. */
static void borrow_options(struct fl_settings *settings, struct fl_settings *now, const char *why)
{
    struct fl_warnings warnings = settings->options.warnings;

    settings->options.warnings = (struct fl_warnings){0};
    fl_options_deinit(&settings->options);
    settings->options = now->options;
    settings->options.warnings = warnings;
    borrow_part(settings, now, FL_SETTINGS_OPTIONS, why);
}

static bool has_identity(const struct fl_credentials *credentials, struct fl_str identity)
{
    const struct fl_credential *at;
    size_t cursor = 0;

    while ((at = fl_credentials_next(credentials, &cursor)) != NULL)
        if (fl_str_equal(at->identity, identity))
            return true;
    return false;
}

static bool adds_identity(const struct fl_credentials *next, const struct fl_credentials *now)
{
    const struct fl_credential *at;
    size_t cursor = 0;

    while (now != NULL && (at = fl_credentials_next(next, &cursor)) != NULL)
        if (fl_credentials_find(now, at->digest) == NULL && !has_identity(now, at->identity))
            return true;
    return false;
}

/* Without rules, every admitted client may do everything. So while the first rules have an error,
 * no new identity and no other CA may admit the clients that those rules should restrict. */
static void wait_for_first_rules(struct fl_settings *settings, struct fl_settings *now)
{
    static const char why[] = "the new ones wait for the first rules";

    if (settings->tls_clients != NULL) {
        free_tls(settings);
        settings->has_tls_files = false;
        snprintf(settings->errors[FL_SETTINGS_TLS], WHY_BYTES, "%s", why);
    }
    if (adds_identity(settings->credentials, now->credentials)) {
        fl_credentials_free(settings->credentials);
        borrow_part(settings, now, FL_SETTINGS_CREDENTIALS, why);
        settings->credentials = now->credentials;
    }
}

struct fl_settings *fl_settings_reload(const struct fl_option_sources *sources,
                                       const struct fl_options *running, struct fl_settings *now)
{
    struct fl_settings *settings = settings_new();
    const struct fl_options *o = &settings->options;
    char why[WHY_BYTES];

    if (sources == NULL)
        borrow_options(settings, now, "");
    else if (fl_options_read(&settings->options, sources, why) < 0 ||
             fl_exposure_check_reload(running, o, why) < 0)
        borrow_options(settings, now, why);
    settings->access_stamp = fl_settings_stamp_access(o);
    if (load_tls(settings, why) < 0)
        snprintf(settings->errors[FL_SETTINGS_TLS], WHY_BYTES, "%s", why);
    if (load_file(settings, o->credentials, parse_credentials, why) < 0) {
        borrow_part(settings, now, FL_SETTINGS_CREDENTIALS, why);
        settings->credentials = now->credentials;
        /* The first rules must wait for the first credentials, or they would refuse everybody. */
        if (now->credentials == NULL && now->rules == NULL)
            return settings;
    }
    if (load_file(settings, o->rules, parse_rules, why) < 0) {
        borrow_part(settings, now, FL_SETTINGS_RULES, why);
        settings->rules = now->rules;
        if (now->rules == NULL)
            wait_for_first_rules(settings, now);
    }
    return settings;
}

unsigned fl_settings_failed_parts(const struct fl_settings *settings)
{
    unsigned parts = 0;

    for (unsigned part = 0; part < FL_SETTINGS_PARTS; part++)
        parts |= (unsigned)(settings->errors[part][0] != '\0') << part;
    return parts;
}

/* All zero without TLS. */
static struct fl_tls_state state_of(struct fl_tls *tls)
{
    struct fl_tls_state state = {0};

    if (tls != NULL)
        fl_tls_state(tls, &state);
    return state;
}

/* Only for --check-config: development clusters start with these settings on purpose. */
static void warn_of_test_settings(const struct fl_options *o)
{
    if (o->bootstrap)
        fl_warn("daemon", "bootstrap is only for tests: nodes that lose their disks would start an "
                          "empty cluster, and grant locks that are still held. Remove it, and "
                          "create the cluster with `fencelock init`");
}

/* A node that runs there was created by --bootstrap or an earlier release, or was moved there. */
static void warn_of_directory_in_memory(const struct fl_options *o)
{
    if (!o->gateway && !o->bootstrap && o->directory != NULL &&
        fl_durability_is_lacking(o->directory))
        fl_warn("daemon",
                "the data directory %s is in memory (tmpfs or ramfs). A reboot would erase it, and "
                "the node would then not start: set \"dir\" to a directory on a disk",
                o->directory);
}

/* A certificate can have any identity, but that client can acquire only if a rule allows it. Where
 * the rules cannot tell, what is left of a template or a list gives a mistake away. */
static bool may_acquire_by_certificate(const struct fl_settings *settings, const char *identity)
{
    return strcmp(identity, "anonymous") != 0 && strpbrk(identity, "${}=") == NULL &&
           fl_rules_know(settings->rules, fl_str_from(identity), FL_RIGHT_ACQUIRE);
}

/* A misspelled identity, or a client name in its place, would silently limit nobody. */
static void warn_of_unknown_identities(const struct fl_settings *settings)
{
    const struct fl_options *o = &settings->options;
    bool takes_certs = o->tls_cert != NULL && o->tls_client_certs != FL_TLS_NO_CLIENT_CERT;
    bool is_known[FL_RATES_IDENTITIES_MAX] = {0};
    const struct fl_credential *credential;
    size_t cursor = 0;

    for (size_t i = 0; takes_certs && i < o->n_identity_rates; i++)
        is_known[i] = may_acquire_by_certificate(settings, o->identity_rates[i].identity);
    while ((credential = fl_credentials_next(settings->credentials, &cursor)) != NULL) {
        const struct fl_identity_rate *rate =
            fl_identity_rate_find(o->identity_rates, o->n_identity_rates, credential->identity);

        if (rate != NULL)
            is_known[rate - o->identity_rates] = true;
    }
    for (size_t i = 0; i < o->n_identity_rates; i++)
        if (!is_known[i])
            fl_warn("daemon",
                    "identity_acquires names \"%s\", but no credential has that identity%s: check "
                    "the spelling. This limit does not apply to client names",
                    o->identity_rates[i].identity,
                    takes_certs ? ", and no access rule names it for acquires" : "");
}

void fl_settings_warn(const struct fl_settings *settings)
{
    const struct fl_options *o = &settings->options;

    fl_settings_log_warnings(settings);
    if (o->check_config)
        warn_of_test_settings(o);
    warn_of_directory_in_memory(o);
    warn_of_unknown_identities(settings);
    if (state_of(settings->tls_peers).n_revocation_lists != 0 &&
        state_of(settings->tls_clients).n_revocation_lists == 0)
        fl_warn("daemon",
                "the revocation lists in %s cover only the certificates of nodes: add the "
                "revocation lists for clients to %s",
                o->tls_ca, o->tls_client_ca);
    /* The cluster keeps the rules of another process, or of an earlier start. */
    if (o->rules == NULL && !o->has_cluster_rules && o->credentials != NULL)
        fl_warn("daemon",
                "credentials are set, but no access rules: unless the cluster already has "
                "rules, a client needs no credential; see \"rules\" in "
                "docs/operations/security.md");
}

static void print_trusted(const char *whom, struct fl_tls *tls)
{
    struct fl_tls_state state = state_of(tls);

    if (tls == NULL)
        printf("%s: no TLS\n", whom);
    else if (state.n_cas == 0)
        printf("%s: the system's CAs\n", whom);
    else
        printf("%s: %d CAs, %d revocation lists\n", whom, state.n_cas, state.n_revocation_lists);
}

void fl_settings_print(const struct fl_settings *settings)
{
    fl_options_print(&settings->options);
    if (settings->options.has_cluster_rules)
        printf("\naccess: the cluster's access document\n");
    else
        printf("\naccess: %zu rules (serial %llu), %zu credentials\n",
               fl_rules_count(settings->rules),
               (unsigned long long)fl_rules_serial(settings->rules),
               fl_credentials_count(settings->credentials));
    print_trusted("clients", settings->tls_clients);
    print_trusted("nodes", settings->tls_peers);
    if (settings->options.redis != NULL)
        print_trusted("Redis", settings->tls_redis);
}

struct fl_settings *fl_settings_ref(struct fl_settings *settings)
{
    atomic_fetch_add(&settings->n_refs, 1);
    return settings;
}

void fl_settings_unref(struct fl_settings *settings)
{
    if (settings == NULL || atomic_fetch_sub(&settings->n_refs, 1) > 1)
        return;
    if (settings->lenders[FL_SETTINGS_CREDENTIALS] == NULL)
        fl_credentials_free(settings->credentials);
    if (settings->lenders[FL_SETTINGS_RULES] == NULL)
        fl_rules_free(settings->rules);
    if (settings->lenders[FL_SETTINGS_OPTIONS] == NULL)
        fl_options_deinit(&settings->options);
    else
        fl_warnings_deinit(&settings->options.warnings);
    free_tls(settings);
    for (unsigned part = 0; part < FL_SETTINGS_PARTS; part++)
        fl_settings_unref(settings->lenders[part]);
    free(settings);
}
