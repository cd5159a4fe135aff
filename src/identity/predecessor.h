/* Whether the cluster that a new one succeeds has stopped.
 *
 * Nobody can tell a dead cluster from an unreachable one, so this is a best effort. A command
 * probes the addresses that it knows, and one table here says what each result means for that
 * command.
 *
 * ID7  No successor begins while a node answers as its predecessor, whatever the operator says.
 * ID8  A process that may be such a node needs the operator's word that it is not. So does an
 *      address without an answer, but only for a replacement: a restore expects it.
 *
 * `init` has no predecessor to probe. An empty node refuses it once an old member has greeted it
 * (raft/formation.h). A second cluster that runs after all is reported by raft/member_peers.c. */
#ifndef FL_IDENTITY_PREDECESSOR_H
#define FL_IDENTITY_PREDECESSOR_H

#include <stdbool.h>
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
    uint64_t cluster_id; /* of that node; 0: it has none, or one of another name */
};

enum fl_occasion {
    FL_OCCASION_RESTORE,
    FL_OCCASION_REPLACE,
    FL_OCCASION_CONVERT,
    /* The start of a cluster's only node. A backup may have been restored on its peers too, as
     * other systems require, and each would grant the same locks. `cluster_id` is its own. */
    FL_OCCASION_LONE_START,
};

enum fl_finding {
    FL_FINDING_STOPPED,
    FL_FINDING_MAY_RUN, /* refuse, unless the operator vouches */
    FL_FINDING_RUNS,    /* refuse */
};

/* `cluster_id` is that of the predecessor; 0: unknown. With `is_vouched`, the operator says that
 * the predecessor has stopped: then the result is never MAY_RUN. */
enum fl_finding fl_predecessor_find(enum fl_occasion occasion, uint64_t cluster_id,
                                    struct fl_sighting sighting, bool is_vouched);

#endif
