/* The steps of the Helm chart's Jobs: KP1 to KP14 in cli/kubernetes/kube_plan.h. */
#include "../test.h"

#include <stdio.h>
#include <string.h>

#include "cli/kubernetes/kube_plan.h"

static struct kube_state healthy(unsigned nodes)
{
    struct kube_state s = {.nodes = nodes,
                           .replicas = nodes,
                           .cluster_id = "00000000000000aa",
                           .members = KUBE_MEMBERS_KNOWN,
                           .leader = nodes};

    for (unsigned i = 1; i <= nodes; i++)
        s.pods[i] = (struct kube_pod){KUBE_READY, KUBE_CURRENT, KUBE_HAS_DATA, KUBE_VOTER};
    return s;
}

static struct kube_state outdated(unsigned nodes)
{
    struct kube_state s = healthy(nodes);

    for (unsigned i = 1; i <= nodes; i++)
        s.pods[i].revision = KUBE_OUTDATED;
    return s;
}

static void fail_node(struct kube_state *s, unsigned node, enum kube_phase phase)
{
    s->pods[node].phase = phase;
    s->pods[node].directory = KUBE_SILENT;
    s->pods[node].role = KUBE_UNREACHABLE_VOTER;
}

static void expect(struct kube_step step, enum kube_action action, unsigned nodes)
{
    if (step.action != action || step.nodes != nodes)
        fail_msg("action %d for nodes %#x: %s", (int)step.action, step.nodes, step.text);
}

TEST(the_leader_restarts_last)
{
    struct kube_state s = outdated(3);

    expect(kube_plan_after(&s), KUBE_EVICT, KUBE_BIT(2));
    s.pods[1].revision = s.pods[2].revision = KUBE_CURRENT;
    expect(kube_plan_after(&s), KUBE_EVICT, KUBE_BIT(3));
}

TEST(only_a_working_voter_waits_for_the_clients_of_the_previous_restart)
{
    struct kube_state s = outdated(3);

    s.has_newly_ready_pod = true;
    expect(kube_plan_after(&s), KUBE_WAIT, 0);
    fail_node(&s, 1, KUBE_UNREADY);
    expect(kube_plan_after(&s), KUBE_EVICT, KUBE_BIT(1));
}

TEST(a_node_that_is_down_gets_the_change_first_and_then_the_others_wait_for_it)
{
    struct kube_state s = outdated(3);

    fail_node(&s, 1, KUBE_CRASHING);
    expect(kube_plan_after(&s), KUBE_RESTART, KUBE_BIT(1));
    s.pods[1].revision = KUBE_CURRENT;
    expect(kube_plan_after(&s), KUBE_WAIT, 0);
}

TEST(a_change_repairs_all_pods_whose_process_does_not_run)
{
    struct kube_state s = outdated(3);

    s.members = KUBE_NO_LEADER;
    s.pods[1] = (struct kube_pod){KUBE_UNSCHEDULED, KUBE_OUTDATED};
    s.pods[2] = (struct kube_pod){KUBE_UNSTARTED, KUBE_OUTDATED};
    s.pods[3] = (struct kube_pod){KUBE_CRASHING, KUBE_OUTDATED};
    expect(kube_plan_after(&s), KUBE_RESTART, KUBE_BIT(1) | KUBE_BIT(2) | KUBE_BIT(3));
    s.pods[3].directory = KUBE_HAS_DATA; /* it has started since the kubelet's report */
    expect(kube_plan_after(&s), KUBE_RESTART, KUBE_BIT(1) | KUBE_BIT(2));
}

TEST(a_silent_voter_restarts_only_within_the_budget)
{
    struct kube_state s = outdated(5);

    fail_node(&s, 1, KUBE_UNREADY);
    expect(kube_plan_after(&s), KUBE_EVICT, KUBE_BIT(1));
    fail_node(&s, 2, KUBE_UNREADY);
    expect(kube_plan_after(&s), KUBE_WAIT, 0);
    assert_non_null(strstr(kube_plan_after(&s).text, "repair node 2, delete its pod"));
}

TEST(busy_voters_do_not_restart_for_more_nodes)
{
    struct kube_state s = {.nodes = 5, .replicas = 5, .cluster_id = "00000000000000aa"};

    for (unsigned i = 1; i <= 3; i++)
        s.pods[i] = (struct kube_pod){KUBE_UNREADY, KUBE_OTHER_PEERS};
    s.pods[4] = s.pods[5] = (struct kube_pod){KUBE_UNREADY, .directory = KUBE_EMPTY};
    expect(kube_plan_after(&s), KUBE_WAIT, 0);
    s.pods[2].directory = KUBE_HAS_DATA;
    expect(kube_plan_after(&s), KUBE_KEEP, KUBE_BIT(2));
}

