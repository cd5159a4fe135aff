#include "raft_rules.h"

#include "base/error.h"

/* One node has the longer log, another the higher term: they find a leader. */
RULE_STORY(PREVOTE_TERM, story_prevote_term)
{
    struct fl_raft_message *m;

    rig_start_led(rig, 3, 0);
    rig_isolate(rig, 1);
    rig_submit(rig, 1, 1); /* the longer log */

    rig->now_ms += (uint64_t)RIG_ELECTION_MS * 2;
    rig_tick(rig, 3); /* it no longer has a leader */
    rig_lose_mail(rig);
    rig_tick(rig, 2);
    rig_deliver(rig, rig_take(rig, 2, 3, FL_RAFT_VOTE));
    m = rig_take(rig, 3, 2, FL_RAFT_VOTE_RESULT);
    assert_true(m->is_pre_vote && m->is_granted);
    rig_deliver(rig, m); /* node 2 is a disconnected candidate: its term rises */
    rig_lose_mail(rig);
    rig_isolate(rig, 2);
    rig_isolate(rig, 3);
    rig_pass(rig, 5000);
    rig->nodes[2].term += 2; /* as after two more such elections */
    assert_true(rig->nodes[2].term > fl_engine_term(rig_engine(rig, 1)) + 1);

    rig_crash(rig, 2);
    rig_restart(rig, 2); /* a follower, in its high term */
    rig_heal(rig);
    rig_isolate(rig, 3);
    rig_pass(rig, 20000);
    return rig_leader(rig) != 0;
}

/* An answer to a request from before a restart does not depose a healthy leader. */
RULE_STORY(LATE_VOTE, story_late_vote)
{
    struct fl_raft_message *late;
    uint64_t term;

    rig_start_led(rig, 3, 0);
    term = fl_engine_term(rig_engine(rig, 1));
    rig_cut(rig, 1, 2); /* node 2 receives nothing, and starts an election */
    rig_beats(rig, 20);
    rig_tick(rig, 2);
    rig_deliver(rig, rig_take(rig, 2, 3, FL_RAFT_VOTE));
    late = rig_take(rig, 3, 2, FL_RAFT_VOTE_RESULT);
    rig_crash(rig, 2);
    rig_restart(rig, 2);
    rig_deliver(rig, late);
    rig_heal(rig);
    rig_beats(rig, 3);
    return rig_leader(rig) == 1 && fl_engine_term(rig_engine(rig, 1)) == term;
}

/* A voter that does not know that it is a voter still helps to elect a leader. */
RULE_STORY(UNAWARE_VOTER, story_unaware_voter)
{
    rig_start_led(rig, 3, 1);
    assert_int_equal(fl_engine_add(rig_engine(rig, 1), rig->now_ms, 4, "n4"), FL_OK);
    rig_run(rig);
    rig_beats(rig, 3);
    rig_cut(rig, 1, 4);
    assert_int_equal(fl_engine_promote(rig_engine(rig, 1), rig->now_ms, 4), FL_OK);
    rig_run(rig);
    rig_beats(rig, 2);
    assert_true(rig_is_voter(rig, 2, 4));
    assert_false(rig_is_voter(rig, 4, 4));

    rig_isolate(rig, 1); /* 2, 3 and 4 are a majority of four */
    rig_pass(rig, 20000);
    return fl_engine_role(rig_engine(rig, 2)) == FL_ROLE_LEADER ||
           fl_engine_role(rig_engine(rig, 3)) == FL_ROLE_LEADER;
}

/* The transfer waits for a successor that is behind. */
RULE_STORY(TRANSFER_WAIT, story_transfer_wait)
{
    rig_start_led(rig, 3, 0);
    rig->nodes[2].is_slow = true;
    rig_submit(rig, 1, 2);
    rig_run(rig);
    assert_int_equal(fl_engine_transfer(rig_engine(rig, 1), rig->now_ms, 2), FL_OK);
    rig_write(rig, 2); /* the first of two: it acknowledges something */
    rig_run(rig);
    rig->nodes[2].is_slow = false;
    rig_beats(rig, 10);
    return rig_leader(rig) == 2;
}

/* After a crash of the leader, there is a new one before the election timeout. */
RULE_STORY(LOST_LEADER, story_lost_leader)
{
    rig_start_led(rig, 5, 0);
    rig_crash(rig, 1);
    rig_disconnect(rig, 1);
    rig_pass(rig, RIG_ELECTION_MS / 2);
    return rig_leader(rig) != 0;
}

