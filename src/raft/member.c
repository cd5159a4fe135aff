#include "raft/member.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "base/log.h"
#include "node/wire.h"
#include "raft/backups.h"
#include "raft/disk.h"
#include "raft/formation.h"
#include "raft/gossip.h"
#include "raft/message.h"
#include "raft/stored_state.h"

#define ELECTION_TIMEOUT_MS_DEFAULT 500
#define SNAPSHOT_EVERY_DEFAULT      65536
#define SNAPSHOT_BYTES_DEFAULT      (UINT64_C(64) << 20)
#define STATUS_EVERY_MS             200
#define WHY_BYTES                   512
/* How long a clean stop waits until another node leads. */
#define TRANSFER_MAX_MS 2000

#define SNAPSHOT_RETRY_MS 10000
/* Nodes take snapshots at different times: the time depends on the node ID modulo this number. */
#define STAGGER_STEPS 8

_Static_assert(FL_DISK_STATES_MAX >= FL_MEMBERS_MAX, "the store has a place for each member");

#define RETIRED_REMEDY                                                                             \
    "Move the directory away, start the node with an empty one, and run `fencelock node replace`"

/* If a node loses its directory twice within this time, an operator must find the cause. */
#define AUTO_REPLACE_EVERY_MS 3600000
/* How long a node that should be added is dialled. */
#define NEWCOMER_MS 10000
/* A successor with at most this many missing entries can replace the lost directory: the rest takes
 * almost no time. */
#define NEAR_ENTRIES 1000

#define GOSSIP_EVERY_MS 500
/* Members compare their states once in this period of log time. */
#define COMPARE_EVERY_MS 2000
/* A disk hangs if a write takes this long. An fdatasync takes milliseconds, or some hundred on a
 * busy machine. */
#define HANGS_MS 2000
/* How often the members' disk status is written to the vote file, besides starts and new terms. */
#define KEEP_EVERY_MS 60000
/* The time between two attempts to transfer leadership to a node with a working disk. */
#define HAND_OVER_EVERY_MS 5000

typedef unsigned long long ull;

/* What the engine reported during a call; handled after the call has returned. */
struct event {
    enum { EVENT_APPLY, EVENT_ROLE, EVENT_CONFIRMED, EVENT_INSTALL } type;
    uint64_t index, term, leader_id, round;
    bool is_leader;
    struct fl_entry *entry;       /* APPLY: a reference */
    struct fl_snapshot *snapshot; /* INSTALL: a reference */
};

struct fl_member {
    const struct fl_member_ops *ops;
    void *ctx;
    uint64_t now_ms; /* the time of the current input */
    uint64_t server, node_id;
    char *version;
    uint64_t snapshot_every, log_bytes;

    struct fl_disk *disk;
    struct fl_store *store;
    struct fl_store_recovered recovered; /* until the member starts */
    struct fl_engine *engine;
    struct fl_node *node;
    struct event *events; /* a queue: [events_at, n_events) */
    size_t events_at, n_events, events_capacity;
    struct fl_buf scratch;

    uint64_t status_due_ms;
    struct fl_meter *meter;
    struct fl_log_limit lost_locks;
    bool is_ours; /* the current entry is of the term that we lead */
    struct fl_timing commit_time;
    uint64_t proposed_index, proposed_us; /* our newest entry that is not applied yet; 0: none */

    /* Members. */
    uint64_t members_index; /* the latest change that gateways know */
    struct dialled_peer {
        uint64_t id;
        uint64_t change; /* the index of the member change in which the peer learned about us, while
                            we do not know the peer; 0: it is in our configuration */
        uint64_t replaced_ms; /* when this directory replaced a lost one; 0: unknown */
        bool is_lost_again;
    } peers[2 * FL_MEMBERS_MAX];
    unsigned n_peers;
    bool was_member, was_refused;
    uint64_t instance;             /* our cluster's ID; 0: none yet */
    struct fl_formation formation; /* until the node has a cluster */
    /* Leader only: the node to add, or the replacement of a member that lost its directory. */
    struct {
        uint64_t node;       /* 0: none */
        uint64_t server;     /* the server ID of its empty directory; 0: it has not answered yet */
        uint64_t until_ms;   /* give up then */
        uint64_t silence_ms; /* the lost directory must have been silent for this time */
        char address[FL_HANDSHAKE_ADDRESS_MAX + 1];
    } newcomer;
    unsigned election_timeout_ms, auto_replace_ms;
    uint64_t votes_from_ms;  /* do not vote before */
    bool has_caught_up;      /* see struct fl_figures */
    uint64_t catch_up_index; /* has caught up when this is applied; 0: unknown */

    /* Snapshots. At most one is being taken, one sent to each peer, one received, and one
     * installed. */
    struct fl_snapshot *newest; /* a reference; NULL: none */
    uint64_t applied_bytes;     /* of all entries that were applied since the start */
    uint64_t snapshot_bytes;    /* the value of applied_bytes at the newest snapshot */
    uint64_t snapshot_retry_ms; /* after a failure: do not try before */
    struct fl_snapshot *taking; /* a reference, without content; NULL: none */
    uint64_t taking_since_ms, taking_bytes;
    char taken_path[FL_STORE_PATH_MAX]; /* the finished file; empty: not finished */
    uint64_t sending_to[FL_MEMBERS_MAX];
    unsigned n_sending;
    struct fl_raft_message *receiving; /* the header; owned; NULL: none */
    bool has_arrived;                  /* received completely, but the sender does not know yet */
    struct fl_snapshot *installing;    /* a reference, without content; NULL: none */
    uint64_t installing_since_ms;
    char installing_path[FL_STORE_PATH_MAX];
    struct fl_backups backups;

    /* Disks. */
    unsigned n_writing;        /* appends that are not durable yet */
    uint64_t writing_since_ms; /* since the first of them was queued, or the last one completed */
    struct fl_gossip gossip;
    uint64_t gossip_due_ms, keep_due_ms, next_transfer_ms, leading_since_ms;
    bool is_refusing, states_differ;
    bool is_wrong;  /* the state is wrong: the node retires when it no longer leads */
    uint16_t level; /* the format level of all members, as last passed to the node */

    bool is_stopping, has_stopped;
    uint64_t stop_deadline_ms;
};

static bool leads(const struct fl_member *m)
{
    return fl_engine_role(m->engine) == FL_ROLE_LEADER;
}

/* --- Events of the engine: queued, because ops must not call back --- */

static struct event *queue_event(struct fl_member *m)
{
    struct event *event;

    if (m->n_events == m->events_capacity) {
        m->events_capacity =
            fl_grow_capacity(m->events_capacity, m->n_events + 1, sizeof *m->events);
        m->events = fl_xrealloc(m->events, m->events_capacity * sizeof *m->events);
    }
    event = &m->events[m->n_events++];
    memset(event, 0, sizeof *event);
    return event;
}

static void op_set_vote(void *ctx, uint64_t term, uint64_t voted_for)
{
    struct fl_member *m = ctx;

    fl_store_set_vote(m->store, term, voted_for);
}

static void op_append(void *ctx, struct fl_append *append)
{
    struct fl_member *m = ctx;

    if (m->n_writing++ == 0)
        m->writing_since_ms = m->now_ms;
    fl_store_append(m->store, append);
}

static void op_install(void *ctx, struct fl_snapshot *snapshot)
{
    struct event *event = queue_event(ctx);

    event->type = EVENT_INSTALL;
    event->snapshot = snapshot;
}

static void op_compact(void *ctx, uint64_t first)
{
    struct fl_member *m = ctx;

    fl_store_compact(m->store, first);
}

static void op_send(void *ctx, const struct fl_raft_message *message)
{
    struct fl_member *m = ctx;

    fl_buf_clear(&m->scratch);
    fl_raft_message_encode(&m->scratch, message);
    m->ops->send(m->ctx, message->to, m->scratch.data, m->scratch.len);
}

static bool is_sending_to(const struct fl_member *m, uint64_t to)
{
    for (unsigned i = 0; i < m->n_sending; i++)
        if (m->sending_to[i] == to)
            return true;
    return false;
}

