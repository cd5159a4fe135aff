"""The cases of old_copies.py in a cluster from `fencelock setup`, and which certificates can stop a copy.

The image of a single node has only that node in `peer`, so it knows neither the members nor their addresses."""
import os
import pathlib
import re
import select
import socket
import ssl
import unittest
import unittest.mock

from cluster.raft import old_copies
from cluster.security.foreign_ca import make_foreign_ca
from rig import BUILD, PATIENCE, TOOL, environment, free_port, metrics, run, tool, wait_for

METRIC = "fencelock_node_meets_old_copy"


class Secured(old_copies.Story):
    """Each node has a host of its own, and the files from `setup`, except for its directory and its ports."""

    cluster = "fencelock"
    constraints = None  # of the CA

    def setUp(self):
        super().setUp()
        self.files = pathlib.Path(self.dir)
        self.certs = self.files / "certs"
        self.secrets, self.other_certificates = {}, {}
        if self.constraints:
            make_foreign_ca(self.certs, f"nameConstraints=critical,{self.constraints}")
        for hosts in [self.host(1)], ["--add", *map(self.host, range(2, 6))]:
            tool("setup", *hosts, f"--cluster={self.cluster}", "--dir=cluster", cwd=self.files, env=environment())

    def host(self, node):
        return f"127.0.0.{10 + node}"

    def config(self, node, more=""):
        folder = self.files / f"cluster/node-{node}"
        text = re.sub(r"(?m)^(dir|peer|\w*listen) = .*\n", "", (folder / "fencelockd.conf").read_text())
        (folder / "here.conf").write_text(text.replace("/etc/fencelock", str(folder)) + more)
        return folder / "here.conf"

    def options(self, node):
        other = self.other_certificates.get(node)
        return [f"--config={self.config(node)}", "--http-listen=127.0.0.1:0",
                *([f"--tls-cert={other}.crt", f"--tls-key={other}.key"] if other else [])]

    def variables(self, team="ops"):
        return {"FENCELOCK_CA": f"{self.certs}/ca.crt", "FENCELOCK_CREDENTIAL": self.secrets[team]}

    def form(self):
        config = self.config(1, f"dir = {self.dir}/1\npeer = {self.peer(1)}\n")
        self.secrets["ops"] = tool("init", "--config", config, "--admin", "ops", env=environment()).stdout.strip()
        self.secrets["jobs"] = self.tool(1, "team", "add", "jobs", "--prefix", "job").stdout.strip()

    def work(self, node, jobs=1):
        variables = environment(ENDPOINTS=f"127.0.0.1:{self.client_ports[node]}", TIMEOUT=f"{PATIENCE}s")
        for _ in range(jobs):
            run(TOOL, "run", "job", "--wait", f"{PATIENCE}s", "--", "true", env=variables | self.variables("jobs"))

    def give_certificate(self, node, name, *hosts):
        """From the cluster's CA, for the node's next start."""
        for path in self.certs.glob(f"{name}.*"):
            path.unlink()
        tool("cert", name, "--dir", self.certs, *(["--host", ",".join([*hosts, "127.0.0.1"])] if hosts else []))
        self.other_certificates[node] = self.certs / name

    def return_as_copy(self):
        self.begin()
        self.take_image()
        self.grow_and_lose_node_1()
        self.start_copy()

    def reports_copy(self, node):
        trust = ssl.create_default_context(cafile=self.certs / "ca.crt")
        secret = {"authorization": f"Bearer {self.secrets['ops']}"}
        return metrics(self.nodes[node].http, tls=trust, headers=secret)[METRIC] == 1

    def assert_the_copy_runs_on(self):
        """A member reports the copy only after its answer, which follows any inquiry."""
        self.meet()
        for node in 2, 3:
            wait_for(lambda: self.reports_copy(node), f"node {node} to report the copy")
        self.work(1)
        self.assertNotIn(old_copies.OLDER, self.nodes[1].log())
        self.assert_majority_works()

    def seed(self, bug):
        self.enterContext(unittest.mock.patch.dict(os.environ, FENCELOCK_BUG=bug))
        self.programs[1] = f"{BUILD}/tests/cluster/fencelockd_bugs"


