"""The fast tier on Redis servers and sentinels that require TLS."""
import os
import shutil
import sys
import tempfile
import unittest
import unittest.mock

from fast.actor import LOCK, Actor
from rig import Bed, Certs, Redis, Sentinel, wait_for
from rig.calls import lock_pb2
from rig.redis import SERVER
from rig.redis_deployments import tls_options


TLS, UNREACHABLE = -31, -16


class Tls(unittest.TestCase):
    def setUp(self):
        directory = self.enterContext(tempfile.TemporaryDirectory(prefix="fl-fast-tls-"))
        self.certs = Certs(os.path.join(directory, "ours"))
        self.certs.make("redis", hosts=["127.0.0.1"])
        self.certs.make("actor")

    def redis(self):
        """With a TLS port for clients, and a plain port for the test."""
        return self.enterContext(Redis(**tls_options(self.certs)))

    def files(self, certs=None, name="actor"):
        certs = certs or self.certs
        return {"ca": certs.ca, "cert": certs.path(name, ".crt"), "key": certs.path(name, ".key")}

    def actor(self, servers, **options):
        return self.enterContext(Actor(servers, **options))

    def test_acquire_wait_and_release(self):
        redis = self.redis()
        a, b = (self.actor(redis.client_address, name=n, **self.files()) for n in "ab")
        a.acquire("L")
        b.tell("acquire L 60000")
        wait_for(lambda: redis("PUBSUB", "NUMSUB", "fencelock:free:L")[1] == 1, "b to listen")
        self.assertEqual(a.release("L"), 0)
        b.hear("L", "granted")

    def test_invalid_certificates_are_reported_at_once(self):
        redis = self.redis()
        others = Certs(os.path.join(os.path.dirname(self.certs.dir), "theirs"))
        others.make("actor")
        ours = self.files()
        for files, sentence in (({**ours, "ca": others.ca}, "signed by the untrusted CA"),
                                ({**ours, "server_name": "redis.example"}, "redis.example"),
                                ({**self.files(others), "ca": self.certs.ca}, "rejected our certificate"),
                                ({"ca": self.certs.ca}, "requires a client certificate")):
            code, reason, message = self.actor(redis.client_address, **files).refusal("L", 60000)
            self.assertEqual((code, reason), (TLS, "REDIS_TLS"), message)
            self.assertIn(sentence, message)
        code, reason, message = self.actor(redis.client_address).refusal("L")
        self.assertEqual((code, reason), (UNREACHABLE, "REDIS_UNREACHABLE"), message)
        self.assertIn("does it require TLS?", message)

    def renew(self, redis):
        """Replaces all certificates by those of a new CA. The old ones become invalid."""
        self.certs.begin_new_ca()
        self.certs.make("redis", hosts=["127.0.0.1"], renew=True)
        self.certs.make("actor", renew=True)
        self.certs.trust(self.certs.read("ca.crt"))
        words = [word for name, value in redis.options.items() if name.startswith("tls-") and name.endswith("-file")
                 for word in (name, value)]
        redis("CONFIG", "SET", *words)

    def test_certificates_are_renewed_in_place_while_a_lock_is_held(self):
        redis = self.redis()
        a = self.actor(redis.client_address, ttl_ms=3000, **self.files())
        a.acquire("L")
        self.renew(redis)
        redis("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes")
        a.acquire("M")
        self.assertEqual((a.release("L"), a.release("M")), (0, 0))
        self.assertIsNone(a.hears("L", "lost"))

    def test_sentinels_use_tls_too(self):
        redis = self.redis()
        sentinel = self.enterContext(Sentinel(redis, **tls_options(self.certs)))
        a = self.actor("shard", sentinels=sentinel.client_address, **self.files())
        a.acquire("L")
        self.assertTrue(redis("EXISTS", LOCK + "L"))
        self.assertEqual(a.release("L"), 0)

    def test_gateways_and_the_sdk_use_their_own_certificates(self):
        redis = self.redis()
        options = ["--redis", redis.client_address, "--redis-ca", self.certs.ca, "--redis-cert", self.certs.path("redis", ".crt"),
                   "--redis-key", self.certs.path("redis", ".key")]
        bed = self.enterContext(Bed(nodes=1, options=options, certs=self.certs))
        told = bed.fast_tier(1)
        self.assertEqual((told.tls, list(told.redis)), (True, [redis.client_address]))
        session = bed.lock(1).create_session()
        self.assertTrue(bed.lock(1).Acquire(session_id=session, name="gateway", tier=lock_pb2.FAST).granted)
        with unittest.mock.patch.dict(os.environ, self.certs.environment("tester")):
            a = self.actor("", endpoints=bed.endpoints())
            a.acquire("sdk")
        self.assertRegex(redis("GET", LOCK + "sdk"), "^1 c_")  # owned by a client, not by a session
        self.renew(redis)
        wait_for(lambda: "loaded new certificates for connections to Redis servers" in bed.log(1), "the daemon to see the new files")
        redis("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes")
        self.assertTrue(bed.lock(1).Acquire(session_id=session, name="renewed", tier=lock_pb2.FAST).granted)


if __name__ == "__main__":
    if shutil.which(SERVER) is None:
        print(f"{SERVER} is not installed: scripts/install-deps test-extra")
        sys.exit(77)
    unittest.main(verbosity=2)
