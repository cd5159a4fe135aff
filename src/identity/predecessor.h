/* Decides whether an old cluster, the predecessor, has stopped, so that a new cluster may take
 * over.
 *
 * Nobody can tell a dead cluster from an unreachable one, so this is a best effort. A command
 * probes the addresses that it knows, and one table here says what each result means for that
 * command.
 *
 * ID7  No successor starts while a node answers as its predecessor, whatever the operator says.
 * ID8  If a process may be such a node, the operator must confirm that it is not. A replacement
 *      also needs that confirmation for an address that does not answer, but a restore does not.
 *
 * `init` has no predecessor to probe. An empty node refuses `init` once an old member has greeted
 * it (raft/formation.h). If a second cluster runs despite all this, raft/member_peers.c reports
 * it. */
#ifndef FL_IDENTITY_PREDECESSOR_H
#define FL_IDENTITY_PREDECESSOR_H

#include <stdint.h>

/* What a probe found at one address. */
struct fl_sighting {
    enum fl_presence {
        FL_PRESENCE_NONE,        /* the machine refuses the connection */
        FL_PRESENCE_UNREACHABLE, /* no answer, and the probe cannot tell why */
        FL_PRESENCE_CLOSES,      /* a process closes the connection, and does not say who it is */
        FL_PRESENCE_HANGS,       /* a process accepts the connection, and is silent */
        FL_PRESENCE_NODE,        /* a node answers */
    } presence;
    /* The cluster ID of the node that answered. It is 0 if the node has no cluster, or if its
     * cluster has another name. */
    uint64_t cluster_id;
};

enum fl_occasion {
    FL_OCCASION_RESTORE,
    FL_OCCASION_REPLACE,
    FL_OCCASION_CONVERT,
    /* The only node of a cluster is starting. The operator may have restored the backup on its
     * peers too, as other systems require, and each would then grant the same locks. For this
     * occasion, `cluster_id` is the node's own cluster. */
    FL_OCCASION_LONE_START,
};

enum fl_finding {
    FL_FINDING_STOPPED,
    FL_FINDING_MAY_RUN, /* refuse, unless the operator confirms that it has stopped */
    FL_FINDING_RUNS,    /* refuse in any case */
};

/* Interprets what a probe has found at one address. `cluster_id` is the predecessor's ID, or 0 if
 * it is unknown. `is_vouched` means that the operator has confirmed that the predecessor has
 * stopped, and the result is then never FL_FINDING_MAY_RUN. */
enum fl_finding fl_predecessor_find(enum fl_occasion occasion, uint64_t cluster_id,
                                    struct fl_sighting sighting, bool is_vouched);

#endif