static void op_send_snapshot(void *ctx, uint64_t to, const struct fl_raft_message *message)
{
    struct fl_member *m = ctx;
    const struct fl_store_snapshot *content = message->snapshot->content;
    struct fl_snapshot_reader *reader;
    struct fl_store_fault fault;

    if (m->is_stopping || is_sending_to(m, to) || m->n_sending == FL_MEMBERS_MAX)
        return;
    if (fl_snapshot_reader_new_unchecked(m->store, content->path, &reader, &fault) < 0) {
        fl_error("member", "cannot send a snapshot to node %llu: %s", (ull)fl_server_node(to),
                 fault.text);
        return;
    }
    fl_buf_clear(&m->scratch);
    fl_raft_message_encode(&m->scratch, message);
    if (!m->ops->send_snapshot(m->ctx, to, m->scratch.data, m->scratch.len, reader))
        return;
    m->sending_to[m->n_sending++] = to;
    fl_info("member", "sending node %llu the snapshot up to entry %llu, because its log is too old",
            (ull)fl_server_node(to), (ull)message->snapshot->index);
}

static void op_apply(void *ctx, uint64_t index, struct fl_entry *entry)
{
    struct event *event = queue_event(ctx);

    event->type = EVENT_APPLY;
    event->index = index;
    event->entry = fl_entry_ref(entry);
}

static void op_role(void *ctx, enum fl_engine_role role, uint64_t term, uint64_t leader_id)
{
    struct event *event = queue_event(ctx);

    event->type = EVENT_ROLE;
    event->is_leader = role == FL_ROLE_LEADER;
    event->term = term;
    event->leader_id = leader_id;
}

static void op_confirmed(void *ctx, uint64_t round, uint64_t read_index)
{
    struct event *event = queue_event(ctx);

    event->type = EVENT_CONFIRMED;
    event->round = round;
    event->index = read_index;
}

static const struct fl_engine_ops engine_ops = {
    .set_vote = op_set_vote,
    .append = op_append,
    .install = op_install,
    .compact = op_compact,
    .send = op_send,
    .send_snapshot = op_send_snapshot,
    .apply = op_apply,
    .role = op_role,
    .confirmed = op_confirmed,
};

/* --- Requests of the node --- */

static uint64_t node_propose(void *ctx, const void *data, size_t len)
{
    struct fl_member *m = ctx;
    struct fl_entry *entry = fl_entry_new(FL_ENTRY_COMMAND, 0, data, (uint32_t)len);
    int64_t index = fl_engine_submit(m->engine, m->now_ms, entry);

    fl_entry_unref(entry);
    if (index <= 0)
        return 0;
    m->proposed_index = (uint64_t)index;
    m->proposed_us = m->ops->clock_us(m->ctx);
    return (uint64_t)index;
}

static void node_confirm(void *ctx, uint64_t round)
{
    struct fl_member *m = ctx;

    fl_engine_confirm(m->engine, m->now_ms, round);
}

static void node_send(void *ctx, uint64_t link, const void *data, size_t len)
{
    struct fl_member *m = ctx;

    m->ops->send_to_link(m->ctx, link, data, len);
}

/* The server ID of a member; 0: the node is not a member. */
static uint64_t server_of(const struct fl_member *m, uint64_t node_id)
{
    struct fl_member_info members[FL_MEMBERS_MAX];
    unsigned n = fl_engine_members(m->engine, members, FL_MEMBERS_MAX);

    for (unsigned i = 0; i < n && i < FL_MEMBERS_MAX; i++)
        if (fl_server_node(members[i].id) == node_id)
            return members[i].id;
    return 0;
}

static int node_transfer(void *ctx, uint64_t node_id)
{
    struct fl_member *m = ctx;
    uint64_t server = server_of(m, node_id);

    if (node_id != 0 && server == 0)
        return FL_E_NOT_FOUND;
    return fl_engine_transfer(m->engine, m->now_ms, server);
}

/* To remove itself, a leader first transfers leadership; the gateway then repeats the request. */
static int remove_self(struct fl_member *m)
{
    int r = fl_engine_transfer(m->engine, m->now_ms, 0);

    return r == FL_OK || r == FL_E_BUSY ? FL_E_NOT_LEADER : r;
}

static void forget_newcomer(struct fl_member *m)
{
    uint64_t id = m->newcomer.server != 0 ? m->newcomer.server : m->newcomer.node;

    if (id != 0 && server_of(m, m->newcomer.node) == 0)
        m->ops->set_peer(m->ctx, id, NULL);
    m->newcomer.node = m->newcomer.server = 0;
}

static void expect_newcomer(struct fl_member *m, uint64_t node_id, struct fl_str address,
                            uint64_t silence_ms)
{
    if (m->newcomer.node != node_id || !fl_str_equal(fl_str_from(m->newcomer.address), address)) {
        forget_newcomer(m);
        m->newcomer.node = node_id;
        snprintf(m->newcomer.address, sizeof m->newcomer.address, "%.*s", FL_STR_ARGS(address));
    }
    m->newcomer.until_ms = m->now_ms + NEWCOMER_MS;
    m->newcomer.silence_ms = silence_ms;
}

/* Whether a member's directory sent a message in the last `ms`, or we have led for less than
 * that. */
static bool was_heard(const struct fl_member *m, uint64_t server, uint64_t ms)
{
    uint64_t heard_ms = fl_engine_heard_ms(m->engine, server);

    return m->now_ms < (heard_ms != 0 ? heard_ms : m->leading_since_ms) + ms;
}

/* First dials the new node: it is added only if it answers there with an empty directory. */
static int look_for_newcomer(struct fl_member *m, uint64_t node_id, struct fl_str address)
{
    struct fl_member_info members[FL_MEMBERS_MAX];
    unsigned n = fl_engine_members(m->engine, members, FL_MEMBERS_MAX);
    uint64_t silence_ms = 2 * (uint64_t)m->election_timeout_ms;
    bool is_member = false;

    if (!leads(m))
        return FL_E_NOT_LEADER;
    if (n >= FL_MEMBERS_MAX || node_id > FL_NODE_ID_MAX || address.len > FL_HANDSHAKE_ADDRESS_MAX)
        return FL_E_INVALID;
    for (unsigned i = 0; i < n; i++) {
        bool is_same = fl_server_node(members[i].id) == node_id;

        if (fl_str_equal(fl_str_from(members[i].address), address) != is_same)
            return is_same ? FL_E_EXISTS : FL_E_INVALID;
        if (is_same && (members[i].id == m->server || m->ops->is_reachable(m->ctx, members[i].id)))
            return FL_E_EXISTS;
        is_member = is_member || is_same;
    }
    expect_newcomer(m, node_id, address, silence_ms);
    if (!is_member)
        m->ops->set_peer(m->ctx, node_id, m->newcomer.address);
    return FL_OK;
}

static int node_change_members(void *ctx, enum fl_request_type type, uint64_t node_id,
                               struct fl_str address)
{
    struct fl_member *m = ctx;

    switch (type) {
    case FL_REQ_ADD_NODE:
        return look_for_newcomer(m, node_id, address);
    case FL_REQ_PROMOTE_NODE:
        return fl_engine_promote(m->engine, m->now_ms, server_of(m, node_id));
    case FL_REQ_REMOVE_NODE:
        return node_id == m->node_id
                   ? remove_self(m)
                   : fl_engine_remove(m->engine, m->now_ms, server_of(m, node_id));
    default:
        return FL_E_UNSUPPORTED;
    }
}

static void tell_more_lost_locks(struct fl_member *m)
{
    unsigned more = fl_log_limit_tick(&m->lost_locks, m->now_ms);

    if (more != 0)
        fl_warn(
            "member",
            "%u more locks, not listed here, were lost in the same second: their sessions expired",
            more);
}

static void tell_lost_lock(struct fl_member *m, const struct fl_effect *effect)
{
    bool is_proven = effect->owner.len != 0;

    tell_more_lost_locks(m);
    if (fl_log_limit_take(&m->lost_locks))
        fl_warn("member",
                "lock %.*s (token %llu) was lost after %llu s: the session of client %.*s%s%.*s%s "
                "expired. Check whether the client runs and reaches the cluster",
                FL_STR_ARGS(effect->name), (ull)effect->token, (ull)(effect->for_ms / 1000),
                FL_STR_ARGS(effect->client), is_proven ? " (" : "", FL_STR_ARGS(effect->owner),
                is_proven ? ")" : "");
}

static void node_observe(void *ctx, const struct fl_effect *effect)
{
    struct fl_member *m = ctx;

    fl_meter_effect(m->meter, effect, m->is_ours);
    if (m->is_ours && effect->type == FL_EFF_HOLD_END && effect->cause == FL_CAUSE_EXPIRED)
        tell_lost_lock(m, effect);
}

static uint64_t snapshot_index(const struct fl_member *m)
{
    return m->newest != NULL ? m->newest->index : 0;
}

