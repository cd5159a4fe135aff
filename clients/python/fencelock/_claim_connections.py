"""Runs the statements of claim() on a driver's connection.

The program then need not pass a function of its own, which might fail to run them.
"""
from collections.abc import Callable
from functools import partial
from typing import Any

from ._errors import InvalidType
from ._fence_connections import alchemy_execute
from ._fence_psycopg import psycopg_execute, psycopg_execute_async
from ._fence_sending import Execute
from ._fenced import kinds_of

_DJANGO = {"django.BaseDatabaseWrapper", "django.ConnectionProxy"}
_STORES = {"psycopg2.connection": "postgresql", "pymysql.Connection": "mysql", "sqlite3.Connection": "sqlite"}
_POOLS = {"sqlalchemy.Engine", "sqlalchemy.AsyncEngine", "sqlalchemy.sessionmaker", "sqlalchemy.async_sessionmaker",
          "psycopg_pool.BasePool", "psycopg2.AbstractConnectionPool", "asyncpg.Pool", "django.ConnectionHandler"}


def blocking_connection(given: Any) -> tuple[Callable[[str], object], str] | None:
    """Returns a function that runs one statement on the connection `given`, and the name of its store.

    Returns None if `given` is not a synchronous connection of a known driver.
    """
    for kind in kinds_of(given):
        if kind in _DJANGO:
            return partial(_execute_on_cursor, given), given.vendor
        if kind == "sqlalchemy.Connection":
            return partial(alchemy_execute, given), given.dialect.name
        if kind == "psycopg.Connection":
            return partial(psycopg_execute, given), "postgresql"
        if kind in _STORES:
            return partial(_execute_on_cursor, given), _STORES[kind]
    return None


def async_connection(given: Any) -> tuple[Execute, str] | None:
    for kind in kinds_of(given):
        if kind == "sqlalchemy.AsyncConnection":
            return partial(alchemy_execute, given), given.dialect.name
        if kind == "psycopg.AsyncConnection":
            return partial(psycopg_execute_async, given), "postgresql"
        if kind in ("asyncpg.Connection", "asyncpg.PoolConnectionProxy"):
            return given.execute, "postgresql"
    return None


def django_connection(given: object) -> Any:
    """Returns the Django connection if `given` is one, or is a method of one of its cursors. Otherwise returns None."""
    if _DJANGO.intersection(kinds_of(given)):
        return given
    owner: Any = getattr(given, "__self__", None)
    return owner.db if "django.CursorWrapper" in kinds_of(owner) else None


def refuse_pool(given: object) -> None:
    if _POOLS.intersection(kinds_of(given)):
        raise InvalidType(f"claim() needs the connection or session that has your transaction: {kinds_of(given)[0]} "
                          "would claim on a different connection", field="execute")


def _execute_on_cursor(connection: Any, sql: str) -> None:
    cursor = connection.cursor()
    try:
        cursor.execute(sql)
    finally:
        cursor.close()
