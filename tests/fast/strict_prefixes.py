"""With a long list of strict prefixes, today's scripts and the last release's refuse the same names on one Redis."""
import pathlib
import re
import unittest

from releases import released
from rig import ROOT, Redis

KEY, STRICT = "fencelock:strict", [3]
TEAMS = [f"team-{i}/payout/" for i in range(100)]
ODD = ["x", "%]^-", "größe", "1" * 64, *("y" * n + "z" for n in range(20, 63, 7))]
RELEASE = released.source(released.last())


def script(tree, name):
    """As src/fast/embed joins it."""
    text = pathlib.Path(tree, "src/fast/lua", name).read_text()
    return re.sub(r"--include (\S+)", lambda include: script(tree, include[1]), text)


class StrictPrefixes(unittest.TestCase):
    def setUp(self):
        self.redis = self.enterContext(Redis())
        self.acquires = {tree: self.redis("SCRIPT", "LOAD", script(tree, "acquire.lua")) for tree in (ROOT, RELEASE)}

    def store(self, prefixes, tree=ROOT):
        self.redis("EVAL", script(tree, "guard.lua"), 1, KEY, ",".join(prefixes))

    def acquire(self, name, tree=ROOT):
        return self.redis("EVALSHA", self.acquires[tree], 3, "token", KEY, f"lock:{name}", "PUBLISH", "process",
                          "owner", 1, 60000, "client", name, 0, "-")

    def expect_strict(self, prefixes):
        for tree in self.acquires:
            for prefix in prefixes:
                self.assertEqual(self.acquire(prefix, tree), STRICT, prefix)
                self.assertEqual(self.acquire(prefix + "/1" * 50, tree), STRICT, prefix)
                self.assertIsInstance(self.acquire(prefix[:-1] + "?", tree), int, prefix)
            self.assertIsInstance(self.acquire("a", tree), int)

    def test_a_prefix_counts_at_once_whichever_release_adds_it(self):
        for tree in ROOT, RELEASE:
            self.redis("FLUSHALL")
            self.store(TEAMS)
            self.store(ODD, tree)
            self.expect_strict(TEAMS[::33] + ODD)
            self.store(TEAMS)  # a gateway that does not know the new prefixes yet
            self.expect_strict(TEAMS[::33] + ODD)

    def test_each_prefix_counts_while_the_list_becomes_long(self):
        prefixes = ["p" * n + "/" for n in range(40)]
        for prefix in prefixes:
            self.store([prefix])
            self.expect_strict([prefixes[0], prefix])

    def test_an_expired_prefix_does_not_count(self):
        self.store(TEAMS)
        self.redis("ZADD", KEY, 1, TEAMS[7])
        self.assertIsInstance(self.acquire(TEAMS[7]), int)

    def test_a_lock_needs_one_look_up_in_a_hash_table_for_each_length(self):
        self.store(TEAMS)
        self.redis("CONFIG", "SET", "slowlog-log-slower-than", 0)
        self.acquire("n" * 60)
        commands = [entry[3] for entry in self.redis("SLOWLOG", "GET", 100)]
        self.assertEqual([words[2:] for words in commands if words[0] == "ZMSCORE"], [["n" * 14, "n" * 15]])
        self.assertEqual(self.redis("OBJECT", "ENCODING", KEY), "skiplist")


if __name__ == "__main__":
    unittest.main(verbosity=2)
