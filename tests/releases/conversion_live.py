"""`fencelock convert` and today's nodes against running nodes of a5448a7, built from git history."""
import os
import random
import subprocess
import unittest

import released
import stored
from stored import HOUR_MS, run

from rig import TOOL, Bed, wait_for
from rig.calls import error_of

NAMES = [f"lock/{i}" for i in range(12)]


class LiveConversion(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.old, self.new = self.start_old_cluster(), self.enterContext(stored.stopped_bed(1))
        self.leader = self.old.leader()
        self.followers = [i for i in self.old.nodes if i != self.leader]
        self.stub = self.old.lock(self.leader)

    def start_old_cluster(self):
        bed = Bed(3, options=["--election-timeout", "3000"])
        bed.programs = dict.fromkeys(bed.nodes, os.path.join(released.build(stored.CONVERTED), "bin", "fencelockd"))
        return self.enterContext(bed)

    def convert(self, *nodes, more=()):
        return run(TOOL, "convert", *(stored.data(self.old, i) for i in nodes), *more, *stored.as_first_node(self.new))

    def start_converted(self, *nodes):
        done = self.convert(*nodes)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.new.start(1)
        return self.new.lock(self.new.leader())

    def acquire_many(self, session, n):
        for first in range(0, n, 50):
            for call in [self.stub.future("Acquire", 60, session_id=session, name=f"many/{i}")
                         for i in range(first, first + 50)]:
                error_of(call.result)

    def test_a_random_history_gives_the_same_state(self):
        chance, stub, calls = random.Random(1), self.stub, []
        large, *sessions = [stub.create_session(HOUR_MS, f"client-{i}") for i in range(7)]
        self.acquire_many(large, 4000)
        # So the snapshot is longer than a piece that the loader reads.
        tool = os.path.join(os.path.dirname(self.old.programs[1]), "fencelock")
        subprocess.run([tool, "backup", f"{self.old.dir}/backup"], env=self.old.environment(), check=True)
        calls.append(stub.future("CloseSession", session_id=large))  # more work than one entry does
        for step in range(1500):
            request = step // 20 + chance.randint(1, 6)
            name = NAMES[request % len(NAMES)]
            calls.append(stub.future("Acquire", None, session_id=chance.choice(sessions), name=name, request_id=request,
                                     mode=1 + request % 5 // 3, wait_ms=chance.choice([0, HOUR_MS, HOUR_MS])))
            if chance.random() < 0.3:
                chance.choice(calls[-20:]).cancel()
            for holder in stub.Describe(name=name).holders[:chance.random() < 0.2]:
                error_of(lambda: stub.ForceRelease(name=name, token=holder.token, reason="test"))
        stored.next_token(stub)  # follows all other requests of this connection
        state = stored.observe(stub, NAMES)
        stored.kill_together(self.old)
        self.assertTrue(any(lock["waiters"] for lock in state["locks"].values()))
        self.assertEqual(stored.observe(self.start_converted(self.leader, *self.followers), NAMES), state)

    def test_the_uncommitted_grant_of_a_deposed_leader_loses(self):
        session = self.stub.create_session(HOUR_MS, "deposed")
        self.old.kill(*self.followers)
        error_of(lambda: self.stub.Acquire(session_id=session, name="L", timeout=1))
        self.old.kill(self.leader)
        for i in self.followers:
            self.old.start(i)
        stub = self.old.lock(self.old.leader())
        self.assertTrue(stub.Acquire(session_id=stub.create_session(HOUR_MS, "holder"), name="L").granted)
        state = stored.observe(stub, ["L"])
        stored.kill_together(self.old)
        self.assertEqual(stored.observe(self.start_converted(self.leader, self.followers[0]), ["L"]), state)

    def test_old_nodes_must_stop_and_cannot_come_back(self):
        self.assertIn("in use", self.convert(1, 2).stderr)
        self.old.kill(1, 2)
        self.old.stop(3)
        self.assertIn(f"still answers at 127.0.0.1:{self.old.peer_ports[3]}", self.convert(1, 2).stderr)
        self.old.kill(3)
        self.start_converted(1, 2)
        for i in 1, 2:
            with self.assertRaisesRegex(AssertionError, "written by a newer version"):
                self.old.start(i, "--bootstrap")

    def test_todays_tool_releases_the_lock_of_an_old_keeper(self):
        tool, file = os.path.join(os.path.dirname(self.old.programs[1]), "fencelock"), f"{self.old.dir}/held"
        for tier in "strict", "fast":
            for command in [tool, "acquire", "L", "--tier", tier, "--hold-session", file], [TOOL, "release", file]:
                subprocess.run(command, env=self.old.environment(), check=True)
            self.assertFalse(self.stub.Describe(name="L", tier=tier.upper()).held or os.path.exists(file))

    def test_a_cluster_with_the_same_name_is_refused(self):
        other = self.start_old_cluster()
        other.kill(1, 2, 3)
        self.old.kill(1, 2, 3)
        self.assertIn("different clusters", self.convert(1, more=[stored.data(other, 2)]).stderr)

    def test_a_new_node_among_old_ones_names_the_command(self):
        i = self.followers[0]
        self.old.kill(i)
        self.old.wipe(i)
        del self.old.programs[i]
        self.old.start(i, "--bootstrap")
        wait_for(lambda: any("refused a connection" in line and "fencelock convert" in line
                             for line in self.old.log(i).splitlines()), "the refusal")


if __name__ == "__main__":
    unittest.main()
