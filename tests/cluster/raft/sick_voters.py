"""A voter that runs, but cannot write or catch up, is reported and can be replaced."""
import pathlib
import unittest

from cluster.raft.slow_disks import SlowBed
from rig import wait_for
from rig.web import ask_http, metrics

SNAPSHOT_BYTES = 100_000
SET_BYTES = 64 * 500


class SickBed(SlowBed):
    def __init__(self):
        options = ["--snapshot-bytes", str(SNAPSHOT_BYTES), "--snapshot-every", "50"]
        super().__init__(nodes=3, http=True, options=options)
        self.sets = 0

    def grow_state(self, size, through):
        for _ in range(size // SET_BYTES):
            self.sets += 1
            locks = [{"name": f"{self.sets}/{k}/".ljust(500, "x")} for k in range(64)]
            assert self.lock(through).Acquire(locks=locks, lease_ms=600_000).granted

    def leave_behind(self, node):
        """Stops the node until it needs a snapshot, whichever other node leads. Returns those nodes."""
        self.kill(node)
        others = self.alive()
        self.grow_state(10 * SNAPSHOT_BYTES, others[0])
        self.take_snapshots(2, others)
        return others

    def take_snapshots(self, n, ids):
        def taken(i):
            return self.log(i).count("took a snapshot")

        def has_enough():
            self.write_entries(5, ids)
            return all(taken(i) >= wanted[i] for i in ids)

        wanted = {i: taken(i) + n for i in ids}
        wait_for(has_enough, "newer snapshots")

    def refuse_snapshots(self, node):
        self.leave_behind(node)
        self.control(node, "no_snapshots").touch()
        self.start(node)

    def wait_for_problem(self, words, ids=None):
        def verdict():
            found = self.json("status", ids=ids)["verdict"]
            return any(words in problem["text"] for problem in found["problems"]) and found

        return wait_for(verdict, words)

    def lagging(self, ids=None):
        """The chart's Job reads the same list."""
        return [row["node_id"] for row in self.json("node", "ls", ids=ids)["members"] if row["lagging"]]

    def replace(self, old):
        others, new = [i for i in self.nodes if i != old], self.new_node()
        self.start(new)
        self.tool("node", "replace", str(old), f"{new}={self.peer(new)}", ids=others)
        roles = {row["node_id"]: row["role"] for row in self.json("node", "ls", ids=others)["members"]}
        assert roles == dict.fromkeys([*others, new], "voter"), roles


class SickVoters(unittest.TestCase):
    def setUp(self):
        self.bed = self.enterContext(SickBed())
        self.sick = self.bed.followers()[0]

    def test_a_leader_whose_disk_hangs_is_replaced(self):
        leader = self.bed.leader()
        self.bed.control(leader, "hangs").touch()
        self.bed.replace(leader)

    def test_a_voter_without_room_for_a_snapshot_is_replaced(self):
        self.bed.refuse_snapshots(self.sick)
        self.bed.wait_for_problem("lags")
        self.bed.replace(self.sick)

    def test_a_voter_without_room_for_a_snapshot_is_no_spare(self):
        bed, sick = self.bed, self.sick
        bed.refuse_snapshots(sick)
        verdict = bed.wait_for_problem("failed (no space left")
        self.assertEqual(verdict["summary"], "2 of 3 voters: the next failure stops locks")
        self.assertEqual(bed.tool("status", "--check", check=False).returncode, 1)
        self.assertEqual(bed.lagging(), [sick])
        self.assertEqual(ask_http(bed.http[sick], "/readyz").status, 503)
        wait_for(lambda: metrics(bed.http[bed.leader()])[f'fencelock_node_peer_lagging{{peer="{sick}"}}'], "the metric")
        self.assertEqual(metrics(bed.http[bed.leader()])["fencelock_voters_spare"], 0)

        bed.control(sick, "no_snapshots").unlink()
        wait_for(lambda: bed.tool("status", "--check", check=False).returncode == 0, "a healthy cluster")

    def test_a_transfer_warns_only_of_a_voter_that_lags(self):
        bed, sick = self.bed, self.sick
        bed.refuse_snapshots(sick)
        wait_for(lambda: bed.lagging() == [sick], "the lag")
        self.assertEqual(bed.tool("transfer-leader", "--to", str(bed.leader())).stderr, "")
        self.assertIn(f"warning: node {sick} lags", bed.tool("transfer-leader", "--to", str(sick)).stderr)

    def test_a_large_snapshot_outlasts_newer_ones_while_it_is_sent(self):
        """The store removes a file of more than 8 MiB by truncating it, which an open reader would notice."""
        bed, sick = self.bed, self.sick
        bed.grow_state(9 << 20, sick)
        others = bed.leave_behind(sick)
        for i in others:
            bed.control(i, "slow_sender").touch()
        bed.start(sick)
        bed.wait_for_problem("it is still receiving a snapshot")
        bed.take_snapshots(3, others)
        for i in others:
            bed.control(i, "slow_sender").unlink()
        bed.converged()
        for i in others:
            self.assertNotIn("cannot read the snapshot", bed.log(i))
            data = pathlib.Path(bed.nodes[i].dir, "data")
            wait_for(lambda data=data: len(list(data.glob("*snapshot-*"))) == 2, "the removal of the sent snapshot")


if __name__ == "__main__":
    unittest.main(verbosity=2)
