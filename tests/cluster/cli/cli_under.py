"""`fencelock run --under`: a command under a lease that its caller holds."""
import json
import os
import pathlib
import re
import subprocess
import tempfile
import time
import unittest

from rig import BIN, PATIENCE, ROOT, TOOL, Bed, free_address, wait_for, within
from rig.proxy import Proxy

# Says "up", and ignores TERM after it has said "term".
STUBBORN = "sh", "-c", "trap 'echo term' TERM; echo up; while :; do sleep 1 & wait; done"


class Under(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Bed(nodes=1))

    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.file, self.name = self.dir / "lock", self._testMethodName

    def tool(self, command, *arguments, code=0, saying=""):
        done = self.cluster.tool(command, "--timeout", "60s", *arguments, code=code)
        self.assertIn(saying, done.stderr)
        return done.stdout

    def lease(self, *options, time="1h"):
        return json.loads(self.tool("acquire", self.name, "--lease", time, "--hold-session", self.file, "--json",
                                    *options))["token"]

    def under(self, *arguments, **expected):
        return self.tool("run", "--under", self.file, *arguments, **expected)

    def start(self, *arguments):
        process = self.enterContext(self.cluster.start_tool(
            "run", "--under", self.file, *arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.PIPE))
        self.assertEqual(within(process.stdout.readline, "the start of the command"), "up\n")
        return process

    def holders(self):
        return [holder["token"] for holder in json.loads(self.tool("describe", self.name, "--json"))["holders"]]

    def test_the_lines_of_the_page_work(self):
        (self.dir / "hotfix").write_text("#!/bin/sh\necho fixed under $FENCELOCK_NAME\n")
        (self.dir / "hotfix").chmod(0o755)
        page = pathlib.Path(ROOT, "docs/guide/run.md").read_text().partition("## Under a lease")[2]
        script = re.search(r"```sh\n(.*?)```", page, re.S)[1] + re.search(r"`(fencelock run hotfix .*?)`\.", page)[1]
        env = dict(self.cluster.environment(), PATH=f"{BIN}:{os.environ['PATH']}")
        said = subprocess.check_output(["sh", "-ec", script], cwd=self.dir, env=env, text=True, timeout=PATIENCE)
        self.assertRegex(said, "\n(fixed under deploy/prod\n){2}$")

    def test_the_command_has_the_token_and_the_slots_and_the_lease_stays(self):
        self.tool("acquire", self.name, "--limit", "4", "--lease", "1h", "--hold-session", self.dir / "first")
        token = self.lease("--limit", "4", "--also-limit", "a=2")
        script = "echo $FENCELOCK_NAME $FENCELOCK_TOKEN $FENCELOCK_SLOTS ${FENCELOCK_SESSION-none}; exit 3"
        said = self.tool("run", "outer", "--", TOOL, "run", "--under", self.file, "--", "sh", "-c", script, code=3)
        self.assertEqual(said, f"{self.name} {token} 1 0 none\n")
        self.assertIn(token, self.holders())

    def test_two_commands_run_together_and_a_killed_tool_leaves_the_lease(self):
        token = self.lease()
        first = self.start("--grace", "100ms", "--", *STUBBORN)
        self.assertEqual(self.under("--", "echo", "too"), "too\n")
        first.kill()
        within(first.stdout.read, "the end of the command")
        self.assertEqual(self.holders(), [token])

    def test_a_release_stops_the_command(self):
        self.lease()
        process = self.start("--grace", "500ms", "--lost-exit-code", "9", "--", *STUBBORN)
        self.tool("release", self.file)
        self.assertIn("lost the lock", process.communicate(timeout=PATIENCE)[1])
        self.assertEqual(process.returncode, 9)

    def test_a_loss_after_the_last_check_is_reported(self):
        self.lease()
        self.under("--", TOOL, "release", self.file, code=76, saying="lost")

    def test_the_command_gets_term_while_the_lease_is_held(self):
        token = self.lease(time="1m")
        script = "trap 'echo term; read x; exit' TERM; echo up; sleep 600 & wait"
        process = self.start("--grace", "48s", "--", "sh", "-c", script)
        self.assertEqual(within(process.stdout.readline, "the signal"), "term\n")
        self.assertEqual(self.holders(), [token])
        self.assertIn("about to end", process.communicate("\n", timeout=PATIENCE)[1])
        self.assertEqual(process.returncode, 76)

    def test_an_extension_lets_the_command_continue(self):
        self.lease(time="1m")
        process = self.start("--grace", "46s", "--", "sh", "-c", "echo up; sleep 14")
        self.tool("extend", self.file, "--lease", "1h")
        self.assertEqual((process.communicate(timeout=PATIENCE)[1], process.returncode), ("", 0))

    def test_without_the_cluster_the_command_continues_until_the_lease_ends(self):
        with Bed(nodes=1) as self.cluster:
            self.lease(time="12s")
            process = self.start("--timeout", "1s", "--", *STUBBORN)
            self.cluster.kill(1)
            self.assertRegex(process.communicate(timeout=PATIENCE)[1], "(?s)cannot check the lease.*about to end")
            self.assertEqual(process.returncode, 76)

    def test_the_command_does_not_start_without_enough_of_its_lease(self):
        ran = self.dir / "ran"
        touch = "--", "touch", ran
        token = self.lease()
        self.under("--grace", "2h", *touch, code=76, saying="Extend the lease")
        self.under("--endpoints", free_address(), "--timeout", "200ms", "--unreachable-exit-code", "8", *touch, code=8)
        text = self.file.read_text()
        self.file.write_text(text.replace("TOKEN=", "TOKEN=1"))
        self.under(*touch, code=76, saying="has ended")
        self.file.write_text(text)
        self.tool("force-release", self.name, "--token", token, "--reason", "over")
        self.under("--lost-exit-code", "9", *touch, code=9)
        self.assertFalse(ran.exists())

    def waiting_lease(self, *options):
        self.tool("acquire", self.name, "--lease=1h", "--hold-session", self.dir / "first")
        job = self.enterContext(self.cluster.start_tool(
            "acquire", self.name, "--lease=1h", "--wait=1h", "--quiet", "--hold-session", self.file, *options,
            stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        wait_for(lambda: "1 waiting" in self.tool("describe", self.name), "the job in the queue")
        return job

    def test_a_lease_that_waits_can_only_be_released(self):
        job = self.waiting_lease()
        self.under("--", "true", code=76, saying="still waiting")
        self.tool("extend", self.file, code=76, saying="still waiting")
        self.tool("release", self.file)
        self.assertEqual(job.wait(PATIENCE), 70)

    def test_a_lease_whose_file_is_deleted_ends_its_wait(self):
        job = self.waiting_lease("--timeout=60s")
        self.file.unlink()
        self.assertEqual(job.wait(PATIENCE), 75)
        self.assertIn("0 waiting", self.tool("describe", self.name))

    def test_a_lease_whose_file_is_deleted_keeps_no_grant(self):
        job = self.waiting_lease("--timeout=60s")
        self.file.unlink()
        self.file.touch()  # of the next job
        self.tool("release", self.dir / "first")
        self.assertEqual((job.wait(PATIENCE), self.holders(), self.file.exists()), (75, [], True))

    def test_a_wait_is_silent_about_a_short_error(self):
        proxy = self.enterContext(Proxy(self.cluster.endpoints()))
        job = self.waiting_lease("--timeout=5s", "--endpoints", proxy.endpoint)
        time.sleep(4.3)  # the library checks the connection once in each timeout
        proxy.is_closed = True
        proxy.disconnect()
        time.sleep(0.9)
        proxy.is_closed = False
        self.tool("release", self.dir / "first")
        self.assertEqual((job.communicate(timeout=PATIENCE)[1], job.returncode), ("", 0))

    def test_wrong_arguments_are_refused(self):
        self.under("--", "true", code=64, saying="No such file or directory. Pass the file of --hold-session")
        self.tool("acquire", self.name, "--hold-session", self.file)
        self.under("--", "true", code=64, saying="stores no lease")
        self.tool("release", self.file)
        self.lease()
        self.under(code=64, saying="missing COMMAND")
        self.under("name", "--", "true", code=64, saying="reads the lock name from its file")
        for option in "--wait=1s", "--shared", "--also=x", "--ttl=5s", "--tier=fast", "--value=x":
            self.under(option, "--", "true", code=64, saying="acquires nothing")


if __name__ == "__main__":
    unittest.main()
