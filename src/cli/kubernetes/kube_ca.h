/* The chart's own CA. The Job "check" creates it for a new release, together with the nodes'
 * certificate, and stores both in the Secret NAME-tls.
 *
 * A template cannot do this, because Argo CD would render a new CA for each sync. The Secret is no
 * manifest and has no labels, so neither an uninstall nor pruning removes it. The Jobs have no
 * right to change it. */
#ifndef FL_CLI_KUBERNETES_KUBE_CA_H
#define FL_CLI_KUBERNETES_KUBE_CA_H

#include "cli/kubernetes/kube_api.h"

/* Creates the Secret, unless it exists. The files are first written to `directory`, which must be
 * empty or missing. Returns an exit code. */
int kube_ca_create(struct kube_api *api, const char *release, const char *directory);

#endif
