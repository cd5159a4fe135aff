#include "cli/kubernetes/kube_plan.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

/* The number of voters that a cluster needs to keep serving while one node restarts. A cluster may
 * have fewer after a manual restore. */
#define VOTERS_MIN 3
/* With at least this many zones, evenly spread nodes survive the loss of one zone. */
#define ZONES_ENOUGH 3

#define UNCHANGED   "; no working node was stopped"
#define IMPORT_STEP "run \"fencelock access import\" in a pod while 0.13.0 still runs"

static const struct kube_step done = {.action = KUBE_DONE};

__attribute__((format(printf, 3, 4))) static struct kube_step
step_of(enum kube_action action, unsigned nodes, const char *format, ...)
{
    struct kube_step step = {.action = action, .nodes = nodes};
    va_list args;

    va_start(args, format);
    (void)vsnprintf(step.text, sizeof step.text, format, args);
    va_end(args);
    return step;
}

static bool is_voter(const struct kube_pod *pod)
{
    return pod->role != KUBE_NO_MEMBER && pod->role != KUBE_STANDBY;
}

/* Returns whether a member of the cluster is one of this release's nodes. A pod has many addresses,
 * so the member's ID normally decides. Only if no pod should have that ID is the address used, to
 * tell a node that the release left behind from one that runs elsewhere. */
static bool is_of_release(const struct kube_state *s, struct kube_member member)
{
    return member.id <= KUBE_NODES_MAX &&
           (member.id <= s->nodes || member.id <= s->replicas || member.names_pod);
}

void kube_state_add_member(struct kube_state *s, struct kube_member member)
{
    if (!is_of_release(s, member)) {
        s->lists_restored_node = s->lists_restored_node || member.id == KUBE_RESTORED_NODE;
        if (member.role != KUBE_VOTER && member.role != KUBE_STANDBY)
            s->other_voter_down = (unsigned)member.id;
    } else if (!is_voter(&s->pods[member.id])) { /* a node being replaced is listed twice */
        s->pods[member.id].role = member.role;
    }
}

/* --- Questions about one pod --- */

typedef bool pod_test(const struct kube_state *s, const struct kube_pod *pod);

static bool can_restart(const struct kube_pod *pod)
{
    return pod->phase != KUBE_ABSENT && pod->phase != KUBE_STRANDED;
}

static bool is_ready(const struct kube_state *s, const struct kube_pod *pod)
{
    (void)s;
    return pod->phase == KUBE_READY;
}

static bool is_stranded(const struct kube_state *s, const struct kube_pod *pod)
{
    (void)s;
    return pod->phase == KUBE_STRANDED;
}

/* Returns whether the pod has yet to be placed on a machine. The scheduler might give such a pod
 * the place that a restarting node frees. */
static bool needs_machine(const struct kube_state *s, const struct kube_pod *pod)
{
    (void)s;
    return pod->phase == KUBE_UNSCHEDULED || pod->phase == KUBE_ABSENT;
}

static bool is_empty(const struct kube_state *s, const struct kube_pod *pod)
{
    (void)s;
    return pod->directory == KUBE_EMPTY && can_restart(pod);
}

static bool is_outdated(const struct kube_state *s, const struct kube_pod *pod)
{
    (void)s;
    return pod->revision != KUBE_CURRENT && pod->phase != KUBE_ABSENT;
}

static bool has_other_peers(const struct kube_state *s, const struct kube_pod *pod)
{
    return pod->revision == KUBE_OTHER_PEERS && can_restart(pod) &&
           (s->members != KUBE_NO_LEADER || pod->directory == KUBE_HAS_DATA);
}

static bool switches_tls(const struct kube_state *s, const struct kube_pod *pod)
{
    return can_restart(pod) && pod->has_tls != s->wants_tls;
}

static bool serves_with_other_secret(const struct kube_state *s, const struct kube_pod *pod)
{
    return pod->phase == KUBE_READY && pod->has_tls && pod->has_own_ca != s->wants_own_ca;
}

static bool would_lose_security(const struct kube_state *s, const struct kube_pod *pod)
{
    /* The operator must be able to undo a `rules = cluster` that has locked everybody out. With
     * 0.13.0, such a pod is ready. */
    bool has_rules = pod->has_rules && !(pod->needs_document && s->document == KUBE_NO_DOCUMENT);

    return pod->phase == KUBE_READY &&
           ((pod->has_tls && !s->wants_tls) || (has_rules && !s->wants_document));
}

