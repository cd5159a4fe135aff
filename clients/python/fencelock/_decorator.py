"""Runs functions and coroutine functions under a lock."""
from __future__ import annotations

import contextlib
import contextvars
import functools
import inspect
import re
import string
from typing import TYPE_CHECKING, Any, Callable, Iterator, TypeVar, cast

from ._arguments import wrong_type
from ._errors import InvalidArgument, InvalidType

if TYPE_CHECKING:
    from ._lock import Lock

F = TypeVar("F", bound=Callable[..., Any])
_current: contextvars.ContextVar[Lock] = contextvars.ContextVar("fencelock.current_lock")


def current_lock() -> Lock:
    """The lock of the innermost running function that a lock or Client.locked() decorates."""
    try:
        return _current.get()
    except LookupError:
        raise RuntimeError("current_lock() works only inside a function that a lock decorates") from None


def decorate(function: F, lock_for: Callable[..., Lock]) -> F:
    """`lock_for` gets the arguments of each call."""
    if not callable(function):
        raise wrong_type(function, "function", "a function")
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise _runs_later(function)

    def call(*args: Any, **kwargs: Any) -> Any:
        with lock_for(*args, **kwargs) as lock, _as_current(lock):
            return _finished(function, function(*args, **kwargs))

    async def call_async(*args: Any, **kwargs: Any) -> Any:
        async with lock_for(*args, **kwargs) as lock:
            with _as_current(lock):
                return _finished(function, await function(*args, **kwargs))

    is_async = inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(type(function).__call__)
    return cast(F, functools.wraps(function)(call_async if is_async else call))


def name_from_arguments(template: str, function: Callable[..., Any]) -> Callable[..., str]:
    signature = inspect.signature(function)
    for _, field, _, _ in string.Formatter().parse(template):
        if field is not None and re.split(r"[.\[]", field)[0] not in signature.parameters:
            raise InvalidArgument(f"name has {{{field}}}, which is not among the parameters {signature}", field="name")

    def name(*args: Any, **kwargs: Any) -> str:
        bound = signature.bind(*args, **kwargs)
        bound.apply_defaults()
        return template.format_map(bound.arguments)

    return name


@contextlib.contextmanager
def _as_current(lock: Lock) -> Iterator[None]:
    previous = _current.set(lock)
    try:
        yield
    finally:
        _current.reset(previous)


def _finished(function: object, result: object) -> object:
    """Another decorator can hide what kind of function it wraps."""
    if inspect.iscoroutine(result):
        result.close()
    elif not inspect.isgenerator(result) and not inspect.isasyncgen(result):
        return result
    raise _runs_later(function)


def _runs_later(function: object) -> InvalidType:
    return InvalidType(f"{getattr(function, '__qualname__', function)} returns a generator or coroutine, which would "
                       "run after the release: take the lock inside it", field="function")
