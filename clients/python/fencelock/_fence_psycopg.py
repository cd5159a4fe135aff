"""Fenced transactions on the connections of psycopg 3.

A pipeline sends the claims with BEGIN, and another one sends the last check with COMMIT. Each statement is a message of
its own, as Pgpool-II requires. After an error, PostgreSQL skips the rest of a pipeline. The work runs between the two.
Without autocommit, psycopg always waits for the answer to its BEGIN, so only the second pipeline is used.
Asynchronous connections use no pipeline, because psycopg 3.1.7 can hang or lose a task's cancellation in one.

The pipelines use libpq directly. psycopg's own pipeline() polls the socket and writes for each message, and gives
up the GIL each time. psycopg's Transaction still forbids commit() and rolls back, but the pipelines send its BEGIN and
COMMIT.

psycopg must not prepare the fence's statements, because behind a connection pooler the next transaction may run in a
different server session.
"""
import select
import sys
from collections.abc import AsyncIterator, Callable, Generator, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from functools import partial
from operator import attrgetter
from typing import Any

from ._fence import Fence, run_blocking
from ._fence_connections import PQTRANS_INERROR, PQTRANS_INTRANS, is_in_pipeline
from ._fence_drivers import is_busy, require_idle
from ._fence_sending import Execute
from ._fence_stores import POSTGRESQL

_PGRES_FATAL_ERROR, _PGRES_PIPELINE_SYNC = 7, 10  # libpq's results for an error, and for the end of a pipeline.
# The undocumented parts of psycopg that the pipelines need. If one is missing, each statement is sent by itself.
_INTERNALS = attrgetter("Transaction._get_enter_commands", "Transaction._get_commit_commands", "generators.fetch_many",
                        "generators.send", "Connection._get_tx_start_command", "errors.error_from_result")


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
    require_idle(connection)
    try:
        if _can_use_pipelines(connection):
            yield from _pipelined_transaction(connection, fence)
        else:  # Inside its transaction block, psycopg forbids commit().
            with connection.transaction(), fence.around_work(POSTGRESQL, partial(psycopg_execute, connection)):
                yield connection
    except BaseException:
        try:
            if connection.info.transaction_status == PQTRANS_INERROR:  # A failed check has skipped the COMMIT.
                with suppress(connection.Error):
                    connection.rollback()
        finally:
            # An interruption can keep psycopg from rolling back. Later writes on that connection would seem to succeed,
            # and never be committed.
            if is_busy(connection):
                connection.close()
        raise


def _pipelined_transaction(connection: Any, fence: Fence) -> Iterator[Any]:
    def begin(claims: str) -> None:
        _send_together(connection, connection._get_tx_start_command(), claims.encode())

    def commit(check: str) -> None:
        try:
            _send_together(connection, check.encode(), b"COMMIT")
        except BaseException as error:
            if connection.info.transaction_status == PQTRANS_INERROR:  # Only the check leaves the transaction aborted.
                raise
            # This may be the COMMIT's error, so the fence must not translate it, or say that nothing was committed.
            errors.append(error)

    execute: Callable[[str], None] = partial(psycopg_execute, connection)
    errors: list[BaseException] = []
    transaction = sys.modules["psycopg"].Transaction(connection)
    if connection.autocommit:
        transaction._get_enter_commands = lambda: ()
    commits_with_check = False
    with transaction:  # It forbids commit(), and swallows the work's psycopg.Rollback.
        if connection.autocommit:
            run_blocking(fence.begin_postgresql, begin)
        else:
            run_blocking(partial(fence.before_work, POSTGRESQL), execute)
        yield connection
        if commits_with_check := _can_send_with_commit(connection):
            transaction._get_commit_commands = lambda: ()
        else:
            run_blocking(partial(fence.after_work, POSTGRESQL), execute)
    if commits_with_check:
        run_blocking(partial(fence.after_work, POSTGRESQL), commit)
    if errors:
        raise errors.pop()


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


def _can_use_pipelines(connection: Any) -> bool:
    psycopg = sys.modules["psycopg"]
    try:
        # Tracing replaces the cursor's execute(), and would miss the statements of a pipeline.
        is_traced = connection.cursor_factory.execute is not psycopg.Cursor.execute
        return bool(_INTERNALS(psycopg) and psycopg.Pipeline.is_supported() and not is_traced
                    and not is_in_pipeline(connection))
    except AttributeError:
        return False


def _send_together(connection: Any, *statements: bytes) -> None:
    """Sends the statements in one write, waits for all answers, and raises the first error."""
    psycopg, pgconn = sys.modules["psycopg"], connection.pgconn
    errors: list[Exception] = []

    # At Ctrl-C, wait() cancels the running statement and finishes this generator, so the connection stays usable.
    def exchange() -> Generator[Any, Any, None]:
        pgconn.enter_pipeline_mode()
        for statement in statements:
            pgconn.send_query_params(statement, None)
        pgconn.pipeline_sync()
        yield from psycopg.generators.send(pgconn)
        while results := (yield from psycopg.generators.fetch_many(pgconn)):
            errors.extend(psycopg.errors.error_from_result(each, connection.info.encoding)
                          for each in results if each.status == _PGRES_FATAL_ERROR)
            if results[-1].status == _PGRES_PIPELINE_SYNC:
                pgconn.exit_pipeline_mode()
                return
        raise psycopg.OperationalError("the connection is lost")

    with connection.lock:
        try:
            connection.wait(exchange())
        except psycopg.Error as error:  # The connection is broken. An earlier error may have the server's reason.
            errors.append(error)
        finally:
            if is_in_pipeline(connection):  # The wait was cut short. psycopg's ROLLBACK would never get its answer.
                pgconn.finish()
    if errors:
        raise errors.pop(0)


def _can_send_with_commit(connection: Any) -> bool:
    """Unread input may be the server's reason for ending the session, such as a timeout. A pipeline would lose it, and
    the outcome would count as unknown.
    """
    pgconn = connection.pgconn
    if pgconn.transaction_status != PQTRANS_INTRANS or is_in_pipeline(connection):
        return False
    if sys.platform == "win32":
        return not select.select([pgconn.socket], [], [], 0)[0]
    poll = select.poll()  # A selector would make four system calls, and give up the GIL for each.
    poll.register(pgconn.socket, select.POLLIN)
    return not poll.poll(0)
