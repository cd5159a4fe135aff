"""Fast locks of stream, unary and direct clients outlast restarts and upgrades, and end with their sessions."""
import contextlib
import select
import subprocess
import time
import unittest

import grpc

from cluster.gateway.fast_tier import FAST
from fast.actor import LOCK, Actor
from releases import released
from rig import Bed, DAEMON, PATIENCE, Process, Proxy, Redis, TOOL, free_address, metrics, wait_for
from rig.calls import Stub, error_of
from rig.sessions import Session, now

TTL_MS = 6000


class Holders(unittest.TestCase):
    def setUp(self):
        self.redis = self.enterContext(Redis())
        self.bed = Bed(nodes=3, options=["--redis", self.redis.address])

    def token_of(self, name):
        value = self.redis("GET", LOCK + name)
        return value and int(value.split()[3])

    def hold(self, suffix, ways=("gateway", "", "unary")):
        """A function for each lock that checks that its holder and Redis still have it."""
        return [self.hold_unary(f"unary/{suffix}/{i}", i) if way == "unary"
                else self.hold_in_library(f"{way}/{suffix}/{i}", way, i) for way in ways for i in self.bed.nodes]

    def starting_at(self, node):
        return sorted(self.bed.nodes, key=lambda i: (i - node) % 3)

    def hold_in_library(self, name, way, node):
        actor = self.enterContext(Actor(way, ttl_ms=TTL_MS, endpoints=self.bed.endpoints(self.starting_at(node))))
        token = actor.acquire(name)
        return lambda: self.assertEqual((actor.hears(name, "lost"), self.token_of(name)), (None, token), name)

    def hold_unary(self, name, node):
        session = Session(self.bed, self.starting_at(node), ttl_ms=TTL_MS)
        self.addCleanup(session.crash)
        token = session.acquire(name, tier=FAST).fast_token
        return lambda: self.assertEqual((session.is_lost(), self.token_of(name)), (False, token), name)

    def restart(self, node):
        self.assertEqual(self.bed.terminate(node), 0)
        self.bed.programs[node] = DAEMON
        self.bed.start(node)
        self.bed.converged()

    def check_after_a_key_would_expire(self, checks):
        time.sleep(2.2 * TTL_MS / 1000)
        for check in checks:
            check()


class RollingRestart(Holders):
    def test_no_lock_is_lost(self):
        self.enterContext(self.bed)
        checks = self.hold("before")
        for node in self.bed.nodes:
            self.restart(node)
        self.check_after_a_key_would_expire(checks)


class Upgrade(Holders):
    def test_from_the_last_release(self):
        self.bed.programs = dict.fromkeys(self.bed.nodes, f"{released.build(released.last())}/bin/fencelockd")
        self.enterContext(self.bed)
        checks = self.hold("old")
        for node in self.bed.nodes:
            self.restart(node)
            checks += self.hold(f"after-{node}", ways=["unary"])
        self.check_after_a_key_would_expire(checks)


class UpgradeOfShards(Holders):
    """From the last release, with three Redis servers."""

    def setUp(self):
        self.servers = [self.enterContext(Redis()) for _ in range(3)]
        self.bed = Bed(nodes=3, options=["--redis", ",".join(server.address for server in self.servers)])
        self.old = f"{released.build(released.last())}/bin/fencelockd"
        self.bed.programs = dict.fromkeys(self.bed.nodes, self.old)
        self.enterContext(self.bed)

    def token_of(self, name):
        return next((int(value.split()[3]) for server in self.servers if (value := server("GET", LOCK + name))), None)

    def start_old_gateway(self):
        gateway = self.enterContext(self.bed.gateway(*self.bed.options, program=self.old))
        return gateway, self.enterContext(contextlib.closing(Stub(gateway.grpc)))

    def new_holder(self, name):
        session = self.bed.lock(1).create_session(ttl_ms=600000)
        self.assertTrue(self.bed.lock(1).Acquire(session_id=session, name=name, tier=FAST).granted)
        return session

    def has_list_beside_lock(self, name):
        session = self.new_holder(name)
        return any(server("EXISTS", LOCK + name, f"fencelock:session:{session}") == 2 for server in self.servers)

    def test_no_client_is_paused_and_no_lock_is_lost(self):
        gateway, old = self.start_old_gateway()
        checks = self.hold("old")
        for node in self.bed.nodes:
            self.restart(node)
            checks += self.hold(f"after{node}")
        for i in range(10):
            old.KeepAlive(session_id=self.new_holder(f"mixed/{i}"))
        gateway.close()
        self.check_after_a_key_would_expire(checks)
        self.assertEqual([self.has_list_beside_lock(f"new/{i}") for i in range(10)], [True] * 10)
        for check in checks:
            check()


