"""What a `with` block must know about the program that runs it. Stack frames never choose a hold."""
from __future__ import annotations

import asyncio
import gc
import inspect
import threading
import warnings
import weakref
from types import CodeType, FrameType, MethodType
from typing import Any, Callable, Iterator, Optional, Tuple, cast

from ._listeners import log
from ._waiting import T, call_in_loop

_WRAPPERS = ("__enter__", "__aenter__", "enter_context", "enter_async_context")
_POLL_SECONDS = 0.02  # nothing reports that a generator continues
_loaded = threading.local()


class Block:
    """Pairs __exit__() with its __enter__(), also on another thread or task.

    Python's reference says that `with` loads __exit__ before it calls __enter__, and ExitStack does the same. So each
    load makes a function for one block, and the __enter__() that follows on this thread tells that block its user."""

    def __init__(self, lock: object):
        self.lock = lock  # None at first if it was loaded from the class, which a `with` statement never does
        self.user: Any = None


class _Exit:
    def __init__(self, method: Any):
        self._method = method

    def __get__(self, lock: object, _class: object = None) -> Any:
        def leave(self: object, kind: object, error: object = None, *_: object) -> Any:
            return method(self, kind, error, block.user if block.lock is self else None)

        method, block = self._method, Block(lock)
        _loaded.block = weakref.ref(block)
        return leave if lock is None else MethodType(leave, lock)


def paired(method: Callable[[Any, object, object, Any], T]) -> Callable[[Any, object, object, object], T]:
    """The method gets the user of its block; None if the program calls both methods itself."""
    return cast(Callable[..., T], _Exit(method))


def pair(lock: object, user: Any) -> None:
    block = vars(_loaded).pop("block", lambda: None)()
    if block is not None and block.lock in (lock, None):
        user.is_paired, user.is_statement = True, block.lock is lock
        block.lock, block.user = lock, user


class Origin:
    """The calls that ran during acquire(). Refers to no frame, which would keep its variables alive.

    Only they tell `with lock.acquire():` from a `with` that would release the lock under the caller of acquire()."""

    def __init__(self, acquiring: FrameType):
        self._calls, self._position = list(map(_call_of, _stack(acquiring))), acquiring.f_lasti

    def check_takeover(self, lock: Any, entering: FrameType, is_same_task: bool, is_hold: bool) -> None:
        """These calls may end the hold by entering it, and so may a function that was handed it."""
        while entering.f_code.co_name in _WRAPPERS and entering.f_back and _call_of(entering) not in self._calls:
            entering = entering.f_back
        is_beside = _call_of(entering) in self._calls
        if is_beside and is_hold:
            return
        # At the same position, it is another call that got the same address, such as the next job of a pool.
        is_nested = any(_call_of(frame) == self._calls[0] and frame.f_lasti != self._position
                        for frame in _stack(entering))
        if (not is_hold or is_nested and is_same_task) and not is_beside and not _is_argument(lock, entering):
            raise reentry(lock.name)
        warnings.warn_explicit(
            f"`with` takes over the lock on {lock.name} that {self._calls[0][1].co_name}() acquired, and releases it "
            "at its end: if that is intended, call release() on the hold instead",
            RuntimeWarning, entering.f_code.co_filename, entering.f_lineno,
            registry=entering.f_globals.setdefault("__warningregistry__", {}))


def reentry(name: str) -> RuntimeError:
    return RuntimeError(f"{name} is already acquired by this object, in this thread or task: a lock is not reentrant. "
                        "Release it first, or give each job a lock object of its own")


def _stack(frame: Optional[FrameType]) -> Iterator[FrameType]:
    while frame is not None:
        yield frame
        frame = frame.f_back


def _call_of(frame: FrameType) -> Tuple[int, CodeType]:
    return id(frame), frame.f_code


def _is_argument(value: object, frame: FrameType) -> bool:
    found = inspect.getargvalues(frame)
    return any(found.locals.get(name) is value for name in found.args)


class Interruption:
    """Cancels the body of `async with` when its lock is lost.

    While an asynchronous generator rests at `yield`, its reader runs outside the `async with`. A cancellation there
    would never become LockLost. So a generator is cancelled only while it awaits something."""

    def __init__(self, name: str, entering: Optional[FrameType]):
        self._name, self._loop, self._task = name, asyncio.get_running_loop(), asyncio.current_task()
        self._generator = _generator_of_body(entering)
        self._cancelled: Optional[asyncio.Task[Any]] = None
        self._earlier_cancels = getattr(self._task, "cancelling", int)()  # its clean-up can take a lock, too
        self._has_ended = False

    def request(self) -> None:
        """From any thread."""
        call_in_loop(self._loop, self._cancel)

    def end(self) -> bool:
        """Takes our cancellation back. Returns whether it was the only one; tasks count them since Python 3.11."""
        self._has_ended = True
        if self._cancelled is None:
            return False
        return bool(getattr(self._cancelled, "uncancel", int)() <= self._earlier_cancels)

    def _cancel(self, is_first: bool = True) -> None:
        if self._has_ended or self._cancelled is not None:
            return
        task = self._task
        if self._generator:
            task = next((task for task in asyncio.all_tasks() if _awaits_in(task, self._generator)), None)
        if task is not None:
            self._cancelled = task
            task.cancel()
            return
        if is_first:
            log.warning("the lock on %s was lost while its generator was suspended", self._name)
        self._loop.call_later(_POLL_SECONDS, self._cancel, False)


def _generator_of_body(frame: Optional[FrameType]) -> int:
    """The ID of the frame that has the body, if it is a generator's; else 0. Looks through context managers that wrap
    the lock: they receive the exceptions of their bodies."""
    while frame is not None:
        if frame.f_code.co_flags & inspect.CO_ASYNC_GENERATOR:
            if frame.f_back is None or frame.f_back.f_code.co_name not in _WRAPPERS:
                return id(frame)
        elif frame.f_code.co_name not in _WRAPPERS:
            break
        frame = frame.f_back
    return 0


def _awaits_in(task: asyncio.Task[Any], generator: int) -> bool:
    awaited: Any = task.get_coro()
    while awaited is not None:
        if inspect.iscoroutine(awaited):
            awaited = awaited.cr_await
        elif not inspect.isasyncgen(awaited):  # the result of __anext__() has no attribute for its generator
            awaited = next(filter(inspect.isasyncgen, gc.get_referents(awaited)), None)
        elif id(awaited.ag_frame) == generator:
            return True
        else:
            awaited = awaited.ag_await
    return False
