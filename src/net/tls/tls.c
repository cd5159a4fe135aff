#include "net/tls/tls.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/alloc.h"
#include "base/background_task.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/file.h"
#include "base/log.h"
#include "base/process.h"
#include "net/tls/pem.h"
#include "net/tls/recheck.h"
#include "net/tls/revocation.h"
#include "net/tls/swapped_cas.h"
#include "net/tls/system_cas.h"
#include "net/tls/tls_cert.h"

/* Limits the work for certificates from clients. Normal chains have a few kilobytes. */
#define CHAIN_BYTES_MAX (32 * 1024)
#define CHAIN_DEPTH_MAX 8

enum { CERT, KEY, CA, N_FILES };

/* The loaded certificates. Connections keep a reference. */
struct creds {
    atomic_uint refs;
    SSL_CTX *ctx;
    bool serves_only_tls_1_3;  /* because of MinProtocol in openssl.cnf */
    BIO_METHOD *bio;           /* reads and writes the buffers of a connection */
    STACK_OF(X509_CRL) * crls; /* owned; those of the CA file */
    STACK_OF(X509) * cas;      /* the same */
    struct fl_swapped_cas swapped;
    struct fl_tls_state dates;
    atomic_bool is_approved;
};

struct fl_tls {
    atomic_uint refs;        /* the owner's, and the refresh's */
    struct refresh *refresh; /* in progress; NULL: none */
    pthread_mutex_t mutex;   /* for `creds`, and never held for long */
    struct creds *creds;
    atomic_ullong refused;

    pthread_mutex_t reading; /* for the following; held while reading files */
    char *files[N_FILES];    /* owned; NULL: none */
    uint64_t read;           /* the stamp of the files in use */
};

/* Reloads the files in the background. */
struct refresh {
    struct fl_background_task task;
    struct fl_tls *tls; /* a reference */
};

struct fl_tls_stream {
    const struct fl_tls_terms *terms;
    struct creds *creds; /* a reference */
    SSL *ssl;
    struct fl_buf *out;
    const uint8_t *in; /* borrowed: what the SSL has not taken yet */
    size_t in_len;
    char *name; /* owned; expected in the server's certificate; NULL: we are the server */
    bool has_begun, is_plain, is_nomem;
    char why[FL_TLS_WHY_BYTES];
};

/* --- exit(): if the application used OpenSSL 3 before us, OpenSSL frees memory that our threads
 * still use --- */

static pthread_rwlock_t use = PTHREAD_RWLOCK_INITIALIZER;
static unsigned used_in; /* the generation of the process */

/* Blocks our threads at their next use of OpenSSL, forever: so nobody may wait for them. */
static void end_use(void)
{
    struct timespec limit;

    if (used_in != fl_process_generation())
        return; /* after a fork, the threads with the lock do not exist */
    fl_process_begin_exit();
    clock_gettime(CLOCK_REALTIME, &limit);
    limit.tv_sec++; /* a thread may hang while it reads a file */
    (void)pthread_rwlock_timedwrlock(&use, &limit);
}

static void begin_use(void)
{
    used_in = fl_process_generation();
#if OPENSSL_VERSION_MAJOR < 4
    (void)OPENSSL_atexit(end_use);
#else
    (void)end_use; /* OpenSSL 4 does not clean up at exit() by itself */
#endif
}

/* Until the end of the block. */
#define USING_OPENSSL __attribute__((cleanup(leave_use), unused)) int use_error = enter_use()

static int enter_use(void)
{
    return pthread_rwlock_rdlock(&use); /* fails in the thread that ended the use */
}

static void leave_use(const int *error)
{
    if (*error == 0)
        pthread_rwlock_unlock(&use);
}

/* --- The BIO of a connection --- */

static int read_input(BIO *bio, char *data, int size)
{
    struct fl_tls_stream *s = BIO_get_data(bio);
    size_t len = s->in_len < (size_t)size ? s->in_len : (size_t)size;

    BIO_clear_retry_flags(bio);
    if (len == 0) {
        BIO_set_retry_read(bio);
        return -1;
    }
    memcpy(data, s->in, len);
    s->in += len;
    s->in_len -= len;
    return (int)len;
}

static int write_output(BIO *bio, const char *data, int len)
{
    struct fl_tls_stream *s = BIO_get_data(bio);

    BIO_clear_retry_flags(bio);
    if (fl_buf_try_put(s->out, data, (size_t)len) == FL_OK)
        return len;
    s->is_nomem = true;
    return -1;
}

static long control(BIO *bio, int command, long number, void *ctx)
{
    (void)bio;
    (void)number;
    (void)ctx;
    return command == BIO_CTRL_FLUSH;
}

static BIO_METHOD *new_bio_method(void)
{
    BIO_METHOD *method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "fencelock");

    if (method == NULL)
        return NULL;
    BIO_meth_set_read(method, read_input);
    BIO_meth_set_write(method, write_output);
    BIO_meth_set_ctrl(method, control);
    return method;
}

/* --- Checking the peer --- */

static int verify_not_revoked(int is_good, X509_STORE_CTX *ctx, const struct creds *creds)
{
    if (!is_good || !fl_revocation_applies(creds->crls, ctx))
        return is_good;
    X509_STORE_CTX_set_error(ctx, X509_V_ERR_CERT_REVOKED);
    return 0;
}

