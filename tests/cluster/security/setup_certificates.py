"""`fencelock setup` and `fencelock cert` with an organisation's CA: what they copy, and that a certificate works."""
import datetime
import json
import pathlib
import re
import shutil
import unittest

from cluster.security import setup_command
from cluster.security.foreign_ca import make_foreign_ca
from rig import Daemon, at_once, environment, free_address, output, run, tool

ONE_DOMAIN = "nameConstraints=critical,permitted;DNS:example.com,permitted;IP:10.0.0.0/255.0.0.0"


class Case(setup_command.Case):
    def setUp(self):
        super().setUp()
        self.certs = self.dir / "certs"
        self.ca = self.certs / "ca.crt"

    def cert(self, *arguments, **more):
        return tool("cert", *arguments, cwd=self.dir, env=environment(), **more)

    def start_again(self):
        for name in "certs", "cluster":
            shutil.rmtree(self.dir / name, ignore_errors=True)

    def append_to_ca(self, text):
        self.ca.write_text(self.ca.read_text() + text)

    def add_list(self, signer="ca", revoked=None, *options):
        (self.certs / "index").write_text("")
        (self.certs / "cnf").write_text("[ca]\ndefault_ca = d\n[d]\ndatabase = index\ndefault_md = default\n")
        command = "openssl", "ca", "-config", "cnf", "-cert", f"{signer}.crt", "-keyfile", f"{signer}.key"
        if revoked:
            run(*command, "-revoke", revoked, cwd=self.certs)
        self.append_to_ca(output(*command, "-gencrl", "-crldays", "30", *options, cwd=self.certs) + "\n")

    def blocks(self, path):
        return re.findall(r"-----BEGIN (.*)-----", (self.dir / path).read_text())

    def assert_works(self, node=1):
        self.settings(f"cluster/node-{node}")
        for purpose in "sslserver", "sslclient":
            run("openssl", "verify", "-purpose", purpose, "-CAfile", "ca.crt", f"node-{node}.crt",
                cwd=self.dir / f"cluster/node-{node}")

    def serve(self):
        """Starts node 1 with its files from `setup`."""
        peer = free_address()
        return self.enterContext(Daemon(
            "--node-id=1", "--dir=data", "--bootstrap", "--disk-reserve=4M", f"--peer=1={peer}",
            f"--peer-listen={peer}", "--listen=127.0.0.1:0", "--http-listen=127.0.0.1:0", "--tls-ca=ca.crt",
            "--tls-cert=node-1.crt", "--tls-key=node-1.key", cwd=self.dir / "cluster/node-1")).await_ready()


class KeyInTheCaFile(Case):
    def setUp(self):
        super().setUp()
        make_foreign_ca(self.certs)
        self.add_list()
        self.key = (self.certs / "ca.key").read_text()
        self.append_to_ca(self.key)

    def files_with_key(self):
        line = self.key.splitlines()[1].encode()
        return {str(path.relative_to(self.dir)) for path, data in self.files().items() if data and line in data}

    def test_setup_copies_only_certificates_and_lists(self):
        self.assertIn("ca.crt also contains a private key", self.setup("a").stderr)
        self.setup("--add", "b")
        self.assertEqual(self.files_with_key(), {"certs/ca.crt", "certs/ca.key"})
        for node in 1, 2:
            self.assertEqual(self.blocks(f"cluster/node-{node}/ca.crt"), ["CERTIFICATE", "CERTIFICATE", "X509 CRL"])
            self.assert_works(node)

    def test_setup_does_not_copy_a_key_that_is_described_in_a_remark(self):
        described = output("openssl", "pkey", "-in", self.certs / "ca.key", "-text", "-noout")
        self.ca.write_text(self.ca.read_text().replace(self.key, described + "\n"))
        self.setup("a")
        self.assertNotIn("priv:", (self.dir / "cluster/node-1/ca.crt").read_text())

    def test_a_renewal_keeps_the_key_only_in_a_private_file(self):
        self.cert("ca", "--renew")
        self.assertEqual(self.files_with_key(), {"certs/ca_retired_1.key"})
        self.assertEqual((self.certs / "ca_retired_1.key").stat().st_mode & 0o777, 0o600)
        self.assertEqual(self.blocks(self.ca), ["CERTIFICATE"] * 3 + ["X509 CRL"] * 2)

    def test_the_only_copy_of_a_key_is_not_deleted(self):
        (self.certs / "ca.key").unlink()
        before = self.files()
        for step in "--renew", "--drop-old":
            self.assertIn("move that key", self.cert("ca", step, code=70).stderr)
            self.assertEqual(self.files(), before)

    def test_a_key_with_a_passphrase_is_refused(self):
        locked = output("openssl", "pkey", "-in", self.certs / "ca.key", "-aes256", "-passout", "pass:word")
        self.ca.write_text(self.ca.read_text().replace(self.key, locked + "\n"))
        self.assert_refused(["a"], "passphrase", 70)
        self.assertIn("passphrase", self.cert("ca", "--renew", code=70).stderr)