static bool runs_without_document(const struct kube_state *s, const struct kube_pod *pod)
{
    (void)s;
    return pod->phase != KUBE_ABSENT && !pod->needs_document;
}

/* Returns whether the node takes part in the cluster, but admits no client (KP14). */
static bool awaits_document(const struct kube_state *s, const struct kube_pod *pod)
{
    return pod->has_leader && pod->needs_document && s->document != KUBE_HAS_DOCUMENT &&
           can_restart(pod);
}

static bool has_leader(const struct kube_state *s, const struct kube_pod *pod)
{
    (void)s;
    return pod->has_leader;
}

static bool is_member(const struct kube_state *s, const struct kube_pod *pod)
{
    (void)s;
    return pod->role != KUBE_NO_MEMBER;
}

/* Returns whether the pod's node is known not to be a voter. If the list of members is unknown,
 * every pod counts as a voter. */
static bool is_outsider(const struct kube_state *s, const struct kube_pod *pod)
{
    return s->members == KUBE_MEMBERS_KNOWN && !is_voter(pod);
}

/* Returns whether the pod is ready and, unless the members are hidden, the leader lists it as a
 * healthy voter. The leader notices a dead machine at once, whereas Kubernetes takes most of a
 * minute. */
static bool is_working_voter(const struct kube_state *s, const struct kube_pod *pod)
{
    return pod->phase == KUBE_READY &&
           (s->members == KUBE_MEMBERS_HIDDEN || pod->role == KUBE_VOTER);
}

static bool is_voter_down(const struct kube_state *s, const struct kube_pod *pod)
{
    return !is_outsider(s, pod) && !is_working_voter(s, pod);
}

/* Returns whether the node is a voter that lags, is short of memory, or has a full or hanging disk
 * (KP7). If the list of members is hidden, we assume this of any node that has a leader but is not
 * ready. */
static bool is_impaired(const struct kube_state *s, const struct kube_pod *pod)
{
    if (!can_restart(pod))
        return false;
    if (s->members == KUBE_MEMBERS_HIDDEN)
        return pod->has_leader && pod->phase != KUBE_READY;
    return pod->role == KUBE_FULL_VOTER || pod->role == KUBE_HANGING_VOTER ||
           pod->role == KUBE_LAGGING_VOTER || pod->role == KUBE_STARVED_VOTER;
}

static bool takes_releases(const struct kube_state *s, const struct kube_pod *pod)
{
    bool lacks_room = pod->role == KUBE_FULL_VOTER || pod->role == KUBE_STARVED_VOTER;

    return is_working_voter(s, pod) || (pod->phase == KUBE_READY && lacks_room);
}

/* Returns whether the node might still be voting, so that stopping it could cost a vote (KP8). On
 * an overloaded machine, a node can vote although all probes and requests time out. */
static bool may_vote(const struct kube_state *s, const struct kube_pod *pod)
{
    if (is_outsider(s, pod))
        return false;
    if (pod->phase == KUBE_READY || pod->role == KUBE_VOTER || is_impaired(s, pod))
        return true;
    if (s->cluster_id[0] == '\0' || s->is_restoring)
        return false; /* there is no cluster whose majority needs protecting */
    /* Prefer the node's own answer, which is more recent than the status of its pod. */
    return pod->directory == KUBE_SILENT ? pod->phase == KUBE_UNREADY
                                         : pod->directory == KUBE_HAS_DATA;
}

/* Returns whether the pod is outdated and certainly not voting. Restarting such a pod costs no
 * vote, and the new settings may repair it. */
static bool is_outdated_and_idle(const struct kube_state *s, const struct kube_pod *pod)
{
    return is_outdated(s, pod) && can_restart(pod) && !may_vote(s, pod);
}

static bool has_old_directory(const struct kube_state *s, const struct kube_pod *pod)
{
    return is_outsider(s, pod) && pod->role == KUBE_NO_MEMBER && can_restart(pod) &&
           (pod->directory == KUBE_HAS_DATA || (pod->phase == KUBE_CRASHING && !pod->has_order));
}

static bool may_be_added(const struct kube_state *s, const struct kube_pod *pod)
{
    return is_outsider(s, pod) && (is_empty(s, pod) || pod->role == KUBE_STANDBY);
}

static bool is_unready_outsider(const struct kube_state *s, const struct kube_pod *pod)
{
    return is_outsider(s, pod) && pod->phase != KUBE_READY;
}

