/* Checks certificates against revocation lists. OpenSSL's own check looks only at the first
 * certificate of a chain, and in only one list from its CA. Its check of whole chains is no
 * alternative, because it requires a list from every root too. */
#ifndef FL_NET_TLS_REVOCATION_H
#define FL_NET_TLS_REVOCATION_H

#include <openssl/x509.h>

/* Whether any list revokes the current certificate, or a trusted CA above the end of its chain.
 * Call it from a verify callback. */
bool fl_revocation_applies(const STACK_OF(X509_CRL) * lists, X509_STORE_CTX *ctx);

/* Returns the list that expires first, ignoring lists that a newer one supersedes. The result is
 * borrowed, and is NULL if there is none. */
const X509_CRL *fl_revocation_next_to_expire(const STACK_OF(X509_CRL) * lists);

#endif