class Ends(Holders):
    def acquire(self, node, name, **options):
        session = self.bed.lock(node).create_session(**options)
        return session, self.bed.lock(node).Acquire(session_id=session, name=name, tier=FAST).fast_token

    def test_a_lock_ends_with_its_session_although_its_gateway_has_crashed(self):
        self.enterContext(self.bed)
        session, _ = self.acquire(1, "L", ttl_ms=600000)
        self.bed.kill(1)
        other = Session(self.bed, [2])
        other.retry(lambda stub: stub.CloseSession(session_id=session))
        wait_for(lambda: not self.token_of("L"), "another gateway to delete the key")
        other.crash()

    def test_the_key_of_an_expired_session_stays_for_its_lock_delay(self):
        self.enterContext(self.bed)
        session, token = self.acquire(1, "L", ttl_ms=3000, lock_delay_ms=60000)
        wait_for(lambda: self.redis("EXISTS", f"fencelock:session:{session}") == 0, "the clean-up")
        self.assertEqual(self.token_of("L"), token)
        self.assertTrue(0 < self.redis("PTTL", LOCK + "L") <= 60000)

    def test_a_unary_heartbeat_reports_a_lost_lock_until_it_is_released(self):
        self.enterContext(self.bed)
        session, token = self.acquire(1, "L", ttl_ms=60000)
        self.redis("DEL", LOCK + "L")
        for node in 1, 2:
            self.assertEqual(error_of(lambda: self.bed.lock(node).KeepAlive(session_id=session))[1], "FAST_LOCK_LOST")
        error_of(lambda: self.bed.lock(3).Release(session_id=session, name="L", fast_token=token))
        self.bed.lock(1).KeepAlive(session_id=session)

    def test_a_unary_heartbeat_reports_a_lost_list_although_the_granting_gateway_has_restarted(self):
        self.enterContext(self.bed)
        session, token = self.acquire(1, "L", ttl_ms=60000)
        self.restart(1)
        self.redis("FLUSHALL")
        for node in 1, 2:
            self.assertEqual(error_of(lambda: self.bed.lock(node).KeepAlive(session_id=session))[1], "FAST_LOCK_LOST")
        error_of(lambda: self.bed.lock(3).Release(session_id=session, name="L", fast_token=token))
        self.bed.lock(1).KeepAlive(session_id=session)

    def test_heartbeats_need_redis_only_while_the_session_has_fast_locks(self):
        self.enterContext(self.bed)
        holder, _ = self.acquire(1, "L", ttl_ms=60000)
        former, token = self.acquire(1, "M", ttl_ms=60000)
        self.bed.lock(1).Release(session_id=former, name="M", fast_token=token)
        index = self.bed.lock(1).Describe(name="M").log_index
        self.bed.lock(1).KeepAlive(session_id=former)
        wait_for(lambda: self.bed.lock(1).Describe(name="M").log_index > index, "the end of the mark")
        wait_for(lambda: self.redis("TTL", f"fencelock:session:{former}") <= 120, "the sealed list to get an end")
        self.bed.lock(1).Acquire(session_id=(closed := self.bed.lock(1).create_session()), name="N", tier=FAST)
        self.bed.lock(1).CloseSession(session_id=closed)
        wait_for(lambda: not self.redis("EXISTS", f"fencelock:session:{closed}"), "a list to end with its session")
        self.redis.kill()
        self.assertEqual(error_of(lambda: self.bed.lock(2).KeepAlive(session_id=holder))[:2],
                         (grpc.StatusCode.UNAVAILABLE, "FAST_TIER_FAILED"))
        self.bed.lock(2).KeepAlive(session_id=former)