static Fencelock__V1__StatusResponse__Member *
member_status(const struct fl_member *m, struct fl_arena *arena, const struct fl_member_info *info)
{
    static const char *const roles[] = {"voter", "standby", "spare"};
    FL_WIRE_NEW(arena, member, StatusResponse__Member, STATUS_RESPONSE__MEMBER);

    member->node_id = fl_server_node(info->id);
    member->address = fl_arena_text(arena, fl_str_from(info->address));
    member->role = (char *)roles[info->role];
    member->reachable = info->id == m->server || m->ops->is_reachable(m->ctx, info->id);
    member->match_index = fl_engine_match_index(m->engine, info->id);
    member->zone = fl_arena_text(arena, fl_str_from(fl_gossip_zone(&m->gossip, info->id).name));
    return member;
}

static void node_fill_status(void *ctx, struct fl_arena *arena,
                             Fencelock__V1__StatusResponse__Node *status)
{
    static const char *const roles[] = {"follower", "candidate", "leader"};
    struct fl_member *m = ctx;
    struct fl_member_info members[FL_MEMBERS_MAX];
    unsigned n = fl_engine_members(m->engine, members, FL_MEMBERS_MAX);

    status->role = (char *)roles[fl_engine_role(m->engine)];
    status->commit_index = fl_engine_commit_index(m->engine);
    status->last_index = fl_engine_last_index(m->engine);
    status->snapshot_index = snapshot_index(m);
    status->version = m->version;
    n = n < FL_MEMBERS_MAX ? n : (unsigned)FL_MEMBERS_MAX;
    status->n_members = n;
    status->members = fl_arena_alloc(arena, n * sizeof *status->members);
    for (unsigned i = 0; i < n; i++)
        status->members[i] = member_status(m, arena, &members[i]);
    if (leads(m)) {
        fl_buf_clear(&m->scratch);
        fl_gossip_check_zones(&m->gossip, members, n, &m->scratch);
        status->zone_warning =
            fl_arena_text(arena, (struct fl_str){(const char *)m->scratch.data, m->scratch.len});
    }
}

static const struct fl_node_ops node_ops = {
    .fill_status = node_fill_status,
    .observe = node_observe,
    .propose = node_propose,
    .confirm = node_confirm,
    .send = node_send,
    .transfer = node_transfer,
    .change_members = node_change_members,
};

/* --- Membership --- */

static bool is_among(const struct fl_member_info *members, unsigned n, uint64_t id)
{
    for (unsigned i = 0; i < n; i++) {
        if (members[i].id == id)
            return true;
    }
    return false;
}

static bool is_dialled(const struct fl_member *m, uint64_t id)
{
    for (unsigned i = 0; i < m->n_peers; i++) {
        if (fl_server_matches(m->peers[i].id, id))
            return true;
    }
    return false;
}

/* The peer entry for the newest directory of this node; NULL: none. */
static struct dialled_peer *peer_of_node(struct fl_member *m, uint64_t node)
{
    struct dialled_peer *newest = NULL;

    for (unsigned i = 0; i < m->n_peers; i++)
        if (fl_server_node(m->peers[i].id) == node &&
            (newest == NULL || m->peers[i].replaced_ms > newest->replaced_ms))
            newest = &m->peers[i];
    return newest;
}

static void dial(struct fl_member *m, uint64_t id, const char *address)
{
    if (!is_dialled(m, id)) {
        bool is_successor = peer_of_node(m, fl_server_node(id)) != NULL;

        if (m->n_peers == FL_ARRAY_LEN(m->peers))
            return;
        m->peers[m->n_peers++] =
            (struct dialled_peer){.id = id, .replaced_ms = is_successor ? m->now_ms : 0};
    }
    m->ops->set_peer(m->ctx, id, address);
}

/* Writes "ID=HOST:PORT,...": node IDs for gateways, server IDs for nodes. */
static void list_members(const struct fl_member *m, bool for_gateways,
                         char out[FL_HANDSHAKE_MEMBERS_MAX + 1])
{
    const size_t size = FL_HANDSHAKE_MEMBERS_MAX + 1;
    struct fl_member_info members[FL_MEMBERS_MAX];
    unsigned n = fl_engine_members(m->engine, members, FL_MEMBERS_MAX);
    size_t len = 0;

    snprintf(out, size, "%s", m->formation.list != NULL ? m->formation.list : "");
    for (unsigned i = 0; i < n && len < size; i++)
        len +=
            (size_t)snprintf(out + len, size - len, "%s%llu=%s", i == 0 ? "" : ",",
                             for_gateways ? (ull)fl_server_node(members[i].id) : (ull)members[i].id,
                             members[i].address);
}

static void tell_members(struct fl_member *m)
{
    char list[FL_HANDSHAKE_MEMBERS_MAX + 1];
    uint64_t index = fl_engine_members_index(m->engine);

    if (index == 0 || index == m->members_index)
        return;
    m->members_index = index;
    list_members(m, true, list);
    fl_node_set_members(m->node, index, fl_str_from(list));
}

/* Whether we still need a connection to this peer. */
static bool is_wanted(const struct fl_member *m, struct dialled_peer *peer,
                      const struct fl_member_info *members, unsigned n)
{
    if (is_among(members, n, peer->id)) {
        peer->change = 0;
        return true;
    }
    return peer->change > fl_engine_members_index(m->engine);
}

/* Connects to all members, and to nodes that will be added. A node that is joining does not know
 * the members yet, and keeps its configured peers. */
static void follow_membership(struct fl_member *m)
{
    struct fl_member_info members[FL_MEMBERS_MAX];
    unsigned n = fl_engine_members(m->engine, members, FL_MEMBERS_MAX), n_peers = m->n_peers;
    bool is_member;

    if (n == 0)
        return;
    FL_REQUIRE(n <= FL_MEMBERS_MAX);
    m->n_peers = 0;
    for (unsigned i = 0; i < n_peers; i++) {
        if (is_wanted(m, &m->peers[i], members, n))
            m->peers[m->n_peers++] = m->peers[i];
        else
            m->ops->set_peer(m->ctx, m->peers[i].id, NULL);
    }
    for (unsigned i = 0; i < n; i++) {
        if (fl_server_node(members[i].id) != m->node_id) /* skip our own lost directory */
            dial(m, members[i].id, members[i].address);
    }
    is_member = is_among(members, n, m->server);
    if (m->was_member && !is_member)
        fl_warn("member", "this node was removed from the cluster: stop it");
    m->was_member = is_member;
    tell_members(m);
}

/* --- Taking snapshots --- */

static void note_snapshot(struct fl_member *m, struct fl_snapshot *snapshot, uint64_t applied_bytes)
{
    if (m->newest != NULL && m->newest->index >= snapshot->index)
        return; /* a newer snapshot was installed meanwhile */
    m->snapshot_bytes = applied_bytes;
    fl_snapshot_unref(m->newest);
    m->newest = fl_snapshot_ref(snapshot);
}

/* Nodes take snapshots at different times: while one copies and writes its state, a majority is not
 * slowed down. */
static uint64_t staggered(const struct fl_member *m, uint64_t every)
{
    return every + every / STAGGER_STEPS * (m->node_id % STAGGER_STEPS);
}

/* The log since the last snapshot stays in memory, and a restart applies it again. So it may grow
 * to half the size of the snapshot, or to the configured size; less if memory is short. */
static bool snapshot_is_due(const struct fl_member *m)
{
    uint64_t half = m->newest != NULL ? m->newest->size / 2 : 0;
    uint64_t bytes = half > m->log_bytes ? half : m->log_bytes;

    if (m->gossip.ours.lacks_memory)
        bytes /= 8;

    return fl_engine_applied_index(m->engine) >=
               snapshot_index(m) + staggered(m, m->snapshot_every) ||
           m->applied_bytes - m->snapshot_bytes >= staggered(m, bytes) ||
           fl_backups_want_snapshot(&m->backups, snapshot_index(m));
}

static void end_taking(struct fl_member *m)
{
    fl_snapshot_unref(m->taking);
    m->taking = NULL;
}

static void maybe_take_snapshot(struct fl_member *m)
{
    int r;

    if (m->taking != NULL || m->is_stopping || m->now_ms < m->snapshot_retry_ms ||
        !snapshot_is_due(m) || !fl_engine_snapshot_begin(m->engine, &m->taking))
        return;
    m->taking_since_ms = m->now_ms;
    m->taking_bytes = m->applied_bytes;
    r = m->ops->write_snapshot(m->ctx, m->taking);
    if (r < 0) {
        fl_warn("member", "cannot start a snapshot (%s); trying again", fl_error_text(r));
        m->snapshot_retry_ms = m->now_ms + SNAPSHOT_RETRY_MS;
        fl_engine_snapshot_abort(m->engine);
        end_taking(m);
    }
}

