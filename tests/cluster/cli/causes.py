"""After an operator's mistake, a command names the real cause, and claims nothing that it does not know."""
import os
import pathlib
import re
import shutil
import socket
import subprocess
import tempfile
import unittest

from rig import DAEMON, TOOL, Bed, Daemon, Redis, Server, free_address, output, run, tool

SMALL = ["--disk-reserve", "4MiB"]
NOBODY = 65534


def tool_with_file_limit(size, *words, **more):
    return run("env", "--ignore-signal=XFSZ", "prlimit", f"--fsize={size}", TOOL, *words, **more)


def setUpModule():
    global bed
    redis = unittest.enterModuleContext(Redis())
    bed = unittest.enterModuleContext(Bed(1, options=[*SMALL, "--redis", redis.address, "--lease-max", "2h"]))


class Case(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.name = self.id().rpartition(".")[2]
        self.file = self.dir / "lock"

    def acquire(self, *options):
        return bed.json("acquire", self.name, "--hold-session", self.file, "--client-name", self.name, *options)

    def is_held(self):
        return bed.json("describe", self.name)["held"]


class WrongEndpoints(Case):
    def test_each_command_names_the_address_that_does_not_answer(self):
        closed = self.enterContext(socket.socket())
        closed.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{closed.getsockname()[1]}"
        for line in ("node ls", "node remove 3", "node remove 3 --if-member", "node remove 3 --wait 300ms",
                     "node promote 3", "node replace 3", f"node add 4={address}", f"node replace 3 4={address}",
                     "status", "top", "ls", "describe a", "history a", "holds", "waits", "sessions", "watch a",
                     "transfer-leader", "end-session s_1", "force-release a --token 1 --reason r", "backup b",
                     "placement show", "placement sync", "placement move a/ b", "run a -- true",
                     "acquire a --hold-session f", "acquire a --hold-session g --lease 1m", "extend g", "release g"):
            with self.subTest(line):
                name, *rest = line.split()
                done = tool(name, "--endpoints", address, "--timeout", "200ms", *rest, code=69, cwd=self.dir)
                self.assertIn(address, done.stderr)
                self.assertNotIn("no leader", done.stderr)

    def test_a_host_name_shows_the_address_that_was_tried(self):
        address = free_address()
        port = address.rpartition(":")[2]
        said = tool("ls", "--endpoints", f"localhost:{port}", "--timeout", "2s", code=69).stderr
        self.assertRegex(said, rf"connection refused \(tried (127.0.0.1|\[::1\]):{port}\)")
        self.assertNotIn("(tried", tool("ls", "--endpoints", address, "--timeout", "200ms", code=69).stderr)

    def test_init_names_the_cure_for_a_host_whose_name_is_loopback(self):
        (self.dir / "hosts").write_text("127.0.1.1 node1\n")
        on_debian = ["unshare", "--map-root-user", "--mount", "sh", "-ec", 'mount --bind "$0" /etc/hosts; exec "$@"',
                     self.dir / "hosts"]
        if run(*on_debian, "true", code=None).returncode != 0:
            self.skipTest("needs a mount namespace")
        port = free_address().rpartition(":")[2]
        named = self.enterContext(Server(*on_debian, TOOL, "init", f"--peer=1=node1:{port}")).await_log("\n")
        self.assertRegex(named.log(), rf"tried 127.0.1.1:{port}.*/etc/hosts")
        numeric = self.enterContext(Server(TOOL, "init", f"--peer=1=127.0.1.1:{port}")).await_log("\n")
        self.assertNotIn("/etc/hosts", numeric.log())

    def test_a_peer_that_hangs_up_is_not_taken_for_the_first_release(self):
        peer, own = self.enterContext(socket.create_server(("127.0.0.1", 0))), free_address()
        node = self.enterContext(Daemon(
            *SMALL, "--node-id=1", f"--dir={self.dir}/data", "--listen=127.0.0.1:0", "--http-listen=127.0.0.1:0",
            f"--peer-listen={own}", f"--peer=1={own}", f"--peer=2=127.0.0.1:{peer.getsockname()[1]}"))
        self.enterContext(peer.accept()[0]).shutdown(socket.SHUT_WR)
        self.assertNotIn("a5448a7", node.await_log("cannot reach node 2").log())


class MistypedArguments(Case):
    def test_the_command_of_another_service_suggests_ours(self):
        for theirs, ours in ("lock", "run"), ("unlock", "release"), ("list", "ls"), ("member", "node"):
            self.assertIn(f'"fencelock {ours}', tool(theirs, "x", code=64).stderr)

    def test_a_repeated_release_exits_as_its_help_says(self):
        self.acquire("--lease", "1h")
        copy = shutil.copy(self.file, self.dir / "copy")
        bed.tool("release", self.file)
        bed.tool("release", copy)
        code = re.search(r"already deleted, the exit code is (\d+)", tool("release", "--help").stdout)[1]
        bed.tool("release", self.file, code=int(code))

    def force_release(self, name, token):
        said = bed.tool("force-release", name, "--token", token, "--reason", "stuck", code=76).stderr
        self.assertNotIn("lost", said)
        return said

    def test_force_release_tells_a_wrong_name_from_a_wrong_token(self):
        token = self.acquire("--lease", "1h")["token"]
        self.assertIn("Nobody holds", self.force_release(self.name[:-1], token))
        self.assertIn("in use with another token", self.force_release(self.name, token + 1))
        self.assertTrue(self.is_held())

    def test_force_release_recognizes_a_fast_lock(self):
        token = self.acquire("--tier", "fast", "--wait", "1m")["fast_token"]
        self.assertIn("is a fast lock", self.force_release(self.name, token))
        bed.tool("release", self.file)

    def test_the_token_of_a_lease_needs_its_id(self):
        token = self.acquire("--lease", "1h")["token"]
        self.assertIn("add --lease-id", bed.tool("release", "--name", self.name, "--token", token, code=64).stderr)
        self.assertTrue(self.is_held())

    def test_a_cut_off_session_id_loses_no_lock(self):
        held = self.acquire()
        for words in ["end-session"], ["holds"], ["release", "--session"]:
            self.assertRegex(bed.tool(*words, held["session"][:-1], code=76).stderr,
                             "no session with this ID.*complete ID")
        self.assertTrue(self.is_held())
        self.assertEqual(bed.tool("end-session", held["session"]).stderr, "")

    def test_end_session_warns_of_a_lease(self):
        self.acquire("--lease", "1h")
        session, = bed.json("sessions", "--search", self.name)["sessions"]
        self.assertIn("warning: this was a lease", bed.tool("end-session", session["session_id"]).stderr)
        self.assertFalse(self.is_held())

    def test_errors_name_options_instead_of_fields(self):
        for options, expected in {
            "--at-least 31d": "--at-least must be at most 2592000000 ms (30 days)",
            "--wait 31d": "--wait must be at most 2592000000 ms (30 days)",
            "--wait 2d --tier fast": "--wait must be at most 86400000 ms (a day) with tier FAST",
            "--ttl 2h": "--ttl must be between 1",
            "--lease 3h": "--lease must be at most 7200000 ms (2 h)",
            "--take 2": "--take is only valid in mode COUNTED, with a limit",
            "--take 3 --limit 2": "--take must be from 1 to the limit",
            "--shared --tier fast": "the mode (--shared or --limit) must be EXCLUSIVE with tier FAST",
            "--also b --tier fast": "--also) is only valid for tier STRICT",
            "--lease 1m --tier fast": "--lease is only valid for tier STRICT",
            "--also b --newest-only": "--newest-only is not valid for a set",
            "--also a": "--also) has a name twice",
            "--value " + "v" * 1025: "--value is longer",
            "--client-name " + "c" * 129: "--client-name must be at most 128",
        }.items():
            with self.subTest(expected):
                done = bed.tool("acquire", "a", "--hold-session", self.file, *options.split(), code=64)
                self.assertIn(expected, done.stderr)
                if "--lease" not in options:
                    self.assertIn(expected, bed.tool("run", "a", *options.split(), "--", "true", code=64).stderr)

    def test_json_keeps_the_field(self):
        error = bed.json("acquire", "a", "--hold-session", self.file, "--at-least", "31d", code=64)["error"]
        self.assertEqual((error["field"], error["message"].split()[0]), ("min_hold_ms", "min_hold_ms"))


class MissingParts(Case):
    def test_a_transfer_to_an_unknown_node(self):
        self.assertIn("is not a member", bed.tool("transfer-leader", "--to", "9", check=False).stderr)

    def test_describe_says_that_it_shows_the_strict_lock_without_redis(self):
        words = "describe", self.name, "--tier", "fast"
        self.assertNotIn("no Redis", bed.tool(*words).stderr)
        with Bed(1, options=SMALL) as plain:
            self.assertIn("no Redis", plain.tool(*words).stderr)

    def test_a_backup_without_a_leader_blames_no_disk(self):
        with Bed(3, options=SMALL) as cluster:
            survivor = cluster.leader() % 3 + 1
            cluster.kill(*(i for i in cluster.nodes if i != survivor))
            done = cluster.tool("backup", self.file, "--timeout", "500ms", ids=[survivor], check=False)
            self.assertEqual(done.returncode, 69)
            self.assertIn("A majority of the voters must be running", done.stderr)


class FullDisk(Case):
    def assert_fails(self, program, *words):
        with self.subTest(words), open("/dev/full", "w") as full:
            done = subprocess.run([program, *words], stdin=subprocess.DEVNULL, stdout=full, stderr=subprocess.PIPE,
                                  text=True, env=bed.environment(), cwd=self.dir, timeout=120)
            self.assertEqual(done.returncode, 70 if program == TOOL else 1, done.stderr)
            self.assertIn("No space left on device", done.stderr)

    def test_each_command_fails_if_its_result_is_lost(self):
        self.acquire("--lease", "1h")
        for line in ("status", "top", "ls", "describe a", "history a", "holds", "waits", "sessions", "node ls",
                     f"watch {self.name}", "extend lock", "backup b", "backup -", "credential a"):
            self.assert_fails(TOOL, *line.split())
            self.assert_fails(TOOL, *line.split(), "--json")
        for line in ("--help", "--version", "fence mysql", "placement show --json", "cert a", "test-node",
                     "dev --nodes 1 --port 0"):
            self.assert_fails(TOOL, *line.split())
        for name in re.findall(r"(?m)^  ([a-z-]+)  ", output(TOOL, "--help")):
            self.assert_fails(TOOL, name, "--help")
        for line in "--help", "--version", "--check-backup b", "--probe", "--init", "--check-config --gateway":
            self.assert_fails(DAEMON, *line.split(), *bed.cluster_options())

    def test_a_failed_acquire_holds_nothing(self):
        for options in [], ["--lease", "1h"]:
            self.assert_fails(TOOL, "acquire", self.name, "--hold-session", self.file, *options)
            self.assertFalse(self.is_held() or self.file.exists())

    def test_a_failed_credential_leaves_the_file_as_it_was(self):
        self.file.write_text("# no newline")
        self.assert_fails(TOOL, "credential", "ops", "--add", self.file)
        done = tool_with_file_limit(30, "credential", "ops", "--add", self.file, code=70)
        self.assertIn("will not work", done.stderr)
        self.assertEqual(self.file.read_text(), "# no newline")

    def test_a_failed_cert_can_be_repeated(self):
        for name in "with-the-ca", "second":
            done = tool_with_file_limit(400, "cert", name, "--dir", self.dir, code=70)
            self.assertRegex(done.stderr, r"cannot write .*\.crt")
            tool("cert", name, "--dir", self.dir)


class Recovery(Case):
    def setUp(self):
        super().setUp()
        self.backup, self.config, self.data = self.dir / "backup", self.dir / "conf", self.dir / "data"
        peer = free_address()
        self.config.write_text(f"node_id = 1\ncluster = copy\ndir = {self.data}\npeer = 1={peer}\n"
                               f"peer_listen = {peer}\nlisten = 127.0.0.1:0\ndisk_reserve = 4MiB\n")
        bed.tool("backup", self.backup)

    def restore(self, *words, **more):
        return tool("restore", "--config", self.config, *words, **more).stderr

    def start_in_vain(self, *options):
        return run(DAEMON, "--config", self.config, *options, code=1).stderr

    def test_options_may_come_before_the_backup(self):
        self.restore("--leases-ended", self.backup, "--old-ttl", "0")
        self.enterContext(Daemon("--config", self.config)).await_ready()

    def test_usage_errors_name_the_command_that_was_typed(self):
        self.assertIn("fencelock restore: missing argument", self.restore(code=64))
        self.assertIn("only one backup", self.restore("a", "b", code=64))
        self.assertIn('unknown option "--typo"', self.restore("--typo", self.backup, code=64))
        self.assertIn("--node-id is missing", tool("restore", self.backup, "--peer", "1=127.0.0.1:1", code=64).stderr)
        self.assertIn("Usage: fencelock restore", tool("restore", self.backup, "--help").stdout)
        self.assertIn("fencelock init: unknown option", tool("init", "--typo", code=64).stderr)
        self.assertIn(f"fencelock convert: {self.backup} is not a directory",
                      tool("convert", "--config", self.config, self.backup, code=1).stderr)

    def test_init_and_restore_fail_if_the_daemon_is_not_installed(self):
        alone = shutil.copy(TOOL, self.dir)
        for words in ["init"], ["restore", self.backup]:
            done = run("env", f"PATH={self.dir}", alone, *words, "--config", self.config, code=70)
            self.assertIn(f"fencelock {words[0]}: cannot run fencelockd", done.stderr)

    def test_only_a_node_with_peers_is_sent_to_node_replace(self):
        self.restore(self.backup)
        (self.data / "vote").unlink()
        alone = self.start_in_vain()
        self.assertRegex(alone, "vote is missing.*keep the damaged directory.*fencelock restore")
        self.assertNotIn("node replace", alone)
        self.assertIn("node replace", self.start_in_vain(*(f"--peer={i}={free_address()}" for i in (1, 2, 3))))

    def test_a_wrong_path_is_no_disk_error(self):
        for path, cause in (self.backup, "not a directory"), (self.dir / "a/b", "parent directory does not exist"):
            self.assertIn(cause, self.start_in_vain("--dir", path))
            self.assertIn(cause, self.restore(self.backup, "--dir", path, code=1))

    def test_a_missing_chown_is_named(self):
        self.restore(self.backup)
        self.dir.chmod(0o755)
        self.config.chmod(0o644)
        self.data.chmod(0)
        program, user = shutil.copy(DAEMON, self.dir), os.geteuid() or NOBODY  # root may open anything
        for options in ["--config", self.config], ["--check-backup", self.data]:
            self.assertRegex(run("setpriv", f"--reuid={user}", program, *options, code=1).stderr,
                             f"permission denied.*chown -R {user} {self.data}")


if __name__ == "__main__":
    unittest.main()
