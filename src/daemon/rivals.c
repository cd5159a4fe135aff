#include "daemon/rivals.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/error.h"
#include "daemon/cluster_probe.h"
#include "recovery/probe.h"

/* A node in its own check does this. A proxy without a node behind it closes the connection. */
static bool hangs(const struct fl_probed *node)
{
    struct fl_store_fault fault;

    return node->answer.is_silent &&
           fl_probe_stopped((const char *[]){node->address, NULL}, &fault) < 0;
}

static int refuse(const struct fl_probed *node, const char *finding, char *why)
{
    snprintf(why, FL_PROBE_WHY_BYTES,
             "this node is a cluster by itself, and its peer %" PRIu64
             " at %.100s %s: both could grant the same locks. Restore a backup on one node only. "
             "Start the others with empty directories, and add them with `fencelock node add`. If "
             "that peer is unrelated, remove it from --peer",
             node->id, node->address, finding);
    return FL_E_BUSY;
}

int fl_rivals_check(const struct fl_settings *settings, uint64_t instance, char *why)
{
    struct fl_probed nodes[FL_PEERS_MAX];
    unsigned n_peers = fl_cluster_probe_peers(&settings->options, nodes), n = 0;

    for (unsigned i = 0; i < n_peers; i++)
        if (nodes[i].id != settings->options.node_id)
            nodes[n++] = nodes[i];
    (void)fl_cluster_probe(settings, false, nodes, n);
    for (unsigned i = 0; i < n; i++) {
        if (nodes[i].answer.instance != 0 && nodes[i].answer.instance != instance)
            return refuse(&nodes[i], "belongs to another cluster of the same name", why);
        if (hangs(&nodes[i]))
            return refuse(&nodes[i], "accepts connections, but does not name its cluster", why);
    }
    return FL_OK;
}
