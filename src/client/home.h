/* Finds the home of a name: the cluster that grants it. Without a placement table, the configured
 * cluster is the home of every name. The client reads the table after a cluster has refused a name
 * (WRONG_HOME), and before calls that no cluster refuses: lists, watches on prefixes and fast
 * locks. Only for the loop thread, except fl_home__list(). */
#ifndef FL_CLIENT_HOME_H
#define FL_CLIENT_HOME_H

#include "net/loop.h"
#include "placement/placement.h"

struct fl_call;
struct fl_client;
struct fl_cluster;
struct fl_error_info;

/* A request that waits for the table of a cluster. */
struct fl_home_wait {
    struct fl_list link; /* in fl_home_queue.waits */
    const char *name;    /* refused by the cluster */
    void (*done)(struct fl_home_wait *wait);
};

struct fl_home_queue {
    struct fl_list waits;
    struct fl_timer pause;
    uint64_t pause_ms, paused_ms; /* the length of the last pause, and when it began */
    bool is_reading;
};

/* The newest table that a cluster sent. */
struct fl_client_placement {
    struct fl_placement *table;                             /* owned; NULL: none */
    struct fl_cluster *clusters[FL_PLACEMENT_CLUSTERS_MAX]; /* in the order of the table */
    uint64_t renew_at_ms;                                   /* for fl_home__unreachable() */
};

struct fl_home_list {
    struct fl_cluster *clusters[FL_PLACEMENT_CLUSTERS_MAX]; /* by ID */
    size_t n;
};

void fl_home__init(struct fl_home_queue *queue);

/* `name` NULL: the configured cluster. */
struct fl_cluster *fl_home__of(const struct fl_client *client, const char *name);

/* The cluster sent its ID and its table ("": none). FL_E_NOMEM; FL_E_PROTOCOL: invalid table. Then
 * the client keeps the table that it has. */
int fl_home__learn(struct fl_cluster *cluster, const char *id, const char *table);

/* Reads the table of `cluster` with `call`, whose `done` the caller has set. */
void fl_home__read(struct fl_cluster *cluster, struct fl_call *call);
/* All clusters that may grant names with this prefix. First learns from `response` of
 * fl_home__read(), unless it is NULL, and frees it. */
int fl_home__list_after(struct fl_cluster *cluster, void *response, const char *prefix,
                        struct fl_home_list *ret, struct fl_error_info *error);

/* For the application's threads: all clusters. First reads a table, if the client has none yet. */
int fl_home__list(struct fl_client *client, struct fl_home_list *ret, struct fl_error_info *error);

/* Reads the table of the configured cluster, at most once a minute: another cluster may have new
 * endpoints, or may have lost its names. */
void fl_home__unreachable(struct fl_cluster *cluster);

/* A cluster answered that it does not grant the name. */
bool fl_home__is_wrong(const struct fl_error_info *error);
/* Reads the table of the cluster, then calls wait->done(): try again at the home. If the cluster
 * refused a name and is still its home, the two do not agree yet: then this waits up to 1 s. To
 * cancel, remove the link. FL_E_NOMEM. */
int fl_home__wait(struct fl_cluster *cluster, struct fl_home_wait *wait);

#endif
