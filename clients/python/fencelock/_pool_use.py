"""Refuses a fenced block that ignores the connection which it got from a SQLAlchemy engine, and works without it."""
from __future__ import annotations

from contextlib import contextmanager
from dataclasses import dataclass, field
from importlib import import_module
from typing import Any, Iterator, Set, Tuple

from ._context import WorkVariable
from ._errors import FenceError
from ._frames import calls_without_as, outside_caller


@dataclass(eq=False)
class _Block:
    has_used_connection: bool = False
    used_pools: Set[object] = field(default_factory=set)
    pools_of_inner_blocks: Set[object] = field(default_factory=set)


_blocks: WorkVariable[Tuple[_Block, ...]] = WorkVariable("fencelock.pool_use", default=())


@contextmanager
def expecting_use(connection: Any) -> Iterator[None]:
    """Raises FenceError if the block runs no statement on `connection`, but uses another connection of any engine.

    Use it for a connection that the work can get only from `with fenced(...) as`. A block that runs no statement at all
    is correct, for example if its batch is empty. Statements of other threads and drivers cannot be attributed to the
    block, so a block without `as`, which can never use its connection, is refused as soon as it calls anything.
    """
    def note_use(*_: Any) -> None:
        block.has_used_connection = True

    alchemy, block, outer = import_module("sqlalchemy"), _Block(), _blocks.get()
    for each in outer:
        each.pools_of_inner_blocks.add(connection.engine.pool)
    # The listener stays, because SQLAlchemy cannot remove it while other threads run statements.
    if not alchemy.event.contains(alchemy.engine.Engine, "before_cursor_execute", _note_statement):
        alchemy.event.listen(alchemy.engine.Engine, "before_cursor_execute", _note_statement)
    try:
        alchemy.event.listen(connection, "before_cursor_execute", note_use)
    except alchemy.exc.InvalidRequestError:
        note_use()  # SQLAlchemy 1.4 refuses this listener if the engine came from execution_options().
    caller = outside_caller()
    start = caller.f_lasti
    _blocks.set((*outer, block))
    try:
        yield
    finally:
        _blocks.set(outer)
    has_used_others = bool(block.used_pools - block.pools_of_inner_blocks)
    if not block.has_used_connection and (has_used_others or calls_without_as(caller, start)):
        raise FenceError("your code did not use the fenced connection, and other connections are not protected: use "
                         "the connection or session from `with fenced(...) as db`. If the block has no statement for "
                         'it, call db.execute(text("SELECT 1"))', reason="OTHER_CONNECTION")


def _note_statement(connection: Any, *_: Any) -> None:
    for block in _blocks.get():
        block.used_pools.add(connection.engine.pool)
