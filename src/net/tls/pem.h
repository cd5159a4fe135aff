/* Lets OpenSSL read a PEM or DER file, and refuses the file unless it was read completely. OpenSSL
 * skips what it does not recognize, and a skipped revocation list would let revoked clients in. A
 * failed allocation is reported instead of aborting. */
#ifndef FL_NET_TLS_PEM_H
#define FL_NET_TLS_PEM_H

#include <openssl/x509.h>

struct fl_pem {
    STACK_OF(X509) * certs; /* in the order of the file */
    STACK_OF(X509_CRL) * crls;
    EVP_PKEY *key; /* the first private key, or NULL */
};

/* Reads the certificates, revocation lists and key in a file. Remarks may stand between PEM blocks.
 * On failure, `why` (256 bytes) names the file, the line, the cause and the commands that convert
 * the file. Call fl_pem_deinit() even after a failure. */
int fl_pem_read(const char *path, struct fl_pem *ret_pem, char *why);
void fl_pem_deinit(struct fl_pem *pem);

/* Returns the identity of a client that presents the first certificate, or NULL if it has none. The
 * caller frees it. */
char *fl_pem_identity(const struct fl_pem *pem);

#endif
