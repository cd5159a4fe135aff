/* Notices that a node's disk, memory or state is faulty, and decides what the node does about it.
 *
 * Raft replaces only a leader that is silent. A leader whose disk is full or hangs, or whose memory
 * is short, still sends heartbeats, so it would stay the leader although a healthy voter could do
 * better. Each member therefore reports its health to all others twice a second, in a message
 * called gossip. An unfit leader hands over to a fitter voter (fitness.h). While too few voters
 * have disk space and memory, the leader refuses new locks, and keeps the remaining space for
 * releases.
 *
 * A leader whose disk hangs should hand over, but only if that helps. If all disks pause together,
 * as on one storage array, an election would hang too, and the clients' heartbeats, which need no
 * disk, would no longer be acknowledged. So the leader waits for proof: an entry that it appended
 * after the hang began is committed. Its own disk cannot have written that entry, so a majority
 * writes without it.
 *
 * Suppose that A leads B and C, and the log ends at entry 100. When a write of A has been pending
 * for 2 s, A considers its disk hung, and notes that 100 is the last entry. No client is locking,
 * so A appends an empty entry 101. B and C store it at once, so it is committed, and A transfers
 * leadership to the fitter of them. If their disks had paused too, entry 101 would not be
 * committed. A would stay the leader, and the holders would keep their locks through the pause.
 *
 * A wrong judgement of health cannot give a lock to two holders. A transfer is an ordinary Raft
 * election, and a refusal only stops new grants: no lock is released here. The gossip also serves
 * three checks that protect the data:
 *
 * - The members compare digests of their lock states at the same log index. A node that differs
 *   from the majority stops for good. If no majority agrees, the leader refuses new locks.
 * - Each member stores how far the others' disks have come, so that a node whose directory was put
 *   back from an older copy is recognised.
 * - The leader raises the format level of the log only as far as all members can read it. */
#include "raft/member_state.h"

#include <string.h>

#include "base/assert.h"
#include "base/error.h"
#include "base/log.h"

_Static_assert(FL_DISK_STATES_MAX >= FL_MEMBERS_MAX, "the store has a place for each member");

#define GOSSIP_EVERY_MS 500
/* The status reports a voter as unreachable after this time without gossip. */
#define SILENT_MS 3000
/* The interval, in log time, at which the members compare their lock states. */
#define COMPARE_EVERY_MS 2000
/* A disk hangs if a write takes this long. An fdatasync normally takes milliseconds, or a few
 * hundred of them on a busy machine. */
#define HANGS_MS 2000
/* An idle disk gets a test write after this time. Otherwise it could hang unnoticed, and its voter
 * would still count as healthy. */
#define IDLE_PROBE_MS 3000
/* While our own disk hangs, the commit of a newer entry proves that the other disks still write.
 * The commit counts as proof only if it comes within this time after we began to wait for it. The
 * proof then stays valid for the same time. */
#define PROOF_MS 3000
/* The interval at which the members' disk states are saved in the vote file. They are also saved
 * whenever a member restarts or enters a new term. */
#define KEEP_EVERY_MS 60000
/* The time between two attempts to transfer leadership to a fitter voter. */
#define HAND_OVER_EVERY_MS 5000

/* --- Disks and memory --- */

/* Returns whether the disk has had pending writes for HANGS_MS without completing any. */
static bool disk_hangs(const struct fl_member *m)
{
    return m->n_writing > 0 && m->now_ms >= m->writing_since_ms + HANGS_MS;
}

/* While our disk hangs, looks for proof that a majority writes without it: the commit of an entry
 * that is newer than the hang. An older entry proves nothing, because disks that pause together do
 * not stop at the same instant. */
static void seek_proof(struct fl_member *m)
{
    struct write_proof *proof = &m->proof;
    uint64_t commit = fl_engine_leader_commit(m->engine), last = fl_engine_last_index(m->engine);

    if (!disk_hangs(m)) {
        *proof = (struct write_proof){0};
        return;
    }
    if (proof->sought_ms != 0) {
        if (commit <= proof->after_index)
            return;
        if (m->now_ms < proof->sought_ms + PROOF_MS)
            proof->found_ms = m->now_ms;
    }
    proof->after_index = last > commit ? last : commit;
    proof->sought_ms = m->now_ms;
}

