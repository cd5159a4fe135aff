/* Decides what the Jobs of the Helm chart do next. Each step follows from the current state alone,
 * so an interrupted change continues when it is repeated. The code reads no clock, and does no I/O.
 * Its plans keep these invariants:
 *
 * KP1  A working voter restarts only while all other voters work, and no pod could take its place
 *      on its machine. The exceptions are turning on TLS and a restore.
 * KP2  A node leaves the cluster before its pod ends, and only if a working majority is left. A
 *      cluster that would survive another failure still does so afterwards.
 * KP3  Empty nodes form a cluster only if the release never had one.
 * KP4  A directory is set aside only if the leader does not list its node's ID, or for a restore.
 * KP5  Once a restore has emptied all nodes, any other cluster on them is its successor, which
 *      clients may use. So from then on it empties only nodes that report the replaced cluster.
 * KP6  While a node works, the StatefulSet gets no settings whose Secrets are missing: no pod that
 *      Kubernetes replaces could start.
 * KP7  A voter that lags or is short of memory, or whose disk hangs or is full, does not count as
 *      working. It restarts alone, and not while releases need its vote.
 * KP8  A pod that may still vote stops by eviction, so that the disruption budget decides between
 *      this change and a drain. KP1 alone rests on a view that may be a second old. A pod that is
 *      silent or not ready may still vote. The exceptions are those of KP1, and of
 *      budget_is_spent().
 * KP9  A new cluster forms only on nodes that are spread evenly over the zones.
 * KP10 No node gets an image that cannot read the format level in use, except for a restore.
 * KP11 A working voter restarts only when the clients of the previous restart have had time to
 *      reconnect. Their handshakes may still be queued at this voter.
 * KP12 The chart creates an access document only for a cluster that it has formed for one. Any
 *      other cluster gets `rules = cluster` only once it has a document.
 * KP13 Only a new release gets the chart's own CA, and nothing replaces that CA. Serving nodes
 *      switch between its Secret and another only if they accept the new Secret's certificate.
 * KP14 A node that waits for the first access document votes, but is not ready. Such nodes restart
 *      one at a time, and do not wait for each other to become ready. */
#ifndef FL_CLI_KUBERNETES_KUBE_PLAN_H
#define FL_CLI_KUBERNETES_KUBE_PLAN_H

#include <stdint.h>

#define KUBE_NODES_MAX 5
/* The ID of the temporary node that runs inside the Job during a restore, until the pods have
 * copied its data. */
#define KUBE_RESTORED_NODE 6
#define KUBE_ID_BYTES      24
#define KUBE_WHY_BYTES     1024
#define KUBE_BIT(node)     (1u << (node))

/* The role of a pod's node, according to the leader's list of members. */
enum kube_role {
    KUBE_NO_MEMBER,
    KUBE_STANDBY,
    KUBE_UNREACHABLE_VOTER,
    KUBE_VOTER,
    KUBE_FULL_VOTER,    /* The voter's disk is full. */
    KUBE_HANGING_VOTER, /* The voter's disk hangs. */
    KUBE_LAGGING_VOTER, /* The voter runs, but is far behind the leader. */
    KUBE_STARVED_VOTER, /* The voter is short of memory. */
};

struct kube_pod {
    enum kube_phase {
        KUBE_ABSENT,      /* The pod does not exist, or is being deleted. */
        KUBE_STRANDED,    /* The pod's machine does not answer, so nothing can restart the pod. */
        KUBE_UNSCHEDULED, /* The pod is waiting for a machine. */
        KUBE_UNSTARTED,   /* The pod is waiting for its image, its volumes or its init container. */
        KUBE_CRASHING,    /* The node's process has exited, and is waiting to be restarted. */
        KUBE_UNREADY,     /* The node's process runs, but the pod is not ready. */
        KUBE_READY,
    } phase;
    enum { KUBE_CURRENT, KUBE_OTHER_PEERS, KUBE_OUTDATED } revision;
    enum { KUBE_SILENT, KUBE_EMPTY, KUBE_HAS_DATA } directory;
    enum kube_role role;
    bool has_tls;
    bool has_rules;      /* The node has the option `rules`, which in 0.13.0 may name a file. */
    bool has_own_ca;     /* The pod mounts the Secret that the chart creates. */
    bool needs_document; /* The node runs with `rules = cluster`. */
    bool has_leader;     /* The node reports on its peer port that it has a leader. */
    bool has_document;   /* The node reports there that it has an access document. */
    /* The pod's zone. It is empty if unknown, and is not looked up once the release has a
     * cluster. */
    char zone[64];
    /* This Job has ordered the node to set its data directory aside at its next start. */
    bool has_order;
    char why[256]; /* The reason why the pod is not ready, according to Kubernetes. */
    /* The cluster that the node's data belongs to, if `directory` is KUBE_HAS_DATA. */
    char cluster_id[KUBE_ID_BYTES];
};

/* Whether there is a zone that could run a node, but has none. */
enum kube_unused_zone { KUBE_UNUSED_ZONE_UNKNOWN, KUBE_UNUSED_ZONE_NONE, KUBE_UNUSED_ZONE_FOUND };

