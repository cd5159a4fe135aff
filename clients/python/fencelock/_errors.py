"""The package's exceptions. They are ordinary values: make them from a text, copy them, pickle them."""
from __future__ import annotations

from typing import Any, Dict, List, Literal, Optional, Type, Union

from . import _native
from ._values import Holder, LostCause

Info = Union[str, _native.ErrorInfo]
Commit = Literal["not_committed", "unknown", "committed"]  # each outweighs those before it
CLOSED, CONFLICT, FORKED = -14, -28, -29


class Error(Exception):
    """`code` is FL_E_* of fencelock.h, `reason` the server's constant, `retry_after` the server's advice in seconds."""

    code: int = 0
    reason: str = ""

    def __init__(self, info: Info = "", *, code: int = 0, reason: str = "", retry_after: float = 0):
        if isinstance(info, _native.ErrorInfo):
            code, reason, retry_after = info.code, info.reason.decode(), info.retry_after_ms / 1000
            info = info.message.decode(errors="replace")
        super().__init__(info)
        self.code, self.reason, self.retry_after = code or self.code, reason or self.reason, retry_after


class LockTimeout(Error):
    """The lock was not granted within `wait`. `holder` has it, if that is known."""

    code = -15

    def __init__(self, info: Info = "", *, holder: Optional[Holder] = None, **details: Any):
        super().__init__(info, **details)
        if isinstance(info, _native.ErrorInfo) and (info.holder.token or info.holder.fast_token.value):
            holder = Holder._from(info.holder)
        self.holder = holder


class Superseded(Error):
    """A later request with newest_only took the place of this one. Do not retry: the older work would run last."""

    code, reason = -32, "SUPERSEDED"


class LockLost(Error):
    """The lock is no longer held. Another client may hold it. `cause` says why, if that is known.
    `commit` says what became of the hold's fenced transactions."""

    code, reason = -20, "LOST"

    def __init__(self, info: Info = "", *, cause: Optional[LostCause] = None, commit: Commit = "unknown",
                 **details: Any):
        super().__init__(info, **details)
        self.cause, self.commit = cause, commit


class LostAfterCommit(Error):
    """The lock was lost, but the work has finished, and its fenced transaction is committed. Do not repeat it."""

    reason = "LOST_AFTER_COMMIT"

    def __init__(self, info: Info = "", *, cause: Optional[LostCause] = None, **details: Any):
        super().__init__(info, **details)
        self.cause = cause


class Unavailable(Error):
    """The cluster cannot answer at present: unreachable, without a leader, full, or over a limit. Retry later."""

    code = -16


class PermissionDenied(Error):
    """The credential or certificate was refused, or does not allow this."""

    code = -17


class InvalidArgument(Error, ValueError):
    """`field` is the name of the argument."""

    code, reason = -2, "INVALID_ARGUMENT"

    def __init__(self, info: Info = "", *, field: str = "", **details: Any):
        super().__init__(info, **details)
        self.field: str = info.field.decode() if isinstance(info, _native.ErrorInfo) else field


class InvalidType(InvalidArgument, TypeError):
    """An argument has the wrong type."""


class ClientClosed(Error, ValueError):
    """The client was closed before or during the call."""

    code, reason = CLOSED, "CLOSED"


_CLASSES: Dict[int, Type[Error]] = {
    -2: InvalidArgument, -8: Unavailable, CLOSED: ClientClosed, -15: LockTimeout, -16: Unavailable,
    -17: PermissionDenied, -19: LockLost, -20: LockLost, -21: LockLost, -25: LockTimeout, -26: Unavailable,
    -27: Unavailable, -30: PermissionDenied, -31: PermissionDenied, -32: Superseded}


def error_from(info: _native.ErrorInfo) -> Error:
    return _CLASSES.get(info.code, Error)(info)


def errors_in(error: Any) -> List[Any]:
    """The error itself, or those of an exception group, as from asyncio.TaskGroup."""
    return [each for part in error.exceptions for each in errors_in(part)] if _is_group(error) else [error]


def refuse_inner_finish(name: str, error: Any) -> None:
    """For the error that ends a block. Outside, an inner block's LostAfterCommit would say that it has finished."""
    if error is not None and any(isinstance(each, LostAfterCommit) for each in errors_in(error)):
        raise _cut_short(name, error) from error


def _cut_short(name: str, error: Any) -> Any:
    if _is_group(error):
        return error.derive([_cut_short(name, part) for part in error.exceptions])
    if not isinstance(error, LostAfterCommit):
        return error
    lost = LockLost(f"{name}: the work was cut short by the loss of another lock, after a commit under that lock",
                    cause=error.cause, commit="committed")
    lost.__cause__ = error
    return lost


def _is_group(error: object) -> bool:
    """Before Python 3.11, the class comes from a package."""
    return any(base.__name__ == "BaseExceptionGroup" for base in type(error).__mro__)


def forked(what: str) -> Error:
    return Error(f"{what} belongs to the parent process: start it after fork()", code=FORKED, reason="FORKED")