static bool has_data(const struct kube_state *s, const struct kube_pod *pod)
{
    (void)s;
    return pod->directory == KUBE_HAS_DATA;
}

static bool is_starting(const struct kube_state *s, const struct kube_pod *pod)
{
    (void)s;
    return pod->directory == KUBE_SILENT && pod->phase != KUBE_CRASHING;
}

static bool is_in_successor(const struct kube_state *s, const struct kube_pod *pod)
{
    return s->emptied_id[0] != '\0' && pod->directory == KUBE_HAS_DATA &&
           strcmp(pod->cluster_id, s->emptied_id) != 0;
}

static bool must_be_emptied(const struct kube_state *s, const struct kube_pod *pod)
{
    if (s->emptied_id[0] != '\0' && strcmp(pod->cluster_id, s->emptied_id) != 0)
        return false;
    return !is_empty(s, pod) &&
           (!pod->has_order || (pod->directory == KUBE_HAS_DATA && can_restart(pod)));
}

/* --- Sets of nodes --- */

static unsigned wanted_nodes(const struct kube_state *s)
{
    return KUBE_BIT(s->nodes + 1) - KUBE_BIT(1);
}

static unsigned those_up_to(const struct kube_state *s, unsigned last, pod_test *test)
{
    unsigned nodes = 0;

    for (unsigned i = 1; i <= last; i++)
        nodes |= test(s, &s->pods[i]) ? KUBE_BIT(i) : 0;
    return nodes;
}

/* Returns the mask of the nodes that pass `test`, among the nodes that the change asks for. */
static unsigned those(const struct kube_state *s, pod_test *test)
{
    return those_up_to(s, s->nodes, test);
}

static unsigned highest(unsigned nodes)
{
    unsigned i = KUBE_RESTORED_NODE;

    while (i > 0 && (nodes & KUBE_BIT(i)) == 0)
        i--;
    return i;
}

static unsigned count(unsigned nodes)
{
    return (unsigned)__builtin_popcount(nodes);
}

static bool is_majority(const struct kube_state *s, unsigned nodes)
{
    return count(nodes) > s->nodes / 2;
}

static const char *trouble_of(const struct kube_state *s, unsigned node)
{
    const struct kube_pod *pod = &s->pods[node];

    if (pod->role == KUBE_FULL_VOTER)
        return "its disk is full";
    if (pod->role == KUBE_HANGING_VOTER)
        return "its disk hangs";
    if (pod->role == KUBE_STARVED_VOTER)
        return "it is short of memory";
    if (pod->role == KUBE_LAGGING_VOTER)
        return "it lags behind the leader: \"fencelock status\" names the cause";
    if (pod->phase != KUBE_READY)
        return pod->why;
    if (s->members == KUBE_NO_LEADER)
        return s->members_why;
    return is_voter(pod) ? "its pod is ready, but the leader cannot reach its peer port"
                         : "its pod is ready, but the node is not a voter yet";
}

/* --- Steps that several plans share --- */

static struct kube_step refuse_less_security(const struct kube_state *s)
{
    if (s->wants_tls || !s->pods[highest(those(s, would_lose_security))].has_tls)
        return step_of(KUBE_REFUSE, 0,
                       "this change turns off the nodes' access rules, but the cluster's stored "
                       "rules would still apply. Did you forget to pass your Helm values? If the "
                       "cluster has an access document, set \"access: cluster\". If its rules are "
                       "files, first " IMPORT_STEP UNCHANGED);
    return step_of(
        KUBE_REFUSE, 0,
        "this change turns off TLS, which would cause an outage. Did you forget to pass your Helm "
        "values? If you do want to turn TLS off, delete the StatefulSet first" UNCHANGED);
}

/* Returns whether an existing release would get a CA that its clients do not have (KP13). */
static bool gets_new_ca(const struct kube_state *s)
{
    bool exists = s->cluster_id[0] != '\0' || those(s, is_ready) != 0;

    return exists && s->wants_own_ca && (s->is_certificate_missing || those(s, switches_tls) != 0);
}

static struct kube_step refuse_new_ca(const struct kube_state *s)
{
    if (those(s, switches_tls) != 0)
        return step_of(KUBE_REFUSE, 0,
                       "the chart turns on TLS by default, but this release runs without it, so "
                       "its clients would lose their locks. If only trusted pods can reach it, set "
                       "config.trusted_network to true. Otherwise follow \"Secure the cluster\" on "
                       "the Kubernetes page of the manual" UNCHANGED);
    return step_of(KUBE_REFUSE, 0,
                   "this release has a cluster, but not the Secret with the chart's CA, and its "
                   "clients would not trust a new CA. Did you forget to pass your Helm values? If "
                   "the cluster ran without TLS, set config.trusted_network to true. If the Secret "
                   "is lost, see \"Switch from the chart's CA\" on the Kubernetes page of the "
                   "manual" UNCHANGED);
}

