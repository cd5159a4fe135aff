"""A minority of the nodes goes silent, and no client notices. Each node has its own network namespace, and all use TLS.

    lost_zone.py C_INTERPRETER GO_INTERPRETER [CASE...]
"""
import sys
import tempfile
import time
import unittest

from clients.conformance.surroundings import events_until
from cluster.client.crowd import INTERPRETERS, OUTAGE_S, Crowd, Jobs, harm_to
from rig import Bed, Certs, run
from rig.netbox import can_part_networks

BALANCER = "10.99.0.200"
HOLDERS = 60
CALLERS = 5


class ZonedBed(Bed):
    def make_cert(self, name):
        self.certs.make(name, hosts=[BALANCER, *self.hosts.values()])


class LostZone(unittest.TestCase):
    def start(self, nodes):
        certs = Certs(self.enterContext(tempfile.TemporaryDirectory()))
        self.bed = self.enterContext(ZonedBed(nodes=nodes, netbox=True, certs=certs))
        self.through, self.environment = self.bed.host_command(nodes + 1, []), self.bed.environment()

    def start_clients(self, holders=HOLDERS):
        self.crowds = {name: self.enterContext(Crowd(name, self.environment, self.through)) for name in INTERPRETERS}
        for crowd in self.crowds.values():
            crowd.hold(holders)
            crowd.call(CALLERS)
            crowd.arrive(2)

    def start_jobs(self, count):
        return self.enterContext(Jobs(count, self.environment, self.through))

    def zone(self, has_leader):
        """Neighbours in the list of endpoints, which is the worst case for a client that tries them in turn."""
        nodes, first = len(self.bed.nodes), self.bed.leader() - has_leader
        return [(first + i) % nodes + 1 for i in range(nodes // 2)]

    def darken(self, node):
        self.bed.cut(node, "*")

    def cut_from_peers(self, node):
        for peer in self.bed.nodes.keys() - {node}:
            self.bed.cut(node, peer)

    def lose_zone(self, fault, has_leader):
        for node in self.zone(has_leader):
            fault(node)
        time.sleep(OUTAGE_S)

    def test_two_dark_followers_stop_no_job(self):
        self.start(5)
        jobs = self.start_jobs(HOLDERS)
        self.start_clients()
        self.lose_zone(self.darken, has_leader=False)
        self.assertEqual((harm_to(self.crowds), jobs.stopped()), ({}, 0))

    def test_a_dark_zone_with_the_leader_costs_no_lock_call_or_event(self):
        self.start(5)
        self.start_clients()
        watches = [crowd.client()("watch", name="watched") for crowd in self.crowds.values() for _ in range(10)]
        for watch in watches:
            events_until(watch, kind="caught_up")
        self.lose_zone(self.darken, has_leader=True)
        self.assertEqual(harm_to(self.crowds), {})
        token = self.crowds["C"].client()("acquire", name="watched", wait=0).token
        for watch in watches:
            events_until(watch, token=token)

    def test_a_frozen_zone_with_the_leader_costs_nothing(self):
        self.start(5)
        self.start_clients()
        self.lose_zone(self.bed.stop, has_leader=True)
        self.assertEqual(harm_to(self.crowds), {})

    def test_nodes_that_only_clients_reach_cost_nothing(self):
        self.start(5)
        self.start_clients()
        self.lose_zone(self.cut_from_peers, has_leader=True)
        self.assertEqual(harm_to(self.crowds), {})

    def test_a_random_balancer_that_keeps_a_dark_node_seldom_stops_a_job(self):
        """A job stops if eight choices in a row hit the dark node, which happens to one in 6,000."""
        self.start(3)
        choices = ", ".join(f"{i - 1} : {host}" for i, host in self.bed.hosts.items())
        run(*self.through, "nft", "-f", "-", input=f"""table ip balancer {{ chain out {{
            type nat hook output priority -100
            ip daddr {BALANCER} dnat to numgen random mod 3 map {{ {choices} }}; }}; }}\n""")
        self.environment["FENCELOCK_ENDPOINTS"] = f"{BALANCER}:3362"
        self.start_clients(holders=200)
        self.lose_zone(self.darken, has_leader=False)
        harms = harm_to(self.crowds)
        print(f"harm to 400 holders: {harms}")
        self.assertLessEqual(sum(sum(harm.values()) for harm in harms.values()), 3)


if __name__ == "__main__":
    if not can_part_networks():
        sys.exit(77)
    unittest.main(argv=[sys.argv[0], "-v", *sys.argv[3:]], warnings="ignore")