TEST(a_dead_machine_counts_before_kubernetes_notices_it)
{
    struct kube_state s = outdated(3);

    s.pods[1].revision = KUBE_CURRENT;
    fail_node(&s, 1, KUBE_READY);
    expect(kube_plan_after(&s), KUBE_WAIT, 0);
}

/* A node of release 0.3.0 stays ready with such a disk. */
TEST(no_working_voter_restarts_beside_one_that_cannot_write)
{
    for (enum kube_role role = KUBE_FULL_VOTER; role <= KUBE_HANGING_VOTER; role++) {
        for (enum kube_phase phase = KUBE_UNREADY; phase <= KUBE_READY; phase++) {
            struct kube_state s = outdated(3);

            s.pods[1].role = role;
            s.pods[1].phase = phase;
            expect(kube_plan_after(&s), KUBE_EVICT, KUBE_BIT(1));
            s.pods[1].revision = KUBE_CURRENT;
            expect(kube_plan_after(&s), KUBE_WAIT, 0);
            assert_non_null(strstr(kube_plan_after(&s).text, "node 1 is down (its disk"));
        }
    }
}

/* A node of release 0.4.0 stays ready while it falls behind. */
TEST(no_working_voter_restarts_or_leaves_while_one_lags)
{
    struct kube_state s = outdated(5);

    s.pods[1].role = KUBE_LAGGING_VOTER;
    expect(kube_plan_after(&s), KUBE_EVICT, KUBE_BIT(1));
    s.pods[1].revision = KUBE_CURRENT;
    expect(kube_plan_after(&s), KUBE_WAIT, 0);
    assert_non_null(strstr(kube_plan_after(&s).text, "node 1 is down (it lags"));
    s.nodes = 3;
    expect(kube_plan_before(&s), KUBE_REFUSE, 0);
}

TEST(a_voter_that_is_short_of_memory_restarts_first_and_must_recover)
{
    struct kube_state s = outdated(3);

    s.pods[1].role = KUBE_STARVED_VOTER;
    expect(kube_plan_after(&s), KUBE_EVICT, KUBE_BIT(1));
    s.pods[1].revision = KUBE_CURRENT;
    expect(kube_plan_after(&s), KUBE_WAIT, 0);
    assert_non_null(strstr(kube_plan_after(&s).text, "node 1 is down (it is short of memory)"));
}

TEST(a_higher_memory_limit_can_be_rolled_out_while_all_voters_are_short)
{
    struct kube_state s = outdated(3);

    for (unsigned i = 1; i <= 3; i++)
        s.pods[i].role = KUBE_STARVED_VOTER;
    expect(kube_plan_after(&s), KUBE_EVICT, KUBE_BIT(2));
    s.pods[2].revision = KUBE_CURRENT;
    s.pods[2].role = KUBE_VOTER;
    expect(kube_plan_after(&s), KUBE_EVICT, KUBE_BIT(1));
}

TEST(full_voters_restart_one_by_one)
{
    struct kube_state s = outdated(3);

    for (unsigned i = 1; i <= 3; i++)
        s.pods[i].role = KUBE_FULL_VOTER;
    expect(kube_plan_after(&s), KUBE_EVICT, KUBE_BIT(2));
    s.pods[2].revision = KUBE_CURRENT;
    s.pods[2].phase = KUBE_UNREADY;
    expect(kube_plan_after(&s), KUBE_WAIT, 0);
    s.pods[2].phase = KUBE_READY;
    expect(kube_plan_after(&s), KUBE_EVICT, KUBE_BIT(1));
}

TEST(while_all_disks_hang_only_followers_restart)
{
    struct kube_state s = outdated(3);

    for (unsigned i = 1; i <= 3; i++)
        s.pods[i].role = KUBE_HANGING_VOTER;
    expect(kube_plan_after(&s), KUBE_EVICT, KUBE_BIT(2));
    s.pods[1].revision = s.pods[2].revision = KUBE_CURRENT;
    expect(kube_plan_after(&s), KUBE_WAIT, 0);
}

