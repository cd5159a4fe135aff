#include "daemon/certificates.h"

#include <string.h>
#include <time.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"

#define CHECK_EVERY_MS 1000
#define LOG_EVERY_US   10000000
/* Warn when a tenth of a certificate's lifetime is left: its automatic renewal has failed. */
#define WARN_LIFETIME_PART 10

enum { CLIENTS, PEERS, REDIS, N_USES };

/* --- Refused connections --- */

static void on_refused(void *ctx, const char *peer, const char *why)
{
    struct fl_refusals *refused = ctx;
    uint64_t now_us = fl_monotonic_us();

    if (peer[0] == '\0') /* it disconnected before we read its address */
        peer = "an unknown address";
    if (refused->logged_us != 0 && now_us - refused->logged_us < LOG_EVERY_US) {
        refused->n_unlogged++;
        return;
    }
    if (refused->n_unlogged > 0)
        fl_warn("tls",
                "failed TLS connection from %s to the %s port: %s (%llu earlier failures not "
                "logged)",
                peer, refused->port, why, (unsigned long long)refused->n_unlogged);
    else
        fl_warn("tls", "failed TLS connection from %s to the %s port: %s", peer, refused->port,
                why);
    refused->logged_us = now_us;
    refused->n_unlogged = 0;
}

/* --- Life --- */

void fl_certificates_init(struct fl_certificates *c, const struct fl_settings *settings)
{
    const struct fl_options *o = &settings->options;

    *c = (struct fl_certificates){
        .settings = settings,
        .redis = settings->tls_redis,
        .refused = {{.port = "client"}, {.port = "peer"}},
    };
    c->clients = (struct fl_tls_terms){
        .tls = settings->tls_clients,
        .demand = o->tls_client_certs,
        .refused = on_refused,
        .ctx = &c->refused[CLIENTS],
    };
    c->peers = (struct fl_peer_tls){
        .terms = {.tls = settings->tls_peers,
                  .protocol = "fencelock-peer",
                  .demand = FL_TLS_REQUIRED_CLIENT_CERT,
                  .requires_server_cert = true,
                  .refused = on_refused,
                  .ctx = &c->refused[PEERS]},
        .names = o->peer_names,
        .n_names = o->n_peer_names,
        .cluster = o->cluster,
        .node_id = o->node_id,
    };
}

const struct fl_tls_terms *fl_certificates_clients(const struct fl_certificates *c)
{
    return c->clients.tls != NULL ? &c->clients : NULL;
}

const struct fl_peer_tls *fl_certificates_peers(const struct fl_certificates *c)
{
    return c->peers.terms.tls != NULL ? &c->peers : NULL;
}

/* --- Changes --- */

static const char *format_time(int64_t time_s, char out[32])
{
    time_t time = (time_t)time_s;
    struct tm broken;

    strftime(out, 32, "%Y-%m-%d %H:%M:%S UTC", gmtime_r(&time, &broken));
    return out;
}

/* NULL: no TLS. */
static struct fl_tls *tls_of(const struct fl_certificates *c, int use)
{
    struct fl_tls *const all[N_USES] = {c->clients.tls, c->peers.terms.tls, c->redis};

    return all[use];
}

static bool expires_soon(int64_t from_s, int64_t until_s)
{
    return (int64_t)time(NULL) >= until_s - (until_s - from_s) / WARN_LIFETIME_PART;
}

static void warn_before_expiry(struct fl_certificates *c, int use, const char *path)
{
    struct fl_tls_state state;
    char text[32];

    if (path == NULL || tls_of(c, use) == NULL)
        return;
    fl_tls_state(tls_of(c, use), &state);
    if (state.cert_until_s == c->warned_of_s[use] ||
        !expires_soon(state.cert_from_s, state.cert_until_s))
        return;
    c->warned_of_s[use] = state.cert_until_s;
    fl_warn("tls",
            "the certificate %s expires on %s: replace the file; no restart is needed. This is the "
            "earliest expiry in the file, and may belong to an intermediate CA",
            path, format_time(state.cert_until_s, text));
}