static void commit_taken(struct fl_member *m)
{
    int r = fl_snapshot_file_commit(m->store, m->taken_path, m->taking);

    m->taken_path[0] = '\0';
    if (r < 0) {
        fl_error("member", "cannot save the snapshot up to entry %llu: %s; trying again",
                 (ull)m->taking->index, fl_error_text(r));
        fl_engine_snapshot_abort(m->engine);
        return;
    }
    note_snapshot(m, m->taking, m->taking_bytes);
    fl_info("member", "took a snapshot up to entry %llu in %llu ms", (ull)m->taking->index,
            (ull)(m->now_ms - m->taking_since_ms));
    fl_engine_snapshot_finish(m->engine, m->now_ms, m->taking);
}

/* On a leader with a slow disk, the snapshot may be ahead of the durable log for a while. */
static void maybe_commit_taken(struct fl_member *m)
{
    if (m->taken_path[0] == '\0' || fl_engine_stored_index(m->engine) < m->taking->index)
        return;
    commit_taken(m);
    end_taking(m);
}

void fl_member_snapshot_written(struct fl_member *m, uint64_t now_ms, const char *path)
{
    m->now_ms = now_ms;
    if (path != NULL) {
        snprintf(m->taken_path, sizeof m->taken_path, "%s", path);
        return;
    }
    fl_warn("member", "cannot write a snapshot (disk full?); keeping the log and trying again");
    m->snapshot_retry_ms = now_ms + SNAPSHOT_RETRY_MS;
    fl_engine_snapshot_abort(m->engine);
    end_taking(m);
}

void fl_member_snapshot_sent(struct fl_member *m, uint64_t to, bool is_ok, const char *why)
{
    if (is_ok)
        fl_info("member", "sent a snapshot to node %llu", (ull)fl_server_node(to));
    else
        fl_warn(
            "member",
            "sending a snapshot to node %llu failed: %s; trying again if the node still needs it",
            (ull)fl_server_node(to), why);
    for (unsigned i = 0; i < m->n_sending; i++) {
        if (m->sending_to[i] == to)
            m->sending_to[i] = m->sending_to[--m->n_sending];
    }
}

/* --- Snapshots from another member --- */

bool fl_member_takes_snapshots(const struct fl_member *m)
{
    return m->installing == NULL;
}

static void end_receiving(struct fl_member *m)
{
    fl_raft_message_free(m->receiving);
    m->receiving = NULL;
}

struct fl_snapshot_writer *fl_member_snapshot_begins(struct fl_member *m, uint64_t from,
                                                     const void *header, size_t len)
{
    struct fl_snapshot_writer *writer;
    struct fl_raft_message *message;

    if (m->receiving != NULL || fl_raft_message_decode(header, len, &message) < 0)
        return NULL;
    if (message->type != FL_RAFT_INSTALL_SNAPSHOT ||
        fl_snapshot_writer_new(m->store, message->snapshot, &writer) < 0) {
        fl_raft_message_free(message);
        return NULL;
    }
    m->receiving = message;
    fl_info("member", "receiving a snapshot from node %llu, up to log entry %llu",
            (ull)fl_server_node(from), (ull)message->snapshot->index);
    return writer;
}

/* Content of a snapshot that is not installed yet. */
struct received {
    struct fl_disk *disk;
    char path[FL_STORE_PATH_MAX];
};

/* Called when the snapshot is not needed. */
static void free_received(void *content)
{
    struct received *received = content;

    (void)received->disk->unlink(received->disk, received->path);
    free(received);
}

void fl_member_snapshot_arrived(struct fl_member *m, uint64_t now_ms, uint64_t from,
                                const char *path)
{
    struct received *received = fl_xcalloc(1, sizeof *received);
    struct fl_snapshot *snapshot = m->receiving->snapshot;

    m->now_ms = now_ms;
    received->disk = m->disk;
    snprintf(received->path, sizeof received->path, "%s", path);
    snapshot->content = received;
    snapshot->free_content = free_received;
    fl_engine_receive(m->engine, now_ms, from, m->receiving);
    end_receiving(m);
    m->has_arrived = true;
}

void fl_member_snapshot_failed(struct fl_member *m, uint64_t from, const char *why)
{
    fl_warn("member", "receiving a snapshot from node %llu failed, and will be repeated: %s",
            (ull)fl_server_node(from), why);
    end_receiving(m);
}

/* Installs a snapshot for the engine. It must be loaded successfully first. */
static void install(struct fl_member *m, struct fl_snapshot *snapshot)
{
    struct received *received = snapshot->content;

    m->installing = fl_snapshot_ref(snapshot);
    m->installing_since_ms = m->now_ms;
    memcpy(m->installing_path, received->path, sizeof m->installing_path);
    free(received);
    snapshot->content = NULL;
    m->ops->load_snapshot(m->ctx, m->installing_path, snapshot->index);
}

/* The node cannot continue without the snapshot. */
__attribute__((noreturn)) static void refuse_snapshot(struct fl_member *m, const char *why)
{
    char text[WHY_BYTES + 100];

    snprintf(text, sizeof text, "cannot install the leader's snapshot: %s; stopping this node",
             why);
    m->ops->fail(m->ctx, text);
}

void fl_member_snapshot_loaded(struct fl_member *m, uint64_t now_ms, struct fl_machine *machine,
                               const char *why)
{
    struct fl_snapshot *snapshot = m->installing;
    char text[WHY_BYTES];
    int r;

    m->now_ms = now_ms;
    if (machine == NULL)
        refuse_snapshot(m, why);
    r = fl_snapshot_file_commit(m->store, m->installing_path, snapshot);
    if (r < 0) {
        snprintf(text, sizeof text, "cannot save %.400s: %s", m->installing_path, fl_error_text(r));
        refuse_snapshot(m, text);
    }
    fl_store_reset(m->store, snapshot->index + 1);
    note_snapshot(m, snapshot, m->applied_bytes);
    fl_node_take_machine(m->node, now_ms, machine);
    fl_info("member", "installed the snapshot up to entry %llu in %llu ms", (ull)snapshot->index,
            (ull)(now_ms - m->installing_since_ms));
    m->installing = NULL;
    fl_engine_installed(m->engine, now_ms);
    fl_snapshot_unref(snapshot);
}

/* The leader does not send the snapshot again while it is being installed. */
static void confirm_arrived(struct fl_member *m)
{
    if (!m->has_arrived || m->installing != NULL)
        return;
    m->has_arrived = false;
    m->ops->confirm_snapshot(m->ctx);
}

/* --- Links to gateways --- */

void fl_member_link_up(struct fl_member *m, uint64_t now_ms, uint64_t link)
{
    m->now_ms = now_ms;
    fl_node_link_up(m->node, now_ms, link);
}

int fl_member_link_receive(struct fl_member *m, uint64_t now_ms, uint64_t link, const uint8_t *data,
                           size_t len)
{
    m->now_ms = now_ms;
    if (len == 0 || data[0] != FL_LINK_REQUEST)
        return FL_E_MALFORMED;
    if (fl_backups_request(&m->backups, now_ms, link, data + 1, len - 1))
        return FL_OK;
    return fl_node_request(m->node, now_ms, link, data + 1, len - 1);
}

void fl_member_link_down(struct fl_member *m, uint64_t now_ms, uint64_t link)
{
    m->now_ms = now_ms;
    fl_backups_link_down(&m->backups, link);
    fl_node_link_down(m->node, now_ms, link);
}

/* --- Peers --- */

uint64_t fl_member_instance(const struct fl_member *m)
{
    return m->instance;
}

bool fl_member_knows_members(const struct fl_member *m)
{
    return fl_engine_members(m->engine, NULL, 0) != 0;
}

static bool has_member(const struct fl_member *m, uint64_t server)
{
    struct fl_member_info members[FL_MEMBERS_MAX];

    return is_among(members, fl_engine_members(m->engine, members, FL_MEMBERS_MAX), server);
}

void fl_member_introduce(const struct fl_member *m, struct fl_handshake *ours)
{
    ours->instance = m->instance;
    ours->change = has_member(m, m->server) ? fl_engine_last_change(m->engine) : 0;
    ours->term = fl_engine_term(m->engine);
    ours->last = fl_engine_last_index(m->engine);
    ours->starts = *fl_store_starts(m->store);
    ours->is_member = has_member(m, ours->to);
    ours->forms = m->formation.forms;
    ours->level = fl_format_level;
    list_members(m, false, ours->members);
}

static void know_cluster(struct fl_member *m, uint64_t instance)
{
    m->instance = instance;
    fl_node_set_instance(m->node, instance);
}