TEST(two_of_five_disks_that_hang_restart_one_by_one_also_without_the_list_of_members)
{
    for (int is_hidden = 0; is_hidden <= 1; is_hidden++) {
        struct kube_state s = outdated(5);

        s.members = is_hidden ? KUBE_MEMBERS_HIDDEN : KUBE_MEMBERS_KNOWN;
        for (unsigned i = 1; i <= 2; i++) {
            s.pods[i].role = is_hidden ? KUBE_NO_MEMBER : KUBE_HANGING_VOTER;
            s.pods[i].phase = KUBE_UNREADY;
            s.pods[i].has_leader = true;
        }
        expect(kube_plan_after(&s), KUBE_RESTART, KUBE_BIT(2));
        s.pods[2].phase = KUBE_ABSENT;
        expect(kube_plan_after(&s), KUBE_WAIT, 0);
    }
}

TEST(a_voter_outside_the_release_counts)
{
    struct kube_state s = outdated(3);

    kube_state_add_member(&s, (struct kube_member){9, KUBE_HANGING_VOTER});
    expect(kube_plan_after(&s), KUBE_WAIT, 0);
}

TEST(a_pod_is_the_member_with_its_id_whatever_address_the_leader_has)
{
    struct kube_state s = outdated(3);

    for (unsigned i = 1; i <= 3; i++) {
        s.pods[i].role = KUBE_NO_MEMBER;
        kube_state_add_member(&s, (struct kube_member){i, KUBE_VOTER, .names_pod = i == 1});
    }
    expect(kube_plan_after(&s), KUBE_EVICT, KUBE_BIT(2));
    s.pods[1].revision = s.pods[2].revision = s.pods[3].revision = KUBE_CURRENT;
    expect(kube_plan_after(&s), KUBE_DONE, 0);
}

TEST(a_member_without_a_pod_is_removed_only_if_its_address_names_one)
{
    struct kube_state s = healthy(3);

    kube_state_add_member(&s, (struct kube_member){5, KUBE_UNREACHABLE_VOTER, .names_pod = false});
    expect(kube_plan_after(&s), KUBE_DONE, 0);
    assert_int_equal(s.other_voter_down, 5);
    kube_state_add_member(&s, (struct kube_member){4, KUBE_UNREACHABLE_VOTER, .names_pod = true});
    expect(kube_plan_after(&s), KUBE_REMOVE, KUBE_BIT(4));
}

/* Each state of one pod, numbered. Without the list of members, the Job sees no roles. */
#define PHASES     (KUBE_READY + 1)
#define POD_STATES (PHASES * 2 * (KUBE_STARVED_VOTER + 1))
static struct kube_pod pod_in_state(unsigned number, bool has_roles)
{
    struct kube_pod pod = {.phase = number % PHASES,
                           .revision = number / PHASES % 2 != 0 ? KUBE_OUTDATED : KUBE_CURRENT};

    if (has_roles)
        pod.role = number / (PHASES * 2);
    if (pod.phase == KUBE_READY || pod.role >= KUBE_VOTER)
        pod.directory = KUBE_HAS_DATA;
    return pod;
}

static void check_step(const struct kube_state *s, struct kube_step step)
{
    bool is_known = s->members == KUBE_MEMBERS_KNOWN;
    bool stops = step.action == KUBE_RESTART || step.action == KUBE_EVICT;
    unsigned voting = 0, working = 0, impaired = 0, releasing = 0;

    for (unsigned i = 1; i <= 3; i++) {
        const struct kube_pod *pod = &s->pods[i];
        bool is_ready = pod->phase == KUBE_READY, runs = is_ready || pod->phase == KUBE_UNREADY;

        if (is_known ? pod->role == KUBE_VOTER || (runs && pod->role == KUBE_UNREACHABLE_VOTER)
                     : runs)
            voting |= KUBE_BIT(i);
        if (is_known ? pod->role == KUBE_VOTER && is_ready : is_ready)
            working |= KUBE_BIT(i);
        if (pod->role >= KUBE_FULL_VOTER)
            impaired |= KUBE_BIT(i);
        if (is_ready && (pod->role == KUBE_VOTER || pod->role == KUBE_FULL_VOTER ||
                         pod->role == KUBE_STARVED_VOTER))
            releasing |= KUBE_BIT(i);
        if (step.action == KUBE_SET_ASIDE && (step.nodes & KUBE_BIT(i)) != 0)
            assert_true(is_known && pod->role == KUBE_NO_MEMBER);
    }
    if (stops && (step.nodes & voting) != 0)
        assert_int_equal(__builtin_popcount(working & ~step.nodes), 2);
    if (stops && (step.nodes & impaired) != 0)
        assert_int_equal(__builtin_popcount((working | impaired) & ~step.nodes), 2);
    if (stops && (step.nodes & releasing) != 0)
        assert_int_equal(__builtin_popcount(releasing & ~step.nodes), 2);
    if (step.action == KUBE_RESTART)
        assert_int_equal(step.nodes & (voting | releasing), 0);
    assert_int_not_equal(step.action, KUBE_FORM);
}

