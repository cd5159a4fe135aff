#include "net/tls/tls_cert.h"

#include <arpa/inet.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/str.h"

/* --- Names --- */

static bool is_printable(const char *text, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        if (text[i] <= ' ' || text[i] > '~')
            return false;
    }
    return len > 0;
}

/* The text of a DNS, email or URI name; "" for other kinds, and if it has unprintable characters.
 */
static const char *text_of(const GENERAL_NAME *name, size_t *ret_len)
{
    int type;
    const ASN1_STRING *value = GENERAL_NAME_get0_value(name, &type);
    const char *text = "";

    *ret_len = 0;
    if (type != GEN_URI && type != GEN_DNS && type != GEN_EMAIL)
        return text;
    text = (const char *)ASN1_STRING_get0_data(value);
    if (is_printable(text, (size_t)ASN1_STRING_length(value)))
        *ret_len = (size_t)ASN1_STRING_length(value);
    return text;
}

static char *first_of_kind(const GENERAL_NAMES *names, int type)
{
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        size_t len;
        const char *text = text_of(name, &len);

        if (name->type == type && len > 0 && len <= FL_TLS_IDENTITY_MAX)
            return strndup(text, len);
    }
    return NULL;
}

/* The bytes of the first common name, borrowed from `name`. Empty: it has none. */
static const char *common_name_text(const X509_NAME *name, size_t *ret_len)
{
    int index = X509_NAME_get_index_by_NID(name, NID_commonName, -1);
    const ASN1_STRING *text;

    *ret_len = 0;
    if (index < 0)
        return "";
    text = X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, index));
    *ret_len = (size_t)ASN1_STRING_length(text);
    return (const char *)ASN1_STRING_get0_data(text);
}

static char *common_name(const X509 *cert)
{
    size_t len;
    const char *text = common_name_text(X509_get_subject_name(cert), &len);

    return len > 0 && len <= FL_TLS_IDENTITY_MAX && is_printable(text, len) ? strndup(text, len)
                                                                            : NULL;
}

static const int identity_kinds[] = {GEN_URI, GEN_DNS, GEN_EMAIL};

char *fl_tls_cert_identity(const X509 *cert)
{
    GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
    char *identity = NULL;

    for (size_t i = 0; i < FL_ARRAY_LEN(identity_kinds) && identity == NULL; i++)
        identity = first_of_kind(names, identity_kinds[i]);
    GENERAL_NAMES_free(names);
    return identity != NULL ? identity : common_name(cert);
}

bool fl_tls_cert_skips_name(const X509 *cert, const char *identity)
{
    GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
    const GENERAL_NAME *first = NULL;
    bool is_skipped = identity == NULL;
    size_t len;

    for (size_t k = 0; k < FL_ARRAY_LEN(identity_kinds); k++) {
        for (int i = 0; i < sk_GENERAL_NAME_num(names) && first == NULL; i++) {
            if (sk_GENERAL_NAME_value(names, i)->type == identity_kinds[k])
                first = sk_GENERAL_NAME_value(names, i);
        }
    }
    if (first != NULL) {
        (void)text_of(first, &len);
        is_skipped = len == 0 || len > FL_TLS_IDENTITY_MAX;
    }
    GENERAL_NAMES_free(names);
    return is_skipped;
}

static bool bears_uri(const X509 *cert, const char *uri)
{
    GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
    bool is_there = false;

    for (int i = 0; i < sk_GENERAL_NAME_num(names) && !is_there; i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        size_t len;
        const char *text = text_of(name, &len);

        is_there = name->type == GEN_URI && len == strlen(uri) && memcmp(text, uri, len) == 0;
    }
    GENERAL_NAMES_free(names);
    return is_there;
}

static bool is_ip_address(const char *name)
{
    uint8_t address[16];

    return inet_pton(AF_INET, name, address) == 1 || inet_pton(AF_INET6, name, address) == 1;
}

bool fl_tls_name_is_uri(const char *name)
{
    return strchr(name, ':') != NULL && !is_ip_address(name);
}

/* A certificate normally has "a.example." without its last dot. */
static bool bears_host(X509 *cert, const char *name)
{
    const unsigned flags = X509_CHECK_FLAG_NEVER_CHECK_SUBJECT;
    size_t len = strlen(name);

    return X509_check_host(cert, name, len, flags, NULL) == 1 ||
           (len > 1 && name[len - 1] == '.' &&
            X509_check_host(cert, name, len - 1, flags, NULL) == 1);
}

