/* The leader's and followers' logic: events in, effects out. It owns the lock state machine, and
 * decides what consensus does not: which commands go into the next entry, which replies are sent,
 * when a silent session expires, and when a read may be answered.
 *
 * Pure, like core: no clock, no I/O, no randomness, no threads. `now_ms` is the driver's monotonic
 * clock (CLOCK_BOOTTIME on a real machine); each call has it, and it never decreases. The driver is
 * raft/member.c, in the daemon and in the simulator.
 *
 * Rules, each named where the source implements it:
 *
 *   N1  A heartbeat is acknowledged only after a quorum confirmed our leadership later than the
 *       heartbeat arrived (T2).
 *   N2  A new leader gives every session a full TTL, or the rest of it if the log notes that the
 *       session is silent. Heartbeats of earlier terms do not count (T3), nor those whose link
 *       breaks before the term's first entry is applied: they were never acknowledged.
 *   N3  An expiry contains its term, and only the leader that decided it proposes it (T4).
 *   N4  No heartbeat is acknowledged between the proposal of a session's expiry and its outcome
 *       (T5), nor while the log notes that the session is silent: the next leader would give it
 *       only the rest.
 *   N5  Our own longest stall since the session's last heartbeat is added to its deadline, and
 *       leadership is confirmed before an expiry is proposed (T9).
 *   N6  Reads are answered only after a confirmation that started after they arrived (R6).
 *   N7  One batch is in flight: commands that arrive meanwhile go into the next entry (group
 *       commit). A pause gathers more if commits are quick or very slow, or if the answered clients
 *       return (pace.h). Commands that nobody waits for start no entry for 5 ms: an acquire that
 *       joins a queue, and a promised release of a name without waiters.
 *   N8  Heartbeats wait only for their confirmation, and N4 (C06).
 *   N9  An acquire whose gateway is lost is cancelled after 10 s, unless it is repeated (L11).
 *       For a waiting lease, the state counts this time (I14). A request that was granted before
 *       the link was lost stays, because another copy of its call may have delivered the grant.
 *   N10 Reads and watches get a limited time slice in each turn of the loop, so consensus and
 *   heartbeats never wait for them.
 *   N11 When a marked session ends, the leader asks a gateway to delete its fast locks, until one
 *       confirms or they have expired.
 *   N12 One Redis setting counts: at first that of the oldest gateway that has one. Another follows
 *       only when no gateway has had it for 10 s, and for the TTL of each marked session.
 *       While one counts, no strict lock replaces a fast one. The leader ends those that did,
 *       as an operator would. Gateways that reach different servers by it all refuse.
 *   N13 An identity that sends little passes the queue of entries, but never its own earlier
 *       commands, nor the leader's commands about its session (fair_share.c).
 *   N14 A release from a stream may be promised: answered once when it is in order, and again when
 *       it is committed. No read, refusal or quota at this leader contradicts a promise.
 *   N15 A new leader shows an inherited hold, refuses a request because of it, or takes it away
 *       only when its session has repeated its releases, or after a second (promises.c). */
#ifndef FL_NODE_NODE_H
#define FL_NODE_NODE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "admin.pb-c.h"
#include "base/arena.h"
#include "base/share.h"
#include "core/machine.h"
#include "identity/identity.h"
#include "node/quotas.h"
#include "protocol/loss_line.h"
#include "protocol/message.h"

struct fl_node;

struct fl_member_order {
    enum fl_request_type type; /* ADD_NODE, PROMOTE_NODE or REMOVE_NODE */
    uint64_t node_id;
    /* ADD_NODE only, as in AddNodeRequest: */
    const char *address;
    enum fl_wanted_role { FL_WANT_UNSTATED, FL_WANT_VOTER, FL_WANT_STANDBY, FL_WANT_SAME } role;
    uint64_t replaces;
};

