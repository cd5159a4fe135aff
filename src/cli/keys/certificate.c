#include "cli/keys/certificate.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/value.h"
#include "cli/ca_file.h"
#include "cli/sync.h"
#include "net/tls/chain.h"
#include "net/tls/pem.h"

#define SERIAL_BITS  127
#define HOST_LEN_MAX 253
#define CA_BYTES_MAX ((size_t)64 * 1024 * 1024) /* with revocation lists */
/* As long as the lists that the manual's commands sign. */
#define LIST_VALID_DAYS 365

__attribute__((format(printf, 2, 3))) static bool fail(char *error, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(error, CERTIFICATE_ERROR_BYTES, format, args);
    va_end(args);
    ERR_clear_error();
    return false;
}

static const char *path_of(const char *dir, const char *name, const char *suffix, char *out)
{
    snprintf(out, PATH_MAX, "%s/%s%s", dir, name, suffix);
    return out;
}

/* --- Files --- */

static EVP_PKEY *read_key(const char *path)
{
    FILE *file = fopen(path, "re");
    EVP_PKEY *key = file != NULL ? PEM_read_PrivateKey(file, NULL, NULL, "") : NULL;

    if (file != NULL)
        fclose(file);
    return key;
}

static X509 *read_cert(const char *path)
{
    FILE *file = fopen(path, "re");
    X509 *cert = file != NULL ? PEM_read_X509(file, NULL, NULL, "") : NULL;

    if (file != NULL)
        fclose(file);
    return cert;
}

/* Uses the nodes' reader, so that it misses no revocation list that they enforce. */
static bool read_cas(const char *path, struct fl_pem *ret_cas, char *error)
{
    char why[FL_FILE_WHY_BYTES];

    if (fl_pem_read(path, ret_cas, why) >= 0)
        return true;
    fl_pem_deinit(ret_cas);
    return fail(error, "%s", why);
}

/* Returns the text of a PEM file, in a form that can stand between other blocks. The caller frees
 * it. NULL: see `error`. */
static char *read_text(const char *path, char *error)
{
    struct fl_buf file = FL_BUF_INIT, text = FL_BUF_INIT;
    char why[FL_FILE_WHY_BYTES];

    if (fl_file_read(path, CA_BYTES_MAX, &file, why) < 0) {
        fail(error, "%s", why);
    } else if (memchr(file.data, '\0', file.len) != NULL) {
        fail(error,
             "%s has binary data: convert it to PEM with `openssl x509`, `openssl crl` or "
             "`openssl pkey` (-inform DER)",
             FL_PATH_SHOWN(path));
    } else {
        fl_buf_printf(&text, "%.*s\n", FL_STR_ARGS(fl_value_trim(fl_buf_str(&file))));
        fl_buf_put_u8(&text, 0);
    }
    fl_buf_deinit(&file);
    return (char *)text.data;
}

/* Writes a new file: `key` and `cert`, unless they are NULL, followed by the text `rest`. */
static bool write_new(const char *path, mode_t mode, EVP_PKEY *key, X509 *cert, const char *rest,
                      char *error)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
    FILE *file = fd >= 0 ? fdopen(fd, "w") : NULL;
    bool is_written;

    if (file == NULL)
        return fail(error, "%s: %s", path,
                    errno == EEXIST ? "the file already exists: remove it, or choose another name"
                                    : strerror(errno));
    is_written = (key == NULL || PEM_write_PrivateKey(file, key, NULL, NULL, 0, NULL, NULL) == 1) &&
                 (cert == NULL || PEM_write_X509(file, cert) == 1) && fputs(rest, file) >= 0;
    is_written = is_written && fflush(file) == 0 && (fsync(fd) == 0 || errno == EINVAL);
    if (fclose(file) == 0 && is_written)
        return true;
    (void)unlink(path);
    return fail(error, "cannot write %s: %s", path, strerror(errno));
}

/* A key without its certificate would make the next attempt fail. */
static bool write_pair(const char *key_path, EVP_PKEY *key, const char *cert_path, X509 *cert,
                       char *error)
{
    if (!write_new(key_path, 0600, key, NULL, "", error))
        return false;
    if (write_new(cert_path, 0644, NULL, cert, "", error))
        return true;
    (void)unlink(key_path);
    return false;
}

static bool check_readable(const char *path, char *error)
{
    return access(path, R_OK) == 0 || fail(error, "cannot read %s: %s", path, strerror(errno));
}

