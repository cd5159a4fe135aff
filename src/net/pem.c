#include "net/pem.h"

#include <openssl/pem.h>
#include <stdio.h>

#include "base/error.h"
#include "base/file.h"
#include "base/value.h"

/* About a million revoked certificates. */
#define PEM_BYTES_MAX ((size_t)64 * 1024 * 1024)
#define DASHES        "-----"
#define BEGIN         "-----BEGIN "
#define END           "-----END "
#define NO_END        "begins a PEM block that has no END line"
#define DAMAGED       "begins a damaged PEM block: copy it again"

struct pem_reader {
    struct fl_pem *pem;
    struct fl_str rest;
    unsigned line;
    const char *fault; /* the rest of the sentence "line N ..." */
};

static bool contains(struct fl_str line, const char *part)
{
    return memmem(line.data, line.len, part, strlen(part)) != NULL;
}

/* The length of the BEGIN or END marker that begins the text; 0: no marker. */
static size_t marker_len(struct fl_str text)
{
    size_t len = strlen(DASHES);

    if (!fl_str_has_prefix(text, FL_STR(BEGIN)) && !fl_str_has_prefix(text, FL_STR(END)))
        return 0;
    while (len < text.len && text.data[len] >= ' ' && text.data[len] != '-')
        len++;
    text = (struct fl_str){text.data + len, text.len - len};
    return fl_str_has_prefix(text, FL_STR(DASHES)) ? len + strlen(DASHES) : 0;
}

/* Joined files and templates lose line breaks. So a marker is a line of its own, except in a
 * comment. */
static struct fl_str next_line(struct pem_reader *reader)
{
    struct fl_str rest = reader->rest, line = {rest.data, marker_len(rest)};
    size_t first = 0;

    if (line.len == 0) {
        while (first < rest.len && (rest.data[first] == ' ' || rest.data[first] == '\t'))
            first++;
        bool is_comment = first < rest.len && (rest.data[first] == '#' || rest.data[first] == ';');

        while (line.len < rest.len && rest.data[line.len] != '\n' && rest.data[line.len] != '\r' &&
               (is_comment ||
                marker_len((struct fl_str){rest.data + line.len, rest.len - line.len}) == 0))
            line.len++;
    }
    if (line.len == 0)
        reader->line += rest.data[line.len++] == '\n';
    reader->rest = (struct fl_str){rest.data + line.len, rest.len - line.len};
    return fl_value_trim(line);
}

static int refuse_line(struct pem_reader *reader, const char *fault)
{
    reader->fault = fault;
    return FL_E_INVALID;
}

/* Bundles have names between their blocks, and `openssl x509 -text` whole descriptions. */
static int check_remark(struct pem_reader *reader, struct fl_str line)
{
    for (size_t i = 0; i < line.len; i++) {
        if ((uint8_t)line.data[i] < ' ' && !fl_is_blank(line.data[i]))
            return refuse_line(reader, "is DER or UTF-16, not PEM: convert it, for example with "
                                       "`openssl crl -inform der`");
    }
    if (line.len == 0 || line.data[0] == '#' || line.data[0] == ';')
        return FL_OK;
    if (contains(line, "-BEGIN") || contains(line, "-END ") || contains(line, "BEGIN X509") ||
        contains(line, "BEGIN CERT"))
        return refuse_line(
            reader,
            "has a damaged or unpaired BEGIN or END: each needs five dashes before and after");
    /* In base64, DER begins with "MI" and PEM with "LS0t". */
    if (line.len >= 60 && !contains(line, " ") &&
        (fl_str_has_prefix(line, FL_STR("MI")) || fl_str_has_prefix(line, FL_STR("LS0t"))))
        return refuse_line(reader, "has base64 data without a BEGIN line");
    return FL_OK;
}

static int add_certificate(struct pem_reader *reader, BIO *block)
{
    X509 *cert = PEM_read_bio_X509_AUX(block, NULL, NULL, "");

    if (cert == NULL)
        return refuse_line(reader, DAMAGED);
    if (sk_X509_push(reader->pem->certs, cert) > 0)
        return FL_OK;
    X509_free(cert);
    return FL_E_NOMEM;
}

static int add_revocation_list(struct pem_reader *reader, BIO *block)
{
    X509_CRL *crl = PEM_read_bio_X509_CRL(block, NULL, NULL, "");

    if (crl == NULL)
        return refuse_line(reader, DAMAGED);
    if (sk_X509_CRL_push(reader->pem->crls, crl) > 0)
        return FL_OK;
    X509_CRL_free(crl);
    return FL_E_NOMEM;
}

/* The empty passphrases stop OpenSSL from asking on the terminal. */
static int decode_block(struct pem_reader *reader, struct fl_str begin, BIO *block)
{
    if (contains(begin, " CERTIFICATE-"))
        return add_certificate(reader, block);
    if (contains(begin, " X509 CRL-"))
        return add_revocation_list(reader, block);
    if (contains(begin, " PRIVATE KEY-") && reader->pem->key == NULL)
        reader->pem->key = PEM_read_bio_PrivateKey(block, NULL, NULL, "");
    if (contains(begin, " KEY-") || contains(begin, " PARAMETERS-") || contains(begin, " REQUEST-"))
        return FL_OK; /* cannot hide a certificate or revocation list */
    return refuse_line(
        reader, "begins a PEM block that is no CERTIFICATE, X509 CRL or key: convert or remove it");
}

static int copy_block(struct pem_reader *reader, struct fl_str line, BIO *block)
{
    for (;;) {
        if (line.len != 0 &&
            (BIO_write(block, line.data, (int)line.len) <= 0 || BIO_write(block, "\n", 1) <= 0))
            return FL_E_NOMEM;
        if (fl_str_has_prefix(line, FL_STR(END)))
            return line.data[line.len - 1] == '-' ? FL_OK : refuse_line(reader, DAMAGED);
        if (reader->rest.len == 0)
            return refuse_line(reader, NO_END);
        line = next_line(reader);
        if (contains(line, BEGIN))
            return refuse_line(reader, NO_END " of its own");
    }
}

static int read_block(struct pem_reader *reader, struct fl_str begin)
{
    unsigned first_line = reader->line;
    BIO *block = BIO_new(BIO_s_mem());
    int r = block != NULL ? copy_block(reader, begin, block) : FL_E_NOMEM;

    if (r == FL_OK)
        r = decode_block(reader, begin, block);
    if (r < 0)
        reader->line = first_line;
    BIO_free(block);
    return r;
}

int fl_pem_read(const char *path, struct fl_pem *ret_pem, char *why)
{
    struct fl_buf content = FL_BUF_INIT;
    int r = fl_file_read(path, PEM_BYTES_MAX, &content, why);
    struct pem_reader reader = {.pem = ret_pem, .rest = fl_buf_str(&content), .line = 1};

    *ret_pem = (struct fl_pem){.certs = sk_X509_new_null(), .crls = sk_X509_CRL_new_null()};
    if (ret_pem->certs == NULL || ret_pem->crls == NULL)
        r = FL_E_NOMEM;
    while (r == FL_OK && reader.rest.len != 0) {
        struct fl_str line = next_line(&reader);

        r = fl_str_has_prefix(line, FL_STR(BEGIN)) ? read_block(&reader, line)
                                                   : check_remark(&reader, line);
    }
    if (reader.fault != NULL)
        snprintf(why, FL_FILE_WHY_BYTES, "%s: line %u %s", FL_PATH_SHOWN(path), reader.line,
                 reader.fault);
    else if (r == FL_E_NOMEM)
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
