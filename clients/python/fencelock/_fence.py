"""What a fenced transaction sends to each SQL database, and what the answers mean. Knows no driver."""
from __future__ import annotations

from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Callable, ContextManager, Dict, Iterator, List, Optional, Protocol, Sequence, Tuple, Union

from ._errors import Commit, Error, InvalidArgument, LockLost
from ._hold import Hold
from ._lock import Lock

_SLOT_SEPARATOR = "\x1f"  # no lock name has a control character
_MYSQL_RESOURCE_MAX = 512


class FenceError(Error):
    """The fence cannot protect this transaction. `reason` is IN_TRANSACTION, NO_TRANSACTION, TRANSACTION_ENDED,
    NO_KIT or NOT_A_HOLD; for S3, MongoDB and DynamoDB also NOT_CLAIMED, NOT_FENCED or NO_CONDITIONS."""


class FenceWarning(RuntimeWarning):
    """The fence may protect less than the program expects."""


def in_transaction() -> FenceError:
    return FenceError("a transaction is already open, and its reads are older than the claim: commit or roll back "
                      "first. For several locks, pass a list to one fenced()", reason="IN_TRANSACTION")


def transaction_ended() -> FenceError:
    return FenceError("the fenced transaction ended inside the work, by a commit, a rollback or a database error that "
                      "was caught: later statements were not protected", reason="TRANSACTION_ENDED")


class Grant(Protocol):
    """A Lock, an Election, or a name and token that another process sent."""

    @property
    def name(self) -> str: ...

    @property
    def token(self) -> int: ...


@dataclass(frozen=True, order=True)
class Claim:
    resource: str
    token: int
    is_shared: bool = False

    def lost(self, commit: Commit = "unknown") -> LockLost:
        return LockLost(f"{self.resource}: the database has seen a higher token than {self.token}", commit=commit)


def _listed(lock: Any) -> List[Any]:
    return list(lock) if isinstance(lock, (list, tuple)) and not hasattr(lock, "name") else [lock]


def holds_of(lock: Union[Grant, Sequence[Grant]]) -> List[Hold]:
    return [hold for each in _listed(lock) if isinstance(each, Lock) and (hold := each._hold())]


def note(holds: List[Hold], commit: Commit) -> None:
    for hold in holds:
        hold.note(commit)


def claims_of(lock: Union[Grant, Sequence[Grant]], resource: Optional[str]) -> List[Claim]:
    """Sorted, so that two transactions cannot deadlock on their fence rows."""
    locks = _listed(lock)
    if not locks:
        raise InvalidArgument("the list of locks is empty", field="lock")
    if resource is not None and not (isinstance(resource, str) and resource and len(locks) == 1):
        raise InvalidArgument("resource must be a string that is not empty, for a single lock", field="resource")
    return sorted(claim for each in locks for claim in _claims_of_lock(each, resource))


def _claims_of_lock(lock: Any, resource: Optional[str]) -> List[Claim]:
    members = members_of(lock)
    name, token = getattr(lock, "name", None), getattr(lock, "token", None)
    if not isinstance(name, str) or not isinstance(token, int):
        raise TypeError(f"lock must have a name and an integer token, which this {type(lock).__name__} has not")
    if hasattr(lock, "check"):
        lock.check()
    if token == 0 and hasattr(lock, "is_leader"):
        raise LockLost(f"{name}: this process is not the leader")
    if not 0 < token < 2**63:
        raise InvalidArgument(f"{name}: {token} is no fencing token; use a strict lock, not a fast one", field="lock")
    if resource is not None:
        members = [member for member in members if member.name == resource] or members
        if len({getattr(member, "mode", "exclusive") for member in members}) > 1:
            raise InvalidArgument(f"{name}: this set has several modes, so it cannot fence {resource} as a whole",
                                  field="resource")
        members = members[:1]
    return [claim for member in members for claim in _claims_of_name(member, token, resource)]


def members_of(lock: Grant) -> Sequence[Any]:
    """Each has a name, and perhaps a mode and slots."""
    if isinstance(lock, Lock) and lock._user is None and lock._users.has_had_several and lock._users.is_stranger():
        raise FenceError(f"the lock object of {lock.name} has had several holders, so its token may be that of "
                         "another: pass the hold that `with` or acquire() returns", reason="NOT_A_HOLD")
    return lock.members if isinstance(lock, Lock) else [lock]


def _claims_of_name(member: Any, token: int, resource: Optional[str]) -> List[Claim]:
    name, mode = member.name, getattr(member, "mode", "exclusive")
    if mode != "counted" or resource not in (None, name):
        return [Claim(resource or name, token, mode == "shared")]
    slots = getattr(member, "slots", None) or [getattr(member, "slot", None)]
    if None in slots or resource is not None:
        raise InvalidArgument(f"{name}: holders of a counted lock would refuse each other; pass a resource that only "
                              "this holder writes", field="resource")
    return [Claim(name, token, is_shared=True), *(Claim(f"{name}{_SLOT_SEPARATOR}{slot:d}", token) for slot in slots)]


