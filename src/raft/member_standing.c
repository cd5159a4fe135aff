/* Decides whether a node still belongs to the cluster: it may have been removed, or run from an
 * older copy of its directory. Nodes tell each other so in their answers to greetings.
 *
 * Log indexes can be compared only within one history. A copy from the time when the cluster had
 * one voter has a history of its own: it commits entries alone, even changes of the members, and
 * takes the real members for removed nodes. So a node believes in its removal only if the answer
 * fits its own history, and a node that may be such a copy lets the sender judge it first. */
#include "raft/member_state.h"

#include <stdio.h>

#include "base/log.h"

/* How long a node must lack a leader before it believes that all other voters were replaced. */
#define DOUBT_MS 10000
/* A node with another history keeps trying to connect. */
#define REPORT_EVERY_MS 60000
/* The status shows a copy for this long after its last answer. We dial it more often. */
#define COPY_KEPT_MS 5000

static unsigned count_voters(const struct fl_member *m)
{
    struct fl_member_list members = fl_member_list_of(m->engine);
    unsigned n = 0;

    for (unsigned i = 0; i < members.n; i++)
        n += members.at[i].role == FL_MEMBER_VOTER;
    return n;
}

static bool is_voter(const struct fl_member *m, uint64_t server)
{
    struct fl_member_list members = fl_member_list_of(m->engine);
    const struct fl_member_info *member = fl_member_list_find(&members, server);

    return member != NULL && member->id == server && member->role == FL_MEMBER_VOTER;
}

static bool is_only_voter(const struct fl_member *m)
{
    return is_voter(m, m->server) && count_voters(m) == 1;
}

/* Whether this node is one of so few voters that nothing is granted without it. Such a cluster may
 * have grown from a copy, and then ends when this node stops. */
static bool is_indispensable(const struct fl_member *m)
{
    return is_voter(m, m->server) && count_voters(m) < FL_VOTERS_MIN;
}

static bool is_listed_by(const struct fl_handshake *theirs, uint64_t server)
{
    char address[FL_HANDSHAKE_ADDRESS_MAX + 1];
    uint64_t listed;

    for (const char *at = theirs->members; fl_handshake_next_member(&at, &listed, address);)
        if (listed == server)
            return true;
    return false;
}

static unsigned count_listed(const struct fl_handshake *theirs)
{
    char address[FL_HANDSHAKE_ADDRESS_MAX + 1];
    uint64_t listed;
    unsigned n = 0;

    for (const char *at = theirs->members; fl_handshake_next_member(&at, &listed, address);)
        n++;
    return n;
}

/* --- The verdict on another node --- */

/* Returns whether the sender of a greeting was removed from the cluster. A server ID is never
 * reused, so a server was removed if it was a member at one change of membership, and is not a
 * member after a later, committed change.
 *
 * A refused gateway merely tries again, so less certainty is needed for it. We refuse a gateway
 * even while we do not know whether the change is committed, as after a restart, and even if its
 * node was removed before it had received any of the log. A node that may be an old copy refuses
 * the gateways of all non-members, because they would keep the copy's term even after its end. */
bool fl_member_has_removed(const struct fl_member *m, const struct fl_handshake *theirs)
{
    if (theirs->from == 0 || theirs->instance != m->instance || fl_member__has(m, theirs->from))
        return false;
    if (theirs->role == FL_SPEAKS_LINK)
        return theirs->change < fl_engine_last_change(m->engine) || is_indispensable(m);
    return theirs->change != 0 && theirs->change < fl_engine_members_index(m->engine);
}

bool fl_member_has_grown(const struct fl_member *m)
{
    /* An uncommitted change may be a promotion that never takes effect. */
    unsigned unsure = fl_engine_members_index(m->engine) == 0;

    return fl_member__has(m, m->server) && count_voters(m) > 1 + unsure;
}

bool fl_member_greets_alone(const struct fl_handshake *theirs)
{
    return count_listed(theirs) == 1 && is_listed_by(theirs, theirs->from);
}

/* Returns whether the sender is alone, although our cluster has committed a second voter, and so
 * never has a single one again. This recognizes a copy of which we know no recent start. */
