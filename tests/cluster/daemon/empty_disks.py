"""What a node does with an empty data directory: `bootstrap`, its first token, and directories in memory."""
import pathlib
import shutil
import tempfile
import unittest

from rig import DAEMON, MEMORY, Daemon, Dev, free_address, run, tool, wait_for


class Case(unittest.TestCase):
    def setUp(self):
        self.disk = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.endpoint, self.peer = free_address(), free_address()
        self.config = self.disk / "node.conf"
        self.configure()

    def configure(self, line=""):
        self.config.write_text(f"node_id = 1\npeer = 1={self.peer}\npeer_listen = {self.peer}\n"
                               f"listen = {self.endpoint}\ndisk_reserve = 4MiB\nbootstrap_wait = 0\n{line}\n")

    def node(self, directory, *options):
        return Daemon("--config", self.config, "--dir", directory, *options).await_ready()

    def token(self):
        return int(tool("run", "job", "--endpoints", self.endpoint, "--timeout=60s", "--",
                        "printenv", "FENCELOCK_TOKEN").stdout)


class Bootstrap(Case):
    def first_token(self, *options):
        with self.node(tempfile.mkdtemp(dir=self.disk), "--bootstrap", *options):
            return self.token()

    def test_each_empty_disk_continues_above_the_earlier_tokens(self):
        tokens = [self.first_token(*options) for options in ([], [], ["--min-token=clock"], ["--min-token=1000"])]
        self.assertEqual(tokens, sorted(set(tokens)))
        self.assertEqual(self.first_token(f"--min-token={2**52}"), 2**52 + 1)

    def test_min_token_0_keeps_the_tokens_of_a_test_low(self):
        self.assertEqual(self.first_token("--min-token=0"), 1)

    def test_the_tokens_of_dev_are_low(self):
        with Dev(nodes=1) as dev:
            self.endpoint = dev.endpoints
            self.assertEqual(self.token(), 1)

    def test_a_file_cannot_turn_it_on(self):
        for value in "yes", "True", '"on"', "1 # for now":
            self.configure(f"bootstrap = {value}")
            said = run(DAEMON, "--config", self.config, "--dir", self.disk / "data", code=64).stderr
            self.assertRegex(said, '"bootstrap" in line 7 .* second cluster.*remove it.*fencelock init')
        self.configure("bootstrap = no")
        with self.node(self.disk / "data"):
            tool("init", "--config", self.config)
            self.assertGreater(self.token(), 10**14)


@unittest.skipUnless(f" {MEMORY} tmpfs " in pathlib.Path("/proc/mounts").read_text(), f"{MEMORY} is not on tmpfs")
class Memory(Case):
    def setUp(self):
        super().setUp()
        self.memory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir=MEMORY)))

    def test_a_new_directory_is_refused(self):
        (self.disk / "link").symlink_to(self.memory)
        for directory in self.memory, self.memory / "data", self.disk / "link/data":
            said = run(DAEMON, "--config", self.config, "--dir", directory, code=1).stderr
            self.assertRegex(said, "is in memory.*directory on a disk, or pass --bootstrap")
        self.assertEqual(list(self.memory.iterdir()), [])

    def test_a_test_node_starts_there_and_keeps_its_data_after_a_restart(self):
        with self.node(self.memory / "data", "--bootstrap"):
            first = self.token()
        with self.node(self.memory / "data") as node:
            self.assertEqual(self.token(), first + 1)
            node.await_log("A reboot would erase it")

    def test_only_a_test_copy_is_restored_there(self):
        with self.node(self.disk / "old", "--bootstrap"):
            last = self.token()
            tool("backup", self.disk / "backup", "--endpoints", self.endpoint)
        restore = "restore", self.disk / "backup", "--config", self.config, "--old-ttl=0", "--dir"
        for trial in [], ["--check-config"]:
            self.assertIn("is in memory", tool(*restore, self.memory / "data", *trial, code=1).stderr)
        self.assertIn("is in memory", tool("convert", self.disk / "old", "--config", self.config,
                                           "--dir", self.memory / "data", code=1).stderr)
        self.assertEqual(list(self.memory.iterdir()), [])
        tool(*restore, self.disk / "data")
        tool(*restore, self.memory / "data", "--cluster=drill")
        with self.node(self.memory / "data", "--cluster=drill"):
            self.assertGreater(self.token(), last)

    def test_dev_runs_there_even_after_a_node_has_lost_its_data(self):
        with Dev(nodes=3, dir=self.memory) as dev:
            self.endpoint = dev.endpoints
            first = self.token()
        shutil.rmtree(max(self.memory.glob("**/data")))
        with Dev(nodes=3, dir=self.memory) as dev:
            self.endpoint = dev.endpoints
            self.assertGreater(self.token(), first)
            wait_for(lambda: len(list(self.memory.glob("**/data/identity"))) == 3, "the empty node to start")


if __name__ == "__main__":
    unittest.main(verbosity=2)
