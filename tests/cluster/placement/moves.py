"""All names move between two clusters while clients hold them, wait for them, and acquire free ones."""
import random
import subprocess
import time
import types
import unittest

from cluster.torture import history, linear
from cluster.torture.recorder import Recorder
from rig import Dev, wait_for
from rig.calls import Stub


class Moves(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Dev(nodes=3, clusters=2))
        self.stubs = [Stub(endpoints.split(",")[0]) for endpoints in self.cluster.clusters.values()]
        for stub in self.stubs:
            self.addCleanup(stub.close)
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
        # The waiters of a name that moves queue again, in any order (docs/operations/placement.md).
        rules = [rule for rule in history.RULES if rule is not history.first_come_first_served]
        for name in names.values():
            self.assertEqual([fault for rule in rules for fault in rule(name)] + list(linear.search(name)), [])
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
        """The kill comes later if it was too early, and earlier if it was too late, until five moves were open."""
        delay_s, n_open = 0.05, 0
        while n_open < 5:
            home = "c2" if "\nprefix * c1\n" in self.table() else "c1"
            move = self.cluster.start("placement", "move", "*", home, stdout=subprocess.DEVNULL)
            time.sleep(delay_s)
            move.kill()
            move.wait()
            is_open = any("\nnext " in stub.GetPlacement().table for stub in self.stubs)
            if is_open:
                time.sleep(0.5)  # clients meet clusters with different tables
            self.cluster.tool("placement", "sync", check=True)
            table = self.table()
            if not is_open and "\nnext " in table:  # the killed command's first write was still on its way
                is_open = True
                self.cluster.tool("placement", "sync", check=True)
                table = self.table()
            self.assertNotIn("\nnext ", table)
            has_moved = f"\nprefix * {home}\n" in table
            self.assertTrue(has_moved or not is_open, table)
            delay_s *= random.uniform(1, 1.4) ** (-1 if has_moved and not is_open else 1)
            n_open += is_open
            self.work()
        self.check()


if __name__ == "__main__":
    unittest.main()
