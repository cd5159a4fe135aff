#include "net/tls/pem.h"

#include <openssl/store.h>
#include <stdio.h>

#include "base/error.h"
#include "base/file.h"
#include "base/value.h"
#include "net/tls/tls_cert.h"

/* The largest file that is accepted, which has room for about a million revoked certificates. */
#define PEM_BYTES_MAX ((size_t)64 * 1024 * 1024)
/* A longer path loses its beginning, so that a message has room for its commands. */
#define PATH_BYTES_SHOWN 64
#define BOM              "\xef\xbb\xbf"
#define BEGIN            "-----BEGIN "
#define BASE64           "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
/* Encoders write lines of 64 characters or more, and no word of a remark is that long. */
#define BASE64_LINE_MIN 60

#define IS_BINARY                                                                                  \
    "is binary data or UTF-16: convert each part to PEM with `openssl x509`, `openssl crl`, "      \
    "`openssl pkey` or `openssl pkcs7 -print_certs` (-inform DER), or with `iconv`"
#define IS_BLOCK                                                                                   \
    "has a damaged, indented or unknown PEM block, or wrong line breaks: copy it again, or "       \
    "convert "                                                                                     \
    "it with `openssl pkcs7 -print_certs`. `openssl pkey` removes a passphrase"
#define IS_BASE64                                                                                  \
    "has Base64 outside a PEM block: decode it with `base64 -d`, and convert DER with "            \
    "`openssl x509`, `openssl crl` or `openssl pkey` (-inform DER)"

/* --- What OpenSSL has skipped --- */

/* Returns NULL if the line is a remark. Bundles have names between their blocks, and `openssl x509
 * -text` writes whole descriptions. A zero byte must follow somewhere after the line. */
static const char *line_fault(struct fl_str line)
{
    for (size_t i = 0; i < line.len; i++) {
        if ((uint8_t)line.data[i] < ' ' && !fl_is_blank(line.data[i]))
            return IS_BINARY;
    }
    line = fl_value_trim(line);
    if (line.len == 0 || line.data[0] == '#' || line.data[0] == ';')
        return NULL;
    if (fl_str_contains(line, FL_STR("BEGIN ")) || fl_str_contains(line, FL_STR("-----END ")))
        return IS_BLOCK;
    return strspn(line.data, BASE64) >= BASE64_LINE_MIN ? IS_BASE64 : NULL;
}

static int refuse(const char *path, const char *file, const char *at, const char *fault, char *why)
{
    const char *shown = FL_PATH_SHOWN(path);
    size_t cut = strlen(shown) > PATH_BYTES_SHOWN ? strlen(shown) - PATH_BYTES_SHOWN : 0;
    unsigned line = 1;

    for (const char *c = file; c < at; c++)
        line += *c == '\n';
    snprintf(why, FL_FILE_WHY_BYTES, "%s%s: line %u %s", cut != 0 ? "..." : "", shown + cut, line,
             fault);
    return FL_E_INVALID;
}

/* Refuses the file unless it has only remarks from `at` to `end`. */
static int check_skipped(const char *path, const char *file, const char *at, const char *end,
                         char *why)
{
    while (at < end) {
        struct fl_str line = {at, 0};
        const char *fault;

        while (at + line.len < end && at[line.len] != '\n' && at[line.len] != '\r')
            line.len++;
        fault = line_fault(line);
        if (fault != NULL)
            return refuse(path, file, at, fault, why);
        at += line.len + 1;
    }
    return FL_OK;
}

/* OpenSSL has consumed the bytes from `at` to `end` for one object. Returns where that object
 * begins: at the last BEGIN, or at `at` for DER. */
static const char *start_of_object(const char *at, const char *end)
{
    const char *start = at;

    for (; (at = memmem(at, (size_t)(end - at), BEGIN, strlen(BEGIN))) != NULL; at++)
        start = at;
    return start;
}

/* --- Reading --- */

