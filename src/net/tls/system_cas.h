/* Finds the system's CA certificates. OpenSSL cannot do that alone if it is bundled with us,
 * because it knows only the paths of the machine that built it. */
#ifndef FL_NET_TLS_SYSTEM_CAS_H
#define FL_NET_TLS_SYSTEM_CAS_H

#include <openssl/ssl.h>

/* Makes `ctx` trust the system's CAs. It honours SSL_CERT_FILE and SSL_CERT_DIR. Finding no CA is
 * not a failure. */
bool fl_system_cas_trust(SSL_CTX *ctx);

#endif
