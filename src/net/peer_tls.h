/* Checks certificates on the peer port. A signature by the right CA is not enough, because clients
 * can have one too. The certificate of a node must be valid for the name configured for its ID, or
 * for its host name. The certificate of a gateway must be that of a node, or be valid for a name
 * configured for gateways. Both must be server certificates. */
#ifndef FL_NET_PEER_TLS_H
#define FL_NET_PEER_TLS_H

#include "net/conn.h"

/* More than any common name has, so a name that was cut to this size matches no certificate. */
#define FL_PEER_SETUP_NAME_BYTES 80

struct fl_peer_name {
    uint64_t node_id; /* 0: any gateway */
    char *name;       /* DNS name, IP address or URI */
};

struct fl_peer_tls {
    struct fl_tls_terms terms;
    const struct fl_peer_name *names; /* borrowed */
    size_t n_names;
    const char *cluster; /* borrowed */
    uint64_t node_id;    /* our own; 0: a gateway */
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

/* Returns the name that `fencelock setup` gives the certificate of a node: "node-2", or "eu-2" in
 * the cluster "eu". Clusters that share a CA have the same node IDs, so they need other names. */
const char *fl_peer_tls_setup_name(const char *cluster, uint64_t id,
                                   char out[FL_PEER_SETUP_NAME_BYTES]);
/* Whether the peer's certificate has that name for node `id`, and ours has it for this node. This
 * identifies a node of our cluster whose address we do not know. */
bool fl_peer_tls_has_setup_name(const struct fl_peer_tls *peers, const struct fl_conn *c,
                                uint64_t id);
/* Like fl_peer_tls_dial(), for the node that has opened `inbound`. If that node has shown its name
 * from `setup`, the answer must come from a server with the same name. */
void fl_peer_tls_dial_back(const struct fl_peer_tls *peers, struct fl_conn *c,
                           const struct fl_conn *inbound, uint64_t id, const char *address);

#endif