static int verify_certificate(int is_good, X509_STORE_CTX *ctx)
{
    const SSL *ssl = X509_STORE_CTX_get_ex_data(ctx, SSL_get_ex_data_X509_STORE_CTX_idx());
    struct fl_tls_stream *s = SSL_get_app_data(ssl);

    is_good = verify_not_revoked(is_good, ctx, s->creds);
    if (is_good && s->name == NULL && s->terms->requires_server_cert &&
        X509_STORE_CTX_get_error_depth(ctx) == 0 &&
        X509_check_purpose(X509_STORE_CTX_get0_cert(ctx), X509_PURPOSE_SSL_SERVER, 0) != 1) {
        X509_STORE_CTX_set_error(ctx, X509_V_ERR_INVALID_PURPOSE);
        is_good = 0;
    }
    /* OpenSSL itself checks only host names and IP addresses. */
    if (is_good && s->name != NULL && fl_tls_name_is_uri(s->name) &&
        X509_STORE_CTX_get_error_depth(ctx) == 0 &&
        !fl_tls_cert_matches_name(X509_STORE_CTX_get0_cert(ctx), s->name)) {
        X509_STORE_CTX_set_error(ctx, X509_V_ERR_HOSTNAME_MISMATCH);
        is_good = 0;
    }
    if (!is_good)
        fl_tls_cert_fault(ctx, s->name, s->why, sizeof s->why);
    return is_good;
}

static int choose_protocol(SSL *ssl, const unsigned char **out, unsigned char *out_len,
                           const unsigned char *offered, unsigned offered_len, void *arg)
{
    const struct fl_tls_stream *s = SSL_get_app_data(ssl);
    size_t len;

    (void)arg;
    if (s->terms->protocol == NULL)
        return SSL_TLSEXT_ERR_NOACK;
    len = strlen(s->terms->protocol);
    for (unsigned at = 0; at < offered_len; at += offered[at] + 1u) {
        if (offered[at] == len && at + len < offered_len &&
            memcmp(offered + at + 1, s->terms->protocol, len) == 0) {
            *out = offered + at + 1;
            *out_len = (unsigned char)len;
            return SSL_TLSEXT_ERR_OK;
        }
    }
    return SSL_TLSEXT_ERR_ALERT_FATAL;
}

static bool is_protocol_agreed(const struct fl_tls_stream *s)
{
    const unsigned char *chosen;
    unsigned len;

    if (s->terms->protocol == NULL)
        return true;
    SSL_get0_alpn_selected(s->ssl, &chosen, &len);
    return len == strlen(s->terms->protocol) && memcmp(chosen, s->terms->protocol, len) == 0;
}

/* --- Reading the files --- */

/* Whether any recorded OpenSSL error was out of memory. */
static bool is_out_of_memory(void)
{
    bool is_found = false;
    unsigned long error;

    while ((error = ERR_get_error()) != 0)
        is_found = is_found || ERR_GET_REASON(error) == ERR_R_MALLOC_FAILURE;
    return is_found;
}

/* Sets `why` and returns `error`, or FL_E_NOMEM if that was the cause. */
__attribute__((format(printf, 3, 4))) static int fail_with(char *why, int error, const char *format,
                                                           ...)
{
    va_list args;

    if (is_out_of_memory()) {
        error = FL_E_NOMEM;
        snprintf(why, FL_TLS_WHY_BYTES, "%s", fl_error_text(error));
    } else {
        va_start(args, format);
        vsnprintf(why, FL_TLS_WHY_BYTES, format, args);
        va_end(args);
    }
    return error;
}

static int64_t unix_time(const ASN1_TIME *time)
{
    struct tm broken;

    return ASN1_TIME_to_tm(time, &broken) == 1 ? (int64_t)timegm(&broken) : 0;
}

/* A chain is invalid as soon as one of its certificates is. */
static void note_first_expiry(struct fl_tls_state *dates, const STACK_OF(X509) * chain)
{
    for (int i = 0; i < sk_X509_num(chain); i++) {
        const X509 *cert = sk_X509_value(chain, i);
        int64_t until_s = unix_time(X509_get0_notAfter(cert));

        if (i != 0 && until_s >= dates->cert_until_s)
            continue;
        dates->cert_from_s = unix_time(X509_get0_notBefore(cert));
        dates->cert_until_s = until_s;
    }
}

static int use_certificate(struct creds *creds, char *const *files, const struct fl_pem *pems,
                           char *why)
{
    X509 *cert = sk_X509_value(pems[CERT].certs, 0);
    bool is_used;

    if (cert == NULL)
        return fail_with(why, FL_E_INVALID, "no certificate in %s", FL_PATH_SHOWN(files[CERT]));
    if (pems[KEY].key == NULL)
        return fail_with(why, FL_E_INVALID, "no private key in %s", FL_PATH_SHOWN(files[KEY]));
    is_used = SSL_CTX_use_certificate(creds->ctx, cert) == 1;
    for (int i = 1; is_used && i < sk_X509_num(pems[CERT].certs); i++)
        is_used = SSL_CTX_add1_chain_cert(creds->ctx, sk_X509_value(pems[CERT].certs, i)) == 1;
    if (!is_used)
        return fail_with(why, FL_E_INVALID,
                         "a certificate in %s has a weak or unsupported key or signature",
                         FL_PATH_SHOWN(files[CERT]));
    if (SSL_CTX_use_PrivateKey(creds->ctx, pems[KEY].key) != 1 ||
        SSL_CTX_check_private_key(creds->ctx) != 1)
        return fail_with(why, FL_E_INVALID,
                         "the private key in %.90s does not match the certificate in %.90s",
                         files[KEY], files[CERT]);
    note_first_expiry(&creds->dates, pems[CERT].certs);
    return FL_OK;
}

