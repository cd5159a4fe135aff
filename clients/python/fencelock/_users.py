"""Which thread or task uses a lock object with which hold.

Each user sends a request of its own, so the cluster excludes the users from each other. Two can still be inside at
once: with a semaphore, or after a loss. Each must then see its own token, and release its own hold.
"""
from __future__ import annotations

import asyncio
import contextvars
import threading
import weakref
from typing import List, Optional, Tuple

from . import _native
from ._hold import Hold
from ._interruption import Interruption
from ._listeners import log
from ._origin import Origin
from ._schedulers import green_thread
from ._waiting import running_loop

# Latest first. A task inherits them from the one that creates it, and keeps them after that one has left the lock.
_turns: contextvars.ContextVar[Tuple[Turn, ...]] = contextvars.ContextVar("fencelock.turns", default=())
_TURNS_MAX = 32  # tasks can start each other without end


def thread() -> object:
    return green_thread() or threading.current_thread()


def caller() -> object:
    return (asyncio.current_task() if running_loop() else None) or thread()


class Turn:
    """A caller's use of a lock object, as the tasks that it starts meanwhile remember it."""

    def __init__(self, users: Users, owner: object):
        self.users, self.owner = weakref.ref(users), weakref.ref(owner)
        self.has_failed = False  # by a loss or an exception: those tasks must not continue under a later hold

    def is_of(self, users: Users, owner: object) -> bool:
        return self.users() is users and self.owner() is owner


class User:
    """The caller, from its request until it has released the lock and left `with`."""

    def __init__(self, users: Users, origin: Optional[Origin] = None):
        self.owner, self.thread = caller(), thread()
        self.origin = origin  # of acquire()
        self.hold: Optional[Hold] = None
        self.is_inside = False  # of `with`
        self.is_statement = False  # a real `with`, not a call of __enter__()
        self.generator = 0  # the ID of that statement's frame, if another thread or task can continue it
        self.interruption: Optional[Interruption] = None
        self.turn = users.begin_turn(self.owner)

    @property
    def is_forked(self) -> bool:
        hold = self.hold
        return hold is not None and hold.connection.is_forked


class Users:
    def __init__(self) -> None:
        self.all: List[User] = []  # in the order of their grants
        self._left_at: weakref.WeakKeyDictionary[object, int] = weakref.WeakKeyDictionary()
        self._helped: weakref.WeakKeyDictionary[object, Turn] = weakref.WeakKeyDictionary()

    def begin_turn(self, owner: object) -> Turn:
        turns = _turns.get()
        for turn in turns:
            if turn.is_of(self, owner) and not turn.has_failed:
                return turn
        turn = Turn(self, owner)
        _turns.set((turn, *turns[:_TURNS_MAX]))
        return turn

    def remove(self, user: User) -> None:
        try:
            self.all.remove(user)
        except ValueError:
            pass  # it was never granted the lock
        self._left_at[user.owner] = next(_native.numbers)
        if self.of(user.owner) is None:
            _turns.set(tuple(turn for turn in _turns.get() if not turn.is_of(self, user.owner)))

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
        for turn in _turns.get():
            if turn.users() is self and turn.owner() is not me:
                return next((user for user in others if not turn.has_failed and
                             (user.turn is turn or user.owner is turn.owner())), None)
        return self._help(me, min(others, key=lambda user: user.is_forked)) if others else None

    def _help(self, helper: object, user: User) -> User:
        """Nothing says whether a thread of a pool has begun a new job, or continues that of an earlier holder."""
        earlier, self._helped[helper] = self._helped.get(helper, user.turn), user.turn
        if earlier is not user.turn and earlier.has_failed and (hold := user.hold) is not None:
            log.warning("a thread that worked for a failed holder of %s now sees the next holder's token: if it "
                        "continues the old work, give it the token instead of the lock", hold.name)
        return user

    def acquired_by(self, entering: User) -> Optional[User]:
        """The caller's own acquire(), which `with` can take over. Work may be running under any other hold."""
        for user in self.all.copy():
            if not user.is_inside and user.owner in (entering.owner, entering.thread):
                return user
        return None

    def leaving(self, generator: int) -> Optional[User]:
        """Frameworks end a `with` on another thread or task than the one that began it."""
        me, inside = caller(), [user for user in self.all.copy() if user.is_inside]
        if not inside:  # a context manager that calls acquire() and __exit__()
            return self.current()
        return min(inside, key=lambda user: (user.generator != generator, user.owner is not me))