@dataclass(frozen=True)
class Store:
    """A kit of fence/. The tuples have the beginnings of what `code_of` returns for the driver's error."""

    name: str
    claim: str
    check_shared: str
    code_of: Callable[[BaseException], object]
    stale: Tuple[str, ...]
    no_kit: Tuple[str, ...]
    ended: Tuple[str, ...]

    def statement(self, claim: Claim, placeholder: str) -> Tuple[str, str]:
        """The SQL, and the value of its one parameter."""
        sql = (self.check_shared if claim.is_shared else self.claim).format(resource=placeholder, token=claim.token)
        if self is MYSQL and _SLOT_SEPARATOR in claim.resource and len(claim.resource.encode()) > _MYSQL_RESOURCE_MAX:
            raise InvalidArgument("the name and its slot exceed MySQL's 512 bytes: use a shorter name", field="lock")
        # MySQL compares bytes, which must not depend on the character set of a holder's connection.
        return sql, claim.resource.encode().hex() if self is MYSQL else claim.resource

    @contextmanager
    def replacing(self, errors: Dict[Tuple[str, ...], Callable[[], Error]]) -> Iterator[None]:
        """Raises our error in place of a driver's error that has one of these codes."""
        try:
            yield
        except Exception as error:
            for codes, make in errors.items():
                if self._reports(error, codes):
                    raise make() from error
            raise

    def claim_errors(self, claim: Claim) -> ContextManager[None]:
        no_kit = f"this database has no fence: load the output of `fencelock fence {self.name}`"
        return self.replacing({self.stale: lambda: claim.lost("not_committed"),
                               self.no_kit: lambda: FenceError(no_kit, reason="NO_KIT")})

    def _reports(self, error: Optional[BaseException], codes: Tuple[str, ...]) -> bool:
        """Django and SQLAlchemy wrap the driver's error."""
        if error is None:
            return False
        return str(self.code_of(error)).startswith(codes) or self._reports(error.__cause__, codes)


POSTGRESQL = Store(
    "postgresql",
    claim="SELECT fencelock.claim({resource}, {token:d})",
    check_shared="SELECT fencelock.check_shared({resource}, {token:d})",
    code_of=lambda error: getattr(error, "sqlstate", None) or getattr(error, "pgcode", None),
    stale=("FL001",), no_kit=("3F000", "42883"), ended=("25P01", "25P02", "3B001"))
MYSQL = Store(
    "mysql",
    claim="CALL fencelock_claim(UNHEX({resource}), {token:d})",
    check_shared="CALL fencelock_check_shared(UNHEX({resource}), {token:d})",
    code_of=lambda error: error.args and error.args[0],
    stale=("32001",), no_kit=("1305",), ended=("1305",))
SQLITE = Store(
    "sqlite",
    claim="INSERT INTO fencelock_claim VALUES ({resource}, {token:d})",
    # A row means stale. The reader then keeps this snapshot, and needs no write lock.
    check_shared="SELECT 1 FROM fencelock_fence, (SELECT {resource} AS name) "
                 "WHERE resource IN (name, CAST(name AS BLOB)) AND token > {token:d}",
    code_of=str,
    stale=("fencelock: stale token",), no_kit=("no such table",), ended=("no such savepoint",))


def store_named(vendor: str) -> Store:
    store = {"postgresql": POSTGRESQL, "mysql": MYSQL, "mariadb": MYSQL, "sqlite": SQLITE}.get(vendor)
    if store is None:
        raise InvalidArgument(f"there is no fence for {vendor}: use PostgreSQL, MySQL or SQLite", field="database")
    return store


@dataclass
class Fence:
    """The claims of one transaction. The savepoint disappears with that transaction, so its release proves that the
    work ended in the transaction of the claims."""

    claims: List[Claim]
    holds: List[Hold]
    savepoint: str
    is_joined: bool = False  # the application commits
    is_committing: bool = False

    def begin_commit(self) -> None:
        self.is_committing = True
        note(self.holds, "unknown")

    @contextmanager
    def recording(self) -> Iterator[None]:
        """Around the whole transaction. psycopg can swallow the exception that rolls back."""
        try:
            yield
        except LockLost as lost:
            for hold in self.holds:
                hold.report(lost)
            raise
        except FenceError as error:
            if error.reason == "TRANSACTION_ENDED":
                note(self.holds, "unknown")
            raise
        if self.is_committing and not self.is_joined:
            note(self.holds, "committed")

    @property
    def final_checks(self) -> List[Claim]:
        """A resource's first claim does not wait for readers, so they check again."""
        return [claim for claim in self.claims if claim.is_shared]

    @contextmanager
    def around_work(self, store: Store, execute: Callable[..., Any], placeholder: str) -> Iterator[None]:
        """`execute(sql, *parameters)` runs in the open transaction, and returns an object with fetchall()."""
        def send(claim: Claim) -> None:
            with store.claim_errors(claim):
                result = execute(*store.statement(claim, placeholder))
                if store is POSTGRESQL:
                    result.fetchall()  # in a pipeline, only this waits for the answer
            if store is SQLITE and claim.is_shared and result.fetchall():
                raise claim.lost("not_committed")

        for claim in self.claims:
            send(claim)
        execute(f"SAVEPOINT {self.savepoint}")
        yield
        with store.replacing({store.ended: transaction_ended}):
            execute(f"RELEASE SAVEPOINT {self.savepoint}")
        for claim in self.final_checks:
            send(claim)
        self.begin_commit()

    @contextmanager
    def on_cursor(self, store: Store, cursor: Any, placeholder: str = "%s") -> Iterator[None]:
        """around_work() for a DB-API cursor."""
        def execute(sql: str, *parameters: str) -> Any:
            cursor.execute(sql, parameters)
            return cursor

        with self.around_work(store, execute, placeholder):
            yield