/* False: out of memory. */
static bool add_trusted(struct creds *creds, const struct fl_pem *pem)
{
    X509_STORE *store = SSL_CTX_get_cert_store(creds->ctx);
    const X509_CRL *expiring = fl_revocation_next_to_expire(pem->crls);

    if (expiring != NULL) {
        creds->dates.list_from_s = unix_time(X509_CRL_get0_lastUpdate(expiring));
        creds->dates.list_until_s = unix_time(X509_CRL_get0_nextUpdate(expiring));
    }
    creds->dates.n_cas = sk_X509_num(pem->certs);
    creds->dates.n_revocation_lists = sk_X509_CRL_num(pem->crls);
    for (int i = 0; i < creds->dates.n_cas; i++) {
        X509 *ca = sk_X509_value(pem->certs, i);
        int64_t until_s = unix_time(X509_get0_notAfter(ca));

        if (X509_STORE_add_cert(store, ca) != 1 || SSL_CTX_add_client_CA(creds->ctx, ca) != 1)
            return false;
        if (i == 0 || until_s < creds->dates.ca_until_s)
            creds->dates.ca_until_s = until_s;
    }
    /* With one revocation list, OpenSSL requires one for each CA that signs certificates. */
    for (int i = 0; i < creds->dates.n_revocation_lists; i++) {
        if (X509_STORE_add_crl(store, sk_X509_CRL_value(pem->crls, i)) != 1 ||
            X509_STORE_set_flags(store, X509_V_FLAG_CRL_CHECK) != 1)
            return false;
    }
    return true;
}

static int use_trusted(struct creds *creds, const char *path, const struct fl_pem *pem, char *why)
{
    if (path == NULL) {
        if (!fl_system_cas_trust(creds->ctx))
            return fail_with(why, FL_E_INVALID, "cannot read the system's CA certificates");
        return FL_OK;
    }
    if (sk_X509_num(pem->certs) == 0)
        return fail_with(why, FL_E_INVALID, "no CA certificate in %s", FL_PATH_SHOWN(path));
    return add_trusted(creds, pem) ? FL_OK
                                   : fail_with(why, FL_E_NOMEM, "%s", fl_error_text(FL_E_NOMEM));
}

/* Otherwise OpenSSL builds and verifies the chain of a lone certificate in each handshake. Like
 * that chain, this one may be incomplete: the peer decides. Peers must have the root anyway. */
static void build_own_chain(SSL_CTX *ctx)
{
    const long flags = SSL_BUILD_CHAIN_FLAG_NO_ROOT | SSL_BUILD_CHAIN_FLAG_IGNORE_ERROR |
                       SSL_BUILD_CHAIN_FLAG_CLEAR_ERROR;
    X509_VERIFY_PARAM *trust = X509_STORE_get0_param(SSL_CTX_get_cert_store(ctx));

    /* With this flag, the chain would end at the first issuer in the CA file. */
    X509_VERIFY_PARAM_clear_flags(trust, X509_V_FLAG_PARTIAL_CHAIN);
    if (SSL_CTX_build_cert_chain(ctx, flags) > 0)
        SSL_CTX_set_mode(ctx, SSL_MODE_NO_AUTO_CHAIN);
    X509_VERIFY_PARAM_set_flags(trust, X509_V_FLAG_PARTIAL_CHAIN);
}

/* Whether `crls` has a revocation list that `known` lacks. */
static bool has_other_crl(const STACK_OF(X509_CRL) * crls, const STACK_OF(X509_CRL) * known)
{
    for (int i = 0; i < sk_X509_CRL_num(crls); i++) {
        bool is_used = false;

        for (int k = 0; k < sk_X509_CRL_num(known) && !is_used; k++)
            is_used = X509_CRL_match(sk_X509_CRL_value(crls, i), sk_X509_CRL_value(known, k)) == 0;
        if (!is_used)
            return true;
    }
    return false;
}

static int load_files(struct creds *creds, char *const *files, char *why)
{
    struct fl_pem pems[N_FILES] = {0};
    int r = FL_OK;

    for (int i = 0; i < N_FILES && r == FL_OK; i++)
        r = files[i] != NULL ? fl_pem_read(files[i], &pems[i], why) : FL_OK;
    if (r < 0 && is_out_of_memory())
        r = fail_with(why, FL_E_NOMEM, "%s", fl_error_text(FL_E_NOMEM));
    for (int i = CERT; i <= KEY && r == FL_OK; i++) {
        if (has_other_crl(pems[i].crls, pems[CA].crls))
            r = fail_with(why, FL_E_INVALID,
                          "the revocation list in %s has no effect: move it to the CA file",
                          FL_PATH_SHOWN(files[i]));
    }
    if (r == FL_OK && files[CERT] != NULL)
        r = use_certificate(creds, files, pems, why);
    if (r == FL_OK)
        r = use_trusted(creds, files[CA], &pems[CA], why);
    if (r == FL_OK && sk_X509_num(pems[CERT].certs) == 1)
        build_own_chain(creds->ctx);
    creds->crls = pems[CA].crls;
    creds->cas = pems[CA].certs;
    pems[CA].crls = NULL;
    pems[CA].certs = NULL;
    for (int i = 0; i < N_FILES; i++)
        fl_pem_deinit(&pems[i]);
    return r;
}

