/* Adds, replaces and removes the nodes of a running cluster, and starts transfers of leadership.
 *
 * Replacing a node takes several changes of Raft's configuration, and between them the new node
 * must copy the whole state. That can take minutes, in which the operator's command can be
 * interrupted, or the leader can die. A procedure that only the command or the leader remembered
 * would be left half done.
 *
 * So a command only states a goal, such as "node 4 shall vote, and replace node 3", and the goal is
 * stored in the configuration itself. A few times per second, the current leader compares the
 * members with their goals, and takes at most one step. Repeating a command just states the same
 * goal again.
 *
 * Suppose that nodes 1, 2 and 3 vote, and the operator replaces node 3 with node 4. The leader
 * first only dials the new address, so a mistyped address writes nothing. When an empty node
 * answers there, the leader adds it as a standby, which receives the log but does not vote, and
 * records its goal. Now the leader crashes and restarts. The next leader finds the goal in the
 * configuration. It waits until node 4 has caught up, promotes it to a voter, and then removes node
 * 3.
 *
 * The changes are safe for these reasons:
 *
 * - Each step is a log entry that changes one server, so the majorities before and after it
 *   overlap.
 * - Raft knows a node by a server ID, which includes a random number from its data directory. A
 *   node that has lost its disk is therefore a new server. It joins as a standby, and cannot use
 *   the vote or the acknowledgements of its lost directory.
 * - A voter's lost directory is removed only when its replacement has caught up. If the old
 *   directory answers again before that, the replacement is removed instead.
 * - The engine refuses to remove a voter if fewer than three would remain, counting a standby that
 *   is about to take the voter's place.
 * - A node is removed only if a majority of the remaining voters can store new entries. A lost
 *   directory is removed without this check, because it stores nothing anyway.
 *
 * In this file, `node` is the ID that the operator chose, and `server` and a member's `id` are
 * server IDs. fl_member_list_find() takes either. For a node ID it returns the node's oldest
 * server, whereas newest_of() returns the newest. */
#include "raft/membership.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "base/log.h"
#include "base/str.h"

/* The leader waits this long for a newcomer to answer, counted from the last order that named
 * it. */
#define NEWCOMER_MS 10000
/* A server counts as caught up if it lacks at most this many entries, because the rest takes almost
 * no time to send. */
#define NEAR_ENTRIES 1000

#define TOO_OLD "runs an earlier release, which cannot read this cluster's log: upgrade it first"

/* --- What the leader knows --- */

/* Returns the server of `node` that was added last, or NULL if the node is not a member. A node has
 * several servers while an empty directory replaces its lost one. */
static const struct fl_member_info *newest_of(const struct fl_member_list *list, uint64_t node)
{
    for (unsigned i = list->n; i-- > 0;)
        if (fl_server_node(list->at[i].id) == node)
            return &list->at[i];
    return NULL;
}

static unsigned count_voters_except(const struct fl_member_list *list, uint64_t node)
{
    unsigned n = 0;

    for (unsigned i = 0; i < list->n; i++)
        n += list->at[i].role == FL_MEMBER_VOTER && fl_server_node(list->at[i].id) != node;
    return n;
}

/* Returns whether `server` has not answered this leader for `for_ms`. Only the time since we became
 * the leader counts, because the server had no reason to answer us before. */
static bool is_silent_for(const struct fl_membership *ms, uint64_t server, uint64_t for_ms)
{
    uint64_t heard_ms = fl_engine_heard_ms(ms->engine, server);

    return server != ms->server &&
           ms->now_ms >= (heard_ms != 0 ? heard_ms : ms->leading_since_ms) + for_ms;
}

static bool is_answering(const struct fl_membership *ms, uint64_t server)
{
    return server == ms->server || (fl_engine_heard_ms(ms->engine, server) != 0 &&
                                    !is_silent_for(ms, server, ms->election_timeout_ms));
}

static bool has_caught_up(const struct fl_membership *ms, uint64_t server)
{
    uint64_t match = fl_engine_match_index(ms->engine, server);

    return server == ms->server || (is_answering(ms, server) && match != 0 &&
                                    match + NEAR_ENTRIES >= fl_engine_last_index(ms->engine));
}

