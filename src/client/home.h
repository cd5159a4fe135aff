/* Drives the client's routing (routing.h) from the event loop: reads placement tables, and adds
 * their clusters. Only for the loop thread, except fl_home__list(). */
#ifndef FL_CLIENT_HOME_H
#define FL_CLIENT_HOME_H

#include "client/routing.h"

struct fl_call;
struct fl_client;
struct fl_cluster;

struct fl_home_list {
    struct fl_cluster *clusters[FL_PLACEMENT_CLUSTERS_MAX]; /* by ID */
    size_t n;
};

/* After the configured cluster was added. FL_E_NOMEM; FL_E_INVALID: FENCELOCK_CLUSTER_ID. */
int fl_home__init(struct fl_client *client, struct fl_error_info *error);

/* `name` NULL: the configured cluster. */
struct fl_cluster *fl_home__of(const struct fl_client *client, const char *name);

/* Where to read the table: the configured cluster, unless it fails. */
struct fl_cluster *fl_home__source(const struct fl_client *client);

/* The cluster sent its ID and its table ("": none). FL_E_NOMEM; FL_E_PROTOCOL: invalid table. Then
 * the client keeps the table that it has. */
int fl_home__learn(struct fl_cluster *cluster, const char *id, const char *table);

/* Reads the table with `call`, whose `done` the caller has set. Tries `cluster` first. */
void fl_home__read(struct fl_cluster *cluster, struct fl_call *call);
/* All clusters that may grant names with this prefix. First learns from `response` of
 * fl_home__read(), unless it is NULL, and frees it. */
int fl_home__list_after(struct fl_cluster *cluster, void *response, const char *prefix,
                        struct fl_home_list *ret, struct fl_error_info *error);

/* For the application's threads: all clusters. First reads a table, if the client has none yet. */
int fl_home__list(struct fl_client *client, struct fl_home_list *ret, struct fl_error_info *error);

/* The request has failed at this cluster. True: route->send() follows. */
bool fl_home__retry(struct fl_cluster *cluster, struct fl_client_route *route,
                    const struct fl_error_info *error, bool was_sent);

#endif
