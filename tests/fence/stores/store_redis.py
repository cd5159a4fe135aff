"""The suite on Redis and Valkey."""
import unittest

import redis

from fence.stores import texts
from fence.stores.suite import NEW, OLD, Suite
from rig import Redis, wait_for


class Kit(Suite, unittest.TestCase):
    program, number_types = "redis-server", (int, float, str)

    def setUp(self):
        self.port = self.enterContext(Redis(program=self.program)).port
        self.redis = self.enterContext(redis.Redis("127.0.0.1", self.port))
        self.load()

    def load(self, kit=texts.kit("redis.lua")):
        self.redis.execute_command("FUNCTION", "LOAD", "REPLACE", kit)

    def is_stale(self, error):
        return "FENCELOCK_STALE" in str(error)

    def claim(self, name, token):
        self.redis.fcall("fencelock_claim", 1, f"fence:{name}", token)

    def payments(self, name):
        return int(self.redis.get(name) or 0)

    def write(self, name, token):
        self.redis.fcall("fencelock_write", 2, f"fence:{name}", name, token, "INCR")

    def write_unfenced(self, name):
        self.redis.incr(name)

    def evict_all(self, policy):
        self.redis.set("cached", "x", ex=3600)
        self.redis.config_set("maxmemory-policy", policy)
        self.redis.config_set("maxmemory", 1)
        left = "keys" if policy.startswith("allkeys") else "expires"
        wait_for(lambda: not self.redis.info("keyspace").get("db0", {}).get(left), "eviction")
        self.redis.config_set("maxmemory", "1gb")

    def test_it_holds_where_only_expiring_keys_are_evicted(self):
        self.assert_tokens_survive(lambda: self.evict_all("volatile-lru"))
        self.assert_paid_once()

    def test_an_evicted_fence_is_not_taken_for_a_new_one(self):
        for policy in ("allkeys-lru", "allkeys-lfu", "allkeys-random"):
            self.redis.config_set("maxmemory", 0)
            self.claim("a", NEW)
            self.evict_all(policy)
            self.assertRaisesRegex(redis.ResponseError, f"FENCELOCK_EVICTION.*{policy}", self.claim, "a", OLD)

    def test_a_write_cannot_lower_its_own_fence(self):
        self.claim("a", NEW)
        with self.assertRaisesRegex(redis.ResponseError, "FENCELOCK_ARGUMENT"):
            self.redis.fcall("fencelock_write", 2, "fence:a", "fence:a", NEW, "SET", 1)

    def test_tokens_survive_a_dump_and_restore(self):
        def restore():
            dump = {key: self.redis.dump(key) for key in self.redis.keys()}
            self.setUp()
            for key, value in dump.items():
                self.redis.restore(key, 0, value)

        self.assert_tokens_survive(restore)

    def test_the_kit_loads_over_each_release_and_needs_no_new_right(self):
        self.redis.execute_command("ACL", "SETUSER", "default", "-info")
        for earlier in texts.released_kits("redis.lua"):
            self.load(earlier)
            self.assert_tokens_survive(self.load)
        self.assertEqual(self.outcome("new", NEW), "paid")

    def test_the_examples(self):
        client = ["redis-cli", "-h", "127.0.0.1", "-p", str(self.port)]
        self.redis.execute_command("FUNCTION", "FLUSH")
        texts.load_as_documented("Redis", "redis-cli", client)
        (example,) = texts.examples("Redis", "redis")
        for highest, state in (416, b"paid"), (418, None):
            self.redis.flushall()
            self.claim("{INV-55102}", highest)
            texts.shell(" ".join(client), input=example)
            self.assertEqual(self.redis.hget("invoice:{INV-55102}", "state"), state)


class Valkey(Kit):
    program = "valkey-server"