/* Atomic for readers. */
static bool replace(const char *path, mode_t mode, EVP_PKEY *key, X509 *cert, const char *rest,
                    char *error)
{
    char next[PATH_MAX + 32];
    struct stat old;

    snprintf(next, sizeof next, "%s.%ld.new", path,
             (long)getpid()); /* commands may run in parallel */
    (void)unlink(next);
    if (!write_new(next, mode, key, cert, rest, error))
        return false;
    /* Another user may read the certificate in place. A new key is always private. */
    if (key == NULL && stat(path, &old) == 0) {
        bool is_same_group = chown(next, (uid_t)-1, old.st_gid) == 0;

        /* Some file systems have no modes. */
        (void)chmod(next, is_same_group ? old.st_mode & 0666 : mode);
    }
    return rename(next, path) == 0 ? true : fail(error, "%s: %s", path, strerror(errno));
}

/* --- Old CAs. Only a CA's own key can sign its revocation list. --- */

static bool sync_directory(const char *dir, char *error)
{
    return cli_sync_directory(dir) || fail(error, "cannot write %s: %s", dir, strerror(errno));
}

static const char *old_ca_path(const char *dir, unsigned number, const char *suffix, char *out)
{
    snprintf(out, PATH_MAX, "%s/" CERTIFICATE_OLD_CA "%u%s", dir, number, suffix);
    return out;
}

/* Copies the signing CA to the first free number. `cas` is the public part of its certificate's
 * file. The key is copied as text, because it may have a passphrase. */
static bool keep_old_ca(const char *dir, const char *cas, char *error)
{
    char path[PATH_MAX], *key;
    unsigned number = 1;
    bool is_kept;

    if (access(path_of(dir, CERTIFICATE_CA, ".key", path), F_OK) != 0 && errno == ENOENT)
        return true; /* a lost key is a reason to renew */
    key = read_text(path, error);
    if (key == NULL)
        return false;
    while (access(old_ca_path(dir, number, ".key", path), F_OK) == 0)
        number++;
    is_kept = replace(old_ca_path(dir, number, ".crt", path), 0644, NULL, NULL, cas, error) &&
              write_new(old_ca_path(dir, number, ".key", path), 0600, NULL, NULL, key, error);
    free(key);
    return is_kept && sync_directory(dir, error);
}

static bool names_old_ca(const char *name, const char *suffix)
{
    int len = 0;

    (void)sscanf(name, CERTIFICATE_OLD_CA "%*[0-9]%n", &len);
    return len != 0 && strcmp(name + len, suffix) == 0;
}

static int is_of_old_ca(const struct dirent *entry)
{
    return names_old_ca(entry->d_name, ".key") || names_old_ca(entry->d_name, ".crt");
}

static bool remove_old_cas(const char *dir, char *error)
{
    struct dirent **entries;
    int n = scandir(dir, &entries, is_of_old_ca, NULL);
    bool is_removed = true;

    if (n < 0)
        return fail(error, "cannot list %s: %s", dir, strerror(errno));
    for (int i = 0; i < n; i++) {
        char path[PATH_MAX];

        if (unlink(path_of(dir, entries[i]->d_name, "", path)) != 0)
            is_removed = fail(error, "cannot remove %s: %s", path, strerror(errno));
        free(entries[i]);
    }
    free(entries);
    return is_removed;
}

/* --- Certificates. Signing names no digest, so OpenSSL takes the one that fits the key: SHA-256
 * for RSA and ECDSA, and none for Ed25519. --- */

/* The CA in a directory. */
struct signer {
    struct fl_pem file;
    X509 *cert; /* borrowed: the first of `file` */
    EVP_PKEY *key;
    STACK_OF(X509) * chain; /* net/tls/chain.h */
};

/* Call signer_deinit() even after a failure. */
static bool signer_init(struct signer *ca, const char *dir, char *error)
{
    char cert_path[PATH_MAX], key_path[PATH_MAX], why[FL_FILE_WHY_BYTES];

    *ca = (struct signer){0};
    if (!check_readable(path_of(dir, CERTIFICATE_CA, ".crt", cert_path), error) ||
        !check_readable(path_of(dir, CERTIFICATE_CA, ".key", key_path), error))
        return false;
    if (fl_pem_read(cert_path, &ca->file, why) < 0)
        return fail(error, "%s", why);
    ca->cert = sk_X509_value(ca->file.certs, 0);
    ca->key = read_key(key_path);
    if (ca->cert == NULL || ca->key == NULL)
        return fail(error, "cannot read the CA: %s is damaged, or has a passphrase",
                    ca->cert == NULL ? cert_path : key_path);
    if (X509_check_private_key(ca->cert, ca->key) != 1)
        return fail(error, "%s does not match the first certificate in %s.crt", key_path,
                    CERTIFICATE_CA);
    ca->chain = X509_build_chain(ca->cert, ca->file.certs, NULL, 1, NULL, NULL);
    return sk_X509_num(ca->chain) > 0 || fail(error, "%s has a damaged certificate", cert_path);
}

