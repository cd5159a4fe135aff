"""Fenced transactions in SQLAlchemy 1.4 and 2."""
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress
from functools import partial
from importlib import import_module
from typing import Any

from ._errors import FenceError
from ._fence import Fence, MysqlStart, in_transaction, replacing, transaction_ended
from ._fence_connections import alchemy_execute
from ._fence_stores import MYSQL, MYSQL_OUTSIDE, POSTGRESQL, SQLITE, Store, store_named
from ._pool_use import expecting_use
from ._session_claims import SessionClaims

# With these values of join_transaction_mode, the program has said that it ends the connection's transaction itself.
_JOINING_MODES = "create_savepoint", "rollback_only"


@contextmanager
def engine_transaction(engine: Any, fence: Fence) -> Iterator[Any]:
    with engine.connect() as connection, connection_transaction(connection, fence), expecting_use(connection):
        yield connection


@contextmanager
def connection_transaction(connection: Any, fence: Fence) -> Iterator[Any]:
    if connection.in_transaction():
        raise in_transaction()
    with _committing(connection.begin()) as transaction, _around_work(connection, transaction, fence):
        yield connection


@contextmanager
def sessionmaker_transaction(make_session: Any, fence: Fence) -> Iterator[Any]:
    with make_session() as session, session_transaction(session, fence), expecting_use(session.connection()):
        yield session
        session.flush()


@contextmanager
def scoped_session_transaction(current_session: Any, fence: Fence) -> Iterator[Any]:
    with session_transaction(current_session(), fence) as session:
        yield session


@contextmanager
def session_transaction(session: Any, fence: Fence) -> Iterator[Any]:
    begun = session.get_transaction()
    claims = _claims_for(session, fence)
    if session.dirty or begun is not None and not (_is_implicit(session, begun) and _has_only_read(session, begun)):
        raise in_transaction("if the session has changed or added rows that the lock protects, call "
                             "session.rollback(), and make those changes inside the fenced() block. Otherwise commit "
                             "first, or flush and use fencelock.claim(session, lock), which also expires the "
                             "session's objects (with an AsyncSession: fencelock.aio.claim)")
    if begun is not None and not _commits(begun, _connection_of(session)) and not _joins_on_purpose(session):
        raise _outer_transaction()
    with _committing(begun or session.begin()) as transaction:
        with claims.paused():
            connection = _connection_of(session)
        if not _commits(transaction, connection):
            if not _joins_on_purpose(session):
                transaction.close()  # A rollback would also undo the connection's earlier statements.
                raise _outer_transaction()
            fence.is_joined = True
        with _around_work(connection, transaction, fence, may_have_read=begun is not None):
            claims.note_block(session, connection, fence, store_named(connection.dialect.name))
            yield session
            session.flush()


@asynccontextmanager
async def async_engine_transaction(engine: Any, fence: Fence) -> AsyncIterator[Any]:
    async with engine.connect() as connection, async_transaction(connection, fence):
        with expecting_use(connection.sync_connection):
            yield connection


@asynccontextmanager
async def async_transaction(database: Any, fence: Fence) -> AsyncIterator[Any]:
    """Runs a fenced transaction on an AsyncSession or AsyncConnection, through the synchronous object that it wraps."""
    if hasattr(database, "sync_session"):
        transaction = session_transaction(database.sync_session, fence)
    else:
        transaction = connection_transaction(database.sync_connection, fence)
    await database.run_sync(lambda _: transaction.__enter__())
    try:
        yield database
    except BaseException as error:
        failure = type(error), error, error.__traceback__
        await database.run_sync(lambda _: transaction.__exit__(*failure))
        raise
    await database.run_sync(lambda _: transaction.__exit__(None, None, None))


@asynccontextmanager
async def async_scoped_session_transaction(current_session: Any, fence: Fence) -> AsyncIterator[Any]:
    async with async_transaction(current_session(), fence) as session:
        yield session


def claim_in_session(session: Any, fence: Fence, store: str | None) -> None:
    claims = _claims_for(session, fence)
    if (session.dirty or session.deleted) and not claims.covers(fence):
        raise FenceError("the session has changed or deleted objects before the claim, which could overwrite the "
                         "previous holder's commit: call session.rollback(), claim, and load them again. If this lock "
                         "does not protect those objects, call session.flush() before the claim "
                         "instead", reason="IN_TRANSACTION")
    with claims.paused():
        connection = _connection_of(session)
    claims.claim(session, connection, fence, store_named(store or connection.dialect.name, "store"))


