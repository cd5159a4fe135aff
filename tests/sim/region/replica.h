/* A node: the real member (raft/member.h) in virtual time. This file simulates raft/driver.c: peers
 * and gateways are processes of the simulated network, the disk is in memory and loses what was not
 * synced, and background work takes virtual time. Also checks properties that need the node's
 * internal state: T2, T3, T4, T5, R3, R4. */
#ifndef FL_TESTS_SIM_REPLICA_H
#define FL_TESTS_SIM_REPLICA_H

#include <setjmp.h>

#include "../../crash/mem_disk.h"
#include "gateway_host.h"
#include "raft/member.h"
#include "truth.h"

#define REPLICA_CLUSTER_NAME "simulated"
#define REPLICAS_MAX         15
#define REPLICA_BEATS        1024
#define REPLICA_ACQUIRES     32
#define REPLICA_RELEASES     256
#define REPLICA_ROUNDS       256
#define REPLICA_SESSIONS     CHECKER_SESSIONS_MAX
#define REPLICA_LINKS_MAX    64

struct replica_config {
    unsigned election_ms, tick_ms, voters, auto_replace_ms;
    uint64_t trailing, snapshot_every, segment_bytes, reserve_bytes;
    unsigned snapshot_ms; /* maximum time to write a snapshot, on a disk that is not slow */
    unsigned transfer_ms; /* maximum time to send a snapshot to another node */
    uint32_t pending_max;
    bool needs_init;                    /* instead of --bootstrap */
    uint64_t min_token, clock_ahead_ms; /* with `needs_init`, they decide the first token */
    struct fl_identity_terms terms;     /* require_placement, confirm_placement */
    uint32_t work, holder_scan_max;     /* limits of the machine's work per entry; 0: defaults */
};

struct replica_counts {
    uint64_t installs;      /* of snapshots */
    uint64_t turns, writes; /* of its event loop; of its log, each with one sync */
};

/* What the node acknowledged as durable: it must be there after every crash. */
struct replica_promise {
    uint64_t term, voted_for;
    uint64_t last;   /* last index of the log */
    uint64_t *terms; /* by truth_slot() */
    uint64_t capacity;
    uint64_t floor;     /* entries from this index on may have been truncated */
    uint64_t installed; /* the newest installed snapshot */
    unsigned queued;    /* appends that are not reported as done yet */
    unsigned voided;    /* this many of them were replaced by an installed snapshot */
};

struct replica_vote {
    uint64_t term, voted_for;
};

/* The log as the engine sees it; struct replica_promise has the durable part. */
struct replica_log {
    struct truth_log *at; /* by truth_slot(), from the last snapshot on */
    uint64_t capacity, last, applied;
    bool has_changed; /* in this turn */
};

struct replica {
    struct process process;
    unsigned id;
    uint64_t server; /* its server ID */
    unsigned port;   /* its peer address is "nID:PORT" */
    uint64_t greetings;
    /* Only a node with a gateway asks other clusters whether its own was replaced. */
    struct fl_loop loop;
    struct fl_confirmation *confirmation; /* owned; NULL: none */
    _Atomic enum fl_identity_listing listing;
    struct net *net;
    uint64_t instance;            /* the ID of the cluster that its disk belongs to; 0: none yet */
    struct truth *truth;          /* of that cluster; or NULL */
    struct gateway_host *gateway; /* in its process; NULL: none */
    struct replica *peers;        /* all nodes; [0] is not used */
    const struct replica_config *config;
    bool is_joiner;      /* not one of the first members */
    bool is_rotten;      /* its disk was damaged: it may refuse to start */
    bool log_was_marked; /* when it went down */
    bool is_gone;        /* it refused to start, or was removed, and stays down */
    bool is_unlucky;     /* a power cut deletes everything that was not synced */
    /* Called when the node installed a snapshot or started: a bad moment for a power cut. */
    void (*reached)(void *ctx, struct replica *r);
    struct truth *(*find_cluster)(void *ctx, uint64_t instance);
    void *ctx;

    struct mem_disk *disk; /* owned; exists also when the node is down */
    uint64_t disk_factor;  /* factor by which the disk is slower */
    uint64_t sync_us;      /* each sync takes this much longer */
    uint64_t disk_hangs_until_us;
    bool lacks_memory;           /* memory is short: the state may not grow */
    bool has_caught_up;          /* as in its last figures */
    bool cannot_store_snapshots; /* that it receives; its log still has room */
    bool disk_is_busy;
    unsigned disk_writes; /* appends that are reported at the end of the present disk operation */
    struct {
        struct replica_vote queued, writing; /* the newest; that of the present disk operation */
        bool is_due;                         /* the next operation writes the file */
    } vote_file;
    unsigned disk_fault_in; /* number of calls until one fails; 0: none */
    enum mem_fault disk_fault;
    jmp_buf gave_up;

