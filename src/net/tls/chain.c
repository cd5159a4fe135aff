#include "net/tls/chain.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <time.h>

#include "net/tls/revocation.h"
#include "net/tls/tls_cert.h"

/* OpenSSL applies constraints only to whole certificates, so this one has nothing but the name. */
static X509 *new_probe(const char *name)
{
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, NULL, NID_subject_alt_name, name);
    X509 *probe = X509_new();

    if (extension == NULL || probe == NULL || X509_add_ext(probe, extension, -1) != 1) {
        X509_free(probe);
        probe = NULL;
    } else {
        (void)X509_get_extension_flags(probe); /* parses the extension */
    }
    X509_EXTENSION_free(extension);
    return probe;
}

bool fl_chain_forbids(const STACK_OF(X509) * chain, const char *name)
{
    X509 *probe = new_probe(name);
    bool is_forbidden = false;

    for (int i = 0; probe != NULL && i < sk_X509_num(chain); i++) {
        NAME_CONSTRAINTS *constraints =
            X509_get_ext_d2i(sk_X509_value(chain, i), NID_name_constraints, NULL, NULL);

        if (constraints != NULL && NAME_CONSTRAINTS_check(probe, constraints) != X509_V_OK)
            is_forbidden = true;
        NAME_CONSTRAINTS_free(constraints);
    }
    X509_free(probe);
    ERR_clear_error();
    return is_forbidden;
}

static int verify_one(int is_good, X509_STORE_CTX *ctx)
{
    const STACK_OF(X509_CRL) *lists = X509_STORE_CTX_get_app_data(ctx);
    int error = X509_STORE_CTX_get_error(ctx);

    if (!is_good)
        return X509_STORE_CTX_get_error_depth(ctx) == 0 &&
               (error == X509_V_ERR_CERT_HAS_EXPIRED || error == X509_V_ERR_CERT_NOT_YET_VALID);
    if (lists == NULL || !fl_revocation_applies(lists, ctx))
        return 1;
    X509_STORE_CTX_set_error(ctx, X509_V_ERR_CERT_REVOKED);
    return 0;
}

/* Decides which keys and signatures TLS refuses as too weak. */
static int security_level(void)
{
    SSL_CTX *tls = SSL_CTX_new(TLS_method());
    int level = tls != NULL ? SSL_CTX_get_security_level(tls) : 0;

    SSL_CTX_free(tls);
    return level;
}

/* Only the top of the chain is trusted. Nodes would stop at the first CA that their file has, but
 * other TLS libraries go on to the root. */
bool fl_chain_accepts(STACK_OF(X509) * chain, STACK_OF(X509_CRL) * lists, X509 *cert, int purpose,
                      char *why)
{
    X509_STORE *store = X509_STORE_new();
    X509_STORE_CTX *ctx = X509_STORE_CTX_new();
    bool is_accepted = false;

    snprintf(why, FL_CHAIN_WHY_BYTES, "out of memory");
    if (store != NULL && ctx != NULL &&
        X509_STORE_add_cert(store, sk_X509_value(chain, sk_X509_num(chain) - 1)) == 1 &&
        X509_STORE_CTX_init(ctx, store, cert, chain) == 1 &&
        X509_STORE_CTX_set_purpose(ctx, purpose) == 1 &&
        X509_STORE_CTX_set_app_data(ctx, lists) == 1) {
        X509_STORE_CTX_set_flags(ctx, X509_V_FLAG_PARTIAL_CHAIN);
        if (sk_X509_CRL_num(lists) > 0)
            X509_STORE_CTX_set_flags(ctx, X509_V_FLAG_CRL_CHECK);
        X509_STORE_CTX_set0_crls(ctx, lists);
        X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(ctx), security_level());
        X509_STORE_CTX_set_verify_cb(ctx, verify_one);
        is_accepted = X509_verify_cert(ctx) == 1;
        if (!is_accepted)
            fl_tls_cert_fault(ctx, NULL, why, FL_CHAIN_WHY_BYTES);
    }
    X509_STORE_CTX_free(ctx);
    X509_STORE_free(store);
    ERR_clear_error();
    return is_accepted;
}

int64_t fl_chain_limit_expiry(const STACK_OF(X509) * chain, int64_t until_s)
{
    for (int i = 0; i < sk_X509_num(chain); i++) {
        struct tm end;

        if (ASN1_TIME_to_tm(X509_get0_notAfter(sk_X509_value(chain, i)), &end) == 1 &&
            timegm(&end) < until_s)
            until_s = timegm(&end);
    }
    return until_s;
}
