"""Fenced transactions on the connections of psycopg 3.

A pipeline sends the claims with BEGIN, and another one sends the last check with COMMIT. Each statement is a message of
its own, as Pgpool-II requires. After an error, PostgreSQL skips the rest of a pipeline. The work runs between the two.
Without autocommit, psycopg always waits for the answer to its BEGIN, so only the second pipeline is used.
Asynchronous connections use no pipeline, because psycopg 3.1.7 can hang or lose a task's cancellation in one.

psycopg must not prepare the fence's statements, because behind a connection pooler the next transaction may run in a
different server session.
"""
from __future__ import annotations

from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress
from functools import partial
from importlib import import_module
from selectors import EVENT_READ, DefaultSelector
from typing import Any, AsyncIterator, Callable, Iterator, List

from ._fence import Fence, run_blocking
from ._fence_connections import PQTRANS_INERROR, PQTRANS_INTRANS, is_in_pipeline
from ._fence_drivers import is_busy, require_idle
from ._fence_sending import Execute
from ._fence_stores import POSTGRESQL


def psycopg_execute(connection: Any, sql: str) -> None:
    cursor = connection.execute(sql, prepare=False)
    if sql.startswith("SELECT"):
        cursor.fetchall()  # In pipeline mode, execute() does not wait for the answer, but fetchall() does.


async def psycopg_execute_async(connection: Any, sql: str) -> None:
    cursor = await connection.execute(sql, prepare=False)
    if sql.startswith("SELECT"):
        await cursor.fetchall()


@contextmanager
def psycopg_transaction(connection: Any, fence: Fence) -> Iterator[Any]:
    def begin(claims: str) -> None:
        with connection.pipeline():
            block.enter_context(import_module("psycopg").Transaction(connection))
            connection.execute(claims, prepare=False)

    def commit(check: str) -> None:
        with _deferring_error_of_commit(connection, errors), connection.pipeline():
            connection.execute(check, prepare=False)
            block.close()

    execute: Callable[[str], None] = partial(psycopg_execute, connection)
    errors: List[BaseException] = []
    require_idle(connection)
    began_in_pipeline = is_in_pipeline(connection)
    pipelines = _has_pipelines() and not began_in_pipeline
    try:
        with ExitStack() as block:  # Inside its transaction block, psycopg forbids commit().
            if pipelines and connection.autocommit:
                run_blocking(fence.begin_postgresql, begin)
            else:
                block.enter_context(connection.transaction())
                run_blocking(partial(fence.before_work, POSTGRESQL), execute)
            yield connection
            pipelines = pipelines and _can_send_with_commit(connection)
            run_blocking(partial(fence.after_work, POSTGRESQL), commit if pipelines else execute)
            if errors:
                raise errors.pop()
    except BaseException:
        try:
            if connection.info.transaction_status == PQTRANS_INERROR:  # A failed check has skipped the COMMIT.
                with suppress(connection.Error):
                    connection.rollback()
        finally:
            if _is_spoiled(connection, began_in_pipeline):
                connection.close()
        raise


@asynccontextmanager
async def psycopg_async_transaction(connection: Any, fence: Fence) -> AsyncIterator[Any]:
    execute: Execute = partial(psycopg_execute_async, connection)
    require_idle(connection)
    try:
        async with connection.transaction():
            await fence.before_work(POSTGRESQL, execute)
            yield connection
            await fence.after_work(POSTGRESQL, execute)
    except BaseException:
        if is_busy(connection):  # psycopg 3.1.7 cannot roll back if the task was cancelled during a statement
            await connection.close()
        raise


def _has_pipelines() -> bool:
    pipeline = getattr(import_module("psycopg"), "Pipeline", None)
    return pipeline is not None and pipeline.is_supported()


def _is_spoiled(connection: Any, began_in_pipeline: bool) -> bool:
    """An interruption can keep psycopg from rolling back, or from leaving the fence's pipeline. Later writes on that
    connection would seem to succeed, and never be committed.
    """
    return is_busy(connection) or (is_in_pipeline(connection) and not began_in_pipeline)


def _can_send_with_commit(connection: Any) -> bool:
    """Unread input may be the server's reason for ending the session, such as a timeout. A pipeline would lose it, and
    the outcome would count as unknown.
    """
    if connection.info.transaction_status != PQTRANS_INTRANS:
        return False
    with DefaultSelector() as selector:
        selector.register(connection.fileno(), EVENT_READ)
        return not selector.select(0)


@contextmanager
def _deferring_error_of_commit(connection: Any, errors: List[BaseException]) -> Iterator[None]:
    """Raises only the check's error, which leaves the transaction aborted. Any other error may be the COMMIT's. It goes
    into `errors`, so that the fence neither translates it nor reports that nothing was committed.
    """
    try:
        yield
    except BaseException as error:
        if connection.info.transaction_status != PQTRANS_INERROR:
            errors.append(error)
        elif isinstance(error, import_module("psycopg").errors.PipelineAborted) and error.__context__:
            raise error.__context__ from None  # psycopg's report of the skipped COMMIT has hidden the check's error.
        else:
            raise
