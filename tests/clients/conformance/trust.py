"""To which servers a client sends its requests, and with them its credential: one table for each of our TLS clients.

    trust.py C_INTERPRETER GO_INTERPRETER [TEST...]
"""
import contextlib
import pathlib
import socket
import ssl
import sys
import tempfile
import unittest
import warnings

from clients.conformance.protocol import Interpreter
from rig import DAEMON, PATIENCE, TOOL, Server, environment, free_address, run
from rig.authority import CLIENT, FUTURE, PAST, Certificate, lax_openssl
from rig.near_misses import near_hosts, near_misses

HERE = "IP:127.0.0.1"


class Client:
    """A subclass has `calling`, in whose block its client calls a port."""

    @classmethod
    def setUpClass(cls):
        cls.dir = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.ca, cls.system = Certificate(cls.dir, "root"), Certificate(cls.dir, "system")
        (cls.dir / "system").write_text(cls.system.pem)
        cls.env = environment() | lax_openssl(cls.dir)
        cls.env |= {"SSL_CERT_FILE": str(cls.dir / "system"), "SSL_CERT_DIR": "/dev/null"}

    def trusts(self, certificate, more_trusted="", version=ssl.TLSVersion.TLSv1_3, protocols=("h2",), **options):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.set_ciphers("ALL:@SECLEVEL=0")
        with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
            context.minimum_version = context.maximum_version = version
        context.set_alpn_protocols(protocols)
        context.load_cert_chain(certificate.path)
        (self.dir / "ca.crt").write_text(self.ca.pem + more_trusted)
        listener = socket.create_server(("127.0.0.1", 0))
        listener.settimeout(PATIENCE)
        with self.calling(listener.getsockname()[1], **options), listener, listener.accept()[0] as plain:
            plain.settimeout(PATIENCE)
            self.assertEqual(plain.recv(1, socket.MSG_PEEK), b"\x16", "the client does not begin with a TLS handshake")
            with contextlib.suppress(ssl.SSLError, ConnectionError):
                with context.wrap_socket(plain, server_side=True) as link:
                    return link.recv(1) != b""
        return False


class Chains(Client):
    def test_the_chain_must_be_valid_and_for_this_address(self):
        self.assertTrue(self.trusts(self.ca.issue_ca("team").issue(HERE)))
        for what, certificate in {
            "expired": self.ca.issue(HERE, days=PAST),
            "not yet valid": self.ca.issue(HERE, days=FUTURE),
            "of an expired CA": self.ca.issue_ca("old", days=PAST).issue(HERE),
            "only for clients": self.ca.issue(HERE, uses=[CLIENT]),
            "self-signed": Certificate(self.dir, "node", HERE),
            "signed by a client": self.ca.issue(subject="client").issue(HERE),
            "of another CA with the same name": Certificate(self.dir, "root").issue(HERE),
            "of the system's CA": self.system.issue(HERE),
            "for other addresses": self.ca.issue("IP:127.0.0.11", "DNS:127.0.0.1", "DNS:12*.0.0.1",
                                                 subject="127.0.0.1"),
        }.items():
            with self.subTest(what):
                self.assertFalse(self.trusts(certificate))

    def test_tls_1_2_is_the_oldest_version(self):
        self.assertTrue(self.trusts(self.ca.issue(HERE), version=ssl.TLSVersion.TLSv1_2))
        self.assertFalse(self.trusts(self.ca.issue(HERE), version=ssl.TLSVersion.TLSv1_1))