/* A voter that crashes while it writes its vote gives no second leader its term. */
RULE_STORY(VOTE_WRITE, story_vote_is_lost_in_a_crash)
{
    rig_start(rig, 3, 0);
    rig->nodes[2].delays_votes = true;
    rig_cut(rig, 1, 3);
    rig_cut(rig, 3, 1);
    rig->now_ms += (uint64_t)RIG_ELECTION_MS * 2;
    rig_tick(rig, 1);
    rig_run(rig);
    rig_crash(rig, 2);
    rig->nodes[2].delays_votes = false;
    rig_restart(rig, 2);
    rig_tick(rig, 3);
    rig_run(rig);
    return rig_leader(rig) == 3 && !rig->had_two_leaders;
}

/* A candidate asks for votes at once, but leads only when its own vote is durable. */
RULE_STORY(VOTE_WRITE, story_own_vote_is_slow)
{
    rig_start(rig, 3, 0);
    rig->nodes[1].delays_votes = true;
    rig->now_ms += (uint64_t)RIG_ELECTION_MS * 2;
    rig_tick(rig, 1);
    rig_run(rig);
    assert_int_equal(rig->nodes[2].vote, 1);
    if (rig_leader(rig) != 0)
        return false;
    rig->nodes[1].delays_votes = false;
    rig_run(rig);
    return rig_leader(rig) == 1;
}

/* A successor is cut off during its election. When it returns, it deposes nobody. */
RULE_STORY(RETRY_PRE_VOTE, story_successor_loses_its_right)
{
    uint64_t term;

    rig_start_led(rig, 3, 0);
    rig->nodes[2].is_slow = true;
    assert_int_equal(fl_engine_transfer(rig_engine(rig, 1), rig->now_ms, 2), FL_OK);
    rig_run(rig);
    rig_write(rig, 2);
    rig->nodes[2].is_slow = false;
    rig_deliver(rig, rig_take(rig, 2, 1, FL_RAFT_APPEND_RESULT));
    rig_deliver(rig, rig_take(rig, 1, 2, FL_RAFT_TIMEOUT_NOW));
    rig_isolate(rig, 2);
    rig_pass(rig, 5000);
    assert_int_not_equal(rig_leader(rig), 0);
    term = fl_engine_term(rig_engine(rig, rig_leader(rig)));
    rig_heal(rig);
    rig_pass(rig, 5000);
    return fl_engine_term(rig_engine(rig, rig_leader(rig))) == term;
}

/* The only other voter takes ten election timeouts to write its vote: one term is enough. */
RULE_STORY(SLOW_VOTE, story_slow_vote)
{
    uint64_t term;

    rig_start_led(rig, 3, 0);
    term = fl_engine_term(rig_engine(rig, 1));
    rig->nodes[3].delays_votes = true;
    rig_crash(rig, 1);
    rig_disconnect(rig, 1);
    rig_pass(rig, (uint64_t)RIG_ELECTION_MS * 10);
    rig->nodes[3].delays_votes = false;
    rig_run(rig);
    return rig_leader(rig) == 2 && fl_engine_term(rig_engine(rig, 2)) == term + 1;
}

/* A transfer to a dead voter is refused, and delays no entry. */
RULE_STORY(SUCCESSOR, story_successor_is_dead)
{
    rig_start_led(rig, 3, 0);
    rig_crash(rig, 2);
    rig_pass(rig, (uint64_t)RIG_ELECTION_MS * 3);
    return fl_engine_transfer(rig_engine(rig, 1), rig->now_ms, 2) == FL_E_TIMEOUT &&
           rig_submit(rig, 1, 1) != 0;
}

/* A silent follower gets a new entry at once, not with the next heartbeat. */
RULE_STORY(OWN_TICK, story_own_tick)
{
    uint64_t index;

    rig_start_led(rig, 3, 0);
    rig_isolate(rig, 2);
    rig_beats(rig, 2);
    rig_heal(rig);
    rig_beat(rig);
    rig->now_ms += RIG_TICK_MS / 5;
    index = rig_submit(rig, 1, 1);
    rig_run(rig);
    return fl_engine_last_index(rig_engine(rig, 2)) == index;
}
