/* Decides whether a node still belongs to the cluster: it may have been removed, or run from an
 * older copy of its directory. Nodes tell each other so in their answers to greetings. */
#include "raft/member_state.h"

#include <stdio.h>

#include "base/log.h"

/* Returns whether the sender of a greeting was removed from the cluster. A server ID is never
 * reused, so a server was removed if it was a member at one change of membership, and is not a
 * member after a later, committed change. A node that is told so sends its clients away, so we must
 * be certain.
 *
 * A refused gateway merely tries again, so less certainty is needed for it. We refuse a gateway
 * even while we do not know whether the change is committed, as after a restart, and even if its
 * node was removed before it had received any of the log. */
bool fl_member_has_removed(const struct fl_member *m, const struct fl_handshake *theirs)
{
    if (theirs->from == 0 || theirs->instance != m->instance || fl_member__has(m, theirs->from))
        return false;
    if (theirs->role == FL_SPEAKS_LINK)
        return theirs->change < fl_engine_last_change(m->engine);
    return theirs->change != 0 && theirs->change < fl_engine_members_index(m->engine);
}

bool fl_member_is_removed(const struct fl_member *m)
{
    return m->is_removed;
}

/* Returns whether the sender's data directory lacks data that it once acknowledged. Use this only
 * for the greeting on a connection that the sender opened, because no older message can arrive
 * after that greeting. */
bool fl_member__was_rolled_back(const struct fl_member *m, const struct fl_handshake *theirs)
{
    struct fl_disk_state held = fl_gossip_disk_state(&m->gossip, theirs->from);
    /* known only if we are the leader */
    uint64_t match = fl_engine_match_index(m->engine, theirs->from);

    return theirs->instance == m->instance &&
           (theirs->term < held.term || theirs->last < held.committed ||
            !fl_starts_have(&theirs->starts, held.starts, held.start) ||
            (theirs->last < match && theirs->last < fl_engine_commit_index(m->engine)));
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

void fl_member_refused(struct fl_member *m, uint64_t by, uint8_t verdict)
{
    char why[WHY_BYTES];

    if (verdict == FL_PEER_ROLLED_BACK) {
        snprintf(why, sizeof why,
                 "this node has older data than when node %llu last saw it, which means that its "
                 "directory was restored from an older copy",
                 (ull)fl_server_node(by));
        fl_member__retire(m, why);
    }
    if (verdict == FL_PEER_REMOVED && !m->is_removed)
        fl_error("member",
                 "node %llu refuses this node: this node was removed from the cluster. Stop it; to "
                 "add it again, start it with an empty directory",
                 (ull)fl_server_node(by));
    else if (!m->was_refused)
        fl_error("member", "node %llu refuses this node: %s", (ull)fl_server_node(by),
                 fl_peer_verdict_text(verdict));
    m->was_refused = true;
    m->is_removed = m->is_removed || verdict == FL_PEER_REMOVED;
}