    struct fl_member *member; /* these three are NULL when the node is down */
    struct fl_engine *engine;
    struct fl_node *node;
    struct alarm alarm;
    uint64_t busy_until_us;          /* busy until then: sends its messages then, and starts no turn
                                      * before */
    uint64_t turn_us, slow_until_us; /* until then, each turn takes `turn_us` */
    bool is_stopping;
    struct {
        uint64_t bytes_per_s;    /* 0: no limit */
        uint64_t bytes, free_us; /* so far; when all of them have passed */
    } line;                      /* which carries the messages of other nodes to it */

    /* Its connections to other nodes, by ID. */
    struct replica_peer {
        bool is_dialled, is_greeted;
        uint64_t server;          /* the server ID that it connects to */
        unsigned port;            /* at which it does so */
        uint64_t life, dial_us;   /* the `life` of the other process at the last attempt; time of
                                   * the next attempt */
        uint64_t guest;           /* the server whose handshake arrived; 0: none */
        uint64_t greeting;        /* number of its last handshake */
        uint64_t asked;           /* number of our last handshake: only its answer counts */
        uint64_t inquiry_ends_us; /* of an inquiry to it; 0: none has begun */
        struct replica_transfer { /* a snapshot transfer to it */
            struct replica *from;
            uint64_t to;
            struct conn *conn;                 /* NULL: none */
            struct fl_snapshot_reader *reader; /* owned; NULL: all is read */
            struct alarm read, give_up;
        } transfer;
    } met[REPLICAS_MAX + 1];

    char taken[FL_STORE_PATH_MAX]; /* path of the snapshot that is being written; empty: failed */
    const char *loading;           /* path of the snapshot that is being loaded; borrowed */
    uint64_t loading_index;
    struct {
        struct conn *conn; /* NULL: none */
        uint64_t from;
        struct fl_snapshot_writer *writer; /* owned; NULL before the header and after the end */
    } receiving;
    uint64_t operator_link, order_tag; /* the operator's link, and the tag of the last order */
    int order_result;

    struct replica_link {
        struct replica *replica;
        uint64_t id;
        struct conn *conn; /* NULL: free */
    } links[REPLICA_LINKS_MAX];
    uint64_t last_link;

    struct replica_promise promise;
    struct replica_log log;
    uint64_t effects; /* hash of all effects of applied entries */
    uint64_t term;    /* of the latest role */
    bool leads;
    uint64_t settled_ms; /* time of its clock when the first entry of its term was applied; or 0 */
    /* Confirmations of leadership by round: when each started, and when it or a later one
     * succeeded. */
    uint64_t confirmed_begun_us, round_begun_us[REPLICA_ROUNDS], round_came_us[REPLICA_ROUNDS];
    uint64_t last_round, confirmed_round;
    struct replica_heard {
        uint64_t term, at_ms; /* in the time of its own clock */
        uint64_t link;
        uint64_t expiring_term, expiring_index;
        uint64_t acked_term, acked_us; /* arrival of the last acknowledged heartbeat */
        uint64_t freed_us;             /* its heartbeats may have waited until then, for N4 */
    } *heard;                          /* by session */
    struct replica_beat {
        uint64_t link, tag, received_us, session, round;
    } beats[REPLICA_BEATS]; /* arrival of heartbeats, by tag */
    struct replica_set {
        uint64_t link, tag;
        unsigned names;    /* bit i for wish_name(i) */
    } sets[REPLICA_BEATS]; /* requests for sets, by tag */
    struct replica_acquire {
        uint64_t link, tag;
        struct fl_session_id session;
        uint64_t request_id;
        bool is_written;          /* the node has proposed it since it arrived */
    } acquires[REPLICA_ACQUIRES]; /* the latest acquires, by tag */
    struct replica_release {
        uint64_t link, tag;
        struct fl_session_id session;
        fl_token token; /* 0: answered */
        bool is_promised;
    } releases[REPLICA_RELEASES]; /* the latest releases from streams */
    unsigned n_releases;
    uint64_t grace_ends_us; /* for promised releases (promises.c) */
    struct replica_counts counts;
};

