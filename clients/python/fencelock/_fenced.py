"""fenced(), which chooses how to run the transaction from the type of the driver's object. It imports no driver."""
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from functools import lru_cache
from typing import Any

from . import _fence_drivers as drivers
from . import _fence_psycopg as psycopg
from . import _fence_sqlalchemy as alchemy
from ._arguments import Seconds
from ._enclosing_claims import enclosing, open_blocks
from ._fence import Fence, Grant, in_transaction
from ._fence_django import django_transaction
from ._unused import Unused

Begin = Callable[[Any, Fence], Any]

# The function that runs a fenced transaction, for each kind of synchronous database object. The key is the package and
# name of the object's class, or of one of its base classes.
_SYNC: dict[str, Begin] = {
    "psycopg2.connection": drivers.psycopg2_transaction,
    "psycopg.Connection": psycopg.psycopg_transaction,
    "pymysql.Connection": drivers.pymysql_transaction,
    "sqlite3.Connection": drivers.sqlite3_transaction,
    "django.BaseDatabaseWrapper": django_transaction,
    "django.ConnectionProxy": django_transaction,
    "sqlalchemy.Engine": alchemy.engine_transaction,
    "sqlalchemy.Connection": alchemy.connection_transaction,
    "sqlalchemy.Session": alchemy.session_transaction,
    "sqlalchemy.sessionmaker": alchemy.sessionmaker_transaction,
    "sqlalchemy.scoped_session": alchemy.scoped_session_transaction,
}
_ASYNC: dict[str, Begin] = {
    "psycopg.AsyncConnection": psycopg.psycopg_async_transaction,
    "sqlalchemy.AsyncEngine": alchemy.async_engine_transaction,
    "sqlalchemy.AsyncConnection": alchemy.async_transaction,
    "sqlalchemy.AsyncSession": alchemy.async_transaction,
    "sqlalchemy.async_scoped_session": alchemy.async_scoped_session_transaction,
}


class fenced:
    """A PostgreSQL, MySQL or SQLite transaction that fails if the lock's token is stale.

        with fencelock.fenced(connection, lock):
            ...  # read and write here

    Before your block runs, fenced() begins a transaction and records the lock's token in the database. If a later
    holder has already recorded a higher token, it raises LockLost instead. The transaction commits when the block
    ends, and rolls back if the block raises an exception.

    With SQLAlchemy, you can pass a session that you have already used for reading, unless you began its transaction
    explicitly. Objects that it loaded earlier are reloaded when you next use them.

    database  A psycopg 2 or 3, PyMySQL, sqlite3 or Django connection, or a SQLAlchemy engine, connection, session or
              sessionmaker. Use `async with` for asynchronous objects. `with ... as` gives you the connection or
              session to use.
    lock      A lock, any object with `name` and `token`, or a list of these. A shared lock's token is checked,
              but not recorded.
    resource  The name under which the database records the token. The default is the lock's name. If you hold several
              names or semaphore permits, the default is one record for each of them.
    wait      How many seconds to wait for another holder's transaction to end. The default is no limit, or twice the
              client's TTL inside Django's atomic().
    """

    def __init__(self, database: Any, lock: Grant | Sequence[Grant], resource: str | None = None, *,
                 wait: Seconds | None = None):
        self._database, self._lock, self._resource, self._wait = database, lock, resource, wait
        self._kind = _kind_of(database)
        self._unused, self._is_open = Unused(lock, "fenced() protects nothing without `with`"), False

    def __enter__(self) -> Any:
        block = self._run(self._choose(_SYNC, instead="async with"))
        entered = block.__enter__()
        self._block = block
        return entered

    def __exit__(self, *failure: Any) -> bool | None:
        return self._block.__exit__(*failure)

    async def __aenter__(self) -> Any:
        block = self._run_async(self._choose(_ASYNC, instead="with"))
        entered = await block.__aenter__()
        self._async_block = block
        return entered

    async def __aexit__(self, *failure: Any) -> bool | None:
        return await self._async_block.__aexit__(*failure)

    def _choose(self, transactions: dict[str, Begin], instead: str) -> Begin:
        self._unused.dismiss()
        if self._kind not in transactions:
            raise TypeError(f"{self._kind} needs `{instead} fenced(...)`")
        return transactions[self._kind]

    @contextmanager
    def _run(self, begin: Begin) -> Iterator[Any]:
        fence = self._open()
        try:
            with fence.recording(), enclosing(fence, self._database), begin(self._database, fence) as entered:
                yield entered
        finally:
            self._is_open = False

    @asynccontextmanager
    async def _run_async(self, begin: Begin) -> AsyncIterator[Any]:
        fence = self._open()
        try:
            with fence.recording(), enclosing(fence, self._database):
                async with begin(self._database, fence) as entered:
                    yield entered
        finally:
            self._is_open = False

    def _open(self) -> Fence:
        outer = open_blocks()
        # Refuse nested blocks. A pool would give the inner block another connection, whose claim would wait forever
        # for the outer block.
        is_nested = any(block.database is self._database for block in outer)
        if self._is_open or is_nested and _SYNC.get(self._kind) is not django_transaction:
            raise in_transaction()
        fence = Fence(self._lock, self._resource, self._wait, len(outer))
        fence.connection, self._is_open = self._database, True
        return fence


def kinds_of(given: object) -> tuple[str, ...]:
    """Returns "package.Class" for the object's class and for each of its base classes."""
    return _kinds_of_bases(given.__class__.__mro__)


@lru_cache
def _kinds_of_bases(bases: tuple[type, ...]) -> tuple[str, ...]:
    return tuple(f"{base.__module__.partition('.')[0]}.{base.__name__}" for base in bases)


def _kind_of(database: object) -> str:
    kinds = kinds_of(database)
    if "sqlalchemy.async_sessionmaker" in kinds:
        raise TypeError("fenced() needs a session, not an async_sessionmaker: write "
                        "`async with make_session() as session, fencelock.fenced(session, lock):`")
    for kind in kinds:
        if kind in _SYNC or kind in _ASYNC:
            return kind
    raise TypeError("database must be a connection of psycopg, PyMySQL, sqlite3 or Django, or an engine, connection or "
                    f"session of SQLAlchemy, not {kinds[0]}")
