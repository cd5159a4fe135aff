/* Connects `fencelock access` and `fencelock team` to a cluster: as a client, or with a node's
 * settings through the peer port, which needs no identity. */
#ifndef FL_CLI_TEAMS_LINK_H
#define FL_CLI_TEAMS_LINK_H

#include "base/buf.h"
#include "cli/cli.h"

struct cli_peer_port {
    const char *
        *arguments; /* for fencelockd; owned, and ends with NULL. NULL: use the client port */
    size_t n;
    pid_t gateway; /* 0: not started */
};

cli_parse_value cli_node_option; /* struct cli_peer_port */
#define CLI_PEER_PORT_OPTIONS(port)                                                                \
    {"config", cli_node_option, port}, {"peer", cli_node_option, port},                            \
        {"peers", cli_node_option, port}, {"cluster", cli_node_option, port},                      \
        {"tls-cert", cli_node_option, port}, {"tls-key", cli_node_option, port},                   \
        {"tls-ca", cli_node_option, port},                                                         \
    {                                                                                              \
        "peer-name", cli_node_option, port                                                         \
    }
#define CLI_PEER_PORT_HELP                                                                         \
    "  --config FILE              use the peer port with this node's settings and\n"               \
    "                             certificate. That needs no secret, so it also works\n"           \
    "                             if all administrators are locked out\n"                          \
    "  --peer ID=HOST:PORT        the same without a file. Repeat it for each node\n"              \
    "  --peers ID=HOST:PORT,...   like --peer, but takes a list\n"                                 \
    "  --cluster NAME             with --peer: the name of the cluster\n"                          \
    "  --tls-cert FILE            with --peer: a node's certificate\n"                             \
    "  --tls-key FILE             with --peer: the key of that certificate\n"                      \
    "  --tls-ca FILE              with --peer: the CA of the nodes\n"                              \
    "  --peer-name ID=NAME        with --peer: the name in that node's certificate\n"

/* Borrows `argument`. */
void cli_peer_port_add(struct cli_peer_port *port, const char *argument);
/* Creates common->client. Returns the exit code. */
int cli_link_open(struct cli_common *common, struct cli_peer_port *port);
void cli_link_close(struct cli_common *common, struct cli_peer_port *port);

#endif