class OneRedis(Holders):
    def test_a_gateway_with_other_servers_grants_nothing(self):
        self.enterContext(self.bed)
        session = self.bed.lock(1).create_session(ttl_ms=60000)
        self.assertTrue(self.bed.lock(1).Acquire(session_id=session, name="L", tier=FAST).granted)
        other = self.enterContext(Redis())
        self.bed.own_options[3] = ["--redis", other.address]
        self.bed.options = []
        self.restart(3)
        session = self.bed.lock(3).create_session()

        def names_both_settings():
            """Until the gateway has the leader's report, the leader refuses, and cannot name them."""
            with self.assertRaisesRegex(grpc.RpcError, "this gateway.* the cluster") as refused:
                self.bed.lock(3).Acquire(session_id=session, name="L", tier=FAST)
            return "this gateway has " in refused.exception.details()

        wait_for(names_both_settings, "the refusal of the gateway itself")
        wait_for(lambda: "node 3 has Redis" in self.bed.tool("status", check=False).stdout, "status to name it")
        tags = [server("ZCARD", "fencelock:strict") for server in (self.redis, other)]
        self.assertEqual(tags, [1, 0])

    def test_gateways_refuse_if_one_name_leads_to_two_servers_but_not_if_proxies_lead_to_one(self):
        ways = {i: self.enterContext(Proxy(self.redis.address)) for i in self.bed.nodes}
        self.bed.options = []
        self.bed.http = {i: free_address() for i in self.bed.nodes}
        self.bed.own_options = {i: ["--redis", f"local={way.endpoint}"] for i, way in ways.items()}
        self.enterContext(self.bed)

        def warns():
            return "same Redis server at their loopback address" in self.bed.tool("status", check=False).stdout

        def refuses(node):
            done = self.bed.tool("run", "--tier", "fast", "L", "--", "true", ids=[node], check=False)
            return done.returncode != 0 and ("different servers at one loopback address" in done.stderr or None)

        for server, is_split in (self.enterContext(Redis()), True), (self.redis, False):
            ways[3].target = server.address
            ways[3].disconnect()
            wait_for(lambda: warns() == is_split, "the verdict to follow")
            wait_for(lambda: metrics(self.bed.http[self.bed.leader()])["fencelock_redis_not_shared"] == is_split,
                     "the metric to follow")
            for node in self.bed.nodes:
                wait_for(lambda: refuses(node) == is_split, f"gateway {node} to follow")
            self.bed.tool("run", "strict", "--", "true")
        ways[3].is_closed = True  # so this gateway misses the restart of Redis, and must not report the old server
        restarted = self.enterContext(Redis())
        for way in ways.values():
            way.target = restarted.address
            way.disconnect()
        wait_for(lambda: refuses(1) is False, "a grant by the new server")
        time.sleep(18)  # the leader tolerates a difference for 15 s
        self.assertFalse(warns())

    def test_a_gateway_stops_cleanly_while_a_paused_client_delays_it(self):
        """Meanwhile, it still reports its Redis to the leader, under a name that contains its port."""
        bed = self.enterContext(Bed(nodes=1, options=["--redis", self.redis.address]))
        gateway = self.enterContext(bed.gateway(*bed.options))
        client = self.enterContext(Process(TOOL, "watch", "L", "--endpoints", gateway.grpc, stdout=subprocess.PIPE))

        def sees_an_event():
            bed.tool("run", "L", "--", "true")
            return select.select([client.stdout], [], [], 0)[0]

        wait_for(sees_an_event, "the client to watch")
        client.stop()
        gateway.terminate()
        self.assertEqual(gateway.wait(PATIENCE), 0)

    def test_new_servers_grant_only_after_the_leases_on_the_old_ones(self):
        bed = self.enterContext(Bed(nodes=1, options=["--redis", self.redis.address]))
        old = Session(bed, ttl_ms=12000)
        self.assertTrue(old.acquire("L", tier=FAST).granted)
        self.assertEqual(bed.terminate(1), 0)
        bed.options = ["--redis", self.enterContext(Redis()).address]
        bed.start(1)
        new = Session(bed, ttl_ms=60000)
        _, relied_on_until = old.leases[-1]
        self.assertTrue(new.acquire("L", tier=FAST).granted)
        self.assertGreater(now(), relied_on_until)
        self.assertEqual(error_of(lambda: bed.lock(1).KeepAlive(session_id=old.id))[1], "FAST_LOCK_LOST")
        for session in old, new:
            session.crash()

    def test_adding_redis_ends_the_strict_locks_that_stood_in_for_fast_ones(self):
        with_redis, self.bed.options = self.bed.options, []
        self.enterContext(self.bed)
        holder, waiter = (self.enterContext(Actor("", endpoints=self.bed.endpoints([2]))) for _ in range(2))
        holder.acquire("L")
        waiter.tell("acquire L 60000")
        wait_for(lambda: self.bed.lock(2).Describe(name="L").waiters, "the waiter")
        strict = Session(self.bed, [2], ttl_ms=60000)
        self.addCleanup(strict.crash)
        strict.acquire("strict")
        self.bed.options = with_redis
        self.restart(1)
        holder.hear("L", "lost")
        self.assertFalse(self.bed.lock(2).Describe(name="L").holders)
        self.assertTrue(self.bed.lock(2).Describe(name="strict").holders)
        self.restart(2)
        waiter.hear("L", "granted")
        self.assertTrue(self.token_of("L"))

    def test_a_direct_holder_learns_that_redis_was_removed_although_it_still_runs(self):
        self.enterContext(self.bed)
        holder = self.enterContext(Actor("", ttl_ms=TTL_MS, endpoints=self.bed.endpoints([1])))
        token = holder.acquire("L")
        self.bed.options = []
        self.restart(1)
        self.assertIsNone(holder.hears("L", "lost", patience=11), "only its gateway lacks Redis")
        self.assertEqual(self.token_of("L"), token)
        for node in 2, 3:
            self.restart(node)
        holder.hear("L", "lost", patience=20 + PATIENCE)
        holder.acquire("M")
        self.assertTrue(self.bed.lock(1).Describe(name="M").holders)

    def test_a_client_that_reaches_another_server_uses_the_gateway(self):
        way = self.enterContext(Proxy(self.redis.address))
        bed = self.enterContext(Bed(nodes=1, options=["--redis", way.endpoint]))
        holder = Session(bed, ttl_ms=60000)
        self.addCleanup(holder.crash)
        self.assertTrue(holder.acquire("L", tier=FAST).granted)
        way.target = self.enterContext(Redis()).address  # the gateway keeps its connection
        actor = self.enterContext(Actor("", endpoints=bed.endpoints()))
        self.assertEqual(actor.refusal("L")[1], "HELD")
        self.assertEqual(actor.acquire("M"), self.token_of("M"))


