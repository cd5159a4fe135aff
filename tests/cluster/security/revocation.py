"""Chains with intermediate CAs and their revocation lists, made by openssl."""
import time
import unittest

from cluster.daemon.typed_input import NODE, Programs
from rig import TOOL, run

TLS = "tls_ca = trusted\ntls_cert = node.crt\ntls_key = node.key\n"


class Chains(Programs):
    def setUp(self):
        super().setUp()
        self.now, self.n_nodes = time.time(), 0
        self.root = self.issue("root", None, is_ca=True)
        self.issue("main", "root", is_ca=True)
        for name in ("node", "a", "b"):
            self.issue(name, "main")

    def issue(self, name, ca, is_ca=False, names="IP:127.0.0.1", key="ed25519"):
        """Writes and returns the whole chain."""
        self.write(f"{name}.cnf", f"[req]\n[ca]\ndefault_ca = d\n[d]\ndatabase = index\ndefault_md = default\n"
                   f"certificate = {name}.crt\nprivate_key = {name}.key\n[delta]\ndeltaCRL = critical,DER:02:01:01\n")
        command = (f"openssl req -x509 -newkey {key} -nodes -keyout {name}.key -subj /CN={name} -config {name}.cnf "
                   f"-addext basicConstraints=CA:{str(is_ca).upper()} -addext subjectAltName={names} "
                   "-addext subjectKeyIdentifier=hash")
        if ca:
            command += f" -CA {ca}.crt -CAkey {ca}.key -addext authorityKeyIdentifier=keyid"
        chain = self.call(*command.split()).stdout + ((self.dir / f"{ca}.crt").read_text() if ca else "")
        self.write(f"{name}.crt", chain)
        return chain

    def listing(self, ca, *revoked, hours=(-1, 99), reason="keyCompromise", delta=False):
        command = ("openssl", "ca", "-config", f"{ca}.cnf")
        self.write("index", "")
        for name in revoked:
            self.call(*command, "-revoke", f"{name}.crt", "-crl_reason", reason)
        begin, end = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(self.now + 3600 * hour)) for hour in hours)
        return self.call(*command, "-gencrl", "-crl_lastupdate", begin, "-crl_nextupdate", end,
                         *(["-crlexts", "delta"] if delta else [])).stdout

    def expect(self, trusted, accepted, revoked):
        self.write("trusted", self.root + trusted)
        self.n_nodes += 1
        process, endpoint = self.start(f"{TLS}dir = {self.n_nodes}\ndisk_reserve = 4M\n")
        for name, code in ((accepted, 0), (revoked, 69)):
            self.call(TOOL, "ls", code=code, ENDPOINTS=endpoint, CA="root.crt", CERT=f"{name}.crt", KEY=f"{name}.key")
        self.await_log("was revoked")
        process.kill()

    def test_an_old_ca_can_revoke_until_it_is_dropped(self):
        for name in "first", "second":
            self.call(TOOL, "cert", name, "--dir=.")
            self.call(TOOL, "cert", "ca", "--renew", "--dir=.")
        for name, ca in ("first", "ca_retired_1"), ("second", "ca_retired_2"):
            self.write(f"{ca}.cnf", (self.dir / "main.cnf").read_text().replace("main.", f"{ca}."))
            self.write("list", self.listing(ca, name))
            verify = f"openssl verify -CAfile {ca}.crt -crl_check -CRLfile list {name}.crt"
            self.assertIn("certificate revoked", self.call(*verify.split(), code=2).stderr)
        self.call(TOOL, "cert", "ca", "--drop-old", "--dir=.")
        self.assertEqual({path.suffix for path in self.dir.glob("ca_retired_*")}, {".cnf"})
        self.call(TOOL, "cert", "first", "--renew", "--dir=.")

    def test_a_script_that_renews_all_certificates_skips_the_old_cas(self):
        self.call(TOOL, "cert", "worker")
        for _ in range(2):
            self.call(TOOL, "cert", "ca", "--renew")
        old = {path: path.read_text() for path in self.dir.glob("certs/ca*")}
        for name in "ca_retired_1", "ca_retired_2", "worker":
            self.call(TOOL, "cert", name, "--renew")
        self.assertIn('"skipped":true', self.call(TOOL, "cert", "ca_retired_1", "--renew", "--json").stdout)
        self.call(TOOL, "cert", "ca_retired_1", code=64)
        self.call(TOOL, "cert", "ca_retired_3", "--renew", code=64)
        self.assertEqual({path: path.read_text() for path in self.dir.glob("certs/ca*")}, old)

    def test_a_revoked_certificate_is_not_renewed(self):
        for name in "stolen", "sound":
            self.call(TOOL, "cert", name, "--dir=.")
        self.write("ca.cnf", (self.dir / "main.cnf").read_text().replace("main.", "ca."))
        self.write("ca.crt", (self.dir / "ca.crt").read_text() + self.listing("ca", "stolen"))
        for _ in "before a new CA", "after it":
            self.assertIn("it is revoked", self.call(TOOL, "cert", "stolen", "--renew", "--dir=.", code=70).stderr)
            self.call(TOOL, "cert", "sound", "--renew", "--dir=.")
            self.call(TOOL, "cert", "ca", "--renew", "--dir=.")

    def test_a_renewal_keeps_the_earlier_versions_for_a_revocation(self):
        versions = []
        for options in [], ["--renew"], ["--renew"]:
            said = self.call(TOOL, "cert", "team", *options).stdout
            versions.append((self.dir / "certs/team.crt").read_text())
        self.assertEqual([(self.dir / f"certs/team.crt.{n}").read_text() for n in (1, 2)], versions[:2])
        self.assertIn("team.crt.*", said)

    def test_a_ca_whose_key_was_lost_can_be_renewed(self):
        self.call(TOOL, "cert", "first")
        (self.dir / "certs/ca.key").unlink()
        self.call(TOOL, "cert", "ca", "--renew")
        self.call(TOOL, "cert", "first", "--renew")

    def test_a_revoked_ca_takes_all_below_it_along(self):
        self.issue("stolen", "root", is_ca=True)
        chain = self.issue("below", "stolen", is_ca=True)
        self.issue("c", "below")
        lists = self.listing("root", "stolen") + self.listing("main") + self.listing("below")
        self.expect(lists, "a", "c")
        self.expect(chain + lists, "a", "c")

    def test_a_client_refuses_a_node_of_a_revoked_ca(self):
        self.write("trusted", self.root)
        ca = self.write("own", self.root + self.listing("root", "main") + self.listing("main"))
        self.assertIn("was revoked", self.call(TOOL, "ls", code=69, ENDPOINTS=self.start(NODE + TLS)[1], CA=ca).stderr)

    def test_a_lone_certificate_is_sent_with_its_chain_but_without_the_root(self):
        end = "-----END CERTIFICATE-----\n"
        main = (self.dir / "main.crt").read_text().split(end)[0] + end
        expired = self.listing("main", hours=(-9, -2))  # so the node's check of its own chain fails
        for number, (ca, lists) in enumerate((("root", ""), ("main", ""), ("main", expired))):
            node = self.issue("node", ca).split(end)[0] + end
            self.write("node.crt", node)
            self.write("trusted", self.root + main + lists)
            endpoint = self.start(f"{TLS}dir = {number}\ndisk_reserve = 4M\n")[1]
            shown = run("openssl", "s_client", "-connect", endpoint, "-alpn", "h2", "-showcerts", "-CAfile", "root.crt",
                        cwd=self.dir, input="", code=None, errors="replace").stdout
            self.assertIn("Verification: OK", shown)
            self.assertEqual([pem in shown for pem in (node, main, self.root)], [True, ca == "main", False])

    def test_every_list_of_a_ca_counts(self):
        self.expect(self.listing("main") + self.listing("main", "b"), "a", "b")
        self.expect(self.listing("main") + self.listing("main", "b", hours=(1, 99)), "a", "b")
        self.expect(self.listing("main", "b", hours=(-2, 99)) + self.listing("main", delta=True), "a", "b")

    def test_a_newer_list_ends_a_hold(self):
        self.expect(self.listing("main", "a", "b", hours=(-2, 99), reason="certificateHold") +
                    self.listing("main", "b", reason="certificateHold"), "a", "b")

    def test_the_check_names_what_would_refuse_everybody(self):
        expired = self.listing("main", hours=(-9, -2))
        for lists, words in ((self.listing("root"), 'list of "main" is missing'), (expired, "has expired"),
                             (self.listing("main", hours=(-99, 2)), "list in trusted expires on"),
                             (self.listing("root", "main") + self.listing("main"), "was revoked")):
            self.write("trusted", self.root + lists)
            self.assertIn(words, self.check(NODE + TLS).stderr)
        self.write("trusted", self.root + expired + self.listing("main"))
        self.assertEqual(self.check(NODE + TLS).stderr, "")


if __name__ == "__main__":
    unittest.main()
