"""The fence of fence/postgresql.sql in a transaction that you manage yourself, for an exclusive lock.
fencelock.claim() takes every kind of lock, and limits its wait.

    with transaction.atomic(), connection.cursor() as cursor:  # Django
        fencelock.postgresql.claim(cursor, lock)
        invoice.save()

Call it inside the transaction that writes the protected data. With SQLAlchemy the cursor is
session.connection().connection.cursor().
"""
from __future__ import annotations

import warnings
from typing import Any

from ._fence import Claim, FenceError, FenceWarning, Grant, claims_of, completed, holds_of, members_of, note_joined
from ._fence_stores import POSTGRESQL
from ._stale import seen_in

__all__ = ["claim", "check"]

_PQTRANS_IDLE = 0


def claim(cursor: Any, lock: Grant) -> None:
    """Call it once per lock, before the first read of protected data. Raises LockLost if the database has seen a higher
    token: roll back, and acquire the lock again. Warns outside a transaction, and of a shared or counted lock."""
    first, *others = members_of(lock)
    if not others and getattr(first, "mode", "") in ("shared", "counted") and getattr(first, "permits", 0) != 1:
        warnings.warn(f"{lock.name}: this claim invalidates the tokens of earlier holders, although they still hold "
                      f"this {first.mode} lock: use `with fencelock.fenced(connection, lock)`",
                      FenceWarning, stacklevel=2)
    _call(cursor, "SELECT fencelock.claim(%s, %s)", lock)
    if _has_committed(cursor):
        warnings.warn("a claim outside a transaction does not protect later writes: use "
                      "`with fencelock.fenced(connection, lock)`, or call check() in the transaction of each write",
                      FenceWarning, stacklevel=2)


def check(cursor: Any, lock: Grant) -> None:
    """For later transactions of the same holder. Raises FenceError outside a transaction."""
    _call(cursor, 'SELECT fencelock."check"(%s, %s)', lock)
    if _has_committed(cursor):
        raise FenceError(f"{lock.name}: a check outside a transaction protects nothing: use "
                         "`with fencelock.fenced(connection, lock)`", reason="NO_TRANSACTION")


def _call(cursor: Any, statement: str, lock: Grant) -> None:
    """A single name is claimed in any mode: a shared check would not protect a program that writes under it."""
    for own in claims_of(lock, None) if len(members_of(lock)) > 1 else [Claim(lock.name, lock.token)]:
        sql = "SELECT fencelock.check_shared(%s, %s)" if own.is_shared else statement
        try:
            completed(cursor.execute(sql, (own.resource, own.token)),
                      "an asynchronous cursor needs `async with fencelock.fenced(connection, lock)`")
            _await_pipeline(cursor)
        except Exception as error:
            if POSTGRESQL.reports(error, POSTGRESQL.stale):
                raise own.lost(seen_in(error), POSTGRESQL.table) from error
            raise
    note_joined(holds_of(lock))


def _connection_of(cursor: Any) -> Any:
    return getattr(cursor, "connection", cursor)  # a connection of psycopg 3 has execute(), too


def _await_pipeline(cursor: Any) -> None:
    """In a pipeline of psycopg 3, execute() returns before the answer and the transaction's status are known."""
    connection = _connection_of(cursor)
    if getattr(getattr(connection, "info", None), "pipeline_status", 0):
        with connection.pipeline():  # a nested pipeline waits for both
            pass


def _has_committed(cursor: Any) -> bool:
    """Asked after the statement, because drivers begin a transaction only with its first statement."""
    connection = _connection_of(cursor)
    status = getattr(getattr(connection, "info", None), "transaction_status", None)
    if status is None:  # not psycopg
        return getattr(connection, "autocommit", False) is True
    return bool(status == _PQTRANS_IDLE)
