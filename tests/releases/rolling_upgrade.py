"""A cluster of the last release is upgraded node by node, and rolled back, under load."""
import contextlib
import subprocess
import time
import types
import unittest

import released
from rig import DAEMON, PATIENCE, TOOL, Bed, Process, Production, wait_for
from rig.calls import Stub, error_of
from rig.sessions import contending_clients

ELECTION_TIMEOUT = 0.5


def released_daemon():
    return f"{released.build(released.last())}/bin/fencelockd"


def released_bed():
    bed = Bed(nodes=3)
    bed.programs = dict.fromkeys(bed.nodes, released_daemon())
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


class Secured(unittest.TestCase):
    """With TLS, access rules and credentials. The operator has a certificate, and all other clients a credential."""

    def setUp(self):
        self.old = released_daemon()
        self.production = self.enterContext(Production({"team": "load/"}))
        self.bed = self.production.start(program=self.old, name_acquires="1000")
        stubs = {i: self.production.stub(self.bed, "team", i) for i in self.bed.nodes}
        self.team = types.SimpleNamespace(nodes=self.bed.nodes, lock=stubs.get)  # the bed, for the team's sessions
        self.holds = []

    def hold_with_each_tool(self):
        """Until its input ends. The exit code says whether the lock was lost."""
        for tool in self.old.removesuffix("d"), TOOL:
            name = f"load/held/{len(self.holds)}"
            holder = self.enterContext(Process(
                tool, "run", name, "--", "sh", "-c", "echo $FENCELOCK_TOKEN; cat",
                env=self.production.environment(self.bed, "team"), stdin=subprocess.PIPE, stdout=subprocess.PIPE))
            self.holds.append((name, int(holder.stdout.readline()), holder))

    def refusal(self, i, credential, name):
        """The code with which node i refuses a lease, once it serves calls."""
        def ask():
            code = error_of(lambda: stub.Acquire(name=name, lease_ms=60000))[0].name
            return code != "UNAVAILABLE" and code

        with contextlib.closing(Stub(self.bed.endpoints([i]), credential, self.production.certs.credentials())) as stub:
            return wait_for(ask, f"an answer of node {i}")

    def check_access(self, i):
        self.assertEqual(self.refusal(i, None, "load/free"), "UNAUTHENTICATED")
        self.assertEqual(self.refusal(i, "wrong", "load/free"), "UNAUTHENTICATED")
        self.assertEqual(self.refusal(i, self.production.secrets["team"], "other/free"), "PERMISSION_DENIED")

    def test_no_lock_is_lost_in_an_upgrade_and_a_roll_back(self):
        """Node 1 changes first and node 3 last, so each release leads both as the minority and as the majority."""
        bed = self.bed
        self.hold_with_each_tool()
        with contending_clients(self.team) as history:
            for program in DAEMON, self.old:
                for i in bed.nodes:
                    restart(bed, i, program)
                    for leader in 1, 3:
                        make_leader(bed, leader)
                        goal = len(history.grants) + 200
                        wait_for(lambda: len(history.grants) > goal, "grants")
                        self.check_access(i)
                    self.hold_with_each_tool()
        print(f"{history.check()} grants without an overlap")
        bed.converged()
        for name, token, holder in self.holds:
            self.assertEqual([h.token for h in bed.lock(1).Describe(name=name).holders], [token])
            holder.communicate(timeout=PATIENCE)
            self.assertEqual(holder.returncode, 0)


if __name__ == "__main__":
    unittest.main(verbosity=2)
