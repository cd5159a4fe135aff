"""Server and network faults, and fast locks of clients without the SDK (gRPC and JSON). Each gateway has its own proxy to
Redis."""
import time
import unittest

import grpc

from cluster.gateway.fast_tier import FAST
from fast.actor import LOCK
from rig import Bed, Dated, Proxy, Redis, ask_http, metrics, wait_for
from rig.calls import error_of, lock_pb2
from rig.sessions import Session
from rig.streams import Stream

STALE = (grpc.StatusCode.FAILED_PRECONDITION, "STALE_TOKEN")
FAILED = (grpc.StatusCode.UNAVAILABLE, "FAST_TIER_FAILED")


class Faults(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.ways = {i: cls.enterClassContext(Proxy(None)) for i in (1, 2)}
        bed = Bed(nodes=2, http=True)
        for i, way in cls.ways.items():
            bed.own_options[i] = ["--redis", f"shard={way.endpoint}"]
        cls.bed = cls.enterClassContext(bed)

    def setUp(self):
        self.use(self.enterContext(Redis()))

    def use(self, redis, *ways):
        """Makes the gateways use this server."""
        self.redis = redis
        for i in ways or self.ways:
            self.ways[i].target, self.ways[i].is_closed, self.ways[i].delay_s = redis.address, False, 0
            self.ways[i].disconnect()

    def stream(self, node=1, ttl_ms=3000):
        stream = Stream(self.bed, node, ttl_ms=ttl_ms)
        self.addCleanup(stream.leave)
        return stream

    def session(self, node=1, **options):
        session = Session(self.bed, [node], **{"ttl_ms": 60000, **options})
        self.addCleanup(session.close)
        return session

    def acquire(self, session, name="L", **more):
        """The token."""
        response = session.acquire(name, tier=FAST, **more)
        self.assertTrue(response.granted, response)
        return response.fast_token

    def hold(self, stream, name="L", request_id=1):
        stream.acquire(name, request_id)
        response = stream.hear("acquired").response
        self.assertTrue(response.granted)
        return response.fast_token

    def release(self, session, token, name="L"):
        return error_of(lambda: session.retry(lambda stub: stub.Release(session_id=session.id, name=name, fast_token=token)))[:2]

    def release_on(self, stream, token, name="L"):
        stream.say(release=lock_pb2.ReleaseRequest(name=name, fast_token=token, request_id=99))
        stream.hear("released")

    def is_there(self, name="L"):
        return self.redis("EXISTS", LOCK + name) == 1

    def assert_kept(self, stream, token, for_s, after_outage=False):
        """Checks that no loss is reported in this time: by `lost`, or by an `opened` without the lock."""
        time.sleep(for_s)
        while not stream.heard.empty():
            message = stream.heard.get()
            if after_outage and message.HasField("opened"):  # answers a heartbeat from the outage
                self.assertEqual([hold.fast_token for hold in message.opened.holds], [token])
            else:
                self.assertEqual(message.WhichOneof("message"), "keep_alive_ack")

    def metric(self, node, name):
        return sum(value for sample, value in metrics(self.bed.http[node]).items() if sample.startswith(name))

    def test_missing_scripts_are_sent_again(self):
        holder = self.stream()
        token = self.hold(holder)
        self.redis("SCRIPT", "FLUSH")
        self.release_on(holder, token)
        self.assertFalse(self.is_there())
        self.redis("SCRIPT", "FLUSH")
        token = self.hold(holder, request_id=2)
        self.redis("SCRIPT", "FLUSH")
        self.assert_kept(holder, token, 5)  # longer than the ttl of the key
        self.release_on(holder, token)
        self.assertFalse(self.is_there())

    def test_a_grant_that_arrives_too_late_is_requested_again(self):
        patient, hasty = self.session(), self.session(ttl_ms=1000)
        self.ways[1].delay_s = 0.9
        self.acquire(patient)
        self.assertEqual(error_of(lambda: self.bed.lock(1).Acquire(session_id=hasty.id, name="M", tier=FAST))[:2], FAILED)
        self.ways[1].delay_s = 0
        wait_for(lambda: not self.is_there("M"), "what was asked for to be over")

    def test_the_clean_up_of_a_failed_attempt_spares_the_key_of_its_retry(self):
        session = self.session()
        self.acquire(session, "warm")
        request = dict(session_id=session.id, name="L", tier=FAST, request_id=1)
        self.ways[1].delay_s = 3  # longer than the gateway waits
        self.assertEqual(error_of(lambda: self.bed.lock(1).Acquire(**request))[:2], FAILED)
        self.ways[1].delay_s = 0
        token = self.acquire(session, request_id=1)
        self.acquire(session, "later")  # after the clean-up, on the same connection
        self.assertEqual(self.redis("GET", LOCK + "L").split()[3], str(token))

    def test_a_failed_call_spares_the_key_of_its_retry_at_another_gateway(self):
        session = self.session()
        self.acquire(session, "warm")
        request = dict(session_id=session.id, name="L", tier=FAST, request_id=1)
        self.ways[1].delay_s = 3
        self.assertEqual(error_of(lambda: self.bed.lock(1).Acquire(**request))[:2], FAILED)
        token = session.retry(lambda _: self.bed.lock(2).Acquire(**request)).fast_token
        self.ways[1].delay_s = 0
        for name in ("after the late answer", "after a clean-up"):
            self.acquire(session, name)
        self.assertEqual(self.redis("GET", LOCK + "L").split()[3], str(token))

    def test_the_end_of_a_session_frees_the_key_of_its_failed_acquire(self):
        for name, closes_first in ("failed before the close", False), ("in flight at the close", True):
            with self.subTest(name):
                stream = self.stream(ttl_ms=600_000)  # the key does not expire by itself
                self.release_on(stream, self.hold(stream, "warm"), "warm")
                self.ways[1].holds_answers = True
                self.addCleanup(setattr, self.ways[1], "holds_answers", False)
                stream.acquire(name, 2)
                wait_for(lambda name=name: self.is_there(name), "the grant in Redis")
                if closes_first:
                    refusals = self.metric(1, "fencelock_fast_refusals_total")
                    stream.say(close={})
                    wait_for(lambda n=refusals: self.metric(1, "fencelock_fast_refusals_total") > n, "the timeout")
                else:
                    self.assertEqual(stream.hear("error").reason, "FAST_TIER_FAILED")
                    stream.say(close={})
                self.ways[1].holds_answers = False
                wait_for(lambda name=name: not self.is_there(name), "the key to be freed")

    def test_after_a_long_partition_new_locks_are_renewed(self):
        holder = self.stream(ttl_ms=1500)
        token = self.hold(holder)
        self.ways[1].is_closed = True
        self.ways[1].disconnect()
        lost = holder.hear("lost")
        self.assertEqual((lost.name, lost.fast_token), ("L", token))
        time.sleep(3)
        self.ways[1].is_closed = False
        token = self.hold(holder, request_id=2)
        self.assert_kept(holder, token, 5, after_outage=True)
        self.assertTrue(self.is_there())
        self.release_on(holder, token)

    def test_a_lock_of_another_client_is_not_deleted(self):
        a, b = self.session(1), self.session(2)
        old = self.acquire(a)
        self.redis("DEL", LOCK + "L")
        new = self.acquire(b)
        self.assertEqual(self.release(a, old), STALE)
        refusal = ask_http(self.bed.http[1], "/v1/LockService/Release", dict(session_id=a.id, name="L", fast_token=old))
        self.assertEqual(refusal.body["error"]["reason"], "STALE_TOKEN")
        self.assertTrue(self.is_there())
        self.assertEqual(self.release(b, new)[0], grpc.StatusCode.OK)

        # The same within one session, which must keep its second grant.
        old = self.acquire(a)
        self.redis("DEL", LOCK + "L")
        new = self.acquire(a)
        self.assertEqual(self.release(a, old), STALE)
        self.assertTrue(self.is_there())
        self.assertEqual(self.release(a, new)[0], grpc.StatusCode.OK)
        self.assertFalse(self.is_there())

    def test_a_full_server_refuses_grants_but_accepts_releases(self):
        holder = self.stream()
        token = self.hold(holder)
        self.redis("CONFIG", "SET", "maxmemory", "1kb")
        refused = error_of(lambda: self.bed.lock(1).Acquire(session_id=holder.id, name="M", tier=FAST))
        self.assertEqual(refused[:2], FAILED)
        self.assert_kept(holder, token, 5)
        self.release_on(holder, token)
        self.assertFalse(self.is_there())

    def test_a_clock_one_hour_ahead_ends_all_locks(self):
        self.use(self.enterContext(Dated()))
        holder = self.stream()
        tokens = {f"L{i}": self.hold(holder, f"L{i}", i + 1) for i in range(100)}
        before = self.metric(1, "fencelock_fast_vanished_total")
        self.redis.set_clock(3600)
        lost = [holder.hear("lost") for _ in tokens]
        self.assertEqual({message.name: message.fast_token for message in lost}, tokens)
        self.assertEqual(self.metric(1, "fencelock_fast_vanished_total") - before, 100)

    def test_a_clock_one_hour_behind_keeps_a_dead_holders_lock_for_a_ttl(self):
        self.use(self.enterContext(Dated()))
        first = self.acquire(self.session(1, ttl_ms=2000))
        self.ways[1].is_closed = True  # like a dead gateway
        self.ways[1].disconnect()
        self.redis.set_clock(-3600)
        self.assertGreater(self.redis("PTTL", LOCK + "L"), 3000000)
        self.assertGreater(self.acquire(self.session(2), wait_ms=60000), first)

    def test_many_waiters_with_a_lost_notification(self):
        holder = Session(self.bed, [1], ttl_ms=60000)
        token = self.acquire(holder)
        sessions = {i: [Session(self.bed, [i], ttl_ms=60000) for _ in range(4)] for i in self.ways}
        calls = [(session, self.bed.lock(i).future("Acquire", session_id=session.id, name="L", tier=FAST, wait_ms=60000,
                                                   request_id=r + 1, timeout=70))
                 for r in range(25) for i in self.ways for session in sessions[i]]
        wait_for(lambda: len(self.redis("PUBSUB", "CHANNELS", "fencelock:free:L?*")) == 2, "both gateways to listen")
        for _, call in calls[:120]:
            call.cancel()
        left = calls[120:]
        # A grant that meets its cancel would keep the key for two TTLs.
        wait_for(lambda: len(self.redis("KEYS", LOCK + "L?queue:*")) == len(left), "the others to leave the queue")
        self.redis("CLIENT", "KILL", "TYPE", "pubsub")
        self.release(holder, token)  # and the notification is lost
        for _ in range(5):
            session, call = wait_for(lambda: next((c for c in left if c[1].done()), None), "one of those who stayed")
            left.remove((session, call))
            self.assertGreater(call.result().fast_token, token)
            token = call.result().fast_token
            self.assertEqual(self.release(session, token)[0], grpc.StatusCode.OK)
        for session in [holder] + sessions[1] + sessions[2]:  # also an empty list lasts until then
            session.close()
        wait_for(lambda: sorted(self.redis("KEYS", "*")) == ["fencelock:strict", "fencelock:token"], "what they got to be given back")
        wait_for(lambda: self.redis("PUBSUB", "CHANNELS", "fencelock:free:*") == [], "the last listener to go")

    def test_a_failover_before_replication_causes_two_holders(self):
        holder, heir = self.stream(1, ttl_ms=10000), self.session(2)
        overlaps = self.metric(1, "fencelock_fast_overlaps_total")
        token = self.hold(holder)
        self.ways[1].is_closed = True
        self.redis.kill()
        self.use(self.enterContext(Redis()), 2)  # a replica that has received nothing
        second = self.acquire(heir)
        self.assertGreater(second, token)
        self.use(self.redis, 1)
        lost = holder.hear("lost")
        self.assertEqual((lost.name, lost.fast_token), ("L", token))
        self.assertEqual(self.metric(1, "fencelock_fast_overlaps_total") - overlaps, 1)
        self.assertEqual(self.release(heir, second)[0], grpc.StatusCode.OK)

    def test_a_server_that_may_evict_locks_is_refused(self):
        redis = self.enterContext(Redis(maxmemory="50mb", maxmemory_policy="allkeys-lru"))
        bed = self.enterContext(Bed(nodes=1, options=["--redis", redis.address]))
        session = bed.lock(1).create_session()
        with self.assertRaisesRegex(grpc.RpcError, "noeviction"):
            bed.lock(1).Acquire(session_id=session, name="L", tier=FAST)


if __name__ == "__main__":
    unittest.main(verbosity=2)