static bool has_missed_growth(const struct fl_member *m, const struct fl_handshake *theirs)
{
    return fl_member_greets_alone(theirs) && fl_member_has_grown(m);
}

static bool is_older_directory(const struct fl_member *m, const struct fl_handshake *theirs)
{
    struct fl_disk_state held = fl_gossip_disk_state(&m->gossip, theirs->from);

    return !fl_starts_have(&theirs->starts, held.starts, held.start) ||
           has_missed_growth(m, theirs);
}

/* Returns whether the sender's data directory lacks data that it once acknowledged. This is certain
 * only for the greeting on a connection that the sender opened, because no older message can arrive
 * after that greeting. */
bool fl_member__was_rolled_back(const struct fl_member *m, const struct fl_handshake *theirs)
{
    struct fl_disk_state held = fl_gossip_disk_state(&m->gossip, theirs->from);
    /* known only if we are the leader */
    uint64_t match = fl_engine_match_index(m->engine, theirs->from);

    return theirs->instance == m->instance &&
           (theirs->term < held.term || theirs->last < held.committed ||
            (theirs->last < match && theirs->last < fl_engine_commit_index(m->engine)) ||
            is_older_directory(m, theirs));
}

/* Returns the verdict on a sender whose directory seems to be rolled back. If the sender does not
 * know this node, it may be the original, and this node a standby that was added to a copy. Only a
 * cluster with several voters has the standing to stop it. */
uint8_t fl_member__judge_rollback(const struct fl_member *m, const struct fl_handshake *theirs)
{
    return count_voters(m) == 1 && !is_only_voter(m) && !is_listed_by(theirs, m->server)
               ? FL_PEER_OTHER_COPY
               : FL_PEER_ROLLED_BACK;
}

/* --- The verdict on this node --- */

/* The image of a running machine lacks none of its directory's starts. So when a second voter has
 * joined, the first one counts its start again, and its gossip tells the members. Every image from
 * its time alone then lacks a start. */
void fl_member__outdate_images(struct fl_member *m)
{
    if (is_only_voter(m)) {
        m->was_only_voter = true;
    } else if (m->was_only_voter) {
        m->was_only_voter = false;
        note_write(m);
        fl_store_repeat_start(m->store);
    }
}

bool fl_member_must_ask(const struct fl_member *m, const struct fl_handshake *theirs)
{
    return theirs->role == FL_SPEAKS_RAFT && theirs->instance == m->instance && theirs->is_member &&
           !fl_member__has(m, theirs->from) && is_indispensable(m);
}

bool fl_member_is_removed(const struct fl_member *m)
{
    return m->is_removed;
}

/* Stops this node for good, with the reason `why`. Its data directory is marked so that it never
 * votes again, even if the nodes that detected the problem are gone by then. */
void fl_member__retire(struct fl_member *m, const char *why)
{
    char text[WHY_BYTES];

    fl_store_set_instance(m->store, FL_INSTANCE_RETIRED);
    snprintf(text, sizeof text, "%.250s. " RETIRED_REMEDY, why);
    m->ops->fail(m->ctx, text);
}

static bool is_report_due(struct fl_member *m)
{
    if (m->now_ms < m->next_copy_report_ms)
        return false;
    m->next_copy_report_ms = m->now_ms + REPORT_EVERY_MS;
    return true;
}

uint64_t fl_member__copy_node_id(const struct fl_member *m)
{
    return m->now_ms < m->copy_met_ms + COPY_KEPT_MS ? m->copy_node_id : 0;
}

static void report_copy(struct fl_member *m, const struct fl_handshake *answer)
{
    if (m->is_removed || answer->change == 0)
        return;
    m->copy_node_id = fl_server_node(answer->from);
    m->copy_met_ms = m->now_ms;
    if (is_report_due(m))
        fl_error("member",
                 "node %llu does not count this node as a member, but its log is not this "
                 "cluster's. It seems to run from a copy of its directory, and may grant the same "
                 "locks: stop node %llu",
                 (ull)fl_server_node(answer->from), (ull)fl_server_node(answer->from));
}

