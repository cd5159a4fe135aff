/* The CAs that another CA has just replaced in a single step.
 *
 * A certificate manager changes the CA, the certificate and the key together, and the machines get
 * these files at different times. The first node cannot open a connection with any of the others,
 * so only its open connections keep the cluster and its sessions alive. They must last until all
 * machines have the new files.
 *
 * So a CA that leaves the file while another one enters it still counts for open connections, for a
 * fixed time. Suppose that the file changes from A and B to B and C, and a minute later to C alone.
 * A was swapped, and its connections have two minutes left. B was only removed, so its connections
 * end now. New connections never use a swapped CA, and revocations apply as always. */
#ifndef FL_NET_TLS_SWAPPED_CAS_H
#define FL_NET_TLS_SWAPPED_CAS_H

#include <openssl/x509.h>
#include <stdbool.h>
#include <stdint.h>

/* All zeros: none. It does not change after its init, so threads can share it. */
struct fl_swapped_cas {
    struct fl_swapped_ca {
        X509 *ca; /* a reference */
        uint64_t until_ms;
    } *at;
    size_t n;
};

/* For a CA file that changes from `before` to `after`. Keeps what still counts of `earlier`.
 * Without memory the result is empty, which closes connections early. */
void fl_swapped_cas_init(struct fl_swapped_cas *swapped, const struct fl_swapped_cas *earlier,
                         const STACK_OF(X509) * before, const STACK_OF(X509) * after,
                         uint64_t now_ms);
void fl_swapped_cas_deinit(struct fl_swapped_cas *swapped);

/* The CAs that still count. The caller frees the store. NULL: none, or out of memory. */
X509_STORE *fl_swapped_cas_new_store(const struct fl_swapped_cas *swapped, uint64_t now_ms);
/* Whether a CA counted at `since_ms`, and no longer does. */
bool fl_swapped_cas_have_expired(const struct fl_swapped_cas *swapped, uint64_t since_ms,
                                 uint64_t now_ms);

/* How many of `cas` are not among `known`. */
int fl_cas_count_others(const STACK_OF(X509) * cas, const STACK_OF(X509) * known);

#endif
