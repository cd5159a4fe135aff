"""Sends a list of claims to each kind of database, and turns its refusals into the package's errors.

Each function takes `limit_ms`, the longest wait for a fence row. With None, it sets no limit, and a timeout of the
application's own stays the driver's error.

So that every driver can run them, the statements contain no characters that drivers treat as placeholders, and return
no result that must be read. Only a Bound statement has parameters.
"""
import re
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, NamedTuple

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
_MYSQL_KILLED = ("1317", "1969", "3024")  # These errors end a procedure without running its handlers.
_MYSQL_RESTORE_LIMIT = "SET innodb_lock_wait_timeout = @fencelock_wait"
# The names travel in hex, so that they do not depend on the connection's encoding.
_POSTGRESQL_CLAIMS = ("SELECT fencelock.claim_all(CAST(convert_from(decode({}, 'hex'), 'UTF8') AS text[]), {}, {}, {}) "
                      "IS NULL")
# For an array as a parameter, asyncpg would prepare a query of its own, whose name collides behind PgBouncer.
_POSTGRESQL_BOUND_CLAIMS = _POSTGRESQL_CLAIMS.format(":names", "CAST(CAST(:tokens AS text) AS bigint[])",
                                                     "CAST(CAST(:modes AS text) AS boolean[])", ":wait")
_SQLITE_CLAIM = "INSERT INTO fencelock_claim VALUES ({resource}, {token:d})"
# This query fails with an integer overflow if a higher token is recorded. Otherwise the reader keeps this snapshot, so
# it needs no write lock.
_SQLITE_CHECK_SHARED = ("SELECT abs(-9223372036854775807 - (token > 0)) FROM fencelock_fence, (SELECT {resource} AS "
                        "name) WHERE resource IN (name, CAST(name AS BLOB)) AND token > {token:d}")
_SQLITE_ARGUMENTS_MAX = 100
_LISTED_MAX = 3  # The number of resources in a message.


class Claim(NamedTuple):
    resource: str
    token: int
    is_shared: bool = False

    def conflicts_with(self, other: Claim) -> bool:
        return self.resource == other.resource and not (self.is_shared and other.is_shared)

    def lost(self, seen: int, place: str = "this record", commit: Commit = "unknown") -> LockLost:
        return LockLost(explain(self.resource, self.token, seen, place), commit=commit)


def no_kit(store: Store) -> FenceError:
    message = ("this database has no fence, or its fence is older than this package: load the output of "
               f"`fencelock fence {store.name}`")
    if store is POSTGRESQL:
        message += ". Guards may be missing too: check `SELECT * FROM fencelock.guards()` after the load"
    elif store is MYSQL:
        message += ", and grant the application EXECUTE on fencelock_claim_locks"
    return FenceError(message, reason="NO_KIT")


async def send_to_postgresql(execute: Execute, claims: list[Claim], mark: str, binds: bool,
                             limit_ms: int | None) -> None:
    """Calls fencelock.claim_all(), in a statement that also evaluates the expression `mark`, unless that is empty.

    Add no other statement to the text. Pgpool-II would miss the claim's write, and send later reads to a standby.
    """
    resources, tokens, are_shared = zip(*claims)
    quoted = '","'.join([each.replace("\\", "\\\\").replace('"', '\\"') for each in resources])
    names = f'{{"{quoted}"}}'.encode().hex()
    numbers = ",".join([f"{each:d}" for each in tokens])
    # Without modes, the kit makes all claims in one upsert, which cannot change a row twice.
    modes = ",".join(map(str, are_shared)) if any(are_shared) or len(set(resources)) < len(resources) else None
    more = mark and f", {mark}"
    statement: str | Bound
    if binds:
        statement = Bound(_POSTGRESQL_BOUND_CLAIMS + more, {"names": names, "tokens": f"{{{numbers}}}",
                                                            "modes": modes and f"{{{modes}}}", "wait": limit_ms})
    else:
        statement = _POSTGRESQL_CLAIMS.format(f"'{names}'", f"ARRAY[{numbers}]", f"ARRAY[{modes}]" if modes else "NULL",
                                              limit_ms or "NULL") + more
    try:
        await execute(statement)
    except Exception as error:
        message = _message_of(error)
        named = [own for own in claims if f'token {own.token} for "{own.resource}" is stale' in message
                 or f'at the fence of "{own.resource}"' in message]
        suspects = [max(named, key=lambda own: len(own.resource))] if named else claims
        await _explain(POSTGRESQL, execute, suspects, error, limit_ms)
        raise


async def send_to_mysql(execute: Execute, claims: list[Claim], step: str, limit_ms: int | None) -> None:
    """Calls fencelock_claim_locks(), whose comment explains `step`."""
    if any(SLOT_SEPARATOR in own.resource and len(own.resource.encode()) > _MYSQL_RESOURCE_MAX for own in claims):
        raise InvalidArgument("the lock's name and permit number together exceed MySQL's limit of 512 bytes: use a "
                              "shorter name", field="lock")
    listed = "".join(f"{'s' if own.is_shared else 'x'} {own.token:d} {own.resource.encode().hex()}," for own in claims)
    try:
        await execute(f"CALL fencelock_claim_locks('{listed}', {limit_ms or 'NULL'}, '{step}')")
    except Exception as error:
        if limit_ms is not None and MYSQL.reports(error, _MYSQL_KILLED):
            with suppress(Exception):
                await execute(_MYSQL_RESTORE_LIMIT)
        number = re.search(r"\(claim (\d+)\)", _message_of(error))
        await _explain(MYSQL, execute, [claims[int(number[1]) - 1]] if number else claims, error, limit_ms)
        raise


async def send_to_sqlite(execute: Execute, claims: list[Claim], limit_ms: int | None) -> None:
    """Sends one statement for each claim. The connection's busy timeout limits the wait."""
    # Send exclusive claims first: once a transaction has read, SQLite no longer lets it wait for the write lock.
    for own in sorted(claims, key=lambda own: own.is_shared):
        statement = _SQLITE_CHECK_SHARED if own.is_shared else _SQLITE_CLAIM
        try:
            await execute(statement.format(resource=_sqlite_literal(own.resource), token=own.token))
        except Exception as error:
            await _explain(SQLITE, execute, [own], error, limit_ms)
            raise


def _sqlite_literal(text: str) -> str:
    """Returns an SQLite expression for `text`, built from code points. Casting a blob would depend on the database's
    encoding.
    """
    parts = (text[i:i + _SQLITE_ARGUMENTS_MAX] for i in range(0, len(text), _SQLITE_ARGUMENTS_MAX))
    return " || ".join(f"char({', '.join(str(ord(each)) for each in part)})" for part in parts)


async def _explain(store: Store, execute: Execute, suspects: list[Claim], error: Exception,
                   limit_ms: int | None) -> None:
    """Raises the package's error for a failed statement, if there is one. One of `suspects` has caused it."""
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
            await execute(SQLITE_SEEN.format(resource=_sqlite_literal(own.resource)))
        except Exception as answer:
            return seen_in(answer)
    return seen_in(refusal)