/* Returns whether the change leaves the chart's CA or returns to it, although the running nodes
 * have not accepted the new certificate (KP13). One that is not issued yet cannot be tested. */
static bool switches_to_untrusted_ca(const struct kube_state *s)
{
    return those(s, serves_with_other_secret) != 0 &&
           (s->is_certificate_missing || s->members == KUBE_NO_LEADER);
}

static struct kube_step refuse_untrusted_ca(const struct kube_state *s)
{
    if (s->wants_own_ca)
        return step_of(KUBE_REFUSE, 0,
                       "this change switches to the chart's CA, with which a node would find no "
                       "leader: %s. Did you forget to pass your Helm values? Keep tls.secret or "
                       "tls.issuer" UNCHANGED,
                       s->members_why);
    return step_of(KUBE_REFUSE, 0,
                   "the nodes use the chart's CA, and may not accept the new certificate: %s. "
                   "Follow \"Switch from the chart's CA\" on the Kubernetes page of the "
                   "manual" UNCHANGED,
                   s->is_certificate_missing ? "tls.issuer has not issued it yet" : s->members_why);
}

/* Returns whether the change would lock out the clients of an existing cluster (KP12). If all pods
 * have the setting already, only a leader can tell that the document is missing. */
static bool lacks_document(const struct kube_state *s)
{
    return s->wants_document && s->document == KUBE_NO_DOCUMENT && s->cluster_id[0] != '\0' &&
           !s->is_restoring &&
           (s->replicas == 0 || those(s, runs_without_document) != 0 || those(s, has_leader) != 0);
}

static struct kube_step refuse_without_document(const struct kube_state *s)
{
    return step_of(KUBE_REFUSE, 0,
                   "\"access: cluster\", which is the default, would lock out the clients of "
                   "cluster %s, in which no access document was found. If it has files with rules "
                   "or credentials, or limits for clients, " IMPORT_STEP ". Otherwise set "
                   "config.trusted_network to true, until you have followed \"Secure the "
                   "cluster\" on the Kubernetes page of the manual" UNCHANGED,
                   s->cluster_id);
}

static struct kube_step refuse_without_rights(const struct kube_state *s)
{
    return step_of(KUBE_REFUSE, 0,
                   "cannot add or remove nodes: %s. Give the nodes' certificate the \"admin\" "
                   "right, or set adminKey",
                   s->members_why);
}

static struct kube_step refuse_beside_stranded(unsigned node)
{
    return step_of(KUBE_REFUSE, 0,
                   "this change restarts nodes, but the machine of node %u does not answer: "
                   "stopping another node could leave the cluster without a majority. Repair or "
                   "delete that machine first" UNCHANGED,
                   node);
}

static struct kube_step refuse_old_image(const struct kube_state *s)
{
    return step_of(KUBE_REFUSE, 0,
                   "the cluster uses format level %u, which this image cannot read. Use the "
                   "release that the nodes run, or a later one" UNCHANGED,
                   s->unreadable_level);
}

static struct kube_step refuse_missing_file(const struct kube_state *s)
{
    return step_of(KUBE_REFUSE, 0,
                   "%s needs the file \"%s\", but its Secret does not exist or lacks that file. "
                   "Correct %s, or create the Secret first" UNCHANGED,
                   s->missing_value, s->missing_file, s->missing_value);
}

/* Returns whether the voters among nodes 1 to `last` would still have a majority after one more
 * failure. */
static bool has_spare_voter(const struct kube_state *s, unsigned last)
{
    unsigned voters = 0;

    for (unsigned i = 1; i <= last; i++)
        voters += is_voter(&s->pods[i]);
    return count(those_up_to(s, last, is_working_voter)) > voters / 2 + 1;
}

/* Returns the step that removes the next surplus node from the cluster, or KUBE_DONE if there is
 * none. Nodes that are down are removed first, because until then the majority may need the working
 * ones. */
