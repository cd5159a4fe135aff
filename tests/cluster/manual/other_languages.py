"""The programs of docs/guide/other-languages.md, built and run with the commands of that page."""
import os
import pathlib
import re
import shlex
import shutil
import sqlite3
import subprocess
import tempfile
import unittest

from rig import BUILD, PATIENCE, ROOT, TOOL, Bed, Process, free_address, metrics, output, run, wait_for

NAME = "payout/batch"
PAGE = pathlib.Path(ROOT, "docs/guide/other-languages.md").read_text()
LIBRARY = f"{BUILD}/src/client"


def commands_under(heading):
    """The lines of the section's last block of shell commands."""
    section = PAGE.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(r"```sh\n(.*?)```", section, re.S)[-1].splitlines()


class Language:
    heading = None
    settings = {}

    @classmethod
    def setUpClass(cls):
        directory = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.dir = shutil.copytree(f"{ROOT}/examples/languages", f"{directory}/copy")
        cls.env = dict(os.environ, LD_LIBRARY_PATH=LIBRARY, LIBRARY_PATH=LIBRARY) | cls.settings
        cls.env["PATH"] = f"{os.path.dirname(TOOL)}:{cls.env['PATH']}"
        *builds, cls.pipeline = commands_under(cls.heading)
        for build in builds:
            run("sh", "-c", build, cwd=cls.dir, env=cls.env, timeout=900)

    def setUp(self):
        self.bed = self.enterContext(Bed(nodes=1))
        pathlib.Path(self.dir, "pay.db").unlink(missing_ok=True)
        run("sh", "-ec", "\n".join(commands_under("Before you run one")), cwd=self.dir, env=self.env)
        self.db = sqlite3.connect(f"{self.dir}/pay.db", timeout=PATIENCE, isolation_level=None)
        self.addCleanup(self.db.close)

    def start(self, endpoints):
        return self.enterContext(Process(
            *shlex.split(self.pipeline.split("|")[1]), cwd=self.dir, env=self.env | {"FENCELOCK_ENDPOINTS": endpoints},
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE))

    def begin_payment(self, program, invoice):
        """Returns when the program has checked its lock."""
        print(invoice, file=program.stdin, flush=True)
        self.assertRegex(program.stdout.readline(), rf"^paying {invoice} with token \d+\n$")

    def paid(self):
        return [invoice for invoice, in self.db.execute("SELECT invoice FROM paid ORDER BY 1")]

    def take_lock(self, wait_ms):
        stub = self.bed.lock(1)
        return stub.Acquire(2 * PATIENCE, session_id=stub.create_session(ttl_ms=600000), name=NAME, wait_ms=wait_ms)

    def assert_fails(self, program, words, more_input=""):
        self.assertIn(words, program.communicate(more_input, timeout=PATIENCE)[1])
        self.assertEqual(program.returncode, 1)

    def test_it_waits_for_the_lock_pays_and_releases(self):
        stub, token = self.bed.lock(1), self.take_lock(0).token
        program = self.start(self.bed.endpoints())
        wait_for(lambda: stub.Describe(name=NAME).waiter_count, "the program to wait")
        stub.Release(name=NAME, token=token)
        program.communicate("1\n2\n2\n", timeout=PATIENCE)
        self.assertEqual((program.returncode, self.paid()), (0, [1, 2]))
        hold = stub.History(name=NAME).holds[0]
        self.assertEqual((hold.token, hold.cause), (token + 1, 1))  # RELEASED

    def test_a_signal_ends_its_wait(self):
        self.take_lock(0)
        program = self.start(self.bed.endpoints())
        wait_for(lambda: self.bed.lock(1).Describe(name=NAME).waiter_count, "the program to wait")
        program.terminate()
        self.assertNotEqual(program.wait(15), 0)  # its wait would last 30 s

    def test_it_shows_the_message_of_the_library(self):
        self.assert_fails(self.start("127.0.0.1:port"), "127.0.0.1:port")

    def test_it_keeps_its_lock_if_one_of_two_gateways_freezes(self):
        gateways = [self.enterContext(self.bed.gateway("--http-listen", free_address())) for _ in range(2)]
        program = self.start(",".join(gateway.grpc for gateway in gateways))
        self.begin_payment(program, 1)
        next(gateway for gateway in gateways if metrics(gateway.http)["fencelock_gateway_streams"]).stop()
        self.assertFalse(self.take_lock(12000).granted)  # longer than the TTL
        program.communicate("2\n", timeout=PATIENCE)
        self.assertEqual((program.returncode, self.paid()), (0, [1, 2]))

    def test_it_takes_no_step_beside_the_next_holder_if_its_only_gateway_freezes(self):
        gateway = self.enterContext(self.bed.gateway())
        program = self.start(gateway.grpc)
        self.begin_payment(program, 1)
        gateway.stop()
        self.assertTrue(self.take_lock(60000).granted)
        self.assert_fails(program, "the lock is lost", "2\n")
        self.assertEqual(self.paid(), [1])

    def test_the_fence_refuses_it_after_a_pause_between_check_and_write(self):
        program = self.start(self.bed.endpoints())
        # The program must not write before it is paused, nor be paused with a read lock, which would block our commit.
        self.db.execute("BEGIN EXCLUSIVE")
        self.begin_payment(program, 1)
        program.stop()
        self.db.execute("INSERT INTO fencelock_claim VALUES (?, ?)", (NAME, self.take_lock(60000).token))
        self.db.execute("COMMIT")
        program.cont()
        self.assert_fails(program, "stale token")
        self.assertEqual(self.paid(), [])


class Php(Language, unittest.TestCase):
    heading = "PHP"


class Ruby(Language, unittest.TestCase):
    heading = "Ruby"


class Rust(Language, unittest.TestCase):
    heading = "Rust"
    settings = {"PATH": "/usr/bin:/bin"}  # Debian's compiler


class CSharp(Language, unittest.TestCase):
    heading = "C#"

    @classmethod
    def setUpClass(cls):
        programs = output(f"{ROOT}/scripts/conda-env", "dotnet-sdk=10", timeout=900).strip()
        root = os.path.realpath(f"{programs}/../lib/dotnet")
        home = cls.enterClassContext(tempfile.TemporaryDirectory())
        # The build asks no server, and leaves no process behind.
        cls.settings = {"PATH": f"{root}:{os.environ['PATH']}", "DOTNET_ROOT": root, "DOTNET_CLI_HOME": home,
                        "DOTNET_CLI_TELEMETRY_OPTOUT": "1", "DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE": "1",
                        "DOTNET_GENERATE_ASPNET_CERTIFICATE": "false", "DOTNET_SYSTEM_GLOBALIZATION_INVARIANT": "1",
                        "RestoreSources": home, "NuGetAudit": "false", "UseSharedCompilation": "false",
                        "MSBUILDDISABLENODEREUSE": "1"}
        super().setUpClass()


class Layout(unittest.TestCase):
    def test_the_structures_have_the_sizes_that_the_page_names(self):
        sizes = re.findall(r"`(fl_\w+)` \((\d+)\s+bytes\)", PAGE)
        self.assertEqual(len(sizes), 2)
        checks = "".join(f'_Static_assert(sizeof(struct {name}) == {size}, "");' for name, size in sizes)
        run("cc", "-fsyntax-only", f"-I{ROOT}/include", "-include", "fencelock/fencelock.h", "-xc", "-", input=checks)


if __name__ == "__main__":
    unittest.main(verbosity=2)