static void warn_before_list_expiry(struct fl_certificates *c, int use, const char *path)
{
    struct fl_tls_state state;
    char text[32];

    if (path == NULL || tls_of(c, use) == NULL)
        return;
    fl_tls_state(tls_of(c, use), &state);
    if (state.list_until_s == 0 || state.list_until_s == c->warned_of_list_s[use] ||
        !expires_soon(state.list_from_s, state.list_until_s))
        return;
    c->warned_of_list_s[use] = state.list_until_s;
    fl_warn("tls",
            "a revocation list in %s expires on %s: replace it before then, or all certificates "
            "from its CA will be refused",
            path, format_time(state.list_until_s, text));
}

static size_t read_expiries(const void *ctx, struct fl_expiry ret_expiries[FL_EXPIRIES_MAX])
{
    /* Clients and peers see the same certificate. */
    static const char *const certs[N_USES] = {[CLIENTS] = "node", [REDIS] = "redis"};
    static const char *const cas[N_USES] = {"client_ca", "ca", "redis_ca"};
    size_t n = 0;

    for (int use = 0; use < N_USES; use++) {
        struct fl_tls_state s = {0};

        if (tls_of(ctx, use) != NULL)
            fl_tls_state(tls_of(ctx, use), &s);
        if (s.cert_until_s != 0 && certs[use] != NULL)
            ret_expiries[n++] =
                (struct fl_expiry){certs[use], false, s.cert_from_s, s.cert_until_s};
        if (s.ca_until_s != 0)
            ret_expiries[n++] = (struct fl_expiry){cas[use], false, 0, s.ca_until_s};
        if (s.list_until_s != 0)
            ret_expiries[n++] = (struct fl_expiry){cas[use], true, s.list_from_s, s.list_until_s};
    }
    return n;
}

struct fl_expiry_source fl_certificates_expiries(const struct fl_certificates *c)
{
    return (struct fl_expiry_source){read_expiries, c};
}

/* NULL: its certificate is right for its address, or it has none. */
static const char *unproven_address(const struct fl_certificates *c)
{
    const struct fl_options *o = &c->settings->options;
    const char *address = o->gateway ? NULL : fl_options_peer(o, o->node_id);

    return address != NULL && !fl_peer_tls_proves_node(&c->peers, o->node_id, address) ? address
                                                                                       : NULL;
}

/* Whether the files fail this process's own certificate. A node without peers may have one that
 * only its clients trust, so there only a change from success to failure counts. */
static bool fails_itself(struct fl_certificates *c, int use)
{
    const struct fl_options *o = &c->settings->options;
    char why[FL_TLS_WHY_BYTES];
    bool trusts_itself = fl_tls_trusts_itself(tls_of(c, use), why);

    c->has_trusted_itself |= trusts_itself;
    if (o->gateway || o->n_peers > 1)
        return !trusts_itself || unproven_address(c) != NULL;
    return !trusts_itself && c->has_trusted_itself;
}

/* Files that fail our own certificate are probably a mistake, and no peer could connect again. So
 * they are not approved, and close only the connections that they revoke. Nothing can show such a
 * mistake in the files for Redis, which are therefore never approved.
 *
 * True: files are newly approved. */
static bool note_trust(struct fl_certificates *c)
{
    const struct fl_options *o = &(c->reloaded != NULL ? c->reloaded : c->settings)->options;
    bool has_approved;

    if (tls_of(c, PEERS) == NULL)
        return false;
    c->unapplied->has[FL_UNAPPLIED_CERTIFICATE] = fails_itself(c, PEERS);
    if (c->unapplied->has[FL_UNAPPLIED_CERTIFICATE])
        return false;
    has_approved = fl_tls_approve_files(tls_of(c, PEERS));
    /* The same file may have been read at another time for the client ports. */
    if (o->tls_client_ca != NULL || !fails_itself(c, CLIENTS))
        has_approved |= fl_tls_approve_files(tls_of(c, CLIENTS));
    return has_approved;
}

