"""The fast tier for clients without the SDK, with real nodes and a real Redis server."""
import contextlib
import os
import re
import signal
import tempfile
import unittest

import grpc

from cluster.gateway.fast_tier import FAST
from fast.actor import LOCK, Actor
from rig import ROOT, Bed, Proxy, Redis, ask_http, replace_file, wait_for
from rig.calls import error_of, lock_pb2
from rig.sessions import Session
from rig.streams import Stream


class Gateway(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.redis = cls.enterClassContext(Redis())
        cls.bed = cls.enterClassContext(Bed(nodes=3, options=["--redis", cls.redis.address, "--strict-prefix", "payout/"]))

    def is_free(self, name):
        return self.redis("GET", LOCK + name) is None

    def test_a_lock_is_in_redis_and_seen_from_every_gateway(self):
        holder, other = Stream(self.bed, 1), Session(self.bed, [2], ttl_ms=60000)
        holder.acquire("a", 1)
        first = holder.hear("acquired").response
        self.assertEqual((first.granted, first.tier, first.token), (True, FAST, 0))
        self.assertFalse(self.is_free("a"))
        for i in self.bed.nodes:
            described = self.bed.lock(i).Describe(name="a", tier=FAST)
            self.assertEqual([h.fast_token for h in described.holders], [first.fast_token])
        miss = self.bed.lock(2).Acquire(session_id=other.id, name="a", tier=FAST)
        self.assertEqual((miss.granted, miss.holder.client), (False, "stream"))
        waiting = self.bed.lock(2).future("Acquire", session_id=other.id, name="a", tier=FAST, wait_ms=60000, timeout=70)
        for request_id in (2, 3):  # a release can be repeated
            holder.say(release=lock_pb2.ReleaseRequest(name="a", fast_token=first.fast_token, request_id=request_id))
            self.assertEqual(holder.hear("released").request_id, request_id)
        second = waiting.result()
        self.assertGreater(second.fast_token, first.fast_token)
        # Through another gateway than the acquire.
        self.bed.lock(3).Release(session_id=other.id, name="a", fast_token=second.fast_token)
        self.assertTrue(self.is_free("a"))
        other.close()
        holder.leave()

    def test_a_lock_that_redis_lost_is_reported(self):
        holder = Stream(self.bed, 1, ttl_ms=6000)
        holder.acquire("b", 7)
        token = holder.hear("acquired").response.fast_token
        self.redis("DEL", LOCK + "b")
        lost = holder.hear("lost")
        self.assertEqual((lost.name, lost.fast_token, lost.request_id, lost.cause), ("b", token, 7, lock_pb2.FORGOTTEN))
        holder.leave()

    def test_a_stream_is_told_of_a_release_from_outside_at_any_gateway(self):
        holder = Stream(self.bed, 1, ttl_ms=6000)
        for gateway in 2, 1:
            holder.acquire("outside", gateway)
            token = holder.hear("acquired").response.fast_token
            self.bed.lock(gateway).Release(session_id=holder.id, name="outside", fast_token=token)
            lost = holder.hear("lost")
            self.assertEqual((lost.fast_token, lost.cause), (token, lock_pb2.FORGOTTEN))
        holder.leave()

    def test_locks_end_with_their_session_and_follow_it_to_another_gateway(self):
        session = self.bed.lock(1).create_session(ttl_ms=60000)
        self.assertTrue(self.bed.lock(1).Acquire(session_id=session, name="c", tier=FAST).granted)
        self.bed.lock(2).CloseSession(session_id=session)
        wait_for(lambda: self.is_free("c"), "the closed session's lock to be given back")

        dead = self.bed.lock(1).create_session(ttl_ms=5000)
        self.assertTrue(self.bed.lock(1).Acquire(session_id=dead, name="c", tier=FAST).granted)
        wait_for(lambda: self.is_free("c"), "the dead session's lock to be given back")

        stream = Stream(self.bed, 1)
        stream.acquire("c", 1)
        token = stream.hear("acquired").response.fast_token
        again = Stream(self.bed, 1, resume=stream.id)
        self.assertEqual([h.fast_token for h in again.opened.holds], [token])
        elsewhere = Stream(self.bed, 2, resume=stream.id)
        self.assertEqual([h.fast_token for h in elsewhere.opened.holds], [token])
        again.leave()
        elsewhere.say(release=lock_pb2.ReleaseRequest(name="c", fast_token=token, request_id=2))
        elsewhere.hear("released")
        self.assertTrue(self.is_free("c"))
        elsewhere.leave()

    def test_a_former_gateway_does_not_delete_the_key_of_a_repeated_request(self):
        former = Stream(self.bed, 1)
        former.acquire("repeated", 1)
        first = former.hear("acquired").response.fast_token
        present = Stream(self.bed, 2, resume=former.id)
        present.acquire("repeated", 1, wait_ms=60000)
        former.leave()
        second = present.hear("acquired").response.fast_token
        self.assertEqual(second, first)
        self.assertEqual(self.redis("GET", LOCK + "repeated").split()[3], str(second))
        present.leave()

    def test_a_stream_withdraws_a_grant_that_follows_the_refusal_of_its_request(self):
        stream = Stream(self.bed, 1)
        stream.acquire("unwanted", 1)
        token = stream.hear("acquired").response.fast_token
        stream.acquire("unwanted", 2)
        self.assertFalse(stream.hear("acquired").response.granted)
        stream.say(release=dict(name="unwanted", request_id=1, fast_token=token))
        stream.hear("released")
        stream.acquire("unwanted", 2)
        self.assertTrue(stream.hear("acquired").response.granted)
        self.assertFalse(self.is_free("unwanted"))
        stream.say(cancel=dict(request_id=2, tier=lock_pb2.FAST, withdraw=True))
        wait_for(lambda: self.is_free("unwanted"), "the withdrawn lock stays")
        stream.leave()

    def test_a_unary_call_gets_the_same_grant_at_another_gateway(self):
        session = self.bed.lock(1).create_session(ttl_ms=60000)
        first, second = (self.bed.lock(i).Acquire(session_id=session, name="unary", tier=FAST, request_id=1) for i in (1, 2))
        self.assertEqual((second.granted, second.fast_token), (True, first.fast_token))
        self.bed.lock(1).CloseSession(session_id=session)

    def test_the_sdk_reports_no_loss_if_the_answer_to_its_release_is_lost(self):
        """It repeats the release at a gateway that does not know the lock, or at the one that has granted it."""
        for releasing in 1, 2:
            ways = {i: self.enterContext(Proxy(self.bed.endpoints([i]))) for i in (1, 2)}
            actor = self.enterContext(Actor("gateway", ttl_ms=600000, endpoints=f"{ways[1].endpoint},{ways[2].endpoint}"))
            ways[2].is_closed = True
            token = actor.acquire("unanswered")
            if releasing == 2:
                ways[1].is_closed, ways[2].is_closed = True, False
                ways[1].disconnect()
                actor.acquire("moved")
            ways[releasing].freeze()
            ways[releasing].is_closed, ways[3 - releasing].is_closed = True, False
            session = self.redis("GET", LOCK + "unanswered").split()[1]
            self.bed.lock(releasing).Release(session_id=session, name="unanswered", fast_token=token)
            self.assertEqual(actor.release("unanswered"), 0, releasing)

    def test_invalid_requests_are_refused_with_a_reason(self):
        told = self.bed.fast_tier(1)
        self.assertEqual((list(told.redis), list(told.strict_prefixes)), ([self.redis.address], ["payout/"]))
        session = self.bed.lock(1).create_session(ttl_ms=60000)
        self.assertEqual(error_of(lambda: self.bed.lock(1).Acquire(session_id=session, name="payout/1", tier=FAST))[:2],
                         (grpc.StatusCode.FAILED_PRECONDITION, "STRICT_ONLY"))
        self.assertEqual(error_of(lambda: self.bed.lock(1).Acquire(session_id="s_" + "0" * 31 + "1", name="d",
                                                                   tier=FAST))[1], "SESSION_NOT_FOUND")
        with self.assertRaisesRegex(grpc.RpcError, "token is missing: for a fast lock, send fast_token"):
            self.bed.lock(1).Release(session_id=session, name="d", token=0)

    def test_the_sdk_gets_the_redis_address_from_a_gateway(self):
        a, b = (self.enterContext(Actor(way, name=way or "a", endpoints=self.bed.endpoints())) for way in ("", "gateway"))
        token = a.acquire("sdk")
        self.assertRegex(self.redis("GET", LOCK + "sdk"), f"^1 c_.* {token} ")  # a client's own, not a session's
        self.assertEqual(b.refusal("sdk")[1], "HELD")
        self.assertEqual(a.release("sdk"), 0)
        self.assertGreater(b.acquire("sdk"), token)
        self.assertRegex(self.redis("GET", LOCK + "sdk"), "^1 s_")
        self.assertEqual(b.release("sdk"), 0)

    def test_the_tool_distinguishes_fast_tokens(self):
        def run():
            script = 'echo "[$FENCELOCK_TOKEN] $FENCELOCK_FAST_TOKEN"'
            strict, fast = self.bed.tool("run", "tool", "--tier", "fast", "--", "sh", "-c", script).stdout.split()
            self.assertEqual(strict, "[]")
            return int(fast)

        first = run()
        self.assertGreater(run(), first)

    def test_strict_names_are_refused_on_every_path(self):
        for way in ("", "gateway", self.redis.address):  # the last one does not know the prefix: Redis refuses it
            a = self.enterContext(Actor(way, endpoints=self.bed.endpoints()))
            self.assertEqual(a.refusal("payout/1")[1], "STRICT_ONLY", way)
        self.assertTrue(self.is_free("payout/1"))

    def listed(self, bed, prefix, **more):
        """All locks with the prefix, and the number of pages."""
        items, page, n_pages = [], "", 0
        while n_pages == 0 or page:
            answer = bed.lock(1).List(prefix=prefix, page_token=page, tier=FAST, **more)
            items += answer.items
            page, n_pages = answer.next_page_token, n_pages + 1
        return items, n_pages

    def test_names_are_listed_by_pages(self):
        servers = [self.enterContext(Redis()) for _ in range(2)]
        for i in range(2000):
            servers[0]("SET", f"cache/{i}", "of somebody else")
        names = [f"[a]*/{i}" for i in range(200)]
        with Bed(nodes=1, options=["--redis", ",".join(f"s{i}={s.address}" for i, s in enumerate(servers))]) as bed:
            session = bed.lock(1).create_session(client="lister", ttl_ms=60000)
            tokens = {name: bed.lock(1).Acquire(session_id=session, name=name, tier=FAST).fast_token
                      for name in names + ["a/1"]}
            found, n_pages = self.listed(bed, "[a]*/", page_size=50)
            self.assertEqual(sorted(item.name for item in found), sorted(names))
            self.assertGreaterEqual(n_pages, 4)
            (item,), _ = self.listed(bed, "a/")
            self.assertEqual((item.name, item.client, item.fast_token, item.token), ("a/1", "lister", tokens["a/1"], 0))
            self.assertEqual(list(bed.lock(1).List(prefix="a/").items), [])
            self.assertIn("lister", bed.tool("ls", "--tier", "fast", "a/").stdout)
            self.assertEqual(error_of(lambda: bed.lock(1).List(page_token="a" + "a/1".encode().hex(), tier=FAST)),
                             (grpc.StatusCode.INVALID_ARGUMENT, "BAD_ARGUMENT", "page_token"))

    def test_the_redis_user_in_the_docs_has_all_permissions(self):
        redis = self.enterContext(Redis())
        with open(os.path.join(ROOT, "docs", "operations", "security.md")) as manual:
            redis("ACL", *re.search("^ACL (SETUSER gateways .*)$", manual.read(), re.M).group(1).split())
        redis("CONFIG", "SET", "requirepass", "secret")
        options = ["--redis", redis.address, "--redis-user", "gateways", "--redis-password", "PASSWORD", "--strict-prefix", "pay/"]
        with Bed(nodes=1, options=options) as bed:
            session = bed.lock(1).create_session(ttl_ms=60000)
            token = bed.lock(1).Acquire(session_id=session, name="a", tier=FAST).fast_token
            self.assertEqual([item.name for item in self.listed(bed, "")[0]], ["a"])
            self.assertEqual(len(bed.lock(1).Describe(name="a", tier=FAST).holders), 1)
            wait_for(lambda: redis("EXISTS", "fencelock:strict"), "the gateway to keep its prefixes there")
            bed.lock(1).Release(session_id=session, name="a", fast_token=token)

    def test_a_query_does_not_cut_the_connection_that_locks_use_to_a_slow_redis(self):
        path = self.enterContext(Proxy(self.enterContext(Redis()).address))
        bed = self.enterContext(Bed(nodes=1, options=["--redis", path.endpoint]))

        def is_answered_on_the_same_connection():
            before = path.connections
            with contextlib.suppress(grpc.RpcError):
                return not bed.lock(1).Describe(name="a", tier=FAST).held and path.connections == before

        wait_for(is_answered_on_the_same_connection, "the gateway to connect")
        path.delay_s = 0.4
        wait_for(is_answered_on_the_same_connection, "a query that causes no new connection")

    def test_foreign_data_in_redis_does_not_crash_gateways(self):
        redis = self.enterContext(Redis())
        for name, client in (("long", "x" * 70000), ("bytes", "\\255"), ("bell", "\\7"), ("x" * 70000, "x")):
            redis("EVAL", f"redis.call('SET', KEYS[1], '1 c_1 1 7 60000 0 {client}')", 1, LOCK + name)
        redis("LPUSH", LOCK + "list", "x")
        with Bed(nodes=1, options=["--redis", redis.address]) as bed:
            session = bed.lock(1).create_session()
            for name in ("long", "bytes", "bell"):
                self.assertEqual(bed.lock(1).Describe(name=name, tier=FAST).holders[0].client, "?")
                self.assertEqual(bed.lock(1).Acquire(session_id=session, name=name, tier=FAST).holder.client, "?")
            self.assertEqual({item.name for item in self.listed(bed, "")[0]}, {"long", "bytes", "bell"})
            self.assertEqual(error_of(lambda: bed.lock(1).Acquire(session_id=session, name="list", tier=FAST))[1], "FAST_TIER_FAILED")

    def test_a_list_omits_names_without_read_access(self):
        redis = self.enterContext(Redis())
        for name in ("open/1", "secret/1"):
            redis("SET", LOCK + name, "1 c_1 1 7 60000 0 somebody", "PX", 60000)
        with Bed(nodes=1, options=["--redis", redis.address], access=["anonymous read open/"]) as bed:
            self.assertEqual([item.name for item in self.listed(bed, "")[0]], ["open/1"])
            self.assertEqual(error_of(lambda: self.listed(bed, "secret/"))[0], grpc.StatusCode.UNAUTHENTICATED)

    def test_quotas_and_rate_limits_apply(self):
        limits = ["--prefix-holds", "team/=3", "--prefix-waits", "team/=1", "--name-acquires", "20"]
        with Bed(nodes=1, options=["--redis", self.redis.address] + limits) as bed:
            session, other = (bed.lock(1).create_session(ttl_ms=60000, client=name) for name in ("a", "b"))

            def ask(owner, name, **more):
                return bed.lock(1).future("Acquire", session_id=owner, name=name, tier=FAST, **more)

            held = {name: ask(session, name).result().fast_token for name in ("team/1", "team/2")}
            waiting = ask(other, "team/1", wait_ms=60000, timeout=70)
            wait_for(lambda: error_of(lambda: ask(other, "team/2", wait_ms=500).result())[1] == "OVER_QUOTA", "the queue to be full")
            self.assertEqual(error_of(lambda: ask(session, "team/3").result())[1], "OVER_QUOTA")
            self.assertTrue(ask(session, "elsewhere").result().granted)
            bed.lock(1).Release(session_id=session, name="team/2", fast_token=held["team/2"])
            self.assertTrue(ask(session, "team/3").result().granted)
            bed.lock(1).Release(session_id=session, name="team/1", fast_token=held["team/1"])
            self.assertTrue(waiting.result().granted)
            burst = [ask(other, "elsewhere") for _ in range(200)]  # at once, to exceed the rate on slow machines too
            self.assertIn("RATE_LIMITED", [error_of(call.result)[1] for call in burst])

    def test_z_without_redis_the_strict_tier_works(self):
        session = self.bed.lock(1).create_session(ttl_ms=60000)
        self.redis.kill()
        self.assertEqual(error_of(lambda: self.bed.lock(1).Acquire(session_id=session, name="e", tier=FAST))[:2],
                         (grpc.StatusCode.UNAVAILABLE, "FAST_TIER_FAILED"))
        self.assertTrue(self.bed.lock(1).Acquire(session_id=session, name="e").granted)


class Unfit(unittest.TestCase):
    def test_servers_that_cannot_grant_locks_are_logged(self):
        """Even before any client requests a lock there."""
        evicts = self.enterContext(Redis(maxmemory="50mb", maxmemory_policy="allkeys-lru"))
        member = self.enterContext(Redis(cluster_enabled="yes"))
        comes = self.enterContext(Redis())
        comes.kill()
        bed = Bed(nodes=1, options=["--redis", f"{evicts.address},{member.address},{comes.address}"], http=True)

        def ready():
            page = ask_http(bed.http[1], "/metrics").body
            return dict(re.findall(r'^fencelock_fast_server_ready\{server="(.*)"\} (\d)', page, re.M))

        with bed:
            for redis, why in ((evicts, "may evict locks"), (member, "Redis Cluster"), (comes, "refused")):
                wait_for(lambda: re.search(f"clients cannot get fast locks from Redis server {redis.address}: .*{why}", bed.log(1)), why)
            self.assertEqual(ready(), {redis.address: "0" for redis in (evicts, member, comes)})
            comes.start()
            evicts("CONFIG", "SET", "maxmemory-policy", "noeviction")
            for redis in (comes, evicts):
                wait_for(lambda: f"granting fast locks on Redis server {redis.address} again" in bed.log(1), "the server to be used")
            self.assertEqual(ready(), {evicts.address: "1", member.address: "0", comes.address: "1"})
            self.assertEqual(bed.log(1).count("clients cannot get fast locks"), 3)


class StrictOnly(unittest.TestCase):
    def setUp(self):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        self.paths = [os.path.join(directory, f"{i}.conf") for i in range(3)]
        for path in self.paths:
            replace_file(path, "")

    def test_a_strict_prefix_on_one_node_applies_to_all_gateways(self):
        redis = self.enterContext(Redis())
        bed = Bed(nodes=3, options=["--redis", redis.address])
        bed.own_options = {i: ["--config", path] for i, path in enumerate(self.paths, 1)}
        with bed:
            session = Session(bed, ttl_ms=60000)

            def judged():
                """The reason of each gateway for refusing the name on the fast tier."""
                return [error_of(lambda: bed.lock(i).Acquire(session_id=session.id, name="payout/1", tier=FAST))[1]
                        for i in bed.nodes]

            def tell(i, text):
                replace_file(self.paths[i - 1], text)
                bed.nodes[i].process.send_signal(signal.SIGHUP)

            self.assertEqual(judged(), [None] * 3)
            tell(2, "strict_prefixes = payout/,ledger/")
            wait_for(lambda: judged() == ["STRICT_ONLY"] * 3, "all gateways to know")
            self.assertEqual(list(bed.lock(3).GetFastTier().strict_prefixes), ["ledger/", "payout/"])
            tell(1, "strict_prefixes = payout/")
            tell(2, "")
            wait_for(lambda: list(bed.lock(3).GetFastTier().strict_prefixes) == ["payout/"], "node 1 to be heard")
            self.assertEqual(judged(), ["STRICT_ONLY"] * 3)
            tell(1, "")

            def is_forgotten():
                redis("DEL", "fencelock:strict")  # Redis itself keeps a prefix for another minute
                return judged() == [None] * 3

            wait_for(is_forgotten, "all gateways to forget it")
            session.close()


class Busy(unittest.TestCase):
    def test_busy_threads_do_not_delay_heartbeats(self):
        redis = self.enterContext(Redis())
        bed = self.enterContext(Bed(nodes=1, options=["--redis", redis.address]))
        a = self.enterContext(Actor("gateway", ttl_ms=3000, endpoints=bed.endpoints()))
        a.acquire("L")
        self.assertTrue(a.is_kept_beside_busy_threads("L", for_s=4))
        self.assertEqual(a.release("L"), 0)


if __name__ == "__main__":
    unittest.main(verbosity=2)
