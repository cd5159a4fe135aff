#include "net/peer_tls.h"

#include "base/error.h"
#include "net/address.h"

/* The name configured for a node, or the host in its address; NULL: neither. */
static const char *name_of(const struct fl_peer_tls *peers, uint64_t id, const char *address,
                           struct fl_address *parsed)
{
    for (size_t i = 0; i < peers->n_names; i++) {
        if (peers->names[i].node_id == id)
            return peers->names[i].name;
    }
    return fl_address_parse(address, parsed) == FL_OK ? parsed->host : NULL;
}

void fl_peer_tls_dial(const struct fl_peer_tls *peers, struct fl_conn *c, uint64_t id,
                      const char *address)
{
    struct fl_address parsed;

    if (peers != NULL)
        fl_conn_use_tls(c, &peers->terms, name_of(peers, id, address, &parsed));
}

bool fl_peer_tls_is_node(const struct fl_peer_tls *peers, const struct fl_conn *c, uint64_t id,
                         const char *address)
{
    struct fl_address parsed;
    const char *name = name_of(peers, id, address, &parsed);

    return name != NULL && fl_conn_matches_name(c, name);
}

bool fl_peer_tls_proves_node(const struct fl_peer_tls *peers, uint64_t id, const char *address)
{
    struct fl_address parsed;
    const char *name = name_of(peers, id, address, &parsed);

    return name != NULL && fl_tls_matches_name(peers->terms.tls, name);
}

bool fl_peer_tls_is_gateway(const struct fl_peer_tls *peers, const struct fl_conn *c)
{
    for (size_t i = 0; i < peers->n_names; i++) {
        if (peers->names[i].node_id == 0 && fl_conn_matches_name(c, peers->names[i].name))
            return true;
    }
    return false;
}