/* The gossip is consulted too, because a new leader has no acknowledgements yet. */
uint64_t fl_membership_stored_by(const struct fl_membership *ms, uint64_t server)
{
    uint64_t match = fl_engine_match_index(ms->engine, server);
    uint64_t committed = server == ms->server ? fl_engine_durable_commit_index(ms->engine)
                                              : fl_gossip_disk_state(ms->gossip, server).committed;

    return match > committed ? match : committed;
}

static struct fl_voter_health health_of(const struct fl_membership *ms, uint64_t server)
{
    struct fl_gossip_news news = fl_gossip_news_of(ms->gossip, server);

    return (struct fl_voter_health){
        .id = server,
        .is_unconfirmed = news.is_unconfirmed,
        .lacks_memory = news.lacks_memory,
        .is_disk_full = news.is_full,
        .lags = fl_lag_is_excessive(ms->lag, server, fl_membership_stored_by(ms, server)),
        .disk_hangs = news.hangs,
        .is_silent = is_silent_for(ms, server, 2 * ms->election_timeout_ms),
        .delay_ms = fl_engine_lag_ms(ms->engine, server),
        .match_index = fl_engine_match_index(ms->engine, server),
    };
}

static bool stores_new_entries(const struct fl_membership *ms, uint64_t server)
{
    struct fl_voter_health health = health_of(ms, server);

    return fl_fitness_of(&health) < FL_UNFIT_LAGS;
}

/* --- Successors --- */

/* Returns the health of a possible successor, which also counts as silent if it is not connected.
 * Otherwise a voter that has just stopped would look fit until its silence had lasted long
 * enough. */
static struct fl_voter_health health_of_successor(const struct fl_membership *ms, uint64_t server)
{
    struct fl_voter_health health = health_of(ms, server);

    health.is_silent = health.is_silent || !ms->ops->is_reachable(ms->ctx, server);
    return health;
}

int fl_membership_hand_over(struct fl_membership *ms, uint64_t now_ms,
                            struct fl_hand_over hand_over)
{
    struct fl_member_list list = fl_member_list_of(ms->engine);
    struct fl_voter_health leader, others[FL_MEMBERS_MAX] = {0};
    unsigned n = 0;
    int r;

    ms->now_ms = now_ms;
    leader = health_of(ms, ms->server);
    for (unsigned i = 0; i < list.n; i++)
        if (list.at[i].role == FL_MEMBER_VOTER && list.at[i].id != ms->server)
            others[n++] = health_of_successor(ms, list.at[i].id);
    r = fl_engine_transfer(ms->engine, now_ms, fl_fitness_choose(hand_over, &leader, others, n));
    if (r == FL_OK)
        fl_engine_limit_transfer(ms->engine, fl_fitness_time_limit_ms(hand_over, &leader));
    return r;
}

int fl_membership_check_successor(struct fl_membership *ms, uint64_t now_ms, uint64_t server)
{
    struct fl_voter_health leader, named;

    ms->now_ms = now_ms;
    leader = health_of(ms, ms->server);
    named = health_of_successor(ms, server);
    return fl_fitness_check(&leader, &named);
}

/* --- Newcomers --- */

static struct fl_newcomer *find_newcomer(struct fl_membership *ms, uint64_t node)
{
    for (unsigned i = 0; i < FL_MEMBERS_MAX; i++)
        if (ms->newcomers[i].node == node)
            return &ms->newcomers[i];
    return NULL;
}

static void forget_newcomer(struct fl_membership *ms, struct fl_newcomer *newcomer)
{
    struct fl_member_list list = fl_member_list_of(ms->engine);
    const struct fl_member_info *member = fl_member_list_find(&list, newcomer->dialled);

    if (newcomer->dialled != 0 && (member == NULL || member->id != newcomer->dialled))
        ms->ops->set_peer(ms->ctx, newcomer->dialled, NULL);
    *newcomer = (struct fl_newcomer){0};
}