/* Whether we know voters besides the sender and ourselves, and the sender lists none of them. */
static bool lacks_other_voters(const struct fl_member *m, const struct fl_handshake *theirs)
{
    struct fl_member_list members = fl_member_list_of(m->engine);
    bool has_others = false;

    for (unsigned i = 0; i < members.n; i++) {
        uint64_t id = members.at[i].id;

        if (members.at[i].role != FL_MEMBER_VOTER || id == m->server || id == theirs->from)
            continue;
        if (is_listed_by(theirs, id))
            return false;
        has_others = true;
    }
    return has_others;
}

/* An answer without any of our other voters comes from a copy, or they were all replaced while we
 * were away. In the second case they cannot elect a leader any more. Returns whether that is still
 * open. */
static bool awaits_leader(struct fl_member *m, const struct fl_handshake *answer)
{
    bool has_leader = !fl_member__is_cut_off(m);
    bool is_first = m->doubts_until_ms == 0 || m->now_ms > m->doubts_until_ms + DOUBT_MS;

    if (has_leader)
        report_copy(m, answer);
    if (has_leader || is_first)
        m->doubts_until_ms = m->now_ms + DOUBT_MS;
    return m->now_ms < m->doubts_until_ms;
}

/* A node that believes in its removal sends its clients away, so it must be certain. A needless
 * doubt costs little, because a new answer follows within a second. */
static bool believes_removal(struct fl_member *m, const struct fl_handshake *answer)
{
    /* A node that may itself be the copy does not insist on its own log against a stranger. */
    bool trusts_log =
        fl_member__has(m, m->server) && (!is_indispensable(m) || is_voter(m, answer->from));

    /* Our removal would come after all that we know to be committed. */
    if (fl_member__was_rolled_back(m, answer) ||
        (trusts_log && answer->change <= fl_engine_commit_index(m->engine))) {
        report_copy(m, answer);
        return false;
    }
    return !(trusts_log && lacks_other_voters(m, answer) && awaits_leader(m, answer));
}

/* A cluster of three voters that has a leader knows better than a stranger, who may have been added
 * to a copy of this node. */
static bool outranks(const struct fl_member *m, const struct fl_handshake *answer)
{
    return fl_member__has(m, m->server) && !fl_member__has(m, answer->from) &&
           count_voters(m) >= FL_VOTERS_MIN && !fl_member__is_cut_off(m);
}

void fl_member_refused(struct fl_member *m, uint64_t now_ms, const struct fl_handshake *answer)
{
    ull by = fl_server_node(answer->from);
    char why[WHY_BYTES];

    m->now_ms = now_ms;
    if (answer->verdict == FL_PEER_REMOVED && !believes_removal(m, answer))
        return;
    /* With TLS, a copy refuses the certificates of members that it does not know. */
    if ((answer->verdict == FL_PEER_UNPROVEN && is_older_directory(m, answer)) ||
        (answer->verdict == FL_PEER_ROLLED_BACK && outranks(m, answer))) {
        report_copy(m, answer);
        return;
    }
    if (answer->verdict == FL_PEER_ROLLED_BACK) {
        snprintf(why, sizeof why,
                 "this node has older data than when node %llu last saw it, which means that its "
                 "directory was restored from an older copy",
                 by);
        fl_member__retire(m, why);
    }
    if (answer->verdict == FL_PEER_REMOVED && !m->is_removed)
        fl_error("member",
                 "node %llu refuses this node: this node was removed from the cluster. Stop it; to "
                 "add it again, start it with an empty directory",
                 by);
    else if (!m->was_refused)
        fl_error("member", "node %llu refuses this node: %s", by,
                 fl_peer_verdict_text(answer->verdict));
    m->was_refused = true;
    m->is_removed = m->is_removed || answer->verdict == FL_PEER_REMOVED;
}

/* Either the sender or this node descends from a copy. We cannot tell which, so no directory is
 * marked. An only voter stops, because nobody else can lead its cluster. */
void fl_member__refuse_history(struct fl_member *m, uint64_t from)
{
    char why[WHY_BYTES];

    snprintf(why, sizeof why,
             "node %llu sends entries that contradict committed ones, so one of the two nodes has "
             "run from a copy of a directory. Keep both directories, and stop the copy",
             (ull)fl_server_node(from));
    if (is_only_voter(m))
        m->ops->fail(m->ctx, why);
    if (is_report_due(m))
        fl_error("member", "%s", why);
}
