"""Which thread or task uses a lock object with which hold.

Each user sends a request of its own, so the cluster excludes the users from each other. Two can still be inside at
once: with a semaphore, or after a loss. Each must then see its own token, and release its own hold.
"""
from __future__ import annotations

import asyncio
import contextvars
import threading
import weakref
from typing import Any, List, Optional, Tuple

from . import _native
from ._hold import Hold
from ._interruption import Interruption
from ._schedulers import green_thread
from ._waiting import running_loop

# The callers that acquired locks in this context, latest first. A task inherits it from the one that creates it.
_lineage: contextvars.ContextVar[Tuple[weakref.ref[Any], ...]] = contextvars.ContextVar("fencelock.lineage", default=())
_LINEAGE_MAX = 8  # tasks can start each other without end


def thread() -> object:
    return green_thread() or threading.current_thread()


def caller() -> object:
    return (asyncio.current_task() if running_loop() else None) or thread()


class User:
    """The caller, from its request until it has released the lock and left `with`."""

    def __init__(self) -> None:
        self.owner, self.thread = caller(), thread()
        self.hold: Optional[Hold] = None
        self.is_inside = False  # of `with`
        self.is_statement = False  # a real `with`, not a call of __enter__()
        self.generator = 0  # the ID of that statement's frame, if another thread or task can continue it
        self.interruption: Optional[Interruption] = None
        reference, lineage = weakref.ref(self.owner), _lineage.get()
        if reference not in lineage:
            _lineage.set((reference, *lineage[:_LINEAGE_MAX]))

    @property
    def is_forked(self) -> bool:
        hold = self.hold
        return hold is not None and hold.connection.is_forked


class Users:
    def __init__(self) -> None:
        self.all: List[User] = []  # in the order of their grants
        self._left_at: weakref.WeakKeyDictionary[object, int] = weakref.WeakKeyDictionary()

    def remove(self, user: User) -> None:
        try:
            self.all.remove(user)
        except ValueError:
            pass  # it was never granted the lock
        self._left_at[user.owner] = next(_native.numbers)

    def of(self, owner: object) -> Optional[User]:
        for user in self.all.copy():
            if user.owner is owner:
                return user
        return None

    def current(self) -> Optional[User]:
        """The caller, or the user for which it works: the one that started its task, else the oldest. A caller that
        competed with a request does not work for it."""
        me = caller()
        own = self.of(me)
        if own is not None:
            return own
        left_at = self._left_at.get(me, 0)
        others = [user for user in self.all.copy() if (hold := user.hold) is None or hold.number > left_at]
        for ancestor in _lineage.get():
            for user in others:
                if user.owner is ancestor():
                    return user
        return min(others, key=lambda user: user.is_forked) if others else None

    def adopt(self, entering: User) -> Optional[User]:
        """Hands `with` the hold from the caller's own acquire(). Work may be running under any other hold."""
        for user in self.all.copy():
            if not user.is_inside and user.owner in (entering.owner, entering.thread):
                user.owner, user.is_inside = entering.owner, True
                return user
        return None

    def leaving(self, generator: int) -> Optional[User]:
        """Frameworks end a `with` on another thread or task than the one that began it."""
        me, inside = caller(), [user for user in self.all.copy() if user.is_inside]
        if not inside:  # a context manager that calls acquire() and __exit__()
            return self.current()
        return min(inside, key=lambda user: (user.generator != generator, user.owner is not me))
