"""Shows type checkers the options of a function that passes `**options` on. Changes nothing at run time."""
from __future__ import annotations

from typing import TYPE_CHECKING, Any, Callable, Iterable, Protocol, TypeVar, Union

from ._values import Member

R = TypeVar("R", covariant=True)

if TYPE_CHECKING:
    from typing_extensions import Concatenate, ParamSpec  # type checkers contain it; Python 3.9 lacks both

    P = ParamSpec("P")

    class LockAll(Protocol[P, R]):
        def __call__(self, names: Iterable[Union[str, Member]], *_: P.args, **options: P.kwargs) -> R: ...


def parameters_of(_: Callable[P, object]) -> Callable[[Callable[..., R]], Callable[P, R]]:
    return lambda method: method


def names_and_options_of(_: Callable[Concatenate[Any, str, P], object]) -> Callable[[Callable[..., R]], LockAll[P, R]]:
    return lambda method: method
