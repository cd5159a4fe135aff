/* Finds out whether the Job will be an administrator of the cluster that it restores.
 *
 * A restore empties all nodes, starts a temporary node, and adds the empty nodes to it. The last
 * step needs the right `admin` in the restored access document, and `--access` may have removed the
 * Job's secret or its rule. By then the old cluster would be gone. So the Job first restores a test
 * copy, which has another name and listens only on loopback, and calls it with its own identity. */
#ifndef FL_CLI_KUBERNETES_KUBE_REHEARSAL_H
#define FL_CLI_KUBERNETES_KUBE_REHEARSAL_H

#include <stdint.h>

/* Both lists end with NULL. */
struct kube_rehearsal {
    const char *backup;
    const char *const *restore_options, *const *node_options;
    const char *directory; /* The copy lies in a folder of this directory, and is deleted again. */
    uint32_t wait_ms;      /* How long the copy may take to start. */
};

/* Returns an exit code, after printing the reason for a refusal. */
int kube_rehearse_restore(const struct kube_rehearsal *rehearsal);

#endif