TEST(in_no_state_of_three_nodes_does_a_step_cost_the_majority_or_a_members_data)
{
    struct kube_state s = healthy(3);

    for (s.members = KUBE_NO_LEADER; s.members <= KUBE_MEMBERS_KNOWN; s.members++) {
        bool has_roles = s.members == KUBE_MEMBERS_KNOWN;
        unsigned n = has_roles ? POD_STATES : PHASES * 2;

        for (unsigned number = 0; number < n * n * n; number++) {
            for (unsigned i = 1, rest = number; i <= 3; i++, rest /= n)
                s.pods[i] = pod_in_state(rest % n, has_roles);
            check_step(&s, kube_plan_after(&s));
        }
    }
}

static void expect_refusal(struct kube_step step, const char *reason)
{
    expect(step, KUBE_REFUSE, 0);
    if (strstr(step.text, reason) == NULL)
        fail_msg("refused for another reason: %s", step.text);
}

TEST(nodes_are_removed_only_if_a_majority_and_a_spare_voter_are_left)
{
    struct kube_state s = healthy(5);

    s.nodes = 3;
    expect(kube_plan_before(&s), KUBE_REMOVE, KUBE_BIT(5));
    fail_node(&s, 1, KUBE_UNSCHEDULED);
    expect_refusal(kube_plan_before(&s), "would cause an outage, because node 1 is down");
    expect_refusal(kube_plan_before(&s), "fencelock node remove 5");
    s.pods[5].role = KUBE_NO_MEMBER;
    expect(kube_plan_before(&s), KUBE_REMOVE, KUBE_BIT(4));
    fail_node(&s, 2, KUBE_CRASHING);
    expect_refusal(kube_plan_before(&s), "no majority");
}

/* Without node 5, nodes 1 and 3 would be two of four voters. */
TEST(a_cluster_without_a_spare_voter_may_shrink_and_first_removes_the_node_that_is_down)
{
    struct kube_state s = healthy(5);

    s.nodes = 3;
    fail_node(&s, 2, KUBE_UNSCHEDULED);
    fail_node(&s, 4, KUBE_UNSCHEDULED);
    expect(kube_plan_before(&s), KUBE_REMOVE, KUBE_BIT(4));
    s.pods[4].role = KUBE_NO_MEMBER;
    expect(kube_plan_before(&s), KUBE_REMOVE, KUBE_BIT(5));
}

/* A growth has failed for lack of machines. */
TEST(no_voter_restarts_while_a_new_node_has_no_machine)
{
    struct kube_state s = outdated(3);

    s.nodes = s.replicas = 5;
    s.pods[4] = (struct kube_pod){KUBE_UNREADY, .directory = KUBE_EMPTY};
    s.pods[5] = (struct kube_pod){KUBE_UNSCHEDULED, KUBE_OUTDATED};
    s.has_other_template = true;
    expect(kube_plan_before(&s), KUBE_DONE, 0); /* the change may repair node 5 */
    expect(kube_plan_after(&s), KUBE_RESTART, KUBE_BIT(5));
    s.pods[5].revision = KUBE_CURRENT;
    expect(kube_plan_after(&s), KUBE_ADD, KUBE_BIT(4));
    s.wants_tls = true;
    expect_refusal(kube_plan_before(&s), "node 5 has no machine");
    s.pods[5].phase = KUBE_UNREADY;
    expect(kube_plan_before(&s), KUBE_DONE, 0);
    s.wants_tls = false;
    expect(kube_plan_after(&s), KUBE_ADD, KUBE_BIT(4));
}

TEST(new_nodes_join_before_the_others_are_evicted)
{
    struct kube_state s = outdated(3);

    s.nodes = s.replicas = 5;
    s.pods[4] = s.pods[5] = (struct kube_pod){KUBE_UNREADY, .directory = KUBE_EMPTY};
    expect(kube_plan_after(&s), KUBE_ADD, KUBE_BIT(5));
    s.pods[5] = healthy(5).pods[5];
    expect(kube_plan_after(&s), KUBE_ADD, KUBE_BIT(4));
    s.pods[4] = s.pods[5];
    expect(kube_plan_after(&s), KUBE_EVICT, KUBE_BIT(2));
}

/* `zones` has a letter for each node. */
static struct kube_step first_install(const char *zones, enum kube_unused_zone unused_zone)
{
    struct kube_state s = {.nodes = (unsigned)strlen(zones), .unused_zone = unused_zone};