static bool has_proof(const struct fl_member *m)
{
    return m->proof.found_ms != 0 && m->now_ms < m->proof.found_ms + PROOF_MS;
}

/* While any member's disk hangs, the leader appends empty entries. That member needs a new entry as
 * proof that the other disks write, and an idle cluster would produce none. */
static void probe_disks(struct fl_member *m, const struct fl_member_info *members, unsigned n)
{
    bool one_hangs = false;

    for (unsigned i = 0; i < n; i++)
        one_hangs = one_hangs || (fl_gossip_news_of(&m->gossip, members[i].id).hangs &&
                                  fl_member__reaches(m, &members[i]));
    if (one_hangs && fl_engine_commit_index(m->engine) == fl_engine_last_index(m->engine))
        /* on failure, the next check retries */
        (void)fl_engine_submit_barrier(m->engine, m->now_ms);
}

/* Gives an idle disk a test write. This is skipped while there is no leader, because the write of a
 * vote would have to wait for it. */
static void probe_idle_disk(struct fl_member *m)
{
    if (m->n_writing > 0 || m->now_ms < m->writing_since_ms + IDLE_PROBE_MS ||
        fl_engine_leader(m->engine) == 0)
        return;
    note_write(m);
    fl_store_queue_probe(m->store);
}

static void gossip(struct fl_member *m, const struct fl_member_info *members, unsigned n)
{
    struct fl_starts starts = fl_store_starts(m->store);

    m->gossip.ours.disk.starts = starts.n;
    m->gossip.ours.disk.start = fl_starts_last(&starts);
    m->gossip.ours.disk.term = fl_engine_durable_term(m->engine);
    m->gossip.ours.disk.committed = fl_engine_durable_commit_index(m->engine);
    fl_gossip_list_ready(&m->gossip, m->now_ms, leads(m), members, n);
    fl_buf_clear(&m->scratch);
    fl_gossip_encode(&m->gossip, members, n, &m->scratch);
    for (unsigned i = 0; i < n; i++) {
        if (members[i].id != m->server)
            m->ops->send(m->ctx, members[i].id, m->scratch.data, m->scratch.len);
    }
}

static bool has_left(const struct fl_member *m, const struct fl_disk_state *state)
{
    return state->server != 0 && !fl_member__has(m, state->server);
}

bool fl_member_saw_leave(const struct fl_member *m, uint64_t node)
{
    const struct fl_disk_state *kept = fl_store_disk_states(m->store);

    for (unsigned i = 0; i < FL_DISK_STATES_MAX; i++)
        if (fl_server_node(kept[i].server) == node && has_left(m, &kept[i]))
            return true;
    return false;
}

/* Saves how far each other member's disk has come. This lets us detect a data directory that was
 * restored from an older copy, even if all nodes have restarted since. The spare places keep the
 * servers that have left most recently. */
static void save_disk_states(struct fl_member *m, const struct fl_member_info *members, unsigned n)
{
    const struct fl_disk_state *kept = fl_store_disk_states(m->store);
    struct fl_disk_state now[FL_DISK_STATES_MAX] = {0};
    bool is_due = m->now_ms >= m->keep_due_ms;

    for (unsigned i = 0; i < n; i++) {
        if (members[i].id != m->server)
            now[i] = fl_gossip_disk_state(&m->gossip, members[i].id);
        is_due = is_due || now[i].start != kept[i].start || now[i].starts != kept[i].starts ||
                 now[i].term != kept[i].term;
    }
    for (unsigned i = 0, n_used = n; i < FL_DISK_STATES_MAX && n_used < FL_DISK_STATES_MAX; i++)
        if (has_left(m, &kept[i]))
            now[n_used++] = kept[i];
    if (!is_due || memcmp(now, kept, sizeof now) == 0)
        return;
    m->keep_due_ms = m->now_ms + KEEP_EVERY_MS;
    note_write(m);
    fl_store_set_disk_states(m->store, now);
}