static void join_cluster(struct fl_member *m, uint64_t instance)
{
    know_cluster(m, instance);
    fl_store_set_instance(m->store, instance);
    fl_formation_deinit(&m->formation);
    fl_info("member", "this node belongs to cluster %016llx", (ull)instance);
}

/* Succeeds when all listed nodes were met. */
static void maybe_form_cluster(struct fl_member *m)
{
    struct fl_member_info members[FL_MEMBERS_MAX];
    uint64_t instance = fl_formation_result(&m->formation, members);

    if (instance == 0)
        return;
    fl_engine_form(m->engine, m->now_ms, members, m->formation.n);
    join_cluster(m, instance);
    m->status_due_ms = m->now_ms;
}

static void dial_listed(struct fl_member *m)
{
    for (unsigned i = 0; i < m->formation.n; i++)
        if (fl_server_node(m->formation.nodes[i].server) != m->node_id)
            dial(m, m->formation.nodes[i].server, m->formation.nodes[i].address);
}

static void meet_in_formation(struct fl_member *m, const struct fl_handshake *theirs)
{
    if (fl_formation_meet(&m->formation, theirs))
        dial_listed(m);
    maybe_form_cluster(m);
}

void fl_member_form(struct fl_member *m, uint64_t now_ms, const struct fl_handshake *theirs)
{
    m->now_ms = now_ms;
    if (m->instance == 0)
        meet_in_formation(m, theirs);
}

/* A server ID is never reused. So a server was removed if it was a member at one change, and is not
 * a member after a later, committed change. */
static bool was_removed(const struct fl_member *m, const struct fl_handshake *theirs)
{
    return theirs->change != 0 && theirs->instance == m->instance &&
           theirs->change < fl_engine_members_index(m->engine) && !has_member(m, theirs->from);
}

/* Whether a directory lacks data that it acknowledged. Only the greeting on a connection that
 * the node itself opened is reliable, because no older message can arrive after it. */
static bool was_rolled_back(const struct fl_member *m, const struct fl_handshake *theirs)
{
    struct fl_disk_state held = fl_gossip_disk_state(&m->gossip, theirs->from);
    uint64_t match = fl_engine_match_index(m->engine, theirs->from); /* known to the leader */

    return theirs->instance == m->instance &&
           (theirs->term < held.term || theirs->last < held.committed ||
            !fl_starts_have(&theirs->starts, held.starts, held.start) ||
            (theirs->last < match && theirs->last < fl_engine_commit_index(m->engine)));
}

/* Whether the node's --peer options contain another of our members. Otherwise it may belong to
 * another cluster, and have the old address of a removed member. */
static bool knows_us(const struct fl_member *m, const struct fl_handshake *theirs)
{
    struct fl_member_info members[FL_MEMBERS_MAX];
    unsigned n = fl_engine_members(m->engine, members, FL_MEMBERS_MAX);
    char list[FL_HANDSHAKE_MEMBERS_MAX + 3], entry[FL_HANDSHAKE_ADDRESS_MAX + 30];

    snprintf(list, sizeof list, ",%s,", theirs->members);
    for (unsigned i = 0; i < n; i++) {
        snprintf(entry, sizeof entry, ",%llu=%s,", (ull)fl_server_node(members[i].id),
                 members[i].address);
        if (fl_server_node(members[i].id) != fl_server_node(theirs->from) &&
            strstr(list, entry) != NULL)
            return true;
    }
    return false;
}

static bool was_just_replaced(struct fl_member *m, uint64_t node)
{
    struct dialled_peer *peer = peer_of_node(m, node);

    if (peer == NULL || peer->replaced_ms == 0 ||
        m->now_ms >= peer->replaced_ms + AUTO_REPLACE_EVERY_MS)
        return false;
    if (!peer->is_lost_again)
        fl_warn("member",
                "node %llu came back with an empty data directory twice within an hour: check its "
                "disk, then run "
                "`fencelock node replace %llu`",
                (ull)node, (ull)node);
    peer->is_lost_again = true;
    return true;
}

/* A node with an empty directory answers at an address that we dial. */
static void meet_newcomer(struct fl_member *m, const struct fl_handshake *theirs,
                          const char *dialled)
{
    uint64_t node = fl_server_node(theirs->from);

    if (m->auto_replace_ms != 0 && (m->newcomer.node == 0 || m->newcomer.node == node) &&
        server_of(m, node) != 0 && knows_us(m, theirs) && !was_just_replaced(m, node))
        expect_newcomer(m, node, fl_str_from(dialled), m->auto_replace_ms);
    if (m->newcomer.node != node || strcmp(dialled, m->newcomer.address) != 0)
        return;
    m->newcomer.server = theirs->from;
    m->status_due_ms = m->now_ms;
}

/* Learns the address of a leader or candidate that our configuration does not contain yet: this
 * node may be joining, or was down when that leader was added. Any member can report it. */
static void learn_members(struct fl_member *m, const struct fl_handshake *theirs)
{
    char address[FL_HANDSHAKE_ADDRESS_MAX + 1];
    const char *at = theirs->members;
    uint64_t server;

    if (!theirs->is_member || theirs->change <= fl_engine_members_index(m->engine))
        return;
    while (m->n_peers < FL_ARRAY_LEN(m->peers) && fl_handshake_next_member(&at, &server, address)) {
        if (fl_server_node(server) == 0 || fl_server_node(server) == m->node_id ||
            is_dialled(m, server))
            continue;
        dial(m, server, address);
        m->peers[m->n_peers - 1].change = theirs->change;
    }
}

static void note_start(struct fl_member *m, const struct fl_handshake *theirs)
{
    const struct fl_disk_state state = {
        .server = theirs->from,
        .starts = theirs->starts.n,
        .start = fl_starts_last(&theirs->starts),
        .term = theirs->term,
    };

    fl_gossip_note_disk_state(&m->gossip, &state);
    m->status_due_ms = m->now_ms; /* so that save_disk_states() runs at once */
}

/* Stores nothing about nodes of other clusters. */
uint8_t fl_member_meet(struct fl_member *m, uint64_t now_ms, const struct fl_handshake *theirs,
                       const char *dialled)
{
    m->now_ms = now_ms;
    if (m->instance != 0 && theirs->instance != 0 && theirs->instance != m->instance)
        return FL_PEER_WRONG_CLUSTER;
    if (was_removed(m, theirs))
        return FL_PEER_REMOVED;
    if (dialled == NULL && was_rolled_back(m, theirs))
        return FL_PEER_ROLLED_BACK;
    for (unsigned i = 0; i < m->n_peers && dialled != NULL; i++)
        if (m->peers[i].id <= FL_NODE_ID_MAX && fl_server_matches(m->peers[i].id, theirs->from))
            m->peers[i].id = theirs->from;
    if (m->instance == 0 && theirs->is_member && theirs->to == m->server)
        join_cluster(m, theirs->instance);
    else if (m->instance == 0)
        meet_in_formation(m, theirs);
    if (dialled != NULL && theirs->instance == 0 && leads(m))
        meet_newcomer(m, theirs, dialled);
    if (theirs->role == FL_SPEAKS_RAFT)
        learn_members(m, theirs);
    fl_gossip_note_level(&m->gossip, now_ms, theirs->from, theirs->level);
    if (dialled == NULL)
        note_start(m, theirs);
    return FL_PEER_WELCOME;
}

/* Marks the directory, so that it never votes again, even if the nodes that detected the problem
 * are gone by then. */
__attribute__((noreturn)) static void retire(struct fl_member *m, const char *why)
{
    char text[WHY_BYTES];

    fl_store_set_instance(m->store, FL_INSTANCE_RETIRED);
    snprintf(text, sizeof text, "%.250s. " RETIRED_REMEDY, why);
    m->ops->fail(m->ctx, text);
}

void fl_member_refused(struct fl_member *m, uint64_t by, uint8_t verdict)
{
    char why[WHY_BYTES];

    if (verdict == FL_PEER_ROLLED_BACK) {
        snprintf(why, sizeof why,
                 "node %llu has seen newer data of this node, so the directory was restored from "
                 "an older copy",
                 (ull)fl_server_node(by));
        retire(m, why);
    }
    if (!m->was_refused)
        fl_error(
            "member", "node %llu refuses this node: %s", (ull)fl_server_node(by),
            verdict == FL_PEER_REMOVED
                ? "this node was removed from the cluster. Stop it; to add it again, start it with "
                  "an empty directory"
                : fl_peer_verdict_text(verdict));
    m->was_refused = true;
}