    for (unsigned i = 1; i <= s.nodes; i++)
        s.pods[i] =
            (struct kube_pod){KUBE_UNREADY, .directory = KUBE_EMPTY, .zone = {zones[i - 1]}};
    return kube_plan_after(&s);
}

TEST(a_cluster_forms_only_if_it_is_spread_evenly)
{
    assert_int_equal(first_install("abcab", KUBE_UNUSED_ZONE_UNKNOWN).action, KUBE_FORM);
    assert_int_equal(first_install("cab", KUBE_UNUSED_ZONE_UNKNOWN).action, KUBE_FORM);
    expect_refusal(first_install("abcbb", KUBE_UNUSED_ZONE_NONE),
                   "\"b\" has 3 of the 5 nodes, and another zone has 1");
    expect_refusal(first_install("aaaab", KUBE_UNUSED_ZONE_NONE), "\"a\" has 4");
    expect_refusal(first_install("aaabc", KUBE_UNUSED_ZONE_NONE), "Add a machine to the zone");
}

TEST(fewer_than_three_zones_are_enough_only_if_there_is_no_other)
{
    static const char *const placements[] = {"aaa", "aba", "aaaaa", "ababa"};

    for (size_t i = 0; i < sizeof placements / sizeof *placements; i++) {
        assert_int_equal(first_install(placements[i], KUBE_UNUSED_ZONE_UNKNOWN).action, KUBE_SCOUT);
        assert_int_equal(first_install(placements[i], KUBE_UNUSED_ZONE_NONE).action, KUBE_FORM);
        expect_refusal(first_install(placements[i], KUBE_UNUSED_ZONE_FOUND), "another zone has 0");
    }
}

TEST(an_image_that_cannot_read_the_data_is_accepted_only_for_a_restore)
{
    struct kube_state s = outdated(3);

    s.unreadable_level = 9;
    expect_refusal(kube_plan_before(&s), "format level 9");
    expect_refusal(kube_plan_after(&s), "format level 9");
    s.is_restoring = true;
    expect(kube_plan_before(&s), KUBE_DONE, 0);
}

TEST(the_advice_prefers_a_volume_that_has_survived)
{
    struct kube_state s = healthy(3);

    s.members = KUBE_NO_LEADER;
    s.pods[1] = s.pods[3] = (struct kube_pod){KUBE_UNREADY, .directory = KUBE_EMPTY};
    s.pods[2] = (struct kube_pod){KUBE_UNREADY, .directory = KUBE_HAS_DATA};
    expect_refusal(kube_plan_after(&s), "The volume of node 2 has survived");
    s.pods[2].revision = KUBE_OUTDATED;
    expect_refusal(kube_plan_after(&s), "The volume of node 2 has survived");
}

TEST(a_slow_first_install_waits_for_the_nodes_that_are_still_empty)
{
    struct kube_state s = {.nodes = 3, .cluster_id = "00000000000000aa", .is_forming = true};

    s.pods[1] = (struct kube_pod){KUBE_UNREADY, .directory = KUBE_HAS_DATA};
    s.pods[2] = s.pods[3] = (struct kube_pod){KUBE_UNREADY, .directory = KUBE_EMPTY};
    expect(kube_plan_after(&s), KUBE_WAIT, 0);
    assert_non_null(strstr(kube_plan_after(&s).text, "node 3 has not joined the new cluster"));
    s.pods[1].directory = KUBE_EMPTY; /* KP3 */
    expect(kube_plan_after(&s), KUBE_WAIT, 0);
}

TEST(without_a_record_a_restore_waits_until_the_nodes_have_named_their_cluster)
{
    struct kube_state s = {.nodes = 3, .replicas = 3};

    s.pods[1] = (struct kube_pod){KUBE_CRASHING};
    s.pods[2] = (struct kube_pod){KUBE_UNREADY, .directory = KUBE_EMPTY};
    s.pods[3] = (struct kube_pod){KUBE_UNREADY};
    expect(kube_plan_identifying(&s), KUBE_WAIT, 0);
    s.pods[3].directory = KUBE_EMPTY;
    expect(kube_plan_identifying(&s), KUBE_DONE, 0);
}

/* Turning on TLS has failed, and a pod was created with it meanwhile. */
TEST(tls_can_be_taken_back_while_only_a_pending_pod_has_it)
{
    struct kube_state s = healthy(3);

    fail_node(&s, 3, KUBE_UNSCHEDULED);
    s.pods[3].has_tls = true;
    expect(kube_plan_before(&s), KUBE_DONE, 0);
    expect(kube_plan_after(&s), KUBE_RESTART, KUBE_BIT(3));
}

