/* An installation of the Helm chart, as its Jobs see it.
 *
 * Its *record* is the ConfigMap NAME-cluster. The Jobs create it, so no manifest overwrites it, and
 * it outlasts the volumes. It has the ID of the cluster, whether that cluster is still forming,
 * whether it has an access document, the IDs of the clusters that a restore is replacing or has
 * replaced, and the orders to set a node's directory aside (cli/kubernetes/kube_volumes.h).
 */
#ifndef FL_CLI_KUBERNETES_KUBE_RELEASE_H
#define FL_CLI_KUBERNETES_KUBE_RELEASE_H

#include "cli/cli.h"
#include "cli/kubernetes/kube_api.h"
#include "cli/kubernetes/kube_plan.h"

#define KUBE_ORDER_KEY "SET_ASIDE_%u"
/* The record's key "document" has this value until the document exists. It then has the ID of the
 * cluster. */
#define KUBE_PENDING "pending"

struct kube_release {
    /* The caller sets this group of fields, and keeps the strings alive. */
    const char *name;
    const char *revision; /* The value of the annotation fencelock/revision on the new pods. */
    /* The nodes' options for fencelockd, in a list that ends with NULL. */
    const char *const *node_options;
    /* cert-manager issues the certificate, so its Secret may not exist until the change is
     * applied. */
    bool is_certificate_issued;
    /* Where to create the chart's own CA, or NULL if the release does not use that CA. */
    const char *own_ca_directory;
    bool checks_zones; /* Whether a new cluster must be spread evenly over the zones. */
    /* The IP address of the temporary node of a restore, or NULL if that node is not running. */
    const char *restored_address;
    char order[24]; /* This Job's start time, which identifies the orders that it gives. */
    struct kube_api api;

    /* kube_release_read() fills in the remaining fields. */
    struct kube_state state;
    /* The objects as Kubernetes returned them. An object that does not exist is NULL. */
    json_t *stateful_set, *record, *pods[KUBE_NODES_MAX + 1];
    /* The ID of the cluster that currently has a leader, or empty if there is none. */
    char running_id[KUBE_ID_BYTES];
    /* A client for a node that has a leader, or NULL if there is no such node. */
    struct fl_client *client;
};

/* Reads the current state from Kubernetes and from the nodes. If a cluster is running, its ID is
 * saved in the release's ConfigMap. Returns false on failure, with the reason in `api.why`. */
bool kube_release_read(struct kube_release *release);
void kube_release_deinit(struct kube_release *release);

/* Checks that no parent chart has replaced one of this chart's objects with its own. Returns an
 * exit code. */
int kube_release_check_objects(struct kube_release *release);

/* Merges `data` into the release's record, the ConfigMap NAME-cluster, and takes ownership of
 * `data`. Returns false on failure, with the reason in `api.why`. */
bool kube_release_record(struct kube_release *release, json_t *data);
/* Returns whether all files from Secrets that the nodes' options name exist. */
bool kube_release_has_files(const struct kube_release *release);
/* Writes the peer address of `node` to `out`, which must have room for FL_ENDPOINT_BYTES, and
 * returns `out`. */
const char *kube_release_address(const struct kube_release *release, unsigned node, char *out);
/* Writes IP:PORT to `out`, which must have room for FL_ENDPOINT_BYTES, and returns `out`. */
const char *kube_endpoint(const char *ip, unsigned port, char *out);

#endif