static bool set_up(struct creds *creds)
{
    SSL_CTX *ctx = creds->ctx;

    /* A new context has the settings of openssl.cnf. Its MinProtocol applies to the ports that we
     * serve. Outgoing connections still allow TLS 1.2, which may be all that a Redis server has. */
    creds->serves_only_tls_1_3 = SSL_CTX_get_min_proto_version(ctx) > TLS1_2_VERSION;
    /* Renegotiation would let a client cause unlimited work. */
    SSL_CTX_set_options(ctx, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_NO_TICKET |
                                 SSL_OP_CIPHER_SERVER_PREFERENCE);
    SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ENABLE_PARTIAL_WRITE);
    SSL_CTX_set_read_ahead(ctx, 1);
    SSL_CTX_set_max_cert_list(ctx, CHAIN_BYTES_MAX);
    SSL_CTX_set_verify_depth(ctx, CHAIN_DEPTH_MAX);
    SSL_CTX_set_alpn_select_cb(ctx, choose_protocol, NULL);
    return SSL_CTX_set_num_tickets(ctx, 0) == 1 &&
           SSL_CTX_set_min_proto_version(ctx, TLS1_2_VERSION) == 1 &&
           SSL_CTX_set_cipher_list(ctx, "ECDHE+AESGCM:ECDHE+CHACHA20") == 1 &&
           /* Trust every certificate in the file, not only self-signed ones. */
           X509_STORE_set_flags(SSL_CTX_get_cert_store(ctx), X509_V_FLAG_PARTIAL_CHAIN) == 1;
}

static uint64_t stamp_of(char *const *files)
{
    uint64_t stamp = 0;

    for (int i = 0; i < N_FILES; i++)
        stamp = fl_file_stamp(stamp, files[i]);
    return stamp;
}

static void creds_unref(struct creds *creds)
{
    if (creds == NULL || atomic_fetch_sub(&creds->refs, 1) > 1)
        return;
    SSL_CTX_free(creds->ctx);
    sk_X509_CRL_pop_free(creds->crls, X509_CRL_free);
    sk_X509_pop_free(creds->cas, X509_free);
    fl_swapped_cas_deinit(&creds->swapped);
    BIO_meth_free(creds->bio);
    free(creds);
}

static int read_files(char *const *files, struct creds **ret_creds, char *why)
{
    USING_OPENSSL;
    struct creds *creds = calloc(1, sizeof *creds);
    int r = FL_E_NOMEM;

    ERR_clear_error();
    snprintf(why, FL_TLS_WHY_BYTES, "%s", fl_error_text(r));
    if (creds == NULL)
        return r;
    atomic_init(&creds->refs, 1);
    creds->ctx = SSL_CTX_new(TLS_method());
    creds->bio = new_bio_method();
    if (creds->ctx != NULL && creds->bio != NULL && set_up(creds))
        r = load_files(creds, files, why);
    ERR_clear_error();
    if (r < 0)
        creds_unref(creds);
    else
        *ret_creds = creds;
    return r;
}

/* --- Life --- */

/* Returns a reference. */
static struct creds *current_creds(struct fl_tls *tls)
{
    struct creds *creds;

    pthread_mutex_lock(&tls->mutex);
    creds = tls->creds;
    atomic_fetch_add(&creds->refs, 1);
    pthread_mutex_unlock(&tls->mutex);
    return creds;
}

static int copy_files(const char *const *files, char **ret_files)
{
    for (int i = 0; i < N_FILES; i++) {
        ret_files[i] = files[i] != NULL ? fl_path_anchor(files[i]) : NULL;
        if (files[i] != NULL && ret_files[i] == NULL)
            return FL_E_NOMEM;
    }
    return FL_OK;
}

int fl_tls_new(const struct fl_tls_files *files, struct fl_tls **ret_tls, char *why)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    const char *const paths[N_FILES] = {files->cert, files->key, files->ca};
    struct fl_tls *tls;
    int r;

    if ((files->cert == NULL) != (files->key == NULL))
        return fail_with(why, FL_E_INVALID, "set both a certificate and its private key");
    /* Other threads may still use OpenSSL during exit(). */
    if (OPENSSL_init_ssl(OPENSSL_INIT_NO_ATEXIT, NULL) != 1 ||
        pthread_once(&once, begin_use) != 0 || (tls = calloc(1, sizeof *tls)) == NULL)
        return fail_with(why, FL_E_NOMEM, "%s", fl_error_text(FL_E_NOMEM));
    atomic_init(&tls->refs, 1);
    pthread_mutex_init(&tls->mutex, NULL);
    pthread_mutex_init(&tls->reading, NULL);
    r = copy_files(paths, tls->files);
    if (r < 0) {
        fail_with(why, r, "%s", fl_error_text(r));
    } else {
        tls->read = stamp_of(tls->files);
        r = read_files((char *const *)paths, &tls->creds, why); /* errors quote them as given */
    }
    if (r < 0)
        fl_tls_free(tls);
    else
        *ret_tls = tls;
    return r;
}

static void tls_unref(struct fl_tls *tls)
{
    if (atomic_fetch_sub(&tls->refs, 1) != 1)
        return;
    for (int i = 0; i < N_FILES; i++)
        free(tls->files[i]);
    creds_unref(tls->creds);
    pthread_mutex_destroy(&tls->mutex);
    pthread_mutex_destroy(&tls->reading);
    free(tls);
}

static void leave_refresh(struct fl_tls *tls)
{
    if (tls->refresh != NULL)
        fl_background_task_abandon(&tls->refresh->task);
    tls->refresh = NULL;
}

