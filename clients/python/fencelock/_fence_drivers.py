"""Fenced transactions on the connections of psycopg 2 and 3, PyMySQL and sqlite3.

Autocommit is off during the work: if the work ends the transaction, its later writes can still be rolled back.
psycopg 3 must not prepare the fence's statements: behind a pooler, the next transaction has another server session.
"""
from __future__ import annotations

from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress
from functools import partial
from typing import Any, AsyncIterator, Callable, Iterator

from ._fence import MYSQL, POSTGRESQL, SQLITE, Claim, Fence, FenceError, in_transaction, transaction_ended

_PQTRANS_BUSY = (1, 2, 3)  # libpq's ACTIVE, INTRANS and INERROR
_STATUS_READY = 1  # of psycopg 2
_SERVER_STATUS_IN_TRANS = 1  # of MySQL's protocol


@contextmanager
def psycopg2_transaction(connection: Any, fence: Fence) -> Iterator[Any]:
    _require_idle(connection)
    restore = _override(connection, "autocommit", False)
    transaction = _Psycopg2Transaction(connection)
    with _committing(transaction, restore), fence.on_cursor(POSTGRESQL, connection.cursor()):
        yield connection


class _Psycopg2Transaction:
    """After tpc_begin(), psycopg 2 forbids commit(). Without tpc_prepare(), it sends an ordinary BEGIN and COMMIT."""

    def __init__(self, connection: Any):
        self._connection, self.commit, self.Error = connection, connection.tpc_commit, connection.Error
        connection.tpc_begin("fencelock")

    def rollback(self) -> None:
        if self._connection.status == _STATUS_READY:  # after a failed commit, tpc_rollback() needs a new transaction
            self._connection.cursor().execute("SELECT 1")
        self._connection.tpc_rollback()


@contextmanager
def psycopg_transaction(connection: Any, fence: Fence) -> Iterator[Any]:
    def execute(sql: str, *parameters: str) -> Any:
        return connection.execute(sql, parameters, prepare=False)

    _require_idle(connection)
    with connection.transaction(), fence.around_work(POSTGRESQL, execute, "%s"):  # which forbids commit()
        yield connection


@asynccontextmanager
async def psycopg_async_transaction(connection: Any, fence: Fence) -> AsyncIterator[Any]:
    _require_idle(connection)
    async with connection.transaction(), connection.cursor() as cursor:
        for claim in fence.claims:
            await _send_async(cursor, claim)
        await cursor.execute(f"SAVEPOINT {fence.savepoint}", prepare=False)
        yield connection
        with POSTGRESQL.replacing({POSTGRESQL.ended: transaction_ended}):
            await cursor.execute(f"RELEASE SAVEPOINT {fence.savepoint}", prepare=False)
        for claim in fence.final_checks:
            await _send_async(cursor, claim)
        fence.begin_commit()


async def _send_async(cursor: Any, claim: Claim) -> None:
    sql, resource = POSTGRESQL.statement(claim, "%s")
    with POSTGRESQL.claim_errors(claim):
        await cursor.execute(sql, (resource,), prepare=False)
        await cursor.fetchall()


@contextmanager
def pymysql_transaction(connection: Any, fence: Fence) -> Iterator[Any]:
    connection.query("DO 0")  # PyMySQL does not update server_status after a SELECT
    if connection.server_status & _SERVER_STATUS_IN_TRANS:
        raise in_transaction()
    restore = partial(connection.autocommit, connection.get_autocommit())
    connection.autocommit(False)
    with _committing(connection, restore):
        connection.begin()
        with fence.on_cursor(MYSQL, connection.cursor()), ExitStack() as stack:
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
        with fence.on_cursor(SQLITE, connection.cursor(), "?"):
            yield connection


def _refuse_commit(method: str) -> None:
    raise FenceError(f"{method}() would end the fenced transaction inside the work: use one fenced() for each commit",
                     reason="IN_TRANSACTION")


def _require_idle(connection: Any) -> None:
    if connection.info.transaction_status in _PQTRANS_BUSY:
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
            connection.rollback()
            restore()  # not after a failed rollback: turning autocommit on commits
        raise
    restore()
