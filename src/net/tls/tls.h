/* TLS for connections, with certificates from files, which are reloaded when they change. Open
 * connections keep their certificates, and can be checked against the new files.
 *
 * Supports TLS 1.2 and 1.3, without session resumption: a resumed session could outlive its
 * certificate. A server refuses TLS 1.2 if MinProtocol in openssl.cnf is higher. A struct fl_tls is
 * thread-safe. Handles out of memory. */
#ifndef FL_NET_TLS_TLS_H
#define FL_NET_TLS_TLS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"

#define FL_TLS_WHY_BYTES 256
/* How long open connections outlast a swap of their CA (swapped_cas.h). Kubernetes needs up to two
 * minutes to give a changed Secret to all pods. */
#define FL_TLS_SWAP_MS 180000

struct fl_tls;

/* Paths of PEM files. */
struct fl_tls_files {
    const char *cert; /* our certificate, then intermediate ones; NULL: none */
    const char *key;  /* its private key, without a passphrase */
    const char *ca;   /* trusted CAs, and revocation lists; NULL: the system's CAs */
};

/* On failure `why` (FL_TLS_WHY_BYTES) names the invalid file. */
int fl_tls_new(const struct fl_tls_files *files, struct fl_tls **ret_tls, char *why);
void fl_tls_free(struct fl_tls *tls); /* NULL is fine; open connections continue */

/* Reloads the files if they have changed. 1: new connections use the new files. 0: no change. Else
 * the new files are invalid, and the old ones stay in use: `why` has the reason, and the next call
 * tries again. Blocks while it reads files. */
int fl_tls_refresh(struct fl_tls *tls, char *why);
/* The same without blocking. Always call it from the same thread. */
void fl_tls_refresh_in_background(struct fl_tls *tls);
/* The present stamp (base/file.h) of the files. Blocks. */
uint64_t fl_tls_stamp(struct fl_tls *tls);
/* Replaces the files and certificates of `tls` with those of `other`, which nobody else may use.
 * Free `other` afterwards. */
void fl_tls_replace_files(struct fl_tls *tls, struct fl_tls *other);

struct fl_tls_change {
    bool has_new_cert, has_new_lists;
    int cas_added, cas_removed;
};

struct fl_tls_state {
    struct fl_tls_change change;       /* from the files that were in use before */
    int64_t cert_from_s, cert_until_s; /* of the first to expire in our chain, Unix time; 0: none */
    int64_t ca_until_s;                /* of the first CA to expire; 0: the system's CAs */
    int64_t list_from_s, list_until_s; /* of the first revocation list to expire; 0: none */
    int n_cas, n_revocation_lists;     /* in the CA file */
    uint64_t refused;                  /* refused connections */
};
void fl_tls_state(struct fl_tls *tls, struct fl_tls_state *ret_state);
/* Whether a peer with the same CA file trusts our certificate. If not, `why` has the reason. */
bool fl_tls_trusts_itself(struct fl_tls *tls, char *why);
/* Says that the files in use are no mistake, so that fl_tls_stream_recheck() may also report an
 * untrusted peer. True: that was not known yet. */
bool fl_tls_approve_files(struct fl_tls *tls);
/* Whether a swapped CA has ceased to count between these times of fl_boot_ms(), so that open
 * connections need another check. */
bool fl_tls_has_swap_ended(struct fl_tls *tls, uint64_t since_ms, uint64_t now_ms);
/* Whether our own certificate is valid for the name: a DNS name, IP address or URI. */
bool fl_tls_matches_name(struct fl_tls *tls, const char *name);
bool fl_tls_has_common_name(struct fl_tls *tls, const char *name);

/* Whether clients must have a certificate. */
enum fl_tls_client_cert {
    FL_TLS_NO_CLIENT_CERT,       /* no */
    FL_TLS_OPTIONAL_CLIENT_CERT, /* optional; an invalid one is refused */
    FL_TLS_REQUIRED_CLIENT_CERT, /* required */
};
/* TLS settings. Borrowed by connections and listeners for their life. */
struct fl_tls_terms {
    struct fl_tls *tls;
    /* The application protocol (ALPN), which both sides must support; NULL: any. */
    const char *protocol;
    bool is_anonymous; /* a client shows no certificate, although `tls` has one */
    /* The following are for listeners only. */
    enum fl_tls_client_cert demand;
    bool requires_server_cert; /* clients need a server certificate */
    /* Sent to clients that do not use TLS; NULL: a TLS alert. */
    const char *plain_answer;
    size_t plain_answer_len;
    /* Called on the loop's thread when a connection is refused. May be NULL. */
    void (*refused)(void *ctx, const char *peer, const char *why);
    void *ctx;
};

/* Whether the data is a TLS server's response to a client without TLS. */
bool fl_tls_is_answer(const uint8_t *data, size_t len);

/* --- One TLS connection, without a socket. For net/conn.c and roster.c only. --- */

struct fl_tls_stream;

/* `name` is the host name or IP address expected in the server's certificate; NULL: we are the
 * server. Output is added to `out`, which is borrowed. NULL: out of memory. */
struct fl_tls_stream *fl_tls_stream_new(const struct fl_tls_terms *terms, const char *name,
                                        struct fl_buf *out);
void fl_tls_stream_free(struct fl_tls_stream *s); /* NULL is fine */

/* Sets the received data, borrowed until the next call. Then call fl_tls_stream_handshake() until
 * it has returned 1, and fl_tls_stream_read() until it returns 0. */
void fl_tls_stream_set_input(struct fl_tls_stream *s, const uint8_t *data, size_t len);
/* 1: done. 0: needs more data. Else failed: send `out`, and close the connection; see
 * fl_tls_stream_why(). A client calls it once before it receives data. */
int fl_tls_stream_handshake(struct fl_tls_stream *s);
/* Returns the length of the decrypted data; 0: needs more input. FL_E_CLOSED: closed by the peer.
 * For other errors see fl_tls_stream_why(). */
long fl_tls_stream_read(struct fl_tls_stream *s, uint8_t *data, size_t size);
int fl_tls_stream_write(struct fl_tls_stream *s, const uint8_t *data, size_t len);
/* Tells the peer that no more data follows. */
void fl_tls_stream_end(struct fl_tls_stream *s);

/* The reason for a failure, where "it" is the peer: "its certificate ...". */
const char *fl_tls_stream_why(const struct fl_tls_stream *s);

enum fl_tls_standing {
    FL_TLS_ADMITTED,
    FL_TLS_UNTRUSTED, /* the peer may have a renewed certificate for its next connection */
    FL_TLS_REVOKED,
};
/* Whether other files are in use than during the handshake. */
bool fl_tls_stream_is_outdated(const struct fl_tls_stream *s);
/* Checks the peer's certificate again, against the files in use. It ignores dates and missing
 * revocation lists, which would otherwise end all connections at once. Unless the result is
 * FL_TLS_ADMITTED, `why` (FL_TLS_WHY_BYTES) has the reason. */
enum fl_tls_standing fl_tls_stream_recheck(const struct fl_tls_stream *s, char *why);

/* For fl_conn_identity(). The caller frees it. NULL: none, or out of memory. */
char *fl_tls_stream_identity(const struct fl_tls_stream *s);
/* Whether the peer's certificate is valid for the name: a DNS name, IP address or URI. */
bool fl_tls_stream_matches_name(const struct fl_tls_stream *s, const char *name);
bool fl_tls_stream_has_common_name(const struct fl_tls_stream *s, const char *name);

/* Counts a refused connection, and calls terms->refused. */
void fl_tls_report_refusal(const struct fl_tls_terms *terms, const char *peer, const char *why);

#endif
