"""Transfers of leadership during an upgrade from the last release."""
import resource
import unittest

from cluster.teams.leaking import Leaking
from releases import released
from rig import TOOL, Bed, Server, wait_for
from rig.calls import error_of

OLD, OTHER_OLD, NEW = 1, 2, 3


class MixedLeaders(unittest.TestCase):
    def setUp(self):
        self.bed = Bed(nodes=3, options=["--prefix-holds=few/=1"])
        self.bed.programs = dict.fromkeys([OLD, OTHER_OLD], f"{released.build(released.last())}/bin/fencelockd")
        self.enterContext(self.bed)

    def make_leader(self, node):
        """A transfer is refused until the leader reaches the node."""
        wait_for(lambda: self.bed.tool("transfer-leader", "--to", str(node), check=False) and self.bed.leader() == node,
                 f"node {node} to lead")

    def take(self, name):
        self.bed.tool("run", name, "--wait", "1m", "--", "true")

    def test_a_new_leader_that_is_short_of_memory_hands_over_to_an_old_voter(self):
        self.make_leader(NEW)
        self.bed.starve(NEW)
        self.take("job")
        self.assertIn("memory is short: transferring leadership", self.bed.log(NEW))

    def test_a_new_leader_avoids_an_old_voter_that_is_short_of_memory(self):
        self.make_leader(NEW)
        self.bed.starve(OLD)
        self.take("job")
        self.bed.converged()
        self.assertIn("is short of memory", self.bed.tool("transfer-leader", "--to", str(OLD), check=False).stderr)
        self.bed.tool("transfer-leader")
        wait_for(lambda: self.bed.leader() == OTHER_OLD, "the fit voter to lead")

    def test_quotas_work_in_each_pairing_and_top_has_all_clients(self):
        for leader in OLD, NEW:
            self.make_leader(leader)
            for gateway in OLD, NEW:
                stub = self.bed.lock(gateway)
                for name in f"few/{leader}/{gateway}", "few/more":
                    error = error_of(lambda: stub.Acquire(name=name, lease_ms=600000, client="greedy"))
                self.assertEqual(error[1], "OVER_QUOTA")
                look = self.bed.json("top", "--iterations=1", ids=[gateway])
                self.assertNotIn("clients_missing", look)
            self.assertIn("OVER_QUOTA (prefix_holds)", self.bed.log(NEW))
        wait_for(lambda: "greedy" in str(self.bed.lock(NEW).ListBusyClients()), "the report of the new gateway")

    def test_a_watch_repeats_nothing_if_its_gateway_or_the_leader_is_new(self):
        for gateway, leader in (NEW, OLD), (OLD, NEW), (NEW, NEW):
            self.make_leader(leader)
            with Server(TOOL, "watch", "job/", "--prefix", "--json", env=self.bed.environment([gateway])) as watch:
                watch.await_log("caught")
                self.take("job/before")
                wait_for(lambda: watch.log().count("job/before") == 2, "the grant and the release")
                self.make_leader(OTHER_OLD)
                self.take("job/after")
                watch.await_log("job/after")
                self.assertEqual(watch.log().count("job/before"), 2)


class MixedShares(Leaking):
    def prepare(self, *options):
        super().prepare(*options)
        self.bed.programs = dict.fromkeys([OLD, OTHER_OLD], f"{released.build(released.last())}/bin/fencelockd")

    def make_leader(self, node):
        def has_led():
            self.tool("transfer-leader", "--to", str(node), code=None)
            return any(one.node_id == node and one.role == "leader" for one in self.stub("ops", OLD).statuses())
        wait_for(has_led, f"node {node} to lead")

    def test_a_new_node_stops_a_leak_under_either_leader(self):
        self.start_teams()
        resource.prlimit(self.bed.nodes[NEW].process.pid, resource.RLIMIT_NOFILE, (160, 160))
        self.make_leader(OLD)
        while self.connect("leaky", NEW).open_session():
            pass
        self.take_small_locks(node=NEW)
        self.assertIn('team "leaky"', wait_for(lambda: self.refused_teams(nodes=[NEW]), "the shortage")[0])
        self.assertEqual(self.team("leaky")["connections"], 0, "the old leader knows none")
        self.make_leader(NEW)
        wait_for(lambda: self.team("leaky", nodes=[OLD])["shortages"], "the shortage through an old gateway")
        self.tool("team", "end", "leaky", "--yes", "--reason=leak", nodes=[OLD])
        self.assertEqual(self.team("leaky")["uses"]["sessions"]["used"], 0)
        self.assertNotIn("invalid request", self.bed.log(OLD))


if __name__ == "__main__":
    unittest.main(verbosity=2)
