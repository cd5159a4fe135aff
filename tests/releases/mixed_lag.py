"""During an upgrade, a voter that cannot catch up is no spare, whichever release it and the leader run."""
import os
import unittest

from cluster.raft.sick_voters import SickBed
from releases import released
from rig import wait_for

SICK, OTHERS = 3, [1, 2]


class MixedLag(unittest.TestCase):
    def start(self, old_nodes):
        bed = SickBed()
        bed.programs = dict.fromkeys(old_nodes, os.path.join(released.build(released.last()), "bin/fencelockd"))
        self.enterContext(bed)
        bed.tool("transfer-leader", "--to", str(OTHERS[0]))
        wait_for(lambda: bed.leader() in OTHERS, "another leader")
        bed.refuse_snapshots(SICK)
        return bed

    def test_a_new_leader_reports_and_replaces_an_old_voter(self):
        bed = self.start([SICK])
        self.assertEqual(bed.wait_for_problem("the transfer of a snapshot failed", OTHERS)["voters_up"], 2)
        bed.replace(SICK)

    def test_a_new_voter_reports_itself_under_an_old_leader(self):
        bed = self.start(OTHERS)
        self.assertEqual(bed.wait_for_problem("the transfer of a snapshot failed", [SICK])["voters_up"], 2)
        self.assertEqual(bed.lagging(OTHERS), [SICK])
        bed.control(SICK, "no_snapshots").unlink()
        wait_for(lambda: bed.json("status", ids=[SICK])["verdict"]["voters_up"] == 3, "three voters")


if __name__ == "__main__":
    unittest.main(verbosity=2)
