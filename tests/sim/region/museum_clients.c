/* Failures of clients: leases, pauses, queues, and delayed messages. */
#include <stdlib.h>

#include "museum.h"
#include "node/quotas.h"

/* --- Leases and pauses --- */

/* C84 (Kleppmann 2016; etcd 10811; curator 727): the holder sleeps through its lease, and writes.
 */
static void a_zombie_write_meets_the_fence(void)
{
    ann_holds(3);
    writes(ANN);
    asks(BOB, 60000);
    after(100);
    stands_still(ANN, 3 * TTL_MS);
    after(2 * TTL_MS);
    assert_true(holds(BOB));
    assert_true(token_of(BOB) > token_of(ANN));
    writes(BOB);
    after(100);
    writes(ANN); /* started before it was stopped */
    after(100);
    assert_int_equal(region->fence->refused, 1);
    assert_int_equal(region->fence->written[L], token_of(BOB));
    after(2 * TTL_MS);
    assert_false(holds(ANN)); /* it was told */
    the_end();
}

/* C07 (etcd 15247, 13766): a leader that was stopped goes on to renew leases when it wakes. */
static void a_leader_that_was_paused_renews_no_lease(void)
{
    struct replica *old;

    ann_holds(3);
    old = leader();
    replica_pause(old, region->time->now_us + 20 * S);
    after(10000);
    assert_true(leader() != old);
    after(15000); /* it continues, with heartbeats in its sockets: T2 is checked for each answer */
    assert_true(holds(ANN));
    the_end();
}

/* C07, C50: all servers stand still (a snapshot of the machines), and on waking the leader finds
 * every lease overdue. */
static void all_nodes_sleep_and_no_session_is_lost(void)
{
    ann_holds(3);
    for (unsigned i = 1; i <= 3; i++)
        replica_pause(&region->replicas[i], region->time->now_us + TTL_MS * 2 / 3 * MS);
    after(TTL_MS * 2);
    assert_true(holds(ANN));
    the_end();
}

/* C08 (etcd 12528; Chubby's epochs): who waits for a crashed holder gets the lock within its TTL
 * and an election, also when the leader dies meanwhile. */
static void a_crashed_holder_is_replaced_over_a_failover(void)
{
    ann_holds(5);
    asks(BOB, 60000);
    after(100);
    app_crash(&region->apps[ANN], true);
    after(TTL_MS / 2);
    replica_crash(leader(), true);
    after(TTL_MS + 4000);
    assert_true(holds(BOB));
    the_end();
}

/* consul 1843: the client loses its gateway, the gateway loses nothing. */
static void a_client_cut_off_knows_before_the_next_has_it(void)
{
    ann_holds(3);
    asks(BOB, 60000);
    after(100);
    for (unsigned i = 0; i < 2; i++) {
        region->net->cut[region->apps[ANN].process.number][region->gateways[i].process.number] =
            true;
        region->net->cut[region->gateways[i].process.number][region->apps[ANN].process.number] =
            true;
    }
    while (!holds(BOB))
        after(10); /* T1 is asked at each step */
    assert_false(holds(ANN));
    the_end();
}

/* C01 (etcd 9921, 11456): a waiter is paused and gets the lock. Its lease has expired when it
 * receives the grant. */
static void a_grant_after_the_lease_does_not_count(void)
{
    ann_holds(3);
    asks(BOB, 60000);
    after(100);
    stands_still(BOB, 2 * TTL_MS);
    gives_back(ANN); /* granted to Bob: the message is in his socket */
    after(2 * TTL_MS + 500);
    assert_int_equal(counts_of(BOB)->granted, 1); /* his wait has continued in a new session */
    assert_int_equal(token_of(BOB), token_of(ANN) + 2);
    the_end();
}

/* C10, C11 (etcd 6127; consul 1041): the session has expired, but its client continues. */
static void a_client_paused_for_too_long_loses_its_lock(void)
{
    ann_holds(3);
    stands_still(ANN, 2 * TTL_MS);
    after(2 * TTL_MS + 500);
    assert_false(holds(ANN));
    assert_int_equal(counts_of(ANN)->lost, 1);
    the_end();
}

/* C09 (consul 912; etcd 13156): a heartbeat fails in an election, and no other is sent. */
static void a_holder_outlives_one_leader_after_the_other(void)
{
    ann_holds(3);
    for (unsigned i = 0; i < 5; i++) {
        struct replica *old = leader();

        replica_crash(old, false);
        after(3000);
        replica_start(old);
        after(1000);
    }
    assert_true(holds(ANN));
    the_end();
}

/* C08 (etcd 9888, 9395; kubernetes 65497): each new leader gives every session a full TTL, so
 * with frequent elections dead sessions never expire. */
