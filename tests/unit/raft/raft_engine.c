/* Behaviour of engines that does not belong to a single rule. */
#include "../seeded.h"

#include "base/error.h"
#include "engine_rig.h"

static struct rig *begin(void)
{
    static struct rig rig;

    return &rig;
}
FIXTURE(begin, rig_stop)

/* A dead voter can be removed, although it never gets the last change. */
TEST_WITH(silent_voter_can_be_removed, struct rig *rig)
{
    rig_start_led(rig, 5, 1);
    rig_crash(rig, 5);
    assert_int_equal(fl_engine_add(rig_engine(rig, 1), rig->now_ms, 6, "n6"), FL_OK);
    rig_run(rig);
    rig_beats(rig, 2);
    assert_int_equal(fl_engine_remove(rig_engine(rig, 1), rig->now_ms, 4), FL_E_BUSY);
    rig_beats(rig, 2 * RIG_ELECTION_MS / RIG_TICK_MS);
    assert_int_equal(fl_engine_remove(rig_engine(rig, 1), rig->now_ms, 4), FL_OK);
    rig_run(rig);
    assert_false(rig_is_member(rig, 1, 4));
}

/* A removed leader stays leader until its removal is committed, and no longer. */
TEST_WITH(removed_leader_steps_down, struct rig *rig)
{
    rig_start_led(rig, 4, 0);
    assert_int_equal(fl_engine_remove(rig_engine(rig, 1), rig->now_ms, 1), FL_OK);
    assert_int_equal(fl_engine_role(rig_engine(rig, 1)), FL_ROLE_LEADER);
    rig_run(rig);
    assert_int_not_equal(fl_engine_role(rig_engine(rig, 1)), FL_ROLE_LEADER);
    rig_pass(rig, 5000);
    assert_int_not_equal(rig_leader(rig), 0);
    assert_int_not_equal(rig_leader(rig), 1);
    assert_false(rig_is_member(rig, rig_leader(rig), 1));
}

/* Nodes 3 and 4 are a majority of the new voters, and could elect a leader. */
TEST_WITH(a_leader_that_is_being_removed_has_no_part_in_its_confirmation, struct rig *rig)
{
    rig_start_led(rig, 4, 0);
    rig_isolate(rig, 3);
    rig_isolate(rig, 4);
    assert_int_equal(fl_engine_remove(rig_engine(rig, 1), rig->now_ms, 1), FL_OK);
    fl_engine_confirm(rig_engine(rig, 1), rig->now_ms, 1);
    rig_run(rig);
    assert_int_equal(rig->nodes[1].confirmed_round, 0);
    rig_heal(rig);
    fl_engine_confirm(rig_engine(rig, 1), rig->now_ms, 2);
    rig_run(rig);
    assert_int_equal(rig->nodes[1].confirmed_round, 2);
}

/* A leader ignores other leaders of its term: libraft would overwrite its state of the followers.
 */
TEST_WITH(leader_ignores_a_second_leader, struct rig *rig)
{
    struct fl_raft_message m = {.type = FL_RAFT_APPEND, .log_index = 1, .log_term = 1};

    rig_start_led(rig, 3, 0);
    m.term = fl_engine_term(rig_engine(rig, 1));
    fl_engine_receive(rig_engine(rig, 1), rig->now_ms, 2, &m);
    assert_int_equal(fl_engine_rule_count(rig_engine(rig, 1), FL_RULE_CHECK_MESSAGE), 1);
    assert_int_equal(fl_engine_leader(rig_engine(rig, 1)), 1);
}

/* A vote request raises the term, which has no known leader until the winner sends an entry. A
 * gateway that got the old leader with the new term would never accept the new leader. */