static struct kube_step remove_surplus(const struct kube_state *s)
{
    unsigned surplus = those_up_to(s, KUBE_NODES_MAX, is_member) & ~wanted_nodes(s);
    unsigned working = those_up_to(s, KUBE_NODES_MAX, is_working_voter);
    unsigned node = highest((surplus & ~working) != 0 ? surplus & ~working : surplus);
    unsigned down = highest(wanted_nodes(s) & ~working);

    if (surplus == 0)
        return done;
    if (!is_majority(s, working & wanted_nodes(s)))
        return step_of(KUBE_REFUSE, 0,
                       "nodes 1 to %u would have no majority: node %u is down (%s)" UNCHANGED,
                       s->nodes, down, trouble_of(s, down));
    if (has_spare_voter(s, KUBE_NODES_MAX) && !has_spare_voter(s, s->nodes))
        return step_of(
            KUBE_REFUSE, 0,
            "after scaling down to nodes 1 to %u, one more failure would cause an outage, because "
            "node %u is down (%s). Repair that node first. To scale down anyway, run \"fencelock "
            "node remove %u\", and repeat this change" UNCHANGED,
            s->nodes, down, trouble_of(s, down), highest(surplus & working));
    return step_of(KUBE_REMOVE, KUBE_BIT(node), "removing node %u from the cluster", node);
}

/* --- Before the manifests are applied --- */

struct kube_step kube_plan_nothing(const struct kube_state *s)
{
    (void)s;
    return done;
}

struct kube_step kube_plan_before(const struct kube_state *s)
{
    bool is_serving = those(s, is_ready) != 0, is_switching = those(s, switches_tls) != 0;
    bool is_resizing = s->nodes != s->replicas && s->cluster_id[0] != '\0';
    unsigned pending = highest(those(s, needs_machine));

    if (s->unreadable_level != 0 && !s->is_restoring)
        return refuse_old_image(s);
    if (gets_new_ca(s))
        return refuse_new_ca(s);
    if (s->replicas == 0)
        return lacks_document(s) ? refuse_without_document(s) : done;
    /* If no node serves, continue: the same deployment may still create the Secret. */
    if (is_serving && s->missing_file != NULL)
        return refuse_missing_file(s);
    if (those(s, would_lose_security) != 0)
        return refuse_less_security(s);
    if (lacks_document(s))
        return refuse_without_document(s);
    if (switches_to_untrusted_ca(s))
        return refuse_untrusted_ca(s);
    /* The remaining checks protect the majority, which a restore gives up anyway. */
    if (s->is_restoring)
        return done;
    if (is_resizing && is_switching)
        return step_of(KUBE_REFUSE, 0, "change TLS and the number of nodes separately" UNCHANGED);
    if ((those(s, switches_tls) & those(s, is_ready)) != 0 && pending != 0)
        return step_of(
            KUBE_REFUSE, 0,
            "turning on TLS restarts all nodes at once, but node %u has no machine (%s). Its pod "
            "could take the machine of a restarting node, so make room for it first" UNCHANGED,
            pending, trouble_of(s, pending));
    if (is_serving && !is_switching && s->members == KUBE_NO_LEADER)
        return step_of(KUBE_REFUSE, 0,
                       "with the new CA, certificate or cluster name, a node would find no leader: "
                       "%s" UNCHANGED,
                       s->members_why);
    if (is_resizing && s->members == KUBE_MEMBERS_HIDDEN)
        return refuse_without_rights(s);
    if (is_resizing && s->nodes < s->replicas && s->members == KUBE_NO_LEADER)
        return step_of(KUBE_REFUSE, 0, "cannot remove nodes: the cluster has no leader" UNCHANGED);
    if (is_serving && s->has_other_template && those(s, is_stranded) != 0)
        return refuse_beside_stranded(highest(those(s, is_stranded)));
    return remove_surplus(s);
}

struct kube_step kube_plan_orphaning(const struct kube_state *s)
{
    return s->stateful_set == KUBE_DELETING
               ? step_of(KUBE_WAIT, 0, "the StatefulSet is being replaced; its pods keep running")
               : done;
}

/* --- After the manifests are applied --- */

/* This also waits until the controller has seen the new StatefulSet, because until then outdated
 * pods look current. */
struct kube_step kube_plan_arrival(const struct kube_state *s)
{
    if (s->missing_file != NULL)
        return refuse_missing_file(s);
    if (s->has_other_template || s->replicas != s->nodes || s->stateful_set != KUBE_OBSERVED)
        return step_of(KUBE_WAIT, 0, "the StatefulSet does not have the new settings");
    return done;
}