static int expect_newcomer(struct fl_membership *ms, uint64_t node, const char *address,
                           struct fl_member_goal goal, uint64_t silence_ms)
{
    struct fl_member_list list = fl_member_list_of(ms->engine);
    struct fl_newcomer *newcomer = find_newcomer(ms, node);

    if (newcomer == NULL)
        newcomer = find_newcomer(ms, 0);
    if (newcomer == NULL)
        return FL_E_BUSY;
    if (strcmp(newcomer->address, address) != 0)
        forget_newcomer(ms, newcomer);
    newcomer->node = node;
    snprintf(newcomer->address, sizeof newcomer->address, "%s", address);
    newcomer->goal = goal;
    newcomer->until_ms = ms->now_ms + NEWCOMER_MS;
    newcomer->silence_ms = silence_ms;
    if (newcomer->dialled == 0 && newest_of(&list, node) == NULL) {
        newcomer->dialled = node;
        ms->ops->set_peer(ms->ctx, node, newcomer->address);
    }
    return FL_OK;
}

/* Returns whether the newcomer runs a release that cannot read our log. It would stop at the first
 * entry that it cannot read, perhaps after it has replaced a voter. */
static bool is_too_old(const struct fl_membership *ms, const struct fl_newcomer *newcomer)
{
    return newcomer->server != 0 && newcomer->level < ms->level;
}

/* Withdraws another member's goal to replace `server`, and returns false if no member has that
 * goal. This is needed if a node was added, and was then replaced before it received anything. Its
 * directory is still empty, so it can be added again with the same server ID, but the member that
 * replaced it would remove it once more. */
static bool withdraw_replacement(struct fl_membership *ms, const struct fl_member_list *list,
                                 uint64_t server)
{
    for (const struct fl_member_info *member = list->at; member != list->at + list->n; member++) {
        if (member->goal.replaces != server)
            continue;
        (void)fl_engine_set_goal(ms->engine, ms->now_ms, member->id, member->address,
                                 (struct fl_member_goal){.votes = member->goal.votes});
        return true;
    }
    return false;
}

/* Adds the newcomer to the configuration as a standby. Returns FL_E_BUSY if that must wait, for
 * example because an older directory of the node still answers. */
static int add_newcomer(struct fl_membership *ms, const struct fl_newcomer *newcomer)
{
    struct fl_member_list list = fl_member_list_of(ms->engine);
    int r;

    if (fl_engine_role(ms->engine) != FL_ROLE_LEADER)
        return FL_E_NOT_LEADER;
    if (newcomer->server == 0 || is_too_old(ms, newcomer) || list.n == FL_MEMBERS_MAX)
        return FL_E_BUSY;
    for (unsigned i = 0; i < list.n; i++)
        if (fl_server_node(list.at[i].id) == newcomer->node &&
            !is_silent_for(ms, list.at[i].id, newcomer->silence_ms))
            return FL_E_BUSY;
    if (withdraw_replacement(ms, &list, newcomer->server))
        return FL_E_BUSY;
    r = fl_engine_set_goal(ms->engine, ms->now_ms, newcomer->server, newcomer->address,
                           newcomer->goal);
    if (r == FL_OK && newest_of(&list, newcomer->node) != NULL)
        fl_info("member",
                "node %" PRIu64
                " returned with an empty data directory: it rejoins the cluster automatically",
                newcomer->node);
    return r;
}

/* The minimum time between two warnings about an empty node that is not replaced automatically. The
 * leader meets such a node again every second. */
#define HINT_EVERY_MS 60000

static void explain_no_replacement(struct fl_membership *ms, uint64_t node)
{
    if (ms->now_ms < ms->next_hint_ms)
        return;
    ms->next_hint_ms = ms->now_ms + HINT_EVERY_MS;
    fl_warn("member",
            "node %" PRIu64 " is empty, but is not replaced automatically, because its `peer` list "
            "names no other member. If it belongs to this cluster, update that list, and run "
            "`fencelock node replace %" PRIu64 "`",
            node, node);
}

