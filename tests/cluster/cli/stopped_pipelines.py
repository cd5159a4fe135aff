"""When `fencelock run` stops a pipeline, the consumer does not take the stop for the end of its input. Each process
has time to react to its signal before the next process gets one. Each test's name is the promise."""
import os
import signal
import sys
import unittest

from rig import PATIENCE, wait_for
from containment import Run
from endings import LONG_GRACE, LONG_TTL, Case

SLOW_SIGNALS = ["env", "LD_PRELOAD=libslow_signals.so"]
PRODUCER = "sh -c 'echo data; exec sleep 600'"
CONSUMER = "sh -c 'read x; echo ready >&2; read x; echo complete >&2'"
# Like ksh, which connects a pipeline with sockets.
OVER_SOCKETS = """import socket, subprocess, sys
ours, theirs = socket.socketpair()
subprocess.Popen("exec " + sys.argv[1], shell=True, stdout=ours)
ours.close()
subprocess.run("exec " + sys.argv[2], shell=True, stdin=theirs)"""
PIPELINES = {
    "plain": f"{PRODUCER} | {CONSUMER}",
    "the consumer is a step of a script": f"{PRODUCER} | ({CONSUMER}; true)",
    "the consumer is the producer's child, as in tar -z": f"exec > >({CONSUMER}); exec {PRODUCER}",
}


class StoppedPipelines(Case):
    def start_script(self, script: str, options: list[str] = LONG_GRACE) -> Run:
        return self.start_ready("bash", "-c", script, options=options, prefix=SLOW_SIGNALS)

    def assert_incomplete(self, run: Run, code: int) -> None:
        self.assertEqual(run.tool.wait(PATIENCE), code)
        self.assertNotIn("complete", run.said())

    def test_after_a_lost_lock(self) -> None:
        over_sockets = f"{sys.executable} -c '{OVER_SOCKETS}' \"{PRODUCER}\" \"{CONSUMER}\""
        for name, script in (PIPELINES | {"over sockets": over_sockets}).items():
            with self.subTest(name):
                run = self.start_script(script)
                self.fake.lose("L", "ops", "stuck")
                self.assert_incomplete(run, 76)

    def test_after_sigterm_has_ended_the_script(self) -> None:
        for name, script in PIPELINES.items():
            with self.subTest(name):
                run = self.start_script(f"({script}); true")
                run.tool.terminate()
                self.assert_incomplete(run, -signal.SIGTERM)

    def test_after_the_grace_period(self) -> None:
        for name, script in PIPELINES.items():
            with self.subTest(name):
                run = self.start_script(f"trap '' TERM; {script}", LONG_TTL)
                self.fake.lose("L", "ops", "stuck")
                self.assert_incomplete(run, 76)

    def test_after_the_supervisor_was_killed(self) -> None:
        run = self.start_script(PIPELINES["plain"])
        os.kill(run.supervisor(), signal.SIGKILL)
        self.assert_incomplete(run, 70)

    def test_a_consumer_that_ignores_sigterm_still_sees_the_end_of_its_input(self) -> None:
        run = self.start_script(f"{PRODUCER} | (trap '' TERM; {CONSUMER})")
        self.fake.lose("L", "ops", "stuck")
        wait_for(lambda: "complete" in run.said(), "the consumer's end")
        self.assertEqual(run.tool.wait(PATIENCE), 76)


if __name__ == "__main__":
    unittest.main()