class NoLeader(Holders):
    """GetFastTier of a gateway that starts while only one follower runs."""

    def setUp(self):
        super().setUp()
        self.leader = self.enterContext(self.bed).leader()
        _, self.follower, self.other = self.starting_at(self.leader)

    def start_gateway(self):
        """Without the cluster's ID, it would not use a minority of the nodes."""
        cluster_id = self.bed.fast_tier(self.follower).cluster_id
        self.bed.kill(self.other, self.leader)
        gateway = self.enterContext(self.bed.gateway("--cluster-id", cluster_id, *self.bed.options))
        return self.enterContext(contextlib.closing(Stub(gateway.grpc)))

    def answer_of(self, gateway):
        def look():
            with contextlib.suppress(grpc.RpcError):
                return [gateway.GetFastTier()]
        return wait_for(look, "an answer")[0]

    def check_that_a_leader_brings_the_servers(self, gateway):
        self.bed.start(self.leader)
        wait_for(lambda: self.answer_of(gateway).redis == [self.redis.address], "the servers")

    def test_clients_must_retry_until_the_gateway_knows_whether_its_redis_counts(self):
        gateway = self.start_gateway()
        self.assertEqual(error_of(gateway.create_session)[1], "NO_LEADER")
        self.assertEqual(error_of(gateway.GetFastTier)[:2], (grpc.StatusCode.UNAVAILABLE, "NODE_STARTING"))
        self.assertEqual(self.bed.lock(self.follower).GetFastTier().redis, [self.redis.address])
        self.check_that_a_leader_brings_the_servers(gateway)

    def test_clients_get_the_placement_table_without_servers(self):
        table = f"version 0\ncoordinator a\ncluster a {self.bed.endpoints()}\nprefix * a\n"
        self.bed.tool("placement", "apply", "-", input=table)
        self.bed.converged()
        gateway = self.start_gateway()
        answer = self.answer_of(gateway)
        self.assertEqual((answer.redis, answer.HasField("layout"), answer.server_tag), ([], False, ""))
        self.assertIn("cluster a ", answer.placement)
        self.check_that_a_leader_brings_the_servers(gateway)


if __name__ == "__main__":
    unittest.main(verbosity=2)
