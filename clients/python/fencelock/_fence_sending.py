"""Sends a list of claims to each kind of database, and turns its refusals into the package's errors.

Each function takes `limit_ms`, the longest wait for a fence row. With None, it sets no limit, and a timeout of the
application's own stays the driver's error.
"""
import re
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from ._errors import Commit, FenceError, InvalidArgument, LockLost, unwrapped
from ._fence_connections import Bound
from ._fence_stores import MYSQL, POSTGRESQL, SQLITE, Store
from ._stale import SQLITE_SEEN, explain, seen_in

Execute = Callable[[Any], Awaitable[object]]

BLOCKER = ("another transaction has the fence row locked. That transaction belongs to a paused holder, or was left "
           "open after its lock was released")
# Separates a lock name from a permit number. It is unambiguous because lock names cannot contain control characters.
SLOT_SEPARATOR = "\x1f"
_MYSQL_RESOURCE_MAX = 512
_MYSQL_CANNOT_CALL = ("1305", "1370")  # The procedure is missing, or the user has no right to execute it.
_MYSQL_KILLED = ("1317", "1969", "3024")  # These errors end a procedure without running its handlers.
_BOUND_CLAIMS_MAX = 16_000  # asyncpg takes at most 32,767 parameters.
_LISTED_MAX = 3  # The number of resources in a message.


@dataclass(frozen=True, order=True)
class Claim:
    resource: str
    token: int
    is_shared: bool = False

    def conflicts_with(self, other: Claim) -> bool:
        return self.resource == other.resource and not (self.is_shared and other.is_shared)

    def lost(self, seen: int, place: str = "this record", commit: Commit = "unknown") -> LockLost:
        return LockLost(explain(self.resource, self.token, seen, place), commit=commit)


@dataclass(frozen=True)
class Frame:
    """What travels with PostgreSQL's claims."""

    first: Sequence[str] = ()  # Boolean expressions before and after the claims, in the same statement.
    last: Sequence[str] = ()
    unless: str = ""  # A condition under which the claims are left out.


def no_kit(store: Store) -> FenceError:
    message = f"this database has no fence, or its fence is outdated: load the output of `fencelock fence {store.name}`"
    if store.name == "postgresql":
        message += ". Guards may be missing too: check `SELECT * FROM fencelock.guards()` after the load"
    return FenceError(message, reason="NO_KIT")


async def send_to_postgresql(execute: Execute, claims: list[Claim], frame: Frame, binds: bool,
                             limit_ms: int | None) -> bool:
    """Sends the claims as the elements of one array, which PostgreSQL evaluates in order. That works with every kit.

    Add no other statement to the text. Pgpool-II would miss the claim's write, and send later reads to a standby.
    """
    values: dict[str, object] = {}
    calls = []
    for number, own in enumerate(claims):
        resource, token = POSTGRESQL.literal(own.resource), f"{own.token:d}"
        if binds and number < _BOUND_CLAIMS_MAX:
            values.update({f"r{number}": own.resource, f"t{number}": own.token})
            resource, token = f"CAST(:r{number} AS text)", f"CAST(:t{number} AS bigint)"
        calls.append((POSTGRESQL.check_shared if own.is_shared else POSTGRESQL.claim).format(resource=resource,
                                                                                             token=token))
    if limit_ms is not None and claims:  # After an error, the rollback restores the limit.
        if len({own.resource.partition(SLOT_SEPARATOR)[0] for own in claims}) > 1:
            calls.insert(0, "set_config('fencelock.several', 'on', true)")  # A timeout then names its resource.
        calls = [POSTGRESQL.set_limit.format(ms=limit_ms), *calls, POSTGRESQL.restore_limit]
    element = f"CASE WHEN NOT ({frame.unless}) THEN {{}} IS NULL END" if frame.unless else "{} IS NULL"
    elements = ", ".join([*frame.first, *map(element.format, calls), *frame.last])
    # For an array as the result, asyncpg prepares a query of its own, whose name collides behind PgBouncer.
    text = f"SELECT cardinality(ARRAY[{elements}])"
    try:
        await execute(Bound(text, values) if values else text)
    except Exception as error:
        message = _message_of(error)
        named = [own for own in claims if f'token {own.token} for "{own.resource}" is stale' in message
                 or f'at the fence of "{own.resource}"' in message]
        suspects = [max(named, key=lambda own: len(own.resource))] if named else claims
        await _explain(POSTGRESQL, execute, suspects, error, limit_ms)
        raise
    return True