/* Public keys, parameters and further private keys are of no use, and do no harm. */
static int add_object(struct fl_pem *pem, const OSSL_STORE_INFO *object)
{
    X509 *cert = OSSL_STORE_INFO_get0_CERT(object);
    X509_CRL *crl = OSSL_STORE_INFO_get0_CRL(object);

    if (cert != NULL)
        return X509_add_cert(pem->certs, cert, X509_ADD_FLAG_UP_REF) == 1 ? FL_OK : FL_E_NOMEM;
    if (crl != NULL)
        return sk_X509_CRL_push(pem->crls, crl) > 0 && X509_CRL_up_ref(crl) == 1 ? FL_OK
                                                                                 : FL_E_NOMEM;
    if (pem->key == NULL && OSSL_STORE_INFO_get_type(object) == OSSL_STORE_INFO_PKEY)
        pem->key = OSSL_STORE_INFO_get1_PKEY(object);
    return FL_OK;
}

/* Without a method for prompts, OpenSSL fails at a passphrase, and leaves the terminal alone. */
static int read_objects(const char *path, struct fl_str file, struct fl_pem *pem, char *why)
{
    const char *at = file.data, *end = file.data + file.len;
    BIO *input = BIO_new_mem_buf(file.data, (int)file.len);
    OSSL_STORE_CTX *store =
        input != NULL ? OSSL_STORE_attach(input, "file", NULL, NULL, NULL, NULL, NULL, NULL, NULL)
                      : NULL;
    OSSL_STORE_INFO *object;
    int r = store != NULL ? FL_OK : FL_E_NOMEM;

    while (r == FL_OK && (object = OSSL_STORE_load(store)) != NULL) {
        const char *next = end - BIO_ctrl_pending(input);

        r = check_skipped(path, file.data, at, start_of_object(at, next), why);
        if (r == FL_OK)
            r = add_object(pem, object);
        OSSL_STORE_INFO_free(object);
        at = next;
    }
    OSSL_STORE_close(store);
    BIO_free(input);
    return r == FL_OK ? check_skipped(path, file.data, at, end, why) : r;
}

/* Each of several concatenated files may begin with a byte order mark, but OpenSSL skips only one
 * that directly follows the previous block. */
static void drop_byte_order_marks(struct fl_buf *content)
{
    static const char marked[] = BOM BEGIN;
    uint8_t *at = content->data;

    while (content->len != 0 && (at = memmem(at, (size_t)(content->data + content->len - at),
                                             marked, strlen(marked))) != NULL) {
        /* The zero byte after the content moves too. */
        memmove(at, at + strlen(BOM),
                (size_t)(content->data + content->len - at) - strlen(BOM) + 1);
        content->len -= strlen(BOM);
    }
}

int fl_pem_read(const char *path, struct fl_pem *ret_pem, char *why)
{
    struct fl_buf content = FL_BUF_INIT;
    int r = fl_file_read(path, PEM_BYTES_MAX, &content, why);

    *ret_pem = (struct fl_pem){.certs = sk_X509_new_null(), .crls = sk_X509_CRL_new_null()};
    if (ret_pem->certs == NULL || ret_pem->crls == NULL)
        r = FL_E_NOMEM;
    if (r == FL_OK) {
        drop_byte_order_marks(&content);
        r = read_objects(path, fl_buf_str(&content), ret_pem, why);
    }
    if (r == FL_E_NOMEM)
        snprintf(why, FL_FILE_WHY_BYTES, "%s", fl_error_text(r));
    OPENSSL_cleanse(content.data, content.len);
    fl_buf_deinit(&content);
    return r;
}

void fl_pem_deinit(struct fl_pem *pem)
{
    sk_X509_pop_free(pem->certs, X509_free);
    sk_X509_CRL_pop_free(pem->crls, X509_CRL_free);
    EVP_PKEY_free(pem->key);
}

char *fl_pem_identity(const struct fl_pem *pem)
{
    return sk_X509_num(pem->certs) > 0 ? fl_tls_cert_identity(sk_X509_value(pem->certs, 0)) : NULL;
}