static void frequent_elections_do_not_keep_dead_sessions(void)
{
    ann_holds(3);
    asks(BOB, 60000);
    after(100);
    app_crash(&region->apps[ANN], true);
    for (unsigned i = 0; i < 4; i++) {
        after(TTL_MS * 7 / 10);
        replica_transfer(leader(), 0);
    }
    after(500);
    assert_true(holds(BOB));
    the_end();
}

/* C27 (consul 1290, 985, 2371): a server restarts, and the sessions that came through it are gone.
 */
static void a_session_outlives_every_gateway(void)
{
    struct fl_gateway_config config = {.address = "0.0.0.0:1"};

    ann_holds(3);
    for (unsigned i = 0; i < 4; i++) {
        gateway_host_end(&region->gateways[i % 2], false);
        after(2000);
        gateway_host_start(&region->gateways[i % 2], &config);
        after(500);
    }
    assert_true(holds(ANN));
    assert_int_equal(counts_of(ANN)->sessions, 1);
    the_end();
}

/* C27, C23 (grpc 33661): the connection breaks, and the server takes it for the end. */
static void a_broken_stream_ends_no_session(void)
{
    ann_holds(3);
    region_cut(region, &region->apps[ANN].process, &app_gateway(&region->apps[ANN])->process, true);
    after(3000); /* it uses another gateway; the end of its first stream arrives only now */
    net_heal(region->net);
    after(3000);
    assert_true(holds(ANN));
    assert_int_equal(counts_of(ANN)->sessions, 1);
    the_end();
}

/* C51 (ShedLock 231; client-go 448): each node's clock has its own zero. A wait is as long as it
 * was asked to be, whoever leads. */
static void a_wait_is_as_long_as_it_was_asked_to_be(void)
{
    ann_holds(3);
    asks(BOB, 6000);
    after(1000);
    replica_transfer(leader(), 0);
    after(4800);
    assert_int_equal(counts_of(BOB)->refused, 0);
    after(600);
    assert_int_equal(counts_of(BOB)->refused, 1);
    the_end();
}

/* Log time does not advance while the log is idle and the nodes restart. */
static void a_restart_adds_nothing_to_a_wait(void)
{
    ann_holds(3);
    asks(BOB, 30000);
    after(20000);
    the_power_goes_everywhere();
    after(500);
    region_heal(region);
    after(9000);
    assert_int_equal(counts_of(BOB)->refused, 0);
    after(1000);
    assert_int_equal(counts_of(BOB)->refused, 1);
    the_end();
}

/* --- Queues --- */

/* C54 (redisson 3573, 3728): there is always one more reader. */
static void readers_do_not_pass_a_writer(void)
{
    a_region_of(3);
    after(3000);
    asks_as(ANN, 0, L, FL_SHARED, 0);
    after(200);
    asks(BOB, 60000);
    after(100);
    asks_as(CAT, 0, L, FL_SHARED, 60000);
    after(1000);
    assert_false(holds(CAT));
    gives_back(ANN);
    after(200);
    assert_true(holds(BOB));
    the_end();
}

/* C53, C43 (etcd 10756; redis-py 656): two threads of one client are told that they have the lock.
 */
static void two_threads_of_a_client_exclude_each_other(void)
{
    ann_holds(3);
    asks_as(ANN, 1, L, FL_EXCLUSIVE, 60000);
    after(1000);
    assert_false(app_holds(&region->apps[ANN], 1));
    gives_back(ANN);
    after(200);
    assert_true(app_holds(&region->apps[ANN], 1));
    the_end();
}

/* C32 (hazelcast 20387): a name is used as two kinds of lock, and somebody waits for ever. */
static void another_kind_of_lock_is_refused_at_once(void)
{
    ann_holds(3);
    asks_as(BOB, 0, L, FL_COUNTED, 60000);
    after(300);
    assert_int_equal(counts_of(BOB)->refused, 1);
    the_end();
}

/* --- What was on its way --- */

/* C02 (curator 3; zk 51): the answer is lost, and asked for again, behind itself. */
static void a_lost_answer_is_the_same_grant(void)
{
    a_region_of(3);
    after(3000);
    asks(ANN, 5000);
    while (fl_machine_token(region->truth->machine) == 0)
        after(1); /* granted, but no client knows it */
    for (unsigned i = 0; i < 2; i++)
        gateway_host_end(&region->gateways[i], false);
    after(300);
    region_heal(region);
    after(TTL_MS / 2);
    assert_true(holds(ANN));
    assert_int_equal(token_of(ANN), 1);
    the_end();
}

