/* What the files of `fencelock setup` share: setup.c reads the arguments, setup_files.c writes and
 * reads the folders, and setup_steps.c prints what is left to do. */
#ifndef FL_CLI_KEYS_SETUP_H
#define FL_CLI_KEYS_SETUP_H

#include <stddef.h>

#include "base/endpoint.h"
#include "cli/keys/certificate.h"
#include "net/peer_tls.h"

#define SETUP_NODES_MAX       16 /* the members of a cluster */
#define SETUP_NODE_ID_MAX     65535
#define SETUP_DEFAULT_CLUSTER "fencelock"
#define SETUP_HOST_BYTES      254
#define SETUP_NAME_BYTES      64
#define SETUP_NODE_DIR        "/etc/fencelock"

struct setup_node {
    unsigned id;
    char host[SETUP_HOST_BYTES]; /* an IPv6 address has no brackets */
    const char *zone;            /* NULL: none */

    /* setup_write() fills these in for a new node. The certificate points to the other two. */
    struct certificate certificate;
    char name[FL_PEER_SETUP_NAME_BYTES];
    const char *hosts[2];
};

struct setup {
    const char *dir, *ca_dir;
    char cluster[SETUP_NAME_BYTES];
    char shared_name[SETUP_HOST_BYTES]; /* in DNS, for all nodes; empty: none */
    /* The first `n_old` have their folders already. */
    struct setup_node nodes[SETUP_NODES_MAX];
    size_t n_nodes, n_old;
};

/* These return false after printing an error. */

/* Takes the cluster's name, the shared name and the old nodes from the folders in `dir`. */
bool setup_read_old_nodes(struct setup *setup);
/* Writes nothing if one of the files exists, or if a certificate would not work. Creates the CA if
 * there is none. */
bool setup_write(struct setup *setup);

/* Whether the newest node's folder has the same CAs and revocation lists as `ca_dir`. */
bool setup_has_ca_of_old_nodes(const struct setup *setup);

void setup_print_steps(const struct setup *setup, bool has_new_ca);
void setup_print_json(const struct setup *setup);

/* "HOST:PORT". The result lives until the end of the enclosing block. */
#define SETUP_ADDRESS(host, port) setup_address(host, port, (char[FL_ENDPOINT_BYTES]){0})
const char *setup_address(const char *host, enum fl_port port, char *out);
/* "DIR/node-ID". `out` has PATH_MAX bytes. */
const char *setup_node_folder(const struct setup *setup, unsigned id, char *out);

#endif
