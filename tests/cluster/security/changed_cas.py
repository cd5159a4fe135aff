"""A CA that is swapped in one step (src/net/tls/swapped_cas.h), and a CA that is renewed after a revocation."""
import contextlib
import http.client
import os
import ssl
import tempfile
import time
import unittest
from pathlib import Path

from cluster.ageing.procedures import REVOKE
from rig import BUILD, PATIENCE, Daemon, at_once, environment, free_address, replace_file, run, tool, wait_for
from rig.authority import Certificate


def boot_s():
    return int(time.clock_gettime(time.CLOCK_BOOTTIME)) + 2  # so that set_clock() never goes back


class WithNode(unittest.TestCase):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def start(self, *options, **more):
        peer = free_address()
        self.node = self.enterContext(Daemon(
            "--node-id=1", "--dir=data", "--bootstrap", "--disk-reserve=4M", f"--peer=1={peer}",
            f"--peer-listen={peer}", "--listen=127.0.0.1:0", "--http-listen=127.0.0.1:0", *options, cwd=self.dir,
            **more)).await_ready()


class SwapOfTheClientCa(WithNode):
    """The file has the CAs `old` and `other`, and `new` then takes the place of `old`."""
    OPTIONS = "--tls-ca=node-ca", "--tls-client-ca=ca"

    def setUp(self):
        super().setUp()
        self.old, self.other, self.new = (Certificate(self.dir, name) for name in ("old", "other", "new"))
        replace_file(self.dir / "node-ca", self.old.pem)
        replace_file(self.dir / "ca", self.old.pem, self.other.pem)
        os.rename(self.old.issue("IP:127.0.0.1").path, self.dir / "own")
        (self.dir / "odd_host.so").symlink_to(f"{BUILD}/tests/cluster/libodd_host.so")
        self.start("--tls-cert=own", "--tls-key=own", *self.OPTIONS,
                   env=environment() | {"LD_PRELOAD": "./odd_host.so", "ODD_HOST": str(self.dir)})

    def trust(self, *parts):
        logged = len(self.node.log())
        replace_file(self.dir / "ca", *parts)
        wait_for(lambda: "for clients changed" in self.node.log()[logged:], "the new file")

    def set_clock(self, second):
        """The node's clock then stands still (daemon/odd_host.c)."""
        with open(self.dir / "ms", "a") as file:
            file.truncate(second * 1000)

    def swap(self):
        self.trust(self.new.pem, self.other.pem)

    def connect(self, certificate):
        """Returns a function that says whether this connection is open."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(cadata=self.old.pem + self.new.pem)
        context.load_cert_chain(certificate.path)
        link = self.enterContext(contextlib.closing(
            http.client.HTTPSConnection(self.node.http, timeout=PATIENCE, context=context)))
        link.connect()
        link.auto_open = False

        def ask(_):
            with contextlib.suppress(OSError, http.client.HTTPException):
                link.request("GET", "/healthz")
                return bool(link.getresponse().read())
            return False
        return lambda: at_once(ask, [0])[0]  # Python 3.13 reports a broken TLS connection to its thread again

    def test_only_the_open_connections_of_the_swapped_ca_wait(self):
        """Connections are checked and sent away in their order, so the end of a later one shows that `kept` passed."""
        suspect = self.old.issue("DNS:suspect")
        kept, revoked, dropped = map(self.connect, (self.old.issue("DNS:kept"), suspect, self.other.issue("DNS:other")))
        self.assertTrue(kept() and revoked() and dropped())
        swapped_s = boot_s()
        self.swap()
        self.assertFalse(self.connect(self.old.issue("DNS:late"))())
        self.trust(self.new.pem)
        wait_for(lambda: not dropped(), "the end of the removed CA's connection")
        for second in range(boot_s(), swapped_s + 170):  # in steps, or they would end as idle connections
            self.set_clock(second)
            self.assertTrue(kept() and revoked())
        self.trust(self.new.pem, self.new.revocations(), self.old.revocations(suspect))
        wait_for(lambda: not revoked(), "the end of the revoked connection")
        self.assertNotIn('"kept"', self.node.log())
        self.assertIn("If that CA is compromised, restart", self.node.log())
        for second in range(swapped_s + 170, boot_s() + 181):
            self.set_clock(second)
            kept()
        self.node.await_log('closing the connection with the client "kept"')
        wait_for(lambda: not kept(), "the end of the swapped CA's connection")

    def test_a_swapped_ca_that_returns_can_be_removed_at_once(self):
        is_open = self.connect(self.old.issue("DNS:client"))
        self.assertTrue(is_open())
        self.swap()
        self.trust(self.new.pem, self.other.pem, self.old.pem)
        self.assertTrue(is_open())
        self.trust(self.new.pem, self.other.pem)
        wait_for(lambda: not is_open(), "the end of the connection")


class SwapOfAllFiles(SwapOfTheClientCa):
    OPTIONS = ("--tls-ca=ca",)

    def swap(self):
        os.rename(self.new.issue("IP:127.0.0.1").path, self.dir / "own")
        super().swap()


class RenewalAfterARevocation(WithNode):
    def setUp(self):
        super().setUp()
        self.ca = self.dir / "certs/ca.crt"
        for words in ["node", "--host=127.0.0.1"], ["payments"], ["reports"]:
            self.cert(*words)

    def cert(self, *words):
        return tool("cert", *words, cwd=self.dir).stderr

    def revoke(self, name):
        run("sh", "-ec", f"cat certs/{name}.crt certs/{name}.key > {name}\n" + REVOKE.replace("payments", name),
            cwd=self.dir)

    def admits(self, certificate, key):
        """With the present files."""
        self.start("--tls-ca=certs/ca.crt", "--tls-cert=certs/node.crt", "--tls-key=certs/node.key")
        done = run("curl", "-s", "--noproxy", "*", "--cacert", self.ca, "--cert", certificate, "--key", key,
                   f"https://{self.node.http}/healthz", cwd=self.dir, code=None)
        self.node.close()
        run("rm", "-r", self.dir / "data")
        return done.returncode == 0

    def test_the_printed_steps_work_and_revocations_stay_in_force(self):
        self.revoke("payments")
        self.assertEqual([self.cert(name, "--renew") for name in ("ca", "node", "reports")], ["", "", ""])
        self.assertTrue(self.admits("certs/reports.crt", "certs/reports.key"))
        self.assertTrue(self.admits("certs/reports.crt.1", "certs/reports.key"))
        self.assertFalse(self.admits("payments", "payments"))
        self.cert("ca", "--drop-old")
        self.assertTrue(self.admits("certs/reports.crt", "certs/reports.key"))
        self.revoke("reports")
        self.assertFalse(self.admits("reports", "reports"))

    def test_a_file_without_lists_gets_none(self):
        self.cert("ca", "--renew")
        self.assertNotIn("CRL", self.ca.read_text())

    def test_signing_warns_of_a_ca_without_a_list(self):
        self.ca.write_text(self.ca.read_text() + Certificate(self.dir, "another CA").revocations())
        self.assertIn("none from the current CA", self.cert("node", "--renew"))


if __name__ == "__main__":
    unittest.main()
