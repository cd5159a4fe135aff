/* Checks certificates on the peer port. A signature by the right CA is not enough, because clients
 * can have one too. The certificate of a node must be valid for the name configured for its ID, or
 * for its host name. The certificate of a gateway must be that of a node, or be valid for a name
 * configured for gateways. Both must be server certificates. */
#ifndef FL_NET_PEER_TLS_H
#define FL_NET_PEER_TLS_H

#include "net/conn.h"

struct fl_peer_name {
    uint64_t node_id; /* 0: any gateway */
    char *name;       /* DNS name, IP address or URI */
};

struct fl_peer_tls {
    struct fl_tls_terms terms;
    const struct fl_peer_name *names; /* borrowed */
    size_t n_names;
};

/* Enables TLS for a connection to node `id` at `address`. Call it right after fl_conn_connect().
 * Does nothing if `peers` is NULL. */
void fl_peer_tls_dial(const struct fl_peer_tls *peers, struct fl_conn *c, uint64_t id,
                      const char *address);
/* Whether the peer's certificate is valid for node `id` at `address`. */
bool fl_peer_tls_is_node(const struct fl_peer_tls *peers, const struct fl_conn *c, uint64_t id,
                         const char *address);
/* The same for our own certificate. */
bool fl_peer_tls_proves_node(const struct fl_peer_tls *peers, uint64_t id, const char *address);
/* Whether the peer's certificate is valid for a name configured for gateways. */
bool fl_peer_tls_is_gateway(const struct fl_peer_tls *peers, const struct fl_conn *c);

#endif
