/* Decides whether this cluster may grant locks, or has been replaced by another cluster.
 *
 * A cluster that was replaced while it was down still finds itself in its placement table. So each
 * node asks the other clusters of that table whether they list it: before its first grant, and then
 * regularly. A cluster stops granting only if it has proof that it was replaced. Silence does not
 * stop a node that already grants, because a region that is cut off must keep granting its names.
 *
 *     STARTING     it has not asked yet            grants only while there is no table
 *     UNCONFIRMED  it needs proof, and has none    grants nothing
 *     ASSUMED      it has no proof either way      grants
 *     CONFIRMED    it had proof since its start    grants
 *     REPLACED     a newer table does not list it  grants nothing, and ends its holders' sessions
 *
 * ID1  With a table, a node grants only after a round of questions about the table of its whole
 *      log. The table of its snapshot may list other clusters.
 * ID2  A cluster is replaced when a newer version of its own table does not list it. Another
 *      service's table proves nothing, nor does an older version.
 * ID3  A cluster is confirmed when all others list it, or one that every replacement reaches and
 *      that is confirmed itself: the coordinator, or for the coordinator any other cluster. So
 *      clusters that were replaced together do not confirm each other.
 * ID4  Only the cluster that was asked can confirm, not another one at its address.
 * ID5  A node says "listed" only while its table is current: it has applied its log, its cluster
 *      has a leader, and it was not replaced.
 * ID6  With `needs_confirmation`, a node that starts with a table grants only once it is confirmed.
 *      With `needs_table`, a cluster without a table grants nothing. With both, the first table
 *      needs a confirmation too.
 *
 * It is the state machine (core/home.c) that refuses names which the table gives to other clusters.
 * This code does no I/O. Each node (node/node.h) has one `fl_identity`, and the node's owner feeds
 * it events. */
#ifndef FL_IDENTITY_IDENTITY_H
#define FL_IDENTITY_IDENTITY_H

#include <stdint.h>

#define FL_CLUSTERS_MAX 32

#define FL_IDENTITY_TICK_MS 100
/* The longest time that a round of questions waits for answers. The first acquires after a start
 * wait for that round, so it must end before a gateway gives up after two seconds. */
#define FL_IDENTITY_ROUND_MS 1500
#define FL_IDENTITY_EVERY_MS 10000

/* The clusters of one version of a placement table. */
struct fl_cluster_list {
    uint64_t table_id, version;
    unsigned n; /* the number of clusters, or 0 if there is no table */
    unsigned coordinator;
    uint64_t ids[FL_CLUSTERS_MAX];
};

/* --- The answer of another cluster --- */

/* What another cluster says about the cluster that asks. The values match
 * CheckClusterResponse.Listing. */
enum fl_identity_listing {
    FL_LISTING_UNKNOWN,   /* no answer, no table, or a table that may be outdated */
    FL_LISTING_ABSENT,    /* its table does not list the asking cluster */
    FL_LISTING_LISTED,    /* its table is current, and lists the asking cluster */
    FL_LISTING_CONFIRMED, /* like LISTED, and the answering cluster is confirmed itself */
};

struct fl_identity_answer {
    enum fl_identity_listing listing;
    /* The answering cluster's ID, and its table's ID and version. */
    uint64_t cluster_id, table_id, version;
};

/* What a gateway knows about its own cluster when another cluster asks whether it is still
 * listed. */
struct fl_identity_source {
    uint64_t cluster_id;
    struct fl_cluster_list table;
    bool has_leader;
    /* The `listing` in the latest effects of the gateway's node, or FL_LISTING_UNKNOWN if the
     * gateway has no node. */
    enum fl_identity_listing listing;
};

struct fl_identity_answer fl_identity_answer(const struct fl_identity_source *source,
                                             uint64_t asking_id);

/* --- The state of a node --- */

enum fl_identity_state {
    FL_IDENTITY_ASSUMED, /* also the state of a node that never gets FL_IDENTITY_START */
    FL_IDENTITY_STARTING,
    FL_IDENTITY_UNCONFIRMED,
    FL_IDENTITY_CONFIRMED,
    FL_IDENTITY_REPLACED,
};

/* The conditions that the operator requires before the first grant, even at the cost of an
 * outage. */
struct fl_identity_terms {
    bool needs_table;        /* the setting require_placement */
    bool needs_confirmation; /* the setting confirm_placement */
};

/* A node's state. Initialise it to zero. The fields are private to identity.c. */
struct fl_identity {
    enum fl_identity_state state;
    struct fl_identity_terms terms;
    uint64_t absent_from; /* the newest table version that is known to lack this cluster */
    struct fl_identity_round {
        uint64_t number;
        uint64_t began_ms;
        struct fl_cluster_list table;
        /* Sets of clusters, in which bit i stands for table.ids[i]. */
        uint32_t asked, open, decisive, listed, confirmed;
    } round;
};

struct fl_identity_event {
    enum fl_identity_event_type {
        FL_IDENTITY_START, /* Sent once, before the node serves requests. It carries `terms`. */
        /* Sent every FL_IDENTITY_TICK_MS. It carries `now_ms`, `cluster_id`, `table` and
         * `has_caught_up`. */
        FL_IDENTITY_TICK,
        /* Another cluster's answer, with `round`, `index` and `answer`. For a failed call, send
         * FL_LISTING_UNKNOWN or no event at all. */
        FL_IDENTITY_ANSWER,
    } type;
    struct fl_identity_terms terms;

    uint64_t now_ms;
    uint64_t cluster_id; /* 0 if the node has no cluster yet */
    struct fl_cluster_list table;
    bool has_caught_up; /* the node has applied all that its cluster has committed */

    uint64_t round;
    unsigned index;
    struct fl_identity_answer answer;
};

struct fl_identity_effects {
    /* If bit i is set, ask cluster i of the tick's table whether it lists this cluster. Pass
     * `round` back with its answer. */
    uint32_t ask;
    /* The number of the open round. If it is 0, no round is open, and all calls may be
     * cancelled. */
    uint64_t round;
    /* What this node's gateway may answer to a cluster that its table lists. It is set only by a
     * tick. */
    enum fl_identity_listing listing;
    enum fl_identity_notice {
        FL_NOTICE_NONE,
        FL_NOTICE_WAITS,    /* the node grants nothing until the cluster is confirmed */
        FL_NOTICE_ASSUMES,  /* the node grants, although too few clusters have answered */
        FL_NOTICE_REPLACED, /* the table version `absent_from` no longer lists the cluster */
    } notice;
    uint64_t absent_from;
};

struct fl_identity_effects fl_identity_step(struct fl_identity *identity,
                                            const struct fl_identity_event *event);

/* --- The rule --- */

enum fl_permit {
    FL_PERMIT_GRANT,
    FL_PERMIT_STARTING,    /* wait for the first answers, at most FL_IDENTITY_ROUND_MS */
    FL_PERMIT_UNCONFIRMED, /* wait for a confirmation that has not come yet */
    FL_PERMIT_NEEDS_TABLE,
    FL_PERMIT_REPLACED,
};

/* Whether the node may grant, extend and describe the locks of its cluster. `has_table` says
 * whether the node has a placement table right now, since one can arrive between two ticks. */
enum fl_permit fl_identity_permit(const struct fl_identity *identity, bool has_table);

#endif
