#include "../test.h"

#include <string.h>

#include "gateway/verdict.h"
#include "protocol/wire.h"

#define NODES 5
#define DAY_S UINT64_C(86400)

/* A healthy cluster that node 1 leads. */
struct rig {
    struct fl_arena arena;
    Fencelock__V1__StatusResponse__Node *nodes[NODES];
    Fencelock__V1__StatusResponse__Member *members[NODES];
    struct fl_verdict_facts facts;
};

static struct rig *rig_new(void)
{
    static struct rig rig;

    rig = (struct rig){.facts = {.now_s = 1000 * DAY_S, .has_rules = true}};
    fl_arena_init(&rig.arena);
    for (unsigned i = 0; i < NODES; i++) {
        FL_WIRE_NEW(&rig.arena, node, StatusResponse__Node, STATUS_RESPONSE__NODE);
        FL_WIRE_NEW(&rig.arena, member, StatusResponse__Member, STATUS_RESPONSE__MEMBER);

        node->node_id = member->node_id = i + 1;
        node->role = i == 0 ? "leader" : "follower";
        node->members = rig.members;
        node->n_members = NODES;
        member->role = "voter";
        member->reachable = true;
        rig.nodes[i] = node;
        rig.members[i] = member;
    }
    return &rig;
}

static void rig_free(struct rig *rig)
{
    fl_arena_deinit(&rig->arena);
}

FIXTURE(rig_new, rig_free)

static void stop_node(struct rig *rig, unsigned id)
{
    rig->nodes[id - 1]->error = "down";
    rig->members[id - 1]->reachable = false;
}

/* "LEVEL; SUMMARY; KIND; ..." */
static void expect_verdict(struct rig *rig, const char *expected)
{
    Fencelock__V1__StatusResponse status = {.nodes = rig->nodes, .n_nodes = NODES};
    const Fencelock__V1__Verdict *verdict = fl_verdict_of(&rig->arena, &status, &rig->facts);
    struct fl_buf text = FL_BUF_INIT;

    fl_buf_printf(&text, "%s; %s", verdict->level, verdict->summary);
    for (size_t i = 0; i < verdict->n_problems; i++)
        fl_buf_printf(&text, "; %s", verdict->problems[i]->kind);
    fl_buf_put_u8(&text, 0);
    assert_string_equal((const char *)text.data, expected);
    fl_buf_deinit(&text);
}

TEST_WITH(a_leader_counts_only_with_a_majority, struct rig *rig)
{
    expect_verdict(rig, "ok; 5 of 5 voters");
    stop_node(rig, 5);
    expect_verdict(rig, "warning; 4 of 5 voters; NODE_DOWN");
    stop_node(rig, 4);
    expect_verdict(rig,
                   "warning; 3 of 5 voters: the next failure stops locks; NODE_DOWN; NODE_DOWN");
    rig->members[2]->reachable = false;
    expect_verdict(
        rig,
        "critical; no leader: no locks are granted; NO_LEADER; NODE_CUT_OFF; NODE_DOWN; NODE_DOWN");
}

TEST_WITH(standbys_and_nodes_without_the_leader_add_no_vote, struct rig *rig)
{
    rig->members[4]->role = "standby";
    rig->members[3]->reachable = false;
    expect_verdict(rig, "warning; 3 of 4 voters: the next failure stops locks; NODE_CUT_OFF");
}

/* A leader of release 0.3.0 does not list the disks of its members. */
TEST_WITH(a_voter_that_cannot_write_is_no_spare, struct rig *rig)
{
    rig->nodes[4]->disk_hangs = true;
    expect_verdict(rig, "warning; 4 of 5 voters; DISK_HANGS");
    rig->nodes[3]->disk_full = true;
    expect_verdict(rig,
                   "warning; 3 of 5 voters: the next failure stops locks; DISK_FULL; DISK_HANGS");
}

