"""Implements the commands of `fencelock test-node` for a node that is already running, and that other programs may be
using.
"""
import contextlib
import json
import os
import threading

from . import _lock
from ._client import Client
from ._errors import Error, LockLost
from ._hold import Hold
from ._listeners import log
from ._native import lib
from ._values import members_of

_open: list[RunningNode] = []
_guard = threading.RLock()  # Protects _open, and the `taken` dictionary of each RunningNode in it.


def _note_grant(client: Client, hold: Hold) -> None:
    """Records a grant in the RunningNode that owns `client`, or in all open ones if none owns it."""
    with _guard:
        for node in [node for node in _open if client in node.clients] or _open:
            for member in members_of(hold.result):
                node.taken.setdefault(member.name, set()).add(lib.fl_lock_token(hold.result))


class RunningNode:
    def __init__(self, endpoints: str):
        self._client = Client(endpoints, name="test-node", ttl=60, timeout=60)
        self._http = os.environ.get("FENCELOCK_TEST_HTTP") or endpoints.rpartition(":")[0] + ":3364"
        self._holds: dict[str, _lock.Lock] = {}
        self.clients = [self._client]
        self.taken: dict[str, set[int]] = {}  # The tokens that this process has been granted, by lock name.
        with _guard:
            _open.append(self)
            _lock.on_grant = _note_grant

    def adopt(self, client: Client) -> None:
        self.clients.append(client)

    def hold(self, name: str) -> None:
        self._holds[name] = self._client.lock(name).acquire()

    def free(self, name: str) -> None:
        if name not in self._holds:
            raise Error(f"the test node does not hold {name}")
        with contextlib.suppress(LockLost):
            self._holds.pop(name).release()

    def lose(self, name: str) -> None:
        if not (tokens := self._tokens(name)):
            raise Error(f"nobody holds {name}")
        for token in tokens:
            self._force_release(name, token)

    def reset(self) -> None:
        for name in list(self._holds):
            self.free(name)
        for name, tokens in self._take_own().items():
            for token in tokens & self._tokens(name):
                self._force_release(name, token)

    def close(self) -> None:
        try:
            self.reset()
        except Error as error:
            log.warning("cannot release this test's locks, so the next test may inherit them: %s", error)
        finally:
            with _guard:
                _open.remove(self)
            self._client.close()

    def _take_own(self) -> dict[str, set[int]]:
        """Returns and forgets the grants that this object must release.

        A grant that another open RunningNode has also recorded is left for that object to release.
        """
        with _guard:
            taken, self.taken = self.taken, {}
            return {name: tokens.difference(*(node.taken.get(name, ()) for node in _open))
                    for name, tokens in taken.items()}

    def _tokens(self, name: str) -> set[int]:
        found = self._client.describe(name)
        return {each.token for each in (*found.holders, *found.blockers) if each.kind != "reserved"}

    def _force_release(self, name: str, token: int) -> None:
        from http.client import HTTPConnection, HTTPException  # Imported here, because the import is slow.

        body = json.dumps({"name": name, "token": token, "by": "test-node", "reason": "lost for a test"})
        try:
            with contextlib.closing(HTTPConnection(self._http, timeout=60)) as http:
                http.request("POST", "/v1/AdminService/ForceRelease", body, {"Content-Type": "application/json"})
                answer = http.getresponse().read().decode()
        except (HTTPException, OSError) as error:
            raise Error(f"cannot simulate the loss of {name}: no HTTP answer from {self._http}; set "
                        "FENCELOCK_TEST_HTTP to the node's HTTP port") from error
        if token in self._tokens(name):
            raise Error(f"cannot simulate the loss of {name}: {answer}")
