/* Drives the client's routing (routing.h) from the event loop: reads placement tables, and adds
 * their clusters. Only for the loop thread, except init and deinit. */
#ifndef FL_CLIENT_HOME_H
#define FL_CLIENT_HOME_H

#include "client/call.h"

struct fl_home_list {
    struct fl_cluster *clusters[FL_PLACEMENT_CLUSTERS_MAX]; /* by ID */
    size_t n;
};

/* For a service with all zeros. */
void fl_home__init(struct fl_service *service);
/* After the owner has set its fields: adds the configured cluster. FL_E_INVALID, FL_E_NOMEM. */
int fl_home__start(struct fl_service *service, const char *endpoints, uint64_t seed,
                   struct fl_error_info *error);
/* After the start, also if it has failed: closes all connections, and clears all timers. */
void fl_home__disconnect(struct fl_service *service);
/* When no hold uses the clusters. */
void fl_home__deinit(struct fl_service *service);

/* Where to read the table: the configured cluster, unless it fails. */
struct fl_cluster *fl_home__source(const struct fl_service *service);

/* The cluster sent its ID and its table ("": none). FL_E_NOMEM; FL_E_PROTOCOL: invalid table. Then
 * the client keeps the table that it has. */
int fl_home__learn(struct fl_cluster *cluster, const char *id, const char *table);

/* Reads the table with `call`, whose `done` the caller has set. Tries `cluster` first. */
void fl_home__read(struct fl_cluster *cluster, struct fl_client_call *call);
/* All clusters that may grant names with this prefix. First learns from `response` of
 * fl_home__read(), unless it is NULL, and frees it. */
int fl_home__list_after(struct fl_cluster *cluster, void *response, const char *prefix,
                        struct fl_home_list *ret, struct fl_error_info *error);

#endif