void fl_tls_free(struct fl_tls *tls)
{
    if (tls == NULL)
        return;
    leave_refresh(tls);
    tls_unref(tls);
}

/* --- Changes --- */

static struct fl_tls_change change_of(const struct creds *old, const struct creds *next)
{
    USING_OPENSSL;
    const X509 *old_cert = SSL_CTX_get0_certificate(old->ctx);
    const X509 *cert = SSL_CTX_get0_certificate(next->ctx);
    bool has_both = old_cert != NULL && cert != NULL;

    return (struct fl_tls_change){
        .has_new_cert = (has_both ? X509_cmp(old_cert, cert) != 0 : old_cert != cert) ||
                        old->dates.cert_until_s != next->dates.cert_until_s,
        .has_new_lists =
            has_other_crl(next->crls, old->crls) || has_other_crl(old->crls, next->crls),
        .cas_added = fl_cas_count_others(next->cas, old->cas),
        .cas_removed = fl_cas_count_others(old->cas, next->cas)};
}

static void note_swapped_cas(const struct creds *old, struct creds *next)
{
    USING_OPENSSL;

    fl_swapped_cas_init(&next->swapped, &old->swapped, old->cas, next->cas, fl_boot_ms());
}

/* With `reading` locked, so that nobody else replaces them. */
static void take_creds(struct fl_tls *tls, struct creds *creds)
{
    struct creds *old = tls->creds;

    creds->dates.change = change_of(old, creds);
    note_swapped_cas(old, creds);
    pthread_mutex_lock(&tls->mutex);
    tls->creds = creds;
    pthread_mutex_unlock(&tls->mutex);
    creds_unref(old);
}

static int refresh(struct fl_tls *tls, char *why)
{
    uint64_t now = stamp_of(tls->files);
    struct creds *creds;
    int r;

    if (now == tls->read)
        return 0;
    r = read_files(tls->files, &creds, why);
    if (r < 0)
        return r;
    tls->read = now;
    take_creds(tls, creds);
    return 1;
}

int fl_tls_refresh(struct fl_tls *tls, char *why)
{
    int r;

    pthread_mutex_lock(&tls->reading);
    r = refresh(tls, why);
    pthread_mutex_unlock(&tls->reading);
    return r;
}

uint64_t fl_tls_stamp(struct fl_tls *tls)
{
    uint64_t stamp;

    pthread_mutex_lock(&tls->reading);
    stamp = stamp_of(tls->files);
    pthread_mutex_unlock(&tls->reading);
    return stamp;
}

static void refresh_work(struct fl_background_task *task)
{
    char why[FL_TLS_WHY_BYTES];

    /* Ignores invalid files: the old certificates stay in use. */
    (void)fl_tls_refresh(FL_CONTAINER_OF(task, struct refresh, task)->tls, why);
}

static void refresh_free(struct fl_background_task *task)
{
    struct refresh *refresh = FL_CONTAINER_OF(task, struct refresh, task);

    tls_unref(refresh->tls);
    free(refresh);
}

void fl_tls_refresh_in_background(struct fl_tls *tls)
{
    if (tls->refresh != NULL && fl_background_task_wait(&tls->refresh->task))
        leave_refresh(tls); /* a slow one, which may have ended long ago */
    if (tls->refresh == NULL) {
        tls->refresh = malloc(sizeof *tls->refresh);
        if (tls->refresh == NULL)
            return;
        atomic_fetch_add(&tls->refs, 1);
        *tls->refresh = (struct refresh){{.work = refresh_work, .free = refresh_free}, tls};
        (void)fl_background_task_start(&tls->refresh->task);
    }
    if (fl_background_task_wait(&tls->refresh->task))
        leave_refresh(tls);
}

void fl_tls_replace_files(struct fl_tls *tls, struct fl_tls *other)
{
    pthread_mutex_lock(&tls->reading);
    for (int i = 0; i < N_FILES; i++) {
        char *old = tls->files[i];

        tls->files[i] = other->files[i];
        other->files[i] = old;
    }
    tls->read = other->read;
    take_creds(tls, current_creds(other));
    pthread_mutex_unlock(&tls->reading);
}

void fl_tls_state(struct fl_tls *tls, struct fl_tls_state *ret_state)
{
    struct creds *creds = current_creds(tls);

    *ret_state = creds->dates;
    ret_state->refused = atomic_load(&tls->refused);
    creds_unref(creds);
}

static int verify_own_certificate(int is_good, X509_STORE_CTX *ctx)
{
    X509 *cert = X509_STORE_CTX_get0_cert(ctx);

    if (is_good && X509_STORE_CTX_get_error_depth(ctx) == 0 &&
        (X509_check_purpose(cert, X509_PURPOSE_SSL_SERVER, 0) != 1 ||
         X509_check_purpose(cert, X509_PURPOSE_SSL_CLIENT, 0) != 1)) { /* a peer is both */
        X509_STORE_CTX_set_error(ctx, X509_V_ERR_INVALID_PURPOSE);
        return 0;
    }
    return verify_not_revoked(is_good, ctx, X509_STORE_CTX_get_app_data(ctx));
}