/* C05 (zk 51; redisson 4661): an abandoned wait gets the lock later, and nobody releases it. */
static void a_waiter_that_died_holds_nothing_up(void)
{
    ann_holds(3);
    asks(BOB, 60000);
    after(100);
    app_crash(&region->apps[BOB], true);
    after(500);
    gives_back(ANN);
    after(TTL_MS + 2000);
    asks(ANN, 0);
    after(500);
    assert_true(holds(ANN));
    the_end();
}

/* C04: a wait outlives the leader that it was asked of, and keeps its place. */
static void a_wait_keeps_its_place_over_a_failover(void)
{
    ann_holds(5);
    asks(BOB, 20000);
    after(100);
    replica_crash(leader(), true);
    after(3000);
    gives_back(ANN);
    after(2000);
    assert_true(holds(BOB));
    the_end();
}

/* C03 (etcd 22082): a release was applied, its answer lost; it comes again when the same session
 * has the lock anew. */
static void a_late_release_frees_nobody(void)
{
    fl_token first;

    ann_holds(3);
    first = token_of(ANN);
    gives_back(ANN);
    after(200);
    asks(ANN, 0);
    after(200);
    caller_start(&region->caller, TTL_MS);
    caller_release_again(&region->caller, region->apps[ANN].service.configured->session.id, "n0",
                         first);
    after(500);
    asks(BOB, 0);
    after(500);
    assert_true(holds(ANN));
    assert_false(holds(BOB));
    caller_end(&region->caller, region->net);
    the_end();
}

/* C13 (redis-py 4258; curator 1193): the release fails, and is forgotten. */
static void a_release_reaches_the_next_leader(void)
{
    ann_holds(3);
    asks(BOB, 60000);
    after(100);
    gives_back(ANN);
    for (unsigned i = 0; i < 2; i++)
        gateway_host_end(&region->gateways[i], false); /* with the release */
    after(300);
    region_heal(region);
    after(2000);
    assert_true(holds(BOB));
    the_end();
}

/* C26 (consul 9469): all clients of a server that was lost come back in one instant. */
static void clients_come_back_one_by_one(void)
{
    uint64_t first_us = UINT64_MAX, last_us = 0;

    a_region_of(3);
    after(3000);
    for (unsigned i = 0; i < CLIENTS; i++)
        asks_as(i, 0, L, FL_SHARED, 0);
    after(500);
    for (unsigned i = 0; i < 2; i++)
        gateway_host_end(&region->gateways[i], false);
    after(3000);
    for (unsigned i = 0; i < CLIENTS; i++) {
        uint64_t back_us = region->apps[i].back_us;

        first_us = back_us < first_us ? back_us : first_us;
        last_us = back_us > last_us ? back_us : last_us;
    }
    assert_true(last_us - first_us > 10 * MS);
    the_end();
}

/* --- Silent gateways --- */

static void hangs(struct gateway_host *gateway, uint64_t ms)
{
    gateway->process.paused_until_us = region->time->now_us + ms * MS;
}

/* Ann's session is open, and her next heartbeat is more than a second away. */
static void ann_is_between_two_locks(void)
{
    ann_holds(3);
    gives_back(ANN);
    after(100);
}

static void a_hung_gateway_delays_a_lock_by_half_a_second(void)
{
    ann_is_between_two_locks();
    hangs(app_gateway(&region->apps[ANN]), 10000);
    asks(ANN, 0);
    after(650);
    assert_true(holds(ANN));
    the_end();
}

static void a_wait_that_ends_unanswered_finds_a_hung_gateway(void)
{
    ann_holds(3);
    asks(BOB, 1000);
    after(500);
    hangs(app_gateway(&region->apps[BOB]), 10000);
    after(1100);
    assert_int_equal(counts_of(BOB)->switches, 1);
    the_end();
}

static void nobody_leaves_a_gateway_that_waits_for_a_leader(void)
{
    ann_is_between_two_locks();
    replica_pause(leader(), region->time->now_us + 10 * S);
    asks(ANN, 0);
    after(1300);
    assert_int_equal(counts_of(ANN)->probes, 1);
    assert_int_equal(counts_of(ANN)->switches, 0);
    the_end();
}

static void a_long_wait_costs_one_probe(void)
{
    ann_holds(3);
    asks(BOB, 60000);
    after(30000);
    assert_int_equal(counts_of(BOB)->probes, 1);
    assert_int_equal(counts_of(ANN)->probes, 0);
    the_end();
}

/* Each request finds all gateways busy for longer than the least patience. */
static void overloaded_gateways_get_no_storm_of_handshakes(void)
{
    ann_is_between_two_locks();
    for (unsigned round = 0; round < 6; round++) {
        for (unsigned i = 0; i < 2; i++)
            hangs(&region->gateways[i], 520);
        if (holds(ANN))
            gives_back(ANN);
        else
            asks(ANN, 0);
        after(560);
    }
    assert_int_equal(counts_of(ANN)->switches, 1);
    the_end();
}

