"""Clients and gateways pass over a real Sentinel that is stale or frozen.

unit/fast/fast_sentinels.c has the timeouts."""
import os
import signal
import unittest

from cluster.gateway.fast_tier import FAST
from fast.actor import NO_GATEWAY, Actor
from rig import Bed, Redis, Sentinel, tool, wait_for
from rig.redis_deployments import node_options


def run(*sentinels, timeout_s=60):
    environment = {**os.environ, "FENCELOCK_REDIS": "shard",
                   "FENCELOCK_REDIS_SENTINELS": ",".join(sentinel.address for sentinel in sentinels)}
    return tool("run", "L", "--tier", "fast", "--endpoints", NO_GATEWAY, "--timeout", str(timeout_s), "--", "true",
                env=environment, code=None)


class Sentinels(unittest.TestCase):
    def setUp(self):
        self.good = self.enterContext(Sentinel(self.enterContext(Redis())))
        self.old_primary = self.enterContext(Redis())
        self.bad = self.enterContext(Sentinel(self.old_primary))
        self.both = f"{self.bad.address},{self.good.address}"

    def check_passed_over(self):
        done = run(self.bad, self.good)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn(f"Sentinel {self.bad.address}", done.stderr)

    def test_its_primary_is_gone(self):
        self.old_primary.kill()
        self.check_passed_over()

    def test_its_primary_is_frozen(self):
        self.old_primary.signal(signal.SIGSTOP)
        self.check_passed_over()

    def test_its_primary_is_a_replica(self):
        self.old_primary("REPLICAOF", "127.0.0.1", self.good.primary.port)
        self.check_passed_over()

    def test_it_is_frozen(self):
        self.bad.signal(signal.SIGSTOP)
        self.check_passed_over()

    def test_a_failure_names_each_sentinel_and_its_primary(self):
        self.old_primary.kill()
        self.good.primary.kill()
        message = run(self.bad, self.good, timeout_s=5).stderr
        for sentinel in self.bad, self.good:
            self.assertIn(f"Sentinel {sentinel.address} names {sentinel.primary.address}", message)

    def test_a_gateway_logs_it(self):
        self.old_primary.kill()
        bed = self.enterContext(Bed(nodes=1, options=node_options("shard", sentinels=self.both)))
        bed.lock(1).Describe(name="L", tier=FAST)
        wait_for(lambda: f"Sentinel {self.bad.address} names {self.old_primary.address}" in bed.log(1), "the log line")

    def test_the_subscription_leaves_a_sentinel_that_freezes(self):
        self.enterContext(Actor("shard", sentinels=self.both, ttl_ms=60000)).acquire("L", 60000)
        pair = self.bad, self.good
        used = wait_for(lambda: next((one for one in pair if "sub=1" in one("CLIENT", "LIST")), None),
                        "the subscription")
        used.signal(signal.SIGSTOP)
        wait_for(lambda: "sub=1" in pair[used is self.bad]("CLIENT", "LIST"), "the next subscription")

    def test_failovers_are_expected_from_the_sentinel_that_was_right(self):
        self.old_primary.kill()
        self.enterContext(Actor("shard", sentinels=self.both, ttl_ms=60000)).acquire("L", 60000)
        wait_for(lambda: "sub=1" in self.good("CLIENT", "LIST"), "the subscription")


if __name__ == "__main__":
    unittest.main()