class Limits(Case):
    def test_each_kind_of_key_signs(self):
        for key in "ed25519", "ed448", "rsa:2048", "ec -pkeyopt ec_paramgen_curve:P-384":
            with self.subTest(key):
                self.start_again()
                make_foreign_ca(self.certs, key=key)
                self.setup("a")
                self.assert_works()
                self.cert("node-1", "--renew")

    def test_forbidden_names_that_the_cluster_does_not_need_are_left_out(self):
        for where in "extension", "root_extension":
            with self.subTest(where):
                self.start_again()
                make_foreign_ca(self.certs, **{where: ONE_DOMAIN})
                said = self.setup("a.example.com", "10.0.0.2", "--name=locks.example.com").stdout
                self.assertIn("not valid for them: node-1 node-2 localhost 127.0.0.1\n", said)
                for node, host in (1, "a.example.com"), (2, "10.0.0.2"):
                    self.assert_works(node)
                    self.cert(f"node-{node}", "--renew")
                    self.assertEqual(self.names_in(f"certs/node-{node}.crt"), [host, "locks.example.com"])

    def test_only_the_forbidden_names_are_left_out(self):
        make_foreign_ca(self.certs, "nameConstraints=critical,excluded;DNS:localhost")
        self.setup("a")
        self.assertEqual(self.names_in("certs/node-1.crt"), ["node-1", "a", "127.0.0.1"])

    def test_a_forbidden_host_writes_nothing_even_for_the_other_nodes(self):
        make_foreign_ca(self.certs, ONE_DOMAIN)
        for argument, name in ("b.example.org",) * 2, ("192.0.2.1",) * 2, ("--name=locks.test", "locks.test"):
            self.assert_refused(["a.example.com", argument], f"name constraints of the CA in certs forbid {name}", 70)

    def test_cert_obeys_the_constraints_too(self):
        make_foreign_ca(self.certs, ONE_DOMAIN)
        self.assertIn("forbid b.test", self.cert("gateway", "--host=b.test", code=70).stderr)
        self.assertEqual(list(self.certs.glob("gateway*")), [])
        self.assertIn("only the common name", self.cert("payments").stderr)
        for renewed in "payments", "ca", "payments":  # the new CA has no constraints
            self.cert(renewed, "--renew")
            run("openssl", "verify", "-purpose", "sslclient", "-CAfile", "ca.crt", "payments.crt", cwd=self.certs)

    def test_a_ca_whose_certificates_would_be_refused_writes_nothing(self):
        for limit, words in (({"extension": "extendedKeyUsage=serverAuth"}, "TLS client: the CA of its certificate"),
                             ({"extension": "extendedKeyUsage=clientAuth"}, "TLS server: the CA of its certificate"),
                             ({"extension": "nameConstraints=permitted;dirName:org\n[org]\nO=Company"}, "subtree"),
                             ({"extension": "basicConstraints=CA:FALSE"}, "the CA of its certificate"),
                             ({"days": -1}, "the CA of its certificate expired"),
                             ({"key": "rsa:512"}, "too weak")):
            self.start_again()
            make_foreign_ca(self.certs, **limit)
            self.assert_refused(["a"], words, 70)

    def test_a_missing_or_expired_list_and_a_revoked_ca_write_nothing(self):
        make_foreign_ca(self.certs)
        self.add_list("root")
        self.assert_refused(["a"], 'the revocation list of "Issuing" is missing', 70)
        self.add_list("ca", None, "-crl_lastupdate", "20200101000000Z", "-crl_nextupdate", "20200201000000Z")
        self.assert_refused(["a"], 'the revocation list of "Issuing" has expired', 70)
        self.add_list("ca")
        self.setup("a")
        self.add_list("root", "ca.crt")
        self.assert_refused(["--add", "b", "--ca=certs"], "the CA of its certificate was revoked", 70)

    def test_the_stated_expiry_is_the_first_in_the_chain(self):
        for limit, days in ({}, 365), ({"days": 30}, 30), ({"root_days": 20}, 20):
            with self.subTest(limit):
                self.start_again()
                make_foreign_ca(self.certs, **limit)
                texts = self.setup("a").stdout, self.cert("node-1", "--renew").stdout, self.cert("payments").stdout
                self.assertEqual(["when a CA in ca.crt expires" in text for text in texts], [bool(limit)] * 3)
                for until in (*(re.search(r"valid until (\S+Z)", text)[1] for text in texts),
                              json.loads(self.setup("--add", "b", "--json").stdout)["until"]):
                    left = datetime.datetime.fromisoformat(until) - datetime.datetime.now(datetime.UTC)
                    self.assertEqual(round(left / datetime.timedelta(days=1)), days)


