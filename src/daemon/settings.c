#include "daemon/settings.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/error.h"
#include "base/log.h"
#include "daemon/exposure.h"
#include "recovery/durability.h"

#define WHY_BYTES FL_SETTINGS_WHY_BYTES

/* --- Files that options name --- */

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

    if (r == FL_OK)
        r = load_tls(settings, why);
    *ret_settings = settings;
    return r;
}

/* Refers to the options' owner rather than to `now`, so that a lasting error does not keep every
 * version of the TLS files in memory. The warnings remain our own. */
static void borrow_options(struct fl_settings *settings, struct fl_settings *now, const char *why)
{
    struct fl_warnings warnings = settings->options.warnings;

    settings->options.warnings = (struct fl_warnings){0};
    fl_options_deinit(&settings->options);
    settings->options = now->options;
    settings->options.warnings = warnings;
    snprintf(settings->errors[FL_SETTINGS_OPTIONS], WHY_BYTES, "%s", why);
    settings->lender = fl_settings_ref(now->lender != NULL ? now->lender : now);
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
    if (load_tls(settings, why) < 0)
        snprintf(settings->errors[FL_SETTINGS_TLS], WHY_BYTES, "%s", why);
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

void fl_settings_warn(const struct fl_settings *settings)
{
    const struct fl_options *o = &settings->options;

    fl_settings_log_warnings(settings);
    if (o->check_config)
        warn_of_test_settings(o);
    warn_of_directory_in_memory(o);
    if (state_of(settings->tls_peers).n_revocation_lists != 0 &&
        state_of(settings->tls_clients).n_revocation_lists == 0)
        fl_warn("daemon",
                "the revocation lists in %s cover only the certificates of nodes: add the "
                "revocation lists for clients to %s",
                o->tls_ca, o->tls_client_ca);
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
    printf("\naccess: %s\n", settings->options.has_cluster_rules
                                 ? "the cluster's access document"
                                 : "open, unless the cluster has an access document");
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
    if (settings->lender == NULL)
        fl_options_deinit(&settings->options);
    else
        fl_warnings_deinit(&settings->options.warnings);
    free_tls(settings);
    fl_settings_unref(settings->lender);
    free(settings);
}
