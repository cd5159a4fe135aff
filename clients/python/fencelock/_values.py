"""What queries, watches and listeners receive, and how it is copied from C."""
from __future__ import annotations

from dataclasses import dataclass, field
from typing import List, Optional, Tuple

from . import _native
from ._native import lib

MODES = {0: "", 1: "exclusive", 2: "shared", 3: "counted"}
_EVENT_KINDS = {1: "present", 2: "granted", 3: "ended", 4: "caught_up", 5: "restarted"}


class LostCause(str):
    """Why a lock was lost: a text for people. Programs read `name`, such as "force_release". `by` and `reason` are an
    operator's."""

    name: str
    by: str
    reason: str

    def __new__(cls, text: str = "", name: str = "", by: str = "", reason: str = "") -> LostCause:
        cause = super().__new__(cls, text)
        cause.name, cause.by, cause.reason = name, by, reason
        return cause


@dataclass(frozen=True)
class Holder:
    client: str  # the client's name, as the client chose it
    token: int
    held_for: float
    lease_left: float  # until the session expires without a heartbeat; 0: unknown
    mode: str  # "exclusive", "shared" or "counted"

    @staticmethod
    def _from(h: _native.Holder) -> Holder:
        return Holder(decode(h.client), h.token or h.fast_token.value, h.held_for_ms / 1000, h.lease_left_ms / 1000,
                      MODES[h.mode])


@dataclass(frozen=True)
class Waiter:
    client: str
    waiting_for: float
    mode: str


@dataclass(frozen=True)
class Description:
    holders: List[Holder] = field(default_factory=list)
    waiters: List[Waiter] = field(default_factory=list)  # the first of `waiter_count`
    waiter_count: int = 0
    limit: int = 0  # permits of a counted lock
    lock_delay_left: float = 0  # nobody can acquire the name before


@dataclass(frozen=True)
class NameInfo:
    name: str
    mode: str
    holders: int
    waiters: int
    client: str  # of the oldest holder
    token: int
    held_for: float


@dataclass(frozen=True)
class PastHold:
    client: str
    identity: str  # empty without authentication
    token: int
    mode: str
    held_for: float
    ended_ago: float
    cause: str  # why the hold ended; empty: the lock is still held
    by: str  # if an operator ended it
    reason: str


@dataclass(frozen=True)
class History:
    holds: List[PastHold]  # current holds, then past ones, latest end first
    more: bool  # there are more than `limit`
    complete_for: float  # no hold of this time is missing
    losses_complete_for: float  # no lost hold of this time is missing


@dataclass(frozen=True)
class Event:
    """`kind` is "present" for each hold at the start, then "caught_up", then "granted" or "ended". After "restarted",
    events were missed, and the present holds follow again."""

    kind: str
    name: str
    client: str
    token: int
    mode: str
    cause: str  # of "ended"
    index: int  # in the cluster's log


@dataclass(frozen=True)
class Leader:
    client: str
    token: int


def decode(text: Optional[bytes]) -> str:
    return (text or b"").decode(errors="replace")


def lost_cause(number: int, by: str = "", reason: str = "") -> LostCause:
    text = decode(lib.fl_lost_cause_text(number)) + (f" ({by}: {reason})" if by or reason else "")
    return LostCause(text, decode(lib.fl_lost_cause_name(number)), by, reason)


def event_from(e: _native.WatchEvent) -> Event:
    return Event(_EVENT_KINDS.get(e.kind, ""), decode(e.name), decode(e.client), e.token, MODES[e.mode],
                 decode(e.cause), e.index)


def description_at(address: int) -> Description:
    d = _native.Description.from_address(address)
    waiters = [Waiter(decode(w.client), w.waiting_for_ms / 1000, MODES[w.mode]) for w in d.waiters[:d.n_waiters]]
    return Description([Holder._from(h) for h in d.holders[:d.n_holders]], waiters, d.waiter_count, d.limit,
                       d.lock_delay_left_ms / 1000)


def listing_at(address: int) -> Tuple[List[NameInfo], Optional[bytes]]:
    """The names, and the next page."""
    listing = _native.Listing.from_address(address)
    names = [NameInfo(decode(i.name), MODES[i.mode], i.holders, i.waiters, decode(i.client),
                      i.token or i.fast_token.value, i.held_for_ms / 1000) for i in listing.items[:listing.n_items]]
    return names, listing.next_page or None


def history_at(address: int) -> History:
    history = _native.History.from_address(address)
    holds = [PastHold(decode(h.client), decode(h.identity), h.token, MODES[h.mode], h.held_for_ms / 1000,
                      h.ended_ago_ms / 1000, decode(h.cause), decode(h.by), decode(h.reason))
             for h in history.holds[:history.n_holds]]
    return History(holds, history.more, history.complete_for_ms / 1000, history.losses_complete_for_ms / 1000)
