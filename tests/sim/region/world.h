/* The simulated world, in one process and in virtual time: regions, the clusters that run or ran on
 * their machines, one network, and a fenced store. The seed determines everything. */
#ifndef FL_TESTS_SIM_WORLD_H
#define FL_TESTS_SIM_WORLD_H

#include "region.h"

#define WORLD_REGIONS_MAX 5

/* The faults. A run counts each, and reports those that never happened. */
#define WORLD_FAULT_TABLE(X)                                                                       \
    X(NODE_KILLED, "a node is killed")                                                             \
    X(NODE_WITHOUT_POWER, "a node loses power")                                                    \
    X(NODE_STOPPED, "a node is shut down")                                                         \
    X(POWER_AT_MILESTONE, "a node loses power right after a snapshot or a start")                  \
    X(AFTER_PROMISE, "a leader fails right after it has promised a release")                       \
    X(GATEWAY_STOPPED, "a gateway is stopped")                                                     \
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
    X(MEMORY_SHORT, "a node is short of memory")                                                   \
    X(ROT, "a bit on a disk changes")                                                              \
    X(ADDED, "a node is added")                                                                    \
    X(PROMOTED, "a node is promoted")                                                              \
    X(REMOVED, "a node is removed")                                                                \
    X(HANDED_OVER, "a leader transfers leadership")                                                \
    X(FORCED, "an operator releases a lock")                                                       \
    X(DOCUMENT, "an administrator changes the access document")                                    \
    X(RESTORED, "all disks are lost, and a backup is restored")                                    \
    X(CUT_REGION, "a region is disconnected from the others")                                      \
    X(DISK_LOST, "a node loses its disk")                                                          \
    X(WRONG_ADDRESS, "an operator mistypes an address")                                            \
    X(INIT_MISPLACED, "an operator runs init although the cluster exists")                         \
    X(TABLE_CHANGED, "an operator changes the placement table")                                    \
    X(TOOL_KILLED, "an operator's command is killed")                                              \
    X(TABLE_LATE, "a placement table arrives after its command has ended")                         \
    X(CLUSTER_LOST, "a cluster is lost")                                                           \
    X(OUTAGE_MISTAKEN, "an operator takes an outage for a loss")                                   \
    X(OLD_RETURNS, "a replaced cluster starts again")                                              \
    X(FALSE_STATEMENT, "what an operator vouches for is false")                                    \
    X(CUT_REDIS, "Redis is disconnected")                                                          \
    X(REDIS_FAILOVER, "Redis fails over, and loses data")                                          \
    X(STILL_AT_GRANT, "a process is stopped right after a grant of Redis")                         \
    X(LATE_HEARTBEAT, "a heartbeat arrives during its session's expiry")

enum world_fault {
#define X(name, what) FAULT_##name,
    WORLD_FAULT_TABLE(X)
#undef X
        WORLD_FAULTS,
};

struct world {
    struct timeline time;
    struct checker checker;
    struct net net;
    struct fence fence;
    struct rights rights;
    struct region regions[WORLD_REGIONS_MAX];
    unsigned n_regions;
    uint64_t happened[WORLD_FAULTS];
};

struct world *world_new(uint64_t seed, bool is_telling);
void world_free(struct world *world);
struct region *world_add_region(struct world *world, const struct region_options *options);
void world_note_false(struct world *world, enum statement statement);

#endif
