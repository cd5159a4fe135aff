"""fence/redis.lua on a real server: F1, F2 and the zombie writer of C84."""
import itertools
import os
import shutil
import subprocess
import sys
import unittest

from fence.stores import texts
from rig import FENCES, Redis, at_once

FENCE, DATA = "fence:{inv}", "paid:{inv}"


class FenceTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cli = ["redis-cli", "-p", str(cls.enterClassContext(Redis()).port)]
        for _ in range(2):  # loading again is harmless
            with open(os.path.join(FENCES, "redis.lua")) as library:
                subprocess.run([*cls.cli, "-x", "FUNCTION", "LOAD", "REPLACE"], stdin=library,
                               check=True, capture_output=True)

    def setUp(self):
        self.redis("FLUSHALL")

    @classmethod
    def redis(cls, *command):
        done = subprocess.run([*cls.cli, *map(str, command)], capture_output=True, text=True)
        return (done.stdout + done.stderr).strip()

    def claim(self, token):
        return self.redis("FCALL", "fencelock_claim", 1, FENCE, token)

    def pay(self, token):
        return self.redis("FCALL", "fencelock_write", 2, FENCE, DATA, token, "INCRBY", 1)

    def test_each_slot_has_its_own_token_until_an_exclusive_claim(self):
        def claim(slot, token):
            return self.redis("FCALL", "fencelock_claim_slot", 2, FENCE, slot, token)

        def pay(slot, token):
            return self.redis("FCALL", "fencelock_write_slot", 3, FENCE, slot, DATA, token, "INCR")

        self.assertEqual([claim(1, 5), claim(0, 4), claim(0, 6), pay(1, 5)], ["OK", "OK", "OK", "1"])
        self.assertIn("FENCELOCK_STALE", pay(0, 4))
        self.assertIn("FENCELOCK_ARGUMENT", claim(FENCE, 9))
        self.claim(7)
        for refused in claim(0, 6), pay(0, 6):
            self.assertIn("FENCELOCK_STALE", refused)

    def test_a_permit_fences_out_an_earlier_exclusive_holder(self):
        self.claim(4)
        for slot, token in (0, 6), (1, 5):
            self.assertEqual(self.redis("FCALL", "fencelock_claim_slot", 2, FENCE, slot, token), "OK")
        for refused in self.pay(4), self.claim(4), self.claim(5):
            self.assertIn("is stale: 6 has been seen", refused)
        self.assertEqual([self.claim(7), self.pay(7)], ["OK", "1"])

    def test_each_released_kit_reads_the_key_of_a_name_with_permits(self):
        self.addCleanup(self.redis, "FUNCTION", "LOAD", "REPLACE", texts.kit("redis.lua"))
        strict = texts.released_kits("redis.lua", since="81c6e1dd")
        for kit, claimed in itertools.product(set(texts.released_kits("redis.lua")), (0, 1, 2 ** 53 - 2)):
            self.redis("FLUSHALL")
            self.redis("FUNCTION", "LOAD", "REPLACE", texts.kit("redis.lua"))
            if claimed:
                self.claim(claimed)
            self.assertEqual(self.redis("FCALL", "fencelock_claim_slot", 2, FENCE, "slot", 2 ** 53 - 1), "OK")
            self.redis("FUNCTION", "LOAD", "REPLACE", kit)
            if claimed:  # only from 0.13.0 on does a permit fence out an exclusive holder
                self.assertRegex(self.pay(claimed), f"is stale: {2 ** 53 - 1} has" if kit in strict else "^1$")
            self.assertEqual(self.claim(2 ** 53), "OK")

    def test_a_claim_rejects_a_stale_writer_before_the_new_holder_writes(self):
        self.assertEqual(self.claim(7), "OK")
        self.assertEqual(self.pay(7), "1")
        self.assertEqual(self.claim(8), "OK")
        for refused in (self.pay(7), self.claim(7)):
            self.assertRegex(refused, 'FENCELOCK_STALE token 7 for "fence:{inv}" is stale: 8 has been seen')
        self.assertEqual(self.redis("GET", DATA), "1")

    def test_an_equal_token_passes_so_one_holder_may_write_twice(self):
        self.claim(7)
        self.pay(7)
        self.claim(7)
        self.assertEqual(self.pay(7), "2")

    def test_an_unclaimed_token_is_reported(self):
        self.assertIn("FENCELOCK_UNCLAIMED", self.pay(3))
        self.claim(3)
        self.assertIn("FENCELOCK_UNCLAIMED", self.pay(4))

    def test_invalid_arguments_are_refused(self):
        for token in ("0", "-1", "", "seven", "1.5", "0x10", "1e3", "99999999999999999"):
            self.assertIn("FENCELOCK_ARGUMENT", self.claim(token), token)
            self.assertIn("FENCELOCK_ARGUMENT", self.pay(token), token)

    def test_the_largest_tokens_are_distinguished(self):
        self.claim(2**53 - 1)
        self.assertIn("FENCELOCK_STALE", self.pay(2**53 - 2))
        self.assertEqual(self.pay(2**53 - 1), "1")

    def test_with_concurrent_writers_accepted_tokens_never_decrease(self):
        writers, rounds = 4, 60

        def write(first):
            lines = []
            for token in range(first, writers * rounds + 1, writers):
                lines += [f"FCALL fencelock_claim 1 {FENCE} {token}",
                          f"FCALL fencelock_write 2 {FENCE} {DATA} {token} RPUSH {token}"]
            subprocess.run(self.cli, input="\n".join(lines), text=True, capture_output=True)

        at_once(write, range(1, writers + 1))
        tokens = [int(token) for token in self.redis("LRANGE", DATA, 0, -1).split()]
        self.assertEqual(tokens, sorted(tokens))
        self.assertIn(writers * rounds, tokens)


if __name__ == "__main__":
    if shutil.which("redis-server") is None:
        print("redis-server is not installed: scripts/install-deps test")
        sys.exit(77)
    unittest.main(verbosity=2)