bool fl_tls_cert_matches_name(X509 *cert, const char *name)
{
    if (fl_tls_name_is_uri(name))
        return bears_uri(cert, name);
    if (is_ip_address(name))
        return X509_check_ip_asc(cert, name, 0) == 1;
    return bears_host(cert, name);
}

bool fl_tls_cert_has_common_name(const X509 *cert, const char *name)
{
    struct fl_str common;

    common.data = common_name_text(X509_get_subject_name(cert), &common.len);
    return fl_str_equal(common, fl_str_from(name));
}

/* --- Errors --- */

/* Room at the end of a list for the number of names that do not fit. */
#define OMITTED_BYTES 24

/* "a.example, 10.0.0.1", or "a.example and 2 more" if some names do not fit. */
static void list_names(const X509 *cert, char *out, size_t size)
{
    GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
    size_t used = 0;
    unsigned n_omitted = 0;

    snprintf(out, size, "no name");
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        char address[INET6_ADDRSTRLEN] = "";
        size_t len;
        const char *text = text_of(name, &len);

        if (name->type == GEN_IPADD) {
            const ASN1_OCTET_STRING *ip = name->d.iPAddress;

            text = inet_ntop(ASN1_STRING_length(ip) == 4 ? AF_INET : AF_INET6,
                             ASN1_STRING_get0_data(ip), address, sizeof address);
            len = strlen(address);
        }
        if (len == 0)
            continue;
        if (used + len + OMITTED_BYTES > size)
            n_omitted++;
        else
            used += (size_t)snprintf(out + used, size - used, "%s%.*s", used > 0 ? ", " : "",
                                     (int)len, text);
    }
    if (n_omitted != 0 && used != 0)
        snprintf(out + used, size - used, " and %u more", n_omitted);
    else if (n_omitted != 0)
        snprintf(out, size, "%s too long to show", n_omitted == 1 ? "a name" : "names");
    GENERAL_NAMES_free(names);
}

static void format_time(const ASN1_TIME *time, char *out, size_t size)
{
    struct tm broken = {0};

    (void)ASN1_TIME_to_tm(time, &broken);
    strftime(out, size, "%Y-%m-%d %H:%M:%S UTC", &broken);
}

static void name_of(const X509_NAME *name, char *out, size_t size)
{
    char text[96];
    size_t len;
    const char *common = common_name_text(name, &len);

    if (len > 0)
        snprintf(text, sizeof text, "%.*s", (int)len, common);
    else
        X509_NAME_oneline(name, text, sizeof text);
    fl_str_escape(fl_str_from(text), out, size);
}

void fl_tls_cert_fault(X509_STORE_CTX *ctx, const char *name, char *out, size_t size)
{
    int error = X509_STORE_CTX_get_error(ctx);
    const X509 *cert = X509_STORE_CTX_get_current_cert(ctx);
    const char *whose =
        X509_STORE_CTX_get_error_depth(ctx) == 0 ? "its certificate" : "the CA of its certificate";
    char text[96], names[136];

    if (cert == NULL)
        error = X509_V_ERR_UNSPECIFIED;
    switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        format_time(X509_get0_notAfter(cert), text, sizeof text);
        snprintf(out, size, "%s expired on %s", whose, text);
        break;
    case X509_V_ERR_CERT_NOT_YET_VALID:
        format_time(X509_get0_notBefore(cert), text, sizeof text);
        snprintf(out, size, "%s is not valid before %s: is a clock wrong?", whose, text);
        break;
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
        list_names(cert, names, sizeof names);
        snprintf(out, size, "its certificate is for %s, not for %s", names, name);
        break;
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
        name_of(X509_get_issuer_name(cert), text, sizeof text);
        snprintf(out, size, "its certificate was signed by the untrusted CA \"%s\"", text);
        break;
    case X509_V_ERR_CERT_REVOKED:
        snprintf(out, size, "%s was revoked", whose);
        break;
    case X509_V_ERR_CRL_HAS_EXPIRED:
        name_of(X509_get_issuer_name(cert), text, sizeof text);
        snprintf(out, size, "the revocation list of \"%s\" has expired: install a new one", text);
        break;
    case X509_V_ERR_UNABLE_TO_GET_CRL:
        name_of(X509_get_issuer_name(cert), text, sizeof text);
        snprintf(out, size, "the revocation list of \"%s\" is missing: add it to the CA file",
                 text);
        break;
    case X509_V_ERR_INVALID_PURPOSE:
        snprintf(out, size, "%s has the wrong extended key usage", whose);
        break;
    default:
        snprintf(out, size, "%s is invalid: %s", whose, X509_verify_cert_error_string(error));
        break;
    }
}
