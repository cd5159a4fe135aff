"""What a driver's connection can tell without a round trip. This module imports no driver."""
from contextlib import suppress
from dataclasses import dataclass
from importlib import import_module
from typing import Any

PQTRANS_INTRANS, PQTRANS_INERROR = 2, 3  # libpq's states for an open transaction, and for an aborted one.
PSYCOPG2_READY = 1  # psycopg 2's status for a connection without a transaction.


@dataclass(frozen=True)
class Bound:
    """A statement with parameters in SQLAlchemy's style. Only a connection for which wants_parameters() is true gets
    one.
    """

    text: str
    values: dict[str, object]


def has_postgresql_transaction(connection: Any) -> bool:
    """Returns True if the driver knows that its next statement runs in a transaction, and False if it may not."""
    connection = getattr(connection, "sync_connection", connection)
    with suppress(Exception):  # The object is a function, an unknown driver or a closed connection.
        if hasattr(connection, "exec_driver_sql"):  # SQLAlchemy
            adapter, connection = connection.connection.dbapi_connection, connection.connection.driver_connection
            if hasattr(connection, "is_in_transaction") and not adapter.autocommit and adapter._transaction is None:
                return True  # The adapter for asyncpg is about to begin one.
        elif hasattr(connection, "in_atomic_block"):  # Django
            connection = connection.connection
        if hasattr(connection, "is_in_transaction"):  # asyncpg
            return connection.is_in_transaction() is True
        if is_in_pipeline(connection):
            return False
        # psycopg 2 does not notice a COMMIT in SQL. Its status then says that it need not begin a transaction.
        will_begin = hasattr(connection, "pgconn") or connection.status == PSYCOPG2_READY
        return bool(connection.info.transaction_status == PQTRANS_INTRANS or will_begin and not connection.autocommit)
    return False


def is_in_pipeline(connection: Any) -> bool:
    """In a pipeline, psycopg's status can be outdated."""
    return bool(getattr(getattr(connection, "pgconn", None), "pipeline_status", False))


def wants_parameters(connection: Any) -> bool:
    """With asyncpg, SQLAlchemy prepares each new text in a round trip of its own, and then keeps it in a cache."""
    return hasattr(connection, "exec_driver_sql") and connection.dialect.driver == "asyncpg"


def alchemy_execute(connection: Any, statement: str | Bound) -> Any:
    """Runs a statement on a SQLAlchemy connection. Await the result if the connection is asynchronous."""
    if isinstance(statement, Bound):
        return connection.execute(import_module("sqlalchemy").text(statement.text), statement.values)
    return connection.exec_driver_sql(statement)
