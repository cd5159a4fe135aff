"""The fixture `fencelock_node`. pytest finds it through the wheel's entry point, or `-p fencelock.pytest_plugin`."""
import os
from collections.abc import Iterator

import pytest

from .testing import Node

_CLIENT_VARIABLES = tuple("FENCELOCK_" + name for name in ("CA", "CERT", "KEY", "SERVER_NAME", "CREDENTIAL", "REDIS"))


def _node(monkeypatch: pytest.MonkeyPatch) -> Iterator[Node]:
    """A new node for this test. A Client() that the test creates without endpoints connects to it."""
    for variable in [variable for variable in os.environ if variable.startswith(_CLIENT_VARIABLES)]:
        monkeypatch.delenv(variable)
    with Node() as node:
        monkeypatch.setenv("FENCELOCK_ENDPOINTS", node.endpoints)
        yield node


fencelock_node = pytest.fixture(name="fencelock_node")(_node)
