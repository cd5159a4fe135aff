#include "daemon/init.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "daemon/cluster_probe.h"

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

int fl_init_cluster(const struct fl_settings *settings)
{
    struct fl_probed nodes[FL_PEERS_MAX];
    char printed[FL_PEERS_MAX][FL_PROBE_WHY_BYTES] = {{0}};
    unsigned n = fl_cluster_probe_peers(&settings->options, nodes);
    bool forms = false;

    while (fl_cluster_probe(settings, forms, nodes, n) == NULL) {
        forms = true;
        for (unsigned i = 0; i < n; i++) {
            const struct fl_probe_answer *answer = &nodes[i].answer;

            if (answer->is_claimed)
                return refuse_claimed(&nodes[i]);
            if (answer->why[0] != '\0' && strcmp(answer->why, printed[i]) != 0)
                fprintf(stderr, "fencelock init: waiting: %s\n", answer->why);
            memcpy(printed[i], answer->why, sizeof printed[i]);
            forms = forms && answer->may_form;
        }
        usleep(INIT_EVERY_MS * 1000);
    }
    printf("cluster \"%s\" has a leader\n", settings->options.cluster);
    return EXIT_SUCCESS;
}