async def send_to_mysql(execute: Execute, claims: list[Claim], step: str, limit_ms: int | None) -> bool:
    """Calls fencelock_claim_all(), whose comment explains `step`. Returns False, and has done nothing, if the kit is
    older than that procedure, or the user may not call it.
    """
    if any(SLOT_SEPARATOR in own.resource and len(own.resource.encode()) > _MYSQL_RESOURCE_MAX for own in claims):
        raise InvalidArgument("the lock's name and permit number together exceed MySQL's limit of 512 bytes: use a "
                              "shorter name", field="lock")
    listed = "".join(f"{'s' if own.is_shared else 'x'} {own.token:d} {own.resource.encode().hex()}," for own in claims)
    try:
        await execute(f"CALL fencelock_claim_all('{listed}', {'NULL' if limit_ms is None else limit_ms}, '{step}')")
    except Exception as error:
        if MYSQL.reports(error, _MYSQL_CANNOT_CALL):
            return False
        if limit_ms is not None and MYSQL.reports(error, _MYSQL_KILLED):
            with suppress(Exception):
                await execute(MYSQL.restore_limit)
        number = re.search(r"\(claim (\d+)\)", _message_of(error))
        await _explain(MYSQL, execute, [claims[int(number[1]) - 1]] if number else claims, error, limit_ms)
        raise
    return True


async def send_each(store: Store, execute: Execute, claims: list[Claim], template: str,
                    limit_ms: int | None) -> bool:
    """Sends one statement for each claim: to SQLite, which has no round trips, or to an older kit in MySQL."""
    async def send_all() -> None:
        for own in claims:
            statement = template or (store.check_shared if own.is_shared else store.claim)
            try:
                await execute(statement.format(resource=store.literal(own.resource), token=own.token,
                                               is_shared=own.is_shared))
            except Exception as error:
                await _explain(store, execute, [own], error, limit_ms)
                raise

    # Send exclusive claims first: once a transaction has read, SQLite no longer lets it wait for the write lock.
    if store is SQLITE:
        claims = sorted(claims, key=lambda own: own.is_shared)
    if store is SQLITE or limit_ms is None:
        await send_all()
        return True
    await execute(store.set_limit.format(ms=limit_ms))
    try:
        await send_all()
    except BaseException:
        with suppress(Exception):
            await execute(store.restore_limit)
        raise
    await execute(store.restore_limit)
    return True


async def _explain(store: Store, execute: Execute, suspects: list[Claim], error: Exception,
                   limit_ms: int | None) -> None:
    """Raises the package's error for a failed statement, if there is one. One of `suspects` has caused it."""
    if not suspects:
        return
    own = suspects[0]
    if store.reports(error, store.stale):
        raise own.lost(await _seen_token(store, execute, own, error), store.table, "not_committed") from error
    if store.reports(error, store.no_kit):
        raise no_kit(store) from error
    if limit_ms is not None and store.reports(error, store.blocked):
        names = list(dict.fromkeys(each.resource.partition(SLOT_SEPARATOR)[0] for each in suspects))
        more = f" and {len(names) - _LISTED_MAX} more" if len(names) > _LISTED_MAX else ""
        raise FenceError(f"{', '.join(names[:_LISTED_MAX])}{more}: the claim timed out because {BLOCKER}. Retry your "
                         f"transaction. {store.remedy}", reason="BLOCKED") from error


def _message_of(error: Exception) -> str:
    return " ".join(map(str, unwrapped(error)))


async def _seen_token(store: Store, execute: Execute, own: Claim, refusal: Exception) -> int:
    if store is SQLITE:
        try:
            await execute(SQLITE_SEEN.format(resource=store.literal(own.resource)))
        except Exception as answer:
            return seen_in(answer)
    return seen_in(refusal)
