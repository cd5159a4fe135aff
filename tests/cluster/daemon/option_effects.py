"""The effects of the options that no test of their own subject sets on a running process."""
import pathlib
import tempfile
import time
import unittest

from rig import Bed, Certs, Redis, Sentinel, environment, tool, wait_for
from rig.access import OPEN
from rig.calls import error_of
from rig.redis_deployments import tls_options
from rig.web import metrics


class Options(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def node(self, *options, **more):
        return self.enterContext(Bed(1, options=["--disk-reserve=4MiB", "--bootstrap-wait=0", *options], **more))

    def take_fast_lock(self, bed):
        lock = bed.lock(1)
        session = lock.create_session(600000)
        wait_for(lambda: error_of(lambda: lock.Acquire(session_id=session, name="L", tier="FAST"))[0].name == "OK",
                 "a fast lock")

    def test_quotas_of_sessions_and_waiters(self):
        for limit, *options in ("waits=1",), ("", "--name-waits=1"), ("", "--prefix-waits=L=1"):
            with self.subTest(limit=limit, options=options):
                lock = self.node(*options, access=[*OPEN, f"* limit sessions=3 {limit}"]).lock(1)
                holder, first, second = (lock.create_session(600000) for _ in range(3))
                self.assertEqual(error_of(lock.create_session)[1], "OVER_QUOTA")
                lock.Acquire(session_id=holder, name="L")
                self.addCleanup(lock.future("Acquire", 600, session_id=first, name="L", wait_ms=500000).cancel)
                wait_for(lambda: lock.Describe(name="L").waiter_count, "the waiter")
                self.assertEqual(error_of(lambda: lock.Acquire(session_id=second, name="L", wait_ms=1000))[1],
                                 "OVER_QUOTA")

    def test_the_limit_on_queries(self):
        lock = self.node(access=[*OPEN, "* limit queries=1"]).lock(1)
        wait_for(lambda: error_of(lambda: lock.Describe(name="L"))[1] == "RATE_LIMITED", "a refusal")

    def test_the_commit_interval_gathers_requests(self):
        bed = self.node("--commit-interval=100ms")
        began = time.monotonic()
        bed.tool("bench", "--clients=16", "--seconds=2")
        # A busy machine only writes less. Without the option, there are hundreds of entries a second.
        self.assertLess(bed.statuses(1)[1]["applied_index"], 50 + 20 * (time.monotonic() - began))

    def test_database_and_prefix_hold_all_keys(self):
        redis = self.enterContext(Redis())
        self.take_fast_lock(self.node("--redis", redis.address, "--redis-database=3", "--redis-prefix=ours:"))
        self.assertEqual(redis("KEYS", "*"), [])
        redis("SELECT", 3)
        self.assertEqual({key[:5] for key in redis("KEYS", "*")}, {"ours:"})

    def test_eviction_needs_consent(self):
        redis = self.enterContext(Redis(maxmemory="50mb", maxmemory_policy="allkeys-lru"))
        refusing = self.node("--redis", redis.address, "--redis-allow-eviction=no")
        wait_for(lambda: "cannot use Redis server" in refusing.tool("status").stdout, "the refusal")
        self.take_fast_lock(self.node("--redis", redis.address, "--redis-allow-eviction=yes"))

    def test_the_password_file_of_the_sentinels(self):
        sentinel = self.enterContext(Sentinel(self.enterContext(Redis())))
        sentinel("ACL", "SETUSER", "default", "resetpass", ">right-sesame")
        password = self.dir / "password"
        password.write_text("wrong-sesame\n")
        bed = self.node("--redis=shard", "--redis-sentinels", sentinel.address, "--log-level=debug",
                        "--redis-sentinel-password-file", password)
        bed.nodes[1].process.await_log("password for Sentinel")
        password.write_text("right-sesame\n")
        self.take_fast_lock(bed)
        self.assertNotIn("sesame", bed.log(1))

    def test_sentinels_and_servers_have_separate_logins(self):
        redis = self.enterContext(Redis())
        sentinel = self.enterContext(Sentinel(redis))
        for server, user in (redis, "locker"), (sentinel, "asker"):
            server("ACL", "SETUSER", user, "on", f">{user}-sesame", "+@all", "~*", "&*")
        (self.dir / "password").write_text("locker-sesame\n")
        bed = self.node("--redis=shard", "--redis-sentinels", sentinel.address, "--log-level=debug",
                        "--redis-user=locker", "--redis-password-file", self.dir / "password",
                        "--redis-sentinel-user=asker", "--redis-sentinel-password=asker-sesame")
        self.take_fast_lock(bed)
        self.assertIn("user=locker", redis("CLIENT", "LIST"))
        self.assertIn("user=asker", sentinel("CLIENT", "LIST"))
        self.assertNotIn("sesame", bed.log(1))

    def test_the_name_in_the_certificate_of_redis(self):
        certs = Certs(str(self.dir))
        cert, key = certs.make("redis", hosts=["redis.test"])
        redis = self.enterContext(Redis(**tls_options(certs)))
        options = ["--redis", redis.client_address, "--redis-ca", certs.ca, "--redis-cert", cert, "--redis-key", key]
        self.node(*options).nodes[1].process.await_log("not for 127.0.0.1")
        self.take_fast_lock(self.node(*options, "--redis-server-name=redis.test"))

    def test_each_demand_for_client_certificates(self):
        for demand, *expected in ("no", False, True), ("ask", True, True), ("require", True, False):
            certs = Certs(str(self.dir / demand))
            bed = self.node(f"--tls-client-certs={demand}", certs=certs)
            lock = bed.lock(1)
            lock.ForceRelease(name="L", token=lock.Acquire(name="L", lease_ms=600000).token, reason="for-the-audit")
            bed.nodes[1].process.await_log("for-the-audit")
            is_identified = "tester" in bed.log(1)
            stranger = tool("ls", "--endpoints", bed.endpoints(), code=None, env=environment() | certs.environment())
            self.assertEqual([is_identified, stranger.returncode == 0], expected, demand)

    def test_a_list_of_prefixes_for_metrics(self):
        bed = self.node("--metrics-prefixes=first/,second/", http=True)
        bed.tool("run", "second/L", "--", "true")
        counted = wait_for(lambda: {name for name, n in metrics(bed.http[1]).items() if n and "prefix=" in name},
                           "the hold in the metrics")
        self.assertEqual({name for name in counted if 'prefix="second/"' not in name}, set())

    def test_only_listed_gateways_are_accepted(self):
        certs = Certs(str(self.dir))
        bed = self.node("--gateway-names=first,second", certs=certs)

        def gateway(name):
            cert, key = certs.make(name, hosts=["127.0.0.1"])
            return self.enterContext(bed.gateway("--tls-cert", cert, "--tls-key", key, "--tls-ca", certs.ca))
        tool("run", "L", "--endpoints", gateway("second").grpc, "--wait=1m", "--", "true", env=bed.environment())
        gateway("third").await_log("not using node 1")


if __name__ == "__main__":
    unittest.main(verbosity=2)
