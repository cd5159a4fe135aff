"""The lines of docs/guide/run.md for a job with an agent, a deploy and a service, each beside a control."""
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import unittest

from rig import BIN, PATIENCE, ROOT, Bed, Process, run, wait_for
from rig.processes import stat_of

# Prints the name of each signal. Linux delivers a pending SIGTERM before SIGWINCH, which has a higher number.
PRINTS_SIGNALS = f"""#!{sys.executable}
import os, signal
awaited = signal.SIGTERM, signal.SIGWINCH, signal.SIGUSR1
signal.pthread_sigmask(signal.SIG_BLOCK, awaited)
print(os.getpid(), flush=True)
while (number := signal.sigwait(awaited)) != signal.SIGUSR1:
    print(number.name, flush=True)
"""


def line_of(heading):
    section = pathlib.Path(ROOT, "docs/guide/run.md").read_text().partition(f"# {heading}\n")[2]
    return re.search(r"fencelock run .* -- .*", section)[0]


def signals_before_sigwinch(job):
    received = []
    while (name := job.stdout.readline()) not in ("SIGWINCH\n", ""):
        received.append(name)
    return received


class Recipes(unittest.TestCase):
    def setUp(self):
        self.bed = self.enterContext(Bed(nodes=1))
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.env = self.bed.environment() | {"PATH": f"{self.dir}:{BIN}:{os.environ['PATH']}",
                                             "GNUPGHOME": str(self.dir)}

    def install(self, name, text):
        (self.dir / name).write_text(text)
        (self.dir / name).chmod(0o755)

    def start(self, line):
        """The programs are in the test's folder, and the next night comes at once."""
        line = re.sub(r"/usr/[a-z/]*bin/|--at-least 5m", "", line).replace(" -- ", " --timeout 60s --ttl 5m -- ")
        return self.enterContext(Process("sh", "-c", f"exec {line}", cwd=self.dir, env=self.env,
                                         stdout=subprocess.PIPE, stderr=subprocess.PIPE, start_new_session=True))

    def install_signing_job(self, name):
        self.addCleanup(run, "gpgconf", "--kill", "all", env=self.env)
        self.install(name, """#!/bin/sh -e
            [ -e backup.gpg ] || gpg --batch --passphrase "" --quick-gen-key backup ed25519 >log 2>&1
            echo data | gpg --batch --sign >backup.gpg 2>log
            echo signed""")

    def output_of(self, line):
        job = self.start(line)
        output, said = job.communicate(timeout=PATIENCE)
        self.assertEqual(job.returncode, 0, said)
        return output

    def test_a_job_that_signs_runs_each_night(self):
        self.install_signing_job("signed-backup")
        self.assertEqual([self.output_of(line_of("A job that starts an agent")) for _ in range(2)], ["signed\n"] * 2)

    def test_control_under_the_line_for_mail_the_agent_keeps_the_lock(self):
        self.install_signing_job("send-mail")
        self.assertIn("gpg-agent", self.start(line_of("Cron")).stderr.readline())
        self.assertEqual(self.output_of(line_of("Cron").replace("--wait 1m", "")), "")

    def test_only_the_line_for_mail_lets_a_forked_delivery_finish(self):
        self.install("send-mail", "#!/bin/sh\n(sleep 1 && echo delivered) &")
        self.assertEqual(self.output_of(line_of("Cron")), "delivered\n")
        self.install("signed-backup", "#!/bin/sh\n(sleep 30 && echo delivered) &")
        self.assertEqual(self.output_of(line_of("A job that starts an agent")), "")

    def signals_of_a_cancellation(self, line, is_witness_killed=False):
        """`fencelock` is held up meanwhile, so that its signal cannot merge with the runner's."""
        job = self.start(line)
        program = int(job.stdout.readline())
        if is_witness_killed:
            _, witness = pathlib.Path(f"/proc/{job.pid}/task/{job.pid}/children").read_text().split()
            os.kill(int(witness), signal.SIGKILL)
        job.send_signal(signal.SIGSTOP)
        wait_for(lambda: stat_of(f"/proc/{job.pid}")[0] == "T", "fencelock to stop")
        os.killpg(job.pid, signal.SIGTERM)
        os.kill(program, signal.SIGWINCH)
        received = signals_before_sigwinch(job)
        job.send_signal(signal.SIGWINCH)
        job.send_signal(signal.SIGCONT)
        received += signals_before_sigwinch(job)
        os.kill(program, signal.SIGUSR1)
        self.assertEqual(job.wait(PATIENCE), 0)
        return received + job.stdout.readlines()

    def test_a_cancelled_deploy_gets_one_sigterm(self):
        for program, heading in ("tofu", "Terraform and OpenTofu"), ("deploy.sh", "Scripts and CI jobs"):
            self.install(program, PRINTS_SIGNALS)
            self.assertEqual(self.signals_of_a_cancellation(line_of(heading)), ["SIGTERM\n"])

    def test_control_without_the_witness_it_gets_two(self):
        self.install("tofu", PRINTS_SIGNALS)
        self.assertEqual(self.signals_of_a_cancellation(line_of("Terraform and OpenTofu"), is_witness_killed=True),
                         ["SIGTERM\n"] * 2)

    def stop_service(self, script):
        """As with KillMode=mixed, only `fencelock` gets the signal. The server drains until SIGUSR1."""
        self.install("server", PRINTS_SIGNALS)
        self.install("mydb", f"#!/bin/sh\n{script}\n")
        unit = self.start(line_of("systemd"))
        server = int(unit.stdout.readline())
        unit.terminate()
        return unit, server

    def test_a_service_behind_exec_may_drain_for_longer_than_the_grace_period(self):
        unit, server = self.stop_service("exec server")
        self.assertEqual(unit.stdout.readline(), "SIGTERM\n")
        self.assertRaises(subprocess.TimeoutExpired, unit.wait, 3)
        os.kill(server, signal.SIGUSR1)
        self.assertEqual(unit.wait(PATIENCE), 0)

    def test_control_without_exec_it_is_killed(self):
        unit, server = self.stop_service("server")
        unit.wait(PATIENCE)
        self.assertFalse(os.path.exists(f"/proc/{server}"))


if __name__ == "__main__":
    unittest.main()