TEST_WITH(the_leader_knows_the_disk_of_a_voter_that_does_not_answer, struct rig *rig)
{
    rig->nodes[4]->error = "no answer";
    rig->members[4]->disk_hangs = true;
    expect_verdict(rig, "warning; 4 of 5 voters; NODE_CUT_OFF");
    assert_int_equal(fl_quorum_of(rig->nodes[0], NULL).spare, 1);
}

TEST_WITH(a_voter_that_lags_is_no_spare, struct rig *rig)
{
    rig->members[4]->lagging = true;
    expect_verdict(rig, "warning; 4 of 5 voters; NODE_LAGS");
    stop_node(rig, 4);
    stop_node(rig, 3);
    expect_verdict(rig, "critical; 2 of 5 voters, but no new locks are granted; NODE_LAGS; "
                        "NODE_DOWN; NODE_DOWN; NODE_LAGS");
}

TEST_WITH(a_standby_that_lags_needs_an_operator_only_after_a_failure, struct rig *rig)
{
    rig->members[4]->role = "standby";
    rig->members[4]->lagging = rig->members[4]->receiving_snapshot = true;
    expect_verdict(rig, "ok; 4 of 4 voters; NODE_LAGS");
    rig->members[4]->snapshot_error = "closed";
    expect_verdict(rig, "warning; 4 of 4 voters; NODE_LAGS");
}

/* A leader of release 0.4.0 does not report it, and no leader knows the receiver's error. */
TEST_WITH(a_voter_reports_its_own_lag_and_the_cause, struct rig *rig)
{
    Fencelock__V1__StatusResponse status = {.nodes = rig->nodes, .n_nodes = NODES};
    Fencelock__V1__StatusResponse__Member own = *rig->members[4], *rows[] = {&own};

    own.lagging = true;
    own.snapshot_error = "no space";
    rig->nodes[4]->members = rows;
    rig->nodes[4]->n_members = 1;
    expect_verdict(rig, "warning; 4 of 5 voters; NODE_LAGS");
    rig->members[4]->lagging = true;
    rig->members[4]->snapshot_error = "closed";
    assert_non_null(strstr(fl_verdict_of(&rig->arena, &status, &rig->facts)->problems[0]->text,
                           "(no space; on the leader: closed)"));
    own.receiving_snapshot = true;
    assert_non_null(strstr(fl_verdict_of(&rig->arena, &status, &rig->facts)->problems[0]->text,
                           "still receiving a snapshot; an earlier transfer failed (no space"));
}

TEST_WITH(a_leader_without_a_majority_that_writes_grants_no_locks, struct rig *rig)
{
    stop_node(rig, 5);
    stop_node(rig, 4);
    rig->nodes[2]->disk_hangs = true;
    expect_verdict(rig, "critical; 2 of 5 voters, but no new locks are granted; DISK_HANGS; "
                        "NODE_DOWN; NODE_DOWN; DISK_HANGS");
}

TEST_WITH(disks_that_prevent_an_election_are_the_first_advice, struct rig *rig)
{
    Fencelock__V1__StatusResponse status = {.nodes = rig->nodes, .n_nodes = NODES};
    const Fencelock__V1__Verdict *verdict;

    rig->nodes[0]->role = "follower";
    stop_node(rig, 5);
    rig->nodes[0]->disk_hangs = true;
    verdict = fl_verdict_of(&rig->arena, &status, &rig->facts);
    assert_non_null(strstr(verdict->problems[0]->next_step, "network"));
    rig->nodes[1]->disk_hangs = true;
    verdict = fl_verdict_of(&rig->arena, &status, &rig->facts);
    assert_string_equal(verdict->problems[0]->kind, "NO_LEADER");
    assert_non_null(strstr(verdict->problems[0]->next_step, "iostat"));
}

TEST_WITH(a_second_cluster_is_critical_and_no_node_to_replace, struct rig *rig)
{
    stop_node(rig, 5);
    rig->nodes[1]->other_cluster_id = "00000000000000e1";
    expect_verdict(rig, "critical; 4 of 5 voters; TWO_CLUSTERS");
}

