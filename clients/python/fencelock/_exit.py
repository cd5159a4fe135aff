"""The end of the interpreter, with clients that are still open.

Both steps are destructors. An atexit function would be too early: other such functions still use their locks.
"""
from __future__ import annotations

import atexit
import os
import sys
import threading
from typing import Any, Callable, Dict

from . import _native
from ._call import Call
from ._connection import Closing, connections
from ._native import lib
from ._schedulers import Scheduler


class _Parking(Call):
    def on_done(self, *_: Any) -> None:
        self.finish()
        Scheduler().new_queue().get()


class _StopCallbacks:
    """A callback into an interpreter that has ended crashes the process. So each callback thread gets a callback that
    never returns. Heartbeats continue."""

    def __del__(self) -> None:
        is_exit = sys._getframe().f_back is None  # else the program has cleared the atexit functions
        if not is_exit or not _native.handlers and threading.active_count() == 1:
            return
        for handler in _native.handlers.copy().values():
            if isinstance(handler, Closing) and handler.pid == os.getpid():
                handler.wait(Scheduler())
        for connection in list(connections):
            parking = _Parking(connection.handle)
            parking.start(lib.fl_describe_async, b"exit", 0, 0)  # any call will do
            parking.cancel()
            parking.wait(Scheduler())


class _ReleaseLocks:
    """Releases the locks that are still held, once daemon threads have stopped."""

    def __init__(self) -> None:
        self._handlers: Dict[int, Any] = _native.handlers
        self._lib = lib

    def __del__(self, is_finalizing: Callable[[], bool] = sys.is_finalizing) -> None:
        for handler in self._handlers.copy().values() if is_finalizing() else ():
            is_due = getattr(handler, "is_released_at_exit", False) and self._lib.fl_lock_remaining_ms(handler.result)
            if is_due and self._lib.fl_release(handler.result, None) < 0:
                return  # each further lock could take the whole timeout


def install() -> None:
    atexit.register(id, _StopCallbacks())  # Python drops the argument after the last atexit function
    # Python always clears sys, whereas the library's callbacks can keep our modules' variables alive.
    vars(sys).setdefault("_fencelock_release_locks", _ReleaseLocks())