class Copies(Secured, old_copies.Plain):
    def test_a_standby_of_a_copy_does_not_stop_one_of_three_voters(self):
        """The real node does not even ask the standby, although it has a name from `setup`."""
        self.begin()
        self.take_image()
        for node in 2, 3:
            self.add(node, [1, 2, 3])
        self.send_member_of_a_copy(is_dialled=False)

    def test_a_removed_node_is_not_asked_for_its_verdict(self):
        """Anybody who has its certificate could answer anything. A restart of the voter forgets nothing."""
        self.begin()
        self.add(2, [1, 2], "--standby")
        self.work(2)
        self.stop(2)
        self.tool(1, "node", "remove", "2")
        self.stop(1)
        self.start(1, [1, 2])
        self.work(1)
        with socket.create_server((self.host(2), self.ports[2])) as recorded_address:
            self.ports[2] = free_port()
            self.start(2, [1, 2]).await_log(old_copies.REMOVED)
            self.assertEqual(select.select([recorded_address], [], [], 0)[0], [])

    def test_a_seeded_copy_that_asks_only_the_nodes_in_peer_runs_on(self):
        self.seed("TRANSPORT_ASKS_ONLY_LISTED")
        self.return_as_copy()
        self.assert_the_copy_runs_on()


class AmongEndpoints(Secured, old_copies.AmongEndpoints):
    pass


class NamedCluster(Secured):
    cluster = "eu"

    def test_the_copy_stops(self):
        self.return_as_copy()
        self.assert_only_the_copy_stops()

    def test_the_nodes_of_another_cluster_with_the_same_ca_stop_nothing(self):
        self.give_certificate(2, "us-2", self.host(2))
        self.give_certificate(3, "node-3", self.host(3))
        self.return_as_copy()
        self.assert_the_copy_runs_on()


class CaForOneDomain(Secured):
    constraints = "permitted;DNS:example.com"

    def test_the_copy_stops_although_the_nodes_names_are_no_dns_names(self):
        self.return_as_copy()
        self.assert_only_the_copy_stops()


class OtherCertificates(Secured):
    """The members' verdict is real, so only their certificates decide whether it stops node 1."""

    def name_members_like_other_servers(self):
        self.give_certificate(2, "web", self.host(2), "node-2")
        self.give_certificate(3, "node-4", self.host(3))

    def test_other_names_stop_nothing_and_the_metric_lasts_as_long_as_the_copy(self):
        self.name_members_like_other_servers()
        self.return_as_copy()
        self.assert_the_copy_runs_on()
        self.assert_the_copy_is_reported()
        self.stop(1)
        wait_for(lambda: not self.reports_copy(2), "the metric to fall")

    def test_a_seeded_node_that_asks_any_server_stops(self):
        self.seed("TRANSPORT_ASKS_ANY_SERVER")
        self.name_members_like_other_servers()
        self.return_as_copy()
        self.assert_only_the_copy_stops()

    def test_a_machine_that_only_has_the_common_name_stops_nothing(self):
        for node in 2, 3:
            path = self.other_certificates[node] = self.files / f"machine-{node}"
            run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", f"/CN=node-{node}",
                "-CA", self.certs / "ca.crt", "-CAkey", self.certs / "ca.key", "-addext", "basicConstraints=CA:FALSE",
                "-addext", f"subjectAltName=DNS:node-{node}.example.com,IP:{self.host(node)},IP:127.0.0.1",
                "-keyout", f"{path}.key", "-out", f"{path}.crt")
        self.return_as_copy()
        self.assert_the_copy_runs_on()

    def test_the_names_mean_nothing_to_a_node_that_has_another_kind_of_name(self):
        self.give_certificate(1, "locks-a", self.host(1))
        self.return_as_copy()
        self.assert_the_copy_runs_on()

    def test_a_client_with_the_name_of_a_node_stops_nothing(self):
        self.return_as_copy()
        self.nodes[2].kill()
        self.nodes[2].wait(PATIENCE)
        self.give_certificate(2, "node-2")
        self.start(2, [1, 2, 3])
        self.nodes[1].await_log("wrong extended key usage")
        self.work(1)


class ListedMembers(Secured):
    is_listed = True

    def test_members_with_other_names_stop_a_copy_that_has_them_in_peer(self):
        for node in 2, 3:
            self.give_certificate(node, f"locks-{node}", self.host(node))
        self.return_as_copy()
        self.assert_only_the_copy_stops()


if __name__ == "__main__":
    unittest.main(verbosity=2)