TEST_WITH(the_worst_problem_is_first_and_sets_the_level, struct rig *rig)
{
    rig->facts.has_rules = false;
    expect_verdict(rig, "ok; 5 of 5 voters; NO_RULES");
    rig->nodes[1]->memory_full = true;
    rig->nodes[2]->format_level_max = 2;
    expect_verdict(rig, "warning; 4 of 5 voters; MEMORY_FULL; MIXED_VERSIONS; NO_RULES");
    rig->nodes[0]->refusal = "STATES_DIFFER";
    expect_verdict(rig, "critical; 4 of 5 voters, but no new locks are granted; STATES_DIFFER; "
                        "MEMORY_FULL; MIXED_VERSIONS; NO_RULES");
}

static void expect_advice(struct rig *rig, const char *words)
{
    Fencelock__V1__StatusResponse status = {.nodes = rig->nodes, .n_nodes = NODES};
    const Fencelock__V1__Verdict *verdict = fl_verdict_of(&rig->arena, &status, &rig->facts);

    assert_int_not_equal(verdict->n_problems, 0);
    for (size_t i = 0; i < verdict->n_problems; i++)
        assert_non_null(strstr(verdict->problems[i]->next_step, words));
}

TEST_WITH(a_voter_that_is_short_of_memory_is_no_spare, struct rig *rig)
{
    rig->nodes[3]->memory_full = rig->nodes[4]->memory_full = true;
    expect_verdict(
        rig, "warning; 3 of 5 voters: the next failure stops locks; MEMORY_FULL; MEMORY_FULL");
    expect_advice(rig, "Do not stop a healthy node");
}

TEST_WITH(voters_that_still_serve_the_small_teams_are_counted, struct rig *rig)
{
    rig->nodes[0]->memory_full = rig->nodes[1]->memory_full = rig->nodes[2]->memory_full = true;
    expect_verdict(
        rig, "warning; 5 of 5 voters, 3 short of memory; MEMORY_FULL; MEMORY_FULL; MEMORY_FULL");
    stop_node(rig, 4);
    stop_node(rig, 5);
    expect_verdict(rig, "warning; 3 of 5 voters, 3 short of memory: the next failure stops locks; "
                        "NODE_DOWN; NODE_DOWN; MEMORY_FULL; MEMORY_FULL; MEMORY_FULL");
}

TEST_WITH(a_write_that_waits_for_space_is_not_called_a_hang, struct rig *rig)
{
    for (size_t i = 0; i < NODES; i++) {
        rig->nodes[i]->disk_full = rig->nodes[i]->disk_hangs = true;
        expect_advice(rig, "Free space");
    }
}

TEST_WITH(the_advice_for_a_full_memory_depends_on_what_fills_it, struct rig *rig)
{
    rig->nodes[0]->memory_full = true;
    rig->nodes[0]->refusal = "MEMORY_FULL";
    expect_advice(rig, "releasing them will not help");
    rig->nodes[0]->memory_bytes = 500u << 20;
    rig->nodes[0]->lease_ids = 1000000;
    expect_advice(rig, "take fewer leases");
    rig->nodes[0]->holds = 1000000;
    expect_advice(rig, "the client with the most locks");
}

TEST_WITH(a_short_lived_certificate_is_a_warning_only_near_its_end, struct rig *rig)
{
    FL_WIRE_NEW(&rig->arena, expiry, StatusResponse__Expiry, STATUS_RESPONSE__EXPIRY);

    rig->facts.expiries = &expiry;
    rig->facts.n_expiries = 1;
    expiry->from_s = rig->facts.now_s;
    expiry->until_s = expiry->from_s + 20 * DAY_S;
    expect_verdict(rig, "ok; 5 of 5 voters");
    rig->facts.now_s += 10 * DAY_S;
    expect_verdict(rig, "ok; 5 of 5 voters; CERTIFICATE_EXPIRES");
    for (int i = 0; i < 2; i++) { /* before and after its end */
        rig->facts.now_s += 6 * DAY_S;
        expect_verdict(rig, "warning; 5 of 5 voters; CERTIFICATE_EXPIRES");
    }
}

