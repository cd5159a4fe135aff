"""Implements claim(), which fences a transaction that the application commits."""
import inspect
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import Any, LiteralString, Protocol

from ._arguments import Seconds, wrong_type
from ._claim_connections import async_connection, blocking_connection, django_connection, refuse_pool
from ._django_databases import watch_other_databases
from ._fence import Fence, Grant, completed, run_blocking
from ._fence_sending import Execute
from ._fence_sqlalchemy import claim_in_session
from ._fence_stores import store_named
from ._fenced import kinds_of
from ._session_claims import note_in_transaction
from ._unused import Unused


class Session(Protocol):
    """The type annotation for a SQLAlchemy session."""

    def expire_all(self) -> None: ...


class Connection(Protocol):
    """The type annotation for a connection from Django or from a database driver."""

    @property
    def cursor(self) -> object: ...


class AlchemyConnection(Protocol):
    @property
    def exec_driver_sql(self) -> object: ...


def claim(execute: Session | Connection | AlchemyConnection | Callable[[LiteralString], object],
          lock: Grant | Sequence[Grant], store: str | None = None, resource: str | None = None, *,
          wait: Seconds | None = None) -> None:
    """Fences a transaction that you or your framework manage.

    It records the lock's token in the database, or raises LockLost if a later holder has already recorded a higher
    token. Call it before the first read, because earlier reads may be outdated, and do not read from a read replica.
    Roll back after any exception. On MySQL, claim first and once, with a list of all locks, or use READ COMMITTED.

    execute  The Django, SQLAlchemy, psycopg 2 or 3, PyMySQL or sqlite3 connection that has the transaction, or a
             SQLAlchemy session. For other drivers, pass a function that runs one SQL statement, such as
             cursor.execute.
    store    "postgresql", "mysql", "mariadb" or "sqlite". Required only if `execute` is a function.
    wait     How many seconds to wait for another holder's transaction to end. The default is twice the client's TTL.
             Pass math.inf to wait indefinitely.

    See fenced() for `lock` and `resource`.

    A claim normally protects one transaction. If you pass a SQLAlchemy session, its later transactions are protected
    too, until you release the lock.

    With a SQLAlchemy session, call claim() before you change any loaded object: an unflushed change raises FenceError.
    claim() flushes new objects, and makes the session reload all objects when you next use them."""
    refuse_pool(execute)
    if _async_session(execute) is not None or async_connection(execute):
        raise TypeError("an asynchronous session or connection needs `await fencelock.aio.claim(...)`")
    if (session := _instance(execute, "sqlalchemy.Session", "sqlalchemy.scoped_session")) is not None:
        return claim_in_session(session, Fence(lock, resource, wait), store)
    function, vendor = blocking_connection(execute) or (execute, None)
    if not callable(function):
        raise wrong_type(execute, "execute", "a connection or a session, or a function that runs one statement")
    fence = _noted(execute, Fence(lock, resource, wait))
    fence.connection = execute
    if (connection := django_connection(execute)) is not None:
        watch_other_databases(connection)
    run_blocking(lambda at_once: fence.join(store_named(store or vendor, "store"), at_once), _refusing_query(function))


@inspect.markcoroutinefunction
def claim_async(
        execute: Session | Connection | AlchemyConnection | Callable[[LiteralString], Awaitable[object]],
        lock: Grant | Sequence[Grant], store: str | None = None, resource: str | None = None, *,
        wait: Seconds | None = None) -> Coroutine[Any, Any, None]:
    """Like fencelock.claim(), for an AsyncSession or an asynchronous SQLAlchemy, psycopg 3 or asyncpg connection.
    For other drivers, pass a function that awaits one SQL statement and returns the driver's result."""
    unused = Unused(lock, "fencelock.aio.claim() protects nothing without `await`")
    return _claim_async(execute, lock, store, resource, wait, unused)


async def _claim_async(execute: Any, lock: Grant | Sequence[Grant], store: str | None,
                       resource: str | None, wait: Seconds | None, unused: Unused) -> None:
    unused.dismiss()
    refuse_pool(execute)
    if (session := _async_session(execute)) is not None:
        await session.run_sync(claim, lock, store, resource, wait=wait)
    elif connection := async_connection(execute):
        function, vendor = connection
        fence = _noted(execute, Fence(lock, resource, wait))
        fence.connection = execute
        await fence.join(store_named(store or vendor, "store"), function)
    elif callable(execute):
        fence = _noted(execute, Fence(lock, resource, wait))
        await fence.join(store_named(store, "store"), _requiring_result(execute))
    else:
        raise wrong_type(execute, "execute", "an asynchronous connection or session, or a function that awaits one "
                         "statement")


def _noted(execute: object, fence: Fence) -> Fence:
    """Returns `fence`, after noting its holds in the SQLAlchemy transaction that `execute` uses.

    The transaction is known only if `execute` is a SQLAlchemy connection, or one of its methods.
    """
    owner: Any = getattr(execute, "__self__", execute)
    if "sqlalchemy.AsyncConnection" in kinds_of(owner):
        owner = owner.sync_connection
    if "sqlalchemy.Connection" in kinds_of(owner):
        note_in_transaction(owner, fence)
    return fence


def _refusing_query(execute: Callable[..., object]) -> Callable[[str], object]:
    """Wraps `execute` so that it raises TypeError if it only builds a query, as Django's raw() and SQLAlchemy's text()
    do.
    """
    def execute_or_refuse(sql: str) -> object:
        result = execute(sql)
        if {"django.RawQuerySet", "sqlalchemy.TextClause"}.intersection(kinds_of(result)):
            raise TypeError("execute only builds a query without running it, so the token would not be checked: pass "
                            "the connection or session")
        return result

    return execute_or_refuse


def _requiring_result(execute: Callable[..., Awaitable[object]]) -> Execute:
    async def execute_with_result(sql: str) -> None:
        advice = ("execute must await its statement, and return the driver's result: otherwise the statement may not "
                  "have run, and the token would not be checked")
        if completed(await execute(sql), advice) is None:
            raise TypeError(advice)

    return execute_with_result


def _async_session(given: object) -> Any:
    return _instance(given, "sqlalchemy.AsyncSession", "sqlalchemy.async_scoped_session")


def _instance(given: Any, kind: str, scoped_kind: str) -> Any:
    """Returns `given` if it is a session of this kind, its current session if it is a scoped session, or else None."""
    kinds = kinds_of(given)
    if scoped_kind in kinds:
        return given()
    return given if kind in kinds else None
