/* The leader works towards a wanted list of members. Commands and auto-replace only state a row of
 * it, so they can be repeated.
 *
 * A row begins as a newcomer, in the leader's memory: a mistyped address writes nothing. When an
 * empty directory answers there, the row enters the configuration, as a standby with a goal
 * (raft/engine.h). From then on, any leader derives the next step from the configuration:
 *
 *   1. remove the node's lost directories; that of a voter only when the new one has caught up
 *   2. promote the node, if it is to vote
 *   3. remove the node that it replaces
 *
 * Each step is an entry of its own. If one entry swapped two servers, libraft would credit the
 * empty one with the log of the old one. Pure: no clock, no I/O. */
#ifndef FL_RAFT_MEMBERSHIP_H
#define FL_RAFT_MEMBERSHIP_H

#include "raft/fitness.h"
#include "raft/gossip.h"
#include "raft/lag.h"
#include "raft/member.h"

struct fl_membership {
    /* Set by the owner; borrowed. */
    struct fl_engine *engine;
    const struct fl_gossip *gossip;
    const struct fl_lag *lag;
    const struct fl_member_ops *ops;
    void *ctx;
    uint64_t server;
    uint64_t election_timeout_ms, auto_replace_ms;
    uint64_t leading_since_ms;
    uint16_t level; /* the format level that the log has reached */

    uint64_t now_ms;
    struct fl_newcomer {
        uint64_t node; /* 0: a free slot */
        char address[FL_HANDSHAKE_ADDRESS_MAX + 1];
        struct fl_member_goal goal;
        uint64_t server;     /* its empty directory; 0: it has not answered yet */
        uint16_t level;      /* with `server`: the newest format level that it supports */
        uint64_t dialled;    /* the peer that was set for it; 0: it is dialled as a member */
        uint64_t until_ms;   /* give up then */
        uint64_t silence_ms; /* its lost directories must have been silent for this time */
    } newcomers[FL_MEMBERS_MAX];
};

/* As `change_members` in node/node.h. A refused order changes nothing. */
int fl_membership_order(struct fl_membership *membership, uint64_t now_ms,
                        const struct fl_member_order *order, const char **ret_fault);

/* Transfers leadership to the voter that fl_fitness_choose() selects. FL_E_NOT_FOUND: it selects
 * none. Otherwise as fl_engine_transfer(). */
int fl_membership_hand_over(struct fl_membership *membership, uint64_t now_ms,
                            struct fl_hand_over hand_over);
/* On the leader: fl_fitness_check() of another voter. */
int fl_membership_check_successor(struct fl_membership *membership, uint64_t now_ms,
                                  uint64_t server);

/* The last entry that this server is known to have on its disk. */
uint64_t fl_membership_stored_by(const struct fl_membership *membership, uint64_t server);

/* Whether auto-replace applies to the empty node that answers at `dialled`. */
bool fl_membership_may_replace(const struct fl_membership *membership,
                               const struct fl_handshake *theirs, const char *dialled);
/* A node answers at `dialled`. With `is_wanted`, it is added with no order. True: step now. */
bool fl_membership_meet(struct fl_membership *membership, uint64_t now_ms,
                        const struct fl_handshake *theirs, const char *dialled, bool is_wanted);

/* Appends why the node that was ordered last cannot be reached, if the cause is known. */
void fl_membership_explain_wait(const struct fl_membership *membership, struct fl_buf *out);

/* Takes the next step. Call it a few times per second, also on followers. */
void fl_membership_step(struct fl_membership *membership, uint64_t now_ms);

#endif
