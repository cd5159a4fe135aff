"""What a driver's connection can tell without a round trip. This module imports no driver."""
from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from importlib import import_module
from typing import Any, Dict, Union

_PQTRANS_INTRANS = 2  # libpq's state for an open transaction.


@dataclass(frozen=True)
class Bound:
    """A statement with parameters in SQLAlchemy's style. Only a connection for which wants_parameters() is true gets
    one.
    """

    text: str
    values: Dict[str, object]


def has_postgresql_transaction(connection: Any) -> bool:
    """Returns True if the driver knows that its next statement runs in a transaction, and False if it may not."""
    connection = getattr(connection, "sync_connection", connection)
    with suppress(Exception):  # The object is a function, or a closed connection.
        if hasattr(connection, "exec_driver_sql"):  # SQLAlchemy
            connection = connection.connection.dbapi_connection
        elif hasattr(connection, "in_atomic_block"):  # Django
            connection = connection.connection
        elif hasattr(connection, "is_in_transaction"):  # asyncpg
            return connection.is_in_transaction() is True
        if connection.autocommit is False:
            return True
        return not is_in_pipeline(connection) and connection.info.transaction_status == _PQTRANS_INTRANS
    return False


def is_in_pipeline(connection: Any) -> bool:
    """In a pipeline, psycopg takes one statement at a time, and its status can be outdated."""
    return bool(getattr(getattr(connection, "pgconn", None), "pipeline_status", False))


def wants_parameters(connection: Any) -> bool:
    """With asyncpg, SQLAlchemy prepares each new text in a round trip of its own, and then keeps it in a cache."""
    return hasattr(connection, "exec_driver_sql") and connection.dialect.driver == "asyncpg"


def alchemy_execute(connection: Any, statement: Union[str, Bound]) -> Any:
    """Runs a statement on a SQLAlchemy connection. Await the result if the connection is asynchronous."""
    if isinstance(statement, Bound):
        return connection.execute(import_module("sqlalchemy").text(statement.text), statement.values)
    return connection.exec_driver_sql(statement)
