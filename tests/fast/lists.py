"""A gateway adds and removes several entries of its sessions' lists in one script, and reads a list in pages."""
import signal
import unittest

from fast.waiters import calls
from rig import Bed, Redis, wait_for
from rig.calls import Stub, error_of, lock_pb2
from rig.streams import Stream

ENTRIES, PAGE = 2 ** 44, 1000  # src/fast/lua/list.lua
NAMES = [f"n{number}" for number in range(40)]


class Lists(unittest.TestCase):
    def setUp(self):
        self.redis = self.enterContext(Redis())
        self.bed = self.enterContext(Bed(nodes=1, options=["--redis", self.redis.address]))
        self.streams = [Stream(self.bed, 1, ttl_ms=3600000) for _ in range(2)]
        for stream in self.streams:  # opens its list
            self.addCleanup(stream.leave)
            stream.acquire("first", 1)
            self.release(stream, {"first": stream.hear("acquired").response.fast_token})

    def release(self, stream, tokens):
        for name, token in tokens.items():
            stream.say(release=lock_pb2.ReleaseRequest(name=name, fast_token=token))
        for _ in tokens:
            stream.hear("released")

    def list_of(self, stream):
        key, = self.redis("KEYS", f"*:{stream.id}")
        return key

    def listed(self, stream):
        entries = [entry.split() for entry in self.redis("ZRANGEBYSCORE", self.list_of(stream), ENTRIES, "+inf")]
        return {name: int(token) for token, _, _, name in entries}

    def acquire_together(self):
        """Redis answers all acquires at once. Returns the tokens of each stream, by name."""
        self.redis.signal(signal.SIGSTOP)
        for request_id, name in enumerate(NAMES, 100):
            self.streams[request_id % 2].acquire(name, request_id)
        for stream in self.streams:  # the gateway reads each stream in order
            stream.acquire("", 2)
            stream.hear("error")
        self.redis.signal(signal.SIGCONT)
        grants = [[stream.hear("acquired") for _ in NAMES[::2]] for stream in self.streams]
        return [{NAMES[grant.request_id - 100]: grant.response.fast_token for grant in own} for own in grants]

    def test_entries_share_a_script_and_each_reaches_its_own_list(self):
        for stream in self.streams:
            self.redis("EXPIRE", self.list_of(stream), 3600)
        self.redis("CONFIG", "RESETSTAT")
        granted = self.acquire_together()
        # Each script for acquires reads the time once, and adding an entry does not.
        self.assertLess(calls(self.redis, "evalsha") - calls(self.redis, "time"), len(NAMES) / 2)
        for stream, tokens in zip(self.streams, granted):
            self.assertEqual(self.listed(stream), tokens)
            self.assertGreater(self.redis("TTL", self.list_of(stream)), 3600)
            kept = dict([tokens.popitem()])
            self.release(stream, tokens)
            self.assertEqual(self.listed(stream), kept)

    def test_a_released_lock_that_two_gateways_have_granted_is_not_reported_as_lost(self):
        gateway = self.enterContext(self.bed.gateway("--redis", self.redis.address))
        first, second = self.bed.lock(1), Stub(gateway.grpc)
        session = first.create_session(ttl_ms=3600000)
        wait_for(lambda: error_of(second.GetFastTier)[1] is None, "the second gateway's Redis")
        token, = {stub.Acquire(session_id=session, name="retried", tier=lock_pb2.FAST, request_id=7).fast_token
                  for stub in (first, second)}
        first.Release(session_id=session, name="retried", fast_token=token)
        self.assertIsNone(error_of(lambda: second.KeepAlive(session_id=session))[1])

    def test_a_damaged_list_does_not_affect_the_others_in_its_script(self):
        self.redis("SET", self.list_of(self.streams[0]), "not a sorted set")
        _, tokens = self.acquire_together()
        self.assertEqual(self.listed(self.streams[1]), tokens)

    def test_a_restarted_gateway_renews_and_releases_all_pages_of_a_list(self):
        stub = self.bed.lock(1)
        session = stub.create_session(ttl_ms=3600000)
        for number in range(PAGE + 1):
            stub.Acquire(session_id=session, name=f"paged/{number}", tier=lock_pb2.FAST)
        self.bed.terminate(1)
        self.bed.start(1)
        self.bed.converged()
        last, = self.redis("KEYS", f"*lock:paged/{PAGE}")
        self.redis("EXPIRE", last, 600)
        stub.KeepAlive(session_id=session)
        self.assertGreater(self.redis("TTL", last), 600)
        stub.CloseSession(session_id=session)
        wait_for(lambda: not self.redis("KEYS", "*lock:paged/*"), "the release of all locks")

    def test_entries_with_equal_tokens_are_read_across_the_end_of_a_page(self):
        stub = self.bed.lock(1)
        session = stub.create_session(ttl_ms=3600000)
        token = stub.Acquire(session_id=session, name="real", tier=lock_pb2.FAST).fast_token
        key, = self.redis("KEYS", f"*:{session}")
        self.redis("ZADD", key, *(word for number in range(PAGE) for word in (ENTRIES + token, f"! {number}")))
        self.bed.terminate(1)  # now only the list has the lock
        self.bed.start(1)
        self.bed.converged()
        self.redis("EXPIRE", "fencelock:lock:real", 600)
        stub.KeepAlive(session_id=session)
        self.assertGreater(self.redis("TTL", "fencelock:lock:real"), 600)


class ListsOfLocks(unittest.TestCase):
    def test_small_pages_need_no_more_scans_among_other_keys_and_miss_no_lock(self):
        redis = self.enterContext(Redis())
        bed = self.enterContext(Bed(nodes=1, options=["--redis", redis.address]))
        stub = bed.lock(1)
        session = stub.create_session(ttl_ms=3600000)
        for name in NAMES:
            stub.Acquire(session_id=session, name=name, tier=lock_pb2.FAST)

        def pages(size):
            answers = [stub.List(tier=lock_pb2.FAST, page_size=size)]
            while token := answers[-1].next_page_token:
                answers.append(stub.List(tier=lock_pb2.FAST, page_size=size, page_token=token))
            self.assertEqual({item.name for answer in answers for item in answer.items}, set(NAMES))
            return [len(answer.items) for answer in answers]

        def scans(list_locks, *arguments):
            redis("CONFIG", "RESETSTAT")
            list_locks(*arguments)
            return calls(redis, "scan")

        self.assertLess(max(pages(5)), len(NAMES) / 2)
        ls = bed.tool, "ls", "--tier", "fast"
        self.assertEqual(scans(*ls, "--max", "10"), scans(*ls))
        redis("EVAL", "for i = 1, 20000 do redis.call('SET', 'cache:' .. i, 'x') end", 0)
        self.assertLessEqual(scans(pages, 10), 2 * scans(pages, 1000))


if __name__ == "__main__":
    unittest.main(verbosity=2)
