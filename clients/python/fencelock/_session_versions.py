"""Refuses a write to a row with a version_id_col that has changed since the session read it before the claim.

A claim reloads the version, so SQLAlchemy's own check no longer protects values that the program read earlier. A
correct program that reads again after the claim makes the same calls, so the error is retryable.
"""
from importlib import import_module
from typing import Any
from weakref import WeakKeyDictionary

from ._errors import FenceError


def _version_attribute(state: Any) -> str:
    return str(state.mapper.get_property_by_column(state.mapper.version_id_col).key)


class EarlierVersions:
    """Remembers the version_id_col values that a session's objects had before the claims of one transaction."""

    def __init__(self) -> None:
        self._of_state: WeakKeyDictionary[Any, object] = WeakKeyDictionary()

    def remember(self, session: Any) -> None:
        for state in session.identity_map.all_states():
            if state.mapper.version_id_col is not None and _version_attribute(state) in state.dict:
                self._of_state.setdefault(state, state.dict[_version_attribute(state)])

    def check_before_flush(self, session: Any) -> None:
        if not self._of_state:
            return
        for instance in (*session.dirty, *session.deleted):
            state = import_module("sqlalchemy").inspect(instance)
            if state not in self._of_state:
                continue
            if self._of_state[state] not in state.attrs[_version_attribute(state)].load_history().non_added():
                raise FenceError(f"this session loaded an object of {type(instance).__name__} before the claim, and "
                                 "its version_id_col has changed since, so this write may be based on outdated values. "
                                 "Roll back and retry. If you use only values that you read after the claim, call "
                                 "session.expire_all() before the claim", reason="OUTDATED_READ")
            del self._of_state[state]
