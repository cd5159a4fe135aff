"""Refuses a fenced block that takes another connection from its SQLAlchemy engine, and ignores the fenced one."""
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from importlib import import_module
from typing import Any

from ._context import WorkVariable
from ._errors import FenceError


@dataclass(eq=False)
class _Block:
    pool: object
    has_used_connection: bool = False
    has_used_pool: bool = False


_blocks: WorkVariable[tuple[_Block, ...]] = WorkVariable("fencelock.pool_use", default=())


@contextmanager
def expecting_use(connection: Any) -> Iterator[None]:
    """Raises FenceError if the block runs statements through the pool of `connection`, but none on `connection`.

    Use it for a connection that the work can get only from `with fenced(...) as`. A block that runs no statement at all
    is correct, for example if its batch is empty.
    """
    def note_use(*_: Any) -> None:
        block.has_used_connection = True

    event, engine = import_module("sqlalchemy.event"), connection.engine
    block = _Block(engine.pool)
    # SQLAlchemy cannot change the listeners of an event while other threads run them. So these listeners stay, and
    # they avoid `before_cursor_execute`, where tracing and logging have theirs.
    for name in "do_execute", "do_executemany", "do_execute_no_params":
        if not event.contains(engine.dialect, name, _note_statement):
            event.listen(engine.dialect, name, _note_statement)
    try:
        event.listen(connection, "before_cursor_execute", note_use)
    except import_module("sqlalchemy.exc").InvalidRequestError:
        note_use()  # SQLAlchemy 1.4 refuses this listener if the engine came from execution_options().
    with _blocks.set_to((*_blocks.get(), block)):
        yield
    if block.has_used_pool and not block.has_used_connection:
        raise FenceError("your code did not use the fenced connection, but another one, whose statements are not "
                         "protected: use the connection or session from `with fenced(...) as`. If you use only its "
                         "driver's cursor, also execute `SELECT 1` through SQLAlchemy",
                         reason="OTHER_CONNECTION")


def _note_statement(*arguments: Any) -> None:
    context = arguments[-1]
    for block in _blocks.get() if context is not None else ():
        block.has_used_pool |= context.root_connection.engine.pool is block.pool
