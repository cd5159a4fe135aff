/* The chart's own CA. The Job "check" creates it for a new release, together with the nodes'
 * certificate, and stores both in the Secret NAME-node-ca. The usual name NAME-tls would clash with
 * the Secrets of cert-manager and of parent charts.
 *
 * A template cannot do this, because Argo CD would render a new CA for each sync. The Secret is no
 * manifest and has no labels, so neither an uninstall nor pruning removes it. The Jobs have no
 * right to change it. */
#ifndef FL_CLI_KUBERNETES_KUBE_CA_H
#define FL_CLI_KUBERNETES_KUBE_CA_H

#include "cli/kubernetes/kube_api.h"

/* The Secret's name is the release's name with this suffix. */
#define KUBE_CA_SUFFIX "-node-ca"

/* Creates the Secret, and fails if it exists. The files are first written to `directory`, which
 * must be empty or missing. Returns an exit code. */
int kube_ca_create(struct kube_api *api, const char *release, const char *directory);

#endif