/* An empty node with a member's node ID may be meant for another cluster, so its --peer options
 * decide. It is accepted if they name another of our members at the right address. It is also
 * accepted if they name only the node itself, as on the first node of a cluster that began with one
 * node. Otherwise the operator must add it. */
bool fl_membership_may_replace(struct fl_membership *ms, const struct fl_handshake *theirs,
                               const char *dialled)
{
    struct fl_member_list list = fl_member_list_of(ms->engine);
    uint64_t node = fl_server_node(theirs->from), listed;
    char address[FL_HANDSHAKE_ADDRESS_MAX + 1];
    bool names_strangers = false;

    if (ms->auto_replace_ms == 0 || newest_of(&list, node) == NULL ||
        fl_member_list_find(&list, theirs->from) != NULL)
        return false;
    for (const char *at = theirs->members; fl_handshake_next_member(&at, &listed, address);) {
        const struct fl_member_info *member = newest_of(&list, listed);

        if (listed != node && member != NULL && strcmp(member->address, address) == 0)
            return true;
        names_strangers = names_strangers || strcmp(address, dialled) != 0;
    }
    if (names_strangers)
        explain_no_replacement(ms, node);
    return !names_strangers;
}

bool fl_membership_meet(struct fl_membership *ms, uint64_t now_ms,
                        const struct fl_handshake *theirs, const char *dialled, bool is_wanted)
{
    struct fl_member_list list = fl_member_list_of(ms->engine);
    uint64_t server = theirs->from, node = fl_server_node(server);
    const struct fl_member_info *lost = newest_of(&list, node);
    struct fl_newcomer *newcomer;

    ms->now_ms = now_ms;
    if (fl_member_list_find(&list, server) != NULL)
        return false;
    if (is_wanted && lost != NULL && find_newcomer(ms, node) == NULL)
        (void)expect_newcomer(ms, node, dialled, lost->goal, ms->auto_replace_ms);
    newcomer = find_newcomer(ms, node);
    if (newcomer == NULL || strcmp(dialled, newcomer->address) != 0)
        return false;
    newcomer->server =
        theirs->instance == 0 && theirs->verdict != FL_PEER_WRONG_CLUSTER ? server : 0;
    if (newcomer->level != theirs->level && theirs->level < ms->level)
        fl_warn("member", "node %" PRIu64 " " TOO_OLD, node);
    newcomer->level = theirs->level;
    /* We dialled the newcomer by its node ID. After the handshake, the connection is known by the
     * server ID. */
    if (newcomer->dialled == node)
        newcomer->dialled = server;
    return true;
}

void fl_membership_explain_wait(const struct fl_membership *ms, struct fl_buf *out)
{
    const struct fl_newcomer *last = &ms->newcomers[0];
    const char *why;

    for (unsigned i = 1; i < FL_MEMBERS_MAX; i++)
        if (ms->newcomers[i].until_ms > last->until_ms)
            last = &ms->newcomers[i];
    if (last->dialled == 0 || ms->ops->why_unreachable == NULL)
        return;
    why = ms->ops->why_unreachable(ms->ctx, last->dialled);
    if (why != NULL)
        fl_buf_printf(out, "node %" PRIu64 " is not reachable at %s: %s", last->node, last->address,
                      why);
}

/* --- Orders --- */

static bool has_majority_without(const struct fl_membership *ms, const struct fl_member_list *list,
                                 uint64_t node)
{
    unsigned n = 0;

    for (unsigned i = 0; i < list->n; i++)
        n += list->at[i].role == FL_MEMBER_VOTER && fl_server_node(list->at[i].id) != node &&
             stores_new_entries(ms, list->at[i].id);
    return 2 * n > count_voters_except(list, node);
}

/* Removes the node's newest server. If that is the leader itself, it only transfers leadership, and
 * the order must be repeated at the next leader. */