bool fl_tls_trusts_itself(struct fl_tls *tls, char *why)
{
    USING_OPENSSL;
    struct creds *creds = current_creds(tls);
    X509_STORE_CTX *ctx = X509_STORE_CTX_new();
    STACK_OF(X509) *chain = NULL;
    bool is_trusted = false;

    snprintf(why, FL_TLS_WHY_BYTES, "%s", fl_error_text(FL_E_NOMEM));
    if (ctx != NULL && SSL_CTX_get0_chain_certs(creds->ctx, &chain) == 1 &&
        X509_STORE_CTX_init(ctx, SSL_CTX_get_cert_store(creds->ctx),
                            SSL_CTX_get0_certificate(creds->ctx), chain) == 1 &&
        X509_STORE_CTX_set_app_data(ctx, creds) == 1) {
        X509_STORE_CTX_set_verify_cb(ctx, verify_own_certificate);
        is_trusted = X509_verify_cert(ctx) == 1;
        if (!is_trusted)
            fl_tls_cert_fault(ctx, NULL, why, FL_TLS_WHY_BYTES);
    }
    X509_STORE_CTX_free(ctx);
    creds_unref(creds);
    ERR_clear_error();
    return is_trusted;
}

bool fl_tls_approve_files(struct fl_tls *tls)
{
    struct creds *creds = current_creds(tls);
    bool was_approved = atomic_exchange(&creds->is_approved, true);

    creds_unref(creds);
    return !was_approved;
}

bool fl_tls_has_swap_ended(struct fl_tls *tls, uint64_t since_ms, uint64_t now_ms)
{
    struct creds *creds = current_creds(tls);
    bool has_ended = fl_swapped_cas_have_expired(&creds->swapped, since_ms, now_ms);

    creds_unref(creds);
    return has_ended;
}

bool fl_tls_matches_name(struct fl_tls *tls, const char *name)
{
    USING_OPENSSL;
    struct creds *creds = current_creds(tls);
    X509 *cert = SSL_CTX_get0_certificate(creds->ctx);
    bool is_there = cert != NULL && fl_tls_cert_matches_name(cert, name);

    creds_unref(creds);
    ERR_clear_error();
    return is_there;
}

bool fl_tls_has_common_name(struct fl_tls *tls, const char *name)
{
    USING_OPENSSL;
    struct creds *creds = current_creds(tls);
    const X509 *cert = SSL_CTX_get0_certificate(creds->ctx);
    bool is_there = cert != NULL && fl_tls_cert_has_common_name(cert, name);

    creds_unref(creds);
    return is_there;
}

/* --- Starting a TLS connection --- */

static bool offer_protocol(struct fl_tls_stream *s)
{
    unsigned char list[64];
    size_t len;

    if (s->terms->protocol == NULL)
        return true;
    len = strlen(s->terms->protocol);
    if (len >= sizeof list)
        return false;
    list[0] = (unsigned char)len;
    memcpy(list + 1, s->terms->protocol, len);
    return SSL_set_alpn_protos(s->ssl, list, (unsigned)len + 1) == 0;
}

static bool set_up_client(struct fl_tls_stream *s)
{
    SSL_set_connect_state(s->ssl);
    SSL_set_verify(s->ssl, SSL_VERIFY_PEER, verify_certificate);
    if (!fl_tls_name_is_uri(s->name) &&
        X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(s->ssl), s->name) != 1) {
        ERR_clear_error(); /* not an IP address */
        SSL_set_hostflags(s->ssl, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
        if (X509_VERIFY_PARAM_set1_host(SSL_get0_param(s->ssl), s->name, 0) != 1 ||
            SSL_set_tlsext_host_name(s->ssl, s->name) != 1)
            return false;
    }
    return offer_protocol(s);
}

static bool set_up_server(struct fl_tls_stream *s)
{
    static const int modes[] = {
        [FL_TLS_NO_CLIENT_CERT] = SSL_VERIFY_NONE,
        [FL_TLS_OPTIONAL_CLIENT_CERT] = SSL_VERIFY_PEER,
        [FL_TLS_REQUIRED_CLIENT_CERT] = SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT,
    };

    SSL_set_accept_state(s->ssl);
    SSL_set_verify(s->ssl, modes[s->terms->demand], verify_certificate);
    return !s->creds->serves_only_tls_1_3 || SSL_set_min_proto_version(s->ssl, TLS1_3_VERSION) == 1;
}

/* As certificates have it: "[::1]" without brackets, "a.example." without its last dot. */
static char *plain_name(const char *name)
{
    size_t len = strlen(name);

    if (len > 2 && name[0] == '[' && name[len - 1] == ']')
        return strndup(name + 1, len - 2);
    return strndup(name, len - (len > 1 && name[len - 1] == '.' && !fl_tls_name_is_uri(name)));
}

static bool stream_set_up(struct fl_tls_stream *s, const char *name)
{
    BIO *bio;

    s->ssl = SSL_new(s->creds->ctx);
    bio = s->ssl != NULL ? BIO_new(s->creds->bio) : NULL;
    if (bio == NULL)
        return false;
    BIO_set_data(bio, s);
    BIO_set_init(bio, 1);
    SSL_set_bio(s->ssl, bio, bio);
    if (SSL_set_app_data(s->ssl, s) != 1)
        return false;
    if (name == NULL)
        return set_up_server(s);
    s->name = plain_name(name);
    return s->name != NULL && set_up_client(s);
}

struct fl_tls_stream *fl_tls_stream_new(const struct fl_tls_terms *terms, const char *name,
                                        struct fl_buf *out)
{
    USING_OPENSSL;
    struct fl_tls_stream *s = calloc(1, sizeof *s);

