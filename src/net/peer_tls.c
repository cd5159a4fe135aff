#include "net/peer_tls.h"

#include <stdio.h>
#include <string.h>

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

const char *fl_peer_tls_setup_name(const char *cluster, uint64_t id,
                                   char out[FL_PEER_SETUP_NAME_BYTES])
{
    snprintf(out, FL_PEER_SETUP_NAME_BYTES, "%s-%llu",
             strcmp(cluster, "fencelock") == 0 ? "node" : cluster, (unsigned long long)id);
    return out;
}

/* Our own name shows that the CA uses such names for this cluster. Otherwise "node-2" could be any
 * machine. The name is both the common name and a DNS name, unless the CA forbids that DNS name.
 * Then our certificate lacks it, too. */
bool fl_peer_tls_has_setup_name(const struct fl_peer_tls *peers, const struct fl_conn *c,
                                uint64_t id)
{
    char ours[FL_PEER_SETUP_NAME_BYTES], theirs[FL_PEER_SETUP_NAME_BYTES];

    fl_peer_tls_setup_name(peers->cluster, peers->node_id, ours);
    fl_peer_tls_setup_name(peers->cluster, id, theirs);
    return fl_tls_has_common_name(peers->terms.tls, ours) && fl_conn_has_common_name(c, theirs) &&
           (fl_conn_matches_name(c, theirs) || !fl_tls_matches_name(peers->terms.tls, ours));
}

void fl_peer_tls_dial_back(const struct fl_peer_tls *peers, struct fl_conn *c,
                           const struct fl_conn *inbound, uint64_t id, const char *address)
{
    char name[FL_PEER_SETUP_NAME_BYTES];

    if (peers != NULL && fl_peer_tls_has_setup_name(peers, inbound, id) &&
        fl_conn_matches_name(inbound, fl_peer_tls_setup_name(peers->cluster, id, name)))
        fl_conn_use_tls(c, &peers->terms, name);
    else
        fl_peer_tls_dial(peers, c, id, address);
}