static void hand_over_if_unfit(struct fl_member *m)
{
    const struct fl_gossip_news *ours = &m->gossip.ours;
    struct fl_hand_over hand_over = {.cause = FL_HAND_OVER_UNFIT,
                                     .hang_ms = m->now_ms - m->writing_since_ms,
                                     .led_ms = m->now_ms - m->membership.leading_since_ms,
                                     .is_majority_unfit = m->is_refusing};

    /* A leader whose disk hangs hands over only in the step that has found a proof. Any later, the
     * other disks may have stopped too. */
    if (ours->hangs && m->proof.found_ms != m->now_ms)
        return;
    if (m->now_ms < m->next_transfer_ms ||
        fl_membership_hand_over(&m->membership, m->now_ms, hand_over) < 0)
        return;
    m->next_transfer_ms = m->now_ms + HAND_OVER_EVERY_MS;
    fl_warn("member", "%s: transferring leadership to node %llu",
            ours->is_full ? "the disk is full"
            : ours->hangs ? "the disk hangs"
                          : "memory is short",
            (ull)fl_server_node(fl_engine_successor(m->engine)));
}

/* An election needs a majority of voters that can write their votes. Without such a majority, an
 * operator's transfer would leave the cluster with no leader, so it is refused. */
int fl_member__check_transfer(struct fl_member *m, const struct fl_member_info *to)
{
    struct fl_member_list members = fl_member_list_of(m->engine);
    unsigned voters = 0, n_writing = 0;
    int r;

    if (!leads(m) || (to != NULL && (to->id == m->server || to->role != FL_MEMBER_VOTER)))
        return FL_OK; /* the engine handles these cases itself */
    r = to != NULL ? fl_membership_check_successor(&m->membership, m->now_ms, to->id) : FL_OK;
    if (r < 0)
        return r;
    for (unsigned i = 0; i < members.n; i++) {
        const struct fl_member_info *member = &members.at[i];

        if (member->role != FL_MEMBER_VOTER)
            continue;
        voters++;
        n_writing += fl_member__reaches(m, member) && !fl_member__lags(m, member->id) &&
                     !fl_gossip_news_of(&m->gossip, member->id).hangs;
    }
    return n_writing > voters / 2 ? FL_OK : FL_E_NO_LEADER;
}

static void use_level(struct fl_member *m, uint16_t level)
{
    FL_ASSERT(level <= fl_format_level);
    fl_node_set_level(m->node, level);
}

void fl_member__choose_level(struct fl_member *m)
{
    struct fl_member_list members = fl_member_list_of(m->engine);

    use_level(m, fl_gossip_look(&m->gossip, m->now_ms, m->now_ms, members.at, members.n).level);
}

/* MEMORY_FULL can hide other reasons for a refusal, which allow no exception. If it is the other
 * voters that are short, we assume that they have the same reserve as we do. */
static struct fl_room room_for_teams(const struct fl_member *m,
                                     const struct fl_member_info *members, unsigned n)
{
    unsigned n_voters = 0, n_full = 0;
    struct fl_room room;

    for (unsigned i = 0; i < n; i++) {
        if (members[i].role != FL_MEMBER_VOTER)
            continue;
        n_voters++;
        n_full += fl_gossip_news_of(&m->gossip, members[i].id).is_full;
    }
    if (m->refusal != FL_REPLY_MEMORY_FULL || m->states_differ ||
        n_voters - n_full <= n_voters / 2 || m->ops->memory_room == NULL)
        return (struct fl_room){0};
    room = m->ops->memory_room(m->ctx);
    room.free = room.free < 0 ? room.free : 0;
    return room;
}

static void apply_gossip(struct fl_member *m, const struct fl_member_info *members, unsigned n)
{
    struct fl_gossip_view view =
        fl_gossip_look(&m->gossip, m->now_ms, m->membership.leading_since_ms, members, n);
    bool is_full = m->gossip.ours.is_full;

    if (view.is_short_of_space != m->is_refusing)
        fl_warn("member", "%s",
                view.is_short_of_space
                    ? "too few reachable voters have free disk space and memory: refusing new "
                      "locks; releases still work"
                    : "a majority of voters has disk space and memory again: granting locks");
    m->is_refusing = view.is_short_of_space;
    m->refusal = is_full || (m->is_refusing && !view.lacks_memory) ? FL_REPLY_DISK_FULL
                 : m->gossip.ours.lacks_memory || m->is_refusing   ? FL_REPLY_MEMORY_FULL
                 : m->states_differ                                ? FL_REPLY_STATES_DIFFER
                                                                   : FL_REPLY_ANSWER;
    fl_node_set_refusal(m->node, m->refusal);
    fl_node_set_memory_room(m->node, room_for_teams(m, members, n));
    m->membership.level = fl_machine_level(fl_node_machine(m->node));
    use_level(m, view.level);
    fl_member__allow_promises(m);
    hand_over_if_unfit(m);
    /* While new locks are refused, the remaining space is kept for releases, unless our own disk
     * hangs and we need the proof. */
    if (!m->is_refusing || disk_hangs(m))
        probe_disks(m, members, n);
}