class Package(Chains):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.interpreter = cls.enterClassContext(Interpreter([cls.program], cls.env))

    @contextlib.contextmanager
    def calling(self, port, scheme="", **options):
        client = self.interpreter("client", endpoints=f"{scheme}127.0.0.1:{port}", timeout=60000,
                                  **{"ca": self.dir / "ca.crt"} | options).ok()
        call = client("describe", name="a")
        try:
            yield
        finally:
            client("close").ok()
            call.answer()

    def error_of(self, **options):
        return self.interpreter("client", endpoints=free_address(), **options).answer()["message"]

    def test_each_tls_setting_turns_on_tls_with_the_cas_of_the_system(self):
        own = self.ca.issue().path
        for options in ({"ca": "system"}, {"scheme": "https://"}, {"cert": own, "key": own},
                        {"server_name": "127.0.0.1"}):
            with self.subTest(options):
                self.assertTrue(self.trusts(self.system.issue(HERE), **{"ca": None} | options))
                self.assertFalse(self.trusts(self.ca.issue(HERE), **{"ca": None} | options))

    def test_the_server_must_agree_to_http_2(self):
        self.assertFalse(self.trusts(self.ca.issue(HERE), protocols=["http/1.1"]))

    def test_the_name_must_match_exactly(self):
        host, uri = "node7.eu.locks.example", "spiffe://locks.example/node"
        wildcards = ["*.locks.example", "node*.locks.example", "db*.eu.locks.example", "*8.eu.locks.example",
                     "node*.us.locks.example", "node7.*.locks.example", "*"]
        for name, kind, right, wrong in (
                (host, "DNS", [host, "*.eu.locks.example", "node*.eu.locks.example"], near_hosts(host) + wildcards),
                ("locks.example", "DNS", ["locks.example"], ["lo*.example", "*.locks.example"]),
                (".locks.example", "DNS", [host], ["locks.example", "a.blocks.example", "a.locks.example.example"]),
                (uri, "URI", [uri], [*near_misses(uri), f"{uri}/a", "spiffe://locks.example/NODE"])):
            with self.subTest(name):
                for own in right:
                    self.assertTrue(self.trusts(self.ca.issue(f"{kind}:{own}"), server_name=name), own)
                self.assertFalse(self.trusts(self.ca.issue(HERE, *(f"{kind}:{own}" for own in wrong)),
                                             server_name=name))
                self.assertFalse(self.trusts(self.ca.issue(subject=name), server_name=name))

    def test_revocation_lists_count(self):
        team = self.ca.issue_ca("team")
        node, older = team.issue(HERE), (-2, 9)
        clean, hold = team.revocations(), team.revocations(node, days=older, reason="certificate_hold")
        self.assertTrue(self.trusts(node, team.revocations(team.issue())))
        self.assertTrue(self.trusts(node, hold + clean))
        for what, lists in {
            "revoked": team.revocations(team.issue(), node),
            "revoked in an older list": clean + team.revocations(node, days=older),
            "on hold": hold,
            "on hold, and a delta is silent about it": hold + team.revocations(is_delta=True),
            "its CA is on hold": clean + self.ca.revocations(team, days=older, reason="certificate_hold"),
            "its CA is revoked": clean + self.ca.revocations(team),
            "its CA is revoked, but in the file": team.pem + clean + self.ca.revocations(team),
            "no list of its CA": self.ca.revocations(),
            "an expired list": team.revocations(days=PAST),
            "a list that is not yet valid": team.revocations(days=FUTURE),
            "a list with another signature": Certificate(self.dir, "team").revocations(),
        }.items():
            with self.subTest(what):
                self.assertFalse(self.trusts(node, lists))

    def test_a_list_that_would_have_no_effect_is_refused(self):
        own = self.ca.issue().path
        with open(own, "a") as file:
            file.write(self.ca.revocations())
        self.assertIn("has no effect", self.error_of(cert=own, key=own))

    def test_no_error_repeats_a_secret_that_was_given_as_a_path(self):
        for secret in "fencelock_" + "ab" * 32, "-----BEGIN PRIVATE KEY-----abab/", "LS0tLS1CRUdJTabab/":
            for options in {"credential_file": secret}, {"ca": secret}, {"cert": self.ca.path, "key": secret}:
                self.assertNotIn("abab", self.error_of(**options))


class Library(Package, unittest.TestCase):
    program = sys.argv[1]


class PureGo(Package, unittest.TestCase):
    program = sys.argv[2]


class RedisClient(Client):
    def test_each_tls_setting_turns_on_tls(self):
        own = self.ca.issue().path
        for ca, other, options in ((self.system, self.ca, {"scheme": "rediss"}),
                                   (self.system, self.ca, {"CERT": own, "KEY": own}),
                                   (self.ca, self.system, {"CA": str(self.dir / "ca.crt")})):
            with self.subTest(options):
                self.assertTrue(self.trusts(ca.issue(HERE), **options))
                self.assertFalse(self.trusts(other.issue(HERE), **options))
        self.assertFalse(self.trusts(self.system.issue(HERE), scheme="rediss", SERVER_NAME="redis.example"))

    def calling(self, port, scheme="redis", **options):
        settings = {f"FENCELOCK_REDIS_{name}": value for name, value in options.items()}
        return self.start(self.env | settings | {"FENCELOCK_REDIS": f"{scheme}://127.0.0.1:{port}"})


class RedisOfLibrary(RedisClient, unittest.TestCase):
    @contextlib.contextmanager
    def start(self, env):
        """Without endpoints, the library asks no gateway."""
        with Interpreter([Library.program], env) as interpreter:
            client = interpreter("client", timeout=60000).ok()
            call = client("acquire", name="a", fast=1, wait=0)
            yield
            client("close").ok()
            call.answer()


class RedisOfGateway(RedisClient, unittest.TestCase):
    def start(self, env):
        peer = free_address()
        return Server(DAEMON, "--node-id=1", "--dir", tempfile.mkdtemp(dir=self.dir), "--disk-reserve=4M",
                      "--bootstrap", "--listen=127.0.0.1:0", f"--peer-listen={peer}", f"--peer=1={peer}", env=env)


@unittest.skipIf(run("unshare", "-rm", "mount", "-t", "tmpfs", "none", "/var/run", code=None).returncode,
                 "this machine does not allow mount namespaces")
class KubernetesJob(Chains, unittest.TestCase):
    IN_POD = """mount -t tmpfs none /var/run
        account=/var/run/secrets/kubernetes.io/serviceaccount
        mkdir -p $account; cp ca.crt $account; echo test > $account/namespace; echo test > $account/token
        exec "$0" kubernetes check --release test --revision 1 --nodes 3 --volume-size 1Gi \
            -- --rules=/etc/fencelock-missing/rules"""

    def calling(self, port):
        return Server("unshare", "-rm", "sh", "-ec", self.IN_POD, TOOL, cwd=self.dir,
                      env=self.env | {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": str(port)})


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1] + sys.argv[3:])