static void signer_deinit(struct signer *ca)
{
    sk_X509_pop_free(ca->chain, X509_free);
    EVP_PKEY_free(ca->key);
    fl_pem_deinit(&ca->file);
}

static bool add_extension(X509 *cert, const X509 *issuer, int nid, const char *value)
{
    X509_EXTENSION *extension;
    X509V3_CTX ctx;
    bool is_added;

    X509V3_set_ctx(&ctx, (X509 *)issuer, cert, NULL, NULL, 0);
    extension = X509V3_EXT_conf_nid(NULL, &ctx, nid, value);
    is_added = extension != NULL && X509_add_ext(cert, extension, -1) == 1;
    X509_EXTENSION_free(extension);
    return is_added;
}

static bool set_serial(X509 *cert)
{
    BIGNUM *number = BN_new();
    bool is_set = number != NULL &&
                  BN_rand(number, SERIAL_BITS, BN_RAND_TOP_ANY, BN_RAND_BOTTOM_ANY) == 1 &&
                  BN_to_ASN1_INTEGER(number, X509_get_serialNumber(cert)) != NULL;

    BN_free(number);
    return is_set;
}

static bool set_subject(X509 *cert, const char *name)
{
    X509_NAME *subject = X509_NAME_new();
    bool is_set = subject != NULL &&
                  X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_UTF8,
                                             (const unsigned char *)name, -1, -1, 0) == 1 &&
                  X509_set_subject_name(cert, subject) == 1;

    X509_NAME_free(subject);
    return is_set;
}

/* Creates a certificate without extensions and signature. NULL: it failed. */
static X509 *new_certificate(const char *name, EVP_PKEY *key, int64_t from_s, int64_t until_s)
{
    X509 *cert = X509_new();

    if (cert == NULL)
        return NULL;
    if (X509_set_version(cert, X509_VERSION_3) == 1 && set_serial(cert) &&
        ASN1_TIME_set(X509_getm_notBefore(cert), from_s) != NULL &&
        ASN1_TIME_set(X509_getm_notAfter(cert), until_s) != NULL &&
        X509_set_pubkey(cert, key) == 1 && set_subject(cert, name))
        return cert;
    X509_free(cert);
    return NULL;
}

static X509 *sign_ca(const char *name, EVP_PKEY *key, int64_t from_s, int64_t until_s)
{
    X509 *cert = new_certificate(name, key, from_s, until_s);

    if (cert != NULL && X509_set_issuer_name(cert, X509_get_subject_name(cert)) == 1 &&
        add_extension(cert, cert, NID_basic_constraints, "critical,CA:TRUE,pathlen:0") &&
        add_extension(cert, cert, NID_key_usage, "critical,keyCertSign,cRLSign") &&
        add_extension(cert, cert, NID_subject_key_identifier, "hash") &&
        X509_sign(cert, key, NULL) > 0)
        return cert;
    X509_free(cert);
    return NULL;
}

static bool is_ip_address(const char *host)
{
    uint8_t address[16];

    return inet_pton(AF_INET, host, address) == 1 || inet_pton(AF_INET6, host, address) == 1;
}

static bool is_host(const char *host)
{
    return is_ip_address(host) ||
           (strlen(host) <= HOST_LEN_MAX + 1 &&
            host[strspn(host, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
                              "0123456789-._*")] == '\0');
}

/* Appends to a list like "DNS:NAME,IP:10.0.0.1". False: the CA forbids the name. */
static bool add_name(struct fl_buf *names, const struct signer *ca, bool is_ip, const char *host)
{
    char name[HOST_LEN_MAX + 8];
    int len = (int)strlen(host);

    if (len > 1 && host[len - 1] == '.')
        len--; /* TLS clients look for "a.example." without its last dot */
    snprintf(name, sizeof name, "%s:%.*s", is_ip ? "IP" : "DNS", len, host);
    if (fl_chain_forbids(ca->chain, name))
        return false;
    fl_buf_printf(names, "%s%s", names->len != 0 ? "," : "", name);
    return true;
}