/* --- Comparing states ---
 *
 * The same log must give the same state on each member. A state that differs from the majority's
 * comes from faulty memory or a bug. */

/* Takes a digest of the lock state once in each period. The period is measured in log time, so all
 * members take their digests after the same entries. */
void fl_member__note_state(struct fl_member *m, uint64_t before_ms)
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

    if (verdict == FL_STATE_WRONG && m->stop_deadline_ms == 0) {
        m->is_wrong = true;
        fl_member_stop(m, m->now_ms);
    }
    if (differ != m->states_differ)
        fl_error("member", "%s",
                 differ ? "the voters have different lock states, and no majority agrees: refusing "
                          "new locks; releases still work. Start the nodes that are down. If all "
                          "are running, replace a voter (fencelock node replace)"
                        : "a majority of voters has the same lock state again: granting locks");
    m->states_differ = differ;
}

static bool has_ready_peer(const struct fl_member *m, const struct fl_member_info *members,
                           unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        if (members[i].id != m->server && fl_member__reaches(m, &members[i]) &&
            !fl_gossip_news_of(&m->gossip, members[i].id).is_unready)
            return true;
    }
    return false;
}

void fl_member_announce_stop(struct fl_member *m, uint64_t now_ms)
{
    m->gossip.ours.is_stopping = true;
    m->status_due_ms = m->gossip_due_ms = now_ms;
}

/* A leader that is about to stop (fl_member_step_down()) tries to transfer leadership whenever
 * another member is ready. These attempts end with fl_member_stop(), which makes the last one. */
static void hand_over_before_stop(struct fl_member *m)
{
    if (m->stop_deadline_ms == 0 && m->has_ready_peer && m->now_ms >= m->next_transfer_ms &&
        fl_membership_hand_over(&m->membership, m->now_ms,
                                (struct fl_hand_over){.cause = FL_HAND_OVER_LEAVING}) == FL_OK)
        m->next_transfer_ms = m->now_ms + HAND_OVER_EVERY_MS;
}

void fl_member__check_health(struct fl_member *m, bool is_news)
{
    struct fl_member_list members = fl_member_list_of(m->engine);

    if (m->now_ms >= m->gossip_due_ms || is_news) {
        m->gossip_due_ms = m->now_ms + GOSSIP_EVERY_MS;
        gossip(m, members.at, members.n);
    }
    save_disk_states(m, members.at, members.n);
    probe_idle_disk(m);
    compare_states(m, members.at, members.n);
    m->has_ready_peer = has_ready_peer(m, members.at, members.n);
    if (leads(m) && m->is_stopping)
        hand_over_before_stop(m);
    if (leads(m) && !m->is_stopping)
        apply_gossip(m, members.at, members.n);
    else
        m->is_refusing = false;
}

/* Updates this node's own health. Returns true if it has changed, in which case the other members
 * should be told at once. */
bool fl_member__update_own_status(struct fl_member *m)
{
    struct fl_gossip_news before = m->gossip.ours, *ours = &m->gossip.ours;

    ours->is_full = fl_store_is_full(m->store);
    ours->hangs = disk_hangs(m);
    seek_proof(m);
    ours->lacks_memory = m->ops->lacks_memory(m->ctx);
    if (ours->lacks_memory != before.lacks_memory)
        fl_warn("member", "%s",
                ours->lacks_memory ? "this node is short of memory, so it cannot grant new locks "
                                     "as leader: run `fencelock status` for advice"
                                   : "this node has enough memory again");
    return ours->is_full != before.is_full || ours->hangs != before.hangs ||
           ours->lacks_memory != before.lacks_memory;
}

bool fl_member__only_others_write(const struct fl_member *m)
{
    struct fl_member_list members = fl_member_list_of(m->engine);

    return (disk_hangs(m) ? has_proof(m) : m->gossip.ours.is_full) &&
           fl_gossip_others_can_write(&m->gossip, m->now_ms, members.at, members.n);
}