TEST(a_missing_secret_is_refused_before_the_change_unless_no_node_works)
{
    struct kube_state s = healthy(3);

    s.members = KUBE_MEMBERS_HIDDEN;
    s.missing_file = "ca.crt";
    s.missing_value = "tls.secret";
    expect_refusal(kube_plan_before(&s), "tls.secret needs the file \"ca.crt\"");
    s.is_restoring = true;
    expect_refusal(kube_plan_before(&s), "tls.secret");
    s.is_restoring = false;
    for (unsigned i = 1; i <= 3; i++)
        s.pods[i] = (struct kube_pod){KUBE_UNREADY};
    expect(kube_plan_before(&s), KUBE_DONE, 0);
    expect_refusal(kube_plan_arrival(&s), "tls.secret");
}

TEST(without_a_leader_nodes_can_be_added_but_not_removed)
{
    struct kube_state s = {.nodes = 3, .replicas = 5, .cluster_id = "00000000000000aa"};

    expect(kube_plan_before(&s), KUBE_REFUSE, 0);
    s.nodes = 5;
    s.replicas = 3;
    expect(kube_plan_before(&s), KUBE_DONE, 0);
}

TEST(members_without_a_pod_are_removed_before_any_restart)
{
    struct kube_state s = outdated(5);

    s.nodes = s.replicas = 3;
    fail_node(&s, 4, KUBE_ABSENT);
    fail_node(&s, 5, KUBE_ABSENT);
    expect(kube_plan_after(&s), KUBE_REMOVE, KUBE_BIT(5));
}

TEST(empty_nodes_form_only_the_first_cluster_and_only_if_all_answer)
{
    struct kube_state s = {.nodes = 3, .replicas = 3};

    for (unsigned i = 1; i <= 3; i++)
        s.pods[i] = (struct kube_pod){KUBE_UNREADY, .directory = i < 3 ? KUBE_EMPTY : KUBE_SILENT};
    expect(kube_plan_after(&s), KUBE_WAIT, 0);
    s.pods[3].directory = KUBE_EMPTY;
    expect(kube_plan_after(&s), KUBE_FORM, KUBE_BIT(1) | KUBE_BIT(2) | KUBE_BIT(3));
    snprintf(s.cluster_id, sizeof s.cluster_id, "00000000000000aa");
    expect(kube_plan_after(&s), KUBE_REFUSE, 0);
    assert_non_null(strstr(kube_plan_after(&s).text, "restore.cluster=00000000000000aa"));
}

TEST(tls_can_be_turned_off_only_while_no_node_works_with_it)
{
    struct kube_state s = outdated(3);

    s.pods[3].has_tls = true;
    expect(kube_plan_after(&s), KUBE_REFUSE, 0);
    fail_node(&s, 3, KUBE_UNREADY);
    expect(kube_plan_after(&s), KUBE_RESTART, KUBE_BIT(3));
}

TEST(no_change_takes_the_credentials_from_a_working_node)
{
    struct kube_state s = outdated(3);

    s.pods[3].has_rules = true;
    expect(kube_plan_after(&s), KUBE_REFUSE, 0);
    s.is_restoring = true;
    assert_non_null(strstr(kube_plan_before(&s).text, "fencelock access import"));
    expect(kube_plan_emptying(&s), KUBE_REFUSE, 0);
    s.wants_document = true;
    expect(kube_plan_before(&s), KUBE_DONE, 0);
}

static struct kube_state with_cluster_rules(void)
{
    struct kube_state s = healthy(3);

    s.wants_document = true;
    for (unsigned i = 1; i <= 3; i++)
        s.pods[i].has_leader = s.pods[i].has_rules = s.pods[i].needs_document = true;
    return s;
}

TEST(an_existing_cluster_gets_cluster_rules_only_after_the_import)
{
    struct kube_state s = outdated(3);

    s.wants_document = true;
    assert_non_null(strstr(kube_plan_before(&s).text, "fencelock access import"));
    assert_non_null(strstr(kube_plan_before(&s).text, "Secure the cluster"));
    expect(kube_plan_after(&s), KUBE_REFUSE, 0);
    s.is_restoring = true;
    expect(kube_plan_before(&s), KUBE_DONE, 0);
    s.is_restoring = false;
    s.document = KUBE_HAS_DOCUMENT;
    expect(kube_plan_before(&s), KUBE_DONE, 0);
    expect(kube_plan_after(&s), KUBE_EVICT, KUBE_BIT(2));
}

