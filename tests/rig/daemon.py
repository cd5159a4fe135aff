"""One `fencelockd`, as a node or as a gateway."""
import subprocess

from .paths import DAEMON
from .processes import Server


class Daemon(Server):
    """with Daemon("--config", path).await_ready() as daemon: daemon.grpc"""

    def __init__(self, *options, program=DAEMON, through=(), **more):
        """`through` is a command that runs it, such as unshare."""
        super().__init__(*through, program, *options, stdout=subprocess.PIPE, **more)

    def await_ready(self):
        """Then `grpc` and `http` are the addresses at which it listens."""
        line = self.stdout.readline()
        self.stdout.close()  # it says no more
        if not line.startswith("ready"):
            raise AssertionError(f"fencelockd does not start, exit code {self.wait(30)}: {self.log()[-500:]}")
        told = dict(word.split("=", 1) for word in line.split() if "=" in word)
        self.grpc, self.http = told["grpc"], told.get("http")
        return self
