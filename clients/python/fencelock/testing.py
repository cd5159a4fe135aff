"""A temporary Fencelock node for your application's tests. With pytest, use the fixture `fencelock_node`.

    with fencelock.testing.Node() as node:
        node.hold("invoice/1")
        assert settle(node.client(), "1") == "busy"
"""
import contextlib
import os
import subprocess
import threading
from typing import Any

from ._arguments import text
from ._client import Client
from ._errors import Error, InvalidArgument
from ._running_node import RunningNode
from ._waiting import Closable

__all__ = ["Node"]


def _find_tool() -> str:
    """Returns the path of the `fencelock` program.

    It looks in the package fencelock-server before PATH, because editors often run tests without activating the virtual
    environment.
    """
    from importlib import metadata  # Imported here, because the import is slow.

    if directory := os.environ.get("FENCELOCK_BIN"):
        return os.path.join(directory, "fencelock")
    with contextlib.suppress(metadata.PackageNotFoundError):
        for file in metadata.files("fencelock-server") or []:
            if file.name == "fencelock" and os.path.exists(path := str(file.locate())):
                return path
    return "fencelock"


class Node(Closable):
    """A real node on a free port, without TLS or Redis. When you close it or this process exits, it stops and
    deletes its data.

    It looks for `fencelock` and `fencelockd` in the directory FENCELOCK_BIN, in the package fencelock-server, and on
    your PATH. To use a node that is already running, set FENCELOCK_TEST_NODE=HOST:PORT (see docs/guide/testing.md)."""

    def __init__(self) -> None:
        self._cleanup = contextlib.ExitStack()
        self._running: RunningNode | None = None
        self.endpoints = os.environ.get("FENCELOCK_TEST_NODE", "")
        if self.endpoints:
            self._running = RunningNode(self.endpoints)
            self._cleanup.callback(self._running.close)
            return
        if os.name == "nt":
            raise Error("Fencelock has no server for Windows: start a node in WSL or with Fencelock's compose.yaml, "
                        "and set FENCELOCK_TEST_NODE=HOST:PORT")
        tool = _find_tool()
        try:
            self._process = subprocess.Popen([tool, "test-node"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        except OSError as error:
            raise Error(f"cannot start {tool}: {error.strerror}; install the package fencelock-server from "
                        "`make dist`, or set FENCELOCK_BIN. On macOS, start Fencelock's compose.yaml, and set "
                        "FENCELOCK_TEST_NODE=127.0.0.1:3362") from None
        assert self._process.stdin is not None and self._process.stdout is not None
        self._commands, self._answers = self._process.stdin, self._process.stdout
        self._cleanup.callback(self._stop)
        self._asking = threading.Lock()
        self.endpoints = self._answers.readline().decode().strip()
        if not self.endpoints:
            self.close()
            raise Error(f"`{tool} test-node` did not start: see its standard error")

    def client(self, **options: Any) -> Client:
        """Returns a new client for this node. The client is closed when the node is closed."""
        client = Client(self.endpoints, **options)
        self._cleanup.callback(client.close)
        if self._running is not None:
            self._running.adopt(client)
        return client

    def redirect(self, client: Client) -> None:
        """Points an existing client, including its locks and decorators, at this node until the node is closed. Use
        it for a client that your module creates at import time."""
        own = self.client()
        if self._running is not None:
            self._running.adopt(client)
        for name in "_settings", "_connection":
            self._cleanup.callback(setattr, client, name, getattr(client, name))
            setattr(client, name, getattr(own, name))

    def hold(self, name: str) -> None:
        """Makes the lock busy: another client holds it until free()."""
        self._ask(b"hold", name)

    def free(self, name: str) -> None:
        self._ask(b"free", name)

    def lose(self, name: str) -> None:
        """Takes a lock from its holders, and ends its minimum hold. The holders are notified a moment later."""
        self._ask(b"lose", name)

    def reset(self) -> None:
        """Ends all locks, leases and minimum holds, so that the next test starts clean. With FENCELOCK_TEST_NODE,
        reset() and close() end only the locks that this process has taken since it created this Node."""
        self._ask(b"reset")

    def close(self) -> None:
        self._cleanup.close()

    def _stop(self) -> None:
        # Closing the node's input would not stop it, because forked children may keep that pipe open.
        self._process.terminate()
        self._process.wait()
        self._answers.close()
        with contextlib.suppress(BrokenPipeError):
            self._commands.close()

    def _ask(self, verb: bytes, *names: str) -> None:
        if self._running is not None:
            getattr(self._running, verb.decode())(*names)
            return
        line = b" ".join([verb, *(text(name, "name") for name in names)])
        if b"\n" in line or b"\r" in line:
            raise InvalidArgument("name has a control character", field="name")
        answer = ""
        with self._asking, contextlib.suppress(BrokenPipeError, ValueError):
            self._commands.write(line + b"\n")
            self._commands.flush()
            answer = self._answers.readline().decode(errors="replace").strip()
        if answer != "ok":
            raise Error(f"cannot {line.decode()}: {answer.removeprefix('error ') or 'the node has stopped'}")
