/* Greets nodes as a gateway does, and reports their answers: for the guards of `init` and
 * `restore`. */
#ifndef FL_DAEMON_CLUSTER_PROBE_H
#define FL_DAEMON_CLUSTER_PROBE_H

#include "daemon/settings.h"
#include "net/handshake.h"

#define FL_PROBE_WHY_BYTES 512
/* The --peer options, and the members in a backup. */
#define FL_PROBED_MAX (2 * FL_PEERS_MAX)

struct fl_probed {
    uint64_t id;
    char address[FL_HANDSHAKE_ADDRESS_MAX + 1];
    struct fl_probe_answer {
        bool is_greeted;
        bool is_silent;    /* it neither greeted nor closed the connection in time */
        uint64_t instance; /* 0: it has no data of a cluster with the configured name */
        bool is_claimed;   /* see raft/formation.h */
        bool may_form; /* it is the expected node: a member, or empty and with our --peer options */
        char why[FL_PROBE_WHY_BYTES]; /* what is wrong; or empty */
    } answer;
};

/* Fills in the nodes of the --peer options, and returns their number. */
unsigned fl_cluster_probe_peers(const struct fl_options *options, struct fl_probed *nodes);

/* Sets each `answer`. Ends after two seconds, or at the first node that has a leader, which it
 * returns; else NULL. With `forms`, empty nodes with our --peer options start to form a cluster. */
const struct fl_probed *fl_cluster_probe(const struct fl_settings *settings, bool forms,
                                         struct fl_probed *nodes, unsigned n);

#endif
