"""Two releases in one cluster: this one, and one that knows a format level less (fencelockd-previous). The new level
begins with the import, which needs all nodes to know it. An old node that meets it says so and ends."""
import json
import os
import re
import subprocess
import unittest
from pathlib import Path

from rig import BIN, BUILD, ROOT, Bed, wait_for
from rig.sessions import Session

OLD = f"{BUILD}/tests/cluster/fencelockd-previous"
LEVEL = 6  # of OLD
NEXT = os.path.join(BIN, "fencelockd")


def level_by_runbook(bed):
    section = Path(ROOT, "docs/runbook.md").read_text().partition("## An upgrade stopped half-way")[2]
    env = dict(os.environ, PATH=f"{BIN}:{os.environ['PATH']}", FENCELOCK_ENDPOINTS=bed.endpoints())
    return json.loads(subprocess.check_output(["sh", "-c", re.search(r"\n    (.+)", section)[1]], env=env))


def times_announced(bed, level):
    return sum(bed.log(i).count(f"the cluster uses format level {level}") for i in bed.nodes)


def begin_new_level(bed):
    wait_for(lambda: bed.tool("access", "import", check=False).returncode == 0, "the leader to hear all nodes")


class Upgrade(unittest.TestCase):
    def swap(self, bed, i, program):
        if bed.nodes[i].process.poll() is None:
            self.assertEqual(bed.terminate(i), 0)
        bed.programs[i] = program
        bed.start(i)

    def test_one_node_after_the_other_and_back_while_it_is_possible(self):
        bed = Bed(nodes=3)
        bed.programs = dict.fromkeys(bed.nodes, OLD)
        with bed:
            session = Session(bed, ttl_ms=60000)
            held = session.acquire("held").token
            for i in (1, 2):
                self.swap(bed, i, NEXT)
                bed.converged()
                self.assertTrue(session.acquire(f"with/{i}/new").granted)
            # A new leader, an old follower: nothing is written that the follower does not know.
            for leader in (1, 2, 1):
                if bed.leader() != leader:
                    bed.lock(bed.leader()).TransferLeader(node_id=leader)
                    wait_for(lambda: bed.leader() == leader, "the new release to lead")
                self.assertTrue(session.acquire(f"led/by/{leader}/{bed.statuses(1)[1]['term']}").granted)
            bed.converged()
            self.assertIn("upgrade", bed.tool("access", "import", ids=[1], code=64).stderr)
            self.assertEqual(bed.alive(), [1, 2, 3])
            self.assertEqual((level_by_runbook(bed), times_announced(bed, LEVEL)), (LEVEL, 1))
            self.swap(bed, 2, OLD)  # one may go back
            bed.converged()
            self.swap(bed, 2, NEXT)
            self.swap(bed, 3, NEXT)
            wait_for(lambda: bed.tool("access", "import", "--dry-run", check=False).returncode == 0, "all nodes")
            self.assertTrue(session.acquire("not/imported").granted)
            self.assertEqual(level_by_runbook(bed), LEVEL)
            begin_new_level(bed)
            wait_for(lambda: level_by_runbook(bed) == LEVEL + 1, "the new level")
            self.assertTrue(session.acquire("all/new").granted)
            bed.converged()
            self.assertEqual([h.token for h in bed.lock(1).Describe(name="held").holders], [held])
            self.assertEqual(times_announced(bed, LEVEL + 1), 1)
            # Now nobody can go back.
            victim = next(i for i in bed.nodes if i != bed.leader())
            self.assertEqual(bed.terminate(victim), 0)
            bed.programs[victim] = OLD
            bed.spawn(victim)
            self.assertEqual(bed.nodes[victim].process.wait(60), 1)
            bed.nodes[victim].process.stdout.close()
            self.assertIn("written by a later release", bed.log(victim))
            bed.programs[victim] = NEXT
            bed.start(victim)
            bed.converged()
            self.assertFalse(session.is_lost())
            session.crash()

    def test_a_restart_without_a_majority_does_not_lower_the_level(self):
        with Bed(nodes=3) as bed:
            wait_for(lambda: level_by_runbook(bed) == LEVEL, "the level")
            bed.tool("run", "a", "--", "true")
            bed.converged()
            bed.kill(1, 2, 3)
            bed.start(1)
            self.assertEqual(level_by_runbook(bed), "unknown")
            nodes = json.loads(bed.tool("status", "--json", check=False).stdout)["nodes"]
            self.assertEqual(max(node["format_level"] for node in nodes), LEVEL)

    def test_a_node_that_cannot_read_the_log_is_not_added(self):
        bed = Bed(nodes=3)
        bed.programs = dict.fromkeys(bed.nodes, NEXT)
        with bed:
            begin_new_level(bed)
            wait_for(lambda: bed.lock(bed.leader()).GetFeatures().format_level == LEVEL + 1, "the new level")
            bed.lock(bed.leader()).create_session()
            victim, *others = sorted(bed.nodes, key=bed.leader().__eq__)
            bed.kill(victim)
            bed.wipe(victim)
            self.swap(bed, victim, OLD)

            def replace():
                return bed.tool("node", "replace", str(victim), "--wait", "30s", ids=others, check=False)

            self.assertIn("runs an earlier release", replace().stderr)
            self.assertEqual(bed.alive(), [1, 2, 3])
            self.swap(bed, victim, NEXT)
            wait_for(lambda: replace().returncode == 0, "the leader to meet the upgraded node")
            bed.converged()


if __name__ == "__main__":
    unittest.main(verbosity=2)
