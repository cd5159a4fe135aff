"""Derives methods from others, so that each operation and each list of options is written once."""
import functools
from collections.abc import Callable, Iterable
from typing import Any, Concatenate, Protocol, TypeVar, cast

from ._values import Member
from ._waiting import Steps, run

F = TypeVar("F", bound=Callable[..., Any])


class LockAll[**P, R](Protocol):
    def __call__(self, names: Iterable[str | Member], *_: P.args, **options: P.kwargs) -> R: ...


def blocking[**P, T](operation: Callable[P, Steps[T]]) -> Callable[P, T]:
    return functools.wraps(operation)(lambda *args, **kwargs: run(operation(*args, **kwargs)))


def steps_of[**P, T](method: Callable[P, T]) -> Callable[P, Steps[T]]:
    """Returns the generator function that a @blocking method wraps."""
    return cast("Callable[P, Steps[T]]", cast(Any, method).__wrapped__)


def parameters_of[**P, R](_: Callable[P, object]) -> Callable[[Callable[..., R]], Callable[P, R]]:
    """A decorator that tells type checkers that a method with `**options` has the same parameters as the given
    function.
    """
    return lambda method: method


def names_and_options_of[**P, R](
        _: Callable[Concatenate[Any, str, P], object]) -> Callable[[Callable[..., R]], LockAll[P, R]]:
    return lambda method: method
