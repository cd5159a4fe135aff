"""A port beyond loopback needs TLS, and a client or HTTP port also needs access rules or required client certificates.
No test here opens such a port: strangers.py does that, in namespaces."""
import itertools
import pathlib
import signal
import tempfile
import unittest

from rig import DAEMON, Bed, Certs, environment, replace_file, run, tool

NODE = ["--node-id=1", "--dir=data", "--peer=1=127.0.0.1:1"]
GATEWAY = ["--gateway", "--peer=1=127.0.0.1:1"]
ELSEWHERE = "192.0.2.1:1"  # reserved for documentation, so no machine can listen on it


class Exposure(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.dir = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        certs = Certs(str(cls.dir))
        cert, key = certs.make("node-1", hosts=["127.0.0.1"])
        cls.tls = [f"--tls-cert={cert}", f"--tls-key={key}", f"--tls-ca={certs.ca}"]

    def check(self, *options, code=0, **variables):
        return run(DAEMON, "--check-config", *options, code=code, cwd=self.dir, env=environment(**variables)).stderr

    def assert_refused(self, said, port, lack):
        self.assertRegex(said, f"^fencelockd: --{port} .* is open to the network without {lack},")
        self.assertIn("`fencelock setup`" if lack == "TLS" else "rules = cluster", said)
        self.assertIn("FENCELOCK_TRUSTED_NETWORK=yes or trusted_network = yes\n", said)

    def test_each_port_with_each_protection(self):
        closing = ["--rules=cluster", "--tls-client-certs=require"]
        for port, has_tls, more in itertools.product(
                ["listen", "http-listen", "peer-listen"], [False, True],
                ["--cluster=other", "--tls-client-certs=no", *closing]):
            if more.endswith("require") and not has_tls:
                continue  # an error of its own
            with self.subTest(port=port, has_tls=has_tls, more=more):
                options = [*NODE, f"--{port}=*:1", more, *(self.tls if has_tls else [])]
                if has_tls and (port == "peer-listen" or more in closing):
                    self.assertEqual(self.check(*options), "")
                else:
                    self.assert_refused(self.check(*options, code=64), port, "access rules" if has_tls else "TLS")

    def test_only_loopback_needs_nothing(self):
        for address in "127.0.0.1:1", "127.3.2.1:1", "[::1]:1", "localhost:1":
            self.assertEqual(self.check(*NODE, f"--listen={address}"), "")
        for address in "*:1", "0.0.0.0:1", "[::]:1", "10.0.0.1:1", "[fd00::1]:1", "169.254.0.1:1":
            self.assert_refused(self.check(*NODE, f"--listen={address}", code=64), "listen", "TLS")

    def test_a_gateway_has_no_peer_port(self):
        self.check(*GATEWAY, "--peer-listen=*:1")
        self.assert_refused(self.check(*GATEWAY, "--listen=*:1", *self.tls, code=64), "listen", "access rules")

    def test_a_trusted_network_lifts_the_rule_without_a_warning(self):
        ports = [*NODE, "--listen=*:1", "--peer-listen=*:2", "--http-listen=*:3"]
        replace_file(f"{self.dir}/trusted.conf", "trusted_network = yes")
        self.assertEqual(self.check(*ports, "--trusted-network"), "")
        self.assertEqual(self.check(*ports, "--config=trusted.conf"), "")
        self.assertEqual(self.check(*ports, TRUSTED_NETWORK="yes"), "")
        self.check(*ports, code=64, TRUSTED_NETWORK="no")

    def test_a_refused_node_writes_nothing(self):
        done = run(DAEMON, *NODE, "--bootstrap", f"--listen={ELSEWHERE}", code=64, cwd=self.dir)
        self.assert_refused(done.stderr, "listen", "TLS")
        self.assertFalse((self.dir / "data").exists())

    def test_commands_that_open_no_port_are_not_refused(self):
        with Bed(1) as bed:
            exposed = ["--cluster=bed", "--node-id=1", f"--peer=1={bed.peer(1)}", f"--listen={ELSEWHERE}"]
            self.assertIn("1 serving", run(DAEMON, "--probe", *exposed).stdout)
            bed.tool("backup", self.dir / "backup.flb")
        run(DAEMON, "--check-backup", self.dir / "backup.flb", *exposed)
        tool("restore", self.dir / "backup.flb", "--dir", self.dir / "restored", "--leases-ended", "--old-ttl=0",
             *exposed)
        self.assertNotIn("open to the network", tool("convert", self.dir / "none", "--dir", self.dir / "converted",
                                                     *exposed, code=None).stderr)

    def test_a_reload_refuses_what_the_next_start_would_refuse(self):
        path = f"{self.dir}/reloaded.conf"
        replace_file(path, "name_acquires = 0")
        with Bed(1, options=["--config", path]) as bed:
            replace_file(path, f"http_listen = {ELSEWHERE}")
            bed.nodes[1].process.send_signal(signal.SIGHUP)
            bed.nodes[1].process.await_log("keeping the old options: --http-listen")


if __name__ == "__main__":
    unittest.main()
