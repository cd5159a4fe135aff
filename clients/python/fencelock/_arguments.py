"""Converts Python arguments for the C library, which then checks their ranges.

Without these conversions, ctypes would silently truncate large numbers and pass None as NULL.
"""
import math
import operator
import os
import warnings
from collections.abc import Iterable
from datetime import timedelta
from typing import Any

from . import _native
from ._errors import InvalidArgument, InvalidType
from ._values import NO_PERMITS, Member, Omitted

Path = str | os.PathLike[str]
Seconds = float | timedelta
UINT32_MAX = 2 ** 32 - 1
TOKEN_MAX = 2 ** 53 - 1


def wrong_type(value: object, field: str, expected: str) -> InvalidType:
    """Returns the error for an argument of the wrong type. The message omits the value, which may be a secret."""
    return InvalidType(f"{field} must be {expected}, not {type(value).__name__}", field=field)


def text(value: Any, field: str) -> bytes:
    try:
        data: bytes = os.fsencode(value) if hasattr(value, "__fspath__") else value.encode()
    except AttributeError:
        raise wrong_type(value, field, "a string") from None
    except UnicodeError:
        raise InvalidArgument(f"{field} is not valid Unicode", field=field) from None
    if b"\0" in data:
        raise InvalidArgument(f"{field} contains a null character", field=field)
    return data


def optional_text(value: object, field: str) -> bytes | None:
    return None if value is None else text(value, field)


def endpoint_list(value: object) -> bytes | None:
    if hasattr(value, "encode") or isinstance(value, bytes) or not isinstance(value, Iterable):
        return optional_text(value, "endpoints")
    joined = b",".join(text(endpoint, "endpoints") for endpoint in value)
    if not joined:
        raise InvalidArgument("endpoints is empty: pass None for the default", field="endpoints")
    return joined


def count(value: Any, field: str, least: int = 0, most: int = UINT32_MAX) -> int:
    try:
        number = operator.index(value)
    except TypeError:
        raise wrong_type(value, field, "an integer") from None
    if not least <= number <= most:
        raise InvalidArgument(f"{field} must be {least} to {most}, not {number}", field=field)
    return number


def pool_size(value: int | None) -> int:
    """Converts the option `permits`. The C library reads 0 as an ordinary lock, but a caller who has computed 0 expects
    that nobody is admitted.
    """
    if value is None or isinstance(value, Omitted):
        return 0
    if count(value, "permits") == 0:
        raise InvalidArgument("permits must be at least 1: skip the work if none are available. For an ordinary lock, "
                              "omit `permits` or pass None", field="permits")
    return count(value, "permits")


def taken_permits(value: int | None) -> int:
    """Converts the option `take` for the C library.

    The library would treat 0 as one permit, so an explicit 0 becomes a number that the library rejects as too large.
    """
    return 0 if value is None else count(value, "take") or UINT32_MAX


def flag(value: object, field: str) -> bool:
    """Converts an option to a bool. Rejects a non-empty string, because "false" would count as true."""
    if value and isinstance(value, (str, bytes)):
        raise wrong_type(value, field, "True or False")
    return bool(value)


def seconds(value: Any, field: str) -> float:
    if value is True:  # The caller may have written acquire(True), which means "blocking" for other locks.
        advice = ", or math.inf to wait indefinitely" if field == "wait" else ""
        raise InvalidType(f"{field} must be a number of seconds{advice}, not True", field=field)
    try:
        return value.total_seconds() if isinstance(value, timedelta) else float(value)
    except (TypeError, ValueError, OverflowError):
        raise wrong_type(value, field, "a number of seconds or a timedelta") from None


def milliseconds(value: Seconds, field: str) -> int:
    """Converts a time to milliseconds. Rounds up, because 0 would mean "use the default" or "do not wait"."""
    time = seconds(value, field)
    if not 0 <= time <= UINT32_MAX // 1000:
        raise InvalidArgument(f"{field} must be 0 to {UINT32_MAX // 1000} seconds, not {value}", field=field)
    return math.ceil(time * 1000)


def wait_milliseconds(value: Seconds | None) -> int:
    return _native.WAIT_FOREVER if value is None or value in (math.inf, timedelta.max) else milliseconds(value, "wait")


def lease_milliseconds(value: Seconds | None) -> int:
    """Converts the option `lease` to milliseconds, or to 0 if it is None.

    Any other value becomes at least 1, because the C library treats 0 as "no lease", and that lock would end with the
    process. A bool is rejected, because True would mean one second.
    """
    if isinstance(value, bool):
        raise wrong_type(value, "lease", "a number of seconds or a timedelta")
    return 0 if value is None else max(milliseconds(value, "lease"), 1)


def member_list(names: object, shared: bool, permits: int | None) -> tuple[Member, ...]:
    """Converts the names that were passed to lock_all() into Members.

    Rejects a string, which would be split into letters, and a dictionary, whose values would be ignored.
    """
    if isinstance(names, (str, bytes, dict)) or not isinstance(names, Iterable):
        raise wrong_type(names, "names", "a list of strings or of fencelock.Member")
    limit = pool_size(permits) or NO_PERMITS
    members = tuple(name if isinstance(name, Member) else Member(name, shared, limit) for name in names)
    if not members:
        raise InvalidArgument("names is empty", field="names")
    return members


def native_mode(shared: bool, permits: int | None) -> int:
    if shared and permits:
        warnings.warn("`shared` has no effect on a lock with `permits`", RuntimeWarning)
    return 3 if permits else 2 if flag(shared, "shared") else 1


def native_members(members: tuple[Member, ...]) -> Any:
    array = (_native.SetMember * len(members))()
    for native, member in zip(array, members):
        native.name, native.limit = text(member.name, "name"), pool_size(member.permits)
        native.mode = native_mode(member.shared, member.permits)
    return array