/* Returns whether the cluster could no longer release locks if `node` stopped. A follower whose
 * disk hangs is never needed, because it stores nothing. A leader whose disk hangs may be, because
 * it still answers heartbeats. */
static bool is_needed_for_releases(const struct kube_state *s, unsigned node)
{
    if (s->pods[node].role == KUBE_HANGING_VOTER && node != s->leader)
        return false;
    return !is_majority(s, those(s, takes_releases) & ~KUBE_BIT(node));
}

/* A restore must wait for the nodes' answers, because their volumes may hold a cluster that the
 * operator did not ask to replace. */
struct kube_step kube_plan_identifying(const struct kube_state *s)
{
    unsigned node = highest(those(s, is_starting));

    if (s->cluster_id[0] != '\0' || node == 0)
        return done;
    return step_of(
        KUBE_WAIT, 0,
        "node %u may still have the data of an existing cluster, but does not answer (%s)", node,
        s->pods[node].why);
}

/* Returns whether the disruption budget is used up by pods that only this Job can make ready: new
 * nodes, or several voters that are impaired (KP7) or wait for a document (KP14). An eviction would
 * then wait for ever. Bypassing the budget is safe, because no drain can stop a voter either. */
static bool budget_is_spent(const struct kube_state *s, unsigned node)
{
    unsigned unready = (those(s, is_impaired) | those(s, awaits_document)) & ~those(s, is_ready);

    return those(s, is_unready_outsider) != 0 ||
           ((unready & KUBE_BIT(node)) != 0 && count(unready) > 1);
}

/* Chooses which of the `outdated` nodes restarts next. The nodes that the cluster needs least go
 * first. */
static unsigned choose_next(const struct kube_state *s, unsigned outdated)
{
    unsigned down = outdated & those(s, is_voter_down);
    unsigned useless = down & ~those(s, takes_releases);
    unsigned choice = useless != 0 ? useless : down != 0 ? down : outdated;
    unsigned followers = choice & ~KUBE_BIT(s->leader);

    return highest(followers != 0 ? followers : choice);
}

static struct kube_step restart_next(const struct kube_state *s, unsigned outdated)
{
    unsigned node = choose_next(s, outdated);
    unsigned down = those(s, is_voter_down), impaired = those(s, is_impaired);

    /* KP7: impaired nodes do not wait for each other, because the change may repair them. */
    if ((impaired & KUBE_BIT(node)) != 0 && !is_needed_for_releases(s, node))
        down &= ~impaired;
    if (awaits_document(s, &s->pods[node]))
        down &= ~those(s, awaits_document);
    if (those(s, is_stranded) != 0)
        return refuse_beside_stranded(highest(those(s, is_stranded)));
    down = (down | those(s, needs_machine)) & ~KUBE_BIT(node);
    if (down != 0 && s->pods[node].phase != KUBE_READY)
        return step_of(
            KUBE_WAIT, 0,
            "node %u is down (%s). Node %u is not ready either, but may still vote, so it must not "
            "restart yet. If only this change can repair node %u, delete its pod",
            highest(down), trouble_of(s, highest(down)), node, node);
    if (down != 0)
        return step_of(KUBE_WAIT, 0, "node %u is down (%s), so node %u must not restart yet",
                       highest(down), trouble_of(s, highest(down)), node);
    if (s->other_voter_down != 0)
        return step_of(KUBE_WAIT, 0, "node %u is down, so node %u must not restart yet",
                       s->other_voter_down, node);
    if (s->has_newly_ready_pod && is_working_voter(s, &s->pods[node]))
        return step_of(KUBE_WAIT, 0,
                       "clients may still be reconnecting, so node %u must not restart yet", node);
    return step_of(budget_is_spent(s, node) ? KUBE_RESTART : KUBE_EVICT, KUBE_BIT(node),
                   "restarting node %u", node);
}

static unsigned those_in_zone_of(const struct kube_state *s, unsigned node)
{
    unsigned nodes = 0;

    for (unsigned i = 1; i <= s->nodes; i++)
        nodes |= strcmp(s->pods[i].zone, s->pods[node].zone) == 0 ? KUBE_BIT(i) : 0;
    return nodes;
}