/* Writes that list, followed by a zero byte. */
static bool list_names(struct certificate *c, const struct signer *ca, struct fl_buf *names,
                       char *error)
{
    c->lacks_name = !add_name(names, ca, false, c->name);
    for (size_t i = 0; i < c->n_hosts; i++) {
        if (!is_host(c->hosts[i]))
            return fail(error, "\"%s\" is neither a host name nor an IP address", c->hosts[i]);
        if (!add_name(names, ca, is_ip_address(c->hosts[i]), c->hosts[i]))
            return fail(error,
                        "the name constraints of the CA in %s forbid %s: use a name or address "
                        "that they permit, or another CA",
                        FL_PATH_SHOWN(c->dir), c->hosts[i]);
    }
    c->left_out = 0;
    for (size_t i = 0; i < c->n_optional_hosts; i++)
        if (!add_name(names, ca, is_ip_address(c->optional_hosts[i]), c->optional_hosts[i]))
            c->left_out |= 1u << i;
    fl_buf_put_u8(names, 0);
    return true;
}

static X509 *sign_with_names(const struct certificate *c, EVP_PKEY *key, const char *names,
                             const struct signer *ca)
{
    X509 *cert = new_certificate(c->name, key, c->from_s, c->until_s);

    if (cert != NULL && X509_set_issuer_name(cert, X509_get_subject_name(ca->cert)) == 1 &&
        add_extension(cert, ca->cert, NID_basic_constraints, "critical,CA:FALSE") &&
        add_extension(cert, ca->cert, NID_key_usage, "critical,digitalSignature") &&
        add_extension(cert, ca->cert, NID_ext_key_usage,
                      c->n_hosts > 0 ? "serverAuth,clientAuth" : "clientAuth") &&
        (names[0] == '\0' || add_extension(cert, ca->cert, NID_subject_alt_name, names)) &&
        add_extension(cert, ca->cert, NID_authority_key_identifier, "keyid") &&
        X509_sign(cert, ca->key, NULL) > 0)
        return cert;
    X509_free(cert);
    return NULL;
}

/* NULL: see `error`. */
static X509 *sign_leaf(struct certificate *c, EVP_PKEY *key, const struct signer *ca, char *error)
{
    struct fl_buf names = FL_BUF_INIT;
    X509 *cert = NULL;

    if (list_names(c, ca, &names, error)) {
        cert = key != NULL ? sign_with_names(c, key, (const char *)names.data, ca) : NULL;
        if (cert == NULL)
            fail(error, "cannot create the certificate: %s",
                 ERR_reason_error_string(ERR_peek_last_error()));
    }
    fl_buf_deinit(&names);
    c->expires_s = fl_chain_limit_expiry(ca->chain, c->until_s);
    return cert;
}

/* A node is both the server and the client of its peers. `lists` NULL: ignore revocation. */
static bool check_leaf(const struct certificate *c, X509 *cert, const struct signer *ca,
                       STACK_OF(X509_CRL) * lists, char *error)
{
    bool is_server = (X509_get_extended_key_usage(cert) & XKU_SSL_SERVER) != 0;
    char why[FL_CHAIN_WHY_BYTES];
    const char *use;

    if (is_server && !fl_chain_accepts(ca->chain, lists, cert, X509_PURPOSE_SSL_SERVER, why))
        use = "server";
    else if (!fl_chain_accepts(ca->chain, lists, cert, X509_PURPOSE_SSL_CLIENT, why))
        use = "client";
    else
        return true;
    return fail(error, "with the CA in %s, %s would be refused as a TLS %s: %s",
                FL_PATH_SHOWN(c->dir), c->name, use, why);
}

/* --- Revocation lists: once the CA file has one, each CA that signs certificates needs one --- */

/* False also if the file cannot be read. */
static bool needs_list(const char *dir, const X509 *ca)
{
    char path[PATH_MAX], ignored[CERTIFICATE_ERROR_BYTES];
    struct fl_pem cas;
    bool is_needed;

    if (!read_cas(path_of(dir, CERTIFICATE_CA, ".crt", path), &cas, ignored))
        return false;
    is_needed = sk_X509_CRL_num(cas.crls) > 0;
    for (int i = 0; is_needed && i < sk_X509_CRL_num(cas.crls); i++)
        is_needed = X509_CRL_verify(sk_X509_CRL_value(cas.crls, i), X509_get0_pubkey(ca)) != 1;
    ERR_clear_error();
    fl_pem_deinit(&cas);
    return is_needed;
}

