"""Tells `with lock.acquire():` from a `with lock:` that would release the lock under the caller of acquire().

Both call acquire() and then __enter__() on its result, so only the stack tells them apart. It never chooses a hold.
"""
from __future__ import annotations

import inspect
import itertools
import warnings
from types import CodeType, FrameType
from typing import TYPE_CHECKING, Iterator, Optional, Tuple

if TYPE_CHECKING:
    from ._lock import Lock

_WRAPPERS = ("__enter__", "__aenter__", "enter_context", "enter_async_context")
_POOL = "concurrent/futures/thread.py"


class Origin:
    """The calls that ran during acquire(). Refers to no frame, which would keep its variables alive."""

    def __init__(self, acquiring: FrameType):
        self._calls, self._position = list(map(_call_of, _stack(acquiring))), acquiring.f_lasti

    def check_takeover(self, lock: Lock, entering: FrameType, is_same_task: bool, is_kept_elsewhere: bool) -> None:
        """These calls may end the hold with `with`. In any other function, that can be meant or a mistake. So it can if
        the program has kept the hold, and enters the lock object: work may have got that hold."""
        while entering.f_code.co_name in _WRAPPERS and entering.f_back and _call_of(entering) not in self._calls:
            entering = entering.f_back
        is_beside = _call_of(entering) in self._calls
        if is_beside and not is_kept_elsewhere:
            return
        # At the same position, it is another call that got the same address, such as the next job of a pool.
        is_nested = any(_call_of(frame) == self._calls[0] and frame.f_lasti != self._position
                        for frame in _stack(entering))
        if is_nested and is_same_task and not is_beside and not _is_argument(lock, entering):
            raise reentry(lock.name)
        warnings.warn_explicit(
            f"`with` takes over the lock on {lock.name} that {self._calls[0][1].co_name}() acquired, and releases it "
            "at its end: if that is intended, call release() on the hold instead",
            RuntimeWarning, entering.f_code.co_filename, entering.f_lineno,
            registry=entering.f_globals.setdefault("__warningregistry__", {}))

    def is_of_ended_job(self, frame: FrameType) -> bool:
        """Whether a pool ran acquire() in an earlier job than `frame`. Its thread may serve another caller now."""
        job = list(itertools.takewhile(lambda call: not call[1].co_filename.endswith(_POOL), self._calls))
        return job != self._calls and not any(_call_of(running) in job for running in _stack(frame))


def reentry(name: str) -> RuntimeError:
    return RuntimeError(f"{name} is already acquired by this object, in this thread or task: a lock is not reentrant")


def _stack(frame: Optional[FrameType]) -> Iterator[FrameType]:
    while frame is not None:
        yield frame
        frame = frame.f_back


def _call_of(frame: FrameType) -> Tuple[int, CodeType]:
    return id(frame), frame.f_code


def _is_argument(value: object, frame: FrameType) -> bool:
    found = inspect.getargvalues(frame)
    return any(found.locals.get(name) is value for name in found.args)
