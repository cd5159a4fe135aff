"""`fencelock team add --folder` writes all that an application needs to connect."""
import json
import os
import pathlib
import shutil
import stat
import tempfile
import unittest

from rig import TOOL, Bed, Certs, environment, run, tool, wait_for


class Folders(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.certs = Certs(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.bed = cls.enterClassContext(Bed(1, certs=cls.certs, options=["--disk-reserve=4MiB"]))
        cls.node = [*cls.bed.cluster_options(), *cls.certs.node_options(1, [1])]
        tool("init", "--admin=tester", "--no-secret", *cls.node)

    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(suffix=' a "$b" #c')))

    def team(self, *arguments, code=0, **variables):
        return self.bed.tool("team", *arguments, cwd=self.dir, code=code, env=self.bed.environment() | variables)

    def assert_works(self, folder, lock):
        """From another directory, and without the administrator's settings."""
        for script in 'set -a; . "$1/fencelock.env"', 'export FENCELOCK_CLIENT_CONFIG="$1/client.conf"':
            command = ["sh", "-ec", f'{script}; "$0" run {lock} -- true', TOOL, self.dir / folder]
            wait_for(lambda: run(*command, cwd="/", env=environment(), code=None).returncode == 0, "the team's lock")

    def test_the_folder_is_private_and_has_the_only_copy_of_the_secret(self):
        self.addCleanup(os.umask, os.umask(0))
        done = self.team("add", "billing", "--folder", "app")
        self.assert_works("app", "billing/1")
        self.assertNotIn((self.dir / "app/secret").read_text().strip(), done.stdout + done.stderr)
        self.assertEqual({path.name: stat.S_IMODE(path.stat().st_mode) for path in self.dir.rglob("*")},
                         {"app": 0o700, "secret": 0o640, "ca.crt": 0o644, "ca_only.pem": 0o644, "fencelock.env": 0o644,
                          "client.conf": 0o644})
        self.assertNotIn("tester", (self.dir / "app/fencelock.env").read_text())
        self.assertNotIn("credential", json.loads(self.team("rotate", "billing", "--folder=next", "--json").stdout))
        self.assert_works("next", "billing/1")

    def test_the_folder_works_where_it_is_deployed_with_the_name_of_the_server(self):
        self.team("add", "moved", "--folder=app", "--deployed-at", self.dir / "there", FENCELOCK_SERVER_NAME="node-1")
        shutil.move(self.dir / "app", self.dir / "there")
        self.assert_works("there", "moved/1")
        self.assertIn("FENCELOCK_SERVER_NAME=node-1\n", (self.dir / "there/fencelock.env").read_text())

    def test_the_application_expects_the_same_cluster_as_the_operator(self):
        cluster_id = self.bed.json("status")["cluster_id"]
        self.team("add", "tied", "--folder=app", FENCELOCK_CLUSTER_ID=cluster_id)
        self.assert_works("app", "tied/1")
        self.assertIn(f"FENCELOCK_CLUSTER_ID={cluster_id}\n", (self.dir / "app/fencelock.env").read_text())

    def test_the_system_s_cas_are_named_and_not_copied(self):
        self.team("add", "public", "--folder=app", FENCELOCK_CA="system", SSL_CERT_FILE=self.certs.ca)
        self.assertIn("FENCELOCK_CA=system\n", (self.dir / "app/fencelock.env").read_text())
        self.assertFalse((self.dir / "app/ca.crt").exists())

    def test_the_folder_gets_no_key_from_the_ca_file(self):
        combined = self.dir / "combined.pem"
        combined.write_text(self.certs.read("ca.crt") + self.certs.read("tester.key"))
        self.team("add", "careful", "--folder=app", FENCELOCK_CA=str(combined))
        self.assert_works("app", "careful/1")
        for name in "ca.crt", "ca_only.pem":
            self.assertEqual((self.dir / "app" / name).read_text(), self.certs.read("ca.crt"))

    def test_a_failure_leaves_neither_a_folder_nor_a_team(self):
        (self.dir / "taken").mkdir()
        self.assertIn("taken exists already", self.team("add", "new", "--folder=taken", code=70).stderr)
        self.assertIn("No such file", self.team("add", "new", "--folder=no/such", code=70).stderr)
        self.assertIn("tester", self.team("add", "tester", "--folder=app", code=70).stderr)
        self.team("add", "new", "--folder=app", code=77, FENCELOCK_CERT="", FENCELOCK_KEY="")
        self.assertEqual(sorted(os.listdir(self.dir)), ["taken"])
        self.assertNotIn("new", self.bed.tool("access", "show").stdout)

    def test_options_that_do_not_fit(self):
        for arguments, words in ((["add", "a", "--folder=x", "--no-secret"], "only for a new secret"),
                                 (["ls", "--folder=x"], "only for a new secret"),
                                 (["add", "a", "--deployed-at=/x"], "needs --folder"),
                                 (["add", "a", "--folder=x", "--deployed-at=y"], "absolute path"),
                                 (["add", "a", "--folder=x\ny"], "one line"),
                                 (["add", "a", "--folder=x", *self.node], "a node's settings")):
            self.assertIn(words, self.team(*arguments, code=64).stderr)


if __name__ == "__main__":
    unittest.main()
