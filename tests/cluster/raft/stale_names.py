"""A node restarts at a new address, and one voter's DNS cache still has the old one."""
import pathlib
import unittest

from rig import Bed, run, wait_for
from rig.sessions import Session
from rig.web import ask_http


class NamedBed(Bed):
    """Each node has its own hosts file."""

    def __init__(self, nodes):
        super().__init__(nodes=nodes, http=True)
        self.ips = dict.fromkeys(self.nodes, "127.0.0.1")
        self.refresh(*self.nodes)

    def refresh(self, *ids):
        for i in ids:
            pathlib.Path(self.dir, f"hosts-{i}").write_text("".join(f"{ip} pod-{n}\n" for n, ip in self.ips.items()))

    def peer(self, i):
        return f"{self.ips[i]}:{self.peer_ports[i]}"

    def cluster_options(self):
        return [f"--peer={i}=pod-{i}:{self.peer_ports[i]}" for i in self.nodes]

    def host_command(self, host, command):
        return ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"',
                f"{self.dir}/hosts-{host}", *command]


@unittest.skipUnless(run("unshare", "--mount", "true", code=None).returncode == 0, "needs mount namespaces")
class StaleName(unittest.TestCase):
    def setUp(self):
        bed = self.bed = self.enterContext(NamedBed(nodes=3))
        wait_for(lambda: all(self.readiness(i).status == 200 for i in bed.nodes), "all nodes to be ready")
        self.leader = bed.leader()
        self.moved, self.stale = bed.nodes.keys() - {self.leader}
        bed.terminate(self.moved)
        bed.ips[self.moved] = "127.0.0.2"
        bed.refresh(self.moved, self.leader)
        bed.start(self.moved)
        wait_for(lambda: "not yet connected" in self.readiness(self.moved).body, "the node to wait")

    def readiness(self, i):
        return ask_http(self.bed.http[i], "/readyz")

    def await_ready(self):
        wait_for(lambda: self.readiness(self.moved).status == 200, "the node to be ready")

    def test_the_leader_can_stop_once_the_node_is_ready(self):
        self.bed.refresh(self.stale)
        self.await_ready()
        self.bed.terminate(self.leader)
        self.assertTrue(Session(self.bed, ttl_ms=60000).acquire("L").granted)

    def test_the_wait_ends_even_if_the_voter_never_connects(self):
        self.await_ready()


if __name__ == "__main__":
    unittest.main()
