/* Shared by the files that implement driver.h. A function that fails has written the reason to the
 * driver's `why`. */
#ifndef FL_PLACEMENT_MOVES_INTERNAL_H
#define FL_PLACEMENT_MOVES_INTERNAL_H

#include "placement/moves/driver.h"

struct driver {
    const struct fl_placement_ops *ops;
    void *ctx;
    const struct fl_placement_task *task;
    struct fl_str endpoints; /* the endpoints at which to start looking for the table */
    /* The table that the operator wants. It is NULL if there is none, or if it has been reached. */
    const struct fl_placement *wanted;
    /* The version of the table that this run may change into `wanted`. It follows our own changes,
     * but not those that somebody else has made. */
    uint64_t base;
    struct fl_str coordinator_at; /* the endpoints at which the coordinator has answered */
    struct fl_placement *table;   /* the coordinator's table, owned; NULL if there is none yet */
    struct fl_buf text;           /* `table` in its text form */
    bool has_changed;             /* this run has begun to change the table */
    bool has_moved_prefix;        /* this run has moved a prefix, or has begun to */
    /* The time spent waiting for the release of names that stayed at their old home. */
    uint32_t waited_ms;
    /* When that wait began, in ms since 1970; 0 if it has not begun. */
    uint64_t wait_began_ms;
    bool is_waiting; /* the open move is waiting for a lock to be released */
    /* The names that stayed at their old home, and that become idle only while a move is open. They
     * are encoded with fl_buf_put_str(). */
    struct fl_buf in_demand;
    char *why;
};

/* The state that a cluster has reported. */
struct cluster_state {
    struct fl_placement *table; /* the cluster's table, owned; NULL if it has none */
    uint64_t version;           /* the version of `table`, or 0 if there is none */
    uint64_t instance, restored_from, token, grants, version_min;
    uint32_t longest_ttl_ms, longest_session_ms, lease_max_ms;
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
/* Returns `code`, which is the result of a request to `cluster`. If it is an error, this first sets
 * the driver's error message, from the cluster's name and `why`. */
int fl_driver__result(const struct driver *d, const struct fl_placed_cluster *cluster, int code,
                      const char *why);
/* Returns the cluster at this index of the table. For the coordinator, it has the endpoints at
 * which the coordinator has answered. */
struct fl_placed_cluster fl_driver__cluster(const struct driver *d, unsigned index);
int fl_driver__get(const struct driver *d, const struct fl_placed_cluster *cluster,
                   struct cluster_state *ret_state);
int fl_driver__set(const struct driver *d, const struct fl_placed_cluster *cluster,
                   const struct fl_buf *text);
/* Reads the table from the coordinator, because any other cluster may have an older version. */
int fl_driver__read_table(struct driver *d);
/* Asks the coordinator to store the next version of the table. Returns FL_E_STALE if another driver
 * was faster. */
int fl_driver__propose(const struct driver *d, const struct fl_buf *text);
/* Copies the table to each cluster whose bit is set in `mask`, and continues after an error. It
 * stops with FL_E_EXISTS if the coordinator has been replaced. */
int fl_driver__copy(const struct driver *d, uint32_t mask);
/* Copies the table only to the clusters that do not have it yet, so that the others get no log
 * entry and no audit line. It fails like fl_driver__copy(). */
int fl_driver__copy_to_outdated(const struct driver *d);

/* --- guard.c: checks that change nothing --- */

/* The clusters that have answered at the endpoints of the wanted table. */
struct found {
    struct fl_placed_cluster clusters[FL_PLACEMENT_CLUSTERS_MAX];
    uint64_t grants[FL_PLACEMENT_CLUSTERS_MAX];
    /* The highest number of grants, and highest token, of any cluster. */
    uint64_t most_grants, token;
};

/* Reads the state of the cluster at endpoints that an operator has typed, and checks that this
 * cluster may have the given name in the table. */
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
/* Whether the wanted table asks to replace the coordinator, by giving it the endpoints of a
 * restored cluster. */
bool fl_driver__wants_restored(const struct driver *d);

#endif
