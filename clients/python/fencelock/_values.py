"""The values that queries, watches and listeners return, and the functions that copy them from C."""
import itertools
from collections.abc import Iterator
from ctypes import POINTER, byref, c_int
from dataclasses import dataclass, field
from typing import Any

from . import _native
from ._native import lib

MODES = {0: "", 1: "exclusive", 2: "shared", 3: "counted"}
_EVENT_KINDS = {1: "present", 2: "granted", 3: "ended", 4: "caught_up", 5: "restarted"}


class Omitted(int):
    """A default that isinstance() distinguishes from an equal number that a caller passes."""


NO_PERMITS: int = Omitted(0)


class LostCause(str):
    """A readable description of why a lock was lost. In code, test its `name`, such as "force_release". If an
    operator ended the lock, `by` and `reason` say who did so and why."""

    name: str
    by: str
    reason: str

    def __new__(cls, text: str = "", name: str = "", by: str = "", reason: str = "") -> LostCause:
        cause = super().__new__(cls, text)
        cause.name, cause.by, cause.reason = name, by, reason
        return cause


@dataclass(frozen=True)
class Holder:
    """A client that holds a lock, or that keeps it unavailable without holding it. Times are in seconds."""
    client: str  # the client's name, as the client chose it
    token: int
    held_for: float
    lease_left: float  # The time until the session expires if no heartbeat arrives, or 0 if that is unknown.
    mode: str  # "exclusive", "shared" or "counted"
    value: str = ""
    slot: int | None = None  # The holder's permit number in a counted lock, or None for other locks.
    # For a holder, this is "session" or "lease". For a blocker, it is "reserved", "min_hold" or "lock_delay".
    kind: str = "session"
    waits_for: str = ""  # If `kind` is "reserved", the name for which the blocker's set of locks is still waiting.
    # The numbers of all permits that the holder has. Only describe() fills this in.
    slots: tuple[int, ...] = field(default=(), compare=False, repr=False)

    @staticmethod
    def _from(h: _native.Holder, description: int | None = None) -> Holder:
        return Holder(decode(h.client), h.token or h.fast_token.value, h.held_for_ms / 1000, h.lease_left_ms / 1000,
                      MODES[h.mode], decode(h.value), slot_from(h.slot), decode(lib.fl_hold_kind_name(h.kind)),
                      decode(h.waits_for), tuple(_described_slots(description, h)))


@dataclass(frozen=True)
class Member:
    """One name in a set of locks. You pass members to Client.lock_all(), and Lock.members returns them."""

    name: str
    shared: bool = False
    permits: int = NO_PERMITS
    slot: int | None = None  # The permit number, once a counted lock is granted. Otherwise it is None.
    # The numbers of all granted permits. `slot` is the first of them.
    slots: tuple[int, ...] = field(default=(), compare=False, repr=False)

    @property
    def mode(self) -> str:
        return "counted" if self.permits else "shared" if self.shared else "exclusive"


@dataclass(frozen=True)
class Waiter:
    """A request in a lock's queue. `waiting_for` is how many seconds it has waited."""
    client: str
    waiting_for: float
    mode: str


@dataclass(frozen=True)
class Description:
    """The holders and waiters of one lock, as returned by Client.describe()."""
    holders: list[Holder] = field(default_factory=list)
    # The requests at the front of the queue. `waiter_count` is the length of the whole queue.
    waiters: list[Waiter] = field(default_factory=list)
    waiter_count: int = 0
    limit: int = 0  # The number of permits, if this is a counted lock.
    lock_delay_left: float = 0  # how much longer a lock delay keeps the lock unavailable
    # The clients that keep the lock unavailable without holding it.
    blockers: list[Holder] = field(default_factory=list)


@dataclass(frozen=True)
class NameInfo:
    """A lock that is in use, as returned by Client.names().

    `holders` and `waiters` are counts. `client`, `token`, `held_for`, `value` and `kind` describe the client that has
    held the lock the longest."""
    name: str
    mode: str
    holders: int
    waiters: int
    client: str  # the name of the client that has held the lock the longest
    token: int
    held_for: float
    value: str = ""
    kind: str = "session"  # the kind of that client's hold, with the values of Holder.kind


@dataclass(frozen=True)
class PastHold:
    """One period in which a client held a lock. Times are in seconds."""
    client: str
    identity: str  # The client's authenticated identity, or empty if it did not authenticate.
    token: int
    mode: str
    held_for: float
    ended_ago: float
    cause: str  # Why the hold ended, or empty if the lock is still held.
    by: str  # The operator who ended the hold, if it was released by force.
    reason: str
    value: str = ""


