"""The package's exceptions. Like built-in exceptions, they can be created from a message, copied and pickled."""
from typing import TYPE_CHECKING, Any, Literal

from . import _native
from ._values import Holder, LostCause

if TYPE_CHECKING:
    from ._work_record import WorkRecord

Info = str | _native.ErrorInfo
# The outcome of a fenced transaction. When outcomes are combined, the one that is later in this list wins.
Commit = Literal["not_committed", "unknown", "committed"]
# When a loss may be retried: by default, only with is_retryable(after_commit=True), or not at all.
Retry = Literal["always", "after_commit", "never"]
CLOSED, STALE, CONFLICT, FORKED = -14, -19, -28, -29


class Error(Exception):
    """The base class of Fencelock's exceptions.

    code         The C library's error code (FL_E_* in fencelock.h).
    reason       The server's name for the error, such as "SESSION_NOT_FOUND".
    retry_after  How many seconds the server recommends waiting before a retry.
    """

    code: int = 0
    reason: str = ""

    def __init__(self, info: Info = "", *, code: int = 0, reason: str = "", retry_after: float = 0):
        if isinstance(info, _native.ErrorInfo):
            code, reason, retry_after = info.code, info.reason.decode(), info.retry_after_ms / 1000
            info = info.message.decode(errors="replace")
        super().__init__(info)
        self.code, self.reason, self.retry_after = code or self.code, reason or self.reason, retry_after


class LockTimeout(Error):
    """The lock was not granted within `wait`. `holder` identifies the current holder, if known."""

    code = -15

    def __init__(self, info: Info = "", *, holder: Holder | None = None, **details: Any):
        super().__init__(info, **details)
        if isinstance(info, _native.ErrorInfo) and (info.holder.token or info.holder.fast_token.value):
            holder = Holder._from(info.holder)
        self.holder = holder


class Superseded(Error):
    """A later `newest_only` request replaced this one in the queue. Do not retry, or your older work would run after
    the newer work."""

    code, reason = -32, "SUPERSEDED"


class LockLost(Error):
    """You no longer hold the lock, and another client may have it. `cause` gives the reason, if known. `commit`
    reports whether a fenced transaction was committed under the lock."""

    code, reason = -20, "LOST"
    __slots__ = "_records", "_retry"

    def __init__(self, info: Info = "", retry: Retry = "always", *, cause: LostCause | None = None,
                 commit: Commit = "unknown", **details: Any):
        super().__init__(info, **details)
        self.cause, self.commit = cause, commit
        # The work that this error covers. It is asked late, because a transaction that is open now may yet roll back.
        self._records: frozenset[WorkRecord] = frozenset()
        self._retry = retry  # The most that the records may allow.

    @property
    def args(self) -> tuple[Any, ...]:
        """Celery rebuilds an error from these alone, so they also say if it is not retryable."""
        retry = self._allowed_retry()
        return super().args if retry == "always" else (str(self), retry)

    @args.setter
    def args(self, args: tuple[Any, ...]) -> None:
        Exception.__init__(self, *args)

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), super().args, vars(self) | {"_retry": self._allowed_retry()}

    def _allowed_retry(self) -> Retry:
        may_be_done = self.commit == "committed" or any(each.may_be_done for each in self._records)
        return "after_commit" if may_be_done and self._retry == "always" else self._retry


class FenceError(Error):
    """The fence cannot protect this transaction.

    `reason` is IN_TRANSACTION, NO_TRANSACTION, TRANSACTION_ENDED, BLOCKED, NO_KIT, NOT_CLAIMED, OTHER_CONNECTION,
    OTHER_DATABASE or OUTDATED_READ. With S3, MongoDB and DynamoDB, it can also be NOT_FENCED, NO_CONDITIONS or
    NO_RECORD."""


class Unavailable(Error):
    """The cluster is unreachable, has no leader, is full, or has reached a limit. Retry later."""

    code = -16


class PermissionDenied(Error):
    """The credential or certificate was rejected, or does not permit this call."""

    code = -17


class InvalidArgument(Error, ValueError):
    """An argument is invalid. `field` is its name."""

    code, reason = -2, "INVALID_ARGUMENT"

    def __init__(self, info: Info = "", *, field: str = "", **details: Any):
        super().__init__(info, **details)
        self.field: str = info.field.decode() if isinstance(info, _native.ErrorInfo) else field


class InvalidType(InvalidArgument, TypeError):
    """An argument has the wrong type."""


class InvalidAttribute(InvalidType, AttributeError):
    """An object lacks an attribute because it has the wrong type. For hasattr(), the attribute is simply missing."""


class ClientClosed(Error, ValueError):
    """The client was closed before or during the call."""

    code, reason = CLOSED, "CLOSED"


_CLASSES: dict[int, type[Error]] = {
    -2: InvalidArgument, -8: Unavailable, CLOSED: ClientClosed, -15: LockTimeout, -16: Unavailable,
    -17: PermissionDenied, -19: LockLost, -20: LockLost, -21: LockLost, -25: LockTimeout, -26: Unavailable,
    -27: Unavailable, -30: PermissionDenied, -31: PermissionDenied, -32: Superseded}


def error_from(info: _native.ErrorInfo) -> Error:
    return _CLASSES.get(info.code, Error)(info)


def errors_in(error: Any) -> list[Any]:
    """Returns the exceptions inside an exception group (as from asyncio.TaskGroup), or else a list of just `error`."""
    if isinstance(error, BaseExceptionGroup):
        return [each for part in error.exceptions for each in errors_in(part)]
    return [error]


def _field(error: BaseException, name: str) -> object:
    try:
        return getattr(error, name)
    except Exception:  # The __getattr__() of a program's own error may raise anything.
        return None


def unwrapped(error: BaseException) -> list[BaseException]:
    """Returns `error` and all exceptions that it wraps, since an ORM wraps the driver's error.

    It does not follow __context__, which can be the refusal of an earlier attempt.
    """
    errors = [error]
    for each in errors:
        for inner in (each.__cause__, _field(each, "orig"), _field(each, "cause"), *each.args):
            if isinstance(inner, BaseException) and not any(inner is known for known in errors):
                errors.append(inner)
    return errors


def losses_in(error: BaseException | None) -> list[LockLost]:
    """Returns each LockLost that `error` is, wraps or has in its group."""
    return [each for member in errors_in(error) if member is not None for each in unwrapped(member)
            if isinstance(each, LockLost)]


def forked(what: str) -> Error:
    return Error(f"{what} belongs to the parent process: start it after fork()", code=FORKED, reason="FORKED")