static bool sign_empty_list(X509_CRL *list, const X509 *ca, EVP_PKEY *key, int64_t from_s)
{
    ASN1_TIME *until = ASN1_TIME_adj(NULL, from_s, LIST_VALID_DAYS, 0);
    bool is_signed = until != NULL && X509_CRL_set_version(list, X509_CRL_VERSION_2) == 1 &&
                     X509_CRL_set_issuer_name(list, X509_get_subject_name(ca)) == 1 &&
                     X509_CRL_set1_lastUpdate(list, X509_get0_notBefore(ca)) == 1 &&
                     X509_CRL_set1_nextUpdate(list, until) == 1 &&
                     X509_CRL_sign(list, key, NULL) > 0;

    ASN1_TIME_free(until);
    return is_signed;
}

/* Replaces `text` with a copy that ends with an empty list of `ca`. */
static bool append_empty_list(char **text, const X509 *ca, EVP_PKEY *key, int64_t from_s,
                              char *error)
{
    X509_CRL *list = X509_CRL_new();
    BIO *out = BIO_new(BIO_s_mem());
    char *longer = NULL;
    bool is_made = list != NULL && out != NULL && sign_empty_list(list, ca, key, from_s) &&
                   BIO_puts(out, *text) > 0 && PEM_write_bio_X509_CRL(out, list) == 1 &&
                   BIO_write(out, "", 1) == 1 && BIO_get_mem_data(out, &longer) > 0;

    if (is_made) {
        free(*text);
        *text = fl_xstrdup(longer);
    }
    BIO_free(out);
    X509_CRL_free(list);
    return is_made || fail(error, "cannot sign a revocation list with the new CA");
}

/* A new version of the CA's file has no private key, so that key must also be in its own file. */
static bool check_no_key_is_lost(const char *dir, char *error)
{
    char cert_path[PATH_MAX], key_path[PATH_MAX];
    struct fl_pem cas;
    EVP_PKEY *key;
    bool is_kept;

    if (!read_cas(path_of(dir, CERTIFICATE_CA, ".crt", cert_path), &cas, error))
        return false;
    key = read_key(path_of(dir, CERTIFICATE_CA, ".key", key_path));
    is_kept = cas.key == NULL || (key != NULL && EVP_PKEY_eq(cas.key, key) == 1);
    ERR_clear_error();
    EVP_PKEY_free(key);
    fl_pem_deinit(&cas);
    return is_kept || fail(error,
                           "%s contains a private key that is not in %s: move that key to a file "
                           "of its own, and repeat the command",
                           cert_path, key_path);
}

/* Returns the certificates and lists of the CA's file. The caller frees them. NULL: see `error`. */
static char *read_public_text(const char *path, char *error)
{
    struct ca_file file;
    char *text = NULL;

    if (ca_file_read(path, &file, error))
        text = fl_xstrdup((const char *)file.with_lists.data);
    ca_file_deinit(&file);
    return text;
}

/* --- Public functions --- */

bool certificate_has_ca(const char *dir)
{
    char path[PATH_MAX];

    return access(path_of(dir, CERTIFICATE_CA, ".crt", path), F_OK) == 0 || errno == EACCES;
}

static X509 *new_ca(const char *name, int64_t from_s, int64_t until_s, EVP_PKEY **ret_key,
                    char *error)
{
    X509 *cert;

    *ret_key = EVP_EC_gen("P-256");
    cert = *ret_key != NULL ? sign_ca(name, *ret_key, from_s, until_s) : NULL;
    if (cert == NULL)
        fail(error, "cannot create the CA certificate: %s",
             ERR_reason_error_string(ERR_peek_last_error()));
    return cert;
}

bool certificate_make_ca(const char *dir, const char *name, int64_t from_s, int64_t until_s,
                         char *error)
{
    char cert_path[PATH_MAX], key_path[PATH_MAX];
    EVP_PKEY *key;
    X509 *cert = new_ca(name, from_s, until_s, &key, error);
    bool is_made =
        cert != NULL && write_pair(path_of(dir, CERTIFICATE_CA, ".key", key_path), key,
                                   path_of(dir, CERTIFICATE_CA, ".crt", cert_path), cert, error);

    X509_free(cert);
    EVP_PKEY_free(key);
    return is_made;
}

