"""Keeps a SQLAlchemy session fenced across transactions, by listening to its events.

If a transaction begins while a lock is held, it runs no statement before that lock's claim. It also trusts no object
that was read without the claim.
"""
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from importlib import import_module
from typing import Any
from weakref import WeakKeyDictionary

from ._errors import FenceError
from ._fence import Fence, run_blocking
from ._fence_connections import alchemy_execute
from ._fence_stores import Store
from ._hold import Hold
from ._session_versions import EarlierVersions

_LEFT_OVER = ("the transaction may have unfinished work from an earlier attempt, which would be committed together "
              "with this attempt: roll back after each attempt that fails")

_of_session: WeakKeyDictionary[Any, SessionClaims] = WeakKeyDictionary()
_of_transaction: WeakKeyDictionary[Any, set[Hold]] = WeakKeyDictionary()


def _has_another_met_loss(holds: Iterable[Hold], fence: Fence) -> bool:
    return any(hold.has_met_loss for hold in holds if hold not in fence.holds)


def note_in_transaction(connection: Any, fence: Fence) -> None:
    """Records the holds of `fence` in the connection's transaction. Raises FenceError if that transaction was also used
    under a lost hold.
    """
    transaction = connection.get_nested_transaction() or connection.get_transaction()
    if transaction is not None:
        holds = _of_transaction.setdefault(transaction, set())
        if _has_another_met_loss(holds, fence):
            raise FenceError(f"{_LEFT_OVER}, with connection.rollback()", reason="IN_TRANSACTION")
        holds.update(fence.holds)


def _expire_unchanged(session: Any, instance: Any) -> None:
    """Expires the attributes of `instance`, except for its primary key, its pending changes, and the version that the
    flush of those changes must compare.
    """
    state = import_module("sqlalchemy").inspect(instance)
    mapper = state.mapper
    kept = list(mapper.primary_key)
    if state.modified and mapper.version_id_col is not None:
        kept.append(mapper.version_id_col)
    if names := state.unmodified - {mapper.get_property_by_column(column).key for column in kept}:
        session.expire(instance, names)


@dataclass
class _Entry:
    fence: Fence
    store: Store
    # The entry lasts until one of these holds is released. If the list is empty, it lasts until its transaction ends.
    holds: list[Hold]
    # The id() of the transaction or savepoint in which the claim was sent, or None if it is still due.
    claimed_in: int | None = None

    def is_replaced_by(self, fence: Fence) -> bool:
        return any(earlier.resource == own.resource and earlier.token != own.token
                   for earlier in self.fence.claims for own in fence.claims)