TEST_WITH(a_new_term_has_no_leader_until_its_election, struct rig *rig)
{
    struct fl_raft_message vote = {.type = FL_RAFT_VOTE, .disrupts = true};
    struct fl_engine *follower;

    rig_start_led(rig, 3, 0);
    follower = rig_engine(rig, 3);
    assert_int_equal(fl_engine_leader(follower), 1);
    vote.term = fl_engine_term(follower) + 1;
    vote.log_index = fl_engine_last_index(follower);
    vote.log_term = fl_engine_term(follower);
    fl_engine_receive(follower, rig->now_ms, 2, &vote);
    assert_int_equal(fl_engine_term(follower), vote.term);
    assert_int_equal(fl_engine_leader(follower), 0);
    rig_pass(rig, 5000);
    assert_int_not_equal(rig_leader(rig), 0);
    assert_int_equal(fl_engine_leader(follower), rig_leader(rig));
}

/* The leader takes no entries while it waits for its successor. */
TEST_WITH(a_transfer_ends_if_the_successor_does_not_catch_up, struct rig *rig)
{
    rig_start_led(rig, 3, 0);
    rig->nodes[2].is_slow = true;
    rig_submit(rig, 1, 1);
    rig_run(rig);
    assert_int_equal(fl_engine_transfer(rig_engine(rig, 1), rig->now_ms, 2), FL_OK);
    rig_beats(rig, 4 * RIG_ELECTION_MS / RIG_TICK_MS);
    rig_submit(rig, 1, 1);
}

/* Under load, it has always applied entries that are not yet on its own disk. */
TEST_WITH(a_leader_with_a_slow_disk_takes_snapshots, struct rig *rig)
{
    struct fl_snapshot *snapshot;
    struct fl_engine *leader;

    rig_start_led(rig, 3, 0);
    leader = rig_engine(rig, 1);
    rig->nodes[1].is_slow = true;
    rig_submit(rig, 1, 1);
    rig_run(rig);
    assert_true(fl_engine_snapshot_begin(leader, &snapshot));
    assert_true(fl_engine_stored_index(leader) < snapshot->index);
    rig->nodes[1].is_slow = false;
    rig_run(rig);
    assert_true(fl_engine_stored_index(leader) >= snapshot->index);
    fl_engine_snapshot_finish(leader, rig->now_ms, snapshot);
    fl_snapshot_unref(snapshot);
    rig_submit(rig, 1, 1);
    rig_run(rig);
}

/* Otherwise they would split the votes, because all notice a crash at the same time. */
TEST_WITH(after_a_crash_of_the_leader_the_voters_start_elections_in_turn, struct rig *rig)
{
    rig_start_led(rig, 5, 1);
    for (uint64_t leader = 1; leader <= 2; leader++) {
        uint64_t term = fl_engine_term(rig_engine(rig, leader));

        rig_crash(rig, leader);
        rig_disconnect(rig, leader);
        rig_pass(rig, RIG_ELECTION_MS / 2);
        assert_int_equal(rig_leader(rig), leader + 1);
        assert_int_equal(fl_engine_term(rig_engine(rig, leader + 1)), term + 1);
        rig_beats(rig, 1);
    }
}

/* A slow disk or network can still split the votes. */
TEST_WITH(after_a_crash_of_the_leader_a_split_vote_is_retried_soon, struct rig *rig)
{
    rig_start_led(rig, 5, 0);
    rig_crash(rig, 1);
    rig_disconnect(rig, 1);
    rig->now_ms += RIG_ELECTION_MS / 4;
    for (uint64_t i = 2; i <= 5; i++)
        rig_tick(rig, i);
    rig_run(rig);
    assert_int_equal(rig_leader(rig), 0);
    rig_pass(rig, RIG_ELECTION_MS / 2);
    assert_int_not_equal(rig_leader(rig), 0);
}

