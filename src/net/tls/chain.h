/* Checks a new certificate against its chain: the CA that signs it, and then the CAs above that
 * one, as far as the CA file has them. An organisation's CA can be limited to some names, uses or
 * dates, and signing does not notice that. */
#ifndef FL_NET_TLS_CHAIN_H
#define FL_NET_TLS_CHAIN_H

#include <openssl/x509.h>
#include <stdint.h>

#define FL_CHAIN_WHY_BYTES 256

/* Whether a CA's name constraints forbid `name`, which is like "DNS:a.example" or "IP:10.0.0.1". */
bool fl_chain_forbids(const STACK_OF(X509) * chain, const char *name);
/* Whether a peer accepts the certificate for `purpose`, such as X509_PURPOSE_SSL_SERVER. It ignores
 * the certificate's own dates, which the caller chose. `lists` NULL: ignore revocation. False:
 * `why` (FL_CHAIN_WHY_BYTES) has the reason, where "it" is the certificate's owner. */
bool fl_chain_accepts(STACK_OF(X509) * chain, STACK_OF(X509_CRL) * lists, X509 *cert, int purpose,
                      char *why);
/* Returns the earlier of `until_s` and the first expiry in the chain, as Unix time. */
int64_t fl_chain_limit_expiry(const STACK_OF(X509) * chain, int64_t until_s);

#endif
