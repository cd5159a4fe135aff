"""The TLS policy on each port of a node: versions, ciphers, resumption, and which certificate proves which identity."""
import contextlib
import pathlib
import socket
import ssl
import subprocess
import tempfile
import unittest
import warnings

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import rsa

from rig import PATIENCE, Certs, Daemon, Server, ask_http, environment, free_address, tool
from rig.authority import CLIENT, FUTURE, PAST, SERVER, Certificate, lax_openssl
from rig.near_misses import near_hosts, near_misses

PROTOCOLS = {"grpc": "h2", "http": "http/1.1", "peer": "fencelock-peer"}
GATEWAYS = {"DNS": "front.locks.example", "URI": "spiffe://locks.example/front"}


def context_of(certificate, version=ssl.TLSVersion.TLSv1_2, ciphers="ALL"):
    """With TLS 1.2, the handshake ends only after the server has accepted the client."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_ciphers(f"{ciphers}:@SECLEVEL=0")
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        context.minimum_version = context.maximum_version = version
    if certificate:
        context.load_cert_chain(certificate.path)
    return context


class Ports(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.dir = directory = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.nodes, cls.clients, cls.system = (Certificate(directory, name) for name in ("nodes", "clients", "system"))
        for name in "nodes", "clients", "system":
            (directory / name).write_text(getattr(cls, name).pem)
        # An RSA key also allows ciphers without forward secrecy.
        own = cls.nodes.issue("IP:127.0.0.1", "DNS:node.locks.example", key=rsa.generate_private_key(65537, 2048))
        peer = free_address()
        cls.node = cls.enterClassContext(Daemon(
            "--node-id=1", "--dir=data", "--disk-reserve=4M", "--bootstrap", "--listen=127.0.0.1:0",
            "--http-listen=127.0.0.1:0", f"--peer-listen={peer}", f"--peer=1={peer}", f"--tls-cert={own.path}",
            f"--tls-key={own.path}", "--tls-ca=nodes", "--tls-client-ca=clients", "--tls-client-certs=require",
            *(f"--gateway-name={name}" for name in GATEWAYS.values()),
            cwd=directory, env=environment() | lax_openssl(directory) | {"SSL_CERT_FILE": "system"})).await_ready()
        cls.addresses = {"grpc": cls.node.grpc, "http": cls.node.http, "peer": peer}
        cls.cas = {"grpc": cls.clients, "http": cls.clients, "peer": cls.nodes}

    def connect(self, port, context, protocols=None, **more):
        context.set_alpn_protocols([PROTOCOLS[port]] if protocols is None else protocols)
        with socket.create_connection(self.addresses[port].split(":"), PATIENCE) as plain:
            return context.wrap_socket(plain, **more)

    def accepts(self, port, context, **more):
        with contextlib.suppress(ssl.SSLError, ConnectionError), self.connect(port, context, **more):
            return True
        return False

    def test_only_tls_1_2_and_1_3_are_spoken(self):
        for port, ca in self.cas.items():
            for version in ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3:
                self.assertTrue(self.accepts(port, context_of(ca.issue(), version)), port)
            for version in ssl.TLSVersion.TLSv1, ssl.TLSVersion.TLSv1_1:
                with self.assertRaisesRegex(ssl.SSLError, "ALERT_PROTOCOL_VERSION", msg=port):
                    self.connect(port, context_of(ca.issue(), version))

    def test_each_cipher_has_forward_secrecy_and_authenticates(self):
        for port, ca in self.cas.items():
            self.assertFalse(self.accepts(port, context_of(ca.issue(),
                                                           ciphers="ALL:eNULL:!ECDHE+AESGCM:!ECDHE+CHACHA20")), port)

    def test_no_session_is_resumed(self):
        for port, ca in self.cas.items():
            context = context_of(ca.issue())
            with self.connect(port, context) as first:
                self.assertEqual((first.session.has_ticket, first.session.id), (False, b""), port)
        with self.connect("http", context_of(self.clients.issue(), ssl.TLSVersion.TLSv1_3)) as link:
            link.sendall(b"GET /healthz HTTP/1.0\r\n\r\n")
            self.assertIn(b"200", link.recv(100))  # tickets would come before it
            self.assertFalse(link.session.has_ticket)

    def test_a_client_cannot_renegotiate(self):
        with Server("openssl", "s_client", "-tls1_2", "-connect", self.node.http, stdin=subprocess.PIPE) as client:
            print("R", file=client.stdin, flush=True)
            client.wait(PATIENCE)
            self.assertIn("no renegotiation", client.log())

    def test_a_port_speaks_only_its_own_protocol(self):
        for port in "grpc", "peer":
            self.assertFalse(self.accepts(port, context_of(self.cas[port].issue()),
                                          protocols=near_misses(PROTOCOLS[port])))
        with self.connect("grpc", context_of(self.clients.issue()), protocols=[]) as link:
            self.assertEqual(link.recv(1), b"")

    def test_invalid_certificates_are_refused(self):
        for port, ca in self.cas.items():
            deep = ca
            for level in range(12):
                deep = deep.issue_ca(f"level {level}")
            self.assertTrue(self.accepts(port, context_of(ca.issue_ca("team").issue())), port)
            for what, certificate in {
                "expired": ca.issue(days=PAST),
                "not yet valid": ca.issue(days=FUTURE),
                "of an expired CA": ca.issue_ca("old", days=PAST).issue(),
                "only for servers": ca.issue(uses=[SERVER]),
                "self-signed": Certificate(self.dir, "ops"),
                "signed by a client": ca.issue(subject="client").issue(),
                "of the other port's CA": (self.clients if port == "peer" else self.nodes).issue(),
                "of the system's CA": self.system.issue(),
                "too deep": deep.issue(),
                "too large": ca.issue(*(f"DNS:{number:040}.example" for number in range(1000))),
            }.items():
                with self.subTest(what, port=port):
                    self.assertFalse(self.accepts(port, context_of(certificate)))
        self.assertFalse(self.accepts("peer", context_of(self.nodes.issue(uses=[CLIENT]))))

    def test_a_required_certificate_is_required_for_all_but_health_checks(self):
        for port in "grpc", "peer":
            self.assertFalse(self.accepts(port, context_of(None)), port)
        for path in "/", "/metrics", "/v1/", "/v1/Monitor", "/v1/LockService/List", "/healthz/", "/readyz/":
            self.assertIn("NO_CERTIFICATE", str(ask_http(self.node.http, path, tls=context_of(None)).body), path)

    def test_the_identity_is_the_first_valid_name_and_never_a_part_of_one(self):
        longest = "a:" + "b" * 126
        for identity, subject, *names in (
                ("a:uri", "common", "email:e@mail", "DNS:dns", "URI:a:uri", "URI:a:second"),
                ("dns", "common", "email:e@mail", "DNS:dns", "DNS:second"),
                ("e@mail", "common", "IP:127.0.0.1", "email:e@mail"),
                (longest, "common", f"URI:{longest}"),
                ("common", "common", f"URI:{longest}b", "DNS:ops\0.example", "DNS:ops x", "DNS:ops\n", "DNS:ops\x7f"),
                (None, "ops\0.example"), (None, "ops x")):
            context = context_of(self.clients.issue(*names, subject=subject))
            self.assertEqual(ask_http(self.node.http, "/v1/Monitor", tls=context).body.get("identity"), identity, names)

    def test_the_names_in_the_certificate_are_known_hosts(self):
        context = context_of(self.clients.issue())
        for host in "node.locks.example", "leaf", *near_hosts("node.locks.example"):
            status = ask_http(self.node.http, "/", headers={"Host": host}, tls=context).status
            self.assertEqual(status, 200 if host == "node.locks.example" else 403, host)

    def test_a_gateway_needs_exactly_a_listed_name(self):
        def gateway(certificate):
            return Daemon("--gateway", "--listen=127.0.0.1:0", "--http-listen=127.0.0.1:0",
                          f"--peer=1={self.addresses['peer']}", f"--tls-cert={certificate.path}",
                          f"--tls-key={certificate.path}", "--tls-ca=nodes", cwd=self.dir)

        def is_served(certificate):
            with gateway(certificate).await_ready() as daemon:
                def is_ready():
                    return ask_http(daemon.http, "/readyz", tls=context_of(None)).status == 200
                daemon.wait_for(lambda: "rejected our cert" in daemon.log() or is_ready(), "the node's decision")
                return is_ready()

        self.node.await_log("became leader")  # without a cluster, it would refuse every gateway
        for kind, name in GATEWAYS.items():
            self.assertTrue(is_served(self.nodes.issue(f"{kind}:{name}")), name)
        wrong = [f"{kind}:{miss}" for kind, name in GATEWAYS.items() for miss in (*near_hosts(name), f"{name}\0x")]
        self.assertFalse(is_served(self.nodes.issue(*wrong, "IP:127.0.0.11", "DNS:127.0.0.1",
                                                    f"DNS:{GATEWAYS['URI']}")))
        self.assertFalse(is_served(self.nodes.issue(subject=GATEWAYS["DNS"])))


class Issued(unittest.TestCase):
    def setUp(self):
        self.certs = Certs(self.enterContext(tempfile.TemporaryDirectory()))

    def read(self, name):
        return x509.load_pem_x509_certificate(self.certs.read(f"{name}.crt").encode())

    def extension(self, name, kind):
        return self.read(name).extensions.get_extension_for_class(kind).value

    def test_a_certificate_allows_no_more_than_its_holder_needs(self):
        serials = set()
        for renew in False, True:
            self.certs.make("client", renew=renew)
            self.certs.make("node", hosts=[] if renew else ["localhost"], renew=renew)
            self.assertEqual(self.extension("ca", x509.BasicConstraints), x509.BasicConstraints(True, 0))
            for name, uses in ("client", {CLIENT}), ("node", {SERVER, CLIENT}):
                self.assertFalse(self.extension(name, x509.BasicConstraints).ca)
                self.assertFalse(self.extension(name, x509.KeyUsage).key_cert_sign)
                self.assertEqual(set(self.extension(name, x509.ExtendedKeyUsage)), uses)
            for certificate in map(self.read, ("ca", "client", "node")):
                self.assertEqual((certificate.public_key().key_size, certificate.signature_hash_algorithm.name),
                                 (256, "sha256"))
                serials.add(certificate.serial_number >> 64)
            self.certs.begin_new_ca()
        self.assertEqual(len(serials), 6)

    def test_an_argument_adds_no_other_name_and_leaves_no_directory(self):
        for arguments in ["a/../b"], [".a"], ["a,DNS:ops"], ["a", "--host", "URI:ops"], ["a", "--host", "b/c"]:
            self.assertRegex(tool("cert", *arguments, "--dir", self.certs.dir, code=None).stderr,
                             "invalid name|neither a host")


if __name__ == "__main__":
    unittest.main()