/* For example, a firewall closed all connections, and they were opened again. */
TEST_WITH(a_leader_that_returns_at_once_stays_leader, struct rig *rig)
{
    uint64_t term;

    rig_start_led(rig, 5, 0);
    term = fl_engine_term(rig_engine(rig, 1));
    rig_disconnect(rig, 1);
    rig->now_ms += RIG_TICK_MS / 5;
    rig_tick(rig, 1);
    rig_run(rig);
    for (unsigned i = 0; i < 2 * RIG_ELECTION_MS / RIG_TICK_MS; i++)
        rig_pass(rig, RIG_TICK_MS);
    assert_int_equal(rig_leader(rig), 1);
    assert_int_equal(fl_engine_term(rig_engine(rig, 1)), term);
}

/* It asks for votes, but the others still follow the leader. */
TEST_WITH(a_follower_that_alone_lost_the_leader_changes_nothing, struct rig *rig)
{
    struct fl_engine *follower;
    uint64_t term;

    rig_start_led(rig, 3, 0);
    follower = rig_engine(rig, 3);
    term = fl_engine_term(follower);
    rig_cut(rig, 1, 3);
    rig_cut(rig, 3, 1);
    for (unsigned i = 0; i < 10 * RIG_ELECTION_MS / RIG_TICK_MS; i++) {
        fl_engine_peer_lost(follower, rig->now_ms, 1);
        rig_pass(rig, RIG_TICK_MS);
    }
    assert_int_equal(rig_leader(rig), 1);
    assert_int_equal(fl_engine_term(follower), term);
    assert_int_equal(fl_engine_rule_count(follower, FL_RULE_LOST_LEADER), 1);
    rig_heal(rig);
    rig_beats(rig, 1);
    assert_int_equal(fl_engine_leader(follower), 1);
}

/* No election could end, but this leader still keeps the sessions alive. */
TEST_WITH(a_leader_stays_if_the_disks_that_a_transfer_needs_hang_unnoticed, struct rig *rig)
{
    static const char *const hanging[] = {"12345", "2", "345", "134"};

    for (unsigned i = 0; i < sizeof hanging / sizeof *hanging; i++) {
        uint64_t term;

        rig_start_led(rig, 5, 0);
        term = fl_engine_term(rig_engine(rig, 1));
        for (const char *id = hanging[i]; *id != '\0'; id++)
            rig->nodes[*id - '0'].is_slow = rig->nodes[*id - '0'].delays_votes = true;
        assert_int_equal(fl_engine_transfer(rig_engine(rig, 1), rig->now_ms, 2), FL_OK);
        rig_pass(rig, (uint64_t)RIG_ELECTION_MS * 5);
        assert_int_equal(rig_leader(rig), 1);
        assert_int_equal(fl_engine_term(rig_engine(rig, 2)), term);
        assert_true(rig_submit(rig, 1, 1) > 0);
        rig_stop(rig);
    }
}

/* Delivers the request of node 1 for a vote or pre-vote, and returns the grant. */
static struct fl_raft_message *grant_of(struct rig *rig, uint64_t voter)
{
    struct fl_raft_message *grant;

    rig_deliver(rig, rig_take(rig, 1, voter, FL_RAFT_VOTE));
    grant = rig_take(rig, voter, 1, FL_RAFT_VOTE_RESULT);
    assert_true(grant->is_granted);
    return grant;
}

static void begin_pre_vote(struct rig *rig)
{
    rig_lose_mail(rig);
    rig->now_ms += (uint64_t)RIG_ELECTION_MS * 2;
    rig_tick(rig, 1);
}

TEST_WITH(a_repeated_vote_and_a_pre_vote_make_no_majority, struct rig *rig)
{
    struct fl_raft_message *vote;

    rig_start(rig, 5, 0);
    begin_pre_vote(rig);
    rig_deliver(rig, grant_of(rig, 2));
    rig_deliver(rig, grant_of(rig, 3));
    vote = grant_of(rig, 2);
    assert_false(vote->is_pre_vote);
    rig_deliver(rig, rig_copy(vote));
    begin_pre_vote(rig);
    rig_deliver(rig, grant_of(rig, 3));
    rig_deliver(rig, vote);
    assert_int_equal(rig_leader(rig), 0);
}

