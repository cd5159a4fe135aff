#include "recovery/init.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define INIT_EVERY_MS 500

static int refuse_claimed(const struct fl_probed *node)
{
    fprintf(stderr,
            "fencelock init: node %" PRIu64 " at %s lost its data, and members of its cluster have "
            "greeted it, or it has a cluster_id: a second cluster "
            "would grant the same locks. Run `fencelock node replace %" PRIu64
            "` at that cluster, or `fencelock restore` if its majority is lost. If you have "
            "deleted that cluster since, restart this node first\n",
            node->id, node->address, node->id);
    return EXIT_FAILURE;
}

static bool has_leader(const struct fl_probed *nodes, unsigned n)
{
    for (unsigned i = 0; i < n; i++)
        if (nodes[i].has_leader)
            return true;
    return false;
}

int fl_init_cluster(const struct fl_prober *prober)
{
    struct fl_probed nodes[FL_MEMBERS_MAX];
    char printed[FL_MEMBERS_MAX][FL_PROBE_WHY_BYTES] = {{0}};
    enum fl_probe_purpose purpose = FL_PROBE_FOR_LEADER;
    unsigned n = prober->n_peers;

    for (unsigned i = 0; i < n; i++) {
        nodes[i].id = prober->peers[i].id;
        snprintf(nodes[i].address, sizeof nodes[i].address, "%s", prober->peers[i].address);
    }
    for (;;) {
        fl_probe(prober, purpose, nodes, n);
        if (has_leader(nodes, n))
            break;
        purpose = FL_PROBE_AND_FORM;
        for (unsigned i = 0; i < n; i++) {
            const struct fl_probed *node = &nodes[i];

            if (node->is_claimed)
                return refuse_claimed(node);
            if (node->why[0] != '\0' && strcmp(node->why, printed[i]) != 0)
                fprintf(stderr, "fencelock init: waiting: %s\n", node->why);
            memcpy(printed[i], node->why, sizeof printed[i]);
            if (!node->may_form)
                purpose = FL_PROBE_FOR_LEADER;
        }
        usleep(INIT_EVERY_MS * 1000);
    }
    printf("cluster \"%s\" has a leader\n", prober->cluster);
    return EXIT_SUCCESS;
}