static void warn_if_untrusted(const struct fl_certificates *c)
{
    char why[FL_TLS_WHY_BYTES];

    if (tls_of(c, PEERS) == NULL)
        return;
    if (!fl_tls_trusts_itself(tls_of(c, PEERS), why))
        fl_warn("tls", "nodes with the same tls_ca will refuse this process's certificate: %s",
                why);
    if (unproven_address(c) != NULL)
        fl_warn("tls",
                "other nodes will refuse this node: tls_cert must contain this node's peer_name if "
                "that is set, and otherwise the host of %s",
                unproven_address(c));
    if (c->unapplied != NULL && c->unapplied->has[FL_UNAPPLIED_CERTIFICATE])
        fl_warn("tls", "the TLS files fail this process's own certificate, so they close no open "
                       "connection unless they revoke its certificate: correct the files");
}

static void warn_before_all_expiries(struct fl_certificates *c)
{
    const struct fl_options *o = &(c->reloaded != NULL ? c->reloaded : c->settings)->options;

    warn_before_expiry(c, CLIENTS, o->tls_cert); /* also for peers */
    warn_before_expiry(c, REDIS, o->redis_cert);
    warn_before_list_expiry(c, CLIENTS, o->tls_client_ca);
    warn_before_list_expiry(c, PEERS, o->tls_ca);
    warn_before_list_expiry(c, REDIS, o->redis_ca);
}

void fl_certificates_warn(struct fl_certificates *c)
{
    warn_if_untrusted(c);
    warn_before_all_expiries(c);
}

/* Of the last reload of these files. */
static void log_change(const struct fl_certificates *c, int use)
{
    static const char *const others[N_USES] = {"clients", "nodes", "Redis servers"};
    struct fl_tls_state state;
    char text[32];

    fl_tls_state(tls_of(c, use), &state);
    if (state.change.has_new_cert && use != PEERS) /* they see the same as clients */
        fl_info("tls", "loaded a new certificate%s; it expires on %s",
                use == REDIS ? " for Redis servers" : "", format_time(state.cert_until_s, text));
    if (state.change.cas_added != 0 || state.change.cas_removed != 0)
        fl_info("tls", "the CAs for %s changed: %d added, %d removed", others[use],
                state.change.cas_added, state.change.cas_removed);
    if (state.change.cas_removed != 0)
        fl_warn("tls", "%s with a certificate of a removed CA can no longer connect", others[use]);
    if (state.change.cas_removed != 0 && state.change.cas_added != 0 && use != REDIS)
        fl_warn("tls",
                "a CA for %s was swapped in one step, so its open connections stay for %d minutes. "
                "If that CA is compromised, restart this process",
                others[use], FL_TLS_SWAP_MS / 60000);
    if (state.change.has_new_lists)
        fl_info("tls", "the revocation lists for %s changed: there are %d now", others[use],
                state.n_revocation_lists);
}

static void log_results(struct fl_certificates *c)
{
    for (size_t i = 0; i < FL_ARRAY_LEN(c->results); i++) {
        const struct fl_certificates_result *result = &c->results[i];

        if (result->code < 0 && result->previous_code >= 0 &&
            (i == 0 || strcmp(result->why, c->results[0].why) != 0))
            fl_error("tls", "cannot load the new certificates, keeping the old ones: %s",
                     result->why);
        if (result->code > 0)
            log_change(c, (int)i);
    }
    if (c->results[CLIENTS].code > 0 || c->results[PEERS].code > 0)
        warn_if_untrusted(c);
    if (c->results[REDIS].code > 0)
        fl_info("tls", "loaded new certificates for connections to Redis servers");
    warn_before_all_expiries(c);
}

