/* A region of the simulated world: the machines of one cluster, its gateways, and the clients that
 * are configured with their endpoints. */
#ifndef FL_TESTS_SIM_REGION_H
#define FL_TESTS_SIM_REGION_H

#include "app.h"
#include "caller.h"
#include "recovery/restore_state.h"
#include "replica.h"
#include "rogue.h"

#define REGION_GATEWAYS_MAX 5
#define REGION_APPS_MAX     8
#define REGION_LESSEES_MAX  3

/* Each of these may be chosen at random. */
struct region_options {
    unsigned nodes, gateways, apps, lessees; /* more nodes may be added */
    struct replica_config replica;
    struct app_config app;
    struct fl_router_config router;
    uint64_t faults_us, fault_every_us, change_every_us;
    uint64_t delay_us;
    bool has_gateways_in_nodes; /* gateway i starts and ends with node i */
    bool has_rogue;
    bool has_rules; /* and a guest (rights.h) */
    bool has_restore;
    bool clocks_are_off; /* clocks are outside the bound: only the fence protects */
    bool has_cuts, has_crashes, has_pauses, has_power_cuts, has_loss, has_changes, has_slow_disks,
        has_disk_errors, has_full_disks, has_rot, has_limits, has_force;
};

struct region {
    struct world *world;
    struct timeline *time; /* these four are the world's */
    struct checker *checker;
    struct net *net;
    struct fence *fence;
    char letter[2];       /* in the names of its processes */
    struct truth *truth;  /* of the newest cluster on its machines */
    struct truth *copied; /* of an old copy of that cluster (copies.h); or NULL */
    struct region_options options;
    struct replica replicas[REPLICAS_MAX + 1]; /* [0] is not used */
    struct gateway_host gateways[REGION_GATEWAYS_MAX];
    char endpoints[REGION_GATEWAYS_MAX * GATEWAY_HOST_ADDRESS_SIZE];
    struct app apps[REGION_APPS_MAX];
    struct app lessees[REGION_LESSEES_MAX]; /* those that take leases */
    struct rogue rogue, guest;
    struct caller caller;
    struct fast_tier *fast; /* NULL: it has no Redis */
    unsigned first_process, n_processes;
    bool has_clients; /* they run, or are started again after a crash */
    bool has_faults;
    bool has_risky_promise;    /* its leader has just failed, so the next release gets a rival */
    bool needs_tls;            /* which a probe lacks */
    uint64_t promise_fault_us; /* no leader fails after a promise before then */
    uint64_t storms;           /* how often faults have begun */
};

void region_draw(struct region_options *options, struct timeline *time);
void region_init(struct region *region, struct world *world, const struct region_options *options);
void region_start(struct region *region);
/* Unless it runs. */
void region_start_gateway(struct region *region, struct gateway_host *host);
/* Gives it a name, a clock and a place in the network. */
void region_add_process(struct region *region, struct process *process, const char *kind,
                        unsigned i);
void region_start_clients(struct region *region);
void region_stop_clients(struct region *region);
void region_stop_rogues(struct region *region);
void region_deinit(struct region *region);
/* Starts one more node, which waits to be added. */
void region_grow(struct region *region);

/* Data has reached a process, which may be one of this region. */
void region_note_arrival(struct region *region, const struct process *process, const void *data,
                         size_t len);

/* Runs the whole seed: faults; a connected majority that must serve while other nodes have faults;
 * the end of all faults; a power cut of all nodes; the end of all clients, after which no locks and
 * sessions may be left. */
void region_play(struct region *region);

/* faults.c */
void region_faults_begin(struct region *region);
void region_cut(struct region *region, const struct process *a, const struct process *b,
                bool both_ways);
/* From all other regions, and from the operator. */
void region_isolate(struct region *region);
/* From all nodes. */
void region_cut_gateways(struct region *region);
/* For a replica's `reached`. */
void region_node_reached(void *region, struct replica *r);
/* For a cluster's `promised`. */
void region_node_promised(void *region, unsigned node);
/* Starts no new faults; present ones continue. */
void region_faults_end(struct region *region);
/* Ends all faults at once. */
void region_heal(struct region *region);

/* Time after the last fault to notice broken links, elect leaders and open sessions again. */
#define REGION_SETTLE_US (12 * S)
void region_enter(struct region *region, const char *phase); /* for the trace */
void region_run(struct region *region, uint64_t us);
/* Whether the chosen nodes (by ID) are a majority of the voters, according to each node with the
 * last committed membership change. */
bool region_is_core(struct region *region, const bool *chosen);
uint64_t region_lost(const struct region *region); /* sessions that expired */
/* Whether the seed sets low limits for pending requests: then clients must retry, possibly often.
 */
bool region_is_crowded(const struct region *region);

/* phases.c: each phase ends with its checks. */
void region_check_core(struct region *region);
void region_check_power_cut(struct region *region);
void region_check_losses(struct region *region); /* losses.c */
/* restore.c: `fencelock restore` on the empty directory of node 1, with the options in `command`.
 * False: it has refused. */
bool region_restore_node(struct region *region, const struct truth_backup *backup,
                         struct fl_restore *command, uint64_t clock_behind_ms);
/* The check of a restored node before it serves, with this further --peer. */
bool region_may_start_alone(struct region *region, const struct fl_member_peer *peer);
/* Whether `convert` would accept that the old node at this address has stopped. */
bool region_may_convert(struct region *region, const char *old_address);
/* All disks are lost, and a new cluster starts with the backup. */
void region_restore(struct region *region, const struct truth_backup *backup);
void region_check_restore(struct region *region, const struct truth_backup *backup);
void region_check_end(struct region *region);

/* The checker requires timely answers only for requests after this time. */
void region_disturb(struct region *region, uint64_t for_us);
/* A node that believes it is the leader of the region's cluster, or NULL. */
struct replica *region_leader(struct region *region);
uint64_t region_granted(const struct region *region);
uint64_t region_operations(const struct region *region); /* acquires, releases, reads */

#endif