    if (s == NULL)
        return NULL;
    s->terms = terms;
    s->out = out;
    s->creds = current_creds(terms->tls);
    if (!stream_set_up(s, name)) {
        ERR_clear_error();
        fl_tls_stream_free(s);
        return NULL;
    }
    if (terms->is_anonymous)
        SSL_certs_clear(s->ssl);
    return s;
}

void fl_tls_stream_free(struct fl_tls_stream *s)
{
    USING_OPENSSL;
    if (s == NULL)
        return;
    SSL_free(s->ssl);
    creds_unref(s->creds);
    free(s->name);
    free(s);
}

/* --- Errors of a TLS connection --- */

/* Why the two sides have no version of TLS in common. */
static const char *version_text(const struct fl_tls_stream *s)
{
    if (SSL_get_min_proto_version(s->ssl) == TLS1_3_VERSION)
        return "it does not support TLS 1.3, which MinProtocol in this machine's openssl.cnf "
               "requires";
    if (SSL_get_max_proto_version(s->ssl) == TLS1_2_VERSION)
        return "it does not accept TLS 1.2, and MaxProtocol in this machine's openssl.cnf forbids "
               "TLS 1.3";
    return "the other side does not support TLS 1.2 or 1.3";
}

/* The reason in the peer's alert. */
static const char *alert_text(const struct fl_tls_stream *s, int alert)
{
    switch (alert) {
    case SSL_AD_CERTIFICATE_EXPIRED:
        return "it rejected our certificate, which has expired";
    case SSL_AD_CERTIFICATE_REVOKED:
        return "it rejected our certificate, which was revoked";
    case SSL_AD_UNSUPPORTED_CERTIFICATE:
        return "it rejected our certificate, which has the wrong extended key usage";
    case SSL_AD_UNKNOWN_CA:
        return "it rejected our certificate: it does not trust the CA that signed it";
    case SSL_AD_BAD_CERTIFICATE:
    case SSL_AD_CERTIFICATE_UNKNOWN:
        return "it rejected our certificate: see its log";
    case SSL_AD_CERTIFICATE_REQUIRED:
        return "it requires a client certificate";
    case SSL_AD_NO_APPLICATION_PROTOCOL:
        return "it speaks another protocol: is this the right port?";
    case SSL_AD_PROTOCOL_VERSION:
        return version_text(s);
    default:
        return NULL;
    }
}

static int fail(struct fl_tls_stream *s, int error, const char *why)
{
    ERR_clear_error();
    if (why != NULL)
        snprintf(s->why, sizeof s->why, "%s", why);
    return error;
}

static int fail_by_reason(struct fl_tls_stream *s)
{
    unsigned long error = ERR_peek_error();
    int reason = ERR_GET_REASON(error);
    const char *text;

    if (s->is_nomem || reason == ERR_R_MALLOC_FAILURE)
        return fail(s, FL_E_NOMEM, fl_error_text(FL_E_NOMEM));
    if (s->why[0] != '\0') /* set by verify_certificate() */
        return fail(s, FL_E_TLS, NULL);
    if (reason > SSL_AD_REASON_OFFSET && reason <= SSL_AD_REASON_OFFSET + UINT8_MAX) {
        text = alert_text(s, reason - SSL_AD_REASON_OFFSET);
        if (text != NULL)
            return fail(s, FL_E_TLS, text);
    }
    switch (reason) {
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
        return fail(s, FL_E_TLS, "the client sent no certificate");
    case SSL_R_NO_APPLICATION_PROTOCOL:
        return fail(s, FL_E_TLS, "it requested a protocol that this port does not speak");
    case SSL_R_UNSUPPORTED_PROTOCOL:
    case SSL_R_VERSION_TOO_LOW:
        return fail(s, FL_E_TLS, version_text(s));
    default:
        text = ERR_reason_error_string(error);
        snprintf(s->why, sizeof s->why, "TLS error: %s", text != NULL ? text : "?");
        return fail(s, FL_E_TLS, NULL);
    }
}

/* The TLS alert "protocol version": most clients then report that the port requires TLS. */
static const char plain_alert[] = {0x15, 0x03, 0x01, 0x00, 0x02, 0x02, 0x46};

static int fail_plain(struct fl_tls_stream *s)
{
    const char *answer = s->terms->plain_answer;

    if (s->name != NULL)
        return fail(s, FL_E_TLS, "it does not use TLS on this port");
    if (answer == NULL)
        (void)fl_buf_try_put(s->out, plain_alert, sizeof plain_alert);
    else
        (void)fl_buf_try_put(s->out, answer, s->terms->plain_answer_len);
    return fail(s, FL_E_TLS, "the client does not use TLS, which this port requires");
}

const char *fl_tls_stream_why(const struct fl_tls_stream *s)
{
    return s->why;
}

void fl_tls_report_refusal(const struct fl_tls_terms *terms, const char *peer, const char *why)
{
    atomic_fetch_add(&terms->tls->refused, 1);
    if (terms->refused != NULL)
        terms->refused(terms->ctx, peer, why);
}

/* --- Using a TLS connection --- */

/* `first` is the first byte of a connection. */
static bool is_tls(uint8_t first)
{
    return first == SSL3_RT_HANDSHAKE || first == SSL3_RT_ALERT;
}

bool fl_tls_is_answer(const uint8_t *data, size_t len)
{
    return len >= 2 && data[0] == SSL3_RT_ALERT && data[1] == SSL3_VERSION_MAJOR;
}