void replica_init(struct replica *r, struct net *net, unsigned id,
                  const struct replica_config *config);
void replica_deinit(struct replica *r);
void replica_start(struct replica *r);
/* The disk was lost. The node starts with an empty directory. */
void replica_renew(struct replica *r);
/* Replaces the disk of a stopped node by an older copy; takes `copy`. */
void replica_roll_back(struct replica *r, struct mem_disk *copy);
struct fl_store_config replica_store_config(const struct replica *r);
/* Kills the process. With `loses_power`, data that was not synced may be lost, also in the middle
 * of a write. */
void replica_crash(struct replica *r, bool loses_power);
/* Changes one bit on the disk of a node after a power cut. */
void replica_rot(struct replica *r);
/* Changes a bit of its memory: in the token of the name's holder. */
void replica_forget(const struct replica *r, unsigned name);
/* Its connections with the other node were closed, by the kernel there or by a firewall. */
void replica_close(struct replica *r, unsigned other);
/* Handles connections from other nodes. `ctx` is the replica. */
void replica_hear_newcomer(void *ctx, struct conn *conn, const void *data, size_t len);

/* Shuts down the node: it transfers leadership, and closes its directory, which takes a while.
 * False: not now. */
bool replica_stop(struct replica *r);

/* Operator commands through a gateway. Return 0, or why the command is refused at once. */
int replica_add(struct replica *r, unsigned id); /* as a standby */
int replica_add_voter(struct replica *r, unsigned id);
int replica_replace(struct replica *r, unsigned old_id, unsigned id);
int replica_promote(struct replica *r, unsigned id);
int replica_remove(struct replica *r, unsigned id);
int replica_transfer(struct replica *r, unsigned id);
void replica_form(struct replica *r); /* the greeting of `fencelock init` */
/* A leader appends an entry, as for a client's request. */
void replica_append(struct replica *r);
void replica_pause(struct replica *r, uint64_t until_us);
/* Whether the status of this node says that the member with this node ID lags. */
bool replica_reports_lag(const struct replica *r, unsigned id);

static inline bool replica_is_up(const struct replica *r)
{
    return r->engine != NULL;
}

/* observer.c */
/* Sets the replica whose parts run now; NULL: none. */
void replica__observe(struct replica *r);
/* Frees the member like the end of a process: nothing is written any more. */
void replica__bury(struct replica *r);

/* Its disk belongs to this cluster from now on. */
void replica__join(struct replica *r, uint64_t instance);

void replica__limit_work(const struct replica *r, struct fl_machine *machine);

/* replica_gateway.c: the rest of a daemon whose node has a gateway. */
void replica__start_gateway(struct replica *r);
void replica__end_gateway(struct replica *r, bool is_silent);

/* replica_checks.c */
void replica__promise_vote(struct replica *r, uint64_t term, uint64_t voted_for);
void replica__check_vote_is_durable(struct replica *r, const struct fl_raft_message *message);
void replica__promise_append(struct replica *r, const struct fl_append *append);
void replica__note_append(struct replica *r, const struct fl_append *append);
/* The log is replaced by a snapshot; once it is installed, the engine also has the state. */
void replica__note_install(struct replica *r, uint64_t index);
void replica__note_apply(struct replica *r, uint64_t index, const struct fl_entry *entry);
/* At the end of a turn: the engine's members must be those of the last change in the log. */
void replica__check_members(struct replica *r);
void replica__promise_snapshot(struct replica *r, uint64_t index, bool replaces_log);
bool replica__promised(const struct replica *r, uint64_t index, uint64_t term);
void replica__check_acknowledged(struct replica *r, uint64_t index);
/* Compares the promise with the data found at a start. */
void replica__check_recovered(struct replica *r, const struct fl_store_recovered *found);
void replica__check_proposal(struct replica *r, const void *data, size_t len, uint64_t index);
void replica__note_request(struct replica *r, uint64_t link, const void *data, size_t len);
void replica__note_link_down(struct replica *r, uint64_t link);
void replica__check_frame(struct replica *r, uint64_t link, const uint8_t *data, size_t len);
/* A confirmation of leadership starts, or succeeded. */
void replica__note_round(struct replica *r, uint64_t round);
void replica__note_confirmed(struct replica *r, uint64_t round);
void replica__note_role(struct replica *r, uint64_t term, bool is_leader);
void replica__note_applied(struct replica *r, uint64_t index, uint64_t term);

#endif