/* Effects. Data is borrowed during the call. These functions must not call the node. */
struct fl_node_ops {
    /* Proposes one entry. Its result comes through fl_node_applied(), with our term and the index
     * returned here, or through fl_node_role(). Returns 0 if consensus refuses (not the leader, or
     * transferring): the node answers NOT_LEADER. */
    uint64_t (*propose)(void *ctx, const void *data, size_t len);
    /* Starts a confirmation of leadership. Its result comes through fl_node_confirmed(). A later
     * round also confirms earlier ones. */
    void (*confirm)(void *ctx, uint64_t round);
    /* Sends one frame (enum fl_link_frame, then the message) to a gateway. */
    void (*send)(void *ctx, uint64_t link, const void *data, size_t len);
    /* May be NULL. Starts a transfer of leadership to `node_id` (0: the fittest voter); the
     * new role shows the result. 0, or FL_E_NOT_LEADER, FL_E_BUSY, FL_E_NOT_FOUND, FL_E_INVALID.
     * FL_E_TIMEOUT, FL_E_NOSPACE, FL_E_IO: that voter is silent, or its disk is full or hangs.
     * FL_E_NOMEM: it is short of memory. FL_E_NO_LEADER: no majority could write its votes. */
    int (*transfer)(void *ctx, uint64_t node_id);
    /* May be NULL. Starts a change of members; the status shows when it is done. 0, or
     * FL_E_NOT_LEADER (also if the leader is to be removed, and transfers leadership first),
     * FL_E_BUSY, or a refusal. That may set *ret_fault: the rest of a sentence about the node. */
    int (*change_members)(void *ctx, const struct fl_member_order *order, const char **ret_fault);
    /* May be NULL. Fills in the status fields that only the driver knows: the log's indexes, the
     * members, the version. Strings and arrays may be allocated in the arena. */
    void (*fill_status)(void *ctx, struct fl_arena *arena,
                        Fencelock__V1__StatusResponse__Node *status);
    /* May be NULL: 0. The tokens of a cluster that has no entries yet begin above this. */
    fl_token (*token_floor)(void *ctx);
    /* Only after fl_node_backup_opened(). As fl_backup_stream_read() (store/backup_stream.h). */
    int (*read_backup)(void *ctx, uint64_t offset, struct fl_str *ret_piece);
    void (*close_backup)(void *ctx);
    /* May be NULL. Gets every effect of the machine, in log order; for recorders and tests. */
    void (*observe)(void *ctx, const struct fl_effect *effect);
    /* Only after fl_node_note_leader() (node/losses.h). The time of day; the number of voters, or 0
     * if this node is not one; and each loss that the node records, with the end of its hold. */
    uint64_t (*wall_ms)(void *ctx);
    unsigned (*voters)(void *ctx);
    void (*lost)(void *ctx, const struct fl_effect *end, const struct fl_loss_line *loss);
};

struct fl_node_config {
    uint64_t node_id;
    uint64_t hash_key[2]; /* random per process */
    uint32_t
        election_timeout_ms;     /* a gap between ticks above half of this counts as a stall (N5) */
    uint32_t batch_commands_max; /* 0: default 4096 */
    uint32_t pending_max;        /* pending requests before BUSY; 0: default 1,000,000 */
};

struct fl_node *fl_node_new(const struct fl_node_config *config, const struct fl_node_ops *ops,
                            void *ctx);
void fl_node_free(struct fl_node *node);

/* --- Events --- */

/* Call at least every 50 ms. Also flushes. */
void fl_node_tick(struct fl_node *node, uint64_t now_ms);

/* The role, the term or the leader changed. `leader_id` 0: unknown. A leader may propose entries of
 * `term`; reads are only valid after the first entry of this term is committed, which the engine's
 * confirmations ensure. */
void fl_node_role(struct fl_node *node, uint64_t now_ms, uint64_t term, bool is_leader,
                  uint64_t leader_id);

/* A committed entry, in order. Barriers and membership changes have len 0. FL_E_VERSION: written by
 * a later release; the driver must log this and stop the process. */
int fl_node_applied(struct fl_node *node, uint64_t now_ms, uint64_t index, uint64_t term,
                    const void *data, size_t len);

/* A quorum confirmed our leadership for round `round` and all earlier ones; reads may be answered
 * once `read_index` is applied. */
void fl_node_confirmed(struct fl_node *node, uint64_t now_ms, uint64_t round, uint64_t read_index);