void fl_member_peer_lost(struct fl_member *m, uint64_t now_ms, uint64_t peer)
{
    m->now_ms = now_ms;
    /* A candidate votes for itself. */
    if (now_ms >= m->votes_from_ms)
        fl_engine_peer_lost(m->engine, now_ms, peer);
}

int fl_member_receive(struct fl_member *m, uint64_t now_ms, uint64_t from, const uint8_t *data,
                      size_t len)
{
    struct fl_raft_message *message;
    int r;

    m->now_ms = now_ms;
    /* The peer was added since its greeting: it must greet again, so that we learn our cluster's
     * ID. */
    if (m->instance == 0)
        return FL_E_WRONG_PEER;
    if (fl_gossip_is(data, len))
        return fl_gossip_receive(&m->gossip, now_ms, from, data, len);
    r = fl_raft_message_decode(data, len, &message);
    if (r < 0)
        return r;
    /* Our directory may be an old copy: first give the others time to say so. */
    if (message->type != FL_RAFT_VOTE || now_ms >= m->votes_from_ms)
        fl_engine_receive(m->engine, now_ms, from, message);
    fl_raft_message_free(message);
    return FL_OK;
}

/* --- Disks and memory. A leader grants locks only while a majority of voters has memory for the
 * state, and disk space beyond the reserve for releases. If its own disk is full or hangs, it
 * transfers leadership to a voter with a working disk; until then its grants are stored on the
 * others' disks. --- */

/* Whether the disk has had pending writes for `ms`, and completed none. */
static bool disk_is_stalled(const struct fl_member *m, uint64_t ms)
{
    return m->n_writing > 0 && m->now_ms >= m->writing_since_ms + ms;
}

static bool disk_hangs(const struct fl_member *m)
{
    return disk_is_stalled(m, HANGS_MS);
}

static void gossip(struct fl_member *m, const struct fl_member_info *members, unsigned n)
{
    m->gossip.ours.disk.term = fl_engine_term(m->engine);
    m->gossip.ours.disk.committed = fl_engine_durable_commit_index(m->engine);
    fl_buf_clear(&m->scratch);
    fl_gossip_encode(&m->gossip, members, n, &m->scratch);
    for (unsigned i = 0; i < n; i++) {
        if (members[i].id != m->server)
            m->ops->send(m->ctx, members[i].id, m->scratch.data, m->scratch.len);
    }
}

/* Stores what the members' disks contain. So a directory that was restored from an older copy is
 * detected even if all nodes have restarted since. */
static void save_disk_states(struct fl_member *m, const struct fl_member_info *members, unsigned n)
{
    const struct fl_disk_state *kept = fl_store_disk_states(m->store);
    struct fl_disk_state now[FL_DISK_STATES_MAX] = {0};
    bool is_due = m->now_ms >= m->keep_due_ms;

    for (unsigned i = 0; i < n; i++) {
        if (members[i].id != m->server)
            now[i] = fl_gossip_disk_state(&m->gossip, members[i].id);
        is_due = is_due || now[i].start != kept[i].start || now[i].term != kept[i].term;
    }
    /* The event loop waits for this write. With a disk that hangs, the node could no longer
     * transfer leadership. */
    if (!is_due || disk_is_stalled(m, STATUS_EVERY_MS) || memcmp(now, kept, sizeof now) == 0)
        return;
    m->keep_due_ms = m->now_ms + KEEP_EVERY_MS;
    fl_store_set_disk_states(m->store, now);
}

static void transfer_from_bad_disk(struct fl_member *m, uint64_t to, const char *why)
{
    if (to == 0 || m->now_ms < m->next_transfer_ms)
        return;
    m->next_transfer_ms = m->now_ms + HAND_OVER_EVERY_MS;
    if (fl_engine_transfer(m->engine, m->now_ms, to) == FL_OK)
        fl_warn("member", "the disk %s: transferring leadership to node %llu", why,
                (ull)fl_server_node(to));
}

static void apply_gossip(struct fl_member *m, const struct fl_member_info *members, unsigned n)
{
    struct fl_gossip_view view =
        fl_gossip_look(&m->gossip, m->now_ms, m->leading_since_ms, members, n);
    bool is_full = m->gossip.ours.is_full;

    if (view.is_short_of_space != m->is_refusing)
        fl_warn("member", "%s",
                view.is_short_of_space
                    ? "too few reachable voters have free disk space and memory: refusing new "
                      "locks; releases still work"
                    : "a majority of voters has disk space and memory again: granting locks");
    m->is_refusing = view.is_short_of_space;
    fl_node_set_refusal(m->node,
                        is_full || (m->is_refusing && !view.lacks_memory) ? FL_REPLY_DISK_FULL
                        : m->gossip.ours.lacks_memory || m->is_refusing   ? FL_REPLY_MEMORY_FULL
                        : m->states_differ                                ? FL_REPLY_STATES_DIFFER
                                                                          : FL_REPLY_ANSWER);
    if (view.level != m->level)
        fl_info("member", "all members support format level %u: using it from now on", view.level);
    m->level = view.level;
    fl_node_set_level(m->node, m->level);
    if (!m->is_refusing && (is_full || disk_hangs(m)))
        transfer_from_bad_disk(m, view.successor, is_full ? "is full" : "hangs");
}

/* --- Comparing states: the same log must give the same state on each member. A state that differs
 * from that of the majority comes from faulty memory or a bug. --- */

static void note_state(struct fl_member *m, uint64_t before_ms)
{
    const struct fl_machine *machine = fl_node_machine(m->node);

    if (fl_machine_now_ms(machine) / COMPARE_EVERY_MS != before_ms / COMPARE_EVERY_MS)
        fl_gossip_note_state(&m->gossip.ours, fl_machine_index(machine),
                             fl_machine_digest(machine));
}

static void compare_states(struct fl_member *m, const struct fl_member_info *members, unsigned n)
{
    enum fl_gossip_verdict verdict = fl_gossip_compare(&m->gossip, members, n);
    bool differ = verdict == FL_STATES_DIFFER;

    if (verdict == FL_STATE_WRONG && !m->is_stopping) {
        m->is_wrong = true;
        fl_member_stop(m, m->now_ms);
    }
    if (differ != m->states_differ)
        fl_error("member", "%s",
                 differ ? "the voters have different lock states, and no majority agrees: refusing "
                          "new locks; releases still work. Start the nodes that are down; if "
                          "none is, replace a voter (fencelock node replace)"
                        : "a majority of voters has the same lock state again: granting locks");
    m->states_differ = differ;
}

/* --- Steps --- */

static void handle_role_change(struct fl_member *m, const struct event *event)
{
    if (event->is_leader)
        m->leading_since_ms = m->now_ms;
    if (event->is_leader)
        fl_info("member", "became leader for term %llu", (ull)event->term);
    else if (event->leader_id != 0)
        fl_info("member", "following leader node %llu in term %llu",
                (ull)fl_server_node(event->leader_id), (ull)event->term);
    else
        fl_info("member", "no known leader in term %llu", (ull)event->term);
    m->status_due_ms = m->now_ms;
    m->proposed_index = 0;
    fl_meter_role(m->meter, event->is_leader);
    fl_node_role(m->node, m->now_ms, event->term, event->is_leader,
                 fl_server_node(event->leader_id));
}

static void apply(struct fl_member *m, const struct event *event)
{
    const struct fl_entry *entry = event->entry;
    bool is_command = entry->type == FL_ENTRY_COMMAND;
    uint64_t before_ms = fl_machine_now_ms(fl_node_machine(m->node));
    char why[WHY_BYTES];
    int r;

    m->applied_bytes += entry->len;
    if (entry->type == FL_ENTRY_CHANGE) {
        follow_membership(m);
        m->status_due_ms = m->now_ms; /* `fencelock node` waits until the change is shown there */
    }
    if (event->index == m->proposed_index) {
        fl_timing_record(&m->commit_time, m->ops->clock_us(m->ctx) - m->proposed_us);
        m->proposed_index = 0;
    }
    m->is_ours = leads(m) && entry->term == fl_engine_term(m->engine);
    r = fl_node_applied(m->node, m->now_ms, event->index, entry->term,
                        is_command ? entry->data : NULL, is_command ? entry->len : 0);
    if (r == FL_E_VERSION) {
        snprintf(why, sizeof why,
                 "entry %llu was written by a later release: stopping this node; install that "
                 "release here",
                 (ull)event->index);
        m->ops->fail(m->ctx, why);
    }
    if (r < 0)
        fl_error(
            "member",
            "request %llu in the replicated log is invalid (%s) and has no effect: report this bug",
            (ull)event->index, fl_error_text(r));
    note_state(m, before_ms);
}

