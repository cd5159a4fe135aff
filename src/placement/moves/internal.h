/* What the files of the driver (driver.h) share. A function that fails has written the reason to
 * `why`. */
#ifndef FL_PLACEMENT_MOVES_INTERNAL_H
#define FL_PLACEMENT_MOVES_INTERNAL_H

#include "placement/moves/driver.h"

struct driver {
    const struct fl_placement_ops *ops;
    void *ctx;
    const struct fl_placement_task *task;
    struct fl_str endpoints; /* where the search for the table begins */
    /* The table that the operator wants. It is NULL if there is none, or if it has been reached. */
    const struct fl_placement *wanted;
    /* The version that `wanted` may change, as long as nobody else has created a newer one. */
    uint64_t base;
    struct fl_str coordinator_at; /* the endpoints at which the coordinator has answered */
    struct fl_placement *table;   /* the coordinator's table, owned; NULL if there is none yet */
    struct fl_buf text;           /* of `table` */
    bool has_changed;             /* this run has begun to change the table */
    bool has_moved_prefix;        /* or has begun to */
    uint32_t waited_ms;           /* for the release of names that stayed */
    uint64_t wait_began_ms;       /* since 1970; 0: not yet */
    bool is_waiting;              /* the open move waits for a release */
    /* Names that stayed, and that only an open move makes idle; by fl_buf_put_str(). */
    struct fl_buf in_demand;
    char *why;
};

/* What a cluster answered. */
struct cluster_state {
    struct fl_placement *table; /* owned; NULL: none */
    uint64_t version;           /* of the table; 0: none */
    uint64_t instance, restored_from, token, grants, version_min;
    uint32_t longest_ttl_ms, longest_session_ms;
};

static inline const struct fl_placed_cluster *coordinator(const struct fl_placement *table)
{
    return &table->clusters[table->coordinator];
}

/* --- request.c --- */

int fl_driver__fail(const struct driver *d, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void fl_driver__say(const struct driver *d, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Returns `code`, the result of a request. For an error, names the cluster before `why`. */
int fl_driver__result(const struct driver *d, const struct fl_placed_cluster *cluster, int code,
                      const char *why);
/* A cluster of the table, with the endpoints to use. */
struct fl_placed_cluster fl_driver__cluster(const struct driver *d, unsigned index);
int fl_driver__get(const struct driver *d, const struct fl_placed_cluster *cluster,
                   struct cluster_state *ret_state);
int fl_driver__set(const struct driver *d, const struct fl_placed_cluster *cluster,
                   const struct fl_buf *text);
/* Reads the coordinator's table. Another cluster may have an older one. */
int fl_driver__read_table(struct driver *d);
/* Creates the next version. FL_E_STALE: another driver was faster. */
int fl_driver__propose(const struct driver *d, const struct fl_buf *text);
/* To all clusters in `mask`, also after an error. FL_E_EXISTS: the coordinator was replaced. */
int fl_driver__copy(const struct driver *d, uint32_t mask);
/* The same, to the clusters that lack the table. The others get no log entry and no audit line. */
int fl_driver__copy_to_outdated(const struct driver *d);

/* --- guard.c: checks that change nothing --- */

/* The clusters that have answered at the endpoints of the wanted table. */
struct found {
    struct fl_placed_cluster clusters[FL_PLACEMENT_CLUSTERS_MAX];
    uint64_t grants[FL_PLACEMENT_CLUSTERS_MAX];
    uint64_t most_grants, token; /* the highest of all clusters */
};

/* Reads the cluster at endpoints that an operator typed, and checks that it may have this name. */
int fl_driver__identify(const struct driver *d, const struct fl_placed_cluster *cluster,
                        struct cluster_state *ret_state);
/* Finds the clusters of the wanted table. Each must answer, and must have the ID that the tables
 * give it. */
int fl_driver__find_clusters(const struct driver *d, struct found *found);
/* For a first table, finds the cluster that keeps all names until they are moved. *ret_home is -1
 * if no move is needed. */
int fl_driver__find_first_home(const struct driver *d, const struct found *found, int *ret_home);
/* Checks that the names that leave their homes in `from` keep their access rules and strict
 * prefixes. */
int fl_driver__check_protection(const struct driver *d, const struct fl_placement *from,
                                const struct found *found);
/* Checks the access rules and strict prefixes of `heir`, which takes the place `index` in the
 * table. The lost cluster cannot be asked for its own, so `heir` is compared with `model`, a
 * remaining cluster. */
int fl_driver__check_heir(const struct driver *d, unsigned index,
                          const struct fl_placed_cluster *heir,
                          const struct fl_placed_cluster *model);
/* Fails if the lost cluster still answers at one of its endpoints, may still run there, or may
 * already have a successor there. */
int fl_driver__check_gone(const struct driver *d, const struct fl_placed_cluster *lost);

/* --- replace.c --- */

/* Gives the places of lost clusters to the `n` new `clusters`, which have the same names. */
int fl_driver__replace(struct driver *d, const struct fl_placed_cluster *clusters, unsigned n);
/* Whether the wanted table has the new endpoints of a restored coordinator. */
bool fl_driver__wants_restored(const struct driver *d);

#endif
