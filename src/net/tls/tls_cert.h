/* Names and errors of certificates. */
#ifndef FL_NET_TLS_TLS_CERT_H
#define FL_NET_TLS_TLS_CERT_H

#include <openssl/x509.h>
#include <stdbool.h>
#include <stddef.h>

/* Equal to FL_IDENTITY_MAX in core/types.h. */
#define FL_TLS_IDENTITY_MAX 128

/* For fl_conn_identity(). The caller frees it. NULL: no name with 1 to 128 printable characters, or
 * out of memory. */
char *fl_tls_cert_identity(const X509 *cert);
/* Whether `identity`, the result of that function, is not the name of first choice. */
bool fl_tls_cert_skips_name(const X509 *cert, const char *identity);
/* As "spiffe://example.org/node" or "urn:node:1". */
bool fl_tls_name_is_uri(const char *name);
/* Whether the certificate is valid for the name: a DNS name (also "*.example"), IP address or URI.
 */
bool fl_tls_cert_matches_name(X509 *cert, const char *name);
/* Whether the first common name in the certificate's subject is exactly `name`. */
bool fl_tls_cert_has_common_name(const X509 *cert, const char *name);

/* Writes why a certificate was rejected, where "it" is the peer. `name` is the expected name, or
 * NULL. */
void fl_tls_cert_fault(X509_STORE_CTX *ctx, const char *name, char *out, size_t size);

#endif