/* Node 2 learns the term from a candidate whose log is too short. */
TEST_WITH(a_vote_waits_for_the_disk_also_if_its_term_is_durable, struct rig *rig)
{
    struct fl_raft_message request = {.type = FL_RAFT_VOTE, .from = 3, .to = 2, .term = 2};

    rig_start(rig, 3, 0);
    rig_deliver(rig, rig_copy(&request));
    assert_int_equal(rig->nodes[2].term, 2);
    assert_int_equal(rig->nodes[2].vote, 0);
    rig_lose_mail(rig);
    rig->nodes[2].delays_votes = true;
    request.from = 1;
    request.log_index = request.log_term = 1;
    rig_deliver(rig, rig_copy(&request));
    assert_int_equal(rig->n_mail, 0);
    rig->nodes[2].delays_votes = false;
    rig_tick(rig, 2);
    assert_int_equal(rig->n_mail, 1);
    assert_true(rig->mail[0]->is_granted);
}

/* A commit then waits for the fastest disks, and a power cut finds the entry on all of them. */
TEST_WITH(each_voter_gets_each_entry_at_once, struct rig *rig)
{
    rig_start_led(rig, 5, 0);
    for (unsigned i = 0; i < 10; i++) {
        uint64_t index = rig_submit(rig, 1, 1);

        rig_run(rig);
        for (unsigned id = 1; id <= 5; id++)
            assert_int_equal(fl_engine_last_index(rig_engine(rig, id)), index);
    }
}

/* The leader limits the bytes that a follower has not acknowledged, not all that it has sent. */
TEST_WITH(each_acknowledgement_makes_room_for_more_entries, struct rig *rig)
{
    static uint8_t command[512 * 1024];

    rig_start_led(rig, 3, 0);
    for (unsigned i = 0; i < 20; i++) {
        struct fl_entry *entry = fl_entry_new(FL_ENTRY_COMMAND, 0, command, sizeof command);
        int64_t index = fl_engine_submit(rig_engine(rig, 1), rig->now_ms, entry);

        fl_entry_unref(entry);
        rig_run(rig);
        assert_int_equal(fl_engine_commit_index(rig_engine(rig, 1)), index);
    }
}

/* A voter that has forgotten entries or its term must not vote. */
TEST_WITH(engine_does_not_start_from_an_incomplete_state, struct rig *rig)
{
    static const struct fl_engine_ops unused;
    struct fl_engine *engine =
        fl_engine_new(&(struct fl_engine_config){.id = 1, .address = "n1"}, &unused, NULL);
    struct fl_entry **log = rig->nodes[1].log;
    struct fl_snapshot *snapshot;

    rig_start_led(rig, 3, 1);
    snapshot = fl_snapshot_new(5, 1, 1, log[0]->data, log[0]->len);
    /* A term below the log's, and a log without its beginning. */
    assert_int_equal(fl_engine_start(engine, 0, 0, 0, NULL, 1, log, 1), FL_E_CORRUPT);
    assert_int_equal(fl_engine_start(engine, 0, 9, 0, NULL, 2, log, 1), FL_E_CORRUPT);
    /* A gap after the snapshot, and a log that ends before it. */
    assert_int_equal(fl_engine_start(engine, 0, 9, 0, snapshot, 7, log, 1), FL_E_CORRUPT);
    assert_int_equal(fl_engine_start(engine, 0, 9, 0, snapshot, 1, log, 1), FL_E_CORRUPT);
    fl_snapshot_unref(snapshot);
    fl_engine_free(engine);
}

SEEDED_BUGS(FL_BUG_ENGINE_REMOVED_LEADER_CONFIRMS, FL_BUG_ENGINE_TRANSFER_NEVER_ENDS,
            FL_BUG_ENGINE_WINDOW_STAYS_FULL)
