"""Tells Django or SQLAlchemy that MariaDB has rolled back its whole transaction at a refused claim.

Suppose that a batch has a savepoint for each item, and skips the items that fail. The refusal of its third claim also
undoes the first two items. The kit then begins a read-only transaction, so the batch can write nothing more. But its
COMMIT would succeed, and it would count those two items as done.
"""
from contextlib import suppress
from importlib import import_module
from typing import Any, NoReturn

from ._errors import FenceError
from ._fence_sending import Execute


async def fail_commit_after_rollback(connection: Any, execute: Execute) -> None:
    """Call it after a failed claim. It does nothing if the transaction has survived.

    It also sets the framework's savepoints again. Otherwise the error of their rollback would replace the claim's
    error, which may be retryable.
    """
    connection = getattr(connection, "__self__", connection)  # the owner of a method, such as `cursor.execute`
    connection = getattr(connection, "db", connection)  # the connection of a Django cursor
    connection = getattr(connection, "sync_connection", connection)
    if hasattr(connection, "in_atomic_block"):
        fail_commit = _fail_commit_in_django
    elif hasattr(connection, "exec_driver_sql"):
        fail_commit = _fail_commit_in_sqlalchemy
    else:
        return
    with suppress(Exception):
        await execute("ROLLBACK TO SAVEPOINT fencelock_refused")  # Only the kit's read-only transaction has it.
        for name in fail_commit(connection):
            await execute(f"SAVEPOINT `{name}`")


def _fail_commit_in_django(connection: Any) -> list[str]:
    """Returns the open savepoints, with the outermost first."""
    connection.run_on_commit.clear()  # These callbacks belong to the lost work.
    connection.on_commit(_refuse_commit)
    connection.run_on_commit[0][0].clear()  # The rollback of a savepoint in this set would remove the callback.
    return [name for name in connection.savepoint_ids if name]


def _fail_commit_in_sqlalchemy(connection: Any) -> list[str]:
    def on_commit(committing: Any) -> None:
        if committing.get_transaction() is lost:
            committing.connection.rollback()  # SQLAlchemy sends none after a failed commit, not even in its pool.
            _refuse_commit()

    lost, nested = connection.get_transaction(), connection.get_nested_transaction()
    import_module("sqlalchemy.event").listen(connection, "commit", on_commit)
    names: list[str] = []
    while nested is not None:
        names.insert(0, nested._savepoint)
        nested = nested._previous_nested
    return names


def _refuse_commit() -> NoReturn:
    raise FenceError("MariaDB rolled back the whole transaction when it refused a claim, so nothing was committed: do "
                     "not catch the claim's error, and repeat the transaction", reason="TRANSACTION_ENDED")