TEST(only_a_cluster_that_was_formed_for_a_document_gets_one)
{
    struct kube_state s = with_cluster_rules();

    expect(kube_plan_after(&s), KUBE_REFUSE, 0);
    s.document = KUBE_DOCUMENT_PENDING;
    expect(kube_plan_before(&s), KUBE_DONE, 0);
    expect(kube_plan_after(&s), KUBE_FORM, KUBE_BIT(1) | KUBE_BIT(2) | KUBE_BIT(3));
    s.document = KUBE_HAS_DOCUMENT;
    expect(kube_plan_after(&s), KUBE_DONE, 0);
}

TEST(nodes_with_cluster_rules_may_first_elect_a_leader)
{
    struct kube_state s = with_cluster_rules();

    s.members = KUBE_NO_LEADER;
    for (unsigned i = 1; i <= 3; i++) {
        fail_node(&s, i, KUBE_UNREADY);
        s.pods[i].has_leader = false;
    }
    expect(kube_plan_before(&s), KUBE_DONE, 0);
    expect(kube_plan_after(&s), KUBE_WAIT, 0);
}

TEST(cluster_rules_can_be_undone_only_without_a_document)
{
    struct kube_state s = with_cluster_rules();

    s.wants_document = false;
    expect(kube_plan_before(&s), KUBE_DONE, 0);
    s.document = KUBE_HAS_DOCUMENT;
    expect(kube_plan_before(&s), KUBE_REFUSE, 0);
}

TEST(nodes_that_wait_for_a_document_restart_one_at_a_time)
{
    for (int is_hidden = 0; is_hidden <= 1; is_hidden++) {
        struct kube_state s = with_cluster_rules();

        s.wants_document = false;
        s.members = is_hidden ? KUBE_MEMBERS_HIDDEN : KUBE_MEMBERS_KNOWN;
        for (unsigned i = 1; i <= 3; i++) {
            s.pods[i].phase = KUBE_UNREADY;
            s.pods[i].revision = KUBE_OUTDATED;
        }
        expect(kube_plan_before(&s), KUBE_DONE, 0);
        expect(kube_plan_after(&s), KUBE_RESTART, KUBE_BIT(2));
        s.pods[2] = (struct kube_pod){KUBE_UNREADY, KUBE_CURRENT, KUBE_SILENT, KUBE_VOTER};
        expect(kube_plan_after(&s), KUBE_WAIT, 0);
        s.pods[2] = healthy(3).pods[2];
        expect(kube_plan_after(&s), KUBE_RESTART, KUBE_BIT(1));
        s.pods[1] = healthy(3).pods[1];
        expect(kube_plan_after(&s), KUBE_EVICT, KUBE_BIT(3));
    }
}

TEST(only_a_new_cluster_needs_tls_for_its_document)
{
    struct kube_state s = with_cluster_rules();

    s.document = KUBE_HAS_DOCUMENT;
    expect(kube_plan_after(&s), KUBE_DONE, 0);
    s = (struct kube_state){.nodes = 3, .replicas = 3, .wants_document = true};
    for (unsigned i = 1; i <= 3; i++)
        s.pods[i] = (struct kube_pod){KUBE_UNREADY, KUBE_CURRENT, KUBE_EMPTY};
    assert_non_null(strstr(kube_plan_after(&s).text, "needs TLS"));
    s.wants_tls = s.pods[1].has_tls = s.pods[2].has_tls = s.pods[3].has_tls = true;
    expect(kube_plan_after(&s), KUBE_FORM, KUBE_BIT(1) | KUBE_BIT(2) | KUBE_BIT(3));
}

TEST(only_a_new_release_gets_a_new_ca)
{
    struct kube_state s = {
        .nodes = 3, .wants_tls = true, .wants_own_ca = true, .is_certificate_missing = true};

    expect(kube_plan_before(&s), KUBE_DONE, 0);
    s.replicas = 3; /* the pods of an install that has failed */
    s.pods[1].phase = KUBE_UNREADY;
    expect(kube_plan_before(&s), KUBE_DONE, 0);
    s.pods[1].phase = KUBE_READY; /* the record is lost */
    expect(kube_plan_before(&s), KUBE_REFUSE, 0);
    s.pods[1].phase = KUBE_ABSENT; /* only the volumes are left */
    s.replicas = 0;
    strcpy(s.cluster_id, "00000000000000aa");
    expect(kube_plan_before(&s), KUBE_REFUSE, 0);
    s.is_certificate_missing = false;
    expect(kube_plan_before(&s), KUBE_DONE, 0);
}

