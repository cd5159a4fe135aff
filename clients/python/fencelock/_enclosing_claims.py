"""Detects a claim that would wait for a fenced() block that encloses it. This module imports no database driver.

Such a claim, on a second connection, waits until the idle timeout ends the block's transaction. The inner transaction
then commits, the block fails with a retryable error, and each retry commits the inner transaction again.

The list of enclosing blocks cannot prove that the claim would wait, because the block's transaction can end early. So
the claim is still sent, with a brief timeout, and is refused only if it is blocked.
"""
from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from ._context import WorkVariable
from ._waiting import running_loop

if TYPE_CHECKING:
    from ._fence import Fence
    from ._fence_sending import Claim

BRIEF_WAIT_MS = 100


@dataclass(eq=False)
class _Block:
    fence: Fence
    database: object  # The object that was passed to fenced().
    runner: object  # The thread or task that runs the block, or None once the block has ended.


_blocks: WorkVariable[tuple[_Block, ...]] = WorkVariable("enclosing_claims", default=())


def open_blocks() -> tuple[_Block, ...]:
    # Skip blocks that have ended: a task can outlive the blocks whose context it inherited.
    return tuple([block for block in _blocks.get() if block.runner])


@contextmanager
def enclosing(fence: Fence, database: object) -> Iterator[None]:
    """Records `fence` as an enclosing block. Use it around a transaction that only the current thread or task can end.
    """
    block, outer = _Block(fence, database, _runner()), open_blocks()
    try:
        _blocks.set((*outer, block))
        yield
    finally:
        block.runner = None
        _blocks.set(outer)


def conflict_of(fence: Fence) -> Claim | None:
    """Returns a claim of `fence` that conflicts with an enclosing block on another connection to the same database, or
    None.
    """
    for block in _blocks.get():
        if block.fence is fence or block.runner != _runner():
            continue
        for own in fence.claims:
            if any(own.conflicts_with(outer) for outer in block.fence.claims) and _compete(fence, block.fence):
                return own
    return None


def _runner() -> object:
    """Returns the current task, or else the current thread.

    Only a claim by the block's own task or thread stops the block. Any other can wait, even if it has inherited the
    block's context.
    """
    return (asyncio.current_task() if running_loop() else None) or threading.current_thread()


def _compete(inner: Fence, outer: Fence) -> bool:
    with suppress(Exception):  # A closed connection raises an error here. It holds no row locks, so it cannot compete.
        (one, database), (other, other_database) = _locate(inner.connection), _locate(outer.connection)
        return one is not other and database is not None and database == other_database
    return False


def _locate(connection: Any) -> tuple[object, tuple[object, ...] | None]:
    """Returns the driver's underlying connection, and the address of its database, or None if the address is unknown.
    """
    driver = connection
    address: tuple[object, ...] | None = None
    connection = getattr(connection, "sync_connection", connection)
    if hasattr(connection, "exec_driver_sql"):  # SQLAlchemy
        url = connection.engine.url
        driver, address = connection.connection.driver_connection, (url.host, url.port, url.database)
    elif hasattr(connection, "in_atomic_block"):  # Django
        driver, address = connection.connection, tuple(map(connection.settings_dict.get, ("HOST", "PORT", "NAME")))
    if hasattr(getattr(driver, "info", None), "dbname"):  # psycopg
        return driver, (driver.info.host, driver.info.port, driver.info.dbname)
    if hasattr(driver, "unix_socket"):  # PyMySQL
        return driver, (driver.unix_socket or driver.host, driver.port, driver.db)
    return driver, address
