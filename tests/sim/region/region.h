/* A simulated region in one process: nodes, gateways, applications, a network and a fenced store in
 * virtual time. The seed determines everything. */
#ifndef FL_TESTS_SIM_REGION_H
#define FL_TESTS_SIM_REGION_H

#include "app.h"
#include "caller.h"
#include "fence.h"
#include "gateway_host.h"
#include "lessee.h"
#include "linear.h"
#include "net.h"
#include "replica.h"
#include "rogue.h"
#include "truth.h"

#define REGION_GATEWAYS_MAX 3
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
    bool has_rogue;
    bool has_restore;
    bool clocks_are_off; /* clocks are outside the bound: only the fence protects */
    bool has_cuts, has_crashes, has_pauses, has_power_cuts, has_loss, has_changes, has_slow_disks,
        has_disk_errors, has_full_disks, has_rot, has_limits, has_force;
};

/* The faults. A run counts each, and reports those that never happened. */
#define REGION_FAULT_TABLE(X)                                                                      \
    X(NODE_KILLED, "a node is killed")                                                             \
    X(NODE_WITHOUT_POWER, "a node loses power")                                                    \
    X(NODE_STOPPED, "a node is shut down")                                                         \
    X(POWER_AT_MILESTONE, "a node loses power right after a snapshot or a start")                  \
    X(GATEWAY_KILLED, "a gateway is killed")                                                       \
    X(CLIENT_KILLED, "a client is killed")                                                         \
    X(CUT_ALONE, "one node is isolated")                                                           \
    X(CUT_HALVES, "two halves")                                                                    \
    X(CUT_MUTE, "a node cannot send")                                                              \
    X(CUT_DEAF, "a node cannot receive")                                                           \
    X(CUT_BRIDGE, "a bridge")                                                                      \
    X(CUT_RING, "a ring")                                                                          \
    X(CUT_PAIR, "two nodes are disconnected")                                                      \
    X(CUT_LEADER, "a leader reaches one gateway, but no other node")                               \
    X(CUT_REFUSED, "a firewall closes and refuses connections")                                    \
    X(CUT_GATEWAY, "a gateway is disconnected from nodes")                                         \
    X(CUT_CLIENTS, "clients are disconnected from a gateway")                                      \
    X(LOSS, "messages are lost")                                                                   \
    X(REPEAT, "messages are repeated")                                                             \
    X(LATE, "messages are delayed")                                                                \
    X(REPLAY, "messages are repeated after a minute")                                              \
    X(ALL_STILL, "all nodes are stopped for a while")                                              \
    X(NODE_STILL, "a node is stopped for a while")                                                 \
    X(SLOW_TURNS, "a node is slow")                                                                \
    X(GATEWAY_STILL, "a gateway is stopped for a while")                                           \
    X(CLIENT_STILL, "a client is stopped for a while")                                             \
    X(LIMITS, "clients have low quotas")                                                           \
    X(DISK_SLOW, "a disk is slow")                                                                 \
    X(DISK_HANGS, "a disk hangs")                                                                  \
    X(DISK_ERROR, "a disk fails")                                                                  \
    X(DISK_SHORT, "a disk writes only half of the data")                                           \
    X(DISK_FULL, "a disk is full")                                                                 \
    X(ROT, "a bit on a disk changes")                                                              \
    X(ADDED, "a node is added")                                                                    \
    X(PROMOTED, "a node is promoted")                                                              \
    X(REMOVED, "a node is removed")                                                                \
    X(HANDED_OVER, "a leader transfers leadership")                                                \
    X(FORCED, "an operator releases a lock")                                                       \
    X(RESTORED, "all disks are lost, and a backup is restored")                                    \
    X(LATE_HEARTBEAT, "a heartbeat arrives during its session's expiry")

enum region_fault {
#define X(name, what) FAULT_##name,
    REGION_FAULT_TABLE(X)
#undef X
        REGION_FAULTS,
};

struct region {
    struct timeline time;
    struct checker checker;
    struct truth truth;
    struct net net;
    struct fence fence;
    struct linear linear;
    struct region_options options;
    struct replica replicas[REPLICAS_MAX + 1]; /* [0] is not used */
    struct gateway_host gateways[REGION_GATEWAYS_MAX];
    struct app apps[REGION_APPS_MAX];
    struct lessee lessees[REGION_LESSEES_MAX];
    struct rogue rogue;
    struct caller caller;
    unsigned n_processes;
    bool has_faults;
    uint64_t happened[REGION_FAULTS];
    const char *phase;
};

/* `options` NULL: random. */
void region_init(struct region *region, uint64_t seed, const struct region_options *options,
                 bool is_telling);
void region_draw(struct region_options *options, struct timeline *time);
void region_start(struct region *region);
void region_deinit(struct region *region);
/* Starts one more node, which waits to be added. */
void region_grow(struct region *region);

/* Runs the whole seed: faults; a connected majority that must serve while other nodes have faults;
 * the end of all faults; a power cut of all nodes; the end of all clients, after which no locks and
 * sessions may be left. */
void region_play(struct region *region);

/* faults.c */
void region_faults_begin(struct region *region);
void region_cut(struct region *region, const struct process *a, const struct process *b,
                bool both_ways);
/* For a replica's `reached`. */
void region_node_reached(void *region, struct replica *r);
/* Starts no new faults; present ones continue. */
void region_faults_end(struct region *region);
/* Ends all faults at once. */
void region_heal(struct region *region);

/* Time after the last fault to notice broken links, elect leaders and open sessions again. */
#define REGION_SETTLE_US (12 * S)
void region_enter(struct region *region, const char *phase);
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
/* restore.c: all disks are lost, and a new cluster starts with the backup. */
void region_restore(struct region *region, const struct truth_backup *backup);
void region_check_restore(struct region *region, const struct truth_backup *backup);
void region_check_end(struct region *region);

/* The checker requires timely answers only for requests after this time. */
void region_disturb(struct region *region, uint64_t for_us);
struct replica *region_leader(struct region *region); /* a node that believes it is leader, or NULL
                                                       */
uint64_t region_granted(const struct region *region);
uint64_t region_operations(const struct region *region); /* acquires, releases, reads */

#endif
