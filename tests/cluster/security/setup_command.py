"""The files that `fencelock setup` writes, and the arguments that it refuses. secured.py runs such a cluster."""
import json
import pathlib
import re
import shutil
import tempfile
import unittest

from rig import DAEMON, environment, output, tool

HOSTS = ["10.0.0.1", "b.example", "fd00::3"]


class Case(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(suffix=' a "$b" #c')))

    def setup(self, *arguments, **more):
        return tool("setup", *arguments, cwd=self.dir, env=environment(), **more)

    def files(self):
        return {path: path.is_file() and path.read_bytes() for path in self.dir.rglob("*")}

    def settings(self, folder):
        """As fencelockd reads them. It also checks the certificate, and must have no warning."""
        text = (self.dir / folder / "fencelockd.conf").read_text()
        (self.dir / "here.conf").write_text(text.replace("/etc/fencelock", folder))
        said = output("sh", "-c", '"$0" --config here.conf --check-config 2>&1', DAEMON,
                      cwd=self.dir, env=environment())
        self.assertNotIn(" warn ", said)
        return dict(re.findall(r"(?m)^(\w+) = (.*)  #", said))

    def names_in(self, certificate):
        said = output("openssl", "x509", "-noout", "-ext", "subjectAltName", "-in", self.dir / certificate)
        return re.findall(r"(?:DNS|IP Address):([^,\s]+)", said)

    def assert_refused(self, arguments, words, code=64):
        with self.subTest(arguments):
            before = self.files()
            self.assertIn(words, self.setup(*arguments, code=code).stderr)
            self.assertEqual(self.files(), before)


class NewCluster(Case):
    def test_each_node_gets_its_own_settings_and_only_its_own_key(self):
        self.setup(*HOSTS, "--name", "locks.example", "--zones", "a,rack #2,c")
        for i, zone in enumerate(["a", "rack #2", "c"], 1):
            settings = self.settings(f"cluster/node-{i}")
            wanted = {"node_id": str(i), "zone": zone, "rules": "cluster", "trusted_network": "no",
                      "http_listen": "*:3364", "peer": "1=10.0.0.1:3363,2=b.example:3363,3=[fd00::3]:3363"}
            self.assertEqual({key: settings[key] for key in wanted}, wanted)
            self.assertIn("locks.example", settings["http_host"])
            self.assertEqual({path.name for path in (self.dir / f"cluster/node-{i}").iterdir()},
                             {"fencelockd.conf", "ca.crt", f"node-{i}.crt", f"node-{i}.key"})
        self.assertEqual(self.names_in("cluster/node-2/node-2.crt"),
                         ["node-2", "b.example", "locks.example", "localhost", "127.0.0.1"])
        self.assertIn("endpoints = locks.example:3362\n", (self.dir / "cluster/client.conf").read_text())

    def test_the_cli_finds_the_files_of_client_conf_from_any_directory(self):
        self.setup("127.0.0.1")
        said = tool("ls", cwd="/", env=environment(CLIENT_CONFIG=self.dir / "cluster/client.conf"), code=None).stderr
        self.assertRegex(said, r"ops\.secret.* (is empty|no )")

    def test_lists_brackets_and_ids(self):
        nodes = json.loads(self.setup("a,7=b", "[fd00::3]", "--json").stdout)["nodes"]
        self.assertEqual([(node["node_id"], node["host"], node["folder"]) for node in nodes],
                         [(1, "a", "cluster/node-1"), (7, "b", "cluster/node-7"), (8, "fd00::3", "cluster/node-8")])

    def test_clusters_share_a_ca(self):
        self.setup("a")
        self.setup("b", "--cluster", "eu")
        shutil.move(self.dir / "certs", self.dir / "ours")
        self.setup("c", "--cluster", "us", "--ca", "ours", "--dir", "west")
        cas = {(self.dir / name / "node-1/ca.crt").read_text() for name in ("cluster", "eu", "west")}
        self.assertEqual(len(cas), 1)
        self.assertEqual(self.settings("west/node-1")["cluster"], "us")
        self.assertFalse((self.dir / "certs").exists())
        tool("cert", "us-1", "--renew", "--dir", self.dir / "ours")

    def test_a_ca_from_openssl_signs_too(self):
        (self.dir / "theirs").mkdir()
        output("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=Company", "-days", "3650",
               "-keyout", "ca.key", "-out", "ca.crt", cwd=self.dir / "theirs")
        self.setup("a", "--ca", "theirs")
        self.settings("cluster/node-1")
        output("openssl", "verify", "-CAfile", "theirs/ca.crt", "cluster/node-1/node-1.crt", cwd=self.dir)

    def test_bad_arguments_write_nothing(self):
        for host in "a:3362", "root@a", "https://a", "*", "10.0.0.256", "a..b", "[a", "[]", "1=", "a" * 254, "ä":
            self.assert_refused([host], "neither a host name nor an IP address")
        for arguments, words in (
                ([], "missing argument"), ([""], "missing argument"), (["0.0.0.0"], "no machine's address"),
                (["a", "A"], "node 1 is on a already"), (["a", "1=b"], "its own ID"), (["0=a"], "from 1 to 65535"),
                (["x=a"], "from 1 to 65535"), (["65535=a", "b"], "from 1 to 65535"),
                ([f"h{i}" for i in range(17)], "at most 16"), (["a", "b", "--zones=x"], "one zone for each host"),
                (["a", "--zones=x,"], "1 to 63 bytes"), (["a", "--zones=x\nrules = y"], "1 to 63 bytes"),
                (["a", "--name=b:1"], "neither a host name"), (["a", "--name="], "neither a host name"),
                (["a", "--cluster=../x"], "cluster's name"), (["a", "--cluster="], "cluster's name"),
                (["a", "--ca=typo"], "typo has no CA"), (["a", "--dir=x\ny"], "one line"),
                (["a", "--name=fd00::1"], "a name in DNS")):
            self.assert_refused(arguments, words)
        self.assert_refused(["a", "--dir=no/such"], "no/such: No such file", 70)

    def test_no_file_is_overwritten(self):
        for name in ("cluster/node-2", "cluster/client.conf", "cluster/ops.secret", "certs/node-3.key",
                     "certs/node-1.crt"):
            path = self.dir / name
            path.parent.mkdir(exist_ok=True)
            path.symlink_to("elsewhere")
            self.assert_refused(HOSTS, f"{name} exists already", 70)
            path.unlink()
        self.setup(*HOSTS)
        self.assert_refused(HOSTS, "use --add", 70)
        self.assert_refused([*HOSTS, "--dir=second"], "use --cluster NAME", 70)


