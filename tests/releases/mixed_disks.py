"""During an upgrade, a voter whose disk hangs is no spare, whichever release it and the leader run."""
import itertools
import unittest

from releases import released
from rig import DiskBed, can_have_disks, wait_for
from rig.sessions import Session
from rig.web import ask_http, metrics

OLD, OTHER_OLD, NEW = 1, 2, 3


@unittest.skipUnless(can_have_disks(), "needs to make file systems")
class MixedDisks(unittest.TestCase):
    def hang(self, node, leader):
        self.bed = DiskBed(nodes=3, http=True)
        self.bed.programs = dict.fromkeys([OLD, OTHER_OLD], f"{released.build(released.last())}/bin/fencelockd")
        self.enterContext(self.bed)
        wait_for(lambda: all(map(self.is_ready, self.bed.nodes)), "all nodes to be ready")
        self.bed.tool("transfer-leader", "--to", str(leader))
        wait_for(lambda: self.bed.leader() == leader, "the wanted leader")
        session = Session(self.bed, ttl_ms=60000)
        self.addCleanup(session.crash)
        self.bed.disks[node].ask("hang")
        self.assertTrue(session.acquire("while/it/hangs").granted)
        wait_for(lambda: self.bed.json("status", ids=[NEW])["verdict"]["voters_up"] == 2, "2 of 3 voters")
        return session

    def is_ready(self, node):
        return ask_http(self.bed.http[node], "/readyz").status == 200

    def test_the_tool_marks_the_member_although_leader_and_gateway_are_old(self):
        """The chart's Job reads the same list."""
        self.hang(OTHER_OLD, leader=OLD)
        leader = next(node for node in self.bed.json("status", ids=[OLD])["nodes"] if node["node_id"] == OLD)
        self.assertEqual([row["node_id"] for row in leader["members"] if row["disk_hangs"]], [OTHER_OLD])

    def test_a_new_leader_counts_an_old_voter_as_down(self):
        self.hang(OLD, leader=NEW)
        wait_for(lambda: metrics(self.bed.http[NEW])["fencelock_voters_spare"] == 0, "no spare voter")

    def test_a_new_voter_is_unready_while_the_old_ones_write(self):
        """Only a commit proves that they write."""
        session = self.hang(NEW, leader=OLD)
        names = (f"name/{k}" for k in itertools.count())
        wait_for(lambda: session.acquire(next(names)).granted and not self.is_ready(NEW), "the node to be unready")


if __name__ == "__main__":
    unittest.main(verbosity=2)