TEST(nodes_switch_from_or_to_the_charts_ca_only_with_a_certificate_that_they_accept)
{
    for (int wants_own_ca = 0; wants_own_ca <= 1; wants_own_ca++) {
        struct kube_state s = outdated(3);
        const char *remedy = wants_own_ca ? "pass your Helm values" : "Switch from the chart's CA";

        s.wants_tls = true;
        s.wants_own_ca = wants_own_ca;
        for (unsigned i = 1; i <= 3; i++) {
            s.pods[i].has_tls = true;
            s.pods[i].has_own_ca = !wants_own_ca;
        }
        expect(kube_plan_before(&s), KUBE_DONE, 0);
        s.members = KUBE_NO_LEADER;
        assert_non_null(strstr(kube_plan_before(&s).text, remedy));
        s.members = KUBE_MEMBERS_HIDDEN;
        s.is_certificate_missing = true;
        assert_non_null(strstr(kube_plan_before(&s).text, remedy));
    }
}

TEST(nodes_without_the_charts_ca_may_switch_to_a_certificate_that_is_not_issued_yet)
{
    struct kube_state s = outdated(3);

    s.wants_tls = s.is_certificate_missing = true;
    s.members = KUBE_MEMBERS_HIDDEN;
    for (unsigned i = 1; i <= 3; i++)
        s.pods[i].has_tls = true;
    expect(kube_plan_before(&s), KUBE_DONE, 0);
}

TEST(tls_is_turned_on_only_with_a_certificate_that_the_values_name)
{
    struct kube_state s = outdated(3);

    s.wants_tls = s.wants_own_ca = true;
    assert_non_null(strstr(kube_plan_before(&s).text, "config.trusted_network"));
    expect(kube_plan_after(&s), KUBE_REFUSE, 0);
    s.wants_own_ca = false;
    expect(kube_plan_before(&s), KUBE_DONE, 0);
    expect(kube_plan_after(&s), KUBE_RESTART, KUBE_BIT(1) | KUBE_BIT(2) | KUBE_BIT(3));
}

TEST(a_restore_needs_no_right_in_the_cluster_that_it_replaces)
{
    struct kube_state s = healthy(3);

    s.members = KUBE_MEMBERS_HIDDEN;
    expect(kube_plan_emptying(&s), KUBE_SET_ASIDE, KUBE_BIT(1) | KUBE_BIT(2) | KUBE_BIT(3));
}

TEST(no_restore_begins_while_an_old_node_may_run)
{
    struct kube_state s = healthy(3);

    s.pods[2].directory = KUBE_EMPTY;
    expect(kube_plan_emptying(&s), KUBE_SET_ASIDE, KUBE_BIT(1) | KUBE_BIT(3));
    fail_node(&s, 3, KUBE_STRANDED);
    expect(kube_plan_emptying(&s), KUBE_REFUSE, 0);
}

/* An interrupted restore has emptied all nodes, and added them to cluster bb. */
static struct kube_state succeeded(void)
{
    struct kube_state s = healthy(3);

    s.is_restoring = true;
    snprintf(s.emptied_id, sizeof s.emptied_id, "00000000000000aa");
    for (unsigned i = 1; i <= 3; i++)
        snprintf(s.pods[i].cluster_id, sizeof s.pods[i].cluster_id, "00000000000000bb");
    return s;
}

TEST(a_repeated_restore_waits_for_the_election_of_its_successor)
{
    struct kube_state s = succeeded();

    expect(kube_plan_emptying(&s), KUBE_DONE, 0);
    assert_string_equal(kube_successor(&s), "00000000000000bb");
    s.members = KUBE_NO_LEADER;
    expect(kube_plan_emptying(&s), KUBE_WAIT, 0);
    assert_non_null(strstr(kube_plan_emptying(&s).text, "restore.cluster=00000000000000bb"));
}

TEST(a_repeated_restore_empties_only_nodes_that_report_the_replaced_cluster)
{
    struct kube_state s = succeeded();

    s.members = KUBE_NO_LEADER;
    for (unsigned i = 1; i <= 3; i++)
        s.pods[i] = (struct kube_pod){KUBE_READY, .directory = KUBE_SILENT};
    expect(kube_plan_emptying(&s), KUBE_WAIT, 0);
    s.pods[1].directory = s.pods[2].directory = KUBE_EMPTY;
    expect(kube_plan_emptying(&s), KUBE_WAIT, 0);
    s.pods[3] = (struct kube_pod){KUBE_UNREADY, .directory = KUBE_HAS_DATA,
                                  .cluster_id = "00000000000000aa"};
    expect(kube_plan_emptying(&s), KUBE_SET_ASIDE, KUBE_BIT(3));
}