static struct kube_step refuse_uneven_zones(const struct kube_state *s, unsigned crowded,
                                            unsigned fewest)
{
    return step_of(
        KUBE_REFUSE, 0,
        "zone \"%s\" has %u of the %u nodes, and another zone has %u, so the nodes are unevenly "
        "spread. Add a machine to the zone with fewer nodes. Before that, delete the StatefulSet "
        "(its pods would block drains) and its empty volume claims. Then repeat the command. For "
        "other choices, see \"Zones and machines\" on the Kubernetes page of the manual%s%s",
        s->pods[crowded].zone, count(those_in_zone_of(s, crowded)), s->nodes, fewest,
        s->scout_why[0] != '\0'
            ? ". For the scout pod, which tests for unused zones, the scheduler reports: "
            : "",
        s->scout_why);
}

/* Returns the step that forms a new cluster, provided that the nodes are spread evenly over the
 * zones (KP9). This must be checked now, because afterwards the volumes tie the nodes to their
 * zones. */
static struct kube_step form_cluster(const struct kube_state *s)
{
    unsigned zones = 0, crowded = 0, most = 0, fewest = s->nodes;

    if (s->wants_document && !s->wants_tls)
        return step_of(KUBE_REFUSE, 0,
                       "a new cluster with \"access: cluster\" needs TLS, because the nodes' "
                       "certificate is its first administrator. Set tls, or remove "
                       "config.trusted_network");
    for (unsigned i = 1; i <= s->nodes; i++) {
        unsigned nodes = those_in_zone_of(s, i);

        if (s->pods[i].zone[0] == '\0' || i != highest(nodes))
            continue;
        zones++;
        fewest = count(nodes) < fewest ? count(nodes) : fewest;
        if (count(nodes) > most) {
            most = count(nodes);
            crowded = i;
        }
    }
    if (most > fewest + 1)
        return refuse_uneven_zones(s, crowded, fewest);
    if (most <= 1 || zones >= ZONES_ENOUGH || s->unused_zone == KUBE_UNUSED_ZONE_NONE)
        return step_of(KUBE_FORM, wanted_nodes(s), "forming a new cluster");
    if (s->unused_zone == KUBE_UNUSED_ZONE_FOUND)
        return refuse_uneven_zones(s, crowded, 0);
    if (s->scout_why[0] != '\0')
        return step_of(KUBE_SCOUT, KUBE_BIT(crowded),
                       "the scout pod, which tests for unused zones, cannot be scheduled (%s)",
                       s->scout_why);
    return step_of(KUBE_SCOUT, KUBE_BIT(crowded),
                   "scheduling a test pod, to find out whether any zone has no Fencelock node");
}

/* Returns a step that waits for `node` to join the cluster that is being formed. One node reports
 * the new cluster's ID before the others do. */
static struct kube_step await_formation(const struct kube_state *s, unsigned node)
{
    return step_of(KUBE_WAIT, 0, "node %u has not joined the new cluster %s yet (%s)", node,
                   s->cluster_id, s->pods[node].why);
}

static struct kube_step refuse_second_cluster(const struct kube_state *s)
{
    unsigned survivor = highest(those(s, has_data));

    if (survivor != 0)
        return step_of(KUBE_REFUSE, 0,
                       "most volumes of cluster %s are empty. The chart does not start over, "
                       "because a new cluster would grant locks that "
                       "are still held. Check that the right volumes are mounted. If they are, you "
                       "must restore. The volume of node %u "
                       "has survived, and is usually newer than a backup: restore from it, as in "
                       "\"Restore\" on the Kubernetes page of the manual. To use a backup instead, "
                       "add --set-string restore.cluster=%s",
                       s->cluster_id, survivor, s->cluster_id);
    return step_of(KUBE_REFUSE, 0,
                   "most volumes of cluster %s are empty. The chart does not start over, because a "
                   "new cluster would grant locks that "
                   "are still held. Check that the right volumes are mounted. To restore a backup, "
                   "add --set-string restore.cluster=%s. Without a backup, see \"Restore\" on the "
                   "Kubernetes page of the manual",
                   s->cluster_id, s->cluster_id);
}

static struct kube_step complete_members(const struct kube_state *s)
{
    unsigned node = highest(those(s, has_old_directory));
    unsigned late = wanted_nodes(s) & ~those(s, is_working_voter);