bool certificate_renew_ca(const char *dir, const char *name, int64_t from_s, int64_t until_s,
                          char *error)
{
    char cert_path[PATH_MAX], key_path[PATH_MAX];
    char *old = read_public_text(path_of(dir, CERTIFICATE_CA, ".crt", cert_path), error);
    EVP_PKEY *key = NULL;
    X509 *cert = NULL;
    bool is_made;

    if (old != NULL && check_no_key_is_lost(dir, error))
        cert = new_ca(name, from_s, until_s, &key, error);
    is_made = cert != NULL && keep_old_ca(dir, old, error) &&
              (!needs_list(dir, cert) || append_empty_list(&old, cert, key, from_s, error)) &&
              replace(cert_path, 0644, NULL, cert, old, error) &&
              replace(path_of(dir, CERTIFICATE_CA, ".key", key_path), 0600, key, NULL, "", error);
    X509_free(cert);
    EVP_PKEY_free(key);
    free(old);
    return is_made;
}

bool certificate_ca_lacks_list(const char *dir)
{
    char path[PATH_MAX];
    X509 *ca = read_cert(path_of(dir, CERTIFICATE_CA, ".crt", path));
    bool lacks_list = ca != NULL && needs_list(dir, ca);

    X509_free(ca);
    return lacks_list;
}

bool certificate_is_old_ca(const char *dir, const char *name)
{
    char path[PATH_MAX];

    return names_old_ca(name, "") && access(path_of(dir, name, ".crt", path), F_OK) == 0;
}

/* Copies the revocation lists that `ca` has signed, and a zero byte. */
static bool copy_own_crls(const struct fl_pem *from, X509 *ca, BIO *to)
{
    for (int i = 0; i < sk_X509_CRL_num(from->crls); i++) {
        X509_CRL *crl = sk_X509_CRL_value(from->crls, i);

        if (X509_CRL_verify(crl, X509_get0_pubkey(ca)) == 1 && PEM_write_bio_X509_CRL(to, crl) != 1)
            return false;
    }
    ERR_clear_error();
    return BIO_write(to, "", 1) == 1;
}

bool certificate_drop_old_cas(const char *dir, char *error)
{
    char path[PATH_MAX], *crls = NULL;
    struct fl_pem cas;
    BIO *kept;
    X509 *cert;
    bool is_done;

    if (!check_no_key_is_lost(dir, error) ||
        !read_cas(path_of(dir, CERTIFICATE_CA, ".crt", path), &cas, error))
        return false;
    kept = BIO_new(BIO_s_mem());
    cert = kept != NULL ? sk_X509_value(cas.certs, 0) : NULL;
    is_done =
        cert != NULL && copy_own_crls(&cas, cert, kept) && BIO_get_mem_data(kept, &crls) > 0
            ? replace(path, 0644, NULL, cert, crls, error)
            : fail(error, "%s has a damaged certificate or revocation list", FL_PATH_SHOWN(path));
    BIO_free(kept);
    fl_pem_deinit(&cas);
    return is_done && sync_directory(dir, error) && remove_old_cas(dir, error);
}

static bool has_text(const char *path, struct fl_str text)
{
    struct fl_buf content = FL_BUF_INIT;
    char why[FL_FILE_WHY_BYTES];
    bool is_same = fl_file_read(path, CA_BYTES_MAX, &content, why) >= 0 &&
                   fl_str_equal(fl_buf_str(&content), text);

    fl_buf_deinit(&content);
    return is_same;
}

bool certificate_export_cas(const char *dir, char *error)
{
    char path[PATH_MAX];
    struct ca_file file;
    bool is_done = ca_file_read(path_of(dir, CERTIFICATE_CA, ".crt", path), &file, error);

    path_of(dir, CA_FILE_WITHOUT_LISTS, "", path);
    if (is_done && !has_text(path, fl_buf_str(&file.without_lists)))
        is_done = replace(path, 0644, NULL, NULL, (const char *)file.without_lists.data, error);
    ca_file_deinit(&file);
    return is_done;
}

/* Copies an extension from the old certificate, which may lack it only if the new one does, or if
 * its CA forbade its names. */