def _claims_for(session: Any, fence: Fence) -> SessionClaims:
    def has_written() -> bool:
        begun = session.get_transaction()
        return bool(session.dirty) or begun is not None and not _has_only_read(session, begun)

    claims = SessionClaims.of(session)
    claims.make_way_for(fence, has_written)
    return claims


def _connection_of(session: Any) -> Any:
    unbound = import_module("sqlalchemy.exc").UnboundExecutionError
    try:
        return session.connection()
    except unbound as error:
        raise unbound("the fence is in the session's default database, and this session has none: create it with "
                      "bind=ENGINE, for the database that the lock protects") from error


def _commits(transaction: Any, connection: Any) -> bool:
    """Returns whether committing the session's transaction really commits on `connection`.

    It does not if the session has joined a transaction that the connection already had. The session then leaves that
    transaction open, or releases only a savepoint.
    """
    _, own, should_commit, *_ = transaction._connections[connection]
    return bool(should_commit) and own is connection.get_transaction()


def _joins_on_purpose(session: Any) -> bool:
    return getattr(session, "join_transaction_mode", None) in _JOINING_MODES  # SQLAlchemy 1.4 lacks the attribute.


def _outer_transaction() -> FenceError:
    return FenceError("the session's connection has a transaction of its own, which the session does not commit, so "
                      "the fenced work could be lost: call connection.commit() first. If you end that transaction "
                      "yourself, as a test that rolls back does, create the session with "
                      'join_transaction_mode="create_savepoint", or use fencelock.claim(session, lock)',
                      reason="IN_TRANSACTION")


def _is_implicit(session: Any, transaction: Any) -> bool:
    """Returns whether the session began this transaction automatically, so that no other code intends to commit it.

    SQLAlchemy 1.4 does not record how a transaction began. There, only `with session.begin()` is recognized as
    explicit.
    """
    origin = getattr(transaction, "origin", None)
    if origin is not None and origin.name != "AUTOBEGIN":
        return False
    return transaction.is_active and not session.in_nested_transaction() and session._trans_context_manager is None


def _has_only_read(session: Any, transaction: Any) -> bool:
    """Returns whether the session's transaction appears to have written nothing.

    The session is asked about its objects, and the database about other statements. MySQL does not give that
    information to an ordinary user. The caller therefore continues the transaction instead of rolling it back, so that
    an undetected write commits or rolls back together with the work.
    """
    if session.new or session.deleted or transaction._new or transaction._dirty or transaction._deleted:
        return False
    connection = _connection_of(session)
    if any(other is not connection for other, *_ in transaction._connections.values()):
        return False
    store = store_named(connection.dialect.name)
    if store is POSTGRESQL:
        # This query fails if an earlier statement of the transaction has failed.
        with replacing(store, store.ended, in_transaction):
            return connection.exec_driver_sql("SELECT txid_current_if_assigned()").scalar() is None
    # sqlite3 begins a transaction only at the first write.
    return store is MYSQL or not connection.connection.driver_connection.in_transaction


@contextmanager
def _committing(transaction: Any) -> Iterator[Any]:
    with ExitStack() as stack:
        stack.enter_context(transaction)
        try:
            yield transaction
        except BaseException as error:
            # If the rollback fails too, keep the original error.
            with suppress(import_module("sqlalchemy.exc").DBAPIError):
                stack.__exit__(type(error), error, error.__traceback__)
            raise


@contextmanager
def _around_work(connection: Any, transaction: Any, fence: Fence, may_have_read: bool = False) -> Iterator[None]:
    store = store_named(connection.dialect.name)
    fence.connection = connection

    if store is not MYSQL:
        _begin_in_database(connection, store)
    start = MysqlStart(must_be_idle=not may_have_read, may_have_read=may_have_read)
    with ExitStack() as stack:
        with replacing(MYSQL, MYSQL_OUTSIDE if store is MYSQL else (), _autocommit_is_on):
            stack.enter_context(fence.around_work(store, partial(alchemy_execute, connection), start))
        yield
        if not transaction.is_active:
            raise transaction_ended()


def _autocommit_is_on() -> FenceError:
    return FenceError("with the isolation level AUTOCOMMIT, SQLAlchemy has no transactions: use "
                      "engine.execution_options(isolation_level=...) with another level", reason="NO_TRANSACTION")


def _begin_in_database(connection: Any, store: Store) -> None:
    """Makes sure that the statements on `connection` run in a real database transaction.

    SQLAlchemy's begin() sends nothing, and relies on the driver to begin a transaction.
    """
    pooled = connection.connection
    if getattr(pooled.dbapi_connection, "autocommit", False) is True:
        raise _autocommit_is_on()
    if store is SQLITE and not pooled.driver_connection.in_transaction:
        connection.exec_driver_sql("BEGIN")
