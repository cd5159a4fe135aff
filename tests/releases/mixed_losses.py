"""The list of lost locks while a cluster rolls back to 0.9.0, which has none, and forward again."""
import itertools
import unittest

from releases import released
from rig import DAEMON, Bed, wait_for
from rig.sessions import contending_clients
from rig.streams import Stream

WITHOUT_LIST = "7b8908a4"


class MixedLosses(unittest.TestCase):
    def setUp(self):
        self.old = f"{released.build(WITHOUT_LIST)}/bin/fencelockd"
        self.bed = self.enterContext(Bed(nodes=3))

    def restart(self, program, *nodes):
        for i in nodes:
            self.assertEqual(self.bed.terminate(i), 0)
            self.bed.programs[i] = program
            self.bed.start(i)
            wait_for(lambda i=i: len(self.bed.statuses(i)) == 3, "the node's links")
            self.bed.tool("run", "probe", "--timeout", "1m", "--", "true", ids=[i])

    def give_up(self, name, gateway):
        stream = Stream(self.bed, gateway)
        stream.acquire(name, 1, tier="STRICT")
        token = stream.hear("acquired").response.token
        stream.say(release={"name": name, "token": token, "request_id": 1}, give_up="UNANSWERED")
        stream.hear("released")
        stream.leave()

    def test_an_old_leader_or_gateway_releases_a_lock_that_is_given_up(self):
        self.restart(self.old, 1)
        for leader, gateway in itertools.product([1, 2], [1, 3]):
            wait_for(lambda to=leader: self.bed.tool("transfer-leader", "--to", str(to), check=False)
                     and self.bed.leader() == to, "the leader")
            self.give_up(f"{leader}/{gateway}", gateway)
        listed = self.bed.json("history", "--lost", "2/", ids=[3])
        self.assertEqual([(loss["name"], loss["cause"]) for loss in listed["losses"]], [("2/3", "gave_up")])
        self.assertEqual([node["node_id"] for node in listed["missing_nodes"]], [1])
        self.assertIn("0.10.0 or later", self.bed.tool("history", "--lost", ids=[1], check=False).stderr)

    def test_a_rollback_under_load_keeps_the_list_and_shows_as_a_gap(self):
        with contending_clients(self.bed):
            self.give_up("before", 1)
            self.restart(self.old, 1, 2, 3)
            self.give_up("unrecorded", 1)
            self.restart(DAEMON, 1, 2, 3)
            self.give_up("after", 3)
        self.bed.converged()
        page = self.bed.lock(3).ListLosses()
        self.assertEqual([loss.name for loss in page.losses], ["after", "before"])
        self.assertGreater(page.complete_since_unix_ms, page.losses[1].at_unix_ms)


if __name__ == "__main__":
    unittest.main()