static void empty_node(struct rig *rig, unsigned id)
{
    rig->nodes[id - 1]->n_members = 0;
    rig->members[id - 1]->reachable = false;
}

static const char *first_problem(struct rig *rig)
{
    Fencelock__V1__StatusResponse status = {.nodes = rig->nodes, .n_nodes = NODES};

    return fl_verdict_of(&rig->arena, &status, &rig->facts)->problems[0]->text;
}

TEST_WITH(mixed_versions_name_a_format_level_only_if_it_differs, struct rig *rig)
{
    for (unsigned i = 0; i < NODES; i++) {
        rig->nodes[i]->version = i == 2 ? "0.14.0" : "0.13.0";
        rig->nodes[i]->format_level_max = 7;
    }
    assert_string_equal(first_problem(rig),
                        "mixed versions: node 1 runs 0.13.0, node 3 runs 0.14.0");
    rig->nodes[2]->format_level_max = 8;
    assert_string_equal(first_problem(rig),
                        "mixed versions: node 1 runs 0.13.0 (can read up to format level 7), "
                        "node 3 runs 0.14.0 (can read up to format level 8)");
}

TEST_WITH(a_majority_is_lost_only_if_too_many_voters_run_empty, struct rig *rig)
{
    rig->nodes[0]->last_index = 9;
    empty_node(rig, 5);
    assert_non_null(strstr(first_problem(rig), "node 5 () lost its data"));
    empty_node(rig, 4);
    stop_node(rig, 3);
    assert_non_null(strstr(first_problem(rig), "no leader can be reached"));
    rig->nodes[2]->error = "";
    empty_node(rig, 3);
    assert_non_null(strstr(first_problem(rig), "the majority is lost: 3 of 5 voters"));
    rig->nodes[0]->last_index = 1; /* the cluster is forming */
    assert_non_null(strstr(first_problem(rig), "no leader can be reached"));
}

TEST_WITH(unshared_redis_says_whether_fast_locks_are_refused, struct rig *rig)
{
    rig->nodes[0]->unshared_redis = "node 1 and node 2";
    expect_verdict(rig, "warning; 5 of 5 voters; REDIS_NOT_SHARED");
    assert_non_null(strstr(first_problem(rig), "grant the same fast locks twice"));
    rig->facts.is_redis_unshared = true;
    assert_non_null(strstr(first_problem(rig), "all gateways refuse"));
}

static const char *first_step(struct rig *rig)
{
    Fencelock__V1__StatusResponse status = {.nodes = rig->nodes, .n_nodes = NODES};

    return fl_verdict_of(&rig->arena, &status, &rig->facts)->problems[0]->next_step;
}

TEST_WITH(a_leader_that_only_this_gateway_misses_may_still_grant, struct rig *rig)
{
    rig->nodes[0]->error = "cut off";
    rig->nodes[0]->role = "";
    rig->nodes[2]->leader_id = 1;
    expect_verdict(rig, "critical; this endpoint cannot reach a leader: other nodes may still "
                        "grant locks; NO_LEADER");
    assert_null(strstr(first_step(rig), "restore"));
    stop_node(rig, 1);
    expect_verdict(rig, "critical; no leader: no locks are granted; NO_LEADER; NODE_DOWN");
}

static void expect_address_and_no_disk(struct rig *rig, size_t i, const char *address)
{
    Fencelock__V1__StatusResponse status = {.nodes = rig->nodes, .n_nodes = NODES};
    const Fencelock__V1__Verdict *verdict = fl_verdict_of(&rig->arena, &status, &rig->facts);

    assert_true(i < verdict->n_problems);
    assert_non_null(strstr(verdict->problems[i]->text, address));
    assert_null(strstr(verdict->problems[i]->text, "data"));
    assert_null(strstr(verdict->problems[i]->next_step, "disk"));
}

