/* An installation of the Helm chart, as its Jobs see it.
 *
 * Its *record* is the ConfigMap NAME-cluster. The Jobs create it, so no manifest overwrites it, and
 * it outlasts the volumes. It has the ID of the cluster, whether that cluster is still forming, the
 * IDs of the clusters that a restore is replacing or has replaced, and the orders to set a node's
 * directory aside (cli/kubernetes/kube_volumes.h).
 */
#ifndef FL_CLI_KUBERNETES_KUBE_RELEASE_H
#define FL_CLI_KUBERNETES_KUBE_RELEASE_H

#include "cli/cli.h"
#include "cli/kubernetes/kube_api.h"
#include "cli/kubernetes/kube_plan.h"

#define KUBE_ORDER_KEY "SET_ASIDE_%u"
/* In place of the ID of a cluster that an earlier chart formed, and that has not answered since. */
#define KUBE_UNKNOWN_ID "unknown"

struct kube_release {
    /* Set by the owner; borrowed. */
    const char *name;
    const char *revision;            /* the annotation fencelock/revision of the new pods */
    const char *const *node_options; /* of fencelockd; they end with NULL */
    bool is_certificate_issued; /* by cert-manager, which creates its Secret only during the change
                                 */
    bool checks_zones;          /* of a new cluster */
    const char *restored_address; /* the IP address of KUBE_RESTORED_NODE; NULL: it does not run */
    char order[24];               /* this Job's start time, which names its orders */
    struct kube_api api;

    /* From kube_release_read(). */
    struct kube_state state;
    json_t *stateful_set, *record, *pods[KUBE_NODES_MAX + 1]; /* NULL: no such object */
    char running_id[KUBE_ID_BYTES]; /* of the cluster that has a leader; empty: none */
    struct fl_client *client;       /* of a node that has a leader; NULL: none */
};

/* Reads the state from Kubernetes and from the nodes, and records a cluster that runs. False:
 * api.why says why. */
bool kube_release_read(struct kube_release *release);
void kube_release_deinit(struct kube_release *release);

/* Refuses if an object of a parent chart has replaced one of the chart's. Returns an exit code. */
int kube_release_check_objects(struct kube_release *release);

/* Merges `data`, which is taken, into the record. False: api.why says why. */
bool kube_release_record(struct kube_release *release, json_t *data);
/* False: a Secret does not exist yet. */
bool kube_release_has_files(const struct kube_release *release);
/* Writes the peer address of a node; `out` has FL_ENDPOINT_BYTES. */
const char *kube_release_address(const struct kube_release *release, unsigned node, char *out);
/* Writes IP:PORT; `out` has FL_ENDPOINT_BYTES. */
const char *kube_endpoint(const char *ip, unsigned port, char *out);

#endif
