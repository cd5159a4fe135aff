"""Five nodes that speak TLS with each other and with clients: who is served, who is refused, and what each is told."""
import os
import re
import socket
import ssl
import tempfile
import time
import unittest
import unittest.mock

import grpc

from rig import Bed, Certs, Dev, ask_http, environment, tool, wait_for
from rig.calls import Stub, error_of


class Tls(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.dir = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="fl-tls-"))
        cls.certs = Certs(os.path.join(cls.dir, "ours"))
        cls.others = Certs(os.path.join(cls.dir, "theirs"))
        cls.others.make("tester")
        cls.bed = cls.enterClassContext(Bed(certs=cls.certs, options=["--gateway-name", "front"]))

    def run_tool(self, *args, **variables):
        """Against all nodes, as somebody who has that environment and no other."""
        return tool(*args, "--timeout", "2s", env=environment(ENDPOINTS=self.bed.endpoints()) | variables, code=None)

    def logged(self, i, text):
        return wait_for(lambda: text in self.bed.log(i), f'node {i} to log "{text}"')

    # --- Clients ---

    def test_the_tool_and_strangers_are_served_with_and_without_a_certificate(self):
        for name in (None, "tester"):
            done = self.run_tool("run", f"served/{name}", "--", "true", **self.certs.environment(name))
            self.assertEqual((done.returncode, done.stderr), (0, ""))
            stub = Stub(f"127.0.0.1:{self.bed.grpc_ports[2]}", tls=self.certs.credentials(name))
            self.addCleanup(stub.close)
            session = stub.create_session()
            self.assertTrue(stub.Acquire(session_id=session, name=f"stranger/{name}", request_id=1).granted)
            stub.CloseSession(session_id=session)

    def test_a_session_is_of_the_certificate_that_opened_it(self):
        self.certs.make("thief")
        address = f"127.0.0.1:{self.bed.grpc_ports[3]}"
        owner, thief, nobody = (Stub(address, tls=self.certs.credentials(name)) for name in ("tester", "thief", None))
        session = owner.create_session()
        for stub, code in ((thief, grpc.StatusCode.PERMISSION_DENIED), (nobody, grpc.StatusCode.UNAUTHENTICATED)):
            self.addCleanup(stub.close)
            self.assertEqual(error_of(lambda: stub.KeepAlive(session_id=session))[0], code)
        self.certs.make("tester", renew=True)
        renewed = Stub(address, tls=self.certs.credentials("tester"))
        for stub in (owner, renewed):
            self.addCleanup(stub.close)
            stub.KeepAlive(session_id=session)

    def test_each_client_that_is_refused_is_told_why(self):
        old = self.certs.make("old", valid="1s")
        wait_for(lambda: time.time() > os.path.getmtime(old[0]) + 2, "a certificate to expire")
        told = {
            "the server requires TLS": {},
            "signed by the untrusted CA": self.others.environment(),
            "it does not trust the CA that signed it": dict(self.others.environment("tester"), FENCELOCK_CA=self.certs.ca),
            "it rejected our certificate, which has expired": self.certs.environment("old"),
            "is for node-": dict(self.certs.environment(), FENCELOCK_SERVER_NAME="elsewhere.example"),
            "set both a certificate and its private key": dict(self.certs.environment(), FENCELOCK_CERT=old[0]),
        }
        for words, variables in told.items():
            done = self.run_tool("status", **variables)
            self.assertNotEqual(done.returncode, 0, words)
            self.assertIn(words, done.stderr)
            self.assertNotIn("Check that the cluster is running", done.stderr)

    def test_a_client_of_tls_is_told_that_a_port_speaks_without(self):
        with Bed(nodes=1) as plain:
            done = self.run_tool("status", **self.certs.environment(), FENCELOCK_ENDPOINTS=plain.endpoints())
            self.assertIn("it does not use TLS on this port", done.stderr)

    def test_strangers_are_refused_too(self):
        address = f"127.0.0.1:{self.bed.grpc_ports[1]}"
        for credentials in (None, self.others.credentials()):
            stub = Stub(address, tls=credentials)
            self.addCleanup(stub.close)
            self.assertEqual(error_of(stub.create_session)[0], grpc.StatusCode.UNAVAILABLE)

    # --- The peers' port ---

    def shake_hands(self, certs, name):
        """As whoever has that certificate; what the node's end of it is, or the error."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.certs.ca)
        context.set_alpn_protocols(["fencelock-peer"])
        if name:
            context.load_cert_chain(certs.path(name, ".crt"), certs.path(name, ".key"))
        with socket.create_connection(("127.0.0.1", self.bed.peer_ports[1]), 20) as plain:
            with context.wrap_socket(plain, server_hostname="127.0.0.1") as secure:
                return secure.recv(1)  # a node greets when it was greeted: nothing but an alert can come

    def test_the_peers_port_lets_nobody_in_but_nodes(self):
        for certs, name, words in ((self.certs, None, "CERTIFICATE_REQUIRED"), (self.others, "tester", "UNKNOWN_CA"),
                                   (self.certs, "tester", "UNSUPPORTED_CERTIFICATE")):
            with self.assertRaisesRegex(ssl.SSLError, f"(?i){words}"):
                self.shake_hands(certs, name)

    def start_intruder(self, *options, bed=None):
        """A gateway that wants to speak to our nodes."""
        bed = bed or self.bed
        names = [f"--peer-name={i}=node-{i}" for i in bed.nodes]
        return self.enterContext(bed.gateway(*names, *options)).grpc

    def tls_options(self, name):
        return ["--tls-cert", self.certs.path(name, ".crt"), "--tls-key", self.certs.path(name, ".key"), "--tls-ca",
                self.certs.ca]

    def test_a_gateway_is_served_only_under_a_name_that_was_given(self):
        self.certs.make("front", hosts=["127.0.0.1"])
        self.certs.make("back", hosts=["127.0.0.1"])
        self.start_intruder(*self.tls_options("back"))
        self.logged(1, "the peer's certificate matches no node")
        address = self.start_intruder(*self.tls_options("front"))
        stub = Stub(address, tls=self.certs.credentials("tester"))
        self.addCleanup(stub.close)
        wait_for(lambda: error_of(stub.create_session)[0] == grpc.StatusCode.OK, "a session through the gateway")

    def test_a_node_serves_a_gateway_that_has_its_own_certificate(self):
        bed = Bed(nodes=1)  # as after a restore
        bed.certs = self.certs  # they exist already
        with bed:
            self.start_intruder(*self.tls_options("node-2"), bed=bed)
            wait_for(lambda: "certificate matches no node" in bed.log(1), "the refusal of another certificate")
            address = self.start_intruder(*self.tls_options("node-1"), bed=bed)
            stub = Stub(address, tls=self.certs.credentials("tester"))
            self.addCleanup(stub.close)
            wait_for(lambda: error_of(stub.create_session)[0] == grpc.StatusCode.OK, "a session through the gateway")

    def test_a_node_must_have_the_certificate_of_its_id(self):
        bed = self.bed
        bed.kill(5)
        try:
            options = self.certs.node_options(4, bed.nodes)
            bed.spawn(5, *options)  # the later options count
            self.logged(1, "its certificate does not match")
        finally:
            bed.kill(5)
            bed.start(5)
        bed.converged()


class Newcomer(unittest.TestCase):
    def test_a_node_that_was_away_follows_a_leader_that_joined_meanwhile(self):
        with tempfile.TemporaryDirectory() as directory, Bed(nodes=3, certs=Certs(directory)) as bed:
            bed.kill(3)
            new = bed.new_node()
            bed.start(new)
            bed.tool("node", "add", f"{new}={bed.hosts[new]}:{bed.peer_ports[new]}", ids=[1, 2])

            def leads():
                error_of(lambda: bed.lock(bed.leader()).TransferLeader(node_id=new))  # BUSY while one is under way
                return bed.leader() == new
            wait_for(leads, "the new node to lead")
            bed.start(3)
            bed.converged()


class Http(unittest.TestCase):
    """The HTTP port, when clients must show a certificate."""

    def test_without_a_certificate_only_health_checks_answer(self):
        with unittest.mock.patch.dict(os.environ, FENCELOCK_TLS_CLIENT_CERTS="require"):
            cluster = Dev(nodes=1, tls=True)
        with cluster:
            address = cluster.nodes[1]["http"]

            def get(path, name=None):
                """Status and body."""
                context = ssl.create_default_context(cafile=cluster.env["FENCELOCK_CA"])
                if name:
                    context.load_cert_chain(cluster.env["FENCELOCK_CERT"], cluster.env["FENCELOCK_KEY"])
                answer = ask_http(address, path, tls=context)
                return answer.status, answer.body

            self.assertEqual(get("/healthz"), (200, "alive\n"))
            status, body = get("/metrics")
            self.assertEqual(status, 403)
            self.assertIn("NO_CERTIFICATE", str(body))
            status, body = get("/metrics", "developer")
            self.assertEqual(status, 200)
            until = re.search(r'^fencelock_certificate_expiry_timestamp_seconds{of="node"} (\d+)$', body, re.M)
            self.assertAlmostEqual(int(until[1]), time.time() + 90 * 86400, delta=3600)
            refused = ask_http(address, "/healthz")
            self.assertGreaterEqual(refused.status, 400)
            self.assertIn("This port requires HTTPS", str(refused.body))


class Cert(unittest.TestCase):
    """`fencelock cert`."""

    def setUp(self):
        self.certs = Certs(os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "certs"))

    def run_tool(self, *args):
        return tool("cert", *args, "--dir", self.certs.dir, code=None)

    def test_keys_are_their_owners_alone_and_nothing_is_overwritten(self):
        cert, key = self.certs.make("n1", hosts=["10.0.0.1", "n1.example"])
        for path in (key, self.certs.path("ca", ".key")):
            self.assertEqual(os.stat(path).st_mode & 0o777, 0o600)
        before = self.certs.read("n1.crt"), self.certs.read("n1.key")
        done = self.run_tool("n1")
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("the file already exists", done.stderr)
        self.assertEqual((self.certs.read("n1.crt"), self.certs.read("n1.key")), before)

    def test_a_renewal_keeps_the_key_and_the_names(self):
        cert, _ = self.certs.make("n1", hosts=["10.0.0.1", "n1.example"], valid="1h")
        old, key = ssl._ssl._test_decode_cert(cert), self.certs.read("n1.key")
        self.certs.make("n1", valid="9d", renew=True)
        new = ssl._ssl._test_decode_cert(cert)
        self.assertEqual((new["subjectAltName"], self.certs.read("n1.key")), (old["subjectAltName"], key))
        self.assertNotEqual((new["serialNumber"], new["notAfter"]), (old["serialNumber"], old["notAfter"]))

    def test_a_clock_that_is_five_minutes_behind_accepts_a_new_certificate(self):
        for args, made in ((["n1"], ["ca", "n1"]), (["n1", "--renew"], ["n1"]), (["ca", "--renew"], ["ca"])):
            self.assertEqual(self.run_tool(*args).returncode, 0)
            for name in made:
                valid_from = ssl._ssl._test_decode_cert(self.certs.path(name, ".crt"))["notBefore"]
                self.assertLessEqual(ssl.cert_time_to_seconds(valid_from), time.time() - 300, (args, name))

    def test_a_renewal_can_have_other_hosts(self):
        cert, _ = self.certs.make("n1", hosts=["10.0.0.1"])
        self.certs.make("n1", hosts=["10.0.0.9"], renew=True)
        names = ssl._ssl._test_decode_cert(cert)["subjectAltName"]
        self.assertEqual(names, (("DNS", "n1"), ("IP Address", "10.0.0.9")))

    def test_a_ca_cannot_be_renewed_and_dropped_at_once(self):
        self.certs.make("n1")
        done = self.run_tool("ca", "--renew", "--drop-old")
        self.assertEqual(done.returncode, 64, done.stdout)
        self.assertIn("separate steps", done.stderr)

    def test_wrong_arguments_are_told(self):
        for args, words in ((["x", "--renew"], "no CA in"), (["ca"], 'not "ca"'), (["../x"], "invalid name"),
                            (["x", "--drop-old"], "only with the CA"), (["x", "--host", "a/b"], "neither a host name"),
                            (["x", "--valid", "0s"], "from 1s to 3650d")):
            self.assertIn(words, self.run_tool(*args).stderr)


if __name__ == "__main__":
    unittest.main()
