"""Every command that writes files: who may read them, and whether they are on disk when the command reports success."""
import os
import pathlib
import re
import shutil
import stat
import tempfile
import unittest

from rig import BIN, Bed, Daemon, Dev, call_http, free_address, run, wait_for

# The first pattern that matches counts. All other files and directories are for their owner alone.
MODES = {"*.crt": 0o644, "*.crt.[0-9]": 0o644, "credentials": 0o644, "audit.log": 0o640,
         "ca_only.pem": 0o644, "*.conf": 0o644, "fencelock.env": 0o644,
         "cluster/node-*/*.key": 0o640,  # in a private folder, and for the service's group after a copy
         "previous-*": 0o770,  # a pod may return as another user of the same group
         "dev.json": 0o666, "pid": 0o666}  # no secrets, so the umask decides

RESTORE = f"fencelock restore saved --node-id 1 --dir data --cluster copy --peer 1={free_address()} --old-ttl 0"
# Each command, and what must happen before it.
COMMANDS = {
    "fencelock cert a": "",
    "fencelock cert b --host localhost": "fencelock cert a",
    "fencelock cert a --renew": "fencelock cert a",
    "fencelock cert ca --renew": "fencelock cert a",
    "fencelock cert ca --drop-old": "fencelock cert a && fencelock cert ca --renew",
    "fencelock setup a": "",
    "fencelock credential a --add credentials > secret": "",
    "fencelock credential a --json > secret": "install -m 640 /dev/null secret",
    "fencelock acquire lease/$$ --lease 1m --hold-session in/lease": "mkdir -m 700 in",
    "fencelock backup saved": "",
    "fencelock backup in/saved": "mkdir -m 700 in && touch in/saved in/saved.part",
    "fencelock backup series --keep 1": "mkdir -m 700 series && fencelock backup series --keep 1",
    "fencelock backup - > saved": "",
    "fencelock backup /dev/stdout >> saved": "touch saved",
    "fencelock acquire existing/$$ --lease 1m --hold-session lease": "touch lease",
    RESTORE: "fencelock backup saved",
    "env FENCELOCK_DIR=. FENCELOCK_NODE_ID=1 SET_ASIDE_1=1 fencelock kubernetes prepare":
        "install -m 600 /dev/null log",
}
SYNCS = ("fsync", "fdatasync")


def calls_in(trace):
    """The name and the text of each call."""
    return re.findall(r"(?m)^\d+ +(\w+)\((.*)$", trace)


def lost_in_power_cut(trace, directory):
    """The files and directories whose last change was not synced, or only after a rename."""
    unsynced, early = set(), set()
    for call, text in calls_in(trace):
        opened = re.findall(r"^\d+<(.*?)>", text)
        named = [os.path.normpath(os.path.join(directory, name)) for name in re.findall(r'"(.*?)"', text)]
        if call in SYNCS:
            unsynced -= set(opened)
        elif "write" in call:
            unsynced |= set(opened)
        elif call.startswith("rename"):
            early |= unsynced & {named[0]}
            unsynced |= set(map(os.path.dirname, named))
        elif call.startswith(("mkdir", "symlink")) or "O_CREAT" in text:
            unsynced.add(os.path.dirname(named[-1]))
    return {path for path in unsynced | early if path.startswith(directory)}