static void note_results(struct fl_certificates *c)
{
    bool has_invalid_files = false, has_changed = false;

    for (int use = 0; use < N_USES; use++) {
        has_invalid_files |= c->results[use].code < 0;
        has_changed |= c->results[use].code > 0;
    }
    c->unapplied->has[FL_UNAPPLIED_TLS] = has_invalid_files;
    /* Without a change of the files, a certificate becomes valid when its time begins. */
    if (has_changed || c->unapplied->has[FL_UNAPPLIED_CERTIFICATE])
        has_changed |= note_trust(c);
    if (has_changed && !uv_is_closing((uv_handle_t *)&c->timer))
        c->changed(c->ctx);
}

/* On a worker thread. */
static void reload_files(uv_work_t *work)
{
    struct fl_certificates *c = work->data;

    for (int use = 0; use < N_USES; use++) {
        struct fl_certificates_result *result = &c->results[use];
        struct fl_tls *tls = tls_of(c, use);
        uint64_t before = result->stamp;

        if (tls == NULL)
            continue;
        result->previous_code = result->code;
        /* Half a CA file is valid, too, but lacks CAs or revocation lists. */
        result->stamp = fl_tls_stamp(tls);
        result->code = result->stamp == before ? fl_tls_refresh(tls, result->why) : 0;
    }
}

static void on_files_reloaded(uv_work_t *work, int status)
{
    struct fl_certificates *c = work->data;

    (void)status; /* never cancelled */
    c->is_loading = false;
    note_results(c);
    log_results(c);
}

static void check_swaps(struct fl_certificates *c)
{
    uint64_t now_ms = fl_boot_ms();

    for (int use = CLIENTS; use <= PEERS; use++)
        if (tls_of(c, use) != NULL &&
            fl_tls_has_swap_ended(tls_of(c, use), c->swaps_checked_ms, now_ms))
            c->changed(c->ctx);
    c->swaps_checked_ms = now_ms;
}

static void on_timer(uv_timer_t *timer)
{
    struct fl_certificates *c = timer->data;

    check_swaps(c);
    if (c->is_loading) /* the last one still runs: a disk hangs */
        return;
    c->is_loading = true;
    FL_REQUIRE(uv_queue_work(timer->loop, &c->work, reload_files, on_files_reloaded) == 0);
}

static bool uses_tls(const struct fl_certificates *c)
{
    return c->clients.tls != NULL || c->redis != NULL;
}

void fl_certificates_watch(struct fl_certificates *c, struct fl_loop *loop,
                           struct fl_unapplied *unapplied)
{
    c->unapplied = unapplied;
    if (!uses_tls(c))
        return;
    FL_REQUIRE(uv_timer_init(fl_loop_uv(loop), &c->timer) == 0);
    c->timer.data = c->work.data = c;
    FL_REQUIRE(uv_timer_start(&c->timer, on_timer, CHECK_EVERY_MS, CHECK_EVERY_MS) == 0);
    (void)note_trust(c);
    fl_certificates_warn(c);
}

void fl_certificates_stop(struct fl_certificates *c)
{
    if (uses_tls(c))
        uv_close((uv_handle_t *)&c->timer, NULL);
    fl_settings_unref(c->reloaded);
    c->reloaded = NULL;
}

static void replace_tls(const struct fl_certificates *c, int use, struct fl_tls *next,
                        const char *who)
{
    struct fl_tls *now = tls_of(c, use);

    if ((now != NULL) != (next != NULL)) {
        fl_warn("tls", "the TLS setting for %s changed: restart to apply it", who);
    } else if (now != NULL) {
        fl_tls_replace_files(now, next);
        log_change(c, use);
    }
}

void fl_certificates_apply(struct fl_certificates *c, struct fl_settings *settings)
{
    if (!settings->has_tls_files)
        return;
    fl_settings_unref(c->reloaded);
    c->reloaded = fl_settings_ref(settings);
    replace_tls(c, CLIENTS, settings->tls_clients, "clients");
    replace_tls(c, PEERS, settings->tls_peers, "peers");
    replace_tls(c, REDIS, settings->tls_redis, "Redis");
    (void)note_trust(c);
    warn_if_untrusted(c);
    c->changed(c->ctx);
}