class SessionClaims:
    """The claims that apply to one session. It keeps no reference to the session, so that the session can be
    garbage-collected.
    """

    def __init__(self) -> None:
        self._entries: list[_Entry] = []
        self._engine: Any = None  # The engine of the database that has the claims.
        self._is_paused = False
        self._versions = EarlierVersions()

    @staticmethod
    def of(session: Any) -> SessionClaims:
        if session not in _of_session:
            record = _of_session[session] = SessionClaims()
            listeners = {
                "after_transaction_create": record._on_create,
                "after_begin": record._on_begin,
                "do_orm_execute": lambda statement: record._require_claims(statement.session),
                "before_flush": record._before_flush,
                "before_commit": record._before_commit,
                "after_commit": record._after_commit,
                "after_transaction_end": record._on_end,
                "detached_to_persistent": record._on_attach,
            }
            for name, listener in listeners.items():
                import_module("sqlalchemy.event").listen(session, name, listener)
        return _of_session[session]

    def make_way_for(self, fence: Fence, has_written: Callable[[], bool]) -> None:
        """Forgets the claims of earlier holds on the resources of `fence`. Raises FenceError instead if the transaction
        may contain unfinished work of an earlier hold.
        """
        with self.paused():
            for entry in self._entries:
                is_lost = _has_another_met_loss(entry.fence.holds, fence)
                if entry.claimed_in and (is_lost or entry.is_replaced_by(fence)) or is_lost and has_written():
                    raise FenceError(f"{_LEFT_OVER}, with session.rollback(), and commit before the lock ends",
                                     reason="IN_TRANSACTION")
        self._entries = [entry for entry in self._entries if not entry.is_replaced_by(fence)]

    def covers(self, fence: Fence) -> bool:
        return set(fence.claims) <= {own for entry in self._entries for own in entry.fence.claims}

    def claim(self, session: Any, connection: Any, fence: Fence, store: Store) -> None:
        """Sends the claims of `fence` now, and again in each later transaction of the session until one of its holds is
        released.
        """
        self._engine = connection.engine
        self._entries = [entry for entry in self._entries if entry.fence.claims != fence.claims]
        self._entries.append(_Entry(fence, store, fence.holds))
        self._require_claims(session)
        session.flush()  # flush first, because expire_all() would discard the session's pending changes
        self._versions.remember(session)
        session.expire_all()

    def note_block(self, session: Any, connection: Any, fence: Fence, store: Store) -> None:
        """Records the claims that fenced() has already sent.

        They end with the block. If they were repeated for a later read, the fence row would stay locked in a
        transaction that nobody intends to end.
        """
        self._engine = connection.engine
        self._entries.append(_Entry(fence, store, holds=[]))
        for entry in self._entries:
            if entry.fence.claims == fence.claims:
                entry.claimed_in = id(session.get_transaction())
        self._require_claims(session)
        self._versions.remember(session)
        session.expire_all()

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Suspends the automatic claims, so that the caller can get a connection and send a claim with its own time
        limit.
        """
        was_paused, self._is_paused = self._is_paused, True
        try:
            yield
        finally:
            self._is_paused = was_paused

    def _require_claims(self, session: Any) -> None:
        """Sends the claims that the current transaction still lacks.

        A claim that fails remains due, so a program that catches the error gets it again at its next statement.
        """
        if session.get_transaction() is None:
            self._forget_released()
        elif self._entries:
            for used, *_ in session.get_transaction()._connections.values():
                self._refuse_other_database(used)
        if not self._is_paused and not all(entry.claimed_in for entry in self._entries):
            with self.paused():
                connection = session.connection()
            self._send_due(connection, session.get_nested_transaction() or session.get_transaction())

    def _refuse_other_database(self, connection: Any) -> None:
        if connection.engine is not self._engine:
            raise FenceError(f"the session also uses the database {connection.engine.url.database!r} through another "
                             "engine. That is outside the fenced transaction, and may be an outdated replica. Under a "
                             "lock, use Session(primary), and a separate session for the other engine",
                             reason="OTHER_DATABASE")

    def _send_due(self, connection: Any, transaction: Any) -> None:
        due = [entry for entry in self._entries if not entry.claimed_in]
        for entry in sorted(due, key=lambda each: each.fence.claims):
            of_block, entry.fence.connection = entry.fence.connection, connection
            try:
                run_blocking(partial(entry.fence.join, entry.store), partial(alchemy_execute, connection))
            finally:
                # Restore the field. A reference to the connection would keep it open after its session is
                # garbage-collected.
                entry.fence.connection = of_block
            entry.claimed_in = id(transaction)

    def _forget_released(self) -> None:
        self._entries = [entry for entry in self._entries if not any(hold.is_given_up for hold in entry.holds)]

    def _on_create(self, _session: Any, transaction: Any) -> None:
        if transaction.parent is None:
            self._forget_released()

    def _on_begin(self, _session: Any, transaction: Any, connection: Any) -> None:
        if self._entries:
            self._refuse_other_database(connection)
        if not self._is_paused:
            self._send_due(connection, transaction)

    def _before_flush(self, session: Any, *_: Any) -> None:
        self._require_claims(session)
        self._versions.check_before_flush(session)

    def _before_commit(self, session: Any) -> None:
        # The session has used a connection, on which the program may have written directly.
        if session.get_transaction()._connections:
            self._require_claims(session)

    def _after_commit(self, session: Any) -> None:
        if (savepoint := session.get_nested_transaction()) is not None:
            for entry in self._claimed_in(savepoint):
                entry.claimed_in = id(savepoint.parent)

    def _on_end(self, session: Any, transaction: Any) -> None:
        ended = self._claimed_in(transaction)
        for entry in ended:
            entry.claimed_in = None
        if transaction.parent is None:
            self._entries = [entry for entry in self._entries if entry.holds]
            self._versions = EarlierVersions()
        elif ended:
            # Rolling back a savepoint has undone the claim, so an earlier holder can still commit, and loaded objects
            # may become outdated.
            for instance in session.identity_map.values():
                _expire_unchanged(session, instance)

    def _claimed_in(self, transaction: Any) -> list[_Entry]:
        return [entry for entry in self._entries if entry.claimed_in == id(transaction)]

    def _on_attach(self, session: Any, instance: Any) -> None:
        if self._entries:
            state = import_module("sqlalchemy").inspect(instance)
            # Add the related objects now. add() follows relationships only after this event, and would miss changed
            # objects once the relationships are expired.
            for related, *_ in list(state.mapper.cascade_iterator("save-update", state,
                                                                  halt_on=lambda other: other.obj() in session)):
                if related not in session:
                    session.add(related)
            _expire_unchanged(session, instance)
