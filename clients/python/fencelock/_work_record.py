"""Records the fences of the work under a lock. After a loss, they decide whether that work may be repeated."""
from collections.abc import Collection, Iterator
from itertools import takewhile
from typing import get_args
from weakref import WeakSet

from ._context import WorkVariable
from ._errors import Commit, LockLost, losses_in

# The record of the latest block that has begun in this thread or task. It links to the blocks around it.
_latest: WorkVariable[WorkRecord | None] = WorkVariable("fencelock.latest_block", default=None)


class WorkRecord:
    """The fences that were given a lock, or that ran inside its block. Several threads may run them."""

    # The losses of inner blocks, which the work may keep and raise after this block. The first one creates the set.
    _inner_losses: WeakSet[LockLost] | None = None

    def __init__(self) -> None:
        self._commits: set[Commit] = set()
        self.open_fences: set[object] = set()  # The fenced transactions that can still commit.
        self.has_finished = False  # Whether the block has ended without an exception.
        self.was_interrupted = False  # Whether a LockLost has ended the work, or one of its fences.
        self._is_block_running = False
        self._outer: WorkRecord | None = None

    def begin_block(self) -> None:
        self._outer, self._is_block_running = _running(_latest.get()), True
        _latest.set(self)

    def end_block(self, has_finished: bool) -> None:
        self._outer, self._is_block_running = _running(self._outer), False
        for lost in self._inner_losses.copy() if self._inner_losses else ():
            if self.may_be_done:  # So far, only the fences count.
                self.add_to(lost)
            else:
                self._tell_outer_block(lost)
        self.has_finished = has_finished

    def note(self, commit: Commit) -> None:
        self._commits.add(commit)

    def join(self, transaction: object = None) -> None:
        """Records a claim in a transaction that the application manages, and that can still commit or roll back.

        The transaction counts as open until its commit is reported. `transaction` is None if nothing will report it.
        """
        self.note("unknown")
        self.open_fences.add(transaction)

    @property
    def may_be_done(self) -> bool:
        """Whether a fence has committed or still may, or the block has run to its end."""
        return self.has_finished or bool(self.open_fences) or not self._commits <= {"not_committed"}

    @property
    def commit(self) -> Commit:
        """Work that has used no fence, or has run to its end, may have written without one, so it is "unknown"."""
        if self._commits and not self.may_be_done:
            return "not_committed"
        return "committed" if "committed" in self._commits else "unknown"

    def add_to(self, lost: LockLost) -> LockLost:
        """Makes `lost`, which may concern another lock, cover this work too. Returns `lost`."""
        lost.commit = max(lost.commit, self.commit, key=get_args(Commit).index)
        lost._records = lost._records | {self}
        self._tell_outer_block(lost)
        return lost

    def _tell_outer_block(self, lost: LockLost) -> None:
        if outer := _running(self._outer):
            vars(outer).setdefault("_inner_losses", WeakSet()).add(lost)

    def note_failure(self, error: BaseException | None) -> None:
        """Call it for an error that ends the work, or one of its fences."""
        for lost in losses_in(error):
            self.was_interrupted = True
            self.add_to(lost)


def _running(record: WorkRecord | None) -> WorkRecord | None:
    """Skips blocks that have ended: a task can outlive the blocks whose context it has inherited."""
    while record is not None and not record._is_block_running:
        record = record._outer
    return record


def _blocks_from(record: WorkRecord | None) -> Iterator[WorkRecord]:
    while record := _running(record):
        yield record
        record = record._outer


def with_enclosing(given: Collection[WorkRecord]) -> set[WorkRecord]:
    """Returns the records that count a fence: those of its locks and of the blocks around them, and those of the blocks
    in which it runs."""
    return {*given, *_blocks_from(_latest.get()), *_around(given)}


def innermost(given: Collection[WorkRecord]) -> set[WorkRecord]:
    """Leaves out the blocks around another of these. They add their facts to an error only when they end."""
    return set(given) - _around(given)


def _around(given: Collection[WorkRecord]) -> set[WorkRecord]:
    found: set[WorkRecord] = set()
    for record in given:
        found.update(takewhile(lambda outer: outer not in found, _blocks_from(record._outer)))
    return found
