"""Derives methods from others, so that each operation and each list of options is written once."""
from __future__ import annotations

import asyncio
import functools
import inspect
from typing import TYPE_CHECKING, Any, Callable, Iterable, Protocol, TypeVar, Union, cast

from ._values import Member
from ._waiting import Steps, T, run

R = TypeVar("R", covariant=True)
F = TypeVar("F", bound=Callable[..., Any])

if TYPE_CHECKING:
    # Python 3.9 lacks both names, but type checkers always include typing_extensions.
    from typing_extensions import Concatenate, ParamSpec

    P = ParamSpec("P")

    class LockAll(Protocol[P, R]):
        def __call__(self, names: Iterable[Union[str, Member]], *_: P.args, **options: P.kwargs) -> R: ...


def blocking(operation: Callable[P, Steps[T]]) -> Callable[P, T]:
    return functools.wraps(operation)(lambda *args, **kwargs: run(operation(*args, **kwargs)))


def steps_of(method: Callable[P, T]) -> Callable[P, Steps[T]]:
    """Returns the generator function that a @blocking method wraps."""
    return cast("Callable[P, Steps[T]]", cast(Any, method).__wrapped__)


def parameters_of(_: Callable[P, object]) -> Callable[[Callable[..., R]], Callable[P, R]]:
    """A decorator that tells type checkers that a method with `**options` has the same parameters as the given
    function.
    """
    return lambda method: method


def names_and_options_of(_: Callable[Concatenate[Any, str, P], object]) -> Callable[[Callable[..., R]], LockAll[P, R]]:
    return lambda method: method


def mark_as_coroutine_function(function: F) -> F:
    """For unittest.mock, among others. Before Python 3.12, only asyncio has such a mark."""
    if hasattr(inspect, "markcoroutinefunction"):
        inspect.markcoroutinefunction(function)
    else:
        vars(function)["_is_coroutine"] = vars(asyncio.coroutines)["_is_coroutine"]
    return function