/* A link to a gateway was opened or closed. Link IDs are never reused. */
void fl_node_link_up(struct fl_node *node, uint64_t now_ms, uint64_t link);
void fl_node_link_down(struct fl_node *node, uint64_t now_ms, uint64_t link);

/* One message of a link, without the frame's type byte. FL_E_MALFORMED: the driver closes the link.
 * FL_E_VERSION: the link's gateway is too old, so the message had no effect. A call of a later
 * release is refused. In both cases, the link stays open. */
int fl_node_request(struct fl_node *node, uint64_t now_ms, uint64_t link, const void *data,
                    size_t len);

/* All events of this turn of the loop have arrived: proposes and confirms what is due. */
void fl_node_flush(struct fl_node *node, uint64_t now_ms);

/* The latest time for the next fl_node_tick() (monotonic ms). */
uint64_t fl_node_deadline(const struct fl_node *node);

/* --- Backups: the driver makes each of a snapshot --- */

/* A client waits for a backup that includes this entry; 0: no client waits. */
uint64_t fl_node_backup_index(const struct fl_node *node);
/* Answer that client: the backup ends at entry `index` and has `size` bytes, or there is no
 * backup. `why` is the rest of a sentence about it. */
void fl_node_backup_opened(struct fl_node *node, uint64_t index, uint64_t size);
void fl_node_backup_failed(struct fl_node *node, const char *why);
/* Call when a piece may be ready for which read_backup() returned FL_E_AGAIN. */
void fl_node_backup_continue(struct fl_node *node);

/* --- State --- */

/* For snapshots: read only. */
const struct fl_machine *fl_node_machine(const struct fl_node *node);
/* Replaces the machine after a snapshot was installed or loaded; takes it. */
void fl_node_take_machine(struct fl_node *node, uint64_t now_ms, struct fl_machine *machine);

/* The node's status: a packed StatusResponse with one node, in the arena. */
struct fl_str fl_node_status(const struct fl_node *node, struct fl_arena *arena);
/* For the metrics of a leader: a packed ListTeamsResponse, or nothing. Borrowed until the next
 * call. */
struct fl_str fl_node_teams(struct fl_node *node);
/* The members as of log entry `index`, "ID=ADDRESS,...", for gateways. Copied. */
void fl_node_set_members(struct fl_node *node, uint64_t index, struct fl_str members);
/* The ID of this cluster, once it is known. */
void fl_node_set_instance(struct fl_node *node, uint64_t instance);
/* Prefixes of names that allow only strict locks, "PREFIX,...", for gateways. Copied. */
void fl_node_set_strict_prefixes(struct fl_node *node, struct fl_str prefixes);
/* The newest format level that all members support (core/command.h). A leader refuses a command
 * that would begin a higher one. */
void fl_node_set_level(struct fl_node *node, uint16_t level);
/* Whether every voter would follow N15 as the next leader. By default, nothing is promised. */
void fl_node_allow_promises(struct fl_node *node, bool are_allowed);
/* Copied. Applies to new requests: a client above a new quota keeps its locks, but gets no more. */
void fl_node_set_quotas(struct fl_node *node, const struct fl_quotas *quotas);
/* The minimum time between entries with several commands: commands that arrive meanwhile share the
 * next entry. 0 (default): none. */
void fl_node_set_commit_interval(struct fl_node *node, uint32_t ms);
/* Refuse requests that add sessions or locks with this status (DISK_FULL, MEMORY_FULL,
 * STATES_DIFFER); releases and expiries still work. ANSWER (default): no refusal. */
void fl_node_set_refusal(struct fl_node *node, enum fl_reply_status refusal);
/* The memory that teams may still use during MEMORY_FULL, each up to its share. Default: none. */
void fl_node_set_memory_room(struct fl_node *node, struct fl_room room);

/* Steps the node's part in deciding whether its cluster may grant. The node fills in the cluster ID
 * and the table of a tick, and obeys the result. The caller carries out the effects. */
struct fl_identity_effects fl_node_step_identity(struct fl_node *node,
                                                 struct fl_identity_event *event);
/* Whether the node would grant nothing as the leader, because it still waits for the other clusters
 * of its placement table to answer. */
bool fl_node_awaits_confirmation(const struct fl_node *node);

#endif