static void handle_event(struct fl_member *m, struct event *event)
{
    switch (event->type) {
    case EVENT_APPLY:
        apply(m, event);
        fl_entry_unref(event->entry);
        break;
    case EVENT_ROLE:
        handle_role_change(m, event);
        break;
    case EVENT_CONFIRMED:
        fl_node_confirmed(m->node, m->now_ms, event->round, event->index);
        break;
    case EVENT_INSTALL:
        install(m, event->snapshot);
        fl_snapshot_unref(event->snapshot);
        break;
    }
}

static void handle_events(struct fl_member *m)
{
    while (m->events_at < m->n_events) {
        struct event event = m->events[m->events_at++];

        handle_event(m, &event);
    }
    m->events_at = m->n_events = 0;
}

static bool is_renewed(const struct fl_member *m)
{
    struct fl_member_info members[FL_MEMBERS_MAX];
    unsigned n = fl_engine_members(m->engine, members, FL_MEMBERS_MAX);

    for (unsigned i = 0; i < n; i++)
        if (members[i].id == m->server)
            return members[i].is_successor && members[i].role != FL_MEMBER_VOTER;
    return m->instance == 0;
}

/* The goal stays the leader's first commit index: under load a node is always some entries behind.
 * A new leader learns what its predecessors committed when it commits an entry of its own term. */
static void note_progress(struct fl_member *m)
{
    if (m->receiving != NULL || m->installing != NULL) {
        m->has_caught_up = false;
        m->catch_up_index = 0;
        return;
    }
    if (m->catch_up_index == 0)
        m->catch_up_index = fl_engine_leader_commit(m->engine);
    if (m->catch_up_index != 0 && fl_engine_applied_index(m->engine) >= m->catch_up_index &&
        fl_engine_term_is_applied(m->engine))
        m->has_caught_up = true;
}

static void publish_figures(struct fl_member *m)
{
    const struct fl_placement *placement = fl_machine_placement(fl_node_machine(m->node));
    struct fl_figures *figures;
    struct fl_arena arena;
    struct fl_str status;

    fl_arena_init(&arena);
    status = fl_node_status(m->node, &arena);
    figures = fl_xcalloc(1, sizeof *figures + status.len);
    figures->status_len = status.len;
    memcpy(figures->status, status.data, status.len);
    fl_arena_deinit(&arena);
    fl_meter_tick(m->meter, m->now_ms);
    fl_meter_look(m->meter, m->node);
    tell_more_lost_locks(m);
    fl_meter_figures(m->meter, figures);
    figures->is_disk_full = m->gossip.ours.is_full;
    figures->is_memory_full = m->gossip.ours.lacks_memory;
    figures->is_renewed = is_renewed(m);
    figures->has_caught_up = m->has_caught_up;
    figures->placement_version = placement != NULL ? placement->version : 0;
    figures->commit = m->commit_time;
    fl_store_written(m->store, &figures->write, &figures->written_bytes);
    m->ops->publish(m->ctx, figures);
}

/* Updates our own status. True: the other members should know it at once. */
static bool update_own_status(struct fl_member *m)
{
    struct fl_gossip_news before = m->gossip.ours, *ours = &m->gossip.ours;

    ours->is_full = fl_store_is_full(m->store);
    ours->hangs = disk_hangs(m);
    ours->lacks_memory = m->ops->lacks_memory(m->ctx);
    if (ours->lacks_memory != before.lacks_memory)
        fl_warn(
            "member", "%s",
            ours->lacks_memory
                ? "this node is short of memory: while it leads, it refuses new sessions and locks"
                : "this node has enough memory again");
    return ours->is_full != before.is_full || ours->lacks_memory != before.lacks_memory;
}

static void add_newcomer(struct fl_member *m)
{
    uint64_t lost = server_of(m, m->newcomer.node);
    int r = FL_E_BUSY;

    if (m->newcomer.node == 0)
        return;
    if (leads(m) && m->newcomer.server != 0 &&
        fl_engine_members(m->engine, NULL, 0) < FL_MEMBERS_MAX &&
        (lost == 0 || !was_heard(m, lost, m->newcomer.silence_ms)))
        r = fl_engine_add(m->engine, m->now_ms, m->newcomer.server, m->newcomer.address);
    if (r == FL_OK && lost != 0)
        fl_info(
            "member",
            "node %llu returned with an empty data directory: it rejoins the cluster automatically",
            (ull)m->newcomer.node);
    if (r == FL_OK)
        m->newcomer.node = m->newcomer.server = 0; /* from now on it is dialled as a member */
    else if (!leads(m) || r != FL_E_BUSY || m->now_ms >= m->newcomer.until_ms)
        forget_newcomer(m);
}

/* Finishes a replacement. When the successor has caught up, the lost directory is removed, and then
 * the successor becomes a voter. A new leader sees the remaining steps in the list of members, and
 * continues. */
static void finish_replacement(struct fl_member *m, const struct fl_member_info *successor,
                               const struct fl_member_info *members, unsigned n)
{
    uint64_t match = fl_engine_match_index(m->engine, successor->id);

    for (unsigned i = 0; i < n; i++) {
        if (members[i].id == successor->id || strcmp(members[i].address, successor->address) != 0)
            continue;
        if (fl_engine_heard_ms(m->engine, members[i].id) != 0 &&
            was_heard(m, members[i].id, m->election_timeout_ms))
            (void)fl_engine_remove(m->engine, m->now_ms,
                                   successor->id); /* the old directory is not lost */
        else if (match != 0 && match + NEAR_ENTRIES >= fl_engine_last_index(m->engine))
            (void)fl_engine_remove(m->engine, m->now_ms, members[i].id);
        return;
    }
    (void)fl_engine_promote(m->engine, m->now_ms, successor->id);
}

static void finish_replacements(struct fl_member *m, const struct fl_member_info *members,
                                unsigned n)
{
    for (unsigned i = 0; i < n; i++)
        if (members[i].is_successor && members[i].role == FL_MEMBER_STANDBY)
            finish_replacement(m, &members[i], members, n);
}

/* Runs a few times per second: updates figures, gossip, and the leader's view of the cluster. */
static void refresh(struct fl_member *m)
{
    struct fl_member_info members[FL_MEMBERS_MAX];
    unsigned n = fl_engine_members(m->engine, members, FL_MEMBERS_MAX);
    bool is_news = update_own_status(m);

    n = n < FL_MEMBERS_MAX ? n : (unsigned)FL_MEMBERS_MAX;
    add_newcomer(m);
    follow_membership(m); /* a membership change may have been rolled back */
    note_progress(m);
    publish_figures(m);
    if (m->now_ms >= m->gossip_due_ms || is_news) {
        m->gossip_due_ms = m->now_ms + GOSSIP_EVERY_MS;
        gossip(m, members, n);
    }
    save_disk_states(m, members, n);
    compare_states(m, members, n);
    if (leads(m) && !m->is_stopping) {
        apply_gossip(m, members, n);
        finish_replacements(m, members, n);
    } else {
        m->is_refusing = false;
    }
}

void fl_member_step(struct fl_member *m, uint64_t now_ms)
{
    m->now_ms = now_ms;
    if (now_ms >= fl_engine_deadline(m->engine))
        fl_engine_tick(m->engine, now_ms);
    if (now_ms >= fl_node_deadline(m->node))
        fl_node_tick(m->node, now_ms);
    handle_events(m);
    fl_node_flush(m->node, now_ms);
    handle_events(m);
    confirm_arrived(m);
    maybe_commit_taken(m);
    maybe_take_snapshot(m);
    fl_backups_step(&m->backups, now_ms, m->newest);
    if (now_ms >= m->status_due_ms) {
        m->status_due_ms = now_ms + STATUS_EVERY_MS;
        refresh(m);
    }
    if (m->is_stopping && (!leads(m) || now_ms >= m->stop_deadline_ms)) {
        if (m->is_wrong)
            retire(m, "the lock state of this node differs from that of most voters: its memory is "
                      "faulty, or fencelockd has a bug");
        fl_backups_drop(&m->backups);
        m->has_stopped = true;
    }
}

uint64_t fl_member_deadline(const struct fl_member *m)
{
    uint64_t deadline = fl_engine_deadline(m->engine);

    if (fl_node_deadline(m->node) < deadline)
        deadline = fl_node_deadline(m->node);
    return m->status_due_ms < deadline ? m->status_due_ms : deadline;
}