void fl_tls_stream_set_input(struct fl_tls_stream *s, const uint8_t *data, size_t len)
{
    if (!s->has_begun && len > 0) {
        s->has_begun = true;
        s->is_plain = !is_tls(data[0]);
    }
    s->in = data;
    s->in_len = len;
}

int fl_tls_stream_handshake(struct fl_tls_stream *s)
{
    USING_OPENSSL;
    int r;

    if (s->is_plain)
        return fail_plain(s);
    ERR_clear_error();
    r = SSL_do_handshake(s->ssl);
    if (r == 1)
        return is_protocol_agreed(s)
                   ? 1
                   : fail(s, FL_E_TLS, "it speaks another protocol: is this the right port?");
    return SSL_get_error(s->ssl, r) == SSL_ERROR_WANT_READ ? 0 : fail_by_reason(s);
}

/* SSL_get_error() needs an empty queue. ERR_clear_error() visits all its slots, also unused ones.
 */
static void clear_errors_if_any(void)
{
    if (ERR_peek_error() != 0)
        ERR_clear_error();
}

long fl_tls_stream_read(struct fl_tls_stream *s, uint8_t *data, size_t size)
{
    USING_OPENSSL;
    int n;

    if (s->in_len == 0 && !SSL_has_pending(s->ssl))
        return 0; /* SSL_read() would allocate a record's buffer to find that out */
    clear_errors_if_any();
    n = SSL_read(s->ssl, data, (int)size);
    if (n > 0)
        return n;
    switch (SSL_get_error(s->ssl, n)) {
    case SSL_ERROR_WANT_READ:
        return 0;
    case SSL_ERROR_ZERO_RETURN:
        return fail(s, FL_E_CLOSED, "the peer closed the connection");
    default:
        return fail_by_reason(s);
    }
}

int fl_tls_stream_write(struct fl_tls_stream *s, const uint8_t *data, size_t len)
{
    USING_OPENSSL;
    clear_errors_if_any();
    while (len > 0) {
        int n = SSL_write(s->ssl, data, len < INT32_MAX ? (int)len : INT32_MAX);

        if (n <= 0)
            return fail_by_reason(s);
        data += n;
        len -= (size_t)n;
    }
    return FL_OK;
}

void fl_tls_stream_end(struct fl_tls_stream *s)
{
    USING_OPENSSL;
    (void)SSL_shutdown(s->ssl);
    ERR_clear_error();
}

bool fl_tls_stream_is_outdated(const struct fl_tls_stream *s)
{
    struct creds *creds = current_creds(s->terms->tls);
    bool is_outdated = creds != s->creds;

    creds_unref(creds);
    return is_outdated;
}

/* For a peer that the CA file does not trust. */
static enum fl_tls_standing recheck_with_swapped_cas(const SSL *ssl, const struct creds *creds,
                                                     char *why)
{
    X509_STORE *store = fl_swapped_cas_new_store(&creds->swapped, fl_boot_ms());
    enum fl_tls_standing standing =
        store != NULL ? fl_tls_recheck(ssl, store, creds->crls, why) : FL_TLS_UNTRUSTED;

    X509_STORE_free(store);
    return standing;
}

enum fl_tls_standing fl_tls_stream_recheck(const struct fl_tls_stream *s, char *why)
{
    USING_OPENSSL;
    struct creds *creds = current_creds(s->terms->tls);
    enum fl_tls_standing standing = FL_TLS_ADMITTED;

    if (creds != s->creds)
        standing = fl_tls_recheck(s->ssl, SSL_CTX_get_cert_store(creds->ctx), creds->crls, why);
    if (standing == FL_TLS_UNTRUSTED)
        standing = recheck_with_swapped_cas(s->ssl, creds, why);
    if (standing == FL_TLS_UNTRUSTED && !creds->is_approved)
        standing = FL_TLS_ADMITTED;
    creds_unref(creds);
    return standing;
}

/* Once a minute, because each connection of such a client comes here. */
static void warn_about_skipped_name(const char *identity)
{
    static atomic_uint warned_minute;
    unsigned minute = 1 + (unsigned)(fl_boot_ms() / 60000);

    if (atomic_exchange(&warned_minute, minute) != minute)
        fl_warn("tls",
                "a client certificate is treated as \"%s\", because the first name in it is not a "
                "valid identity: use 1 to %d ASCII characters without spaces",
                identity != NULL ? identity : "anonymous", FL_TLS_IDENTITY_MAX);
}

char *fl_tls_stream_identity(const struct fl_tls_stream *s)
{
    USING_OPENSSL;
    const X509 *cert = SSL_get0_peer_certificate(s->ssl);
    char *identity = cert != NULL ? fl_tls_cert_identity(cert) : NULL;

    if (cert != NULL && SSL_is_server(s->ssl) && fl_tls_cert_skips_name(cert, identity))
        warn_about_skipped_name(identity);
    ERR_clear_error();
    return identity;
}

bool fl_tls_stream_matches_name(const struct fl_tls_stream *s, const char *name)
{
    USING_OPENSSL;
    X509 *cert = SSL_get0_peer_certificate(s->ssl);
    bool is_there = cert != NULL && fl_tls_cert_matches_name(cert, name);

    ERR_clear_error();
    return is_there;
}

bool fl_tls_stream_has_common_name(const struct fl_tls_stream *s, const char *name)
{
    USING_OPENSSL;
    const X509 *cert = SSL_get0_peer_certificate(s->ssl);

    return cert != NULL && fl_tls_cert_has_common_name(cert, name);
}
