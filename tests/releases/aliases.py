"""The names of release a5448a7 do what they did."""
import json
import os
import pathlib
import queue
import subprocess
import unittest

from rig import Bed, wait_for
from rig.calls import error_of, lock_pb2

EARLIER_NAMES = os.path.join(os.environ["FENCELOCK_BUILD"], "tests/releases/earlier_names")


class Aliases(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.bed = cls.enterClassContext(Bed(nodes=1))
        cls.stub = cls.bed.lock(1)
        cls.session = cls.stub.create_session(ttl_ms=600000)
        token = cls.stub.Acquire(session_id=cls.session, name="closed", min_hold_ms=600000).token
        cls.stub.Release(session_id=cls.session, name="closed", token=token)

    def open_stream(self, name, tier):
        """Acquires the name. Returns the stream and the grant."""
        requests = queue.Queue()
        self.addCleanup(requests.put, None)
        requests.put(lock_pb2.OpenSessionRequest(open={"options": {"ttl_ms": 600000, "release_on_disconnect": True}}))
        requests.put(lock_pb2.OpenSessionRequest(acquire={"name": name, "tier": tier, "request_id": 1}))
        stream = self.stub.channel.stream_stream(
            "/fencelock.v1.LockService/OpenSession", lock_pb2.OpenSessionRequest.SerializeToString,
            lock_pb2.OpenSessionResponse.FromString)(iter(requests.get, None), timeout=120)
        return stream, next(told.acquired.response for told in stream if told.HasField("acquired"))

    def test_c(self):
        wait_for(lambda: self.stub.GetFeatures().features, "the format level")
        done = subprocess.run(EARLIER_NAMES, env=self.bed.environment(), capture_output=True, text=True, check=True)
        token, fast_token, closed_for_ms, has_large_rules = map(int, done.stdout.split()[:4])
        self.assertEqual((fast_token, closed_for_ms > 0, has_large_rules), (token, True, 1))
        self.assertEqual(done.stderr.count("release_on_disconnect has no effect"), 1)

    def test_release_on_disconnect_releases_nothing_and_warns_once(self):
        for name in "kept/1", "kept/2":
            self.open_stream(name, "STRICT")[0].cancel()
            self.assertFalse(self.stub.Acquire(session_id=self.session, name=name, wait_ms=300).granted)
        self.assertEqual(self.bed.log(1).count("release_on_disconnect"), 1)

    def test_closed_for_ms(self):
        told = self.stub.Describe(name="closed")
        self.assertEqual(told.closed_for_ms, told.lock_delay_left_ms)
        self.assertGreater(told.closed_for_ms, 0)
        self.assertGreater(json.loads(self.bed.tool("describe", "closed", "--json").stdout)["closed_for_ms"], 0)

    def test_waiters_max_counts_only_waiters(self):
        for _ in range(4):
            call = self.stub.future("Acquire", 600, session_id=self.session, name="busy", wait_ms=600000)
            self.addCleanup(call.cancel)
        wait_for(lambda: self.stub.Describe(name="busy").waiter_count == 3, "the waiters")
        for wanted, shown in (0, 0), (2, 2), (1000, 3):
            told = self.stub.Describe(name="busy", waiters_max=wanted)
            self.assertEqual((len(told.holders), len(told.waiters), told.waiter_count), (1, shown, 3))
        self.assertEqual(error_of(lambda: self.stub.Describe(name="busy", waiters_max=1001))[1], "BAD_ARGUMENT")

    def test_fast_token_without_redis(self):
        self.assertEqual(self.stub.GetFastTier().backend, lock_pb2.GetFastTierResponse.EMBEDDED)
        stream, grant = self.open_stream("fast", "FAST")
        seen = [grant, self.stub.Acquire(session_id=self.session, name="fast", tier="FAST").holder,
                *self.stub.Describe(name="fast", tier="FAST").holders,
                *self.stub.List(prefix="fast", tier="FAST").items]
        self.assertFalse(self.stub.Describe(name="fast").holders[0].HasField("fast_token"))
        self.stub.ForceRelease(name="fast", token=grant.token, reason="test")
        seen.append(next(told.lost for told in stream if told.HasField("lost")))
        self.assertEqual([told.fast_token for told in seen], 5 * [grant.token])
        again = self.stub.Acquire(session_id=self.session, name="fast", tier="FAST")
        self.stub.Release(session_id=self.session, name="fast", token=again.token, fast_token=again.fast_token)
        self.assertFalse(self.stub.Describe(name="fast").held)

    def test_keeper(self):
        file = pathlib.Path(self.bed.dir, "held")
        told = json.loads(self.bed.tool("acquire", "k", "--tier", "fast", "--hold-session", file, "--json").stdout)
        self.addCleanup(self.bed.tool, "release", file)
        self.assertIn(str(file), pathlib.Path(f"/proc/{told['keeper']}/cmdline").read_text())
        self.assertIn(f"FENCELOCK_KEEPER={told['keeper']}\n", file.read_text())
        self.assertIn(f"FENCELOCK_FAST_TOKEN={told['fast_token']}\n", file.read_text())

    def test_only_acquire_is_given_the_endpoints(self):
        file = pathlib.Path(self.bed.dir, "elsewhere")

        def acquire_and_release():
            other.tool("acquire", "e", "--endpoints", self.bed.endpoints(), "--ttl", "10m", "--hold-session", file)
            self.assertTrue(self.stub.Describe(name="e").held)
            done = other.tool("release", file)
            self.assertEqual((done.returncode, done.stderr), (0, ""))
            self.assertFalse(self.stub.Describe(name="e").held or file.exists())

        with Bed(nodes=1) as other:
            acquire_and_release()
            other.kill(1)
            acquire_and_release()


if __name__ == "__main__":
    unittest.main(verbosity=2)