class AddedNode(Case):
    def setUp(self):
        super().setUp()
        self.setup(*HOSTS, "--cluster=eu", "--name=locks.example")

    def test_it_gets_the_cluster_s_names_and_peers_and_changes_no_other_file(self):
        before = self.files()
        self.setup("--add", "d", "--dir=eu", "--zones=z")
        self.assertLess(before.items(), self.files().items())
        settings = self.settings("eu/node-4")
        self.assertEqual([settings[key] for key in ("cluster", "zone", "peer")],
                         ["eu", "z", "1=10.0.0.1:3363,2=b.example:3363,3=[fd00::3]:3363,4=d:3363"])
        self.assertIn("locks.example", self.names_in("eu/node-4/eu-4.crt"))

    def test_a_node_whose_folder_was_deleted_is_no_peer_and_its_id_is_not_reused(self):
        self.assert_refused(["--add", "b.example", "--cluster=eu"], "delete its folder")
        shutil.rmtree(self.dir / "eu/node-2")
        self.setup("--add", "b.example", "--cluster=eu")
        self.assertEqual(self.settings("eu/node-4")["peer"], "1=10.0.0.1:3363,3=[fd00::3]:3363,4=b.example:3363")
        shutil.rmtree(self.dir / "eu/node-4")
        self.assert_refused(["--add", "e", "--cluster=eu"], "an unused ID", 70)

    def test_another_ca_in_the_default_place_signs_nothing(self):
        (self.dir / "certs").rename(self.dir / "org")
        self.setup("other.example")
        self.assert_refused(["--add", "d", "--cluster=eu"], "another ca.crt than certs: set --ca")
        self.setup("--add", "d", "--cluster=eu", "--ca=org")

    def test_the_wrong_cluster_or_a_lost_ca_is_refused(self):
        self.assert_refused(["--add", "d"], "cluster has no folder of a node", 70)
        self.assert_refused(["--add", "d", "--dir=eu", "--cluster=us"], 'belong to the cluster "eu"')
        shutil.move(self.dir / "certs", self.dir / "moved")
        self.assert_refused(["--add", "d", "--cluster=eu"], "certs has no CA")
        (self.dir / "eu/node-3/fencelockd.conf").write_text("peer = nonsense\n")
        self.assert_refused(["--add", "d", "--cluster=eu", "--ca=moved"], "must list the cluster's nodes", 70)


if __name__ == "__main__":
    unittest.main()
