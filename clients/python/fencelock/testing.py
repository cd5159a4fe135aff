"""A throw-away node for the tests of an application. With pytest, use the fixture `fencelock_node`.

    with fencelock.testing.Node() as node:
        node.hold("invoice/1")
        assert settle(node.client(), "1") == "busy"
"""
from __future__ import annotations

import contextlib
import os
import subprocess
import threading
from typing import Any, List

from ._arguments import text
from ._client import Client
from ._errors import Error, InvalidArgument
from ._waiting import Closable

__all__ = ["Node"]


class Node(Closable):
    """A real node on a free port, without TLS and Redis. It ends with close() or with this process, and deletes its
    data. Needs `fencelock` and `fencelockd` in the directory FENCELOCK_BIN, else on PATH."""

    def __init__(self) -> None:
        tool = os.path.join(os.environ.get("FENCELOCK_BIN", ""), "fencelock")
        try:
            self._process = subprocess.Popen([tool, "test-node"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        except OSError as error:
            raise Error(f"cannot start {tool}: {error.strerror}; install Fencelock, or set FENCELOCK_BIN") from None
        assert self._process.stdin is not None and self._process.stdout is not None
        self._commands, self._answers = self._process.stdin, self._process.stdout
        self._clients: List[Client] = []
        self._asking = threading.Lock()
        self.endpoints = self._answers.readline().decode().strip()
        if not self.endpoints:
            self.close()
            raise Error(f"`{tool} test-node` did not start: see its standard error")

    def client(self, **options: Any) -> Client:
        """A client that is closed with the node."""
        client = Client(self.endpoints, **options)
        self._clients.append(client)
        return client

    def hold(self, name: str) -> None:
        """Makes the lock busy: another client holds it until free()."""
        self._ask(b"hold", name)

    def free(self, name: str) -> None:
        self._ask(b"free", name)

    def lose(self, name: str) -> None:
        """Takes the lock from its holders, as an operator does. They learn it a moment later."""
        self._ask(b"lose", name)

    def close(self) -> None:
        while self._clients:
            self._clients.pop().close()
        self._process.terminate()  # forked children may keep its input open
        self._process.wait()
        self._answers.close()
        with contextlib.suppress(BrokenPipeError):
            self._commands.close()

    def _ask(self, verb: bytes, name: str) -> None:
        line = verb + b" " + text(name, "name")
        if b"\n" in line or b"\r" in line:
            raise InvalidArgument("name has a control character", field="name")
        answer = ""
        with self._asking, contextlib.suppress(BrokenPipeError, ValueError):
            self._commands.write(line + b"\n")
            self._commands.flush()
            answer = self._answers.readline().decode(errors="replace").strip()
        if answer != "ok":
            raise Error(f"cannot {line.decode()}: {answer.removeprefix('error ') or 'the node has stopped'}")