@dataclass(frozen=True)
class History:
    """The current and past holders of a lock, as returned by Client.history()."""
    holds: list[PastHold]  # The current holds, followed by the past holds, most recently ended first.
    more: bool  # Whether there are more holds than `limit` allowed the query to return.
    complete_for: float  # The history includes every hold of this many past seconds.
    losses_complete_for: float  # The history includes every lost hold of this many past seconds.


@dataclass(frozen=True)
class Event:
    """A change to a lock that you watch.

    A watch first reports each current holder with the `kind` "present", then sends "caught_up", and then reports
    changes as "granted" or "ended". "restarted" means that events were missed, and that this sequence begins again."""

    kind: str
    name: str
    client: str
    token: int
    mode: str
    cause: str  # Why the hold ended, if `kind` is "ended".
    index: int  # The event's position in the cluster's log.
    value: str = ""


@dataclass(frozen=True)
class Leader:
    """The leader of an election, with its fencing token and the `value` that it has published."""
    client: str
    token: int
    value: str = ""


def decode(text: bytes | None) -> str:
    return (text or b"").decode(errors="replace")


def slot_from(number: int) -> int | None:
    return number if number >= 0 else None


def _items(function: Any, owner: object) -> list[Any]:
    """Returns all items of `owner`, from a C function that takes an index and returns NULL after the last item."""
    return [item.contents for item in itertools.takewhile(bool, (function(owner, i) for i in itertools.count()))]


def members_of(lock: _native.Handle) -> tuple[Member, ...]:
    return tuple(Member(decode(m.name), MODES[m.mode] == "shared", m.limit or NO_PERMITS, slot_from(m.slot),
                        tuple(m.slots[:m.take]) if m.slot >= 0 else ())
                 for m in _items(lib.fl_lock_member, lock))


def slots_of(lock: _native.Handle) -> tuple[int, ...]:
    slots = POINTER(c_int)()
    n_slots = lib.fl_lock_slots(lock, byref(slots))
    return tuple(slots[:n_slots])


def _described_slots(description: int | None, holder: _native.Holder) -> Iterator[int]:
    index, first, last = itertools.count(), c_int(), c_int()
    while lib.fl_description_slots(description, holder, next(index), first, last):
        yield from range(first.value, last.value + 1)


def leader_from(leader: _native.Leader) -> Leader:
    return Leader(decode(leader.client), leader.token, decode(leader.value))


def lost_cause(number: int, by: str = "", reason: str = "") -> LostCause:
    detail = f"{by}: {reason}" if by else reason
    text = decode(lib.fl_lost_cause_text(number)) + (f" ({detail})" if detail else "")
    return LostCause(text, decode(lib.fl_lost_cause_name(number)), by, reason)


def event_from(e: _native.WatchEvent) -> Event:
    return Event(_EVENT_KINDS.get(e.kind, ""), decode(e.name), decode(e.client), e.token, MODES[e.mode],
                 decode(e.cause), e.index, decode(lib.fl_watch_event_value(e)))


def description_at(address: int) -> Description:
    d = _native.Description.from_address(address)
    holders = [Holder._from(d.holders[i], address) for i in range(d.n_holders)]
    blockers = [Holder._from(h, address) for h in _items(lib.fl_description_blocker, address)]
    waiters = [Waiter(decode(w.client), w.waiting_for_ms / 1000, MODES[w.mode]) for w in d.waiters[:d.n_waiters]]
    return Description(holders, waiters, d.waiter_count, d.limit, d.lock_delay_left_ms / 1000, blockers)


def listing_at(address: int) -> tuple[list[NameInfo], bytes | None]:
    """Copies one page of a listing from C. Returns its names, and the token of the next page, or None on the last page.
    """
    listing = _native.Listing.from_address(address)
    names = [NameInfo(decode(i.name), MODES[i.mode], i.holders, i.waiters, decode(i.client),
                      i.token or i.fast_token.value, i.held_for_ms / 1000, decode(i.value),
                      decode(lib.fl_hold_kind_name(i.kind))) for i in listing.items[:listing.n_items]]
    return names, listing.next_page or None


def history_at(address: int) -> History:
    history = _native.History.from_address(address)
    holds = [PastHold(decode(h.client), decode(h.identity), h.token, MODES[h.mode], h.held_for_ms / 1000,
                      h.ended_ago_ms / 1000, decode(h.cause), decode(h.by), decode(h.reason), decode(h.value))
             for h in history.holds[:history.n_holds]]
    return History(holds, history.more, history.complete_for_ms / 1000, history.losses_complete_for_ms / 1000)