TEST_WITH(a_member_that_is_not_at_its_recorded_address_is_named_with_it, struct rig *rig)
{
    rig->members[4]->address = "old:3363";
    rig->members[4]->reachable = false;
    expect_address_and_no_disk(rig, 0, "old:3363");
    rig->nodes[0]->role = "candidate";
    expect_address_and_no_disk(rig, 1, "old:3363");
}

TEST_WITH(a_node_that_cannot_reach_the_leader_does_not_lag_because_of_its_disk, struct rig *rig)
{
    Fencelock__V1__StatusResponse__Member leader = *rig->members[0], *rows[] = {&leader};

    rig->members[0]->address = "old:3363";
    rig->members[4]->role = "standby";
    rig->members[4]->lagging = true;
    rig->members[4]->match_index = 7;
    leader.reachable = false;
    rig->nodes[4]->members = rows;
    rig->nodes[4]->n_members = 1;
    expect_address_and_no_disk(rig, 0, "old:3363");
}

#define CUT_OFF "critical; this endpoint cannot reach a leader: other nodes may still grant locks; "

TEST_WITH(a_silent_majority_may_still_grant, struct rig *rig)
{
    for (unsigned id = 1; id <= 3; id++)
        stop_node(rig, id);
    expect_verdict(rig, CUT_OFF "NO_LEADER; NODE_DOWN; NODE_DOWN; NODE_DOWN");
    assert_non_null(strstr(first_step(rig), "this endpoint is cut off"));
    rig->nodes[0]->role = "";
    rig->nodes[3]->n_members = rig->nodes[4]->n_members = 0;
    expect_verdict(rig, CUT_OFF "NOT_FORMED");
    stop_node(rig, 4);
    stop_node(rig, 5);
    expect_verdict(rig, CUT_OFF "NO_LEADER");
}

TEST_WITH(no_restore_is_advised_while_a_majority_answers, struct rig *rig)
{
    stop_node(rig, 1);
    stop_node(rig, 2);
    assert_null(strstr(first_step(rig), "restore"));
    stop_node(rig, 3);
    assert_non_null(strstr(first_step(rig), "restore"));
}

TEST_WITH(a_separate_gateway_counts_once_however_many_nodes_report_it, struct rig *rig)
{
    char *kinds[] = {"settings"};
    FL_WIRE_NEW(&rig->arena, broken, StatusResponse__Gateway, STATUS_RESPONSE__GATEWAY);
    FL_WIRE_NEW(&rig->arena, expired, StatusResponse__Gateway, STATUS_RESPONSE__GATEWAY);
    FL_WIRE_NEW(&rig->arena, expiry, StatusResponse__Expiry, STATUS_RESPONSE__EXPIRY);
    Fencelock__V1__StatusResponse__Gateway *gateways[] = {broken, expired};

    broken->name = "a";
    broken->unapplied = kinds;
    broken->n_unapplied = 1;
    expired->name = "b";
    expired->expiries = &expiry;
    expired->n_expiries = 1;
    expiry->until_s = rig->facts.now_s;
    for (unsigned i = 1; i < NODES; i++) {
        rig->nodes[i]->gateways = gateways;
        rig->nodes[i]->n_gateways = i == 3 ? 2 : 1;
    }
    expect_verdict(rig, "warning; 5 of 5 voters; FILES_NOT_APPLIED; CERTIFICATE_EXPIRES");
    rig->facts.name = "a"; /* it answers, and has just been repaired */
    expect_verdict(rig, "warning; 5 of 5 voters; CERTIFICATE_EXPIRES");
}

TEST_WITH(files_that_are_not_in_force_are_a_warning, struct rig *rig)
{
    char *kinds[] = {"settings", "of a later release"};

    rig->nodes[3]->unapplied = rig->facts.unapplied = kinds;
    rig->nodes[3]->n_unapplied = rig->facts.n_unapplied = 2;
    expect_verdict(rig, "warning; 5 of 5 voters; FILES_NOT_APPLIED; FILES_NOT_APPLIED");
}