void fl_member_stored(struct fl_member *m, uint64_t now_ms)
{
    struct fl_append *append;

    m->now_ms = now_ms;
    while ((append = fl_store_complete(m->store)) != NULL) {
        m->n_writing--;
        m->writing_since_ms = now_ms;
        fl_engine_appended(m->engine, now_ms, append);
    }
}

void fl_member_stop(struct fl_member *m, uint64_t now_ms)
{
    m->now_ms = now_ms;
    m->is_stopping = true;
    m->stop_deadline_ms = now_ms + TRANSFER_MAX_MS;
    if (leads(m) && fl_engine_transfer(m->engine, now_ms, 0) < 0)
        m->stop_deadline_ms = now_ms;
}

bool fl_member_has_stopped(const struct fl_member *m)
{
    return m->has_stopped;
}

/* --- Life --- */

static const char *own_address(const struct fl_member_config *config)
{
    for (unsigned i = 0; i < config->n_peers; i++) {
        if (config->peers[i].id == config->node_id)
            return config->peers[i].address;
    }
    return NULL;
}

static int check_config(const struct fl_member_config *config, char *why)
{
    if (config->node_id == 0 || config->node_id > FL_NODE_ID_MAX || own_address(config) == NULL) {
        snprintf(why, WHY_BYTES,
                 "node %llu is missing from the list of peers: add its own address with --peer",
                 (ull)config->node_id);
        return FL_E_INVALID;
    }
    if (config->n_peers > FL_MEMBERS_MAX) {
        snprintf(why, WHY_BYTES, "too many peers: %u; a cluster has at most %d nodes",
                 config->n_peers, FL_MEMBERS_MAX);
        return FL_E_INVALID;
    }
    return FL_OK;
}

/* Fills in the settings that the parts have in common. */
static void fill_in(struct fl_member_config *config)
{
    if (config->election_timeout_ms == 0)
        config->election_timeout_ms = ELECTION_TIMEOUT_MS_DEFAULT;
    if (config->snapshot_every == 0)
        config->snapshot_every = SNAPSHOT_EVERY_DEFAULT;
    if (config->snapshot_bytes == 0)
        config->snapshot_bytes = SNAPSHOT_BYTES_DEFAULT;
    if (config->zone == NULL)
        config->zone = "";
    config->store.identity.node_id = config->node.node_id = config->node_id;
    config->engine.address = own_address(config);
    config->engine.election_timeout_ms = config->election_timeout_ms;
    config->engine.trailing_bytes = config->snapshot_bytes / 2;
    config->node.election_timeout_ms = config->election_timeout_ms;
}

static int load_state(struct fl_member *m, const struct fl_member_config *config, char *why)
{
    struct fl_snapshot *snapshot = m->recovered.snapshot;
    const struct fl_store_snapshot *content;
    struct fl_machine *machine;
    int r;

    if (snapshot == NULL)
        return FL_OK;
    content = snapshot->content;
    r = fl_stored_state_load(m->store, content->path, snapshot->index, config->node.hash_key,
                             &machine, why);
    if (r < 0)
        return r;
    note_snapshot(m, snapshot, 0);
    fl_node_take_machine(m->node, m->now_ms, machine);
    return FL_OK;
}

static void load_disk_states(struct fl_member *m)
{
    const struct fl_disk_state *kept = fl_store_disk_states(m->store);

    for (unsigned i = 0; i < FL_DISK_STATES_MAX; i++)
        if (kept[i].server != 0)
            fl_gossip_note_disk_state(&m->gossip, &kept[i]);
}

int fl_member_new(const struct fl_member_config *user_config, const struct fl_member_ops *ops,
                  void *ctx, uint64_t now_ms, struct fl_member **ret_member, char *why)
{
    struct fl_member_config config = *user_config;
    const uint64_t *hash_key = config.node.hash_key;
    struct fl_store_fault fault = {{0}};
    struct fl_member *m;
    int r = check_config(&config, why);

    if (r < 0)
        return r;
    fill_in(&config);
    m = fl_xcalloc(1, sizeof *m);
    m->ops = ops;
    m->ctx = ctx;
    m->now_ms = now_ms;
    m->node_id = config.node_id;
    m->version = fl_xstrdup(config.version);
    m->snapshot_every = config.snapshot_every;
    m->log_bytes = config.snapshot_bytes;
    m->election_timeout_ms = config.election_timeout_ms;
    m->auto_replace_ms = config.auto_replace_ms;
    m->disk = config.store.disk;
    m->level = 1;
    r = fl_store_open(&config.store, &m->recovered, &m->store, &fault);
    if (r < 0) {
        snprintf(why, WHY_BYTES, "%.400s (%s)",
                 fault.text[0] != '\0' ? fault.text : config.store.directory, fl_error_text(r));
    } else if (fl_store_instance(m->store) == FL_INSTANCE_RETIRED) {
        r = FL_E_CORRUPT;
        snprintf(why, WHY_BYTES,
                 "the directory %.200s must not be used again: it was restored from an older copy, "
                 "or its lock state was wrong. " RETIRED_REMEDY,
                 config.store.directory);
    } else {
        m->server = m->gossip.ours.disk.server = config.engine.id = fl_store_server(m->store);
        m->gossip.ours.zone.start = fl_store_starts(m->store)->n;
        snprintf(m->gossip.ours.zone.name, sizeof m->gossip.ours.zone.name, "%s", config.zone);
        load_disk_states(m);
        m->engine = fl_engine_new(&config.engine, &engine_ops, m);
        m->meter = fl_meter_new(config.meter_prefixes, config.n_meter_prefixes,
                                (struct fl_hash_key){hash_key[0], hash_key[1]});
        m->node = fl_node_new(&config.node, &node_ops, m);
        m->backups = (struct fl_backups){
            .engine = m->engine,
            .node = m->node,
            .store = m->store,
            .node_id = m->node_id,
            .send = ops->send_to_link,
            .wall_ms = ops->wall_ms,
            .ctx = ctx,
        };
        memcpy(m->backups.cluster_id, config.store.identity.cluster_id,
               sizeof m->backups.cluster_id);
        r = load_state(m, &config, why);
    }
    if (r < 0) {
        fl_member_free(m);
        return r;
    }
    *ret_member = m;
    return FL_OK;
}

/* For a node with an empty directory. */
static void look_for_cluster(struct fl_member *m, const struct fl_member_config *config)
{
    fl_formation_init(&m->formation, config->peers, config->n_peers, m->server, config->bootstrap);
    if (!config->bootstrap)
        fl_info("member",
                "%s is empty: start a new cluster (fencelock init), or add this node to "
                "one (fencelock node add)",
                config->store.directory);
    else
        dial_listed(m);
    maybe_form_cluster(m);
}

int fl_member_start(struct fl_member *m, const struct fl_member_config *config, uint64_t now_ms,
                    char *why)
{
    const struct fl_store_recovered *found = &m->recovered;
    bool is_new = found->is_new;
    int r;

    m->now_ms = now_ms;
    r = fl_engine_start(m->engine, now_ms, found->term, found->voted_for, found->snapshot,
                        found->start_index, found->entries, found->n);
    fl_store_recovered_deinit(&m->recovered);
    if (r < 0) {
        snprintf(why, WHY_BYTES, "the log and the snapshot in %.300s do not match: %s",
                 config->store.directory, fl_error_text(r));
        return r;
    }
    if (is_new) {
        look_for_cluster(m, config);
    } else {
        know_cluster(m, fl_store_instance(m->store));
        m->votes_from_ms = now_ms + m->election_timeout_ms;
    }
    follow_membership(m);
    return FL_OK;
}

void fl_member_free(struct fl_member *m)
{
    if (m->installing != NULL) /* the next start requests it again */
        (void)m->disk->unlink(m->disk, m->installing_path);
    end_receiving(m);
    fl_snapshot_unref(m->installing);
    fl_snapshot_unref(m->taking);
    fl_snapshot_unref(m->newest);
    fl_backups_drop(&m->backups);
    fl_formation_deinit(&m->formation);
    while (m->events_at < m->n_events) {
        fl_entry_unref(m->events[m->events_at].entry);
        fl_snapshot_unref(m->events[m->events_at++].snapshot);
    }
    fl_store_recovered_deinit(&m->recovered);
    fl_store_close(m->store);
    fl_engine_free(m->engine);
    fl_node_free(m->node);
    fl_meter_free(m->meter);
    fl_buf_deinit(&m->scratch);
    free(m->events);
    free(m->version);
    free(m);
}

struct fl_store *fl_member_store(const struct fl_member *m)
{
    return m->store;
}

struct fl_node *fl_member_node(const struct fl_member *m)
{
    return m->node;
}