    if (s->is_restoring && s->members == KUBE_MEMBERS_HIDDEN)
        return refuse_without_rights(s);
    if (node != 0)
        return step_of(KUBE_SET_ASIDE, KUBE_BIT(node),
                       "node %u is not a member: moving its old data directory aside", node);
    node = highest(those(s, may_be_added));
    if (node != 0)
        return step_of(KUBE_ADD, KUBE_BIT(node), "adding node %u to the cluster", node);
    /* Do not wait for a voter whose machine is dead, because this change did not cause that. */
    if (is_majority(s, those(s, is_working_voter)))
        late &= ~(those(s, is_stranded) & ~those(s, is_outsider));
    if (late != 0)
        return step_of(KUBE_WAIT, 0, "node %u is not ready (%s)", highest(late),
                       trouble_of(s, highest(late)));
    if (s->is_restoring && s->lists_restored_node)
        return step_of(KUBE_REMOVE, KUBE_BIT(KUBE_RESTORED_NODE),
                       "all nodes have the data: removing the temporary node");
    return done;
}

struct kube_step kube_plan_after(const struct kube_state *s)
{
    struct kube_step removal = remove_surplus(s);
    unsigned empty = those(s, is_empty);

    if (s->unreadable_level != 0 && !s->is_restoring)
        return refuse_old_image(s);
    if (those(s, would_lose_security) != 0)
        return refuse_less_security(s);
    if (gets_new_ca(s))
        return refuse_new_ca(s);
    if (lacks_document(s))
        return refuse_without_document(s);
    if (those(s, switches_tls) != 0)
        return step_of(KUBE_RESTART, those(s, switches_tls),
                       "nodes with and without TLS cannot work together, so all nodes restart at "
                       "the same time");
    if (those(s, has_other_peers) != 0)
        return step_of(KUBE_KEEP, those(s, has_other_peers), "the running nodes need no restart");
    if (those(s, is_outdated_and_idle) != 0)
        return step_of(KUBE_RESTART, those(s, is_outdated_and_idle),
                       "restarting the nodes that are down, with the new settings");
    if (removal.action != KUBE_DONE)
        return removal;
    if (s->cluster_id[0] != '\0' && !s->is_restoring && s->members == KUBE_NO_LEADER &&
        is_majority(s, empty))
        return s->is_forming ? await_formation(s, highest(empty)) : refuse_second_cluster(s);
    if (s->wants_document && s->document == KUBE_DOCUMENT_PENDING && !s->is_restoring &&
        those(s, has_leader) != 0)
        return step_of(KUBE_FORM, wanted_nodes(s), "creating the access document");
    /* New nodes join before outdated nodes restart, because their pods are not ready until then,
     * and the disruption budget allows no eviction meanwhile. */
    if (those(s, is_outdated) != 0 && !s->is_restoring && those(s, is_outsider) == 0)
        return restart_next(s, those(s, is_outdated));
    if (s->cluster_id[0] == '\0' && empty == wanted_nodes(s))
        return form_cluster(s);
    return complete_members(s);
}

/* --- Before a restore --- */

const char *kube_successor(const struct kube_state *s)
{
    unsigned node = highest(those(s, is_in_successor));

    return node != 0 ? s->pods[node].cluster_id : NULL;
}

/* Waits until the cluster that an interrupted restore started has a leader. That cluster may be
 * holding an election, or may have lost its majority when the interrupted Job's temporary node
 * stopped. */
static struct kube_step await_successor(const struct kube_state *s, const char *id)
{
    if (s->members != KUBE_NO_LEADER)
        return done;
    return step_of(KUBE_WAIT, 0,
                   "an interrupted restore has started cluster %s, which has no leader. To replace "
                   "that cluster by restoring again, use --set-string restore.cluster=%s",
                   id, id);
}

struct kube_step kube_plan_emptying(const struct kube_state *s)
{
    unsigned late = wanted_nodes(s) & ~those(s, is_empty);
    unsigned outdated = those(s, is_outdated) & ~those(s, is_stranded);

    if (those(s, would_lose_security) != 0)
        return refuse_less_security(s);
    if (kube_successor(s) != NULL)
        return await_successor(s, kube_successor(s));
    if (those(s, is_stranded) != 0)
        return step_of(KUBE_REFUSE, 0,
                       "the machine of node %u does not answer, so that node may still grant "
                       "locks. Repair or delete that machine first",
                       highest(those(s, is_stranded)));
    if (those(s, must_be_emptied) != 0)
        return step_of(KUBE_SET_ASIDE, those(s, must_be_emptied),
                       "stopping the old cluster, and setting its directories aside");
    if (outdated != 0)
        return step_of(KUBE_RESTART, outdated, "restarting the empty nodes with the new settings");
    if (late != 0)
        return step_of(KUBE_WAIT, 0, "node %u does not run yet (%s)", highest(late),
                       s->pods[highest(late)].why);
    return done;
}