class WrongName(Case):
    def test_the_error_counts_the_names_that_it_does_not_show(self):
        self.setup("a")
        hosts = [f"locks-{i}.eu-west.example.com" for i in range(9)]
        self.cert("node-1", "--renew", f"--host={','.join(hosts)}")
        shutil.copy(self.certs / "node-1.crt", self.dir / "cluster/node-1")
        said = tool("ls", env=environment(ENDPOINTS=self.serve().grpc, CA=self.ca), code=69).stderr
        shown, omitted = re.search(r"is for node-1, (.*) and (\d+) more, not for 127.0.0.1", said).groups()
        self.assertEqual(shown.split(", "), hosts[:-int(omitted)])


class FileWithoutLists(Case):
    def test_it_follows_the_ca_file(self):
        self.setup("a")
        self.add_list()
        for command, n_cas in (["ca", "--renew"], 2), (["ca", "--drop-old"], 1):
            self.cert(*command)
            self.assertIn("X509 CRL", self.blocks(self.ca))
            self.assertEqual(self.blocks("certs/ca_only.pem"), ["CERTIFICATE"] * n_cas)
            self.assertTrue(self.ca.read_text().startswith((self.certs / "ca_only.pem").read_text()))
        (self.certs / "ca_only.pem").unlink()  # as in a directory of an earlier release
        self.cert("node-1", "--renew")
        self.assertEqual(self.blocks("certs/ca_only.pem"), ["CERTIFICATE"])

    def test_commands_at_the_same_time_all_write_it(self):
        self.cert("first")
        for turn in range(8):
            (self.certs / "ca_only.pem").unlink()
            at_once(self.cert, [f"client-{turn}-{i}" for i in range(8)])

    def test_the_jdk_reads_it_but_not_the_file_with_lists(self):
        make_foreign_ca(self.certs, "nameConstraints=critical,permitted;DNS:example.com", key="ed25519")
        self.add_list()
        self.setup("127.0.0.1")
        client = "java", "-XX:TieredStopAtLevel=1", pathlib.Path(__file__).with_name("StockClient.java")
        url = f"https://{self.serve().http}/healthz"
        self.assertEqual(output(*client, self.certs / "ca_only.pem", url).strip(), "200")
        self.assertIn("CertificateParsingException", run(*client, self.ca, url, code=1).stderr)
        run("keytool", "-importcert", "-noprompt", "-file", "ca_only.pem", "-keystore", "trust.p12",
            "-storepass", "changeit", cwd=self.certs)


if __name__ == "__main__":
    unittest.main()
