"""The fence of fence/postgresql.sql for psycopg, Django and SQLAlchemy.

    with transaction.atomic(), connection.cursor() as cursor:  # Django
        fencelock.postgresql.claim(cursor, lock)
        invoice.save()

Call it inside the transaction that writes the protected data. With SQLAlchemy the cursor is
session.connection().connection.cursor().
"""
from __future__ import annotations

from typing import Any

from ._errors import LockLost
from ._lock import Lock

__all__ = ["claim", "check"]


def claim(cursor: Any, lock: Lock) -> None:
    """Call it once per lock, before the first read of protected data. Raises LockLost if the database has seen a higher
    token: roll back, and acquire the lock again."""
    _call(cursor, "SELECT fencelock.claim(%s, %s)", lock)


def check(cursor: Any, lock: Lock) -> None:
    """For later transactions of the same holder."""
    _call(cursor, 'SELECT fencelock."check"(%s, %s)', lock)


def _call(cursor: Any, statement: str, lock: Lock) -> None:
    try:
        cursor.execute(statement, (lock.name, lock.token))
    except Exception as error:
        if _state(error) == "FL001":
            raise LockLost(f"{lock.name}: the database has seen a higher token than {lock.token}") from error
        raise


def _state(error: BaseException) -> Any:
    """psycopg 2 says pgcode, psycopg 3 sqlstate; Django wraps the driver's error."""
    driver = error.__cause__ or error
    return getattr(driver, "sqlstate", None) or getattr(driver, "pgcode", None)