static int remove_node(struct fl_membership *ms, const struct fl_member_list *list, uint64_t node,
                       const char **ret_fault)
{
    const struct fl_member_info *member = newest_of(list, node);
    struct fl_newcomer *newcomer = find_newcomer(ms, node);
    int r;

    if (member == NULL)
        return FL_E_NOT_FOUND;
    if (fl_member_list_find(list, node)->role == FL_MEMBER_VOTER &&
        count_voters_except(list, node) < FL_VOTERS_MIN)
        return FL_E_INVALID;
    if (!has_majority_without(ms, list, node)) {
        *ret_fault = "is needed for a majority: first repair or remove the voters that are "
                     "unreachable or lagging, or whose disk hangs";
        return FL_E_INVALID;
    }
    if (member->id == ms->server) {
        r = fl_membership_hand_over(ms, ms->now_ms,
                                    (struct fl_hand_over){.cause = FL_HAND_OVER_LEAVING});
        if (r == FL_E_NOT_FOUND)
            *ret_fault = "is the leader, and reaches no voter that could take over";
        return r == FL_OK || r == FL_E_BUSY ? FL_E_NOT_LEADER : r;
    }
    r = fl_engine_remove(ms->engine, ms->now_ms, member->id);
    if (r == FL_OK && newcomer != NULL)
        forget_newcomer(ms, newcomer);
    return r;
}

static struct fl_member_goal goal_of_order(const struct fl_member_list *list,
                                           const struct fl_member_order *order)
{
    const struct fl_member_info *member = newest_of(list, order->node_id);
    const struct fl_member_info *old = fl_member_list_find(list, order->replaces);
    struct fl_member_goal goal = member != NULL ? member->goal : (struct fl_member_goal){0};

    if (old != NULL) {
        goal.replaces = old->id;
        goal.votes = goal.votes || old->goal.votes;
    }
    if (order->role == FL_WANT_VOTER || order->role == FL_WANT_STANDBY)
        goal.votes = order->role == FL_WANT_VOTER;
    return goal;
}

/* Returns the reason why the order's goal cannot be reached, or NULL if it can. */
static const char *goal_fault(const struct fl_member_list *list,
                              const struct fl_member_order *order, struct fl_member_goal goal)
{
    const struct fl_member_info *member = fl_member_list_find(list, order->node_id);
    const struct fl_member_info *old = fl_member_list_find(list, order->replaces);

    if (order->replaces == order->node_id)
        return "cannot be replaced by a node with the same ID at another address: give the new "
               "node another ID";
    if (member != NULL && strcmp(member->address, order->address) != 0)
        return "is already a member, at another address";
    if (member != NULL && member->role == FL_MEMBER_VOTER && !goal.votes)
        return "is a voter: to make it a standby, remove it first";
    if (order->replaces != 0 && old == NULL && member == NULL)
        return "cannot replace a node that is not a member";
    if (old != NULL && old->role == FL_MEMBER_VOTER &&
        count_voters_except(list, order->node_id) + goal.votes <= FL_VOTERS_MIN)
        return "cannot replace that node: fewer than three voters would be left";
    for (unsigned i = 0; i < list->n && member == NULL; i++)
        if (strcmp(list->at[i].address, order->address) == 0)
            return "cannot be added: another member has this address";
    return NULL;
}

static int want_node(struct fl_membership *ms, const struct fl_member_list *list,
                     const struct fl_member_order *order, const char **ret_fault)
{
    const struct fl_member_info *member = newest_of(list, order->node_id);
    struct fl_member_goal goal = goal_of_order(list, order);
    const struct fl_newcomer *newcomer = find_newcomer(ms, order->node_id);

    *ret_fault = goal_fault(list, order, goal);
    if (newcomer != NULL && is_too_old(ms, newcomer) &&
        strcmp(newcomer->address, order->address) == 0)
        *ret_fault = TOO_OLD;
    if (*ret_fault != NULL || order->node_id > FL_NODE_ID_MAX ||
        strlen(order->address) > FL_HANDSHAKE_ADDRESS_MAX)
        return FL_E_INVALID;
    if (member == NULL || (member->id != ms->server && !ms->ops->is_reachable(ms->ctx, member->id)))
        return list->n == FL_MEMBERS_MAX ? FL_E_INVALID
                                         : expect_newcomer(ms, order->node_id, order->address, goal,
                                                           2 * ms->election_timeout_ms);
    if (order->role == FL_WANT_UNSTATED)
        return FL_E_EXISTS;
    if (goal.votes == member->goal.votes && goal.replaces == member->goal.replaces)
        return FL_OK;
    return fl_engine_set_goal(ms->engine, ms->now_ms, member->id, order->address, goal);
}

