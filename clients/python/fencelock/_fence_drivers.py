"""Fenced transactions on the connections of psycopg 2, PyMySQL and sqlite3.

Autocommit is turned off during the work. If the work ends the transaction early, its later writes can therefore still
be rolled back.
"""
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from typing import Any

from ._errors import FenceError
from ._fence import Fence, MysqlStart, in_transaction
from ._fence_connections import PSYCOPG2_READY
from ._fence_stores import MYSQL, MYSQL_ALREADY_OPEN, POSTGRESQL, SQLITE

_PQTRANS_BUSY = (1, 2, 3)  # The transaction states ACTIVE, INTRANS and INERROR of libpq.
_SERVER_STATUS_IN_TRANS = 1  # The MySQL protocol's flag for an open transaction.


@contextmanager
def psycopg2_transaction(connection: Any, fence: Fence) -> Iterator[Any]:
    require_idle(connection)
    restore = _override(connection, "autocommit", False)
    transaction = _Psycopg2Transaction(connection)
    with _committing(transaction, restore), fence.around_work(POSTGRESQL, connection.cursor().execute):
        yield connection


class _Psycopg2Transaction:
    """A psycopg 2 transaction that the work cannot commit early.

    It uses the two-phase API, because psycopg 2 forbids commit() after tpc_begin(). As long as tpc_prepare() is not
    called, the server sees an ordinary BEGIN and COMMIT.
    """

    def __init__(self, connection: Any):
        self._connection, self.commit, self.Error = connection, connection.tpc_commit, connection.Error
        self.close = connection.close
        connection.tpc_begin("fencelock")

    def rollback(self) -> None:
        # After a failed commit, no transaction is open. Begin one, because tpc_rollback() requires it.
        if self._connection.status == PSYCOPG2_READY:
            self._connection.cursor().execute("SELECT 1")
        self._connection.tpc_rollback()


@contextmanager
def pymysql_transaction(connection: Any, fence: Fence) -> Iterator[Any]:
    transaction = _PyMySQLTransaction(connection)
    with _committing(transaction, transaction.restore), ExitStack() as stack:
        try:
            stack.enter_context(fence.around_work(MYSQL, connection.cursor().execute, MysqlStart(must_be_idle=True)))
        except FenceError as error:
            transaction.is_foreign |= MYSQL.reports(error, MYSQL_ALREADY_OPEN)
            raise
        for method in "begin", "commit":
            setattr(connection, method, partial(_refuse_commit, method))
            stack.callback(delattr, connection, method)
        yield connection


class _PyMySQLTransaction:
    """A PyMySQL transaction without the round trip of BEGIN. With autocommit off, the first claim begins it."""

    def __init__(self, connection: Any):
        self._connection, self.Error, self.close = connection, connection.Error, connection.close
        self.is_foreign = False  # Whether the application already had a transaction, which must stay open.
        if connection.server_status & _SERVER_STATUS_IN_TRANS:
            self._require_idle()
        self._had_autocommit = connection.get_autocommit()
        connection.autocommit(False)

    def _require_idle(self) -> None:
        self._connection.query("DO 0")  # Refresh server_status, which PyMySQL does not update after a SELECT.
        if self._connection.server_status & _SERVER_STATUS_IN_TRANS:
            self.is_foreign = True
            raise in_transaction()

    def commit(self) -> None:
        if self._had_autocommit:
            self._connection.autocommit(True)  # This commits.
        else:
            self._connection.commit()

    def rollback(self) -> None:
        if not self.is_foreign:
            self._connection.rollback()

    def restore(self) -> None:
        # PyMySQL misses a transaction that a failed procedure has left open. Turning autocommit back on would commit
        # that transaction, and leaving it off would silently lose the application's later writes.
        if self.is_foreign and self._had_autocommit:
            self.close()
        else:
            self._connection.autocommit(self._had_autocommit)


@contextmanager
def sqlite3_transaction(connection: Any, fence: Fence) -> Iterator[Any]:
    autocommit = connection.autocommit  # If it is False, a transaction is always open.
    if connection.in_transaction and autocommit is not False:
        raise in_transaction()
    if isinstance(autocommit, bool):
        restore = _override(connection, "autocommit", False)
    else:
        restore = _override(connection, "isolation_level", "DEFERRED")
    with _committing(connection, restore):
        if not connection.in_transaction:
            # BEGIN IMMEDIATE is not needed: the claim is the first statement, and waits for the write lock in the same
            # way.
            connection.execute("BEGIN")
        try:
            with fence.around_work(SQLITE, connection.execute):
                yield connection
        except BaseException:
            with suppress(connection.Error):
                # With autocommit=False, rollback() fails unless a transaction is open.
                if not connection.in_transaction:
                    connection.execute("BEGIN")
            raise


def _refuse_commit(method: str) -> None:
    raise FenceError(f"{method}() would end the fenced transaction early: use one fenced() for each commit",
                     reason="IN_TRANSACTION")


def is_busy(connection: Any) -> bool:
    return connection.info.transaction_status in _PQTRANS_BUSY


def require_idle(connection: Any) -> None:
    if is_busy(connection):
        raise in_transaction()


def _override(connection: Any, setting: str, value: object) -> Callable[[], None]:
    """Changes a setting of the connection, and returns a function that restores it."""
    before = getattr(connection, setting)
    setattr(connection, setting, value)
    return partial(setattr, connection, setting, before)


@contextmanager
def _committing(connection: Any, restore: Callable[[], None]) -> Iterator[None]:
    try:
        yield
        connection.commit()
    except BaseException:
        # If the connection is broken, keep the original error instead of the rollback's.
        with suppress(connection.Error):
            try:
                connection.rollback()
            except connection.Error:
                connection.close()  # The rollback failed. Close the connection, or the fence row may stay locked.
            else:
                # Restore the setting only after a successful rollback, because turning autocommit on would commit.
                restore()
        raise
    restore()
