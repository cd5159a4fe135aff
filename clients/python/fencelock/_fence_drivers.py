"""Fenced transactions on the connections of psycopg 2 and 3, PyMySQL and sqlite3.

Autocommit is off during the work: if the work ends the transaction, its later writes can still be rolled back.
psycopg 3 must not prepare the fence's statements: behind a pooler, the next transaction has another server session.
"""
from __future__ import annotations

from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress
from functools import partial
from typing import Any, AsyncIterator, Callable, Iterator

from ._fence import Fence, FenceError, in_transaction
from ._fence_stores import MYSQL, POSTGRESQL, SQLITE

_PQTRANS_BUSY = (1, 2, 3)  # libpq's ACTIVE, INTRANS and INERROR
_STATUS_READY = 1  # of psycopg 2
_SERVER_STATUS_IN_TRANS = 1  # of MySQL's protocol


@contextmanager
def psycopg2_transaction(connection: Any, fence: Fence) -> Iterator[Any]:
    _require_idle(connection)
    restore = _override(connection, "autocommit", False)
    transaction = _Psycopg2Transaction(connection)
    with _committing(transaction, restore), fence.around_work(POSTGRESQL, connection.cursor().execute):
        yield connection


class _Psycopg2Transaction:
    """After tpc_begin(), psycopg 2 forbids commit(). Without tpc_prepare(), it sends an ordinary BEGIN and COMMIT."""

    def __init__(self, connection: Any):
        self._connection, self.commit, self.Error = connection, connection.tpc_commit, connection.Error
        self.close = connection.close
        connection.tpc_begin("fencelock")

    def rollback(self) -> None:
        if self._connection.status == _STATUS_READY:  # after a failed commit, tpc_rollback() needs a new transaction
            self._connection.cursor().execute("SELECT 1")
        self._connection.tpc_rollback()


def psycopg_execute(connection: Any, sql: str) -> None:
    cursor = connection.execute(sql, prepare=False)
    if sql.startswith("SELECT"):
        cursor.fetchall()  # in a pipeline, only this waits for the answer


async def psycopg_execute_async(connection: Any, sql: str) -> None:
    cursor = await connection.execute(sql, prepare=False)
    if sql.startswith("SELECT"):
        await cursor.fetchall()


@contextmanager
def psycopg_transaction(connection: Any, fence: Fence) -> Iterator[Any]:
    execute = partial(psycopg_execute, connection)
    _require_idle(connection)
    try:
        with connection.transaction(), fence.around_work(POSTGRESQL, execute):  # which forbids commit()
            yield connection
    except BaseException:
        if _is_busy(connection):  # the rollback has failed
            connection.close()
        raise


@asynccontextmanager
async def psycopg_async_transaction(connection: Any, fence: Fence) -> AsyncIterator[Any]:
    execute = partial(psycopg_execute_async, connection)
    _require_idle(connection)
    try:
        async with connection.transaction():
            await fence.before_work(POSTGRESQL, execute)
            yield connection
            await fence.after_work(POSTGRESQL, execute)
    except BaseException:
        if _is_busy(connection):  # psycopg 3.1.7 cannot roll back if the task was cancelled during a statement
            await connection.close()
        raise


@contextmanager
def pymysql_transaction(connection: Any, fence: Fence) -> Iterator[Any]:
    connection.query("DO 0")  # PyMySQL does not update server_status after a SELECT
    if connection.server_status & _SERVER_STATUS_IN_TRANS:
        raise in_transaction()
    restore = partial(connection.autocommit, connection.get_autocommit())
    connection.autocommit(False)
    with _committing(connection, restore):
        connection.begin()
        with fence.around_work(MYSQL, connection.cursor().execute), ExitStack() as stack:
            for method in "begin", "commit":
                setattr(connection, method, partial(_refuse_commit, method))
                stack.callback(delattr, connection, method)
            yield connection


@contextmanager
def sqlite3_transaction(connection: Any, fence: Fence) -> Iterator[Any]:
    autocommit = getattr(connection, "autocommit", None)  # Python 3.12; with False, a transaction is always open
    if connection.in_transaction and autocommit is not False:
        raise in_transaction()
    if isinstance(autocommit, bool):
        restore = _override(connection, "autocommit", False)
    else:
        restore = _override(connection, "isolation_level", "DEFERRED")
    with _committing(connection, restore):
        if not connection.in_transaction:
            connection.execute("BEGIN")  # the claim comes first, and waits for the write lock as IMMEDIATE would
        try:
            with fence.around_work(SQLITE, connection.execute):
                yield connection
        except BaseException:
            with suppress(connection.Error):
                if not connection.in_transaction:  # with autocommit=False, rollback() fails without one
                    connection.execute("BEGIN")
            raise


def _refuse_commit(method: str) -> None:
    raise FenceError(f"{method}() would end the fenced transaction early: use one fenced() for each commit",
                     reason="IN_TRANSACTION")


def _is_busy(connection: Any) -> bool:
    return connection.info.transaction_status in _PQTRANS_BUSY


def _require_idle(connection: Any) -> None:
    if _is_busy(connection):
        raise in_transaction()


def _override(connection: Any, setting: str, value: object) -> Callable[[], None]:
    """Returns the function that restores the setting."""
    before = getattr(connection, setting)
    setattr(connection, setting, value)
    return partial(setattr, connection, setting, before)


@contextmanager
def _committing(connection: Any, restore: Callable[[], None]) -> Iterator[None]:
    try:
        yield
        connection.commit()
    except BaseException:
        with suppress(connection.Error):  # a broken connection must not hide the first error
            try:
                connection.rollback()
            except connection.Error:
                connection.close()  # else the fence row may stay locked
            else:
                restore()  # not after a failed rollback: turning autocommit on commits
        raise
    restore()
