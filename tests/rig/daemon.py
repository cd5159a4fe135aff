"""One `fencelockd`, as a node or as a gateway."""
import contextlib
import os
import signal
import subprocess
import time

from .paths import DAEMON
from .processes import Server, stat_of
from .waiting import needed_daemons

SURVIVED_SIGNALS = {signal.SIGHUP, signal.SIGSTOP, signal.SIGCONT}


class Daemon(Server):
    """with Daemon("--config", path).await_ready() as daemon: daemon.grpc"""

    def __init__(self, *options, program=DAEMON, through=(), **more):
        """`through` is a command that runs it, such as unshare."""
        super().__init__(*through, program, *options, stdout=subprocess.PIPE, **more)

    def await_queued_lines(self):
        """An answer can overtake a line that was logged before it. The log has the daemon's second thread."""
        tasks, end = f"/proc/{self.pid}/task", time.monotonic() + 1  # a busy log is never idle
        with contextlib.suppress(OSError, IndexError):
            while stat_of(f"{tasks}/{os.listdir(tasks)[1]}")[0] in "RD" and time.monotonic() < end:
                time.sleep(0.001)

    def log(self):
        self.await_queued_lines()
        return super().log()

    def await_ready(self):
        """Then `grpc` and `http` are the addresses at which it listens."""
        line = self.stdout.readline()
        self.stdout.close()  # it says no more
        if not line.startswith("ready"):
            raise AssertionError(f"fencelockd does not start, exit code {self.wait(30)}: {self.log()[-500:]}")
        told = dict(word.split("=", 1) for word in line.split() if "=" in word)
        self.grpc, self.http = told["grpc"], told.get("http")
        needed_daemons.add(self)
        return self

    def expect_end(self):
        """From now on, the test's waits continue if it ends. Stopping it, killing it and wait() imply this."""
        needed_daemons.discard(self)

    def send_signal(self, number):
        if number not in SURVIVED_SIGNALS:
            self.expect_end()
        super().send_signal(number)

    def wait(self, timeout=None):
        self.expect_end()
        return super().wait(timeout)
