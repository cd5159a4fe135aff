"""All names move between two clusters while clients hold them, wait for them, and acquire free ones."""
import itertools
import random
import subprocess
import time
import types
import unittest

import history
import linear
from cluster import Cluster, wait_for
from recorder import Recorder


class Moves(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(nodes=3, clusters=2))
        self.lines = []
        bed = types.SimpleNamespace(endpoints=lambda: self.cluster.endpoints, environment=lambda: self.cluster.env)
        self.clients = Recorder(bed, "M", self.lines, clients=24, names=40, think=40, wait=60000, readers=2)
        self.addCleanup(self.clients.close)
        self.clients.wait_ready()

    def work(self):
        """Clients work for a while."""
        n = len(self.lines)
        wait_for(lambda: len(self.lines) > n + 500, "grants")

    def table(self):
        return self.cluster.tool("placement", "show", check=True).stdout

    def check(self):
        """No lock was lost, nobody held a lock beside its holder, tokens rose, and all who waited got their lock."""
        self.clients.finish()
        # No session ends here. load.c suspects it whenever another cluster grants a lock.
        names = history.read(line for line in self.lines if "-earlier " not in line)
        for name in names.values():
            self.assertEqual([fault for rule in history.RULES for fault in rule(name)] + list(linear.search(name)), [])
            for op in name.acquires + name.releases + name.describes:
                self.assertTrue(op.result == "ok" or op.result == "no" and op.wait_ms == 0, vars(op))
        self.assertEqual(list(history.nothing_is_lost(names)), [])
        wait_for(lambda: self.cluster.tool("placement", "sync", check=True) and "\nname " not in self.table(),
                 "the names in use to move after their release")

    def test_moves_under_load(self):
        for home in ["c2", "c1"] * 4:
            self.cluster.tool("placement", "move", "*", home, check=True)
            self.assertIn(f"\nprefix * {home}\n", self.table())
            self.work()
        self.check()

    def test_sync_completes_an_interrupted_move(self):
        """Killed at a random moment. The test ends after three moves that were open then."""
        began = time.monotonic()
        self.cluster.tool("placement", "move", "*", "c2", check=True)
        duration_s, n_open, homes = time.monotonic() - began, 0, itertools.cycle(["c1", "c2"])
        while n_open < 3:
            home = next(homes)
            move = self.cluster.start("placement", "move", "*", home, stdout=subprocess.DEVNULL)
            time.sleep(random.uniform(0, duration_s))
            move.kill()
            move.wait()
            is_open = "\nnext " in self.table()
            self.cluster.tool("placement", "sync", check=True)
            self.assertNotIn("\nnext ", self.table())
            if is_open:
                self.assertIn(f"\nprefix * {home}\n", self.table())
            n_open += is_open
            self.work()
        self.check()


if __name__ == "__main__":
    unittest.main()