class Case(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.addClassCleanup(os.umask, os.umask(0))
        cls.top = os.path.realpath(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.logs = tempfile.mkdtemp(dir=cls.top)
        cls.bed = cls.enterClassContext(Bed(nodes=1, http=True, options=[
            "--audit-log", f"{cls.logs}/audit.log", "--disk-reserve", "4M", "--snapshot-every", "16"]))

    def shell(self, script, directory, **more):
        return run("sh", "-ec", script, cwd=directory,
                   env=self.bed.environment() | {"PATH": f"{BIN}:{os.environ['PATH']}"}, **more)

    def directory_after(self, script):
        directory = tempfile.mkdtemp(dir=self.top)
        self.shell(script, directory)
        return directory


class ForeignFiles(Case):
    CONTENTS = (b"the only copy of the ledger\n", b"# notes\n", b"FENCELOCK_SESSION=1\nDEPLOY=yes\n", b"\x7fELF\0\1",
                b"FENCELOCK_TOKEN=1\nFENCELOCK_SESSION=1\nFENCELOCK_NAME=a\nDEPLOY=yes\n", bytes(200000) + b"data")

    def test_no_command_changes_a_file_that_it_did_not_write(self):
        directory = self.directory_after("fencelock acquire busy --lease 1h --hold-session other")
        # A comment, what a power cut leaves, and the record of a lock.
        accepted = (("credential a --add mine", self.CONTENTS[1]), ("backup new", self.CONTENTS[5]),
                    ("release mine", self.CONTENTS[4]))
        for command in ("acquire free --hold-session mine", "acquire busy --hold-session mine", "release mine",
                        "acquire free --lease 1m --hold-session mine", "backup mine", "backup new",
                        "credential a --add mine"):
            name = "new.part" if command == "backup new" else "mine"
            for content in self.CONTENTS:
                if (command, content) in accepted:
                    continue
                with self.subTest(command, content=content[:40]):
                    path = pathlib.Path(directory, name)
                    path.write_bytes(content)
                    done = self.shell(f"fencelock {command}", directory, code=None)
                    self.assertNotEqual(done.returncode, 0)
                    self.assertIn(name, done.stderr)
                    self.assertEqual((path.read_bytes(), stat.S_IMODE(path.stat().st_mode)), (content, 0o666))
                    path.unlink()

    def test_release_frees_the_lock_and_keeps_a_file_with_added_text(self):
        for name, how in ("added/1", ""), ("added/2", "--lease 1m"), ("added/3", "--also added/4"):
            with self.subTest(how):
                directory = self.directory_after(
                    f"fencelock acquire {name} {how} --hold-session ledger; echo 1,pay,100 >> ledger\n"
                    f"fencelock release ledger; fencelock run {name} -- true")
                self.assertIn("1,pay,100\n", pathlib.Path(directory, "ledger").read_text())

    def test_empty_files_and_those_of_an_earlier_run_are_reused(self):
        for script in ("f=$(mktemp -p .); fencelock acquire empty --hold-session $f; fencelock release $f",
                       "fencelock acquire again --hold-session a; cp a b; fencelock release a\n"
                       "fencelock acquire again --hold-session b; fencelock release b",
                       "touch a; fencelock backup a; head -c 5 a > a.part; fencelock backup a",
                       "head -c 4096 /dev/zero > a.part; fencelock backup a",
                       "echo '# clients' > a; fencelock credential x --add a; fencelock credential y --add a"):
            with self.subTest(script):
                self.directory_after(script)

    def test_a_node_deletes_only_its_own_temporary_files(self):
        directory = pathlib.Path(tempfile.mkdtemp(dir=self.top))
        for name in "report.tmp", "photo.damaged", "vote.tmp":
            (directory / name).write_text("text")
        peer = free_address()
        with Daemon("--node-id=1", "--dir", directory, "--bootstrap", f"--peer=1={peer}", "--peer-listen", peer,
                    "--listen=127.0.0.1:0", "--disk-reserve=4M") as daemon:
            daemon.await_ready()
        self.assertEqual({path.name for path in directory.iterdir() if path.read_bytes() == b"text"},
                         {"report.tmp", "photo.damaged"})


class Modes(Case):
    def check_modes(self, directory):
        paths = [path for path in pathlib.Path(directory).rglob("*") if not path.is_symlink()]
        self.assertTrue(paths)
        for path in paths:
            private = 0o700 if path.is_dir() else 0o600
            wanted = next((mode for pattern, mode in MODES.items() if path.match(pattern)), private)
            self.assertEqual(oct(stat.S_IMODE(path.stat().st_mode)), oct(wanted), path)

    def test_files_of_commands(self):
        for command, before in COMMANDS.items():
            with self.subTest(command):
                self.check_modes(self.directory_after(f"{before}\n{command}"))

    def test_a_new_key_does_not_take_the_mode_of_a_leftover(self):
        self.check_modes(self.directory_after(
            "fencelock cert a && touch certs/ca.key.$$.new && exec fencelock cert ca --renew"))

    @unittest.skipIf(os.geteuid(), "needs root to give a file to another user")
    def test_a_readable_file_of_another_user_gets_no_secret(self):
        directory = self.directory_after("touch theirs; chown 1 theirs")
        unprivileged = "setpriv --bounding-set=-fowner fencelock"
        for command in "backup - > theirs", "credential a > theirs", "acquire theirs --hold-session theirs":
            done = self.shell(f"{unprivileged} {command}", directory, code=70)
            self.assertIn("other users could read", done.stderr)
            self.assertEqual(os.path.getsize(f"{directory}/theirs"), 0)
        self.shell(f"chmod 600 theirs; {unprivileged} backup - > theirs; test -s theirs", directory)

    def test_the_file_of_a_session(self):
        directory = self.directory_after("touch session; fencelock acquire kept --hold-session session")
        self.addCleanup(self.shell, "fencelock release session", directory)
        self.check_modes(directory)

    def test_files_of_a_node(self):
        data, audit = pathlib.Path(self.bed.nodes[1].dir, "data"), pathlib.Path(self.logs, "audit.log")
        self.check_modes(self.logs)
        audit.unlink()  # as a rotation does
        self.directory_after("fencelock backup saved")
        wait_for(lambda: call_http(self.bed.http[1], "LockService/OpenSession") and any(data.glob("snapshot-*")),
                 "a snapshot")
        wait_for(audit.exists, "a new audit log")
        self.bed.terminate(1)
        self.addCleanup(self.bed.start, 1)
        self.assertEqual(stat.S_IMODE(data.stat().st_mode), 0o700)
        self.check_modes(data)
        self.check_modes(self.logs)

    def test_files_of_a_development_cluster(self):
        directory = self.directory_after("")
        with Dev(nodes=1, dir=f"{directory}/dev", tls=True, options=["--redis"]):
            pass
        self.check_modes(directory)

    def test_a_link_does_not_redirect_a_key_or_a_backup(self):
        for link, command, code in (("certs/b.key", "cert b", 70), ("certs/b.crt", "cert b", 70),
                                    ("certs/ca.key.new", "cert ca --renew", 0), ("saved.part", "backup saved", 70)):
            with self.subTest(link):
                directory = self.directory_after(f"fencelock cert a; echo mine > other; ln -s $PWD/other {link}")
                self.shell(f"fencelock {command}", directory, code=code)
                self.assertEqual(pathlib.Path(directory, "other").read_bytes(), b"mine\n")


@unittest.skipIf(run("strace", "true", code=None).returncode, "this machine does not allow ptrace")
class Syncs(Case):
    def trace(self, command, prepared, options, **more):
        """Runs the command in a copy of the directory."""
        directory = shutil.copytree(prepared, tempfile.mkdtemp(dir=self.top), dirs_exist_ok=True)
        done = self.shell(f"strace -f --seccomp-bpf -y -s0 -o {self.top}/trace {options} {command}", directory, **more)
        shutil.rmtree(directory)
        return done, pathlib.Path(self.top, "trace").read_text(), directory

    def test_success_means_that_every_change_was_synced(self):
        for command, before in COMMANDS.items():
            with self.subTest(command):
                prepared = self.directory_after(before)
                _, trace, directory = self.trace(command, prepared,
                                                 "-z -e 'trace=/write|sync$|^(open|rename|mkdir|symlink)'")
                self.assertEqual(lost_in_power_cut(trace, directory), set())
                syncs = [call for call, _ in calls_in(trace) if call in SYNCS]
                self.assertTrue(syncs)
                for at, call in enumerate(syncs, 1):
                    fault = f"-e trace={call} -e inject={call}:error=EIO:when={syncs[:at].count(call)}"
                    done, trace, _ = self.trace(command, prepared, fault, code=None)
                    self.assertNotEqual(done.returncode, 0, trace)
                    self.assertRegex(done.stderr, "(?i)input/output|I/O")

    def test_a_lease_id_is_on_disk_before_the_request_is_sent(self):
        fault = "-P $PWD/lease -e trace=fsync -e inject=fsync:error=EIO:when=1"
        self.trace("fencelock acquire unsent --lease 1h --hold-session lease", self.directory_after("touch lease"),
                   fault, code=70)
        self.assertEqual(self.bed.json("describe", "unsent")["holders"], [])

    def test_a_file_system_that_cannot_sync_directories_takes_backups(self):
        fault = "-P $PWD -e trace=fsync -e inject=fsync:error=EINVAL"
        self.assertIn("INJECTED", self.trace("fencelock backup saved", self.directory_after(""), fault)[1])


if __name__ == "__main__":
    unittest.main()
