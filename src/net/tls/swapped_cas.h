/* Remembers the CAs that were recently swapped, which means replaced by another CA in a single
 * step.
 *
 * A certificate manager changes the CA, the certificate and the key together, and the machines get
 * these files at different times. The first node that gets them cannot open a new connection with
 * any other node, so only its open connections keep the cluster and its sessions alive. Those
 * connections must last until all machines have the new files.
 *
 * So a CA that leaves the file while another one enters it still counts for open connections, for a
 * fixed time. Suppose that the file changes from A and B to B and C, and a minute later to C alone.
 * A was swapped, and its connections have two minutes left. B was only removed, so its connections
 * end now. New connections never use a swapped CA, and revocations apply as always. */
#ifndef FL_NET_TLS_SWAPPED_CAS_H
#define FL_NET_TLS_SWAPPED_CAS_H

#include <openssl/x509.h>
#include <stdint.h>

/* A zeroed structure is an empty list. The list does not change after it is initialised, so threads
 * can share it. */
struct fl_swapped_cas {
    struct fl_swapped_ca {
        X509 *ca; /* holds a reference */
        uint64_t until_ms;
    } *at;
    size_t n;
};

/* Computes the swapped CAs when the CA file changes from `before` to `after`. It keeps the entries
 * of `earlier` that still count. If there is no memory, the result is empty, so connections are
 * closed early. */
void fl_swapped_cas_init(struct fl_swapped_cas *swapped, const struct fl_swapped_cas *earlier,
                         const STACK_OF(X509) * before, const STACK_OF(X509) * after,
                         uint64_t now_ms);
void fl_swapped_cas_deinit(struct fl_swapped_cas *swapped);

/* Returns a store with the swapped CAs that still count, which the caller frees. Returns NULL if
 * there are none, or if there is no memory. */
X509_STORE *fl_swapped_cas_new_store(const struct fl_swapped_cas *swapped, uint64_t now_ms);
/* Whether any swapped CA still counted at `since_ms`, but no longer does at `now_ms`. */
bool fl_swapped_cas_have_expired(const struct fl_swapped_cas *swapped, uint64_t since_ms,
                                 uint64_t now_ms);

/* How many of `cas` are not among `known`. */
int fl_cas_count_others(const STACK_OF(X509) * cas, const STACK_OF(X509) * known);

#endif
