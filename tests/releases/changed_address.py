"""A cluster grows after its first node's peer address has changed.

Node 1 runs on one host, and all other nodes on a second one. They use TLS."""
import json
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Sequence

import released
from rig import BUILD, PATIENCE, Certs, Daemon, Server, environment, run, wait_for
from rig.netbox import TRUSTING, Netbox, can_part_networks

LOOPBACK = "127.0.0.1"
HOSTS = {1: "10.99.0.1", 2: "10.99.0.2", 3: "10.99.0.2"}


def peer(node: int, host: str = "") -> str:
    return f"{node}={host or HOSTS[node]}:{3400 + node}"


class TwoHosts(unittest.TestCase):
    def setUp(self) -> None:
        self.dir = self.enterContext(tempfile.TemporaryDirectory())
        self.box = Netbox(2, f"{self.dir}/netbox")
        self.addCleanup(self.box.close)
        self.certs = Certs(f"{self.dir}/certs")
        self.certs.make("operator")
        self.nodes: dict[int, Daemon] = {}

    def on_host_of(self, node: int) -> list[str]:
        return [*self.box.enter(HOSTS[node].rpartition(".")[2]), *TRUSTING]

    def start(self, node: int, peers: Sequence[str], host: str = "", build: str = BUILD, port: int = 0) -> Daemon:
        """Starts or restarts the node, with a certificate that names only `host`."""
        host = host or HOSTS[node]
        if node in self.nodes:
            self.nodes[node].terminate()
            self.nodes[node].wait(PATIENCE)
        cert, key = self.certs.make(f"node-{node}", [host], renew=node in self.nodes)
        self.nodes[node] = self.enterContext(Daemon(
            "--node-id", str(node), "--dir", f"{self.dir}/{node}", "--disk-reserve=4MiB",
            f"--listen={host}:{3300 + node}", f"--peer-listen={host}:{port or 3400 + node}",
            "--tls-cert", cert, "--tls-key", key, "--tls-ca", self.certs.ca,
            *(f"--peer={each}" for each in peers), program=f"{build}/bin/fencelockd", through=self.on_host_of(node)))
        return self.nodes[node].await_ready()

    def command(self, *arguments: str) -> tuple[list[str], dict[str, str]]:
        variables = environment(ENDPOINTS=self.nodes[1].grpc, TIMEOUT=f"{PATIENCE}s")
        variables |= self.certs.environment("operator")
        return [*self.on_host_of(1), f"{BUILD}/bin/fencelock", *arguments], variables

    def tool(self, *arguments: str, **more: object) -> subprocess.CompletedProcess[str]:
        command, variables = self.command(*arguments)
        return run(*command, env=variables, **more)

    def begin_alone(self, host: str, build: str = BUILD) -> None:
        self.start(1, [peer(1, host)], host, build)
        self.tool("init", "--peer", peer(1, host), *self.certs.node_options(1, []))
        self.token = self.take_lock()

    def take_lock(self) -> int:
        return int(self.tool("run", "L", "--wait", f"{PATIENCE}s", "--", "printenv", "FENCELOCK_TOKEN").stdout)

    def add(self, node: int) -> None:
        self.tool("node", "add", peer(node), "--wait", f"{PATIENCE}s")

    def assert_node_1_is_reached(self) -> None:
        """Node 2 leads while node 3 is paused, so a lock needs the acknowledgement of node 1."""
        self.tool("transfer-leader", "--to", "2")
        self.nodes[3].stop()
        self.assertGreater(self.take_lock(), self.token)
        self.nodes[3].cont()


class OnlyVoter(TwoHosts):
    def test_it_grows_to_three_and_rolls_back(self) -> None:
        earlier, everybody = released.build(released.last()), [peer(1), peer(2), peer(3)]
        self.begin_alone(LOOPBACK, earlier)
        self.start(1, [peer(1)]).await_log("changes its peer address from 127.0.0.1:3401 to 10.99.0.1:3401")
        for node in 2, 3:
            self.start(node, everybody)
            self.add(node)
        self.assert_node_1_is_reached()
        for node in 1, 2, 3:
            self.start(node, everybody, build=earlier)
        self.take_lock()  # waits for a leader
        self.assertIn("10.99.0.1:3401", self.tool("node", "ls").stdout)
        self.assert_node_1_is_reached()

    def fail_to_add(self, certified: str = LOOPBACK) -> None:
        """Node 2 becomes a standby, but its answers go to its own host, or it refuses the leader's certificate."""
        self.begin_alone(LOOPBACK)
        if certified != LOOPBACK:
            self.start(1, [peer(1, LOOPBACK)], certified)
        self.start(2, [peer(1), peer(2)])
        command, variables = self.command("node", "add", peer(2))
        with Server(*command, env=variables) as adding:
            adding.await_log("node 2 has not acknowledged anything yet").await_log("127.0.0.1:3401")

    def test_it_grows_after_a_failed_addition_has_left_a_standby(self) -> None:
        self.fail_to_add()
        wait_for(lambda: "at its recorded address 127.0.0.1:3401" in self.tool("status", code=None).stdout, "the cause")
        self.start(1, [peer(1)])
        self.add(2)
        self.start(3, [peer(1), peer(2), peer(3)])
        self.add(3)
        self.assert_node_1_is_reached()

    def test_the_recorded_address_is_also_named_if_the_certificate_has_only_the_public_one(self) -> None:
        self.fail_to_add(certified=HOSTS[1])

    def test_it_keeps_a_public_address_that_a_local_one_would_replace(self) -> None:
        self.begin_alone(HOSTS[1])
        for host in LOOPBACK, "0.0.0.0":
            self.start(1, [peer(1, host)]).await_log(f"address {host}:3401, but the other nodes connect")
            self.take_lock()
            self.assertIn("10.99.0.1:3401", self.tool("node", "ls").stdout)

    def test_a_standby_with_the_whole_log_follows_it(self) -> None:
        """Only the port changes, so the standby accepts the certificate without a restart."""
        self.begin_alone(HOSTS[1])
        self.start(2, [peer(1), peer(2)])
        self.tool("node", "add", peer(2), "--standby")
        self.nodes[2].wait_for(lambda: self.last_index(2) == self.last_index(1), "the standby to catch up")
        self.start(1, [f"1={HOSTS[1]}:3500", peer(2)], port=3500)
        self.tool("node", "promote", "2", "--wait", f"{PATIENCE}s")
        self.assertGreater(self.take_lock(), self.token)

    def last_index(self, node: int) -> int:
        nodes = json.loads(self.tool("status", "--json", code=None).stdout)["nodes"]
        return next((each["last_index"] for each in nodes if each["node_id"] == node), 0)


class SeveralVoters(TwoHosts):
    def test_a_node_with_another_address_logs_both_and_keeps_the_recorded_one(self) -> None:
        self.begin_alone(HOSTS[1])
        self.start(2, [peer(1), peer(2)])
        self.add(2)
        self.assertNotIn("recorded address", self.nodes[1].log() + self.nodes[2].log())
        node = self.start(1, [peer(1, "elsewhere.invalid"), peer(2)])
        node.await_log("address elsewhere.invalid:3401, but").await_log("its recorded address 10.99.0.1:3401")
        self.assertGreater(self.take_lock(), self.token)
        self.assertNotIn("elsewhere", self.tool("node", "ls").stdout)


if __name__ == "__main__":
    if not can_part_networks():
        sys.exit(77)
    unittest.main(verbosity=2)