/* Returns whether `member` is a standby that no longer answers, and so must not be promoted. The
 * engine promotes a standby as soon as it has the whole log. In a busy cluster, a dead standby
 * never gets that far, but in a quiet cluster it may still have the whole log, and would become a
 * voter at once. */
static bool is_dead_standby(const struct fl_membership *ms, const struct fl_member_info *member)
{
    uint64_t match = fl_engine_match_index(ms->engine, member->id);

    return member->role != FL_MEMBER_VOTER && match != 0 &&
           (!ms->ops->is_reachable(ms->ctx, member->id) ||
            (match == fl_engine_last_index(ms->engine) && !is_answering(ms, member->id)));
}

static int promote_node(struct fl_membership *ms, const struct fl_member_info *member,
                        const char **ret_fault)
{
    if (member != NULL && is_dead_standby(ms, member)) {
        *ret_fault = "does not answer the leader, so it stays a standby: start it first";
        return FL_E_INVALID;
    }
    return fl_engine_promote(ms->engine, ms->now_ms, member != NULL ? member->id : 0);
}

int fl_membership_order(struct fl_membership *ms, uint64_t now_ms,
                        const struct fl_member_order *order, const char **ret_fault)
{
    struct fl_member_list list = fl_member_list_of(ms->engine);
    const struct fl_member_info *member = fl_member_list_find(&list, order->node_id);

    ms->now_ms = now_ms;
    if (fl_engine_role(ms->engine) != FL_ROLE_LEADER)
        return FL_E_NOT_LEADER;
    switch (order->type) {
    case FL_REQ_ADD_NODE:
        return want_node(ms, &list, order, ret_fault);
    case FL_REQ_PROMOTE_NODE:
        return promote_node(ms, member, ret_fault);
    case FL_REQ_REMOVE_NODE:
        return remove_node(ms, &list, order->node_id, ret_fault);
    default:
        return FL_E_UNSUPPORTED;
    }
}

/* --- This node's own address ---
 *
 * The other nodes send their answers to the address that the log records, and not to the one in our
 * `peer` option. A single node works with any address, so it often starts with a loopback address,
 * which is corrected only when the cluster is to grow. The only voter needs nobody's answer to
 * commit an entry, so it can record the new address itself. With several voters, the operator must
 * replace the node. */

/* Returns this node's entry in the list if its address differs from the `peer` option, and
 * otherwise NULL. */
static const struct fl_member_info *outdated_record(const struct fl_membership *ms,
                                                    const struct fl_member_list *list)
{
    const struct fl_member_info *own = fl_member_list_find(list, ms->server);

    return own != NULL && strcmp(own->address, ms->address) != 0 ? own : NULL;
}

static bool is_only_voter(const struct fl_member_list *list, const struct fl_member_info *member)
{
    return member->role == FL_MEMBER_VOTER &&
           count_voters_except(list, fl_server_node(member->id)) == 0;
}

/* Whether the address leads every machine to itself, as a loopback or wildcard address does. */
static bool is_local(const char *address)
{
    static const char *const starts[] = {"127.", "localhost:", "[::1]:", "0.0.0.0:", "[::]:", "*:"};

    for (size_t i = 0; i < FL_ARRAY_LEN(starts); i++)
        if (fl_str_has_prefix(fl_str_from(address), fl_str_from(starts[i])))
            return true;
    return false;
}

/* Whether this node may record its configured address. Standbys and separate gateways on other
 * machines follow the record, so they would lose a voter that changed to a local address. */
