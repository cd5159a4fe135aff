"""Two regions with a cluster each. The round trip between them takes 80 ms, and the link can be cut.

Clients know only the endpoints of their own region. The placement table has the endpoints of the link."""
import unittest

import fencelock
from rig import PATIENCE, Dev, Proxy, within

ROUND_TRIP_S = 0.08
OWN = {"c1": "", "c2": "c2/"}  # the prefix of each region's names
OTHER = {"c1": "c2", "c2": "c1"}


class Regions(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Dev(nodes=1, clusters=2))
        self.links = {region: Proxy(endpoint, ROUND_TRIP_S) for region, endpoint in self.cluster.clusters.items()}
        table = self.cluster.tool("placement", "show", check=True).stdout
        for link in self.links.values():
            self.addCleanup(link.close)
            table = table.replace(f" {link.target} ", f" {link.endpoint} ")
        self.cluster.tool("placement", "apply", "-", input=table, check=True)

    def connect(self, **options):
        self.clients = {region: fencelock.Client(own, **options) for region, own in self.cluster.clusters.items()}
        for client in self.clients.values():
            self.addCleanup(client.close)

    def use_own_names(self, n):
        for region, client in self.clients.items():
            client.lock(f"{OWN[region]}{n}").acquire().release()

    def test_a_lock_of_the_own_region_does_not_use_the_link(self):
        """The link's connections would prove nothing: nodes check the other cluster every 10 s, and a client reads
        the other cluster's table while its own node is slow. So any wait for the link lasts for ever here."""
        for link in self.links.values():
            link.is_cut = True
        self.connect(ttl=PATIENCE, timeout=60 * PATIENCE)
        within(lambda: [self.use_own_names(n) for n in range(100)], "locks of the own region")
        self.links["c2"].is_cut = False
        self.clients["c1"].lock("c2/1", wait=60).acquire().release()

    def test_a_cut_link_stops_only_names_of_the_other_region(self):
        self.connect(ttl=3)
        lost = []
        held = [client.lock(OWN[region] + "held").acquire() for region, client in self.clients.items()]
        far = [client.lock(OWN[OTHER[region]] + "far", wait=60, on_lost=lost.append).acquire()
               for region, client in self.clients.items()]
        for link in self.links.values():
            link.is_cut = True
        while len(lost) < len(far):  # the TTL, so that the other locks are renewed
            self.use_own_names("free")
        for region, client in self.clients.items():
            with self.assertRaisesRegex(fencelock.Unavailable, self.links[OTHER[region]].endpoint):
                client.lock(OWN[OTHER[region]] + "new").acquire()
        self.use_own_names("free")
        status = self.cluster.tool("status", "--timeout", "1s", check=True).stdout.splitlines()[-1]
        self.assertRegex(status, r"^Placement table, clusters: c1 \(.+\), c2 \(.+\)$")  # both endpoints are on the link
        for lock in held:
            lock.release()  # raises LockLost if the lock was lost
        for link in self.links.values():
            link.is_cut = False
        for region, client in self.clients.items():
            client.lock(OWN[OTHER[region]] + "far", wait=60).acquire().release()
        self.cluster.tool("placement", "sync", check=True)


if __name__ == "__main__":
    unittest.main()