static bool lacks_ready_voter(const struct fl_member *m)
{
    struct fl_member_list members = fl_member_list_of(m->engine);
    bool is_reachable[FL_MEMBERS_MAX];

    for (unsigned i = 0; i < members.n; i++)
        is_reachable[i] =
            members.at[i].id == m->server || m->ops->is_reachable(m->ctx, members.at[i].id);
    return fl_gossip_lacks_ready_voter(&m->gossip, fl_engine_leader(m->engine), members.at,
                                       is_reachable, members.n);
}

/* After its start, a node does not report itself ready until it has a connection in each direction
 * with the other ready voters, or AWAIT_VOTERS_MS have passed. A rolling restart may stop the
 * leader as soon as this node is ready, and the election then needs those connections. */
void fl_member__await_voters(struct fl_member *m)
{
    if (m->now_ms >= m->awaits_voters_until_ms ||
        (m->has_caught_up && (leads(m) || !lacks_ready_voter(m))))
        m->awaits_voters_until_ms = 0;
}

void fl_member__load_disk_states(struct fl_member *m)
{
    const struct fl_disk_state *kept = fl_store_disk_states(m->store);

    for (unsigned i = 0; i < FL_DISK_STATES_MAX; i++)
        if (kept[i].server != 0)
            fl_gossip_note_disk_state(&m->gossip, &kept[i]);
}

/* An open connection is not enough to call a voter reachable, because a frozen process keeps its
 * connections. The voter must also send gossip. A standby need not, because a new one is silent
 * until it has its snapshot. */
bool fl_member__reaches(const struct fl_member *m, const struct fl_member_info *member)
{
    bool is_silent = member->role == FL_MEMBER_VOTER &&
                     m->now_ms >= fl_gossip_heard_ms(&m->gossip, member->id) + SILENT_MS;

    return member->id == m->server || (m->ops->is_reachable(m->ctx, member->id) && !is_silent);
}

/* Whether this node has not heard from a leader for so long that the leader would report it as
 * unreachable. The node's gateway may still reach that leader, so working requests do not rule this
 * out. */
bool fl_member__is_cut_off(const struct fl_member *m)
{
    uint64_t timeout_ms = m->membership.election_timeout_ms;

    return !leads(m) && m->now_ms >= fl_engine_leader_heard_ms(m->engine) +
                                         (timeout_ms > SILENT_MS ? timeout_ms : SILENT_MS);
}

/* A member whose disk hangs does not count as lagging. The status shows the hang in a field of its
 * own, and fl_member__only_others_write() decides whether that member is still ready. */
bool fl_member__lags(const struct fl_member *m, uint64_t server)
{
    bool can_judge = server == m->server ? !leads(m) && fl_engine_leader(m->engine) != 0 : leads(m);

    return can_judge && !fl_gossip_news_of(&m->gossip, server).hangs &&
           fl_lag_is_excessive(&m->lag, server, fl_membership_stored_by(&m->membership, server));
}

void fl_member__report_lag(const struct fl_member *m, struct fl_arena *arena, uint64_t server,
                           Fencelock__V1__StatusResponse__Member *status)
{
    const char *failure =
        fl_lag_failure(&m->lag, server, fl_membership_stored_by(&m->membership, server));

    status->lagging = status->reachable && fl_member__lags(m, server);
    if (!status->lagging)
        return;
    status->receiving_snapshot = fl_member__is_getting_snapshot(m, server);
    if (failure != NULL)
        status->snapshot_error = fl_arena_text(arena, fl_str_from(failure));
}

void fl_member__report_health(const struct fl_member *m,
                              Fencelock__V1__StatusResponse__Node *status)
{
    static const char *const reasons[FL_REPLY_LAST + 1] = {[FL_REPLY_DISK_FULL] = "DISK_FULL",
                                                           [FL_REPLY_MEMORY_FULL] = "MEMORY_FULL",
                                                           [FL_REPLY_STATES_DIFFER] =
                                                               "STATES_DIFFER"};

    status->disk_full = m->gossip.ours.is_full;
    status->disk_hangs = m->gossip.ours.hangs;
    status->memory_full = m->gossip.ours.lacks_memory;
    if (leads(m) && reasons[m->refusal] != NULL)
        status->refusal = (char *)reasons[m->refusal];
}