static bool may_record(const struct fl_membership *ms, const struct fl_member_list *list,
                       const struct fl_member_info *own)
{
    return is_only_voter(list, own) && (!is_local(ms->address) || is_local(own->address));
}

void fl_membership_review_address(const struct fl_membership *ms)
{
    struct fl_member_list list = fl_member_list_of(ms->engine);
    const struct fl_member_info *own = outdated_record(ms, &list);

    if (own == NULL || may_record(ms, &list, own))
        return;
    fl_warn("member",
            "`peer` gives this node the address %s, but the other nodes connect to its recorded "
            "address %s. If they cannot reach it there, %s",
            ms->address, own->address,
            is_only_voter(&list, own)
                ? "set `peer` to an address that other machines can use"
                : "return it to that address, or replace it with a node that has a new ID");
}

static void record_own_address(struct fl_membership *ms)
{
    struct fl_member_list list = fl_member_list_of(ms->engine);
    const struct fl_member_info *own = outdated_record(ms, &list);
    char former[FL_HANDSHAKE_ADDRESS_MAX + 1];

    if (own == NULL || !may_record(ms, &list, own))
        return;
    snprintf(former, sizeof former, "%s", own->address);
    if (fl_engine_set_goal(ms->engine, ms->now_ms, ms->server, ms->address, own->goal) != FL_OK)
        return;
    fl_info("member", "this node is the only voter, and changes its peer address from %s to %s",
            former, ms->address);
    /* A standby cannot receive that entry while its answers go to the former address. So we close
     * our connections. They are opened again at once, with a greeting that has the new address. */
    for (unsigned i = 0; i < list.n; i++)
        if (fl_server_node(list.at[i].id) != fl_server_node(ms->server))
            ms->ops->set_peer(ms->ctx, list.at[i].id, NULL);
}

/* --- Steps towards the goals. Each function returns true if it has taken a step. --- */

static bool drop_directory(struct fl_membership *ms, const struct fl_member_info *old,
                           const struct fl_member_info *newest)
{
    FL_ASSERT(old->id != newest->id && fl_server_node(old->id) == fl_server_node(newest->id));
    if (is_answering(ms, old->id)) /* the old directory was not lost after all */
        return fl_engine_remove(ms->engine, ms->now_ms, newest->id) == FL_OK;
    return (old->role != FL_MEMBER_VOTER || has_caught_up(ms, newest->id)) &&
           fl_engine_remove(ms->engine, ms->now_ms, old->id) == FL_OK;
}

static bool approach_goal(struct fl_membership *ms, const struct fl_member_list *list,
                          const struct fl_member_info *member)
{
    uint64_t node = fl_server_node(member->id);
    const struct fl_member_info *newest = newest_of(list, node);
    const char *fault;

    FL_ASSERT(fl_engine_role(ms->engine) == FL_ROLE_LEADER);
    if (newest != NULL && member != newest)
        return drop_directory(ms, member, newest);
    if (member != fl_member_list_find(list, node) || !has_caught_up(ms, member->id))
        return false;
    if (member->goal.votes && member->role != FL_MEMBER_VOTER)
        return promote_node(ms, member, &fault) == FL_OK;
    return fl_member_list_find(list, member->goal.replaces) != NULL &&
           remove_node(ms, list, fl_server_node(member->goal.replaces), &fault) == FL_OK;
}

void fl_membership_step(struct fl_membership *ms, uint64_t now_ms)
{
    struct fl_member_list list;

    ms->now_ms = now_ms;
    record_own_address(ms);
    for (unsigned i = 0; i < FL_MEMBERS_MAX; i++) {
        struct fl_newcomer *newcomer = &ms->newcomers[i];

        if (newcomer->node != 0 &&
            (add_newcomer(ms, newcomer) != FL_E_BUSY || now_ms >= newcomer->until_ms))
            forget_newcomer(ms, newcomer);
    }
    list = fl_member_list_of(ms->engine);
    for (unsigned i = 0; i < list.n && fl_engine_role(ms->engine) == FL_ROLE_LEADER; i++)
        if (approach_goal(ms, &list, &list.at[i]))
            return;
}
