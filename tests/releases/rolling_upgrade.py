"""A cluster of the last release is upgraded node by node, under load."""
import subprocess
import time
import unittest

import released
from rig import DAEMON, TOOL, Bed, wait_for
from rig.sessions import contending_clients

ELECTION_TIMEOUT = 0.5


def released_bed():
    bed = Bed(nodes=3)
    bed.programs = dict.fromkeys(bed.nodes, f"{released.build(released.last())}/bin/fencelockd")
    return bed


def restart(bed, i, program):
    assert bed.terminate(i) == 0
    bed.programs[i] = program
    bed.start(i)
    time.sleep(ELECTION_TIMEOUT)  # a node grants no vote for this long, so a transfer could elect the wrong node


def member(bed, i):
    members = bed.json("node", "ls", "--timeout", "60s", ids=[bed.leader()])["members"]
    return next(m for m in members if m["node_id"] == i)


def make_leader(bed, i):
    wait_for(lambda: member(bed, i)["reachable"], f"the leader to reach node {i}")  # else the transfer is lost
    bed.tool("transfer-leader", "--to", str(i), "--timeout", "60s")
    wait_for(lambda: bed.leader() == i, f"node {i} to lead")


class RollingUpgrade(unittest.TestCase):
    def hold(self, bed, tool, name):
        """Until its input ends. The exit code says whether the lock was lost."""
        holder = self.enterContext(subprocess.Popen(
            [tool, "run", name, "--", "sh", "-c", "echo $FENCELOCK_TOKEN; cat"], env=bed.environment(),
            stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        return name, int(holder.stdout.readline()), holder

    def test_members_change_under_a_leader_of_either_release(self):
        with released_bed() as bed:
            restart(bed, 1, DAEMON)
            old = 3
            for leader in 1, 2:
                make_leader(bed, leader)
                bed.kill(old)
                bed.wipe(old)
                bed.start(old)
                bed.tool("node", "replace", str(old), ids=[leader])
                new = bed.new_node()
                bed.start(new)
                for _ in range(2):
                    bed.tool("node", "replace", str(old), f"{new}=127.0.0.1:{bed.peer_ports[new]}", ids=[leader])
                bed.kill(old)
                members = bed.json("node", "ls", ids=[leader])["members"]
                self.assertEqual([(m["node_id"], m["role"]) for m in members], [(i, "voter") for i in (1, 2, new)])
                old = new

    def test_no_lock_is_lost(self):
        with released_bed() as bed:
            old = bed.programs[1]
            holds = [self.hold(bed, old.removesuffix("d"), "old-tool"), self.hold(bed, TOOL, "new-tool")]
            with contending_clients(bed) as history:
                for i, program in (1, DAEMON), (2, DAEMON), (2, old), (2, DAEMON), (3, DAEMON):
                    restart(bed, i, program)
                    for leader in 1, 3:
                        goal = len(history.grants) + 200
                        wait_for(lambda: len(history.grants) > goal, "grants")
                        make_leader(bed, leader)
            print(f"{history.check()} grants without an overlap")
            bed.converged()
            for name, token, holder in holds:
                self.assertEqual([h.token for h in bed.lock(1).Describe(name=name).holders], [token])
                holder.communicate(timeout=60)
                self.assertEqual(holder.returncode, 0)


if __name__ == "__main__":
    unittest.main(verbosity=2)
