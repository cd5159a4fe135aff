"""Handles the exit of the interpreter while clients are still open.

A native thread that calls into an exiting interpreter can crash the process, whereas Python stops a daemon thread
safely. An atexit function therefore sends each callback thread into a Python function that never returns. That function
keeps running the callbacks, because later atexit functions can still use their locks.
"""
import atexit
import contextlib
import ctypes
import queue
import sys
import threading
from collections.abc import Callable
from typing import Any

from . import _native
from ._call import Call
from ._connection import Closing, Connection, connections
from ._errors import CLOSED
from ._native import Handle, lib
from ._schedulers import Scheduler

_POLL_SECONDS = 0.002
# This binding of fl_client_dispatch() keeps the GIL, so that the interpreter cannot shut down between two callbacks.
_dispatch = ctypes.PYFUNCTYPE(None, ctypes.c_void_p)(("fl_client_dispatch", lib))
is_exiting = False
# Keeps the connections alive during the exit. A garbage-collected connection would close, which causes callbacks.
_kept: list[Connection] = []
_adoptions: dict[Handle, _Adoption] = {}


class _Adoption(Call):
    """Takes over a client's callback thread: its own callback never returns, and dispatches all later callbacks."""

    def request(self) -> None:
        # Leak the client on purpose, because fl_client_free() would wait forever for the callback thread.
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(self.target))
        # The request does not matter. It only has to cause a callback.
        self.start(lib.fl_describe_async, b"exit", 0, 0)
        self.cancel()
        if self.info.code == CLOSED:
            self.is_set = False
            # This is the only call that still causes a callback on a closed client.
            self.start_plain(lib.fl_client_close_async)
        self.wait(Scheduler())

    def on_done(self, *_: Any) -> None:
        self.finish()
        # Waiting on an empty queue replaces time.sleep(), which gevent and eventlet patch.
        never_filled = Scheduler().new_queue()
        while True:
            _dispatch(self.target)
            with contextlib.suppress(queue.Empty):
                never_filled.get(timeout=_POLL_SECONDS)


def adopt(client: Handle) -> None:
    """Takes over the client's callback thread, unless that is already done. Call it before each use of a client while
    is_exiting is true.
    """
    if not sys.is_finalizing() and _adoptions.setdefault(client, adoption := _Adoption(client)) is adoption:
        adoption.request()


def _begin_exit() -> None:
    global is_exiting
    is_exiting = True
    _kept.extend(connections)
    # Otherwise no callback can come. Skipping the adoption keeps unused clients from connecting.
    if _native.handlers or threading.active_count() > 1:
        closing = [handler.target for handler in _native.handlers.copy().values() if isinstance(handler, Closing)]
        for client in closing + [connection.handle for connection in _kept]:
            adopt(client)


class _ReleaseLocks:
    """Releases the locks that are still held, once daemon threads have stopped. If Python does not run this
    destructor, they expire after the TTL."""

    def __init__(self) -> None:
        self._handlers: dict[int, Any] = _native.handlers
        self._lib, self._pointer = lib, ctypes.c_void_p

    def __del__(self, is_finalizing: Callable[[], bool] = sys.is_finalizing) -> None:
        handlers = self._handlers.copy().values() if is_finalizing() else ()
        due = [handler.result.pointer for handler in handlers
               if getattr(handler, "is_released_at_exit", False) and self._lib.fl_lock_remaining_ms(handler.result)]
        self._lib.fl_release_together((self._pointer * len(due))(*due), len(due))


def install() -> None:
    atexit.register(_begin_exit)
    main = threading.main_thread()
    # The package is being imported by an atexit function.
    if threading.get_ident() == main.ident and not main.is_alive():
        _begin_exit()
    # Store the object in sys, which Python always clears at exit, so that its destructor runs. The library's callbacks
    # can keep the variables of our own modules alive.
    vars(sys).setdefault("_fencelock_release_locks", _ReleaseLocks())
