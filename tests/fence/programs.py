"""Finds and starts the servers of the stores, on loopback."""
import contextlib
import pathlib
import socket
import subprocess
import tempfile
import time

from fence.sql_fence import PATIENCE_S, ROOT


def free_port():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


def from_conda(*packages):
    """The directory with their programs."""
    return subprocess.check_output([f"{ROOT}/scripts/conda-env", *packages], text=True).strip()


def wait_until(condition, what):
    end = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < end, f"timeout: {what}"
        time.sleep(0.05)


@contextlib.contextmanager
def serving(command, port, **options):
    """Runs a server in a new directory. Enters when the server listens on `port`."""
    def listens():
        assert server.poll() is None, f"{command[0]} ended: {pathlib.Path(log.name).read_text()[-2000:]}"
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with tempfile.TemporaryDirectory(prefix="fl-store-") as directory, tempfile.NamedTemporaryFile() as log:
        with subprocess.Popen(list(map(str, command)), cwd=directory, stdout=log, stderr=log, **options) as server:
            try:
                wait_until(listens, f"{command[0]} listens")
                yield
            finally:
                server.kill()