/* The connections between gateways and this node are reset. */
static void break_links(struct replica *r)
{
    for (unsigned i = 0; i < REPLICA_LINKS_MAX; i++) {
        struct conn *conn = r->links[i].conn;

        if (conn == NULL)
            continue;
        r->links[i].conn = NULL;
        fl_member_link_down(r->member, process_now_ms(&r->process), r->links[i].id);
        conn_abort(conn, &r->process);
    }
}

/* L11: the request fills the quota that it is refused for when the gateway repeats it. */
static void a_repeated_request_is_not_refused_for_its_own_hold(void)
{
    struct replica *first;

    ann_holds(3);
    gives_back(ANN);
    after(500);
    first = leader();
    for (unsigned i = 1; i <= 3; i++) {
        fl_node_set_quotas(region->replicas[i].node,
                           &(struct fl_quotas){.prefixes = {{"n", .holds = 1}}, .n_prefixes = 1});
        if (&region->replicas[i] != first)
            region->replicas[i].disk_factor = 1500; /* a write takes a second or so */
    }
    asks(ANN, 0);
    after(20); /* the entry is on its way */
    break_links(first);
    after(5000);
    for (unsigned i = 1; i <= 3; i++)
        region->replicas[i].disk_factor = 1;
    after(3000);
    assert_int_equal(counts_of(ANN)->refused, 0);
    assert_true(holds(ANN));
    the_end();
}

const struct exhibit museum_clients[] = {
    EXHIBIT(a_zombie_write_meets_the_fence, NONE),
    EXHIBIT(a_leader_that_was_paused_renews_no_lease, NODE_ACK_WITHOUT_CONFIRM),
    EXHIBIT(all_nodes_sleep_and_no_session_is_lost, NONE),
    EXHIBIT(a_crashed_holder_is_replaced_over_a_failover, NONE),
    EXHIBIT(a_client_cut_off_knows_before_the_next_has_it, GATEWAY_ACKS_BY_ITSELF),
    EXHIBIT(a_grant_after_the_lease_does_not_count, CLIENT_GRANT_AFTER_BELIEF),
    EXHIBIT(a_client_paused_for_too_long_loses_its_lock, CLIENT_LOSS_IS_SILENT),
    EXHIBIT(a_holder_outlives_one_leader_after_the_other, NONE),
    EXHIBIT(frequent_elections_do_not_keep_dead_sessions, NODE_NOTE_IGNORED),
    EXHIBIT(a_session_outlives_every_gateway, CLIENT_STOPS_ON_FIRST_ERROR),
    EXHIBIT(a_broken_stream_ends_no_session, GATEWAY_SESSION_ENDS_WITH_STREAM),
    EXHIBIT(a_wait_is_as_long_as_it_was_asked_to_be, NODE_LOG_TIME_OF_OWN_CLOCK),
    EXHIBIT(a_restart_adds_nothing_to_a_wait, CORE_WAIT_NEVER_SHORTENED),
    EXHIBIT(readers_do_not_pass_a_writer, CORE_SHARED_PASSES_EXCLUSIVE),
    EXHIBIT(two_threads_of_a_client_exclude_each_other, CORE_SESSION_REENTERS),
    EXHIBIT(another_kind_of_lock_is_refused_at_once, CORE_OTHER_KIND_WAITS),
    EXHIBIT(a_lost_answer_is_the_same_grant, NONE),
    EXHIBIT(a_repeated_request_is_not_refused_for_its_own_hold, NODE_REFUSES_WHAT_WAITS),
    EXHIBIT(a_waiter_that_died_holds_nothing_up, NONE),
    EXHIBIT(a_wait_keeps_its_place_over_a_failover, NONE),
    EXHIBIT(a_late_release_frees_nobody, CORE_RELEASE_IGNORES_TOKEN),
    EXHIBIT(a_release_reaches_the_next_leader, NONE),
    EXHIBIT(clients_come_back_one_by_one, CLIENT_RECONNECTS_AT_ONCE),
    EXHIBIT(a_hung_gateway_delays_a_lock_by_half_a_second, CLIENT_NEVER_PROBES),
    EXHIBIT(a_wait_that_ends_unanswered_finds_a_hung_gateway, CLIENT_EXCUSES_ENDED_WAIT),
    EXHIBIT(nobody_leaves_a_gateway_that_waits_for_a_leader, CLIENT_IGNORES_PROBE_ANSWER),
    EXHIBIT(a_long_wait_costs_one_probe, CLIENT_PROBES_WITHOUT_END),
    EXHIBIT(overloaded_gateways_get_no_storm_of_handshakes, CLIENT_PATIENCE_IS_FIXED),
    {0},
};