static bool copy_extension(X509 *cert, const X509 *old, int nid)
{
    int at = X509_get_ext_by_NID(old, nid, -1), own = X509_get_ext_by_NID(cert, nid, -1);

    if (own >= 0)
        X509_EXTENSION_free(X509_delete_ext(cert, own));
    if (at < 0)
        return own < 0 || nid == NID_subject_alt_name;
    return X509_add_ext(cert, X509_get_ext(old, at), -1) == 1;
}

/* A renewal keeps the key, so it would undo the revocation. */
static bool check_not_revoked(const char *dir, const char *cert_path, char *error)
{
    char path[PATH_MAX];
    bool is_revoked = false;
    struct fl_pem cas;
    X509 *cert;

    if (!read_cas(path_of(dir, CERTIFICATE_CA, ".crt", path), &cas, error))
        return false;
    cert = read_cert(cert_path);
    for (int i = 0; cert != NULL && i < sk_X509_CRL_num(cas.crls); i++)
        is_revoked |= X509_CRL_get0_by_cert(sk_X509_CRL_value(cas.crls, i), NULL, cert) == 1;
    ERR_clear_error();
    X509_free(cert);
    fl_pem_deinit(&cas);
    return !is_revoked || fail(error,
                               "cannot renew %s, because it is revoked: delete it and its key, and "
                               "create a new certificate if you still need one",
                               cert_path);
}

/* The earlier version stays valid with the same key, so a revocation must list it too. */
static bool keep_earlier_version(const char *cert_path, X509 *old, char *error)
{
    char path[PATH_MAX + 16];
    unsigned number = 0;

    do
        snprintf(path, sizeof path, "%s.%u", cert_path, ++number);
    while (access(path, F_OK) == 0);
    return write_new(path, 0644, NULL, old, "", error);
}

static bool renew(struct certificate *c, const char *cert_path, const char *key_path,
                  const struct signer *ca, char *error)
{
    EVP_PKEY *key;
    X509 *old, *cert = NULL;
    bool is_intact, is_made = false;

    if (!check_not_revoked(c->dir, cert_path, error) || !check_readable(cert_path, error) ||
        !check_readable(key_path, error))
        return false;
    key = read_key(key_path);
    old = read_cert(cert_path);
    is_intact = key != NULL && old != NULL;
    if (is_intact)
        cert = sign_leaf(c, key, ca, error);
    if (cert != NULL && c->n_hosts == 0) {
        c->lacks_name = false; /* the names stay as they are */
        is_intact = copy_extension(cert, old, NID_subject_alt_name) &&
                    copy_extension(cert, old, NID_ext_key_usage) &&
                    X509_sign(cert, ca->key, NULL) > 0;
    }
    if (!is_intact)
        fail(error,
             "cannot renew %s: the certificate or its key is damaged, or was not created by this "
             "command",
             cert_path);
    else if (cert != NULL)
        is_made = check_leaf(c, cert, ca, NULL, error) &&
                  keep_earlier_version(cert_path, old, error) &&
                  replace(cert_path, 0644, NULL, cert, "", error);
    X509_free(cert);
    X509_free(old);
    EVP_PKEY_free(key);
    return is_made;
}

static bool make_new(struct certificate *c, const char *cert_path, const char *key_path,
                     const struct signer *ca, char *error)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *cert = sign_leaf(c, key, ca, error);
    bool is_made = cert != NULL && check_leaf(c, cert, ca, NULL, error) &&
                   write_pair(key_path, key, cert_path, cert, error);

    X509_free(cert);
    EVP_PKEY_free(key);
    return is_made;
}

bool certificate_make(struct certificate *c, char *error)
{
    char cert_path[PATH_MAX], key_path[PATH_MAX];
    struct signer ca;
    bool is_made;

    path_of(c->dir, c->name, ".crt", cert_path);
    path_of(c->dir, c->name, ".key", key_path);
    is_made = signer_init(&ca, c->dir, error) &&
              (c->is_renewal ? renew : make_new)(c, cert_path, key_path, &ca, error);
    signer_deinit(&ca);
    return is_made;
}

bool certificate_check(struct certificate *c, char *error)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    struct signer ca;
    X509 *cert = signer_init(&ca, c->dir, error) ? sign_leaf(c, key, &ca, error) : NULL;
    bool works = cert != NULL && check_leaf(c, cert, &ca, ca.file.crls, error);

    X509_free(cert);
    signer_deinit(&ca);
    EVP_PKEY_free(key);
    return works;
}
