#include "cli/ca_file.h"

#include <openssl/pem.h>
#include <stdio.h>

#include "base/file.h"
#include "net/tls/pem.h"

/* OpenSSL's TRUSTED CERTIFICATE can withdraw the trust in a CA. A plain copy would restore it, and
 * Java reads only plain certificates. */
static bool write_certificate(X509 *cert, BIO *with_lists, BIO *without_lists)
{
    bool is_rejected = X509_get0_reject_objects(cert) != NULL;
    bool is_plain = !is_rejected && X509_get0_trust_objects(cert) == NULL;

    return (is_plain ? PEM_write_bio_X509 : PEM_write_bio_X509_AUX)(with_lists, cert) == 1 &&
           (is_rejected || PEM_write_bio_X509(without_lists, cert) == 1);
}

static void take_text(BIO *from, struct fl_buf *to)
{
    char *text = NULL;
    long len = BIO_get_mem_data(from, &text);

    fl_buf_printf(to, "%.*s", (int)len, len != 0 ? text : "");
    fl_buf_put_u8(to, 0);
    to->len--;
}

static bool write_texts(const struct fl_pem *pem, struct ca_file *file)
{
    BIO *with_lists = BIO_new(BIO_s_mem()), *without_lists = BIO_new(BIO_s_mem());
    bool is_written = with_lists != NULL && without_lists != NULL;

    for (int i = 0; is_written && i < sk_X509_num(pem->certs); i++)
        is_written = write_certificate(sk_X509_value(pem->certs, i), with_lists, without_lists);
    for (int i = 0; is_written && i < sk_X509_CRL_num(pem->crls); i++)
        is_written = PEM_write_bio_X509_CRL(with_lists, sk_X509_CRL_value(pem->crls, i)) == 1;
    if (is_written) {
        take_text(with_lists, &file->with_lists);
        take_text(without_lists, &file->without_lists);
    }
    BIO_free(with_lists);
    BIO_free(without_lists);
    return is_written;
}

bool ca_file_read(const char *path, struct ca_file *ret_file, char *why)
{
    struct fl_pem pem;
    bool is_read = fl_pem_read(path, &pem, why) >= 0;

    *ret_file = (struct ca_file){FL_BUF_INIT, FL_BUF_INIT, pem.key != NULL};
    if (is_read && (sk_X509_num(pem.certs) == 0 || !write_texts(&pem, ret_file))) {
        snprintf(why, FL_FILE_WHY_BYTES, "no CA certificate in %s", FL_PATH_SHOWN(path));
        is_read = false;
    }
    fl_pem_deinit(&pem);
    return is_read;
}

void ca_file_deinit(struct ca_file *file)
{
    fl_buf_deinit(&file->with_lists);
    fl_buf_deinit(&file->without_lists);
}