struct kube_state {
    /* The settings that the Helm change asks for. */
    unsigned nodes;
    bool wants_tls, wants_document;
    /* The values name no certificate, so the nodes use the Secret that the chart creates. */
    bool wants_own_ca;
    /* A TLS file is missing from the Secret that the change asks for. */
    bool is_certificate_missing;
    /* A file that the nodes need but their Secrets lack, or NULL if none is missing.
     * `missing_value` is the chart's value that requires the file. */
    const char *missing_file, *missing_value;

    /* The current state of the StatefulSet. */
    unsigned replicas; /* The number of replicas, or 0 if the StatefulSet does not exist. */
    /* The StatefulSet's pod template differs from the one that the change asks for. */
    bool has_other_template;
    enum {
        KUBE_OBSERVED, /* The controller has seen the StatefulSet's last change. */
        KUBE_UNOBSERVED,
        KUBE_DELETING,
    } stateful_set;

    /* `cluster_id` is the cluster that the release has, or once had. `emptied_id` is the cluster
     * that an unfinished restore has removed from all nodes. Each is empty if there is no such
     * cluster. */
    char cluster_id[KUBE_ID_BYTES], emptied_id[KUBE_ID_BYTES];
    bool is_forming; /* A Job has begun to form the cluster, and no Job has seen a leader yet. */
    enum {
        KUBE_NO_DOCUMENT,      /* No Job has seen an access document in this cluster. */
        KUBE_DOCUMENT_PENDING, /* The same, but a Job has formed the cluster to have one. */
        KUBE_HAS_DOCUMENT,
    } document;
    enum {
        KUBE_NO_LEADER,      /* There is no leader, or the Job cannot reach it. */
        KUBE_MEMBERS_HIDDEN, /* The Job lacks the right or the credentials to list the members. */
        KUBE_MEMBERS_KNOWN,
    } members;
    char members_why[512]; /* The reason why the members are not known. */
    unsigned leader;
    /* The ID of a voter that is down and is not one of the release's pods, or 0 if there is
     * none. */
    unsigned other_voter_down;
    enum kube_unused_zone unused_zone;
    /* The scheduler's message if it cannot place the scout, the pod that tests for unused zones. */
    char scout_why[512];
    /* The cluster's format level if the new image cannot read it, and otherwise 0. */
    unsigned unreadable_level;
    bool is_restoring, lists_restored_node;
    bool has_newly_ready_pod; /* A pod has become ready within the last few seconds. */
    struct kube_pod pods[KUBE_NODES_MAX + 1]; /* The pods, indexed by node ID. */
};

/* One member of the cluster, as the leader lists it. */
struct kube_member {
    uint64_t id;
    enum kube_role role;
    /* The member's address is the DNS name of the release's pod with the same ID. */
    bool names_pod;
};

/* Adds a member from the leader's list to the state. Fill in the rest of the state first. */
void kube_state_add_member(struct kube_state *state, struct kube_member member);
/* Returns the ID of the new cluster that an unfinished restore has started, or NULL if no node
 * reports one. */
const char *kube_successor(const struct kube_state *state);

struct kube_step {
    enum kube_action {
        KUBE_DONE,
        KUBE_WAIT,
        KUBE_REFUSE,
        KUBE_SCOUT,   /* Start the scout pod, to find out whether a zone is unused. */
        KUBE_FORM,    /* Run `fencelock init`, which also creates any access document. */
        KUBE_EVICT,   /* Restart the pod, if the disruption budget allows it. */
        KUBE_RESTART, /* Restart the pod, regardless of the disruption budget. */
        /* Mark the pod as updated without restarting it. Only its --peer options differ, and a node
         * that is already a member does not use them. */
        KUBE_KEEP,
        KUBE_SET_ASIDE,
        KUBE_ADD,
        KUBE_REMOVE,
        KUBE_ACTIONS,
    } action;
    unsigned nodes; /* The nodes that the action applies to, as a mask of KUBE_BIT() values. */
    char text[KUBE_WHY_BYTES];
};

typedef struct kube_step kube_plan(const struct kube_state *state);

/* A plan that is done at once, for a Job that only needs to read the state. */
kube_plan kube_plan_nothing;
/* The plan that runs before Helm applies the manifests. It refuses unsafe changes, and removes
 * surplus nodes from the cluster. */
kube_plan kube_plan_before;
/* A plan that waits until the old StatefulSet has been deleted. */
kube_plan kube_plan_orphaning;
/* A plan that waits until the StatefulSet has the new settings. */
kube_plan kube_plan_arrival;
/* A plan that waits until the nodes have said whether they belong to a cluster. It is done at once
 * if the release's cluster is already known. */
kube_plan kube_plan_identifying;
/* The main plan, which runs after Helm has applied the manifests. It forms the cluster, restarts
 * outdated nodes, and adds new ones. */
kube_plan kube_plan_after;
/* The plan that prepares a restore. It is done when all nodes run with empty data directories, or
 * when the cluster that an interrupted restore started has a leader. */
kube_plan kube_plan_emptying;

#endif
